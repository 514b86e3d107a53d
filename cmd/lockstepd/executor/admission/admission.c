#include "cmd/lockstepd/executor/admission/admission.h"

#include <assert.h>
#include <string.h>

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"
#include "store/arg.h"
#include "store/cross_admission.h"
#include "store/ledger_search.h"
#include "store/idmp.h"
#include "store/prepared.h"
#include "store/script.h"
#include "store/search.h"

static_assert(BATCH_COMMAND_BYTES >= STORE_GROWTH_PLAIN_MORE, "the bytes of a batch bound what plain commands add");

/* While keys are being evicted, scripts may add 1/EVICTED_LATER_PART of the limit, even if it was just lowered a
 * lot. */
#define EVICTED_LATER_PART 100u
/* Worst-case reservations may total 1/LOOSE_PART of the free memory. A write whose worst case is larger is measured. */
#define LOOSE_PART 4u
/* A script that has begun to write may exceed even the smallest limit by this much. */
#define HEADROOM_MIN ((uint64_t)1024 * 1024)
/* The memory of an eviction until it is applied: its request, and its copies in the batch and the log. That is more
 * than a small key frees. */
#define EVICTION_BYTES 1024u
/* A write that waits for eviction is checked again within this time, or else has been admitted or has gone. */
#define AWAITED_US 200000u
/* So many bytes of writes may be in flight, however little memory is free. */
#define SMALL_WRITES_BYTES_MIN ((uint64_t)512 * 1024)

/* --- The sum ------------------------------------------------------------------------------------------------------ */

static uint64_t prepared_bytes(const struct executor *ex)
{
    return ex->ownership.is_sharded ? store_prepared_growth(ex->config.store) : 0;
}

/* An upper bound on what all accepted writes, and any prepared batch, add to the dataset. */
static uint64_t in_flight(const struct executor *ex)
{
    const struct admission *a = &ex->writes.admission;

    return prepared_bytes(ex) + a->proposed_bytes + ex->writes.queue_bytes + a->reserved.bytes;
}

static uint64_t expected_size(const struct executor *ex)
{
    return saturating_sub(store_charged_memory(ex->config.store) + in_flight(ex), ex->writes.admission.evicting_bytes);
}

uint64_t executor_resident_bytes(const struct executor *ex)
{
    return store_resident_memory(ex->config.store, ex->writes.admission.capacity.is_tiered);
}

uint64_t executor_expected_bytes(const struct executor *ex)
{
    const struct admission *a = &ex->writes.admission;

    return saturating_sub(executor_resident_bytes(ex) + in_flight(ex) +
                              saturating_sub(a->reserved.resident_bytes, a->reserved.bytes),
                          a->evicting_bytes);
}

/* Returns how much of `limit`, one of those in executor_capacity, the applied data leaves free. */
static uint64_t resident_free(const struct executor *ex, uint64_t limit)
{
    return limit != 0 ? saturating_sub(limit, executor_resident_bytes(ex) + prepared_bytes(ex)) : INT64_MAX;
}

/* How far the expected size of the dataset is below `bytes`. */
static uint64_t free_below(const struct executor *ex, uint64_t bytes)
{
    return saturating_sub(bytes, expected_size(ex));
}

uint64_t admission_excess(const struct executor *ex, uint64_t bytes)
{
    const uint64_t limit = ex->writes.admission.limit_bytes, used = expected_size(ex) + bytes;

    return limit != 0 && used > limit ? used - limit : 0;
}

/* By how much the data may pass the limit, so that scripts can end, and writes need not wait for evictions. */
static uint64_t headroom(const struct executor *ex)
{
    const uint64_t entry = ex->eviction.policy != STORE_NOEVICTION ? ex->config.entry_bytes_max : 0;

    return ex->writes.admission.grace_bytes + max_u64(entry, HEADROOM_MIN);
}

static bool fits_without_pending_writes(const struct executor *ex, uint64_t bytes)
{
    const struct admission *a = &ex->writes.admission;

    return store_charged_memory(ex->config.store) + bytes <= a->limit_bytes + a->evicting_bytes;
}

/* True if eviction will free `bytes` more. Even if all keys are already chosen as victims, those that are being written
 * or are locked can be evicted later. */
