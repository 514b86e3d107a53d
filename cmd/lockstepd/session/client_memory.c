#include "cmd/lockstepd/session/client_memory.h"

#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/messages/own_changes.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/session/shards/forward/remote.h"
#include "cmd/lockstepd/session/watch.h"

size_t client_memory_bytes(const void *session)
{
    const struct session *s = session;

    return sizeof *s + multi_bytes(s) + watch_bytes(s) + (s->wait != NULL ? s->wait->bytes : 0) +
           s->subscription_bytes + tracking_bytes(s) + s->replies.waiting_bytes + submit_bytes(s);
}

/* Returns the memory of the largest client whose CLIENT NO-EVICT is `no_evict`, or 0 if there is none. */
static size_t largest(const struct sessions *owner, bool no_evict)
{
    size_t most = 0;

    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        most = s->settings.no_evict == no_evict && conn_counted(s->conn) > most ? conn_counted(s->conn) : most;
    }
    return most;
}

static bool exceeds(const struct sessions *owner, uint64_t limit)
{
    struct server_stats stats;

    server_stats(node_server(owner->node), &stats);
    return stats.memory > limit;
}

static void evict(struct session *s)
{
    s->owner->clients_evicted++;
    if (s->remote != NULL) {
        remote_evict(s->remote);
    } else {
        conn_close(s->conn, "maxmemory-clients reached");
    }
}

/* Clients of similar size are evicted in one pass: memory that thousands share is freed only when all have gone. */
static void evict_above(struct sessions *owner, uint64_t limit, bool no_evict)
{
    const bool is_given = !no_evict && limit >= owner->config->maxmemory_clients;
    size_t most;

    while (exceeds(owner, limit) && (most = largest(owner, no_evict)) > 0) {
        for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
            if (s->settings.no_evict == no_evict && conn_counted(s->conn) >= most - most / 32 &&
                exceeds(owner, limit)) {
                node_log(owner->node, 1,
                         "all clients together use more memory than %s (%llu MB): disconnecting %s, which uses %llu MB",
                         is_given ? "maxmemory-clients" : "this node has left for them",
                         (unsigned long long)(limit >> 20), conn_peer_name(s->conn),
                         (unsigned long long)(conn_counted(s->conn) >> 20));
                evict(s);
            }
        }
    }
}

void client_memory_evict(void *ctx)
{
    struct sessions *owner = ctx;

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
