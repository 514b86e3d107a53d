#include "cmd/lockstepd/pool/pool.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/levels.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/control/balancer/balancer.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/join/records.h"
#include "cmd/lockstepd/node/shards/list_changes.h"
#include "cmd/lockstepd/node/shards/shard_list.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "cmd/lockstepd/node/spare/spare.h"
#include "cmd/lockstepd/pool/overview.h"
#include "cmd/lockstepd/pool/release.h"
#include "cmd/lockstepd/util/wall_clock.h"

#define SERVICE "pool.admin"
#define ROUND_MS 1000u
/* Without a pool, rounds go on for so long after an operator's request. */
#define INTEREST_MS 10000u
/* A new leader waits so long for the nodes' notices before it chooses among them. */
#define WARM_UP_MS 2000u
#define RESERVED_MS 10000u
#define SHARD_MEMBERS_MIN 3u
#define WHY_BYTES 200u

struct pool {
    struct shards_module module;
    struct shard_service service;
    struct sessions *sessions;
    struct pool_overview known;
    uint64_t term; /* the term in which this node runs the pool; 0 if it does not */
    uint64_t led_ms, asked_ms, begun_ms, ended_ms;
    uint64_t took_ms; /* when it submitted a new shard */
    bool is_polling, is_stopped;
    struct forming_request adding;
};

static uint64_t now_ms(const struct pool *pool)
{
    return uv_now(pool->sessions->loop);
}

static bool is_warm(const struct pool *pool)
{
    return now_ms(pool) - pool->led_ms >= WARM_UP_MS;
}

static bool has_poll(const struct pool *pool)
{
    return pool->term != 0 && pool->ended_ms > pool->led_ms && now_ms(pool) - pool->ended_ms <= 3 * ROUND_MS &&
           pool_poll_has_all_shards(&pool->known.poll);
}

/* --- Nodes that wait ---------------------------------------------------------------------------------------------- */

static void give_order(struct pool *pool, const struct roster_node *node, struct pool_order *order)
{
    const struct pool_poll_report *claimant = pool_overview_claimant(&pool->known, &node->address);
    struct group *first = pool->sessions->first_group;
    struct forming forming;
    struct member self;

    order->kind = POOL_WAIT;
    memcpy(order->text, node->refusal, sizeof order->text);
    if (claimant != NULL) {
        order->kind = POOL_JOIN;
        order->members[0] = '\0';
        for (int leads = 1; leads >= 0; leads--) {
            for (const struct pool_poll_member *m = claimant->members; m < claimant->members + claimant->n; m++) {
                (void)((m->id == claimant->leader) == leads && pool_members_add(order->members, &m->address));
            }
        }
    } else if ((order->id = forming_id_of(first, &node->address)) != 0 && forming_read(first, &forming) &&
               member_find(pool->sessions->node, pool->sessions->config->id, &self)) {
        order->kind = POOL_FOUND;
        order->salt = forming_salt(&forming);
        memcpy(order->members, forming.members, sizeof order->members);
        (void)snprintf(order->text, sizeof order->text, strchr(self.host, ':') != NULL ? "[%s]:%u" : "%s:%u", self.host,
                       self.port);
    }
}

/* Orders a member to leave if it was removed, and otherwise to wait. A shard that is not listed may be the only copy of
 * a lost cluster, so an operator decides about it. */
static void answer_member(struct pool *pool, struct pool_notice *notice, struct pool_order *order)
{
    const enum pool_membership membership =
        has_poll(pool) ? pool_overview_membership(&pool->known, notice) : POOL_MAY_BE_MEMBER;

    pool->asked_ms = now_ms(pool);
    order->kind = membership == POOL_IS_REMOVED ? POOL_LEAVE : POOL_WAIT;
    if (membership == POOL_SHARD_IS_UNKNOWN) {
        (void)snprintf(notice->problem, sizeof notice->problem,
                       "the node at port %u has a shard that the cluster does not list. If you have removed that, "
                       "stop the node, empty its directory, and start it",
                       notice->address.port);
        (void)roster_note(&pool->known.roster, pool->known.gate, notice);
    }
}

