#include "cmd/lockstepd/health/health.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/console/console.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/health/prometheus.h"
#include "cmd/lockstepd/health/readiness.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "consensus/health/health.h"
#include "consensus/repair/damage.h"
#include "net/http/http_keys.h"
#include "net/http/http_server.h"
#include "store/arg.h"

#define OBSERVE_MS 100u
/* An outage must also last this many election timeouts. An election may take longer than READINESS_DOWN_MS, but rarely
 * that long. */
#define OUTAGE_ELECTION_TIMEOUTS 3u
/* The maximum age of a healthy replica. A staler replica still serves `session` and `stale` reads, but shows that the
 * region is partitioned. */
#define COPY_AGE_MS_MAX 1000u

/* One way to use the keys of a group: on the leader, or in this node's copy. */
struct service {
    struct readiness steady;
    const char *trouble; /* why the service does not work now, or NULL if it works */
};

struct health_port {
    struct node *node;
    struct sessions *sessions;
    struct http_server *server; /* NULL if there is no health port */
    struct console *console;
    uv_timer_t timer;
    struct {
        struct service leader, copy;
        struct service member; /* this node reaches the leader, and has caught up with it */
        bool is_home;          /* the group's home is this node's region */
        bool has_caught_up;    /* the replica has caught up at least once since the node started */
        bool is_excused;       /* the group does not count for /ready */
        uint64_t progress_ms;  /* when it last loaded data or reached a leader; at first, the start */
    } groups[GROUPS_MAX];
    uint64_t no_outage_until_ms; /* until then health_outage does not observe again */
    bool leaving;
    bool https;
    unsigned certificates; /* the version of the certificates that the server uses */
};

/* --- What is observed --------------------------------------------------------------------------------------------- */

static const char *trouble_of_node(struct node *node, struct group *group)
{
    if (replica_is_loading(group_replica(group))) {
        return "this node loads its data";
    }
    if (bootstrap_needs_init(node_bootstrap(node))) {
        return "this node has no data, and waits for lockstep init";
    }
    if (confirmation_is_overdue(node_shards(node))) {
        return "no other shard has confirmed this node's shard";
    }
    if (shards_is_outside(node_shards(node))) {
        return shards_is_surely_outside(node_shards(node)) ? "this node's shard is not part of the cluster"
                                                           : "this node has not caught up with its shard";
    }
    return replica_is_removed(group_replica(group)) ? "this node was removed from the cluster" : NULL;
}

/* True if this node may lack a write that was acknowledged more than `age_ms` ago. */
static bool is_older(struct group *group, uint64_t age_ms)
{
    const uint64_t fresh_us = replica_fresh_us(group_replica(group));

    return fresh_us == 0 || group_now_us(group) - fresh_us > age_ms * 1000;
}

static const char *trouble_of_health(struct node *node, struct group *group)
{
    static const char *const texts[HEALTHS] = {[HEALTH_LAGGING] = "this node lags behind the leader",
                                               [HEALTH_REPAIRING] = "this node repairs its log",
                                               [HEALTH_HUNG_DISK] = "this node's disk hangs"};

    return texts[replica_health(group_replica(group), node_config(node)->id).health];
}

static const char *trouble_of_copy(struct group *group)
{
    if (replica_reads_refused(group_replica(group))) {
        return replica_lacks_dataset(group_replica(group)) ? "this node loads its data"
                                                           : "this node's data may have diverged";
    }
    return is_older(group, COPY_AGE_MS_MAX) ? "this node's copy is old" : NULL;
}

static void observe_service(struct service *service, const char *trouble, uint64_t now_ms)
{
    service->trouble = trouble;
    readiness_observe(&service->steady, trouble == NULL, now_ms);
}

/* Without regions, every group is at home everywhere. */
static bool is_home(const struct config *config, struct group *group)
{
    struct replica_info info;

    replica_info(group_replica(group), &info);
    const struct replica_server *server = replica_info_find(&info, config->id);
    return server == NULL || placement_is_home(&info.placement, server->address);
}

static bool load_keys(const struct config *c, const char **error)
{
    return http_keys_load(c->tls_cert_file, c->tls_key_file, error);
}

