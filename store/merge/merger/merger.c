/* The merger's life cycle, the scheduling of its jobs, and the commands that carry their payloads. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/arg.h"
#include "store/merge/merger/state.h"
#include "store/plant.h"

/* Nothing is proposed for this long after a command has failed, since the cause may persist. */
#define BACKOFF_MS 100u
/* A copy that never catches up is compared when its gap has lasted for this many heartbeats. */
#define CATCH_UP_BEATS_MAX 5u
/* The maximum size of a command without its payload. */
#define ARGS_BYTES 64u

struct store_merger *store_merger_new(const struct store_merger_config *config)
{
    assert(config->n_copies <= STORE_MERGER_COPIES_MAX);
    assert(config->command_bytes_max > ARGS_BYTES);
    struct store_merger *merger = calloc(1, sizeof *merger);
    if (merger == NULL) {
        return NULL;
    }
    merger->config = *config;
    merger->memory_max = UINT64_MAX;
    if (config->step_bytes_max < config->queue_bytes_max) {
        merger->config.step_bytes_max = config->queue_bytes_max;
    }
    merger->config.beat_ms = config->beat_ms != 0 ? config->beat_ms : 1000;
    merger->config.silence_ms = config->silence_ms != 0 ? config->silence_ms : 60000;
    for (unsigned i = 0; i < config->n_copies; i++) {
        merger->copies[i].merger = merger;
        merger->copies[i].store = config->copies[i];
        deltas_listen(&merger->copies[i]);
    }
    scopes_init(merger);
    return merger;
}

void store_merger_free(struct store_merger *merger)
{
    if (merger == NULL) {
        return;
    }
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        struct merger_copy *copy = &merger->copies[i];
        if (copy->store->local.merge_sink == &copy->sink) {
            copy->store->local.merge_sink = NULL;
        }
        delta_queue_fini(&copy->queue);
    }
    comparison_fini(&merger->comparison);
    estimate_fini(&merger->estimate);
    merged_fini(&merger->own_key);
    merged_fini(&merger->their_key);
    cell_fini(&merger->cell);
    buffer_fini(&merger->encoded);
    buffer_fini(&merger->payload);
    free(merger);
}