size_t pool_query(struct pool *pool, const void *frame, size_t len, const struct tls *tls, void *answer)
{
    struct pool_order order;
    struct pool_notice notice;

    if (pool == NULL || pool->is_stopped || !profile_may_prove(tls)) {
        return 0;
    }
    struct node *node = pool->sessions->node;
    if (pool_order_decode(frame, len, &order)) {
        notice = pool_node_describe(node_config(node), spare_has_data(node) ? POOL_SERVES : POOL_FOUNDS);
        memcpy(answer, &notice, sizeof notice);
        return sizeof notice;
    }
    if (!pool_notice_decode(frame, len, &notice)) {
        return 0;
    }
    order = (struct pool_order){.magic = POOL_ORDER_MAGIC, .process = notice.process, .kind = POOL_REFER};
    pool_list_first_shard(node, order.members);
    if (replica_feature_level(group_replica(node_first_group(node))) < LEVEL_POOL && spare_has_data(node)) {
        (void)snprintf(order.text, sizeof order.text, "the pool needs feature level 12: run `lockstep upgrade`");
    }
    const struct roster_node *waiting;
    if (pool->term != 0 && tls != NULL && !tls_peer_is(tls, notice.address.host)) {
        (void)snprintf(order.text, sizeof order.text, "its certificate must name the host in its option pool");
    } else if (pool->term != 0 && notice.id != 0) {
        answer_member(pool, &notice, &order);
    } else if (pool->term != 0 && (waiting = roster_note(&pool->known.roster, pool->known.gate, &notice)) != NULL) {
        give_order(pool, waiting, &order);
    }
    memcpy(answer, &order, sizeof order);
    return sizeof order;
}

/* --- New shards --------------------------------------------------------------------------------------------------- */

static bool has_shard(const struct pool *pool, const char *name)
{
    bool has = false;

    for (unsigned i = 0; i < STORE_SHARDS_MAX && !has; i++) {
        const char *other = pool_poll_shard_name(&pool->known.poll, i);
        has = other != NULL && strcmp(other, name) == 0;
    }
    return has;
}

/* True if the members of all shards are known, and all nodes are checked. */
static bool may_take_shard(const struct pool *pool)
{
    const struct pool_overview *o = &pool->known;
    bool may = is_warm(pool) && now_ms(pool) - pool->took_ms >= ROUND_MS &&
               !forming_read(pool->sessions->first_group, &(struct forming){0});

    for (unsigned i = 0; may && i < STORE_SHARDS_MAX; i++) {
        may = pool_poll_shard_name(&o->poll, i) == NULL || o->poll.shards[i].report.n > 0;
    }
    for (unsigned i = 0; may && i < o->roster.n; i++) {
        may = o->roster.nodes[i].is_checked;
    }
    return may;
}

/* A new shard has as many members in each region as the first one, and begins with the same region. */
static void copy_regions(const struct pool *pool, const struct fleet_shard *first, struct fleet_shard *shard)
{
    const char *home = group_name(pool->sessions->first_group);

    for (int is_home = 1; is_home >= 0; is_home--) {
        for (const struct fleet_node *m = first->members; m < first->members + first->n; m++) {
            if ((strcmp(m->region, home) == 0) == is_home && (!first->is_replacing || m->id != first->leaving)) {
                memcpy(shard->members[shard->n++].region, m->region, sizeof m->region);
            }
        }
    }
    for (; shard->n < SHARD_MEMBERS_MIN; shard->n++) {
        memcpy(shard->members[shard->n].region, shard->members[0].region, sizeof shard->members->region);
    }
}

static bool has_pool(const struct fleet *p)
{
    bool has = p->n_nodes > 0;

    for (const struct fleet_shard *s = p->shards; s < p->shards + STORE_SHARDS_MAX; s++) {
        for (unsigned i = 0; i < s->n; i++) {
            has = has || s->members[i].is_pooled;
        }
    }
    return has;
}

