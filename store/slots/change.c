/* lockstep.slots (store/slots.h). Each change checks everything first, and ends with `commit`.
 *
 *   source:  NONE -begin-> SENDING -freeze-> FROZEN -give-> GIVEN -finish-> NONE
 *                          SENDING or FROZEN -abort-> ABORTED -finish-> NONE
 *   target:  NONE -expect-> EXPECTED -ready-> READY -open-> NONE
 *                           EXPECTED or READY -cancel-> NONE */
#include "store/slots/change.h"

#include <assert.h>

#include "base/levels.h"
#include "store/commands/growth.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/merge/slots/handover.h"
#include "store/migration/send.h"
#include "store/plant.h"
#include "store/recovery.h"
#include "store/slots_effect.h"

#define BUSY "ERR the shard takes part in another move"
#define LOCKED "TRYAGAIN slots are locked by a transaction across shards"

/* Commits the change as one mutation. Observers are notified if the state of a slot has changed. */
static void commit(struct store *store, uint64_t states_before)
{
    if (store->slots != NULL) {
        slots_refresh(store);
    }
    if (store_slots_digest(store) == states_before) {
        mutation_raise(store, store->revision + 1);
        return;
    }
    (void)mutation_table(store, STORE_EVENT_SLOTS);
}

void slots_commit(struct store *store)
{
    commit(store, store_slots_digest(store));
}

static const char *changed(struct store *store)
{
    slots_commit(store);
    return NULL;
}

static void assign(struct slots *slots, const struct slot_set *set, unsigned owner, uint64_t epoch)
{
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (set == NULL || slot_set_has(set, slot)) {
            slots->owners[slot] = (uint8_t)owner;
            slots->epochs[slot] = epoch;
        }
    }
}

/* True if each slot of the set has this state. A NULL set means all slots. */
static bool all_are(const struct slots *slots, const struct slot_set *set, enum store_slot_state state)
{
    bool are = true;
    for (unsigned slot = 0; slot < KEY_SLOTS && are; slot++) {
        are = slots->states[slot] == state || (set != NULL && !slot_set_has(set, slot));
    }
    return are;
}

static uint64_t highest_epoch(const struct slots *slots, const struct slot_set *set)
{
    uint64_t epoch = 0;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        epoch = slots->epochs[slot] > epoch && (set == NULL || slot_set_has(set, slot)) ? slots->epochs[slot] : epoch;
    }
    return epoch;
}

static bool is_other_shard(const struct slots *slots, uint64_t shard)
{
    return shard < STORE_SHARDS_MAX && shard != slots->shard;
}

/* True while a prefix is frozen. No slot may move then: the prefix was found empty only in the current slots. */
static bool gives_prefix(const struct store *store)
{
    return prefixes_have_frozen(&store->prefixes) && !STORE_PLANT(STORE_PLANT_PREFIX_FROZEN_MOVES);
}

/* The checksum covers the prefixes that the group has assigned away, since a target that missed an assignment would
 * accept writes for them. It also covers the prefixes that stay together: another list would map keys to other
 * slots. */
static uint64_t checksum_of(const struct store *store)
{
    const uint64_t gifts = STORE_PLANT(STORE_PLANT_PREFIX_MOVE_UNLIKE) ? 0 : store->prefixes.gifts;

    return slots_checksum(store->slots, &store->slots->move.slots) ^
           (gifts ^ together_digest(&store->slots->together)) >> 1;
}

/* --- The table ---------------------------------------------------------------------------------------------------- */

static const char *become(struct change *c, unsigned shard)
{
    const unsigned argc = c->call->argc, at = shard == 0 ? 2 : 3;
    struct together together = {0};

    if (argc > at + 1 || (argc > at && together_parse(&together, c->call->argv[at]) != NULL)) {
        return SYNTAX;
    }
    if (argc > at && c->call->level < LEVEL_TOGETHER) {
        return TOGETHER_NEEDS_LEVEL;
    }
    if (c->slots != NULL) {
        return c->slots->shard == shard && together_equal(&c->slots->together, &together)
                   ? NULL
                   : "ERR this is another shard already";
    }
    if (prefixes_have_frozen(&c->store->prefixes)) {
        return STORE_PREFIX_BUSY;
    }
    if (shard > 0 && store_keys(c->store) > 0) {
        return "ERR only a cluster without keys can become a further shard";
    }
    struct slots *slots = slots_new(shard);
    slots->together = together;
    if (shard == 0) {
        assign(slots, NULL, 0, 1);
        slots->is_counting = true;
        slots_count_step(c->store, slots); /* one step counts all keys of a small store */
    }
    slots_attach(c->store, slots);
    const struct store_slots_effect joined = {.kind = STORE_SLOTS_JOINED, .move.time_ms = c->store->time_ms};
    slots->announced = shard > 0 ? &joined : NULL;
    commit(c->store, 0);
    slots->announced = NULL;
    return NULL;
}

