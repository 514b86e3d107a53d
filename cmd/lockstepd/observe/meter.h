/* Counts the commands of this node's clients, and measures how long each kind takes. For INFO commandstats, LATENCY
 * and SLOWLOG. Knows nothing of sessions and replies. Loop thread only.
 *
 * Reading the clock twice takes a tenth of the time of a short command, so most calls are only counted. These are
 * timed:
 *
 *   - the first calls of each command, and then one of METER_INTERVAL on average
 *   - all that take longer than about 0.1 ms. The store asks then whether to go on (store_pause), and the clock starts
 *   - all calls, with `times_all`
 *
 * A call that is timed also stands for the calls before it that were not. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_METER_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_METER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct exec_session;
struct store_command;

#define METER_FIRST_CALLS 32u /* so many first calls of each command are all timed */
#define METER_INTERVAL 128u
#define METER_BUCKETS 592u /* up to 2^40 ns; see bucket_of */

struct meter_row {
    uint64_t calls, failed, rejected; /* failed: executed, with an error as the reply. rejected: not executed */
    uint64_t covered;                 /* the calls that `ns` and the histogram stand for */
    uint64_t ns;
    uint64_t next;       /* private: a call is timed once `calls` reaches this */
    uint64_t *histogram; /* private: NULL until a call is timed */
    bool stands_in;      /* calls are counted in another row: a subcommand's, or that of the command executed instead */
};

/* A call that took long, or was large. Borrowed until return. */
struct meter_call {
    const struct exec_session *session; /* the client's session */
    const struct store_command *command;
    const struct iovec *argv;
    unsigned argc;
    uint64_t ns;
    bool is_sample;                      /* it stands for the calls before it that were not timed */
    uint64_t request_bytes, reply_bytes; /* the sizes of the arguments and of the RESP reply (meter_weigh) */
};

struct meter {
    /* public, read only */
    struct meter_row *rows; /* the store's commands in the order of store_command_at, then the others */
    unsigned n_rows;
    bool times_all; /* set by meter_time_all */
    /* public */
    uint64_t slow_ns; /* `slow` is called after calls that took at least so long; UINT64_MAX: after none */
    void (*slow)(void *ctx, const struct meter_call *call);
    void (*each)(void *ctx, const struct meter_call *call); /* optional: called after every call; needs `times_all` */
    uint64_t large_request_bytes, large_reply_bytes; /* `large` is called from these sizes on; UINT64_MAX: never */
    void (*large)(void *ctx, const struct meter_call *call);
    /* Optional: called after each timed call, with the time of all calls that it stands for. */
    void (*timed)(void *ctx, const struct meter_call *call, uint64_t ns);
    void *ctx;
    size_t reply_begin; /* the offset at which the running call's reply begins, for meter_reply_bytes */
    /* private */
    const struct store_command *first;
    struct meter_row *row; /* the row of the running call */
    uint64_t since_ns;     /* when the clock started, or 0 if it is stopped */
    uint64_t spent_ns;     /* the running call's time before its last pause */
    bool asked;            /* the clock has started in the middle of the call */
    uint32_t random;
};

/* `n_others` is the number of rows for commands that the store does not know. Returns false if out of memory. */
bool meter_init(struct meter *meter, unsigned n_others);
void meter_fini(struct meter *meter);
void meter_reset(struct meter *meter);

/* Returns the index in `rows` of a command of the store. A macro, so that only its users need store/command.h. */
#define meter_row_of(meter, stored) ((unsigned)((stored) - (meter)->first))

/* If the row of `command` has `stands_in`, returns the command that counts the call, as the client names it. */
const struct store_command *meter_find(const struct store_command *command, const struct iovec *argv, unsigned argc);
/* Like meter_find for any call. Also finds the command that IDMP or CHECK wraps. */
const struct store_command *meter_counted_as(const struct store_command *command, const struct iovec *argv,
                                             unsigned argc);