static bool evicts_later(const struct executor *ex, uint64_t bytes)
{
    if (ex->eviction.policy != STORE_NOEVICTION && store_prepared(ex->config.store) != NULL) {
        return true;
    }
    return eviction_finds_keys(ex) || (eviction_covers_all_keys(ex) && fits_without_pending_writes(ex, bytes));
}

bool admission_lags(const struct executor *ex)
{
    return admission_excess(ex, 0) > ex->writes.admission.grace_bytes;
}

bool admission_is_paused(const struct executor *ex)
{
    return ex->writes.admission.pause_bytes != 0 && expected_size(ex) > ex->writes.admission.pause_bytes;
}

/* Clients are not paused if the excess is beyond the headroom (the limit was lowered, and the wait could be long), or
 * if the disk is full (evictions may fail). */
bool admission_is_congested(const struct executor *ex)
{
    return eviction_finds_keys(ex) && admission_lags(ex) && admission_excess(ex, 0) <= headroom(ex) &&
           ex->replica != NULL && replica_is_leader(ex->replica) && replica_accepts_growth(ex->replica);
}

void admission_evicts(struct executor *ex, struct exec_batch *batch, uint64_t bytes)
{
    batch->evicting += bytes;
    batch->n_evictions++;
    ex->writes.admission.evicting_bytes += bytes;
    ex->writes.admission.n_evictions++;
}

bool admission_has_many_evictions(const struct executor *ex)
{
    const struct admission *a = &ex->writes.admission;

    return a->capacity.burst_bytes != 0 && a->n_evictions * EVICTION_BYTES > a->capacity.burst_bytes;
}

/* The size of the largest write that still waits for eviction, or 0. */
static uint64_t unmet_bytes(const struct executor *ex)
{
    return ex->writes.admission.awaited.is_admitted ? 0 : executor_awaited_bytes(ex);
}

/* True if every write needs a memory check. In a merge group, even a plain command adds more than its bytes, namely its
 * cells (store/growth.h). With indexes, it adds postings. */
static bool counts_all_writes(const struct executor *ex)
{
    return (ex->origin != 0 || store_has_indexes(ex->config.store)) && ex->writes.admission.limit_bytes != 0;
}

/* Writes that are not large are one holder in the node's account. It asks for a batch at each step of one, which covers
 * that batch's copies. */
static bool lacks_buffers(const struct executor *ex)
{
    const uint64_t held = ex->writes.queue_bytes + ex->writes.admission.proposed_bytes;

    return held > SMALL_WRITES_BYTES_MIN && held - executor_flying_bytes(ex) > SMALL_WRITES_BYTES_MIN &&
           !account_grants(ex->config.account, held - executor_flying_bytes(ex), ACCOUNT_LARGE_BYTES);
}

/* Plain commands that skip admission_check reserve no resident memory, so they get only a small part of it. */
void admission_update(struct executor *ex)
{
    struct admission *a = &ex->writes.admission;
    const uint64_t next = ex->config.entry_bytes_max + BATCH_COMMAND_BYTES; /* the next command, at most */
    const uint64_t left =
        saturating_sub(a->limit_bytes + ex->writes.queue_bytes, expected_size(ex) + next + unmet_bytes(ex));

    a->lacks_buffers = lacks_buffers(ex);
    a->loose_resident_bytes = min_u64(resident_free(ex, min_u64(a->capacity.resident_bytes, a->capacity.peak_bytes)),
                                      resident_free(ex, ex->writes.allowance.bytes)) /
                              LOOSE_PART;
    a->plenty_bytes = min_u64(saturating_sub(a->loose_resident_bytes / STORE_GROWTH_RESIDENT_TIMES, a->proposed_bytes),
                              min_u64(a->limit_bytes != 0 ? left : UINT64_MAX, ex->config.queue_bytes_max + 1));
    if (ex->eviction.limits.limited != 0 || counts_all_writes(ex) || !account_has_plenty(ex->config.account, next)) {
        a->plenty_bytes = 0;
    }
}

/* --- Single writes ------------------------------------------------------------------------------------------------ */

/* Idempotency records can't be evicted before they expire, so they may use 1/IDMP_RECORDS_PART of the limit. Beyond
 * that, a database may add records while its own take less than what all records leave free of two such parts. */