static const char *first(struct change *c)
{
    return become(c, 0);
}

static const char *join(struct change *c)
{
    return c->numbers[0] > 0 && c->numbers[0] < STORE_SHARDS_MAX ? become(c, (unsigned)c->numbers[0]) : SYNTAX;
}

static const char *only(struct change *c)
{
    if (c->slots == NULL) {
        return NULL;
    }
    if (c->slots->move.stage != STORE_MOVE_NONE) {
        return BUSY;
    }
    if (store_prepared(c->store) != NULL) {
        return LOCKED;
    }
    if (!all_are(c->slots, NULL, STORE_SLOT_OPEN)) {
        return "ERR other shards own slots";
    }
    const uint64_t before = store_slots_digest(c->store);
    slots_attach(c->store, NULL);
    commit(c->store, before);
    return NULL;
}

struct hint {
    uint64_t owner, epoch;
    struct slot_set slots;
};

static bool hint_read(struct hint *hint, const struct iovec *argv)
{
    return arg_digits(argv[0], &hint->owner) && hint->owner < STORE_SHARDS_MAX && arg_digits(argv[1], &hint->epoch) &&
           hint->epoch <= SLOTS_EPOCH_MAX && slot_set_parse(&hint->slots, argv[2]);
}

/* Applies a hint, and returns true if the table has changed. Only a shard's own log can give it slots or remove
 * them. */
static bool hint_take(struct slots *slots, const struct hint *hint)
{
    bool is_new = false;
    unsigned first, last;

    for (unsigned from = 0; slot_set_next_range(&hint->slots, from, &first, &last); from = last + 1) {
        for (unsigned slot = first; slot <= last && hint->owner != slots->shard; slot++) {
            if (slots_state_hides(slots->states[slot]) && hint->epoch > slots->epochs[slot]) {
                slots->owners[slot] = (uint8_t)hint->owner;
                slots->epochs[slot] = hint->epoch;
                is_new = true;
            }
        }
    }
    return is_new;
}

static const char *learn(struct change *c)
{
    const struct store_call *call = c->call;
    struct hint hint;
    bool is_new = false;

    for (unsigned i = 2; i < call->argc; i += 3) {
        if (call->argc - i < 3 || !hint_read(&hint, call->argv + i)) {
            return SYNTAX;
        }
        (void)keyspace_should_continue(c->store, sizeof hint);
    }
    for (unsigned i = 2; i < call->argc && hint_read(&hint, call->argv + i); i += 3) {
        is_new = hint_take(c->slots, &hint) || is_new;
        (void)keyspace_should_continue(c->store, sizeof hint);
    }
    return is_new ? changed(c->store) : NULL;
}

