/* What the loop of lockstep-sync asks of a source and of a sink (docs/internals/SYNC.md):
 *
 *   take the lease -> open the sink: it fences earlier copies, and gives the position -> open the source there
 *                  -> read a batch -> write it with its position -> confirm it -> read ...
 *
 * After any doubt the loop closes both and begins again, so only the position at the destination ever counts. All calls
 * block, but for a bounded time. One thread. */
#ifndef LOCKSTEP_SYNC_SYNC_H
#define LOCKSTEP_SYNC_SYNC_H

#include "cmd/sync/batch.h"
#include "cmd/sync/settings.h"

enum sync_status {
    SYNC_OK,
    SYNC_AGAIN, /* a transient failure, such as a lost connection or being fenced: begin again */
    SYNC_STOP   /* an operator must act: the message says what to do */
};

/* What every source and sink is given. Borrowed until they are closed. */
struct sync {
    const struct sync_settings *settings;
    uint64_t token; /* the lease's fencing token: higher than that of every earlier copy of this connector */
    const char *lease_key, *position_key; /* the names of these keys in Lockstep */
    bool must_reset;                      /* --reset has yet to drop the stored position */
    bool is_standby;                      /* a check prints nothing, and passes if this copy could take over */
    char *stored;                         /* during a source's check: its position; "": none; NULL: not known */
    bool is_full; /* set by a sink: the write was refused for lack of memory, and can be repeated */
    /* A source sets these; they are shown as progress and metrics. */
    bool is_copying;
    bool is_drained;          /* this read has delivered all that the source had when it was opened: --once ends */
    uint64_t copied, to_copy; /* rows or keys of the initial copy; to_copy is an estimate, 0: unknown */
    uint64_t backlog;         /* what the source has beyond the position: bytes of WAL, records or entries */
    uint64_t split;           /* transactions that were too large for one batch */
    uint64_t skipped;         /* changes that could not be applied (sync_skip) */
    uint64_t current_ms;      /* Unix time: this read has delivered all that was committed before it; 0: unknown */
    bool needs_terms;         /* set by a sink when it is opened: it stores the units and terms of entries */
    /* The source of a journal sets these for the sink. */
    bool is_wide;    /* amounts have 128 bits */
    bool is_archive; /* the ledger trims what the destination has */
    /* Unless 0, these entries are acknowledged after the next write, which must make them durable or fail. */
    uint64_t release_first, release_last;
    char error[1024];
};

/* Sets `sync->error`, and returns `status`. */
enum sync_status sync_fail(struct sync *sync, enum sync_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Writes one line to the log. */
void sync_log(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Logs a warning, unless it repeats a recent one. */
void sync_warn(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Counts a change that can't be applied as it should, and logs why, at a limited rate. */
void sync_skip(struct sync *sync, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints a finding of a check to standard output. */
void sync_print(const struct sync *sync, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* True if a signal has asked the program to end. Long calls check this, and return SYNC_AGAIN. */
bool sync_is_stopping(void);
/* Asks the program to end. It is safe in a signal handler. */
void sync_stop(void);

struct source_ops {
    /* For --check: changes nothing, and prints to standard output what it has found and what is missing. */
    enum sync_status (*check)(struct sync *sync);
    /* Gives `*source`, on success only. `position` is NULL if there is none yet, or --reset has dropped it. */
    enum sync_status (*open)(struct sync *sync, const char *position, void **source);
    /* Fills the empty batch with whole transactions, up to about `bytes_max`, and sets its position. Waits at most
     * `wait_ms` for the first one, and not at all for further ones. A larger transaction comes in several batches, each
     * with a position from which it can be resumed. A batch without changes may have a position. */
    enum sync_status (*read)(void *source, struct batch *batch, size_t bytes_max, unsigned wait_ms);
    /* Optional. Called when the destination has stored the position, so the source may release what is before it. */
    enum sync_status (*confirm)(void *source, const char *position);
    void (*close)(void *source);
};

struct sink_ops {
    enum sync_status (*check)(struct sync *sync);
    /* Opens the sink, and fences all earlier copies. On success only, it gives `*sink` and the stored `*position`
     * (free()), which is NULL if there is none. May lower `*bytes_max` to what one of its transactions can take. */
    enum sync_status (*open)(struct sync *sync, void **sink, char **position, size_t *bytes_max);
    /* Writes the changes and the position, which is not NULL, atomically. */
    enum sync_status (*write)(void *sink, const struct batch *batch);
    void (*close)(void *sink);
    /* Gives the stored position as `open` does, but fences nobody, so it may be outdated. */
    enum sync_status (*peek)(struct sync *sync, char **position);
};

extern const struct source_ops postgres_source, kafka_source, feed_source, journal_source;
extern const struct sink_ops lockstep_sink, postgres_sink, kafka_sink;

/* For --print-from. Reads only the table, and changes nothing. */
enum sync_status postgres_print_journal(struct sync *sync);

#endif
