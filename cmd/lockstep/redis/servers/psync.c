/* The protocol, after AUTH:
 *
 *   > REPLCONF capa eof capa psync2
 *   > PSYNC ? -1                      after a lost connection: PSYNC id offset+1
 *   < +FULLRESYNC id offset           or +CONTINUE [new id], and no snapshot
 *   < $length, and an RDB file        or $EOF:mark, an RDB file, and the mark again
 *   > REPLCONF ACK offset             again and again; after $EOF the server waits for the first one
 *   < commands
 *
 * Before its two first lines the server sends empty ones, as a sign of life. */
#include "cmd/lockstep/redis/servers/psync.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/durable.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/redis/files/temporary.h"

#define MARK_BYTES 40u /* the length of an EOF mark, and of a replication id */
#define LINE_BYTES 300u
#define POLL_MS 50u
#define ACK_MS 250u
#define SILENCE_MS 60000u /* Redis's default of repl-timeout */
#define RELEASE_BYTES ((uint64_t)16 << 20)

struct psync {
    const struct source_access *access;
    unsigned timeout_ms;
    pthread_t thread;
    int snapshot_fd, stream_fd;
    uint64_t released;
    /* Both threads use these fields. */
    atomic_bool is_closing, has_snapshot, has_failed;
    atomic_uint_least64_t stream_bytes;
    uint64_t snapshot_bytes, offset; /* constant after has_snapshot */
    char error[SOURCE_ERROR_MAX];    /* constant after has_failed */
    /* Only the receiving thread uses these fields. */
    struct connection *connection;
    const char *unread;
    size_t unread_len;
    char id[MARK_BYTES + 1];
    bool acknowledges;
    uint64_t acknowledged_ms;
    bool is_lost; /* the failure is a lost connection, which may be transient */
};

static bool fail(struct psync *r, const char *what, const char *why)
{
    char address[ADDRESS_TEXT_MAX];
    address_format(address, &r->access->address);
    snprintf(r->error, sizeof r->error, "%.200s: %.80s: %.300s", address, what, why);
    r->is_lost = false;
    return false;
}

static bool lose(struct psync *r, const char *why)
{
    (void)fail(r, "replication", why);
    r->is_lost = true;
    return false;
}

/* --- Bytes -------------------------------------------------------------------------------------------------------- */

/* Sends REPLCONF ACK if it is due. Its offset is always 0, so WAIT does not count this replica, and FAILOVER does not
 * choose it. */
static bool acknowledge(struct psync *r)
{
    static const char *const ack[] = {"REPLCONF", "ACK", "0"};
    if (!r->acknowledges || now_ms() - r->acknowledged_ms < ACK_MS) {
        return true;
    }
    r->acknowledged_ms = now_ms();
    return connection_send(r->connection, 3, ack, NULL) || lose(r, connection_error(r->connection));
}

/* Waits until there are unread bytes. */
static bool receive(struct psync *r)
{
    const uint64_t since_ms = now_ms();
    while (r->unread_len == 0) {
        if (r->is_closing) {
            return fail(r, "replication", "closed");
        }
        if (now_ms() - since_ms > SILENCE_MS) {
            return lose(r, "the server has been silent for a minute");
        }
        if (!acknowledge(r)) {
            return false;
        }
        if (connection_has_answer(r->connection, POLL_MS) &&
            !connection_read_bytes(r->connection, &r->unread, &r->unread_len)) {
            return lose(r, connection_error(r->connection));
        }
    }
    return true;
}

/* Reads the next non-empty line, truncated to fit `line`. */
static bool take_line(struct psync *r, char line[LINE_BYTES])
{
    for (size_t len = 0; receive(r);) {
        const char c = *r->unread++;
        r->unread_len--;
        if (c == '\n' && len > 0) {
            line[len] = '\0';
            return true;
        }
        if (c != '\r' && c != '\n' && len < LINE_BYTES - 1) {
            line[len++] = c;
        }
    }
    return false;
}

static bool spool(struct psync *r, int fd, size_t len)
{
    if (!fd_write_all(fd, r->unread, len)) {
        r->is_lost = false;
        return temporary_failed(r->error, sizeof r->error);
    }
    r->unread += len;
    r->unread_len -= len;
    return true;
}

/* --- Stages ------------------------------------------------------------------------------------------------------- */

/* Connects, sends REPLCONF and PSYNC, and stores the reply to PSYNC in `line`. */
static bool handshake(struct psync *r, const char *id, const char *offset, char line[LINE_BYTES])
{
    /* Without `eof` the server would overwrite its dump.rdb. Without `version`, Valkey writes an old format, and gives
     * up at a field with a deadline. Servers refuse the options that they don't know, which does no harm. */
    static const char *const capabilities[] = {"REPLCONF", "capa", "eof", "capa", "psync2"};
    static const char *const version[] = {"REPLCONF", "version", "9.1.0"};
    const char *const psync[] = {"PSYNC", id, offset};
    struct reply_item reply;
    connection_close(r->connection);
    r->unread_len = 0;
    r->acknowledges = false;
    r->connection = source_connect(r->access, r->timeout_ms, r->error);
    if (r->connection == NULL) {
        r->is_lost = true;
        return false;
    }
    const bool is_answered = connection_call(r->connection, 5, capabilities, &reply);
    if (is_answered && reply_is_error(&reply) && strncmp(reply.text, "NOPERM", 6) == 0) {
        snprintf(line, LINE_BYTES, "%.*s", (int)reply.len, reply.text);
        return fail(r, "REPLCONF", line); /* the acknowledgements would be refused, too */
    }
    if (!is_answered || !connection_call(r->connection, 3, version, &reply) ||
        !connection_send(r->connection, 3, psync, NULL)) {
        return lose(r, connection_error(r->connection));
    }
    return take_line(r, line);
}