bool merger_copy_is_source(const struct merger_copy *copy)
{
    const struct merge *own = merger_own(copy->merger);
    return copy->origin != 0 && copy->origin != own->origin && copy->state != STORE_COPY_LOST &&
           copy->state != STORE_COPY_REMOVED && !merge_is_retired(own, copy->origin);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

size_t merger_payload_max(const struct store_merger *merger)
{
    return merger->config.command_bytes_max - ARGS_BYTES;
}

struct buffer *merger_payload(struct store_merger *merger, enum payload_kind kind)
{
    buffer_clear(&merger->payload);
    buffer_add_fixed(&merger->payload, kind, 1);
    return &merger->payload;
}

static struct iovec number_arg(struct store_merger *merger, unsigned i, uint64_t number)
{
    (void)snprintf(merger->numbers[i], sizeof merger->numbers[i], "%" PRIu64, number);
    return arg_of(merger->numbers[i]);
}

/* Proposes a command. The caller has put the arguments from the third on into `merger->argv`. */
static enum store_merger_next propose(struct store_merger *merger, const char *form, unsigned argc,
                                      struct store_merger_command *command)
{
    merger->argv[0] = arg_of(STORE_MERGE_COMMAND);
    merger->argv[1] = arg_of(form);
    *command = (struct store_merger_command){.argv = merger->argv, .argc = argc};
    merger->n_proposed++;
    const uint64_t growth = merger->is_staging ? 0 : merger->payload_growth;
    merger->growths[merger->n_commands++ % MERGER_PROPOSED_MAX] = growth;
    merger->payload_growth -= growth;
    return STORE_MERGER_PROPOSE;
}

/* As propose, but appends the scope. The caller has put the third argument into `merger->argv`. */
static enum store_merger_next propose_in_scope(struct store_merger *merger, const char *form,
                                               struct store_merger_command *command)
{
    if (merger->scope_digest == 0) {
        return propose(merger, form, 3, command);
    }
    merger->argv[3] = number_arg(merger, 1, merger->scope_digest);
    return propose(merger, form, 4, command);
}

/* Proposes the payload, or its next chunk. */
static enum store_merger_next propose_payload(struct store_merger *merger, struct store_merger_command *command)
{
    const struct iovec payload = buffer_bytes(&merger->payload);
    const size_t max = merger_payload_max(merger);
    if (payload.iov_len <= max) {
        merger->argv[2] = payload;
        return propose_in_scope(merger, "apply", command);
    }
    merger->n_chunks = merger->is_staging ? merger->n_chunks : 0;
    const size_t at = merger->n_chunks * max;
    merger->is_staging = at < payload.iov_len;
    if (!merger->is_staging) {
        merger->argv[2] = number_arg(merger, 0, payload_checksum(payload));
        return propose_in_scope(merger, "staged", command);
    }
    merger->argv[2] = number_arg(merger, 0, merger->n_chunks++);
    merger->argv[3] =
        (struct iovec){merger->payload.data + at, payload.iov_len - at < max ? payload.iov_len - at : max};
    return propose(merger, "stage", 4, command);
}

/* Proposes to retire the origins that are due. Returns false if there are none. */
static bool propose_retirements(struct store_merger *merger, struct store_merger_command *command)
{
    uint32_t origins[STORE_MERGE_ORIGINS_MAX];
    const size_t fit = merger_payload_max(merger) / 16, due = retirement_due(merger, origins);
    const unsigned n = (unsigned)(due < fit ? due : fit);
    for (unsigned i = 0; i < n; i++) {
        merger->argv[2 + i] = number_arg(merger, i, origins[i]);
    }
    return n > 0 && propose(merger, "retire", 2 + n, command) == STORE_MERGER_PROPOSE;
}

/* --- What comes next ---------------------------------------------------------------------------------------------- */

/* Call when the outcome of commands in flight is uncertain. Work that relied on them restarts once they have ended. */
static void lose_track(struct store_merger *merger)
{
    merger->is_unsure = true;
    merger->is_staging = false;
    merger->payload_growth = 0;
    merger->sweep.is_running = merger->sweep.has_run = false;
    merger->sweep.id = 0;
    for (unsigned i = 0; i < merger->config.n_copies && merger->comparison.stage != COMPARISON_NONE; i++) {
        merger->copies[i].gap.is_open = false;
    }
    comparison_fini(&merger->comparison);
}

void store_merger_ended(struct store_merger *merger, bool is_ok)
{
    merger->n_proposed -= merger->n_proposed > 0;
    if (!is_ok) {
        merger->resume_ms = merger->now_ms + BACKOFF_MS;
        lose_track(merger);
    }
}

/* Copies the node's view into the merger. Returns false if a queue has more deltas to drop. */
static bool take_view(struct store_merger *merger, const struct store_merger_view *view)
{
    bool is_trimmed = true;
    merger->now_ms = view->now_ms;
    merger->memory_max = view->memory_max != 0 ? view->memory_max : UINT64_MAX;
    merger->peak_max = view->peak_max != 0 ? view->peak_max : UINT64_MAX;
    if (scopes_follow_own(merger)) {
        lose_track(merger);
    }
    if (view->leads != merger->leads) {
        for (unsigned i = 0; i < merger->config.n_copies; i++) {
            merger->copies[i].shortage = (struct shortage){0};
        }
        lose_track(merger);
        merger->leads = view->leads;
        merger->leads_since_ms = view->now_ms;
        merger->resume_ms = merger->beat_ms = merger->chore_ms = merger->purge.next_ms = 0;
    }
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        merger->copies[i].state = view->copies[i];
        merger->copies[i].has_backlog = view->has_backlog[i];
        is_trimmed = deltas_trim(&merger->copies[i]) && is_trimmed;
        if (!view->is_replaying[i]) {
            reserve_follow(&merger->copies[i]);
        }
    }
    victims_follow(merger, view);
    return is_trimmed;
}

static void plan(struct store_merger *merger)
{
    if (merger->n_proposed == 0 && !merger->is_staging) {
        merger->is_unsure = false;
        merger->planned.n = 0;
        for (unsigned i = 0; i < merger->config.n_copies; i++) {
            delta_queue_rewind(&merger->copies[i].queue);
        }
    }
    (void)vector_join(&merger->planned, &merger_own(merger)->vector);
}

/* Returns the next copy for which a comparison is due, or NULL if there is none. */
static struct merger_copy *copy_to_compare(struct store_merger *merger, bool for_seal)
{
    struct merger_copy *due = NULL;
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        struct merger_copy *copy = &merger->copies[(merger->next_copy + i) % merger->config.n_copies];
        const bool wants = deltas_have_gap(copy) || (for_seal && retirement_wants_comparison(copy));
        due = due == NULL && wants && merger->now_ms >= copy->shortage.retry_ms && comparison_is_possible(copy) ? copy
                                                                                                                : due;
    }
    return due;
}

/* A copy applies its backlog before it is compared, although its queue overflows. Otherwise each gap in that backlog
 * would take a comparison of its own, and the copy could lag more and more. */
static bool catches_up(const struct merger_copy *copy)
{
    const struct store_merger *merger = copy->merger;
    return copy->gap.is_open && copy->gap.is_due && copy->has_backlog && merger->comparison.stage == COMPARISON_NONE &&
           merger->now_ms < copy->gap.since_ms + (uint64_t)CATCH_UP_BEATS_MAX * merger->config.beat_ms &&
           !STORE_PLANT(STORE_PLANT_MERGE_COMPARES_BACKLOG);
}

