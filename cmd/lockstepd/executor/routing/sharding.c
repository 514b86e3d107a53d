#include "cmd/lockstepd/executor/routing/sharding.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/routing/seal.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"
#include "store/arg.h"
#include "store/libraries.h"
#include "store/prepared.h"
#include "store/settings.h"
#include "store/slots.h"

/* A slot's load is execution time, in units of about what a plain GET costs a node. No request counts less than one. */
#define LOAD_UNIT_NS 2000u
/* The weights of reads and writes in the load: all nodes of a shard log and apply a write, but only one executes a
 * read. */
#define READ_LOAD 1u
#define WRITE_LOAD 4u

void sharding_init(struct sharding *sharding)
{
    *sharding = (struct sharding){.command = store_command_find(STORE_SLOTS_COMMAND, strlen(STORE_SLOTS_COMMAND))};
    assert(sharding->command != NULL);
}

bool sharding_is_changed_by(const struct store_request *in)
{
    return in->argc > 1 && !arg_is(in->argv[1], "learn") && !arg_is(in->argv[1], "drop") &&
           !arg_is(in->argv[1], "begin") && !arg_is(in->argv[1], "finish");
}

/* --- Settings from the node --------------------------------------------------------------------------------------- */

static void wake_parked(struct executor *ex)
{
    if (!list_empty(&ex->queues.waiting)) {
        queues_wake(&ex->queues);
        executor_schedule(ex);
    }
}

void executor_follow_shards(struct executor *ex, uint32_t *load)
{
    ex->sharding.load = load;
    wake_parked(ex);
}

void executor_slow_slots(struct executor *ex, const struct slot_set *slots)
{
    if (slots != NULL) {
        ex->sharding.slowed = *slots;
    } else if (ex->sharding.slows) {
        wake_parked(ex);
    }
    ex->sharding.slows = slots != NULL;
}

void executor_on_seen(struct executor *ex, executor_seen_cb *seen, void *ctx)
{
    ex->sharding.seen = seen;
    ex->sharding.seen_ctx = ctx;
    ownership_update(ex, 0);
}

/* --- Checking requests -------------------------------------------------------------------------------------------- */

unsigned sharding_find_slot(const struct executor *ex, const struct store_request *in)
{
    return store_is_sharded(ex->config.store) ? store_request_slot(ex->config.store, in) : STORE_NO_SLOT;
}

unsigned sharding_slot_of(const struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    if (!store_is_sharded(ex->config.store)) {
        return STORE_NO_SLOT;
    }
    if (!request->history.has_slot) {
        request->history.slot = (uint16_t)store_request_slot(ex->config.store, in);
        request->history.has_slot = true;
    }
    return request->history.slot;
}

bool sharding_is_locked(const struct executor *ex, const struct exec_session *s, const struct store_request *in,
                        enum exec_read_mode mode)
{
    return store_request_meets_lock(ex->config.store, in) && !s->is_internal &&
           (mode != EXEC_STALE || exec_is_write(in->command));
}

/* True for a change of users, settings or functions, which sessions send to all shards (control/copies/). */
static bool is_for_all_copies(const struct store_command *command, const struct store_request *in)
{
    return (command->flags & (COMMAND_INTERNAL | COMMAND_SCRIPT)) != 0 &&
           (command->id == COMMAND_ID_USERS || command->id == COMMAND_ID_SETTINGS ||
            store_changes_libraries(in->argv, in->argc));
}

/* True if this shard still has all keys, as it does for requests that were in flight when the second shard was
 * added. */
static bool has_all_keys(const struct store *store)
{
    bool has_all = store_move(store)->stage == STORE_MOVE_NONE;

    for (unsigned slot = 0; slot < KEY_SLOTS && has_all; slot++) {
        has_all = store_slot_state(store, slot) == STORE_SLOT_OPEN;
    }
    return has_all;
}

/* True for commands that the session of a non-cluster client sends to every shard. */
static bool is_for_all_shards(const struct store *store, const struct store_command *command,
                              const struct store_request *in)
{
    if ((command->flags & COMMAND_SCRIPT) != 0) {
        return in->argc > 1 && arg_is(in->argv[0], "script") && arg_is(in->argv[1], "flush");
    }
    return (command->flags & (COMMAND_ALL_KEYS | COMMAND_INTERNAL)) == COMMAND_ALL_KEYS && !has_all_keys(store);
}

