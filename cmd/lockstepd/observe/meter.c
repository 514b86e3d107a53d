#include "cmd/lockstepd/observe/meter.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "store/command.h"
#include "store/store.h"

/* Values below 2^SUB_BITS have a bucket each. Above that, each power of two has 2^SUB_BITS buckets. */
#define SUB_BITS 4u
#define SUB_COUNT (1u << SUB_BITS)
/* If the clock started in the middle of a call that ended within this time, the measurement is discarded. */
#define TOO_SHORT_NS 50000u
/* Calls of at least this duration are always timed, so such a sample represents no untimed calls. */
#define LONG_NS 200000u

static unsigned bucket_of(uint64_t ns)
{
    if (ns < SUB_COUNT) {
        return (unsigned)ns;
    }
    const unsigned shift = 63u - SUB_BITS - (unsigned)__builtin_clzll(ns);
    const unsigned bucket = shift * SUB_COUNT + (unsigned)(ns >> shift);
    return bucket < METER_BUCKETS ? bucket : METER_BUCKETS - 1;
}

static uint64_t bucket_upper(unsigned bucket)
{
    if (bucket < SUB_COUNT) {
        return bucket;
    }
    const unsigned shift = bucket / SUB_COUNT - 1;
    return ((uint64_t)(bucket - shift * SUB_COUNT + 1) << shift) - 1;
}

/* --- Around a call ------------------------------------------------------------------------------------------------ */

void meter_start(struct meter *m)
{
    m->spent_ns = 0;
    m->asked = false;
    m->since_ns = uv_hrtime();
}

/* Choose the next timed call at random, so that it is not always the first one of a pipeline. */
static uint64_t choose_next(struct meter *m, uint64_t calls)
{
    if (calls < METER_FIRST_CALLS || m->times_all) {
        return calls;
    }
    m->random = m->random * 1664525u + 1013904223u;
    return calls + (m->random >> 16) % (2 * METER_INTERVAL - 1);
}

void meter_time_all(struct meter *m, bool all)
{
    m->times_all = all;
    for (unsigned i = 0; i <= m->n_rows; i++) {
        m->rows[i].next = 0;
    }
}

void meter_cover(struct meter_row *row, uint64_t ns, uint64_t calls)
{
    if (row->histogram == NULL) {
        row->histogram = calloc(METER_BUCKETS, sizeof *row->histogram);
    }
    if (row->histogram != NULL) {
        row->histogram[bucket_of(ns)] += calls;
    }
    row->covered += calls;
    row->ns += ns * calls;
}

/* Count the call under the row of the command that the client has named. */
static struct meter_row *move_call(struct meter *m, struct meter_call *call)
{
    struct meter_row *from = m->row;
    const bool failed = from->failed > 0;

    call->command = meter_find(call->command, call->argv, call->argc);
    struct meter_row *to = &m->rows[meter_row_of(m, store_command_measured(call->command, call->argv, call->argc))];
    from->calls--;
    from->failed -= failed;
    to->calls++;
    to->failed += failed;
    return to;
}

static uint64_t note_time(struct meter *m, struct meter_row *row, const struct meter_call *call)
{
    const uint64_t calls = call->is_sample && row->calls > row->covered ? row->calls - row->covered : 1;

    meter_cover(row, call->ns, calls);
    if (m->timed != NULL) {
        m->timed(m->ctx, call, call->ns * calls);
    }
    if (call->ns >= m->slow_ns) {
        m->slow(m->ctx, call);
    }
    return calls;
}

void meter_add(struct meter *m, const struct meter_call *call, bool failed)
{
    const unsigned row = meter_row_of(m, call->command);

    meter_count(m, row, 1, failed);
    if (call->ns > 0) {
        (void)note_time(m, &m->rows[row], call);
    }
}

void meter_add_time(struct meter *m, const struct meter_call *call)
{
    (void)note_time(m, &m->rows[meter_row_of(m, call->command)], call);
}

