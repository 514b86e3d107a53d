/* Checks the keys of a request against the table of slots. */

#include "store/arg.h"
#include "store/command.h"
#include "store/keyspace/state.h"
#include "store/idmp.h"
#include "store/plant.h"
#include "store/slots/table.h"

struct check {
    const struct slots *slots; /* NULL if all slots are open */
    unsigned slot;
    bool is_open;
    void (*each)(void *ctx, unsigned slot); /* optional */
    void *ctx;
};

static inline void check_slot(struct check *check, unsigned slot)
{
    check->slot = check->slot == STORE_NO_SLOT || check->slot == slot ? slot : STORE_SEVERAL_SLOTS;
    if (check->slots != NULL && check->slots->states[slot] != STORE_SLOT_OPEN) {
        const bool is_frozen = check->slots->states[slot] == STORE_SLOT_FROZEN;
        check->is_open = check->is_open && is_frozen && STORE_PLANT(STORE_PLANT_MOVE_WRITES_FROZEN);
    }
    if (check->each != NULL) {
        check->each(check->ctx, slot);
    }
}

static inline void check_key(void *ctx, struct iovec key, unsigned use)
{
    struct check *check = ctx;

    (void)use;
    check_slot(check, slots_key_slot(check->slots, key));
}

static inline void check_keys(struct check *check, const struct store_request *request)
{
    for (unsigned i = 0; i < request->n_watches; i++) {
        check_key(check, request->watches[i].key, 0);
    }
    for (unsigned i = 0; i < store_request_count(request); i++) {
        const struct store_request one = store_request_at(request, i);
        if (one.command != NULL) {
            (void)store_command_keys(one.command, one.argv, one.argc, check_key, check);
        }
    }
    if (check->slot == STORE_NO_SLOT && store_request_has_idmp(request)) {
        check_slot(check, 0); /* a retry must find the idempotency record, at whichever node it arrives */
    }
}

/* Returns how many keys directly follow the command's name, or 0 if it has no keys, or has keys elsewhere. */
static inline unsigned leading_keys(const struct store_request *request)
{
    const struct store_command *command = request->command;

    if (command == NULL || command->keys[0].first != 1 || command->keys[0].step != 1 || command->keys[1].use != 0 ||
        (command->flags & COMMAND_GUARD) != 0 || request->n_watches > 0 ||
        !store_command_arity_ok(command, request->argc)) {
        return 0;
    }
    return command->keys[0].last == 1 ? 1 : command->keys[0].last == -1 ? request->argc - 1 : 0;
}

static inline struct check check_any(const struct slots *slots, const struct store_request *request)
{
    struct check check = {.slots = slots, .slot = STORE_NO_SLOT, .is_open = true};

    check_keys(&check, request);
    return check;
}

/* Every request of a shard is checked here, so common requests take a fast path without a callback. */
__attribute__((always_inline)) static inline struct check check_request(const struct slots *slots,
                                                                        const struct store_request *request)
{
    struct check check = {.slots = slots, .slot = STORE_NO_SLOT, .is_open = true};
    const unsigned n = leading_keys(request);

    if (n == 0) {
        return check_any(slots, request);
    }
    for (unsigned i = 1; i <= n; i++) {
        check_key(&check, request->argv[i], 0);
    }
    return check;
}

void store_request_each_slot(const struct store *store, const struct store_request *request,
                             void (*each)(void *ctx, unsigned slot), void *ctx)
{
    check_keys(&(struct check){.slots = slots_of(store), .slot = STORE_NO_SLOT, .each = each, .ctx = ctx}, request);
}

unsigned store_key_slot(const struct store *store, struct iovec name)
{
    return slots_key_slot(store != NULL ? slots_of(store) : NULL, name);
}

unsigned store_request_slot(const struct store *store, const struct store_request *request)
{
    return check_request(store != NULL ? slots_of(store) : NULL, request).slot;
}

bool slots_command_flushes(const struct store_command *command)
{
    return command != NULL && store_command_has(command, TRAIT_BULK_DELETE);
}

bool store_request_waits_for_move(const struct store *store, const struct store_request *request)
{
    const enum store_move_stage stage = store->slots != NULL ? store->slots->move.stage : STORE_MOVE_NONE;
    const bool is_undecided = stage == STORE_MOVE_FROZEN || stage == STORE_MOVE_READY ||
                              (stage == STORE_MOVE_GIVEN && store->merge != NULL) ||
                              (store->slots != NULL && store->slots->is_recovering);
    bool flushes = false;

    if (!is_undecided || STORE_PLANT(STORE_PLANT_MOVE_FLUSHES_FROZEN)) {
        return false;
    }
    for (unsigned i = 0; i < store_request_count(request) && !flushes; i++) {
        flushes = slots_command_flushes(store_request_at(request, i).command);
    }
    return flushes;
}

bool slots_allow(const struct store *store, const struct store_request *request)
{
    return store->slots == NULL || STORE_PLANT(STORE_PLANT_MOVE_UNCHECKED) ||
           (check_request(store->slots, request).is_open && !store_request_waits_for_move(store, request) &&
            !(prepared_has_batch(&store->slots->prepared) && store_request_meets_lock(store, request)));
}

bool slots_allow_call(const struct store *store, const struct store_request *call, unsigned slot)
{
    if (store->slots == NULL) {
        return true;
    }
    const struct check check = check_request(store->slots, call);
    return check.is_open && !store_request_meets_lock(store, call) &&
           (check.slot == STORE_NO_SLOT || check.slot == slot || slot == STORE_SEVERAL_SLOTS);
}

bool slots_command_is_quiet(const struct store_command *command, const struct iovec *argv)
{
    if ((command->flags & COMMAND_INTERNAL) == 0) {
        return false;
    }
    if (command->id != COMMAND_ID_SLOTS) {
        return command->id == COMMAND_ID_ARRIVE; /* the keys that arrive are still hidden */
    }
    return arg_is(argv[1], "drop") || arg_is(argv[1], "learn") || arg_is(argv[1], "walked") ||
           (STORE_PLANT(STORE_PLANT_MOVE_FREEZE_UNSEEN) && (arg_is(argv[1], "freeze") || arg_is(argv[1], "give")));
}
