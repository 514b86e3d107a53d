/* Counts the memory of all connections together, so that the owner can close some when the total is too high. A
 * connection is recounted at the end of the iteration, after its output was written. Before that it is recounted only
 * if its output is empty or large, or if it had much input, of which the owner may have made several copies. */
#include "net/conn.h"

#define MUCH_OUTPUT_BYTES (64u * 1024)
#define MUCH_INPUT_BYTES (4u * 1024)

/* The connection's memory, excluding shared bytes. */
static size_t own_memory(const struct conn *conn)
{
    const struct server_config *config = &conn->server->config;
    const size_t session = config->memory != NULL && conn->session != NULL ? config->memory(conn->session) : 0;
    const size_t codec =
        conn->codec_state != NULL ? conn->codec->memory(conn->codec_state) + conn->unencoded.capacity : 0;
    return sizeof(*conn) + codec + transport_memory(&conn->transport) + resp_reader_memory(conn->reader) +
           outgoing_memory(&conn->output) + session;
}

static size_t shared_memory(const struct conn *conn)
{
    return conn->state != CONN_CLOSING ? conn->output.shared_bytes + conn->transport.lent.shared_bytes : 0;
}

size_t conn_memory(const struct conn *conn)
{
    return own_memory(conn) + shared_memory(conn);
}

size_t conn_counted(const struct conn *conn)
{
    return conn->counted + shared_memory(conn) + conn->kernel_bytes;
}

void server_check_memory(struct server *server)
{
    if (server->stats.memory > server->config.memory_bytes_max) {
        server->config.crowded(server->config.ctx);
    }
}

void server_checkpoint(struct server *server, uint64_t transferred_bytes)
{
    if (server->config.checkpoint != NULL) {
        server->config.checkpoint(server->config.ctx, transferred_bytes);
    }
    server_release_departing(server);
}

void conn_count(struct conn *conn)
{
    struct server *server = conn->server;
    const size_t before = conn->counted;
    if (conn->carrier != NULL) {
        conn->counted = conn->carrier->memory;
    } else {
        conn->counted = conn->state != CONN_CLOSING ? own_memory(conn) : 0;
    }
    server->stats.memory = server->stats.memory - before + conn->counted;
    if (conn->counted > before) {
        server_check_memory(server);
    }
}

void conn_count_early(struct conn *conn, size_t input_bytes)
{
    if (list_empty(&conn->dirty) || input_bytes > MUCH_INPUT_BYTES ||
        conn->output.bytes.capacity + conn->unencoded.capacity + conn->transport.lent.bytes.capacity >
            MUCH_OUTPUT_BYTES) {
        conn_count(conn);
    }
}

void server_set_memory_max(struct server *server, uint64_t bytes)
{
    server->config.memory_bytes_max = server->config.crowded != NULL ? bytes : UINT64_MAX;
}