uint64_t meter_stop(struct meter *m, struct meter_call *call)
{
    const uint64_t ns = m->spent_ns + uv_hrtime() - m->since_ns;
    struct meter_row *row = m->row->stands_in ? move_call(m, call) : m->row;

    m->since_ns = 0;
    if (m->asked && ns < TOO_SHORT_NS) {
        return 0;
    }
    if (!m->asked) {
        row->next = choose_next(m, row->calls);
    }
    call->ns = ns;
    call->is_sample = !m->asked && ns < LONG_NS;
    const uint64_t calls = note_time(m, row, call);
    if (m->each != NULL) {
        m->each(m->ctx, call);
    }
    return calls;
}

struct meter_pause meter_pause(struct meter *m)
{
    const struct meter_pause pause = {.row = m->row,
                                      .spent_ns = m->since_ns != 0 ? m->spent_ns + uv_hrtime() - m->since_ns : 0,
                                      .reply_begin = m->reply_begin,
                                      .asked = m->asked,
                                      .runs = m->since_ns != 0};

    m->since_ns = 0;
    return pause;
}

void meter_go_on(struct meter *m, const struct meter_pause *pause)
{
    m->row = pause->row;
    m->spent_ns = pause->spent_ns;
    m->reply_begin = pause->reply_begin;
    m->asked = pause->asked;
    m->since_ns = pause->runs ? uv_hrtime() : 0;
}

/* --- Metrics ------------------------------------------------------------------------------------------------------ */

uint64_t meter_percentile_ns(const struct meter_row *row, double percent)
{
    const double rank = (double)row->covered * percent / 100;
    unsigned i = 0;

    if (row->histogram == NULL) {
        return 0;
    }
    for (uint64_t seen = row->histogram[0]; (seen == 0 || (double)seen < rank) && i < METER_BUCKETS - 1;) {
        seen += row->histogram[++i];
    }
    return bucket_upper(i);
}

uint64_t meter_calls_below(const struct meter_row *row, uint64_t ns)
{
    const unsigned end = bucket_of(ns);
    uint64_t calls = 0;

    for (unsigned i = 0; i < end && row->histogram != NULL; i++) {
        calls += row->histogram[i];
    }
    return calls;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

/* Set `stands_in` for containers, internal commands, and the read-only forms that store_command_as_read gives. */
static void mark_rows(struct meter *m)
{
    const struct store_command *command, *read;

    for (unsigned i = 0; (command = store_command_at(i)) != NULL; i++) {
        const struct store_command *next = store_command_at(i + 1);
        m->rows[i].stands_in = m->rows[i].stands_in || (command->flags & COMMAND_INTERNAL) != 0 ||
                               (next != NULL && store_command_contains(command, next));
        if (command->read_only != NULL) {
            read = store_command_find(command->read_only, strlen(command->read_only));
            m->rows[meter_row_of(m, read)].stands_in = true;
        }
    }
}

const struct store_command *meter_find(const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    const struct store_command *named = store_command_find(argv[0].iov_base, argv[0].iov_len);
    const struct store_command *sub = store_subcommand_find(named != NULL ? named : command, argv, argc);

    return sub != NULL ? sub : named != NULL ? named : command;
}

const struct store_command *meter_counted_as(const struct store_command *command, const struct iovec *argv,
                                             unsigned argc)
{
    return store_command_measured(meter_find(command, argv, argc), argv, argc);
}

bool meter_init(struct meter *m, unsigned n_others)
{
    unsigned n = 0;

    while (store_command_at(n) != NULL) {
        n++;
    }
    *m = (struct meter){.slow_ns = UINT64_MAX,
                        .large_request_bytes = UINT64_MAX,
                        .large_reply_bytes = UINT64_MAX,
                        .n_rows = n + n_others,
                        .first = store_command_at(0),
                        .random = 1};
    m->rows = calloc(m->n_rows + 1, sizeof *m->rows);
    if (m->rows == NULL) {
        return false;
    }
    mark_rows(m);
    return true;
}

void meter_reset(struct meter *m)
{
    for (unsigned i = 0; i <= m->n_rows; i++) {
        free(m->rows[i].histogram);
    }
    memset(m->rows, 0, (m->n_rows + 1) * sizeof *m->rows);
    mark_rows(m);
}

void meter_fini(struct meter *m)
{
    if (m->rows != NULL) {
        meter_reset(m);
        free(m->rows);
    }
}