#define IDMP_RECORDS_PART 4u

static bool idmp_records_are_full(const struct executor *ex)
{
    const uint64_t limit = ex->writes.admission.limit_bytes;

    return limit != 0 && store_idmp_record_bytes(ex->config.store) >= limit / IDMP_RECORDS_PART;
}

static bool idmp_share_is_used(const struct executor *ex, unsigned database)
{
    const struct store *store = ex->config.store;

    return store_idmp_record_bytes(store) + store_idmp_charged_bytes(store, database) >=
           2 * (ex->writes.admission.limit_bytes / IDMP_RECORDS_PART);
}

/* True if the request leaves an idempotency record that lasts longer than those of a node's own IDMP. */
static bool leaves_idmp_record(const struct store_request *in)
{
    return store_request_keep_ms(in) > STORE_IDMP_KEEP_MS;
}

/* True if the command inside IDMP or CHECK, or its subcommand, has COMMAND_DENYOOM. SORT without STORE is a read. */
static bool adds_data(const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    command = store_command_guarded(command, &argv, &argc);
    command = command != NULL ? store_command_as_read(command, argv, argc) : NULL;
    return command != NULL && (store_command_measured(command, argv, argc)->flags & COMMAND_DENYOOM) != 0;
}

/* True if Redis would refuse the write at the limit. With IDMP every command, even DEL or GET, leaves an idempotency
 * record. A short-lived record does not count, because a client must be able to delete keys. */
static bool needs_memory(const struct store_request *in)
{
    bool needs = leaves_idmp_record(in);

    for (unsigned i = 0; i < store_request_count(in) && !needs; i++) {
        const struct store_request one = store_request_at(in, i);
        needs = one.command != NULL && adds_data(one.command, one.argv, one.argc);
    }
    return needs;
}

bool admission_competes(const struct executor *ex, const struct store_request *in, uint64_t bytes)
{
    return ex->eviction.policy == STORE_NOEVICTION && admission_excess(ex, bytes) > 0 && needs_memory(in);
}

/* A small reserve admits the commands that help a full node to shrink. A connector that deletes or archives keys must
 * be able to take its lease and store its position, and a ledger to get the settings and acknowledgements by which it
 * shrinks. */
#define RESERVE_MARK "lockstep-sync:"
#define RESERVE_BYTES ((uint64_t)1024 * 1024)

enum reserve_rule { RESERVE_ALWAYS, RESERVE_MARKED_KEY, RESERVE_EXISTING_LEDGER, RESERVE_ABORT };

static const struct {
    const char *name;
    enum reserve_rule rule;
} reserve_commands[] = {
    {"lock", RESERVE_MARKED_KEY},
    {"set", RESERVE_MARKED_KEY},
    {"pexpire", RESERVE_MARKED_KEY},
    {"delex", RESERVE_MARKED_KEY},
    {"ledger.config", RESERVE_EXISTING_LEDGER},
    {"xtrim", RESERVE_EXISTING_LEDGER},
    {"ledger.consumer", RESERVE_ALWAYS},
    {"ledger.ack", RESERVE_ALWAYS},
    {"ledger.drop", RESERVE_ALWAYS},
    {"ledger.import", RESERVE_ABORT},
};

/* True if the key is a ledger, or is in another shard, whose keys the coordinator can't see. */
static bool may_be_ledger(const struct store *store, unsigned database, struct iovec key)
{
    return store_has_ledger(store, database, key) ||
           (store_is_sharded(store) && store_slot_state(store, store_key_slot(store, key)) == STORE_SLOT_AWAY);
}

static bool is_reserve_command(const struct executor *ex, const char *name, const struct store_request *one)
{
    const struct iovec key = one->argv[1];

    for (size_t i = 0; i < sizeof reserve_commands / sizeof *reserve_commands; i++) {
        if (strcmp(name, reserve_commands[i].name) != 0) {
            continue;
        }
        if (reserve_commands[i].rule == RESERVE_MARKED_KEY) {
            return memmem(key.iov_base, key.iov_len, RESERVE_MARK, strlen(RESERVE_MARK)) != NULL;
        }
        if (reserve_commands[i].rule == RESERVE_ABORT) {
            return one->argc <= 5 && arg_is(one->argv[one->argc - 1], "ABORT");
        }
        return reserve_commands[i].rule == RESERVE_ALWAYS || may_be_ledger(ex->config.store, one->database, key);
    }
    return false;
}

