/* LOCKSTEP LOG READ index bytes: committed entries of the log, for an archive. docs/guides/backup.md. */
#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/entries/export.h"
#include "consensus/entries/log_chunk.h"
#include "consensus/integrity/stall.h"
#include "store/cut.h"

#define BYTES_MAX (1024 * 1024)
/* The log may be truncated while it is read. Then it is read again, at most this many times in all. */
#define ATTEMPTS 3u

struct log_wait {
    struct wait wait; /* must be first */
    struct replica *replica;
    uint64_t index;
    size_t bytes;
    unsigned attempts;
    struct replica_log_read read;
};

static void reply_entries(struct log_wait *w, const struct wal_entry *entries, unsigned n)
{
    struct call call = wait_call(&w->wait);
    const size_t bytes = log_chunk_bytes(entries, n);
    void *piece = malloc(bytes);
    uint64_t first, last;

    if (piece == NULL) {
        call_error(&call, "ERR out of memory");
        return;
    }
    replica_log_bounds(w->replica, &first, &last);
    log_chunk_encode(piece, entries, n, last);
    resp_write_bulk(call.out, piece, bytes);
    free(piece);
}

static void begin_cb(struct wait *wait);

static void read_cb(struct replica_log_read *read, enum replica_status status, const struct wal_entry *entries,
                    unsigned n)
{
    struct log_wait *w = read->data;

    if (status == REPLICA_BUSY && ++w->attempts < ATTEMPTS) {
        begin_cb(&w->wait);
        return;
    }
    if (status == REPLICA_OK) {
        /* An archive may end before a later DROP, so it gets the entries as they were applied. Changing them is safe,
         * since they are this read's own copies. */
        for (struct wal_entry *e = (struct wal_entry *)(uintptr_t)entries; e < entries + n; e++) {
            const uint32_t kept = e->type == WAL_COMMAND ? replica_records_kept(w->replica, e->index) : ALL_RECORDS;
            e->len = store_entry_cut((void *)(uintptr_t)e->data, e->len, kept);
        }
        reply_entries(w, entries, n);
    } else {
        struct call call = wait_call(&w->wait);
        call_error(&call, ERROR_ENTRY_UNREADABLE, w->index);
    }
    wait_end(&w->wait);
}

/* Starts reading the log. Returns true if it has replied instead. */
static bool begin_or_reply(struct log_wait *w)
{
    struct call call = wait_call(&w->wait);
    uint64_t first, last;

    replica_log_bounds(w->replica, &first, &last);
    if (w->index < first) {
        call_error(&call, ERROR_LOGGONE, first);
        return true;
    }
    if (w->index > last) {
        reply_entries(w, NULL, 0);
        return true;
    }
    w->read.data = w;
    w->read.cb = read_cb;
    if (replica_log_read_start(w->replica, &w->read, w->index, w->bytes) != REPLICA_OK) {
        call_error(&call, ERROR_NO_MEMORY);
        return true;
    }
    return false;
}

static void begin_cb(struct wait *wait)
{
    if (begin_or_reply((struct log_wait *)wait)) {
        wait_end(wait);
    }
}

static void release_cb(struct wait *wait)
{
    struct log_wait *w = (struct log_wait *)wait;

    replica_log_read_cancel(&w->read);
    free(w);
}

void run_lockstep_log(struct call *call)
{
    int64_t index, bytes;

    if (!arg_is(call->argv[2], "read") || call->argc != 5) {
        call_error(call, "ERR LOCKSTEP LOG READ index bytes");
    } else if (!arg_integer(call->argv[3], &index) || index <= 0) {
        call_error(call, "ERR the index must be a number from 1");
    } else if (!arg_integer(call->argv[4], &bytes) || bytes <= 0 || bytes > BYTES_MAX) {
        call_error(call, "ERR the number of bytes must be 1 to %d", BYTES_MAX);
    } else {
        struct log_wait *w = calloc(1, sizeof *w);
        if (w == NULL) {
            call_error(call, "ERR out of memory");
            return;
        }
        w->replica = group_replica(call->group);
        w->index = (uint64_t)index;
        w->bytes = (size_t)bytes;
        w->wait = (struct wait){.begin = begin_cb, .release = release_cb};
        session_wait(call->session, &w->wait);
    }
}