/* These jobs run round-robin, so that none starves while the log is the bottleneck. */
static enum store_merger_next run_round_robin(struct store_merger *merger)
{
    static enum store_merger_next (*const jobs[])(struct store_merger * merger) = {deltas_job, purge_job, sweep_job};
    const unsigned n = sizeof jobs / sizeof *jobs;
    bool has_more = false;
    for (unsigned i = 0; i < n; i++) {
        const enum store_merger_next next = jobs[merger->turn](merger);
        merger->turn = (merger->turn + 1) % n;
        if (next == STORE_MERGER_PROPOSE) {
            return next;
        }
        has_more = has_more || next == STORE_MERGER_AGAIN;
    }
    return has_more ? STORE_MERGER_AGAIN : STORE_MERGER_IDLE;
}

static enum store_merger_next run_jobs(struct store_merger *merger, bool does_chores)
{
    if (merger->comparison.stage != COMPARISON_NONE) {
        const bool merges =
            STORE_PLANT(STORE_PLANT_MERGE_DELTAS_IN_COMPARISON) && deltas_job(merger) == STORE_MERGER_PROPOSE;
        return merges ? STORE_MERGER_PROPOSE : comparison_job(merger);
    }
    if (does_chores && seal_job(merger) == STORE_MERGER_PROPOSE) {
        return STORE_MERGER_PROPOSE;
    }
    struct merger_copy *source = copy_to_compare(merger, does_chores);
    return source != NULL && !catches_up(source) ? comparison_begin(source) : run_round_robin(merger);
}

static enum store_merger_next lead(struct store_merger *merger, struct store_merger_command *command)
{
    const uint64_t beat_ms = merger->config.beat_ms;
    plan(merger);
    if (merger->is_unsure || merger->n_proposed >= MERGER_PROPOSED_MAX || merger->now_ms < merger->resume_ms) {
        return STORE_MERGER_IDLE;
    }
    if (merger->is_staging) {
        return propose_payload(merger, command);
    }
    if (merger->now_ms >= merger->beat_ms) {
        merger->beat_ms = merger->now_ms + beat_ms;
        (void)merger_payload(merger, PAYLOAD_HEARTBEAT);
        return propose_payload(merger, command);
    }
    if (merger->is_undecided || store_prepared(merger->config.own) != NULL) {
        return STORE_MERGER_IDLE;
    }
    const bool does_chores = merger->now_ms >= merger->chore_ms;
    if (does_chores) {
        merger->chore_ms = merger->now_ms + beat_ms / 4;
        if (propose_retirements(merger, command)) {
            return STORE_MERGER_PROPOSE;
        }
    }
    const enum store_merger_next next = run_jobs(merger, does_chores);
    return next == STORE_MERGER_PROPOSE ? propose_payload(merger, command) : next;
}

enum store_merger_next store_merger_next(struct store_merger *merger, const struct store_merger_view *view,
                                         struct store_merger_command *command)
{
    if (!take_view(merger, view)) {
        return STORE_MERGER_AGAIN;
    }
    return merger->leads != 0 && !view->is_busy && merger_own(merger) != NULL ? lead(merger, command)
                                                                              : STORE_MERGER_IDLE;
}

/* --- What the node may ask ---------------------------------------------------------------------------------------- */

static bool is_compared(const struct store_merger *merger, unsigned i)
{
    return merger->comparison.source == &merger->copies[i];
}

/* A copy whose changes don't fit into memory is not pinned: its next entries may be the deletes that make them fit. Nor
 * is a copy that lacks some of this group's slots. */
bool store_merger_pins_copy(const struct store_merger *merger, unsigned i)
{
    const struct merger_copy *copy = &merger->copies[i];
    const bool is_full = delta_queue_bytes(&copy->queue) >= merger->config.queue_bytes_max;
    return merger->leads != 0 && merger_own(merger) != NULL &&
           (is_compared(merger, i) ||
            (is_full && copy->has_own_slots && copy->shortage.missing_bytes == 0 && !catches_up(copy)));
}

void store_merger_stats(const struct store_merger *merger, struct store_merger_stats *stats)
{
    *stats = merger->stats;
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        stats->copies[i].queue_bytes = delta_queue_bytes(&merger->copies[i].queue);
        stats->copies[i].missing_bytes = merger->copies[i].shortage.missing_bytes;
        stats->copies[i].is_compared = is_compared(merger, i);
        stats->copies[i].percent =
            is_compared(merger, i) ? (unsigned)(merger->comparison.listed_to * 100 / TABLE_CURSOR_END) : 0;
        stats->copies[i].is_foreign = merger->copies[i].store->table.seed != merger->config.own->table.seed;
    }
}