/* Chooses free nodes for a new shard. On failure, returns false and writes the error to `why`. */
static bool take_shard(struct pool *pool, struct fleet *p, struct forming *forming, char why[WHY_BYTES])
{
    struct fleet_shard *shard = p->shards;

    while (shard < p->shards + STORE_SHARDS_MAX && shard->n > 0) {
        shard++;
    }
    if (shard == p->shards + STORE_SHARDS_MAX) {
        return error_format(why, WHY_BYTES, "ERR a cluster has at most %u shards", STORE_SHARDS_MAX);
    }
    copy_regions(pool, &p->shards[0], shard);
    const struct fleet_node *lacking = fleet_form(p, shard);
    for (unsigned i = 0; lacking == NULL && i < shard->n; i++) {
        const struct roster_node *node = shard->members[i].owner;
        lacking = pool_members_add(forming->members, &node->notice.address) ? NULL : &shard->members[i];
    }
    if (lacking != NULL) {
        return error_format(why, WHY_BYTES,
                            "ERR the pool has too few free nodes on different hosts%s%s: see `lockstep host list`, and "
                            "add a host",
                            lacking->region[0] != '\0' ? " in " : "", lacking->region);
    }
    for (unsigned i = 0; i < shard->n; i++) {
        const struct roster_node *node = shard->members[i].owner;
        pool->known.roster.nodes[node - pool->known.roster.nodes].reserved_until_ms = now_ms(pool) + RESERVED_MS;
    }
    pool->took_ms = now_ms(pool);
    forming->since_ms = wall_clock_us() / 1000;
    admin_layout(pool->sessions->node, forming->layout);
    forming_store(pool->sessions->first_group, forming);
    node_log(pool->sessions->node, LOG_LEVEL_INFO, "founding the shard %s from the pool", forming->name);
    return true;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static void refuse(struct store_reply *reply, const char *format, ...)
{
    char text[400];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    reply->ops->error(reply, text, strlen(text));
}

struct request {
    struct pool *pool;
    struct fleet *fleet;
    const struct iovec *argv;
    unsigned argc;
    struct store_reply *reply;
};

static void serve_hosts(const struct request *r)
{
    struct resp_buffer text;

    resp_buffer_init(&text);
    pool_overview_write(&r->pool->known, r->fleet, &text);
    if (text.failed) {
        refuse(r->reply, ERROR_NO_MEMORY);
    } else {
        r->reply->ops->bulk(r->reply, text.data, text.len);
    }
    resp_buffer_fini(&text);
}

static void serve_drain(const struct request *r)
{
    const bool drains = r->argc == 2;
    const struct fleet_host *host = r->fleet->hosts, *end = host + r->fleet->n_hosts;
    char name[RECORD_BYTES];

    while (host < end && !arg_equal(r->argv[1], arg_of(host->place.host))) {
        host++;
    }
    if (!drains && !arg_is(r->argv[2], "cancel")) {
        refuse(r->reply, "ERR LOCKSTEP SHARD DRAIN host [CANCEL]");
    } else if (drains == (host < end && host->is_draining)) {
        r->reply->ops->status(r->reply, "OK");
    } else if (host == end ||
               (size_t)snprintf(name, sizeof name, POOL_DRAINING_PREFIX "%s", host->place.host) >= sizeof name) {
        refuse(r->reply, "ERR there is no host of this name: `lockstep host list` shows them");
    } else {
        (drains ? records_write : records_remove)(r->pool->sessions->first_group, name, "yes");
        refuse(r->reply, ERROR_CHANGE_LATER, "the change is not stored yet");
    }
}

static void serve_take(const struct request *r)
{
    const struct shard_list *list = shards_list(r->pool->sessions->shards);
    struct forming forming = {0};
    struct together together = {0};
    const char *problem = r->argc > 2 ? together_parse(&together, r->argv[2]) : NULL;
    char why[WHY_BYTES];
    const bool is_first = arg_equal(r->argv[1], arg_of(SHARD_FIRST_NAME));

    (void)together_format(&together, forming.together);
    if (!arg_text(r->argv[1], forming.name, sizeof forming.name) || !shard_name_is_valid(forming.name)) {
        refuse(r->reply, "ERR " SHARD_NAME_RULE);
    } else if (problem != NULL) {
        refuse(r->reply, "ERR %s", problem);
    } else if (together.n > 0 && list != NULL && !together_equal(&together, &list->together)) {
        refuse(r->reply, SHARD_TOGETHER_IS_FIXED);
    } else if (may_take_shard(r->pool) && !has_pool(r->fleet)) {
        refuse(r->reply, "ERR this cluster has no pool, or its nodes don't run: give the HOST:PORT of a node of the "
                         "new shard, or first run `lockstep host add`");
    } else if (is_first && has_pool(r->fleet)) {
        refuse(r->reply, "ERR another shard has this name");
    } else if (!is_first && has_shard(r->pool, forming.name)) {
        r->reply->ops->status(r->reply, "OK");
    } else if (may_take_shard(r->pool) && !take_shard(r->pool, r->fleet, &forming, why)) {
        refuse(r->reply, "%s", why);
    } else {
        refuse(r->reply, ERROR_CHANGE_LATER, "a shard is being founded, or has no leader: see `lockstep host list`");
    }
}

static const struct {
    const char *name;
    unsigned argc_min, argc_max;
    void (*serve)(const struct request *request);
} actions[] = {{"hosts", 1, 1, serve_hosts}, {"drain", 2, 3, serve_drain}, {"take", 2, 3, serve_take}};
#define ACTIONS (sizeof actions / sizeof *actions)

static size_t find_action(struct iovec word)
{
    size_t i = 0;

    while (i < ACTIONS && !arg_is(word, actions[i].name)) {
        i++;
    }
    return i;
}

bool pool_has_action(struct iovec word)
{
    return find_action(word) < ACTIONS;
}

void pool_serve(struct pool *pool, const struct iovec *argv, unsigned argc, struct store_reply *reply)
{
    const size_t i = argc > 0 ? find_action(argv[0]) : ACTIONS;
    struct request request = {pool, NULL, argv, argc, reply};

    pool->asked_ms = now_ms(pool);
    if (i == ACTIONS || argc < actions[i].argc_min || argc > actions[i].argc_max) {
        refuse(reply, "ERR LOCKSTEP SHARD HOSTS | DRAIN host [CANCEL] | TAKE name [prefixes]");
    } else if (replica_feature_level(group_replica(pool->sessions->first_group)) < LEVEL_POOL) {
        refuse(reply, "ERR hosts and their pool need feature level 12: run `lockstep upgrade`");
    } else if (!has_poll(pool)) {
        refuse(reply, ERROR_CHANGE_LATER, "the shards are being asked for their members");
    } else if ((request.fleet = pool_overview_fleet(&pool->known)) == NULL) {
        refuse(reply, ERROR_NO_MEMORY);
    } else {
        actions[i].serve(&request);
    }
    free(request.fleet);
}

static void serve_cb(void *pool, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    pool_serve(pool, argv + 1, argc - 1, shard_answer_reply(answer));
    shard_answer_end(answer);
}

bool pool_call(struct pool *pool, const struct iovec *argv, unsigned argc, shard_call_cb *done, void *ctx)
{
    struct iovec words[5] = {arg_of(SERVICE)};
    const unsigned n = argc < 4 ? argc : 4; /* no action takes so many */

    memcpy(words + 1, argv, n * sizeof *argv);
    return shard_call(pool->sessions->shards, 0, words, 1 + n, done, ctx);
}

/* --- Rounds ------------------------------------------------------------------------------------------------------- */

static void take_steps(struct pool *pool, struct fleet *p)
{
    struct pool_overview *o = &pool->known;
    struct fleet_step step;

    while ((step = fleet_next(p)).node != NULL || step.cancels) {
        const struct roster_node *node = step.node != NULL ? step.node->owner : NULL;
        if (node != NULL) {
            o->roster.nodes[node - o->roster.nodes].reserved_until_ms = now_ms(pool) + RESERVED_MS;
        }
        pool_poll_replace(&o->poll, step.shard, step.member->id, node != NULL ? &node->address : NULL);
    }
    const char *shard = step.member != NULL ? pool_poll_shard_name(&o->poll, step.shard) : NULL;
    o->waits[0] = '\0';
    if (shard != NULL) {
        (void)snprintf(o->waits, sizeof o->waits,
                       "node %" PRIu64 ".%s on %s can't move: no host without a member of that shard%s%s has a free "
                       "node that is admitted, does not drain, and holds %" PRIu64 " MB. Add a host, or see the "
                       "hosts' problems",
                       step.member->id, shard, p->hosts[step.member->host].place.host,
                       step.member->region[0] != '\0' ? " in " : "", step.member->region,
                       (p->shards[step.shard].data_bytes >> 20) + 1);
    }
}

/* Adds a shard if `shard-balance elastic` needs one. This runs after the round's steps, so that replacements get free
 * nodes first. */
static void grow(struct pool *pool)
{
    struct forming forming = {0};
    char why[WHY_BYTES];
    unsigned number = 2;

    if (!balancer_wants_shard(pool->sessions->services->control->balancer) || !has_poll(pool) ||
        !may_take_shard(pool)) {
        return;
    }
    do {
        (void)snprintf(forming.name, sizeof forming.name, "shard-%u", number++);
    } while (has_shard(pool, forming.name));
    (void)together_format(&(struct together){0}, forming.together);
    struct fleet *p = pool_overview_fleet(&pool->known);
    if (p != NULL && !take_shard(pool, p, &forming, why) && pool->known.waits[0] == '\0') {
        (void)snprintf(pool->known.waits, sizeof pool->known.waits, "the cluster needs another shard, but %s",
                       why + strlen("ERR "));
    }
    free(p);
}

static void end_round(struct pool *pool)
{
    pool_poll_end(&pool->known.poll);
    pool_overview_keep_arriving(&pool->known);
    pool->is_polling = false;
    pool->ended_ms = now_ms(pool);
    struct fleet *p = is_warm(pool) ? pool_overview_fleet(&pool->known) : NULL;
    if (p != NULL) {
        take_steps(pool, p);
        grow(pool);
    }
    free(p);
}

static bool follow_leadership(struct pool *pool)
{
    struct group *first = pool->sessions->first_group;
    const struct shards *shards = pool->sessions->shards;
    const bool leads = replica_is_leader(group_replica(first)) && group_is_current(first) &&
                       replica_feature_level(group_replica(first)) >= LEVEL_POOL && !shards_is_further(shards) &&
                       !shards_is_outside(shards);
    const uint64_t term = leads ? group_term(first) : 0;

    if (term != pool->term) {
        pool->term = term;
        pool->led_ms = now_ms(pool);
        pool->is_polling = false;
        roster_clear(&pool->known.roster);
    }
    return leads;
}

static void tick_cb(void *ctx)
{
    struct pool *pool = ctx;
    struct pool_overview *o = &pool->known;

    if (pool->is_stopped || !follow_leadership(pool)) {
        return;
    }
    roster_tick(&o->roster, o->gate);
    forming_tick(o->gate, pool->sessions->services->control->balancer, &pool->adding);
    const bool is_due = now_ms(pool) - pool->begun_ms >= ROUND_MS;
    if (!pool->is_polling && is_due && (o->roster.n > 0 || now_ms(pool) - pool->asked_ms < INTEREST_MS)) {
        pool->begun_ms = now_ms(pool);
        pool->is_polling = pool_poll_begin(&o->poll);
    } else if (pool->is_polling && (is_due || pool_poll_is_complete(&o->poll))) {
        end_round(pool);
    }
}

static void stop_cb(void *pool)
{
    ((struct pool *)pool)->is_stopped = true;
}

static void free_cb(void *ctx)
{
    struct pool *pool = ctx;

    roster_clear(&pool->known.roster);
    pool_poll_fini(&pool->known.poll);
    free(pool);
}

struct pool *pool_attach(struct sessions *sessions)
{
    struct pool *pool = calloc(1, sizeof *pool);

    if (pool == NULL) {
        return NULL;
    }
    pool->module = (struct shards_module){.ctx = pool, .tick = tick_cb, .stop = stop_cb, .free = free_cb};
    pool->service = (struct shard_service){.name = SERVICE, .ctx = pool, .is_linearizable = true, .serve = serve_cb};
    pool->sessions = sessions;
    pool->asked_ms = uv_now(sessions->loop) - INTEREST_MS;
    pool->known.gate = sessions->services->gate;
    pool_poll_init(&pool->known.poll, sessions->node);
    shards_attach(sessions->shards, &pool->module);
    shard_serve(sessions->shards, &pool->service);
    return pool;
}
