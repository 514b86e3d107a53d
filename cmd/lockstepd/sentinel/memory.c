/* Bounds the memory of the port's connections. They need no password, so they get little: what an idle subscriber
 * takes, and together a small part of the node's memory. */
#include <string.h>

#include "base/number.h"
#include "cmd/lockstepd/sentinel/internal.h"
#include "cmd/lockstepd/session/client_memory.h"

#define ORDINARY_BYTES 2560u
#define ORDINARY_TLS_BYTES (24u * 1024)
#define SUBSCRIPTION_BYTES 320u /* about the most that one takes */
/* While the node's memory is short, a connection may hold this much more than an ordinary one. */
#define REPLY_BYTES 8192u

static struct server_stats stats_of(const struct sentinel *s)
{
    struct server_stats stats;

    server_stats(s->server, &stats);
    return stats;
}

static uint64_t ordinary_bytes(const struct sentinel *s)
{
    return s->config->sentinel_tls ? ORDINARY_TLS_BYTES : ORDINARY_BYTES;
}

size_t sentinel_client_bytes(const void *client)
{
    const struct sentinel_client *c = client;

    return sizeof *c + (size_t)c->n_subscriptions * SUBSCRIPTION_BYTES + (c->name != NULL ? strlen(c->name) : 0) +
           (c->argv != NULL ? args_bytes(c->argv, c->argc) : 0);
}

void sentinel_limit_memory(const struct sentinel *s)
{
    const struct server_stats stats = stats_of(s);

    server_set_memory_max(s->server,
                          s->config->memory_bytes / CONFIG_SENTINEL_PART + stats.current * ordinary_bytes(s));
    server_limit_sockets(s->server, s->config->socket_memory_bytes / 4, s->config->socket_used_bytes / 4);
    node_config(s->node)->sentinel_sockets = stats.sockets;
    node_config(s->node)->sentinel_promised_bytes = stats.promised_bytes;
}

static uint64_t taken_bytes(const struct sentinel *s)
{
    return stats_of(s).memory + stats_of(s).promised_bytes;
}

bool sentinel_is_full(const struct sentinel *s)
{
    return (account_free(s->config->account) == 0 || s->config->socket_lacking_bytes != 0) &&
           taken_bytes(s) > s->config->memory_bytes / CONFIG_SENTINEL_PART;
}

/* Idle clients must not take the room that the input of the node's other clients needs. */
static void close_newest(const struct sentinel *s)
{
    const uint64_t aim = max_u64(saturating_sub(taken_bytes(s), s->config->socket_lacking_bytes),
                                 s->config->memory_bytes / CONFIG_SENTINEL_PART);

    if (taken_bytes(s) <= aim) {
        return;
    }
    node_log(s->node, 1, "the node has no memory left for all clients of sentinel-port: disconnecting the newest");
    for (struct list *l = s->clients.prev; l != &s->clients && taken_bytes(s) > aim; l = l->prev) {
        conn_abort(LIST_OWNER(l, struct sentinel_client, link)->conn, "out of memory");
    }
    node_config(s->node)->socket_lacking_bytes = 0; /* until the next measurement */
    sentinel_limit_memory(s);
}

static void close_from(const struct sentinel *s, uint64_t bytes)
{
    unsigned n = 0;

    (void)server_probe_sockets(s->server);
    for (struct list *l = s->clients.next; l != &s->clients; l = l->next) {
        struct conn *conn = LIST_OWNER(l, struct sentinel_client, link)->conn;
        if (conn_counted(conn) >= bytes) {
            conn_abort(conn, "out of memory");
            n++;
        }
    }
    if (n > 0) {
        node_log(s->node, 1, "the clients of sentinel-port use too much memory: disconnecting %u of them", n);
    }
}

/* All that take at least the average are closed, so that one pass makes room for many more. */
void sentinel_crowded(void *sentinel)
{
    const struct server_stats stats = stats_of(sentinel);

    close_from(sentinel, max_u64(stats.memory / max_u64(stats.current, 1), ordinary_bytes(sentinel)));
}

void sentinel_give_way(const struct sentinel *s)
{
    if (account_free(s->config->account) == 0) {
        close_from(s, ordinary_bytes(s) + REPLY_BYTES);
    }
    close_newest(s);
}

void sentinel_checkpoint(void *sentinel, uint64_t transferred_bytes)
{
    const struct sentinel *s = sentinel;

    account_allocated_bytes += transferred_bytes;
    if (!client_memory_checkpoint(s->sessions)) {
        sentinel_give_way(s);
    }
}
