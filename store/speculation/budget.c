/* Keeps a speculation within its memory: the limits of the dataset and of its databases, what the replicas have free
 * while a command runs, and what this node has free for the overlay (docs/internals/MEMORY.md). */
#include "base/number.h"
#include "store/commands/call.h"
#include "store/commands/growth.h"
#include "store/commands/ledger/idmp_lookup.h"
#include "store/growth.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/speculation/speculation.h"
#include "store/speculation/overlay_indexes.h"

/* A script's commands that are allowed when memory is full, such as EXPIRE, may exceed `memory_max` by this much. */
#define MEMORY_SLACK ((uint64_t)1024 * 1024)

const char speculation_reads_too_much[] = "ERR the script reads too much data: not executed";

/* --- This node's memory ------------------------------------------------------------------------------------------- */

/* Reserves memory from the host, or aborts the request and returns false. The host grants twice what it is asked for,
 * since a script's results are copied. */
static bool ask_host(struct store_scripts *s, uint64_t bytes)
{
    const char *error = s->host.reserve != NULL ? s->host.reserve(s->host.ctx, bytes) : NULL;
    if (error != NULL && s->ended == NULL) {
        s->ended = s->state.serves ? speculation_reads_too_much : s->measure != NULL ? s->speculation.no_memory : error;
    }
    s->budget.is_host_full = error != NULL;
    return error == NULL;
}

static bool reserve_cb(void *ctx, uint64_t bytes)
{
    struct store_scripts *s = ctx;
    return ask_host(s, s->measure != NULL ? bytes / 2 : bytes);
}

static bool reserve_mapping_cb(void *ctx, uint64_t bytes)
{
    struct store_scripts *s = ctx;
    const bool fits = ask_host(s, bytes / 2);
    s->state.spoiled = s->state.spoiled || !fits;
    return fits;
}

void budget_check_copies(struct store_scripts *s)
{
    const uint64_t bytes = memory_bytes(s->overlay.store->memory) + overlay_bytes(&s->overlay);
    if (s->ended == NULL && bytes >= s->budget.reserved + SCRIPT_RESERVE_BYTES_MIN) {
        s->budget.reserved = bytes;
        (void)ask_host(s, SCRIPT_RESERVE_BYTES_MIN);
    }
}

/* --- The replicas' memory ----------------------------------------------------------------------------------------- */

struct store_added store_speculation_growth(const struct store_scripts *s)
{
    const struct overlay *o = &s->overlay;
    if (s->budget.is_discarded) {
        return s->budget.before;
    }
    const uint64_t postings = overlay_indexes_growth(o);
    return (struct store_added){
        saturating_sub(store_memory(o->store) + o->state.elsewhere.bytes + postings, o->state.copied),
        saturating_sub(store_resident_memory(o->store, o->is_tiered) + o->state.elsewhere.resident_bytes + postings,
                       o->state.copied_resident)};
}

uint64_t store_speculation_peak(const struct store_scripts *s)
{
    return s->budget.largest_peak;
}

void budget_discard(struct store_scripts *s)
{
    s->state.spoiled = s->budget.is_discarded = true;
}

static void refuse(struct store_scripts *s)
{
    s->ended = s->ended != NULL ? s->ended : s->speculation.no_memory;
}

/* Records that the speculation adds `bytes`. Returns the bytes that must be evicted before a measured request is run
 * again and logged. They will be free by then, so this run continues, to find out the whole need. */
static uint64_t note_need(struct store_scripts *s, uint64_t bytes)
{
    s->budget.needed = max_u64(s->budget.needed, bytes);
    return s->measure != NULL && s->state.request == 0 ? saturating_sub(s->budget.needed, s->measure->free_bytes) : 0;
}