/* Reloads the health port's TLS keys if the node has read a new certificate. */
static void follow_certificate(struct health_port *h)
{
    const struct config *c = node_config(h->node);
    const unsigned version = certificates_version(c->certificates);
    const char *error;

    if (!h->https || version == h->certificates) {
        return;
    }
    h->certificates = version;
    if (!load_keys(c, &error)) {
        node_log(h->node, 0, "the health port keeps the old certificate: %s", error);
    }
}

/* A partitioned region stays ready for its merge keys. So a group without a leader is ignored until it is ready again:
 * otherwise all nodes of the region would fail the check together when the partition heals. */
static void ignore_if_partitioned(struct health_port *h, unsigned i, uint64_t now_ms)
{
    struct group *group = node_group(h->node, i), *own = autonomy_group(h->node);
    const bool is_cut_off = !executor_has_leader(group_executor(group)) &&
                            (h->groups[i].has_caught_up || now_ms - h->groups[i].progress_ms >= READINESS_DOWN_MS);

    if (own == NULL || own == group || (h->groups[i].member.trouble == NULL && h->groups[i].member.steady.ready)) {
        h->groups[i].is_excused = false;
    } else if (is_cut_off && executor_has_leader(group_executor(own))) {
        h->groups[i].is_excused = true;
    }
}

static void observe(struct health_port *h)
{
    const uint64_t now_ms = uv_now(h->timer.loop);

    for (unsigned i = 0; i < node_groups(h->node) && i < GROUPS_MAX; i++) {
        struct group *group = node_group(h->node, i);
        const char *trouble = trouble_of_node(h->node, group);
        const char *no_leader = executor_has_leader(group_executor(group)) ? NULL : "this node reaches no leader";
        const char *unreached = trouble != NULL ? trouble : no_leader;
        observe_service(&h->groups[i].leader, unreached, now_ms);
        observe_service(&h->groups[i].member, unreached != NULL ? unreached : trouble_of_health(h->node, group),
                        now_ms);
        h->groups[i].has_caught_up |= h->groups[i].member.trouble == NULL;
        observe_service(&h->groups[i].copy, trouble != NULL ? trouble : trouble_of_copy(group), now_ms);
        if (h->groups[i].progress_ms == 0 || no_leader == NULL || replica_is_loading(group_replica(group))) {
            h->groups[i].progress_ms = now_ms;
        }
        h->groups[i].is_home =
            group_merges(group) ? !merge_group_is_foreign(h->node, group) : is_home(node_config(h->node), group);
        ignore_if_partitioned(h, i, now_ms);
    }
}

static void timer_cb(uv_timer_t *timer)
{
    follow_certificate(timer->data);
    observe(timer->data);
}

/* --- Pages -------------------------------------------------------------------------------------------------------- */

static struct http_answer answer(unsigned status, const char *format, ...) __attribute__((format(printf, 2, 3)));
static struct http_answer answer(unsigned status, const char *format, ...)
{
    struct http_answer a = {.status = status, .type = "text/plain"};
    va_list args;

    va_start(args, format);
    const int len = vasprintf(&a.body, format, args);
    va_end(args);
    if (len < 0) {
        a.body = NULL;
    }
    a.len = len < 0 ? 0 : (size_t)len;
    return a;
}

static struct http_answer service_page(const struct health_port *h, unsigned i, const struct service *service)
{
    const char *name = group_name(node_group(h->node, i)), *of = name[0] != '\0' ? " of the group " : "";
    const unsigned long long s = (uv_now(h->timer.loop) - service->steady.since_ms) / 1000;

    if (h->leaving) {
        return answer(503, "not ready: this node is stopping\n");
    }
    if (service->steady.ready) {
        return service->trouble == NULL ? answer(200, "ready\n")
                                        : answer(200, "ready, but for %llu s %s%s%s\n", s, service->trouble, of, name);
    }
    return service->trouble == NULL ? answer(503, "not ready: serves clients again for %llu s, ready after %u s\n", s,
                                             READINESS_UP_MS / 1000)
                                    : answer(503, "not ready: for %llu s %s%s%s\n", s, service->trouble, of, name);
}