/* True if the request has one of the reserve_commands, and no other command but DEL. */
static bool is_for_reserve(const struct executor *ex, const struct store_request *in)
{
    bool has_reserve_command = false;

    for (unsigned i = 0; i < store_request_count(in); i++) {
        struct store_request one = store_request_at(in, i);
        const struct store_command *command =
            one.command != NULL ? store_command_guarded(one.command, &one.argv, &one.argc) : NULL;
        if (command == NULL || one.argc < 2) {
            continue;
        }
        if (is_reserve_command(ex, command->name, &one)) {
            has_reserve_command = true;
        } else if (command->id != COMMAND_ID_DEL) {
            return false;
        }
    }
    return has_reserve_command;
}

/* True if `bound` bytes fit into the reserve. The reserve begins above all that other writes can take, or above the
 * data if the limit was lowered below that. Idempotency records can't be evicted, so requests with long-lived ones get
 * only half of the reserve. */
static bool reserve_fits(struct executor *ex, uint64_t bound, bool has_idmp_record)
{
    struct admission *a = &ex->writes.admission;
    const uint64_t used = expected_size(ex), most = a->limit_bytes + headroom(ex);
    const uint64_t reserve = has_idmp_record ? RESERVE_BYTES / 2 : RESERVE_BYTES;

    a->reserve_from = a->reserve_from == 0 || used < a->reserve_from ? used : a->reserve_from;
    return used + bound <= (a->reserve_from > most ? a->reserve_from : most) + reserve;
}

static bool reserve_admits(struct executor *ex, const struct store_request *in, uint64_t bound)
{
    return is_for_reserve(ex, in) && reserve_fits(ex, bound, leaves_idmp_record(in));
}

static struct store_growth growth_of(const struct executor *ex, const struct store_request *in)
{
    struct store_growth g = {.store = ex->config.store,
                             .is_tiered = ex->writes.admission.capacity.is_tiered,
                             .compresses = ex->config.settings.compresses};

    store_growth_bound(&g, in);
    if (in->command != NULL && in->command->id == COMMAND_ID_SLOTS) {
        g.bytes = saturating_sub(g.bytes,
                                 ex->writes.admission.capacity.cold_bytes); /* the keys are admitted when they arrive */
    }
    return g;
}

bool executor_is_full_for(struct executor *ex, const struct store_command *command, const struct iovec *argv,
                          unsigned argc)
{
    const struct store_request in = {.command = command, .argv = argv, .argc = argc};
    struct admission *a = &ex->writes.admission;

    if (a->limit_bytes == 0 || ex->eviction.policy != STORE_NOEVICTION || eviction_finds_keys(ex) ||
        !needs_memory(&in)) {
        return false;
    }
    const uint64_t bound = growth_of(ex, &in).bytes;
    return expected_size(ex) + bound > a->limit_bytes && !reserve_admits(ex, &in, bound);
}

/* As in Redis, the error for a transaction says that it was discarded. */
static enum error_code out_of_memory(const struct store_request *in)
{
    return in->command == NULL ? ERROR_CODE(ERROR_EXEC_OOM) : ERROR_CODE(ERROR_OOM);
}

static bool is_of_node(const struct store_request *in)
{
    return in->command != NULL && (in->command->flags & COMMAND_INTERNAL) != 0;
}

/* True if a write of `bytes` would make eviction lag by more than the group's part of the node's memory. That binds on
 * a small node, which can't afford the headroom for each of many groups. */
static bool exceeds_burst(const struct executor *ex, uint64_t bytes)
{
    const struct admission *a = &ex->writes.admission;

    return a->capacity.burst_bytes != 0 && admission_excess(ex, bytes) > a->grace_bytes + a->capacity.burst_bytes;
}

/* True if a write of `bytes` must wait until eviction has caught up. */
static bool outruns_eviction(const struct executor *ex, uint64_t bytes)
{
    return admission_excess(ex, bytes) > headroom(ex) || exceeds_burst(ex, bytes);
}

