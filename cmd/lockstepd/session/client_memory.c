#include "cmd/lockstepd/session/client_memory.h"

#include "base/number.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/messages/own_changes.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/session/shards/forward/remote.h"
#include "cmd/lockstepd/session/waiting/wait.h"
#include "cmd/lockstepd/session/watch.h"

/* Idle connections that make room leave so much more, so that not every new one is the next to go. */
#define SPARE_BYTES ((uint64_t)256 * 1024)
#define PILED_BYTES ((size_t)16 * 1024)

size_t client_memory_bytes(const void *session)
{
    const struct session *s = session;

    return sizeof *s + multi_bytes(s) + watch_bytes(s) + (s->wait != NULL ? s->wait->bytes : 0) +
           s->subscription_bytes + tracking_bytes(s) + s->replies.waiting_bytes + submit_bytes(s);
}

/* The clients from which victims are chosen. */
struct choice {
    bool no_evict;
    bool only_piled; /* only blocked clients with much input after their command */
};

/* Returns the size of a client, or 0 if it is not one of them. */
static size_t size_in(struct choice choice, const struct session *s)
{
    const bool is_in = s->settings.no_evict == choice.no_evict &&
                       (!choice.only_piled || (conn_query_bytes(s->conn) >= PILED_BYTES && session_is_blocked(s)));

    return is_in ? conn_counted(s->conn) : 0;
}

/* The sizes of some clients. All are 0 if there is none. */
struct sizes {
    size_t least, most;
    uint64_t n, sum;
    const struct session *largest;
};

static struct sizes sizes_of(const struct sessions *owner, struct choice choice)
{
    struct sizes all = {0};

    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        const size_t bytes = size_in(choice, s);
        if (bytes > 0) {
            all.least = all.n++ > 0 ? min_u64(all.least, bytes) : bytes;
            all.largest = bytes > all.most ? s : all.largest;
            all.most = max_u64(all.most, bytes);
            all.sum += bytes;
        }
    }
    return all;
}

/* True if the client's output grows without requests, so that making way for it may be in vain. */
static bool gets_messages(const struct session *s)
{
    return s->subscription_bytes != 0 || !list_empty(&s->monitor_link) || s->tracking != NULL ||
           !list_empty(&s->redirected);
}

static bool exceeds(const struct sessions *owner, uint64_t limit)
{
    struct server_stats stats;

    server_stats(node_server(owner->node), &stats);
    return stats.memory > limit;
}

static void evict(struct session *s, uint64_t limit, bool is_given)
{
    node_log(s->owner->node, 1,
             "all clients together use more memory than %s (%llu MB): disconnecting %s, which uses %llu MB",
             is_given ? "maxmemory-clients" : "this node has left for them", (unsigned long long)(limit >> 20),
             conn_peer_name(s->conn), (unsigned long long)(conn_counted(s->conn) >> 20));
    s->owner->clients_evicted++;
    if (s->remote != NULL) {
        remote_evict(s->remote);
    } else {
        conn_abort(s->conn, "maxmemory-clients reached");
    }
}

/* Clients of similar size are evicted in one pass, the newest first: memory that thousands share is freed only when all
 * have gone.
 *
 * If idle connections alone nearly fill what the node has for clients, each one that sends a request would be the
 * largest, and none would be served. Then the idle ones make room instead, for up to a quarter of the limit.
 *
 * The node stops reading from a blocked client whose input piles up, so it can't see when that client has gone. Such
 * clients count as one, or they would keep out every larger request or reply for minutes. */
static void evict_above(struct sessions *owner, uint64_t limit, bool no_evict)
{
    const bool is_given = !no_evict && limit >= owner->config->maxmemory_clients;
    const bool is_chosen = is_given && owner->config->maxmemory_clients != 0;
    struct sizes all;

    while (exceeds(owner, limit) && (all = sizes_of(owner, (struct choice){no_evict, false})).n > 0) {
        const struct sizes piled = sizes_of(owner, (struct choice){no_evict, true});
        const bool takes_piled = piled.sum > all.most && !gets_messages(all.largest);
        const struct choice choice = {no_evict, !is_chosen && takes_piled};
        const uint64_t idle = all.n * all.least;
        const bool takes_idle =
            !is_chosen && !choice.only_piled && idle > limit - limit / 8 && all.sum - idle <= limit / 4;
        const size_t most = choice.only_piled ? piled.most : all.most;
        const size_t from = takes_idle ? all.least : most - most / 32;
        const size_t to = takes_idle ? all.least + all.least / 4 : SIZE_MAX;
        const uint64_t aim = takes_idle ? limit - min_u64(SPARE_BYTES, limit / 8) : limit;

        for (struct list *l = owner->all.prev; l != &owner->all && exceeds(owner, aim); l = l->prev) {
            struct session *s = LIST_OWNER(l, struct session, link);
            if (size_in(choice, s) >= from && size_in(choice, s) <= to) {
                evict(s, limit, is_given);
            }
        }
    }
}

void client_memory_evict(void *ctx)
{
    struct sessions *owner = ctx;

    (void)server_probe_sockets(node_server(owner->node));
    evict_above(owner, config_maxmemory_clients(owner->config), false);
    if (owner->config->maxmemory_clients_exempt != 0) {
        evict_above(owner, owner->config->maxmemory_clients_exempt, true);
    }
}

/* The session of a closing connection lasts until the next checkpoint, but its output need not. */
static void drop_output(struct session *s)
{
    multi_drop_reply(s);
    replies_drop_waiting(s);
    if (s->tracking != NULL && tracking_own_changes(s) != NULL) {
        own_changes_free_names(tracking_own_changes(s));
    }
}

bool client_memory_recount(struct sessions *owner)
{
    if (!account_is_short(owner->config->account)) {
        return false;
    }
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        if (s->remote != NULL) {
            remote_count_memory(s->remote);
        } else {
            conn_count(s->conn);
        }
    }
    server_check_memory(node_server(owner->node));
    server_free_lost_output(node_server(owner->node));
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        if (conn_is_closing(s->conn)) {
            drop_output(s);
        }
    }
    return true;
}

bool client_memory_checkpoint(struct sessions *owner)
{
    if (owner->node == NULL || node_server(owner->node) == NULL) {
        return true;
    }
    const bool is_short = account_check_is_due(owner->config->account) && client_memory_recount(owner);
    server_release_departing(node_server(owner->node));
    return !is_short;
}
