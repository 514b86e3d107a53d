/* Carries out a recovery in a store. recovery_plan.c decides who gets each slot. */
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
enum { ARG_OWNERS = 6, ARG_COMMITTED, ARG_MARKS }; /* argument positions of the subcommand `resume` */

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

void store_recovery_table(struct store *store, unsigned shard, const struct together *together)
{
    if (store->slots == NULL) {
        struct slots *table = slots_new(shard);
        table->together = *together;
        for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
            table->epochs[slot] = shard == 0 && store->revision > 0;
        }
        slots_attach_counted(store, table);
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
    slots_attach_counted(store, slots);
    for (unsigned i = 0; i < of->slots->prepared.n_marks; i++) {
        (void)prepared_mark(store, &of->slots->prepared.marks[i]);
    }
    for (unsigned i = 0; i < of->slots->prepared.n_held; i++) {
        const struct held_batch *held = of->slots->prepared.held[i];
        if (!held->flushes) { /* a flush would remove the added keys */
            prepared_add_copy(store, &held->batch, store_prepared_time_ms(&held->batch));
        }
    }
    prepared_refresh(store);
}

/* --- The commands ------------------------------------------------------------------------------------------------- */

/* Writes the part of a report that only a store with one-shot batches has. Returns the end of that part. */
static uint8_t *report_one_shots(uint8_t *to, const struct prepared *p)
{
    uint8_t *at = to + SLOTS_REPORT_ONE_SHOTS_HEAD_BYTES;
    uint32_t n_held = 0;

    if (!prepared_has_one_shots(p)) {
        return to;
    }
    for (unsigned i = 0; i < p->n_held; i++) {
        if (store_batch_source(p->held[i]->batch.id) != 0) {
            memcpy(at, &p->held[i]->batch.id, sizeof(struct store_batch_id));
            at += sizeof(struct store_batch_id);
            n_held++;
        }
    }
    (void)entry_store32(entry_store32(entry_store64(to, SLOTS_REPORT_ONE_SHOTS), n_held), p->n_marks);
    memcpy(at, p->marks, p->n_marks * sizeof *p->marks);
    return at + p->n_marks * sizeof *p->marks;
}

static void reply_report(struct change *c)
{
    const struct store *store = c->store;
    const struct prepared *p = &c->slots->prepared;
    uint8_t *report = must_malloc(SLOTS_REPORT_ONE_SHOTS_HEAD_BYTES + p->n_held * sizeof(struct store_batch_id) +
                                  sizeof p->marks + SLOTS_REPORT_HEAD_BYTES + SLOTS_BYTES_MAX);
    uint8_t *head = report_one_shots(report, p), *table = head + SLOTS_REPORT_HEAD_BYTES;

    uint8_t *at = entry_store64(entry_store64(head, store->revision), store->tokens.last);
    memcpy(entry_store64(at, store->time_ms), &p->ids, sizeof p->ids);
    reply_bulk(c->call, (struct iovec){report, (size_t)(table - report) + slots_encode(table, c->slots)});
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

static bool loses_locked_slot(const struct slots *slots, const struct store_prepared *batch, const struct slots *table)
{
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (slot_set_has(&batch->locks, slot) && slots->owners[slot] == slots->shard &&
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
    const struct store_prepared *batch;

    if (c->call->argc > ARG_COMMITTED && c->call->argv[ARG_COMMITTED].iov_len > 0) {
        memcpy(ids->committed, c->call->argv[ARG_COMMITTED].iov_base, sizeof ids->committed);
    }
    if (c->call->argc > ARG_COMMITTED) {
        ids->era = STORE_PLANT(STORE_PLANT_RECOVERY_KEEPS_ERA) ? ids->era : c->numbers[EPOCH];
        prepared_refresh(c->store);
    }
    for (unsigned i = 0; (batch = store_prepared_at(c->store, i)) != NULL;) {
        if (loses_locked_slot(c->slots, batch, table)) {
            prepared_end(c->store, store_batch_source(batch->id), false);
        } else {
            i++;
        }
    }
}

/* Adds the batch marks that the restored copy may lack, and ends this shard's prepared one-shot batches, since their
 * coordinators may be gone by now. */
static void resume_one_shots(struct change *c)
{
    const struct iovec marks = c->call->argc > ARG_MARKS ? c->call->argv[ARG_MARKS] : (struct iovec){0};
    struct store_sources commits = {{false}};
    struct store_batch_mark mark;

    for (size_t at = 0; at < marks.iov_len; at += sizeof mark) {
        memcpy(&mark, (const uint8_t *)marks.iov_base + at, sizeof mark);
        if (mark.shard == c->slots->shard) {
            commits.has[store_batch_source(mark.id)] = true;
        } else if (prepared_mark(c->store, &mark)) {
            prepared_refresh(c->store);
        }
    }
    for (unsigned source = 1; source < STORE_BATCH_SOURCES; source++) {
        if (store_prepared_of(c->store, source) != NULL) {
            prepared_end(c->store, source, commits.has[source]);
        }
    }
}

static bool has_valid_ids(const struct change *c)
{
    const unsigned argc = c->call->argc;
    const size_t len = argc > ARG_COMMITTED ? c->call->argv[ARG_COMMITTED].iov_len : 0;

    if (argc == ARG_MARKS + 1) {
        return (len == 0 || len == sizeof c->slots->prepared.ids.committed) &&
               c->call->argv[ARG_MARKS].iov_len % sizeof(struct store_batch_mark) == 0;
    }
    return argc == ARG_COMMITTED || (argc == ARG_COMMITTED + 1 && len == sizeof c->slots->prepared.ids.committed);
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
    struct slots *table =
        has_valid_ids(c) && !slots->prepared.is_finishing ? slots_decode(owners.iov_base, owners.iov_len) : NULL;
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
    (void)end_round(c, true);
    resume_one_shots(c);
    return NULL;
}
