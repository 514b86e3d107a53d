#include "cmd/lockstepd/session/client_memory.h"

#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/session.h"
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

/* Returns the memory of the largest client that may be evicted, or 0 if there is none. */
static size_t largest(const struct sessions *owner)
{
    size_t most = 0;

    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        most = !s->settings.no_evict && conn_counted(s->conn) > most ? conn_counted(s->conn) : most;
    }
    return most;
}

static bool is_crowded(const struct sessions *owner)
{
    struct server_stats stats;

    server_stats(node_server(owner->node), &stats);
    return stats.memory > config_maxmemory_clients(owner->config);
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
void client_memory_evict(void *ctx)
{
    struct sessions *owner = ctx;
    const uint64_t limit = config_maxmemory_clients(owner->config);
    size_t most;

    while (is_crowded(owner) && (most = largest(owner)) > 0) {
        for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
            if (!s->settings.no_evict && conn_counted(s->conn) >= most - most / 32 && is_crowded(owner)) {
                node_log(owner->node, 1,
                         "all clients together use more memory than %s (%llu MB): disconnecting %s, which uses %llu MB",
                         limit < owner->config->maxmemory_clients ? "this node has left for them" : "maxmemory-clients",
                         (unsigned long long)(limit >> 20), conn_peer_name(s->conn),
                         (unsigned long long)(conn_counted(s->conn) >> 20));
                evict(s);
            }
        }
    }
}
