/* What a store does in a recovery. recovery_plan.c has the decision. */
#include "store/entry/allocate.h"
#include "store/recovery.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/entry/format.h"
#include "store/keyspace/keys.h"
#include "store/merge/slots/handover.h"
#include "store/plant.h"
#include "store/slots/change.h"

#define GOAL_SETTING "balance-goal"

enum { BALLOT, EPOCH, REVISION, TOKEN, MOVE };
enum { ARG_OWNERS = 6, ARG_COMMITTED }; /* argument positions of the subcommand `resume` */

bool store_is_recovering(const struct store *store)
{
    return store->slots != NULL && store->slots->is_recovering;
}

/* --- Before the group exists -------------------------------------------------------------------------------------- */

/* Sets the version of the state that all shards share to this store's revision. Versions are revisions of the first
 * shard, so newer copies in other shards have higher ones. If the settings are full, any copy counts as newer. */
static void date_shared_state(struct store *store)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRIu64, store->revision);
    const struct store_setting version = {.name = arg_of(STORE_SHARED_VERSION_SETTING),
                                          .value = arg_of(text),
                                          .type = STORE_SETTING_NUMBER,
                                          .revision = ++store->revision};
    settings_remove(&store->settings, version.name);
    if (store->settings.bytes + setting_bytes(&version) <= STORE_SETTINGS_BYTES_MAX) {
        settings_put(&store->settings, &version);
    }
}

/* With regions, only the first group has users and options, and the keys without a prefix. */
static bool is_first_group(const struct store *store)
{
    struct store_prefix rest;

    return !prefixes_find(&store->prefixes, arg_of(""), &rest) || rest.state != STORE_PREFIX_AWAY;
}

static void attach(struct store *store, struct slots *slots)
{
    slots->is_counting = true;
    slots_count_rest(store, slots);
    slots_attach(store, slots);
}

void store_recovery_table(struct store *store, unsigned shard, const struct together *together)
{
    if (store->slots == NULL) {
        struct slots *table = slots_new(shard);
        table->together = *together;
        for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
            table->epochs[slot] = shard == 0 && store->revision > 0;
        }
        attach(store, table);
    }
}

void store_recovery_begin(struct store *store, unsigned shard)
{
    store_recovery_table(store, shard, store_together(store));
    struct slots *slots = store->slots;
    assert(slots != NULL && slots->shard == shard);
    slots_count_rest(store, slots);
    if (shard == 0 && !slots->is_recovering && is_first_group(store)) {
        date_shared_state(store);
        settings_remove(&store->settings, arg_of(GOAL_SETTING)); /* the goal may have been reached, and undone since */
    }
    if (slots->move.stage == STORE_MOVE_FROZEN) {
        slots->move.stage = STORE_MOVE_SENDING; /* a freeze would time out, but the slots may have been given */
    } else if (slots->move.stage == STORE_MOVE_EXPECTED || slots->move.stage == STORE_MOVE_ABORTED) {
        slots->move = (struct store_move){.stage = STORE_MOVE_NONE};
    }
    slots->is_recovering = true;
    slots->ballot = 0;
    slots_refresh(store);
}

void store_recovery_widen(struct store *store, const struct store *of, const struct slot_set *added)
{
    assert(store->slots == NULL);
    assert(store_is_recovering(of));
    struct slots *slots = slots_new(of->slots->shard);

    memcpy(slots, of->slots, offsetof(struct slots, states));
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (slot_set_has(added, slot)) {
            slots->owners[slot] = (uint8_t)slots->shard;
            slots->epochs[slot] = 1; /* the lowest epoch, so that any other shard's claim wins */
        }
    }
    slots->prepared.ids = of->slots->prepared.ids;
    attach(store, slots);
    if (store_prepared(of) != NULL && !of->slots->prepared.flushes) { /* a flush would remove the added keys */
        prepared_set_batch(store, store_prepared(of));
    }
    prepared_refresh(store);
}

/* --- The commands ------------------------------------------------------------------------------------------------- */

static void reply_report(struct change *c)
{
    const struct store *store = c->store;
    uint8_t *report = must_malloc(SLOTS_REPORT_HEAD_BYTES + SLOTS_BYTES_MAX);

    uint8_t *at = entry_store64(entry_store64(report, store->revision), store->tokens.last);
    memcpy(entry_store64(at, store->time_ms), &c->slots->prepared.ids, sizeof c->slots->prepared.ids);
    at = report + SLOTS_REPORT_HEAD_BYTES;
    reply_bulk(c->call, (struct iovec){report, SLOTS_REPORT_HEAD_BYTES + slots_encode(at, c->slots)});
    c->has_replied = true;
    free(report);
}

const char *slots_fence(struct change *c)
{
    struct slot_set lost;

    if (c->numbers[BALLOT] == 0 || !slot_set_parse(&lost, c->call->argv[3])) {
        return SYNTAX;
    }
    if (!c->slots->is_recovering && slot_set_has(&lost, slots_partner(c->slots))) {
        slots_abandon(c->store);
    }
    c->slots->ballot = c->numbers[BALLOT];
    slots_commit(c->store);
    reply_report(c);
    return NULL;
}