/* Implements keyspace_admits for the overlay. JSON and Bloom commands know their `bytes` only roughly. */
static bool admits_cb(void *ctx, uint64_t bytes, uint64_t working_bytes)
{
    struct store_scripts *s = ctx;
    struct budget *b = &s->budget;
    const struct overlay *o = &s->overlay;
    const bool is_only_here = o->reads && s->measure == NULL; /* the log gets no read of a script */
    if (is_only_here || s->ended != NULL) {
        return is_only_here;
    }
    if (o->reads) { /* the value that it builds is not stored */
        working_bytes += saturating_sub(bytes, saturating_sub(memory_bytes(o->store->memory), o->allocated_before));
        bytes = 0;
    }
    const bool is_exact =
        s->measure != NULL && (o->store->running.call->command->categories & (CATEGORY_JSON | CATEGORY_BLOOM)) == 0;
    const uint64_t slack = is_exact ? o->target_bytes : STORE_GROWTH_WORKING_BYTES + o->state.copied;
    const uint64_t least = saturating_sub(
        store_memory(o->store) + o->state.elsewhere.bytes + overlay_indexes_growth(o) + bytes, o->state.copied + slack);
    const uint64_t allocated = saturating_sub(memory_bytes(o->store->memory), o->allocated_before);
    const uint64_t more = saturating_sub(bytes, allocated) + saturating_sub(working_bytes, b->working),
                   evicted = note_need(s, least);
    b->working = max_u64(b->working, working_bytes);
    const uint64_t peak = max_u64(allocated, bytes) + b->working + o->source_bytes;
    const uint64_t counted = min_u64(b->working, b->peak_ahead); /* this part is in the resident size already */
    b->peak = max_u64(b->peak, peak);
    if (least > max_u64(s->speculation.memory_max, b->now.bytes) ||
        budget_exceeds(saturating_sub(b->now.resident_bytes + peak, evicted + counted), s->speculation.peak_max)) {
        refuse(s);
    } else if (peak >= b->peak_reserved + SCRIPT_RESERVE_BYTES_MIN ||
               allocated >= b->allocated_reserved + SCRIPT_RESERVE_BYTES_MIN) {
        b->peak_reserved = peak;
        b->allocated_reserved = allocated;
        /* The apply also holds the earlier results that the overlay has freed. */
        const uint64_t freed =
            saturating_sub(min_u64(b->now.resident_bytes, o->state.elsewhere.resident_bytes), evicted + counted);
        (void)ask_host(s, SCRIPT_RESERVE_BYTES_MIN + (more + freed) / 2);
    }
    return s->ended == NULL;
}

static void check_growth(struct store_scripts *s, const struct store_command *row)
{
    const struct store_added after = store_speculation_growth(s);
    const uint64_t evicted = note_need(s, after.bytes);
    const bool adds = (row->flags & (COMMAND_DENYOOM | COMMAND_INTERNAL)) == COMMAND_DENYOOM;
    const bool may_pin =
        (row->flags & COMMAND_DENYOOM) != 0 || row->growth == growth_element || after.bytes > s->budget.now.bytes;
    if ((after.bytes > s->budget.now.bytes &&
         saturating_sub(after.bytes, adds || s->measure != NULL ? 0 : MEMORY_SLACK) > s->speculation.memory_max) ||
        (may_pin && after.resident_bytes > s->budget.now.resident_bytes &&
         budget_exceeds(saturating_sub(after.resident_bytes, evicted), s->speculation.resident_max)) ||
        ((!s->overlay.reads || s->measure != NULL) &&
         budget_exceeds(s->overlay.source_bytes, s->speculation.peak_max))) {
        refuse(s);
    }
}

/* Estimates the cells of a write in a merge group. Those of a copied or restored value are all made anew, and
 * a write that shrinks a value still adds those of its arguments. */
static uint64_t estimate_cells(struct store_scripts *s, const struct store_request *r, uint64_t net_before)
{
    const struct overlay *o = &s->overlay;
    const int64_t added = (int64_t)(store_memory(o->store) - o->state.copied - net_before);
    const bool is_whole =
        r->command->cross == CROSS_COPY || o->event == STORE_EVENT_RESTORE || o->event == STORE_EVENT_MOVE_TO;
    const uint64_t bytes = is_whole ? o->event_bytes : added > 0 ? (uint64_t)added : 0;
    return merge_growth(s->store, r, max_u64(bytes, (r->command->flags & COMMAND_DENYOOM) != 0));
}