/* Evict keys for a write that may add `bound` bytes, `above` of them over the limit. Returns ERROR_NONE if the write
 * may be logged. */
static enum error_code evict_for_write(struct executor *ex, const struct store_request *in, uint64_t bound,
                                       uint64_t above)
{
    if (bound > ex->writes.admission.limit_bytes) {
        return out_of_memory(in); /* evict nothing for a write that can never fit */
    }
    /* If only some keys can be evicted, they may not be enough for a large write. */
    const bool may_lack_keys = bound > HEADROOM_MIN && !eviction_covers_all_keys(ex) && !is_of_node(in);
    const bool lacks_keys = may_lack_keys && store_evictable_bytes(ex->config.store) < min_u64(above, bound);
    const enum eviction_result result = lacks_keys ? EVICTION_NO_KEYS : eviction_free_memory(ex, min_u64(above, bound));
    const bool may_stay = result == EVICTION_PAUSED && may_lack_keys;
    const bool waits = may_stay || (result != EVICTION_DONE && outruns_eviction(ex, bound));
    if (result == EVICTION_NO_KEYS && (lacks_keys || !evicts_later(ex, bound) || (waits && writes_are_idle(ex)))) {
        /* A burst of a cache must not fail the writes of a protected database: its keys can be evicted once applied. */
        const bool may_fit_later =
            eviction_spares_databases(ex) && !writes_are_idle(ex) && fits_without_pending_writes(ex, bound);
        return may_fit_later ? ERROR_CODE(ERROR_TRYAGAIN) : out_of_memory(in);
    }
    if (waits && bound >= unmet_bytes(ex)) {
        ex->writes.admission.awaited = (struct awaited){.bytes = bound, .until_us = exec_now_us(ex) + AWAITED_US};
    }
    return waits ? ERROR_CODE(ERROR_TRYAGAIN) : ERROR_NONE;
}

/* Keys are evicted for a script's growth only after it has run. If eviction lags, memory for the script's arguments is
 * freed first, as for other writes. Returns false if the script has to wait for that. */
static bool evict_for_script(struct executor *ex, const struct store_request *in)
{
    const uint64_t bytes = store_request_bytes(in);
    const bool is_free = eviction_free_memory(ex, bytes) == EVICTION_DONE && !exceeds_burst(ex, 0);

    return is_free || !outruns_eviction(ex, bytes) || writes_are_idle(ex);
}

/* True for keys that arrive in a move. Other regions get them from their own source, and need not merge them. */
static bool is_batch_of_move(const struct store_request *in)
{
    return in->command != NULL && in->command->id == COMMAND_ID_ARRIVE;
}

/* Returns the error for a write whose copies don't fit now. The node's own commands are never refused for good: moves
 * and merges could not go on without them. */
static enum error_code check_buffers(struct executor *ex, const struct store_request *in, uint64_t bytes)
{
    const enum account_result result = account_check_write(ex->config.account, bytes, &ex->writes.admission.ticket);

    return result == ACCOUNT_WAITS                        ? ERROR_CODE(ERROR_TRYAGAIN)
           : result == ACCOUNT_REFUSES && !is_of_node(in) ? ERROR_CODE(ERROR_NO_MEMORY)
                                                          : ERROR_NONE;
}

/* Returns what a write may add above the limit without evictions ahead of it, since they follow soon. */
static uint64_t evicted_later(const struct executor *ex)
{
    return eviction_finds_keys(ex) ? ex->writes.admission.limit_bytes / EVICTED_LATER_PART : 0;
}

/* True if the write's worst case can be reserved, and leaves most of the free memory to others. */
static bool fits_worst_case(const struct executor *ex, const struct store_request *in, const struct store_growth *g)
{
    const struct admission *a = &ex->writes.admission;
    const uint64_t resident = g->loose_bytes + g->resident_bytes;

    return !g->is_unbounded && (resident == 0 || a->reserved.resident_bytes + resident <= a->loose_resident_bytes) &&
           (g->loose_bytes == 0 || a->limit_bytes == 0 ||
            a->reserved.bytes + g->loose_bytes <= free_below(ex, a->limit_bytes) / LOOSE_PART + evicted_later(ex)) &&
           (ex->eviction.limits.limited == 0 ||
            database_limits_admit(ex, in, g->bytes + g->loose_bytes, in_flight(ex)));
}