/* A rolling restart stops the next node once this one is ready. So after a start, the groups of other regions count too
 * if they need this node's vote, unless their leader is out of reach. */
static bool awaits_catching_up(const struct health_port *h, unsigned i)
{
    struct group *group = node_group(h->node, i);
    const struct replica *replica = group_replica(group);
    const bool needs_vote = replica_is_loading(replica) || replica_is_repairing(replica) || replica_is_voter(replica);

    return !h->groups[i].has_caught_up && !h->groups[i].is_excused && needs_vote && !group_is_retired(group) &&
           !merge_group_is_foreign(h->node, group) &&
           uv_now(h->timer.loop) - h->groups[i].progress_ms < READINESS_DOWN_MS;
}

static bool is_needed(const struct health_port *h, unsigned i)
{
    return h->groups[i].is_home && !h->groups[i].is_excused;
}

/* A node is ready if all groups with their home in its region work. If there are none, the first group decides. */
static struct http_answer ready_page(const struct health_port *h)
{
    unsigned worst = 0;
    bool found = false;

    for (unsigned i = 0; i < node_groups(h->node) && i < GROUPS_MAX; i++) {
        if (is_needed(h, i) && (!found || !h->groups[i].member.steady.ready)) {
            worst = i;
            found = true;
        }
    }
    for (unsigned i = 0; i < node_groups(h->node) && i < GROUPS_MAX && h->groups[worst].member.steady.ready; i++) {
        worst = awaits_catching_up(h, i) ? i : worst;
    }
    return service_page(h, worst, &h->groups[worst].member);
}

static char *not_ready_cb(void *ctx)
{
    observe(ctx);
    const struct http_answer page = ready_page(ctx);

    if (page.status == 200) {
        free(page.body);
        return NULL;
    }
    return page.body;
}

/* Returns the reason for an outage of group `i`, or NULL if there is none. After the start, the outage lasts until the
 * group has a leader. Requests can then wait while the node catches up. */
static const char *outage_of_group(const struct health_port *h, unsigned i)
{
    const struct service *member = &h->groups[i].member;
    const uint64_t election_ms = (uint64_t)OUTAGE_ELECTION_TIMEOUTS * node_config(h->node)->election_timeout_ms;
    const uint64_t lasted_ms = uv_now(h->timer.loop) - member->steady.since_ms;

    if (!h->groups[i].leader.steady.has_served) {
        return h->groups[i].leader.trouble;
    }
    return lasted_ms >= READINESS_DOWN_MS && lasted_ms >= election_ms ? member->trouble : NULL;
}

const char *health_outage(void *health)
{
    struct health_port *h = health;
    const char *why = NULL;
    const uint64_t now_ms = uv_now(h->timer.loop);
    bool found = false, is_starting = false;

    if (now_ms < h->no_outage_until_ms) {
        return NULL;
    }
    observe(h);
    for (unsigned i = 0; i < node_groups(h->node) && i < GROUPS_MAX && why == NULL; i++) {
        why = is_needed(h, i) ? outage_of_group(h, i) : NULL;
        found = found || is_needed(h, i);
        is_starting = is_starting || (is_needed(h, i) && !h->groups[i].has_caught_up);
    }
    why = found ? why : outage_of_group(h, 0);
    h->no_outage_until_ms = why == NULL && !is_starting ? now_ms + OBSERVE_MS : 0; /* notice a recovery at once */
    return why;
}

/* Answers the health check for the group that owns a prefix. */
static struct http_answer prefix_page(const struct health_port *h, const char *prefix, bool write)
{
    const struct group *group = node_group_of_key(h->node, arg_of(prefix));

    for (unsigned i = 0; i < node_groups(h->node) && i < GROUPS_MAX; i++) {
        if (node_group(h->node, i) == group) {
            return service_page(h, i, write ? &h->groups[i].leader : &h->groups[i].copy);
        }
    }
    return answer(503, "not ready: this node has no copy of these keys\n");
}

static struct http_answer metrics_page(const struct health_port *h)
{
    struct resp_buffer text;