/* True for a search that was submitted or queued before the second shard was added. Clients expect the whole index. */
static bool is_partial_search(const struct store *store, const struct store_command *command)
{
    return (command->categories & CATEGORY_SEARCH) != 0 && (command->flags & COMMAND_INTERNAL) == 0 &&
           !has_all_keys(store);
}

bool sharding_is_partial(const struct executor *ex, const struct exec_session *s, const struct store_request *in)
{
    const bool is_client = !s->is_internal && !s->is_proxy;

    if (in->command != NULL &&
        (in->command->flags & (COMMAND_INTERNAL | COMMAND_SCRIPT | COMMAND_ALL_KEYS | COMMAND_GUARD)) == 0) {
        return false;
    }
    for (unsigned i = 0; is_client && store_is_sharded(ex->config.store) && i < store_request_count(in); i++) {
        struct store_request one = store_request_at(in, i);
        const struct store_command *command =
            one.command != NULL ? store_command_guarded(one.command, &one.argv, &one.argc) : NULL;
        if (command != NULL &&
            (is_for_all_copies(command, &one) || is_partial_search(ex->config.store, command) ||
             (s->wants_all_shards && !s->declines_later && is_for_all_shards(ex->config.store, command, &one)))) {
            return true;
        }
    }
    return false;
}

struct count {
    uint32_t *load, by;
};

static void count_cb(void *ctx, unsigned slot)
{
    const struct count *count = ctx;

    count->load[slot] += count->by;
}

void sharding_count(const struct executor *ex, const struct store_request *in, unsigned slot)
{
    struct count count = {ex->sharding.load, exec_is_write(in->command) ? WRITE_LOAD : READ_LOAD};

    if (slot < KEY_SLOTS && count.load != NULL) {
        count_cb(&count, slot);
    } else if (slot == STORE_SEVERAL_SLOTS && count.load != NULL) {
        store_request_each_slot(ex->config.store, in, count_cb, &count);
    }
    if (ex->sharding.seen != NULL) {
        ex->sharding.seen(ex->sharding.seen_ctx, in);
    }
}

static void tally_cb(void *ctx, unsigned slot)
{
    (void)slot;
    ++*(unsigned *)ctx;
}

void sharding_count_time(const struct executor *ex, const struct store_request *in, uint64_t ns, uint64_t calls)
{
    unsigned n_slots = 0;

    if (ex->sharding.load == NULL || ns <= LOAD_UNIT_NS || calls == 0) {
        return;
    }
    /* A longer gap between samples consists of calls that other nodes have executed. */
    const uint64_t total_ns = (ns - LOAD_UNIT_NS) * min_u64(calls, 2 * (uint64_t)METER_INTERVAL);
    const uint64_t load = total_ns * (exec_is_write(in->command) ? WRITE_LOAD : READ_LOAD) / LOAD_UNIT_NS;

    store_request_each_slot(ex->config.store, in, tally_cb, &n_slots);
    if (n_slots > 0) {
        struct count count = {ex->sharding.load, (uint32_t)min_u64(load / n_slots, INT32_MAX)};
        store_request_each_slot(ex->config.store, in, count_cb, &count);
    }
}

static inline enum exec_outcome check_slot(const struct executor *ex, const struct store_request *in, unsigned slot)
{
    switch (store_slot_state(ex->config.store, slot)) {
    case STORE_SLOT_OPEN:
        break;
    case STORE_SLOT_FROZEN:
        return EXEC_SLOT_MOVES;
    case STORE_SLOT_READY:
        return PLANT(PLANT_READY_REDIRECTS) ? EXEC_OTHER_SHARD : EXEC_SLOT_MOVES;
    case STORE_SLOT_AWAY:
    case STORE_SLOT_ARRIVING:
        return EXEC_OTHER_SHARD;
    }
    const bool is_slowed = ex->sharding.slows && exec_may_change(in->command) &&
                           slot_set_has(&ex->sharding.slowed, slot) && replica_is_leader(ex->replica);
    return is_slowed ? EXEC_SLOT_MOVES : EXEC_UNDECIDED;
}

/* The result of checking several slots of a request. A slot that is away takes precedence over one that is moving. */
struct slot_check {
    const struct executor *executor;
    const struct store_request *in;
    enum exec_outcome outcome;
    unsigned slot;
};