/* Smaller writes must not take what was evicted for a waiting one, or it would wait as long as they come. So they evict
 * for themselves. Returns true if this write has to wait for that. */
static bool yields_to_larger(struct executor *ex, uint64_t bound)
{
    const uint64_t unmet = unmet_bytes(ex);

    return bound < unmet && admission_excess(ex, bound + unmet) > 0 &&
           eviction_free_memory(ex, bound) == EVICTION_PAUSED;
}

/* Admits the write by its size, or to be measured. `needs` is the result of needs_memory. */
static enum error_code admit(struct executor *ex, const struct store_request *in, bool needs, struct admitted *admitted)
{
    const struct store_growth g = growth_of(ex, in);
    const bool runs_first = !fits_worst_case(ex, in, &g) && !is_of_node(in) && !is_for_reserve(ex, in);
    const uint64_t bound = runs_first ? max_u64(g.bytes, admitted->needed_bytes) : g.bytes + g.loose_bytes;

    if (needs && !is_of_node(in) && yields_to_larger(ex, bound)) {
        return ERROR_CODE(ERROR_TRYAGAIN);
    }
    const uint64_t above = bound > 0 || needs ? admission_excess(ex, bound) : 0;
    /* Logging an eviction ends a speculation, so a measured write that adds little evicts after it has run. */
    const uint64_t allowed = !needs                                      ? ex->writes.admission.grace_bytes
                             : runs_first && admitted->needed_bytes == 0 ? evicted_later(ex)
                                                                         : 0;
    const enum error_code error = above > allowed ? evict_for_write(ex, in, bound, above - allowed) : ERROR_NONE;

    if (error != ERROR_NONE && !reserve_admits(ex, in, bound)) {
        return error;
    }
    if ((ex->writes.queue_bytes > ex->config.queue_bytes_max && !admitted->takes_turns) ||
        (needs && ex->writes.allowance.bytes != 0 && !allowance_admits(ex, bound, runs_first))) {
        return ERROR_CODE(ERROR_TRYAGAIN);
    }
    ex->writes.admission.awaited.is_admitted |= bound >= ex->writes.admission.awaited.bytes;
    admitted->is_measured = runs_first && !store_request_has_script(in);
    admitted->growth.bytes = admission_has_growth_rule(in) || counts_all_writes(ex) ? bound : 0;
    admitted->growth.resident_bytes = runs_first ? 0 : g.loose_bytes + g.resident_bytes;
    return ERROR_NONE;
}

/* Counts the write for executor_flying_bytes, unless there is an `error`. Returns that. */
static enum error_code note_flying(struct executor *ex, uint64_t bytes, enum error_code error)
{
    struct admission *a = &ex->writes.admission;

    if (error == ERROR_NONE && bytes >= ACCOUNT_LARGE_BYTES) {
        a->large.bytes = executor_flying_bytes(ex) + bytes;
        a->large.last_batch = a->batches + 1; /* it may not fit into the open one */
    }
    return error;
}

enum error_code admission_check(struct executor *ex, const struct store_request *in, struct admitted *admitted)
{
    const bool needs = needs_memory(in);

    if (needs && !replica_accepts_growth(ex->replica)) {
        return ERROR_CODE(ERROR_NOSPACE);
    }
    if (needs && idmp_records_are_full(ex) && leaves_idmp_record(in) &&
        idmp_share_is_used(ex, store_idmp_database(in))) {
        return in->command == NULL ? ERROR_CODE(ERROR_EXEC_RECEIPTS) : ERROR_CODE(ERROR_RECEIPTS);
    }
    if (admission_is_paused(ex) && (needs || store_request_has_script(in)) && !is_batch_of_move(in)) {
        return ERROR_CODE(ERROR_TRYAGAIN);
    }
    admitted->refusal = ex->eviction.limits.limited != 0
                            ? database_limits_check(ex, in, max_u64(store_request_bytes(in), admitted->needed_bytes))
                            : NULL;
    if (admitted->refusal != NULL && !is_for_reserve(ex, in)) {
        return ERROR_CODE(ERROR_DATABASE_OOM);
    }
    const uint64_t bytes = store_request_bytes(in);
    const enum error_code error = check_buffers(ex, in, bytes);
    if (error != ERROR_NONE) {
        return error;
    }
    if (evicts_later(ex, 0) && store_request_has_script(in) && admission_lags(ex) && !evict_for_script(ex, in)) {
        return ERROR_CODE(ERROR_TRYAGAIN);
    }
    return note_flying(ex, bytes, admit(ex, in, needs, admitted));
}