/* Returns the row for calls that another node counts. They are timed here, and may be slow, but the row is hidden. */
static inline unsigned meter_row_elsewhere(const struct meter *meter)
{
    return meter->n_rows;
}
/* Time all calls, or only some of the short ones. */
void meter_time_all(struct meter *meter, bool all);

/* --- Around a call ------------------------------------------------------------------------------------------------ */

/* Begins a call. Returns true if the caller must time it with meter_start. */
static inline bool meter_begin(struct meter *meter, unsigned row)
{
    meter->row = &meter->rows[row];
    meter->since_ns = 0;
    return meter->row->calls >= meter->row->next;
}
void meter_start(struct meter *meter);

static inline bool meter_is_timing(const struct meter *meter)
{
    return meter->since_ns != 0;
}

/* Counts the call. Returns true if it was timed, in which case meter_stop must follow. */
static inline bool meter_end(struct meter *meter, bool failed)
{
    meter->row->calls++;
    meter->row->failed += failed;
    return meter_is_timing(meter);
}
/* Returns the size of the running call's reply, if the reply ends at offset `reply_end`. */
static inline size_t meter_reply_bytes(const struct meter *meter, size_t reply_end)
{
    return reply_end > meter->reply_begin ? reply_end - meter->reply_begin : 0; /* the client may be gone */
}

/* Sets the sizes in `call`. True if the request or the reply reaches its threshold. */
static inline bool meter_is_large(const struct meter *meter, struct meter_call *call, size_t reply_bytes)
{
    call->reply_bytes = reply_bytes;
    call->request_bytes = 0;
    for (unsigned i = 0; i < call->argc; i++) {
        call->request_bytes += call->argv[i].iov_len;
    }
    return call->request_bytes >= meter->large_request_bytes || call->reply_bytes >= meter->large_reply_bytes;
}

/* After a call: sets its sizes, and passes it to the callback `large` if it is large. */
static inline void meter_weigh(struct meter *meter, struct meter_call *call, size_t reply_bytes)
{
    if (meter_is_large(meter, call, reply_bytes)) {
        meter->large(meter->ctx, call);
    }
}
/* Stop the clock and record the call. The caller fills in `call`, except for its time. Returns the number of calls that
 * this one stands for, or 0 if its time was discarded. */
uint64_t meter_stop(struct meter *meter, struct meter_call *call);

/* Counts calls that are not timed, and their errors. */
static inline void meter_count(struct meter *meter, unsigned row, unsigned calls, bool failed)
{
    meter->rows[row].calls += calls;
    meter->rows[row].failed += failed;
}

/* Count a call that another node has executed. Its time may be 0. */
void meter_add(struct meter *meter, const struct meter_call *call, bool failed);
/* Record only the time of a call that another node has executed; the call is counted later. */
void meter_add_time(struct meter *meter, const struct meter_call *call);

/* Call it instead of meter_end if the call was given up, and will be made again. */
static inline void meter_undo(struct meter *meter)
{
    meter->since_ns = 0;
}

/* Call it when the command has run for about 0.1 ms since it began or last yielded. Starts the clock if needed. */
static inline void meter_asked(struct meter *meter)
{
    if (meter->since_ns == 0) {
        meter_start(meter);
        meter->asked = true;
    }
}

/* The saved state of a call that yields, so that other calls can run before it continues. */
struct meter_pause {
    struct meter_row *row;
    uint64_t spent_ns;
    size_t reply_begin;
    bool asked, runs;
};
struct meter_pause meter_pause(struct meter *meter);
void meter_go_on(struct meter *meter, const struct meter_pause *pause);

/* --- Metrics ------------------------------------------------------------------------------------------------------ */

/* Returns the time that `percent` of the calls don't exceed, accurate to 6 %, or 0 if nothing was timed. */
uint64_t meter_percentile_ns(const struct meter_row *row, double percent);
/* Add a time that stands for so many calls. */
void meter_cover(struct meter_row *row, uint64_t ns, uint64_t calls);
/* Returns how many of the covered calls took less than `ns`, which is a power of two. */
uint64_t meter_calls_below(const struct meter_row *row, uint64_t ns);

#endif