static void check_slot_cb(void *ctx, unsigned slot)
{
    struct slot_check *v = ctx;
    const enum exec_outcome outcome = check_slot(v->executor, v->in, slot);

    if (outcome != EXEC_UNDECIDED && v->outcome != EXEC_OTHER_SHARD) {
        v->outcome = outcome;
        v->slot = slot;
    }
}

static struct slot_check check_slots(const struct executor *ex, const struct store_request *in)
{
    struct slot_check check = {.executor = ex, .in = in, .outcome = EXEC_UNDECIDED};

    store_request_each_slot(ex->config.store, in, check_slot_cb, &check);
    return check;
}

bool sharding_allow_read(const struct executor *ex, const struct store_request *in, unsigned slot)
{
    if (slot == STORE_NO_SLOT || PLANT(PLANT_READ_GIVEN_SLOT)) {
        return true;
    }
    return slot < KEY_SLOTS ? store_slot_state(ex->config.store, slot) == STORE_SLOT_OPEN
                            : check_slots(ex, in).outcome == EXEC_UNDECIDED;
}

/* Check for locked slots. A write also waits for its session's reads: it would overtake a read that hits a lock. */
static enum exec_outcome check_locks(struct executor *ex, const struct exec_request *request,
                                     const struct store_request *in)
{
    if (sharding_is_locked(ex, request->session, in, (enum exec_read_mode)request->mode)) {
        if (transactions_are_on(ex)) {
            claims_want(ex, in);
        }
        return EXEC_SLOT_LOCKED;
    }
    return exec_is_write(in->command) && !list_empty(&request->session->reads) ? EXEC_BEHIND : EXEC_UNDECIDED;
}

static enum exec_outcome check_keys(const struct executor *ex, struct exec_request *request,
                                    const struct store_request *in, unsigned slot)
{
    if (slot != STORE_SEVERAL_SLOTS) {
        return slot != STORE_NO_SLOT ? check_slot(ex, in, slot) : EXEC_UNDECIDED;
    }
    const struct slot_check check = check_slots(ex, in);
    if (check.outcome == EXEC_OTHER_SHARD) {
        request->history.slot = (uint16_t)check.slot; /* for sharding_find_owner */
        request->history.has_slot = false;
    }
    return check.outcome;
}

enum exec_outcome sharding_check(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    if (exec_reach_crosses(request->reach)) {
        return EXEC_UNDECIDED; /* its speculation checks the slots */
    }
    const unsigned slot = sharding_slot_of(ex, request, in);
    if (slot == STORE_SEVERAL_SLOTS && request->reach == EXEC_REACH_SLOT) {
        return EXEC_SEVERAL_SLOTS;
    }
    if (sharding_is_partial(ex, request->session, in)) {
        return EXEC_ONE_SHARD;
    }
    if (slot == STORE_NO_SLOT && seal_slot_for(ex, in) != STORE_NO_SLOT && seal_is_on(ex)) {
        request->history.slot = (uint16_t)seal_slot_for(ex, in);
        return EXEC_OTHER_SHARD;
    }
    enum exec_outcome outcome = check_keys(ex, request, in, slot);
    if (outcome == EXEC_UNDECIDED && store_prepared(ex->config.store) != NULL && replica_is_leader(ex->replica)) {
        outcome = check_locks(ex, request, in);
    }
    if (outcome != EXEC_UNDECIDED) {
        return outcome;
    }
    if (exec_is_write(in->command) && store_is_sharded(ex->config.store) &&
        store_request_waits_for_move(ex->config.store, in)) {
        return EXEC_SLOT_MOVES;
    }
    if (request->state == EXEC_NEW && !request->is_internal_read) {
        sharding_count(ex, in, slot);
    }
    return EXEC_UNDECIDED;
}

bool sharding_find_owner(const struct exec_request *request, char error[EXEC_MOVED_BYTES])
{
    struct exec_session *s = request->session;

    assert(request->history.slot < KEY_SLOTS);
    if (s->owner != NULL && s->owner->find_shard != NULL) {
        return s->owner->find_shard(s, request->history.slot, error);
    }
    (void)snprintf(error, EXEC_MOVED_BYTES, ERROR_MOVED, (unsigned)request->history.slot, "", 0u);
    return true;
}
