/* The server of net/server.h, which is its process here. conn.c has the connections. */
#include "cmd/lockstepd/session/session.h"
#include "tests/sim/groups/conn.h"

struct server *server_new(const struct server_config *config)
{
    struct process *process = ((struct sim_loop *)(void *)config->loop)->ctx;

    process->server = *config;
    return (struct server *)(void *)process;
}

void server_close(struct server *server, void (*closed)(void *ctx), void *ctx)
{
    (void)server;
    if (closed != NULL) {
        closed(ctx);
    }
}

void server_stats(const struct server *server, struct server_stats *stats)
{
    const struct process *process = (const struct process *)(const void *)server;

    *stats = (struct server_stats){0};
    for (const struct session *s = sessions_first(process->sessions); s != NULL; s = sessions_next(s)) {
        stats->memory += conn_counted(s->conn);
    }
}

void server_set_memory_max(struct server *server, uint64_t bytes)
{
    ((struct process *)(void *)server)->server.memory_bytes_max = bytes;
}

void server_check_memory(struct server *server)
{
    (void)server;
}

void server_release_departing(struct server *server)
{
    (void)server;
}

void server_free_lost_output(struct server *server)
{
    (void)server;
}

/* --- There are no sockets and no threads -------------------------------------------------------------------------- */

void server_limit_sockets(struct server *server, uint64_t bytes, uint64_t used_bytes)
{
    (void)server, (void)bytes, (void)used_bytes;
}

uint64_t server_probe_sockets(struct server *server)
{
    (void)server;
    return 0;
}

int server_listen_mixed(struct server *server, const char *host, unsigned port, struct tls_keys *keys,
                        const char **error)
{
    (void)server, (void)host, (void)port, (void)keys, (void)error;
    return 0;
}

int server_listen_tls(struct server *server, const char *host, unsigned port, struct tls_keys *keys, const char **error)
{
    return server_listen_mixed(server, host, port, keys, error);
}

int server_listen_unix(struct server *server, const char *path, unsigned mode, const char **error)
{
    return server_listen_mixed(server, path, mode, NULL, error);
}

void server_suspend_ports(struct server *server, bool is_suspended)
{
    (void)server, (void)is_suspended;
}

void server_stop_listening(struct server *server)
{
    (void)server;
}

void server_set_threads_always(struct server *server, bool always)
{
    (void)server, (void)always;
}
