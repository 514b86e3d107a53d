#include "cmd/lockstepd/node/spare/pool_node.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "cmd/lockstepd/config/pool.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/join/profile.h"
#include "cmd/lockstepd/node/place.h"
#include "cmd/lockstepd/node/sync_request.h"
#include "cmd/lockstepd/util/small_file.h"
#include "net/scan/frame.h"

/* After a shard has refused this node, the cluster chooses others for a while. The reason may pass, as a timeout under
 * load does, so that pause begins short, and doubles with each refusal. */
#define PAUSE_MS_MIN 10000u
#define PAUSE_MS_MAX 600000u
#define FOUNDING_BYTES (POOL_TEXT_BYTES + POOL_MEMBERS_BYTES + 40)

static const char members_file[] = "pool", founding_file[] = "pool-founding";

struct pool_address pool_address_of(const struct config_member *member)
{
    struct pool_address address = {.port = (uint16_t)member->port, .peer_port = (uint16_t)member->peer_port};

    (void)snprintf(address.host, sizeof address.host, "%s", member->host);
    (void)snprintf(address.region, sizeof address.region, "%s", member->region);
    return address;
}

bool pool_members_next(const char **text, struct config_member *member)
{
    const size_t len = strcspn(*text, "\n");
    char line[256];

    (void)snprintf(line, sizeof line, "%.*s", (int)len, *text);
    *text += len + ((*text)[len] != '\0');
    return len > 0 && config_parse_pool_address(line, member);
}

struct pool_notice pool_node_describe(const struct config *config, enum pool_state state)
{
    return (struct pool_notice){.magic = POOL_NOTICE_MAGIC,
                                .process = profile_process(),
                                .state = state,
                                .address = pool_address_of(&config->spare_address),
                                .place = place_own(config, config->spare_address.host)};
}

bool pool_node_remember(const char *dir, const char *first_shard)
{
    return small_file_write(dir, members_file, first_shard);
}

void pool_node_init(struct pool_node *n, const struct config *config)
{
    *n = (struct pool_node){
        .config = config, .certificates = config->certificates, .notice = pool_node_describe(config, POOL_WAITS)};
    if (uv_mutex_init(&n->lock) != 0) {
        abort();
    }
    if (small_file_read(config->dir, members_file, n->stored, sizeof n->stored)) {
        memcpy(n->first_shard, n->stored, sizeof n->stored);
    }
}

void pool_node_set_member(struct pool_node *n, const uint8_t uuid[16], uint64_t history, const char *first_shard,
                          const struct certificates *certificates)
{
    n->notice.state = POOL_SERVES;
    n->notice.id = n->config->id;
    n->notice.history = history;
    memcpy(n->notice.uuid, uuid, sizeof n->notice.uuid);
    n->certificates = certificates;
    (void)snprintf(n->first_shard, sizeof n->first_shard, "%s", first_shard);
}

void pool_node_fini(struct pool_node *n)
{
    uv_mutex_destroy(&n->lock);
}

/* --- Answering ---------------------------------------------------------------------------------------------------- */

static enum pool_state state_of(const struct pool_node *n)
{
    return n->from_init.kind == POOL_FOUND ? POOL_FOUNDS : n->first_shard[0] != '\0' ? POOL_BELONGS : POOL_WAITS;
}