enum error_code admission_check_across(struct executor *ex, const struct store_request *in)
{
    const uint64_t bytes = store_request_bytes(in);

    if (admission_is_congested(ex) || admission_is_paused(ex)) {
        return ERROR_CODE(ERROR_TRYAGAIN);
    }
    return note_flying(ex, bytes, check_buffers(ex, in, bytes));
}

/* --- Speculations ------------------------------------------------------------------------------------------------- */

static uint64_t left_max(const struct executor *ex)
{
    const uint64_t limit = ex->writes.admission.limit_bytes, most = limit + headroom(ex);

    if (!replica_accepts_growth(ex->replica)) {
        return 0;
    }
    if (limit == 0) {
        return UINT64_MAX;
    }
    /* Pending evictions may be queued after these scripts, so the data must also fit without those evictions. */
    const uint64_t allowed =
        min_u64(saturating_sub(most, store_charged_memory(ex->config.store)), free_below(ex, most));
    return max_u64(allowed, evicts_later(ex, 0) ? limit / EVICTED_LATER_PART : 0);
}

static uint64_t left_for_scripts(const struct executor *ex)
{
    const uint64_t limit = ex->writes.admission.limit_bytes, most = left_max(ex);

    return limit == 0 || evicts_later(ex, 0) ? most : min_u64(most, free_below(ex, limit));
}

void admission_limit_speculation(const struct executor *ex, struct store_speculation *s)
{
    const struct admission *a = &ex->writes.admission;
    const uint64_t effects = ex->config.account != NULL ? ex->config.account->effects_max : 0;

    s->memory_left = left_for_scripts(ex);
    s->memory_max = left_max(ex);
    s->resident_max =
        max_u64(saturating_sub(resident_free(ex, a->capacity.resident_bytes), a->reserved.resident_bytes), 1);
    s->peak_max = max_u64(resident_free(ex, a->capacity.peak_bytes), STORE_GROWTH_WORKING_BYTES);
    s->effects_max = effects != 0 ? max_u64(effects, HEADROOM_MIN) : 0;
    s->is_tiered = a->capacity.is_tiered;
    s->full_databases = database_limits_full(ex);
}

struct store_measure admission_measure(const struct executor *ex, const struct exec_request *write,
                                       const struct store_request *in)
{
    const struct admission *a = &ex->writes.admission;

    if (!write->write.is_measured || a->limit_bytes == 0) {
        return (struct store_measure){!write->write.is_measured, UINT64_MAX, UINT64_MAX, write->history.needed_bytes};
    }
    const uint64_t limit = a->limit_bytes + (needs_memory(in) ? evicted_later(ex) : a->grace_bytes);
    /* The write's batch has left the queue, so only its reservation is still in the expected size. */
    const uint64_t own = write->write.growth.bytes, now = store_charged_memory(ex->config.store);
    const uint64_t free_bytes =
        min_u64(free_below(ex, limit + own), saturating_sub(a->limit_bytes + headroom(ex), now));
    const uint64_t allowed = max_u64(free_bytes, max_u64(write->write.growth.bytes, write->history.needed_bytes));
    const uint64_t most = ex->eviction.policy != STORE_NOEVICTION ? a->limit_bytes : saturating_sub(limit, now);
    return (struct store_measure){false, allowed, max_u64(allowed, most), write->history.needed_bytes};
}

/* --- Requests across shards --------------------------------------------------------------------------------------- */

static bool is_for_reserve_cb(void *ex, const struct store_request *in)
{
    return is_for_reserve(ex, in);
}

static bool reserve_fits_cb(void *ctx, uint64_t bytes)
{
    struct executor *ex = ctx;

    return replica_accepts_growth(ex->replica) && reserve_fits(ex, bytes, false);
}