    resp_buffer_init(&text);
    prometheus_write(h->sessions, &text);
    const struct http_answer a = {.status = 200,
                                  .type = "text/plain; version=0.0.4",
                                  .body = text.failed ? NULL : (char *)text.data,
                                  .len = text.len};
    if (text.failed) {
        resp_buffer_fini(&text);
    }
    return a;
}

static struct http_answer answer_cb(void *ctx, const struct http_request *request)
{
    const struct health_port *h = ctx;
    const char *prefix = NULL;
    bool write = false;
    struct http_answer page;

    if (console_answer(h->console, request, &page)) {
        return page;
    }
    for (unsigned i = 0; i < request->n_query; i++) {
        const struct http_param *word = &request->query[i];
        if (strcmp(word->name, "prefix") == 0) {
            prefix = word->value;
        } else if (strcmp(word->name, "write") == 0) {
            write = true;
        } else {
            return answer(400, "unknown parameter: %s\n", word->name);
        }
    }
    if (strcmp(request->path, "/live") == 0) {
        return answer(200, "alive\n");
    }
    if (strcmp(request->path, "/ready") == 0) {
        return prefix != NULL ? prefix_page(h, prefix, write) : ready_page(h);
    }
    if (strcmp(request->path, "/metrics") == 0) {
        return metrics_page(h);
    }
    return answer(404, "there are /, /live, /ready and /metrics\n");
}

/* --- Opening and closing ------------------------------------------------------------------------------------------ */

static void paused_cb(void *ctx, const char *why)
{
    const struct health_port *h = ctx;

    node_log(h->node, 1, "the health port accepts no connections for a second: %s", why);
}

static enum start_error listen_http(struct health_port *h, uv_loop_t *loop)
{
    const struct config *c = node_config(h->node);
    const bool https = c->certificates != NULL && c->health_tls;
    const struct http_config config = {.loop = loop,
                                       .host = c->addresses,
                                       .port = c->health_port,
                                       .https = https,
                                       .posts = console_posts,
                                       .ctx = h,
                                       .answer = answer_cb,
                                       .paused = paused_cb};
    const char *error = "out of memory";

    const bool ready = (h->console = console_new(h->sessions, https)) != NULL && (!https || load_keys(c, &error));
    const int status = ready ? http_server_open(&config, &h->server, &error) : UV_ENOMEM;
    if (status != 0) {
        node_log(h->node, 0, "health port %u: %s", c->health_port, error);
        http_keys_free();
        console_free(h->console);
        return status == UV_EACCES ? START_DENIED : status == UV_ENOMEM ? START_IO : START_PORT;
    }
    h->sessions->services->not_ready = not_ready_cb;
    h->sessions->services->not_ready_ctx = h;
    h->https = https;
    h->certificates = certificates_version(c->certificates);
    return START_OK;
}

enum start_error health_open(struct node *node, struct sessions *sessions, uv_loop_t *loop, struct health_port **out)
{
    struct health_port *h = calloc(1, sizeof *h);

    *out = NULL;
    if (h == NULL) {
        node_log(node, 0, "out of memory");
        return START_IO;
    }
    h->node = node;
    h->sessions = sessions;
    const enum start_error status = node_config(node)->health_port != 0 ? listen_http(h, loop) : START_OK;
    if (status != START_OK) {
        free(h);
        return status;
    }
    (void)uv_timer_init(loop, &h->timer);
    h->timer.data = h;
    if (h->server != NULL) {
        (void)uv_timer_start(&h->timer, timer_cb, 0, OBSERVE_MS);
    }
    *out = h;
    return START_OK;
}

void health_leave(struct health_port *h)
{
    if (h != NULL) {
        h->leaving = true;
    }
}

static void closed_cb(uv_handle_t *handle)
{
    struct health_port *h = handle->data;

    console_free(h->console);
    free(h);
}

void health_close(struct health_port *h)
{
    if (h != NULL && h->server != NULL) {
        h->sessions->services->not_ready = NULL;
        http_server_close(h->server);
        http_keys_free();
    }
    if (h != NULL) {
        uv_close((uv_handle_t *)&h->timer, closed_cb);
    }
}