void budget_run(struct store_scripts *s, const struct store_request *r, const struct store_command *row,
                struct store_reply *reply)
{
    struct overlay *o = &s->overlay;
    struct budget *b = &s->budget;
    const uint64_t changes = o->state.changes, net_before = store_memory(o->store) - o->state.copied;
    const uint64_t postings = overlay_indexes_growth(o);
    b->now = store_speculation_growth(s);
    b->working = b->peak = b->peak_reserved = b->allocated_reserved = 0;
    o->view.admits = admits_cb;
    o->reserve = reserve_cb;
    overlay_run(o, r->command, &(struct store_queued){r->argv, r->argc, r->database}, s->speculation.level, reply);
    o->view.admits = NULL;
    o->reserve = NULL;
    const bool has_changed = o->state.changes != changes;
    const uint64_t cells =
        !s->runs_plain && has_changed && s->store->merge != NULL ? estimate_cells(s, r, net_before) : 0;
    const uint64_t allocated = saturating_sub(memory_bytes(o->store->memory), o->allocated_before);
    const uint64_t beside = cells + saturating_sub(overlay_indexes_growth(o), postings);
    b->largest_peak = max_u64(b->largest_peak, max_u64(b->peak, allocated + b->working) + beside);
    if (!s->runs_plain && (has_changed || o->source_bytes > 0)) {
        o->state.elsewhere.bytes += cells;
        o->state.elsewhere.resident_bytes += cells;
        check_growth(s, row);
    }
    budget_check_copies(s);
}

void budget_begin(struct store_scripts *s)
{
    s->budget = (struct budget){0};
    s->overlay.is_tiered = s->speculation.is_tiered;
    s->overlay.state.reserve_mapping = reserve_mapping_cb;
    s->limited = 0;
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        s->limited |= s->store->local.rules.limit_bytes[i] != 0 ? 1u << i : 0;
    }
    budget_begin_request(s);
}

size_t speculation_argument_bytes(const struct iovec *argv, unsigned argc)
{
    size_t bytes = 0;
    for (unsigned i = 1; i < argc; i++) {
        bytes += argv[i].iov_len;
    }
    return bytes;
}

bool speculation_is_full(struct store_scripts *s, uint64_t bytes)
{
    const bool is_full =
        !s->running.has_written && store_speculation_growth(s).bytes + bytes >= s->speculation.memory_left;
    if (is_full && s->speculation.is_early) { /* memory_left assumes the worst for entries in flight */
        speculation_postpone(s);
    }
    return is_full;
}

/* --- Databases ---------------------------------------------------------------------------------------------------- */

/* True if the database has a limit, is more than `grace` bytes above it, and eviction will not change that. */
static bool exceeds_limit(const struct store_scripts *s, unsigned database, uint64_t grace)
{
    return (s->limited >> database & 1) != 0 &&
           (s->store->local.policy == STORE_NOEVICTION || database_is_protected(s->store, database) ||
            (s->speculation.full_databases >> database & 1) != 0) &&
           overlay_database_bytes(&s->overlay, database) > s->store->local.rules.limit_bytes[database] + grace;
}

void budget_begin_request(struct store_scripts *s)
{
    s->budget.before = store_speculation_growth(s);
    s->budget.needed = 0;
    for (unsigned left = s->limited; left != 0; left &= left - 1) {
        const unsigned database = (unsigned)__builtin_ctz(left);
        s->bytes_before[database] = overlay_database_bytes(&s->overlay, database);
    }
}

void speculation_check_database(struct store_scripts *s, const struct store_request *r)
{
    const unsigned database = s->limited != 0 ? store_growing_database(r) : STORE_DATABASES;
    if ((s->limited >> database & 1) == 0 || s->ended != NULL) {
        return;
    }
    const uint64_t limit = s->store->local.rules.limit_bytes[database], before = s->bytes_before[database];
    const uint64_t bytes = overlay_database_bytes(&s->overlay, database);
    if (bytes > before && (bytes - before > limit || exceeds_limit(s, database, store_database_grace(limit)))) {
        s->ended = store_full_database_error(database, false);
    }
}

const char *speculation_database_refusal(const struct store_scripts *s, const struct store_request *r)
{
    const unsigned database = s->limited != 0 ? store_growing_database(r) : STORE_DATABASES;
    if (!exceeds_limit(s, database, 0) || ledger_repeats(s->overlay.store, r->database, r->command, r->argv, r->argc) ||
        ledger_repeats(s->store, s->overlay.origins[r->database], r->command, r->argv, r->argc)) {
        return NULL;
    }
    return store_full_database_error(database, false);
}