static const char *check_round(const struct change *c)
{
    if (c->numbers[BALLOT] == 0 || c->numbers[EPOCH] == 0 || c->numbers[EPOCH] > SLOTS_EPOCH_MAX ||
        c->numbers[REVISION] > SLOTS_REVISION_MAX || c->numbers[TOKEN] > SLOTS_TOKEN_MAX) {
        return SYNTAX;
    }
    return c->numbers[BALLOT] == c->slots->ballot ? NULL : "TRYAGAIN a later attempt to recover has fenced the shard";
}

/* Ends a round of recovery. Every shard stores the raised epoch, revision and token. So if a shard is lost again and
 * restarts from the same copy, its counters still exceed these. */
static const char *end_round(struct change *c, bool opens)
{
    struct slots *slots = c->slots;

    if (!slots->is_recovering && slots->begun < c->numbers[EPOCH]) {
        slots->begun = c->numbers[EPOCH];
    }
    slots->ballot = 0;
    slots_raise(c->store, c->numbers[REVISION], c->numbers[TOKEN]);
    slots_commit(c->store);
    if (opens) {
        removals_add_all(&c->store->removals, c->store->revision); /* the lost shard's removals are unknown */
        slots_unpark(c->store);
    }
    return NULL;
}

const char *slots_resolve_after_loss(struct change *c)
{
    struct slots *slots = c->slots;
    const struct store_move *move = &slots->move;
    struct slot_set taken;
    const char *error = slot_set_parse(&taken, c->call->argv[7]) ? check_round(c) : SYNTAX;

    if (error != NULL || c->numbers[MOVE] == 0) {
        return error != NULL ? error : end_round(c, false);
    }
    if (slots->is_recovering || move->epoch != c->numbers[MOVE] || !slots_move_is_complete(slots)) {
        return NO_SUCH_MOVE;
    }
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (slot_set_has(&taken, slot) && slot_set_has(&move->slots, slot)) {
            slots->owners[slot] = (uint8_t)slots->shard;
            slots->epochs[slot] = c->numbers[EPOCH];
        }
    }
    if (move->stage == STORE_MOVE_READY && slots->ended[move->source] < move->epoch) {
        slots->ended[move->source] = move->epoch;
    }
    slots->move = (struct store_move){.stage = STORE_MOVE_NONE};
    return end_round(c, slot_set_count(&taken) > 0);
}

static bool loses_locked_slot(const struct slots *slots, const struct slots *table)
{
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (slot_set_has(&slots->prepared.batch.locks, slot) && slots->owners[slot] == slots->shard &&
            table->owners[slot] != slots->shard) {
            return true;
        }
    }
    return false;
}

/* The coordinator's new era is above all ids, so the participants end their batches as usual. A participant whose
 * locked slot has moved had finished its batch before that: the batch is lost with the later writes. */
static void resume_batches(struct change *c, const struct slots *table)
{
    struct batch_ids *ids = &c->slots->prepared.ids;

    if (c->call->argc > ARG_COMMITTED) {
        memcpy(ids->committed, c->call->argv[ARG_COMMITTED].iov_base, sizeof ids->committed);
        ids->era = STORE_PLANT(STORE_PLANT_RECOVERY_KEEPS_ERA) ? ids->era : c->numbers[EPOCH];
        prepared_refresh(c->store);
    } else if (loses_locked_slot(c->slots, table) && !c->slots->prepared.is_finishing) {
        prepared_end(c->store, false);
    }
}

static bool has_valid_ids(const struct change *c)
{
    return c->call->argc == ARG_COMMITTED ||
           (c->call->argc == ARG_COMMITTED + 1 &&
            c->call->argv[ARG_COMMITTED].iov_len == sizeof c->slots->prepared.ids.committed);
}

static const char *take_empty_slots(struct change *c, const struct slots *table)
{
    struct slot_set empty = {{0}};

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (table->owners[slot] == c->slots->shard && !slots_has_all_keys(c->slots, slot)) {
            slot_set_add(&empty, slot);
        }
    }
    return handover_empty(c->store, &empty);
}

const char *slots_resume(struct change *c)
{
    struct slots *slots = c->slots;
    const struct iovec owners = c->call->argv[ARG_OWNERS];
    const char *error = slots->is_recovering ? check_round(c) : "ERR the shard does not recover";

    if (error != NULL) {
        return error;
    }
    if (slots->leftover_keys > 0) {
        return "TRYAGAIN keys of incomplete slots are still being dropped";
    }
    struct slots *table = has_valid_ids(c) ? slots_decode(owners.iov_base, owners.iov_len) : NULL;
    error = table != NULL ? take_empty_slots(c, table) : SYNTAX;
    if (error != NULL) {
        slots_free(table);
        return error;
    }
    resume_batches(c, table);
    memcpy(slots->owners, table->owners, sizeof slots->owners);
    memcpy(slots->epochs, table->epochs, sizeof slots->epochs);
    slots_free(table);
    slots->move = (struct store_move){.stage = STORE_MOVE_NONE};
    slots->is_recovering = false;
    return end_round(c, true);
}