static const char *drop(struct change *c)
{
    struct store *store = c->store;
    const unsigned selected = store->selected;

    if (c->numbers[0] >= STORE_DATABASES && c->numbers[0] != DATABASE_CELLS) {
        return SYNTAX;
    }
    database_select(store, (unsigned)c->numbers[0]);
    for (unsigned i = 3; i < c->call->argc; i++) {
        const struct iovec name = c->call->argv[i];
        struct key *key = keyspace_find_any(store, name);
        if (key != NULL && (slots_key_is(c->slots, store->selected, name, STORE_SLOT_AWAY) ||
                            STORE_PLANT(STORE_PLANT_MOVE_DROPS_BLINDLY))) {
            handover_count_key(store, key, UINT64_MAX);
            keyspace_delete(store, key, STORE_EVENT_DEL);
        }
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    database_select(store, selected);
    return NULL;
}

/* --- At the source ------------------------------------------------------------------------------------------------ */

/* The stage of the move from this shard that the call names. */
static enum store_move_stage stage_at_source(const struct change *c)
{
    const struct store_move *move = &c->slots->move;
    return move->source == c->slots->shard && move->epoch == c->numbers[0] ? move->stage : STORE_MOVE_NONE;
}

static bool was_given(const struct change *c)
{
    return c->numbers[0] > 0 && c->numbers[0] == c->slots->given;
}

static const char *begin(struct change *c)
{
    struct slots *slots = c->slots;
    struct store_move move = {.stage = STORE_MOVE_SENDING, .source = slots->shard};

    if (!is_other_shard(slots, c->numbers[0]) || !slot_set_parse(&move.slots, c->call->argv[3]) ||
        slot_set_count(&move.slots) == 0) {
        return SYNTAX;
    }
    if (slots->move.stage != STORE_MOVE_NONE) {
        return BUSY;
    }
    if (gives_prefix(c->store)) {
        return STORE_PREFIX_BUSY;
    }
    if (!all_are(slots, &move.slots, STORE_SLOT_OPEN)) {
        return "ERR the shard does not own all of these slots";
    }
    const uint64_t known = highest_epoch(slots, NULL);
    move.target = (unsigned)c->numbers[0];
    move.epoch = (known > slots->begun ? known : slots->begun) + 1;
    move.epoch = move.epoch > c->store->time_ms ? move.epoch : c->store->time_ms;
    if (move.epoch > SLOTS_EPOCH_MAX) {
        return "ERR there is no higher epoch";
    }
    slots_count_rest(c->store, slots); /* until now all slots were open, and no entry has read the counters */
    slots->move = move;
    c->reply = slots->begun = move.epoch;
    return changed(c->store);
}

static const char *walked(struct change *c)
{
    if (stage_at_source(c) != STORE_MOVE_SENDING || c->store->merge == NULL) {
        return NO_SUCH_MOVE;
    }
    c->slots->move.batches = 1;
    return changed(c->store);
}

static const char *freeze(struct change *c)
{
    struct store_move *move = &c->slots->move;

    if (stage_at_source(c) != STORE_MOVE_SENDING) {
        return stage_at_source(c) == STORE_MOVE_FROZEN || was_given(c) ? NULL : NO_SUCH_MOVE;
    }
    if (c->numbers[1] <= c->store->time_ms || c->numbers[1] > INT64_MAX) {
        return "ERR the deadline of the freeze has passed, or is out of range";
    }
    if (c->slots->prepared.flushes) {
        return LOCKED; /* a flush is prepared; it would have to abort the move, and can't wait for it */
    }
    move->stage = STORE_MOVE_FROZEN;
    move->until_ms = c->numbers[1];
    move->checksum = checksum_of(c->store);
    return changed(c->store);
}

void slots_renew_checksum(struct store *store)
{
    if (store->slots->move.stage == STORE_MOVE_FROZEN && store_move_meets_lock(store)) {
        store->slots->move.checksum = checksum_of(store);
        slots_refresh(store);
    }
}

static const char *give(struct change *c)
{
    struct store *store = c->store;
    struct store_move *move = &c->slots->move;
    const bool is_late = stage_at_source(c) == STORE_MOVE_ABORTED;

    if (stage_at_source(c) != STORE_MOVE_FROZEN && !(is_late && STORE_PLANT(STORE_PLANT_MOVE_GIVES_LATE))) {
        return was_given(c) ? NULL : NO_SUCH_MOVE;
    }
    if (store_move_meets_lock(store)) {
        return LOCKED;
    }
    if (store->revision >= SLOTS_REVISION_MAX || store->tokens.last > SLOTS_TOKEN_MAX) {
        return "ERR revisions or tokens are too high for another shard"; /* the target would never accept `open` */
    }
    if (store->tokens.n_fills > 0 && !STORE_PLANT(STORE_PLANT_MOVE_KEEPS_FILLS)) {
        fills_end_all(&store->tokens);
    }
    assign(c->slots, &move->slots, move->target, move->epoch);
    c->slots->given = move->epoch;
    move->stage = STORE_MOVE_GIVEN;
    move->revision = store->revision + 1;
    move->token = store->tokens.last;
    move->time_ms = handover_time_ms(store);
    const struct store_slots_effect given = {.kind = STORE_SLOTS_GIVEN, .move = *move};
    c->slots->announced = &given;
    (void)changed(store);
    c->slots->announced = NULL;
    return NULL;
}

static void abort_move(struct store *store)
{
    const enum store_move_stage stage = store->slots->move.stage;

    assert(stage == STORE_MOVE_SENDING || stage == STORE_MOVE_FROZEN);
    store->slots->move.stage = STORE_MOVE_ABORTED;
    if (store->local.migration != NULL) {
        migration_break(
            store->local.migration); /* a flush may follow, which does not notify the migration of each key */
    }
    (void)changed(store);
    slots_unpark(store);
}

static const char *abort_unless_given(struct change *c)
{
    const enum store_move_stage stage = stage_at_source(c);

    if (stage == STORE_MOVE_SENDING || stage == STORE_MOVE_FROZEN) {
        abort_move(c->store);
        return NULL;
    }
    return c->numbers[0] > c->slots->given && c->numbers[0] <= c->slots->begun ? NULL : NO_SUCH_MOVE;
}

static const char *finish(struct change *c)
{
    const enum store_move_stage stage = stage_at_source(c);

    if (stage != STORE_MOVE_GIVEN && stage != STORE_MOVE_ABORTED) {
        return stage == STORE_MOVE_NONE && c->numbers[0] <= c->slots->begun ? NULL : NO_SUCH_MOVE;
    }
    c->slots->move = (struct store_move){.stage = STORE_MOVE_NONE};
    return changed(c->store);
}

void slots_thaw(struct store *store)
{
    if (store->slots->move.stage == STORE_MOVE_FROZEN && store->slots->move.until_ms <= store->time_ms &&
        !STORE_PLANT(STORE_PLANT_MOVE_NEVER_THAWS)) {
        abort_move(store);
    }
}

/* --- At the target ------------------------------------------------------------------------------------------------ */

/* The stage of the move to this shard that the call names. */
static enum store_move_stage stage_at_target(const struct change *c)
{
    const struct store_move *move = &c->slots->move;
    return move->source == c->numbers[0] && move->epoch == c->numbers[1] ? move->stage : STORE_MOVE_NONE;
}

static bool was_opened(const struct change *c)
{
    return c->numbers[1] == c->slots->opened[c->numbers[0]];
}

static bool has_keys(const struct slots *slots, const struct slot_set *set)
{
    bool has = false;
    for (unsigned slot = 0; slot < KEY_SLOTS && !has && slots->leftover_keys > 0; slot++) {
        has = slot_set_has(set, slot) && slots_tally(slots, slot).keys > 0;
    }
    return has;
}

static const char *expect(struct change *c)
{
    struct slots *slots = c->slots;
    const struct iovec *argv = c->call->argv;
    struct store_move move = {.stage = STORE_MOVE_EXPECTED,
                              .source = (unsigned)c->numbers[0],
                              .target = slots->shard,
                              .epoch = c->numbers[1]};
    uint64_t size;

    if (!slot_set_parse(&move.slots, argv[4]) || slot_set_count(&move.slots) == 0 || !arg_digits(argv[5], &size) ||
        !arg_digits(argv[6], &size)) {
        return SYNTAX;
    }
    if (slots->move.stage != STORE_MOVE_NONE) {
        return stage_at_target(c) != STORE_MOVE_NONE ? NULL : BUSY;
    }
    if ((move.epoch <= slots->ended[move.source] && !STORE_PLANT(STORE_PLANT_MOVE_EXPECTS_ENDED)) ||
        move.epoch <= highest_epoch(slots, &move.slots)) {
        return "ERR the move has ended, or its epoch is too low";
    }
    if (gives_prefix(c->store)) {
        return STORE_PREFIX_BUSY;
    }
    if (!all_are(slots, &move.slots, STORE_SLOT_AWAY)) {
        return "ERR the shard owns some of these slots";
    }
    if (has_keys(slots, &move.slots) && !STORE_PLANT(STORE_PLANT_MOVE_KEEPS_LEFTOVERS)) {
        return "TRYAGAIN keys of an earlier move of these slots are still being dropped";
    }
    slots->move = move;
    return changed(c->store);
}

static const char *ready(struct change *c)
{
    struct store_move *move = &c->slots->move;

    if (c->call->argc > 7) {
        return SYNTAX;
    }
    if (stage_at_target(c) != STORE_MOVE_EXPECTED) {
        return stage_at_target(c) == STORE_MOVE_READY || was_opened(c) ? NULL : NO_SUCH_MOVE;
    }
    if (!STORE_PLANT(STORE_PLANT_MOVE_TRUSTS) && c->numbers[2] != move->batches) {
        return "ERR the target has not applied exactly these batches";
    }
    if (!STORE_PLANT(STORE_PLANT_MOVE_TRUSTS) && c->numbers[3] != checksum_of(c->store)) {
        return "ERR the checksums of source and target differ";
    }
    if (c->slots->prepared.flushes) {
        return LOCKED; /* the prepared flush would remove the keys that have arrived */
    }
    const char *error = handover_arrive(c->store, c->call->argc > 6 ? c->call->argv[6] : (struct iovec){0});
    if (error != NULL) {
        return error;
    }
    move->stage = STORE_MOVE_READY;
    move->checksum = c->numbers[3];
    return changed(c->store);
}

static void end_at_target(struct store *store)
{
    struct slots *slots = store->slots;
    const struct store_move *move = &slots->move;

    assert(move->stage == STORE_MOVE_EXPECTED || move->stage == STORE_MOVE_READY);
    slots->ended[move->source] = move->epoch > slots->ended[move->source] ? move->epoch : slots->ended[move->source];
    slots->move = (struct store_move){.stage = STORE_MOVE_NONE};
    (void)changed(store);
}

static const char *open_slots(struct change *c)
{
    struct store *store = c->store;
    const struct store_move *move = &c->slots->move;

    if (stage_at_target(c) != STORE_MOVE_READY) {
        return was_opened(c) ? NULL : NO_SUCH_MOVE;
    }
    if (c->numbers[2] > SLOTS_REVISION_MAX || c->numbers[3] > SLOTS_TOKEN_MAX) {
        return SYNTAX;
    }
    if (store->time_ms < c->numbers[4] && !STORE_PLANT(STORE_PLANT_MOVE_OPENS_EARLY)) {
        return STORE_SLOTS_EARLY;
    }
    slots_raise(store, c->numbers[2], c->numbers[3]);
    assign(c->slots, &move->slots, c->slots->shard, move->epoch);
    c->slots->opened[move->source] = move->epoch;
    const struct store_slots_effect opened = {.kind = STORE_SLOTS_OPENED, .move = *move};
    c->slots->announced = &opened;
    end_at_target(store);
    c->slots->announced = NULL;
    if (!STORE_PLANT(STORE_PLANT_MOVE_FORGETS_REMOVALS)) {
        removals_add_all(&store->removals, store->revision); /* which keys the source removed is unknown here */
    }
    slots_unpark(store);
    return NULL;
}

static const char *cancel(struct change *c)
{
    if (stage_at_target(c) != STORE_MOVE_NONE) {
        end_at_target(c->store);
        return NULL;
    }
    if (was_opened(c)) {
        return NO_SUCH_MOVE;
    }
    if (c->numbers[1] <= c->slots->ended[c->numbers[0]]) {
        return NULL;
    }
    c->slots->ended[c->numbers[0]] = c->numbers[1];
    return changed(c->store);
}

void slots_raise(struct store *store, uint64_t revision, uint64_t token)
{
    if (!STORE_PLANT(STORE_PLANT_MOVE_KEEPS_REVISION)) {
        mutation_raise(store, revision);
    }
    if (!STORE_PLANT(STORE_PLANT_MOVE_KEEPS_TOKEN)) {
        tokens_raise(&store->tokens, token);
    }
}

void slots_abandon(struct store *store)
{
    const enum store_move_stage stage = store->slots->move.stage;

    if (stage == STORE_MOVE_SENDING || stage == STORE_MOVE_FROZEN) {
        abort_move(store);
    } else if (stage == STORE_MOVE_EXPECTED) {
        end_at_target(store);
    }
}

void slots_interrupt(struct store *store)
{
    if (store->slots != NULL && store->slots->move.stage != STORE_MOVE_FROZEN) {
        slots_abandon(store);
    }
}

/* --- The command -------------------------------------------------------------------------------------------------- */

enum needs {
    NEEDS_NOTHING,
    NEEDS_ANY_TABLE,
    NEEDS_RECOVERY, /* any table, and LEVEL_RECOVERY */
    NEEDS_TABLE,    /* a table, in a store that is not recovering */
    NEEDS_SOURCE    /* such a table, and SOURCE EPOCH as the first numbers */
};

static const struct row {
    const char *word;
    int n_arguments; /* the count after the subcommand; if negative, at least -1 - n_arguments */
    unsigned n_numbers;
    enum needs needs;
    const char *(*run)(struct change *c);
} rows[] = {
    {"first", -1, 0, NEEDS_NOTHING, first},
    {"join", -2, 1, NEEDS_NOTHING, join},
    {"only", 0, 0, NEEDS_NOTHING, only},
    {"learn", -1, 0, NEEDS_TABLE, learn},
    {"drop", -2, 1, NEEDS_ANY_TABLE, drop},
    {"begin", 2, 1, NEEDS_TABLE, begin},
    {"walked", 1, 1, NEEDS_TABLE, walked},
    {"freeze", 2, 2, NEEDS_TABLE, freeze},
    {"give", 1, 1, NEEDS_TABLE, give},
    {"abort", 1, 1, NEEDS_TABLE, abort_unless_given},
    {"finish", 1, 1, NEEDS_TABLE, finish},
    {"expect", 5, 2, NEEDS_SOURCE, expect},
    {"ready", -5, 4, NEEDS_SOURCE, ready},
    {"open", 5, 5, NEEDS_SOURCE, open_slots},
    {"cancel", 2, 2, NEEDS_SOURCE, cancel},
    {"fence", 2, 1, NEEDS_RECOVERY, slots_fence},
    {"settle", 6, 5, NEEDS_RECOVERY, slots_resolve_after_loss},
    {"resume", -6, 4, NEEDS_RECOVERY, slots_resume},
};

static const char *run(struct change *c, const struct row *row)
{
    const int n = (int)c->call->argc - 2;

    if (row->n_arguments >= 0 ? n != row->n_arguments : n < -1 - row->n_arguments) {
        return SYNTAX;
    }
    for (unsigned i = 0; i < row->n_numbers; i++) {
        if (!arg_digits(c->call->argv[2 + i], &c->numbers[i])) {
            return SYNTAX;
        }
    }
    if (row->needs != NEEDS_NOTHING && c->slots == NULL) {
        return SLOTS_NOT_SHARDED;
    }
    if (row->needs == NEEDS_RECOVERY && c->call->level < LEVEL_RECOVERY) {
        return "ERR a recovery needs feature level 9: run lockstep upgrade";
    }
    if (row->needs >= NEEDS_TABLE && c->slots->is_recovering) {
        return "TRYAGAIN the shard is being recovered";
    }
    if (row->needs == NEEDS_SOURCE &&
        (!is_other_shard(c->slots, c->numbers[0]) || c->numbers[1] == 0 || c->numbers[1] > SLOTS_EPOCH_MAX)) {
        return SYNTAX;
    }
    handover_end_delta(c->store);
    return row->run(c);
}

void cmd_slots(struct store_call *call)
{
    struct change change = {.call = call, .store = call->store, .slots = call->store->slots};
    const char *error = SYNTAX;

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (arg_is(call->argv[1], rows[i].word)) {
            error = run(&change, &rows[i]);
        }
    }
    if (error != NULL) {
        reply_error(call, "%s", error);
    } else if (change.reply != 0) {
        reply_integer(call, (int64_t)change.reply);
    } else if (!change.has_replied) {
        reply_ok(call);
    }
}

uint64_t growth_slots(struct store_growth *growth, const struct iovec *argv, unsigned argc)
{
    const uint64_t most = UINT64_C(1) << 56; /* sums of bounds must not overflow */
    uint64_t bytes;

    (void)growth;
    if (argc != 7 || !arg_is(argv[1], "expect") || !arg_digits(argv[6], &bytes)) {
        return 0;
    }
    return bytes < most ? bytes : most;
}