static const char *refuse_record_cb(void *ctx, unsigned database, bool is_transaction, bool uses_reserve)
{
    struct executor *ex = ctx;

    if (!replica_accepts_growth(ex->replica)) {
        return ERROR_NOSPACE;
    }
    if (idmp_records_are_full(ex) && idmp_share_is_used(ex, database)) {
        return is_transaction ? ERROR_EXEC_RECEIPTS : ERROR_RECEIPTS;
    }
    if (left_for_scripts(ex) > 0 || (uses_reserve && reserve_fits(ex, 0, true))) {
        return NULL;
    }
    return is_transaction ? ERROR_EXEC_OOM : ERROR_OOM;
}

const struct store_cross_admission admission_across = {
    .is_for_reserve = is_for_reserve_cb, .reserve_fits = reserve_fits_cb, .refuse_record = refuse_record_cb};

/* --- Batches ------------------------------------------------------------------------------------------------------ */

void admission_begin(struct executor *ex, struct exec_batch *batch)
{
    batch->number = ++ex->writes.admission.batches;
    admission_update(ex);
}

void admission_proposed(struct executor *ex, struct exec_batch *batch)
{
    ex->writes.admission.proposed_bytes += batch->bytes;
    admission_update(ex);
}

void admission_reserve(struct exec_batch *batch, struct store_added growth)
{
    struct admission *a = &batch->executor->writes.admission;

    batch->growth.bytes += growth.bytes;
    batch->growth.resident_bytes += growth.resident_bytes;
    a->reserved.bytes += growth.bytes;
    a->reserved.resident_bytes += growth.resident_bytes;
    a->plenty_bytes = saturating_sub(a->plenty_bytes, growth.bytes);
}

void admission_release(struct exec_batch *batch, struct store_added growth)
{
    struct admission *a = &batch->executor->writes.admission;

    assert(batch->growth.bytes >= growth.bytes);
    assert(batch->growth.resident_bytes >= growth.resident_bytes);
    batch->growth.bytes -= growth.bytes;
    batch->growth.resident_bytes -= growth.resident_bytes;
    a->reserved.bytes -= growth.bytes;
    a->reserved.resident_bytes -= growth.resident_bytes;
}

uint64_t admission_size_after(const struct exec_batch *batch)
{
    const struct executor *ex = batch->executor;

    return ex->origin != 0 ? UINT64_MAX
                           : store_memory(ex->config.store) + prepared_bytes(ex) + batch->bytes + batch->growth.bytes;
}

void admission_end(struct executor *ex, struct exec_batch *batch)
{
    struct admission *a = &ex->writes.admission;

    assert(a->evicting_bytes >= batch->evicting);
    admission_release(batch, batch->growth);
    a->evicting_bytes -= batch->evicting;
    a->n_evictions -= batch->n_evictions;
    if (batch->evicting > 0) {
        eviction_end(ex, batch);
    }
    if (batch->proposed) {
        assert(a->proposed_bytes >= batch->bytes);
        a->proposed_bytes -= batch->bytes;
        admission_update(ex);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void executor_set_maxmemory(struct executor *ex, uint64_t bytes, uint64_t grace_bytes, enum store_policy policy)
{
    if (bytes != ex->writes.admission.limit_bytes) {
        ex->writes.admission.reserve_from = 0;
    }
    ex->writes.admission.limit_bytes = bytes;
    ex->writes.admission.grace_bytes = grace_bytes;
    admission_update(ex);
    eviction_set_policy(ex, policy);
}

void executor_set_capacity(struct executor *ex, const struct executor_capacity *capacity)
{
    ex->writes.admission.capacity = *capacity;
}

uint64_t executor_flying_bytes(const struct executor *ex)
{
    const struct admission *a = &ex->writes.admission;

    return ex->scheduler.ended_batch < a->large.last_batch
               ? min_u64(a->large.bytes, ex->writes.queue_bytes + a->proposed_bytes)
               : 0;
}

uint64_t executor_awaited_bytes(const struct executor *ex)
{
    const struct admission *a = &ex->writes.admission;

    return a->awaited.bytes != 0 && exec_now_us(ex) < a->awaited.until_us ? a->awaited.bytes : 0;
}

void executor_pause_above(struct executor *ex, uint64_t bytes)
{
    ex->writes.admission.pause_bytes = bytes;
}