size_t pool_node_query(void *node, const void *frame, size_t len, const struct tls *tls, void *answer)
{
    struct pool_node *n = node;
    struct pool_order order;
    struct pool_notice notice;
    const bool is_order = pool_order_decode(frame, len, &order);

    if (!profile_may_prove(tls) || (!is_order && !pool_notice_decode(frame, len, &notice))) {
        return 0;
    }
    uv_mutex_lock(&n->lock);
    if (!is_order) {
        order = (struct pool_order){.magic = POOL_ORDER_MAGIC, .kind = POOL_REFER};
        memcpy(order.members, n->first_shard, sizeof order.members);
    } else if (order.kind == POOL_FOUND && order.process == profile_process() && state_of(n) == POOL_WAITS) {
        n->from_init = order;
    } else if (order.kind == POOL_REFER && order.members[0] != '\0') {
        memcpy(n->first_shard, order.members, sizeof order.members);
    }
    notice = pool_node_describe(n->config, state_of(n));
    uv_mutex_unlock(&n->lock);
    memcpy(answer, is_order ? (void *)&notice : &order, is_order ? sizeof notice : sizeof order);
    return is_order ? sizeof notice : sizeof order;
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

static bool is_complete(const char *reply, size_t len)
{
    return frame_read_one(reply, len, &(enum frame_kind){0}, &(struct iovec){0}) != FRAME_AGAIN;
}

struct round {
    struct pool_node *node;
    struct pool_order order;
    char referral[POOL_MEMBERS_BYTES];
};

/* Sends this node's notice to `to`. Returns true if the reply has an order, or names the first shard. */
static bool ask(struct round *r, const struct config_member *to)
{
    const struct config *config = r->node->config;
    _Alignas(FRAME_ALIGN) char frame[FRAME_HEADER_BYTES + sizeof(struct pool_notice)];
    char reply[FRAME_HEADER_BYTES + sizeof(struct pool_order) + 1], address[160], error[CONFIG_ERROR_MAX];
    const struct sync_request q = {.option = "pool",
                                   .address = address,
                                   .keys = certificates_for_nodes(r->node->certificates),
                                   .plain_too = config->peer_auth == TLS_AUTH_OPTIONAL,
                                   .request = {frame, sizeof frame},
                                   .is_complete = is_complete};
    struct pool_order order, bytes;
    struct iovec payload = {&bytes, sizeof bytes};

    if (r->node->is_cancelled || config_members_clash(to, &config->spare_address)) {
        return false;
    }
    (void)snprintf(address, sizeof address, strchr(to->host, ':') != NULL ? "[%s]:%u" : "%s:%u", to->host,
                   to->peer_port);
    frame_write(frame, FRAME_HELLO, &(struct iovec){&r->node->notice, sizeof r->node->notice}, 1,
                sizeof r->node->notice);
    const size_t len = sync_request_send(&q, reply, sizeof reply, error);
    if (len == 0 || frame_read_one(reply, len, &(enum frame_kind){0}, &payload) != FRAME_OK ||
        !pool_order_decode(&bytes, payload.iov_len, &order)) {
        (void)snprintf(r->order.text, sizeof r->order.text, len == 0 ? "%.160s" : "%.100s knows no pool: upgrade it",
                       len == 0 ? error : address);
        return false;
    }
    r->order = order;
    if (order.kind <= POOL_WAIT && order.members[0] != '\0') {
        memcpy(r->referral, order.members, sizeof r->referral);
    }
    return order.kind != POOL_REFER || order.members[0] != '\0';
}

static void ask_first_shard(struct round *r)
{
    char members[POOL_MEMBERS_BYTES];
    struct config_member member;

    memcpy(members, r->referral, sizeof members);
    for (const char *rest = members; r->order.kind == POOL_REFER && pool_members_next(&rest, &member);) {
        (void)ask(r, &member);
    }
}

/* Asks the seeds in turn, beginning with the host's first node, until one gives an order. A waiting node may refer to
 * outdated members, so a referral does not end the search. */
static void ask_seeds(struct round *r)
{
    const struct config *config = r->node->config;
    char seed[CONFIG_TOKEN_BYTES];
    struct config_member member;

    (void)snprintf(seed, sizeof seed, "%s", config->pool);
    const char *rest = config->pool_seeds != NULL ? config->pool_seeds : "";
    do {
        if (config_parse_pool_address(seed, &member) && ask(r, &member)) {
            ask_first_shard(r);
        }
    } while (r->order.kind == POOL_REFER && config_next_token(&rest, seed));
}

static void note_problem(struct pool_node *n, const char *problem)
{
    const uint64_t now_ms = uv_hrtime() / 1000000;

    if (problem[0] != '\0' && n->notice.problem[0] == '\0') {
        n->pause_ms = min_u64(max_u64(2 * n->pause_ms, PAUSE_MS_MIN), PAUSE_MS_MAX);
    }
    if (problem[0] != '\0' || now_ms > n->problem_ms + n->pause_ms) {
        (void)snprintf(n->notice.problem, sizeof n->notice.problem, "%s", problem);
        n->problem_ms = now_ms;
    }
}

struct pool_order pool_node_ask(struct pool_node *n, const char *problem)
{
    struct round r = {.node = n};

    note_problem(n, problem);
    uv_mutex_lock(&n->lock);
    memcpy(r.referral, n->first_shard, sizeof r.referral);
    r.order = n->from_init;
    uv_mutex_unlock(&n->lock);
    ask_first_shard(&r);
    if (r.order.kind == POOL_REFER) {
        ask_seeds(&r);
    }
    if (n->notice.id == 0 && r.order.kind != POOL_REFER && strcmp(r.referral, n->stored) != 0) {
        uv_mutex_lock(&n->lock);
        memcpy(n->first_shard, r.referral, sizeof r.referral);
        uv_mutex_unlock(&n->lock);
        if (pool_node_remember(n->config->dir, r.referral)) {
            memcpy(n->stored, r.referral, sizeof r.referral);
        }
    }
    return r.order;
}

/* --- Founding ----------------------------------------------------------------------------------------------------- */

bool pool_founding_store(const char *dir, const struct pool_order *order)
{
    char text[FOUNDING_BYTES];

    (void)snprintf(text, sizeof text, "%u %" PRIu64 "\n%s\n%s", order->id, order->salt, order->text, order->members);
    return small_file_write(dir, founding_file, text);
}

bool pool_founding_end(const char *dir)
{
    return small_file_remove(dir, founding_file);
}

bool pool_founding_exists(const char *dir)
{
    return small_file_exists(dir, founding_file);
}

bool pool_founding_apply(struct config *config)
{
    char text[FOUNDING_BYTES], *rest = text;

    if (!small_file_read(config->dir, founding_file, text, sizeof text)) {
        return false;
    }
    const char *id = strsep(&rest, "\n"), *shard_of = strsep(&rest, "\n"), *lines = rest != NULL ? rest : "";
    struct config_member *member = config->members;
    for (; member < config->members + REPLICA_SERVERS_MAX && pool_members_next(&lines, member); member++) {
        member->id = ++config->n_members;
    }
    config->id = strtoull(id, &rest, 10);
    config->shard_salt = strtoull(rest, NULL, 10);
    config->shard_of = shard_of != NULL && shard_of[0] != '\0' ? strdup(shard_of) : NULL;
    return lines[0] == '\0' && config->id >= 1 && config->id <= config->n_members && shard_of != NULL &&
           (shard_of[0] == '\0' || config->shard_of != NULL) &&
           config_members_clash(&config->members[config->id - 1], &config->spare_address);
}