static bool receive_counted(struct psync *r, uint64_t bytes)
{
    r->snapshot_bytes = bytes;
    while (bytes > 0) {
        if (!receive(r)) {
            return false;
        }
        const size_t len = r->unread_len < bytes ? r->unread_len : bytes;
        if (!spool(r, r->snapshot_fd, len)) {
            return false;
        }
        bytes -= len;
    }
    return true;
}

/* Receives a snapshot that ends with `mark`. Nothing follows the mark before the first acknowledgement, so only the end
 * of the received bytes has to be checked. */
static bool receive_marked(struct psync *r, const char *mark)
{
    char last[MARK_BYTES];
    uint64_t bytes = 0;
    do {
        if (!receive(r)) {
            return false;
        }
        bytes += r->unread_len;
        if (!spool(r, r->snapshot_fd, r->unread_len)) {
            return false;
        }
    } while (bytes < MARK_BYTES || pread(r->snapshot_fd, last, MARK_BYTES, (off_t)(bytes - MARK_BYTES)) != MARK_BYTES ||
             memcmp(last, mark, MARK_BYTES) != 0);
    r->snapshot_bytes = bytes - MARK_BYTES;
    return true;
}

static bool receive_snapshot(struct psync *r)
{
    char line[LINE_BYTES];
    uint64_t bytes;
    if (!handshake(r, "?", "-1", line)) {
        return false;
    }
    if (sscanf(line, "+FULLRESYNC %40s %" SCNu64, r->id, &r->offset) != 2) {
        return fail(r, "PSYNC", line + 1);
    }
    if (!take_line(r, line)) {
        return false;
    }
    if (strncmp(line, "$EOF:", 5) == 0 && strlen(line + 5) == MARK_BYTES) {
        return receive_marked(r, line + 5);
    }
    return sscanf(line, "$%" SCNu64, &bytes) == 1 ? receive_counted(r, bytes) : fail(r, "PSYNC", line + 1);
}

/* Spools the replication stream until an error occurs. */
static void receive_stream(struct psync *r)
{
    r->acknowledges = true;
    while (receive(r)) {
        const size_t len = r->unread_len;
        if (!spool(r, r->stream_fd, len)) {
            return;
        }
        r->stream_bytes += len;
    }
}

/* Goes on where a lost connection ended, from the server's backlog. */
static bool resume(struct psync *r)
{
    const uint64_t since_ms = now_ms();
    char line[LINE_BYTES], offset[24];
    snprintf(offset, sizeof offset, "%" PRIu64, r->offset + r->stream_bytes + 1);
    do {
        pause_ms(POLL_MS);
        if (r->is_closing || now_ms() - since_ms > r->timeout_ms) {
            return false;
        }
    } while (!handshake(r, r->id, offset, line));
    if (strncmp(line, "+CONTINUE", 9) != 0) {
        return fail(r, "the connection was lost, and replication can't resume",
                    line[0] == '+' ? "the server has restarted, or repl-backlog-size is too small" : line + 1);
    }
    (void)sscanf(line, "+CONTINUE %40s", r->id); /* the id changes after a failover */
    return true;
}

static void *run(void *ctx)
{
    struct psync *r = ctx;
    if (receive_snapshot(r)) {
        r->has_snapshot = true;
        do {
            receive_stream(r);
        } while (r->is_lost && resume(r));
    }
    connection_close(r->connection);
    r->has_failed = true;
    return NULL;
}

/* --- Interface ---------------------------------------------------------------------------------------------------- */

static void replica_free(struct psync *r)
{
    if (r->snapshot_fd >= 0) {
        close(r->snapshot_fd);
    }
    if (r->stream_fd >= 0) {
        close(r->stream_fd);
    }
    free(r);
}

struct psync *psync_open(const struct source_access *access, unsigned timeout_ms, char error[SOURCE_ERROR_MAX])
{
    struct psync *r = calloc(1, sizeof *r);
    if (r == NULL) {
        snprintf(error, SOURCE_ERROR_MAX, "not enough memory");
        return NULL;
    }
    r->access = access;
    r->timeout_ms = timeout_ms;
    r->snapshot_fd = temporary_open();
    r->stream_fd = temporary_open();
    if (r->snapshot_fd < 0 || r->stream_fd < 0) {
        (void)temporary_failed(error, SOURCE_ERROR_MAX);
    } else if (pthread_create(&r->thread, NULL, run, r) != 0) {
        snprintf(error, SOURCE_ERROR_MAX, "can't start a thread");
    } else {
        return r;
    }
    replica_free(r);
    return NULL;
}

void psync_close(struct psync *r)
{
    if (r != NULL) {
        r->is_closing = true;
        (void)pthread_join(r->thread, NULL);
        replica_free(r);
    }
}

struct psync_state psync_state(const struct psync *r)
{
    struct psync_state state = {.error = r->has_failed ? r->error : NULL, .has_snapshot = r->has_snapshot};
    if (state.has_snapshot) {
        state.snapshot_fd = r->snapshot_fd;
        state.stream_fd = r->stream_fd;
        state.snapshot_bytes = r->snapshot_bytes;
        state.stream_bytes = r->stream_bytes;
        state.offset = r->offset;
    }
    return state;
}

/* Frees the disk space of consumed bytes. A file system that can't punch holes keeps them until the end. */
void psync_release(struct psync *r, uint64_t stream_bytes)
{
    if (stream_bytes == 0) {
        (void)fallocate(r->snapshot_fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, (off_t)r->snapshot_bytes);
    } else if (stream_bytes - r->released >= RELEASE_BYTES) {
        (void)fallocate(r->stream_fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, (off_t)stream_bytes);
        r->released = stream_bytes;
    }
}
