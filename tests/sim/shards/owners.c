#include "tests/sim/shards/owners.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/control/move/move.h"
#include "cmd/lockstepd/control/services.h"
#include "tests/sim/shards/sharded.h"
#include "store/prefixes.h"

static const char *const stage_names[] = {
    [STORE_MOVE_NONE] = "ended",  [STORE_MOVE_SENDING] = "sending", [STORE_MOVE_FROZEN] = "frozen",
    [STORE_MOVE_GIVEN] = "given", [STORE_MOVE_ABORTED] = "aborted", [STORE_MOVE_EXPECTED] = "expected",
    [STORE_MOVE_READY] = "ready",
};

static void changed_cb(void *ctx, const struct store_change *change)
{
    struct owners_shard *shard = ctx;
    struct sharded *s = shard->sharded;
    const struct store *store = shard->store;

    if (change->event == STORE_EVENT_PUBLISH && arg_is(change->name, LISTENERS_CHANNEL)) {
        listeners_published(s, shard->group * s->n_shards + shard->number, change->message);
    }
    if (change->name.iov_len == 0 || change->event == STORE_EVENT_PUBLISH || change->event == STORE_EVENT_FILL) {
        return;
    }
    const unsigned slot = store_key_slot(store, change->name);
    bool is_locked = false;
    for (struct owners_batch *batch = shard->batches; batch != NULL; batch = batch->next) {
        is_locked = is_locked || slot_set_has(&batch->copy.locks, slot);
        batch->must_finish = batch->must_finish || slot_set_has(&batch->copy.locks, slot);
    }
    if (store_is_sharded(store) && store_slot_state(store, slot) != STORE_SLOT_OPEN &&
        !(is_locked && store_slot_state(store, slot) == STORE_SLOT_FROZEN)) {
        sim_world_violation(&s->world, "one owner", "key %.*s: event \"%s\" in shard %u, where its slot is not open",
                            (int)change->name.iov_len, (const char *)change->name.iov_base,
                            store_event_name(change->event), shard->number);
    }
    s->owners.expired += change->event == STORE_EVENT_EXPIRED;
    trail_changed(&s->workload.trail, change->name);
}

static void wrote_cb(void *ctx, const struct iovec *argv, unsigned argc)
{
    struct sharded *s = ((struct owners_shard *)ctx)->sharded;

    trail_executed(&s->workload.trail, argv, argc);
    mix_executed(s, argv, argc);
}

static void follow_slots(const struct owners_shard *shard, const struct store *store)
{
    struct sharded *s = shard->sharded;
    struct owners *owners = &s->owners;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const bool owns = store_slot_state(store, slot) <= STORE_SLOT_FROZEN;
        struct store_slot facts;

        if (owns == (owners->of[shard->group][slot] == shard->number)) {
            continue;
        }
        if (!owns) {
            owners->of[shard->group][slot] = NO_OWNER;
            continue;
        }
        store_slot(store, slot, &facts);
        if (owners->of[shard->group][slot] != NO_OWNER) {
            sim_world_violation(&s->world, "one owner", "shard %u opens slot %u, which shard %u owns", shard->number,
                                slot, owners->of[shard->group][slot]);
        } else if (facts.epoch <= owners->epochs[shard->group][slot]) {
            sim_world_violation(&s->world, "epochs", "shard %u opens slot %u at epoch %" PRIu64 ", after %" PRIu64,
                                shard->number, slot, facts.epoch, owners->epochs[shard->group][slot]);
        }
        owners->of[shard->group][slot] = (uint8_t)shard->number;
        owners->epochs[shard->group][slot] = facts.epoch;
    }
}

/* A target was ready, and is not any more. */
static void follow_arrival(const struct owners_shard *shard, struct store *store)
{
    struct sharded *s = shard->sharded;
    const unsigned i = shard->group * s->n_shards + shard->source;
    const struct owners_shard *source = &s->owners.shards[i];

    if (source->stage == STORE_MOVE_GIVEN && source->epoch == shard->epoch &&
        store_move(sharded_store(s, i))->target == shard->number) {
        s->owners.opened++;
        s->owners.compared += source->leaving.n;
        contents_compare(&source->leaving, store, &s->world);
    }
}

/* Faults abort moves, but only a bug makes the target refuse what it was sent. */
static void check_reason(const struct owners_shard *shard)
{
    static const char *const bugs[] = {"checksums", "malformed", "max-entry-size", "syntax"};
    struct sharded *s = shard->sharded;

    for (unsigned i = 0; i < s->n_nodes && !s->owners.expects_difference; i++) {
        const struct process *process = &s->processes[shard->number * s->n_nodes + i];
        const char *why =
            process->is_up ? mover_stats(process->sessions->services->control->movers[shard->group])->aborted_why : "";
        for (size_t k = 0; k < sizeof bugs / sizeof bugs[0]; k++) {
            if (strstr(why, bugs[k]) != NULL) {
                sim_world_violation(&s->world, "moved keys", "shard %u aborts a move: %s", shard->number, why);
            }
        }
    }
}

static void follow_move(struct owners_shard *shard, struct store *store)
{
    const struct store_move *move = store_move(store);
    struct sharded *s = shard->sharded;

    if (move->stage == shard->stage &&
        (move->stage == STORE_MOVE_NONE || (move->source == shard->source && move->epoch == shard->epoch))) {
        return;
    }
    if (shard->stage == STORE_MOVE_READY) {
        follow_arrival(shard, store);
    } else if (shard->stage == STORE_MOVE_ABORTED) {
        check_reason(shard);
    }
    shard->stage = move->stage;
    if (s->owners.on_stage != NULL) {
        sim_world_after(&s->world, s->owners.on_stage, 0);
    }
    if (move->stage == STORE_MOVE_NONE) {
        sim_world_log(&s->world, "shard %u: move %" PRIu64 " has ended", shard->number, shard->epoch);
        return;
    }
    shard->source = move->source;
    shard->epoch = move->epoch;
    sim_world_log(&s->world, "shard %u: move %" PRIu64 " of %u slots from %u to %u is %s", shard->number, move->epoch,
                  slot_set_count(&move->slots), move->source, move->target, stage_names[move->stage]);
    s->owners.aborted += move->stage == STORE_MOVE_ABORTED;
    if (move->stage == STORE_MOVE_FROZEN) {
        contents_take(&shard->leaving, store, &move->slots);
    }
}

/* The witness reports a prepared batch as one command. The checkers get its writes from here. */
static void follow_effects(struct owners_shard *shard, struct iovec effects)
{
    struct store_entry_reader reader;

    store_entry_reader_init(&reader, effects.iov_base, effects.iov_len);
    while (store_entry_next_command(&reader)) {
        wrote_cb(shard, reader.request.argv, reader.request.argc);
    }
    store_entry_reader_fini(&reader);
    if (shard->stage == STORE_MOVE_FROZEN) {
        contents_take(&shard->leaving, shard->store, &store_move(shard->store)->slots);
    }
}

static void forget_batch(struct owners_batch **at)
{
    struct owners_batch *batch = *at;

    *at = batch->next;
    free(batch->copy.effects.iov_base);
    free(batch);
}

static void forget_batches(struct owners_shard *shard)
{
    while (shard->batches != NULL) {
        forget_batch(&shard->batches);
    }
}

static void report_batch(const struct owners_shard *shard, const char *verb, struct store_batch_id id)
{
    struct sharded *s = shard->sharded;

    sim_world_log(&s->world, "shard %u %s batch %" PRIu64 ".%u of source %u", shard->number, verb, id.term,
                  (unsigned)id.number, store_batch_source(id));
    if (s->owners.on_lock != NULL) {
        sim_world_after(&s->world, s->owners.on_lock, 0);
    }
}

static void follow_finishes(struct owners_shard *shard)
{
    for (struct owners_batch **at = &shard->batches; *at != NULL;) {
        struct owners_batch *batch = *at;
        const struct store_prepared *now = store_prepared_of(shard->store, store_batch_source(batch->copy.id));
        const bool is_held = now != NULL && store_batch_id_compare(now->id, batch->copy.id) == 0;
        if (batch->must_finish && is_held) {
            sim_world_violation(&shard->sharded->world, "locked slots", "shard %u changes a key of a locked slot",
                                shard->number);
        } else if (batch->must_finish) {
            follow_effects(shard, batch->copy.effects);
        }
        batch->must_finish = false;
        if (is_held) {
            at = &batch->next;
        } else {
            report_batch(shard, "finishes", batch->copy.id);
            forget_batch(at);
        }
    }
}

static void follow_prepare(struct owners_shard *shard, const struct store_prepared *prepared)
{
    struct owners_batch **at = &shard->batches;

    for (; *at != NULL; at = &(*at)->next) {
        if (store_batch_id_compare((*at)->copy.id, prepared->id) == 0) {
            return;
        }
        if (slot_set_first_common(&(*at)->copy.locks, &prepared->locks) < KEY_SLOTS) {
            sim_world_violation(&shard->sharded->world, "locked slots", "shard %u locks a slot twice", shard->number);
        }
    }
    *at = apps_alloc(sizeof **at);
    **at = (struct owners_batch){.copy = *prepared};
    (*at)->copy.effects.iov_base =
        memcpy(apps_alloc(prepared->effects.iov_len), prepared->effects.iov_base, prepared->effects.iov_len);
    shard->sharded->owners.prepared++;
    report_batch(shard, "prepares", prepared->id);
}

static void follow_locks(struct owners_shard *shard)
{
    const struct store_prepared *prepared;

    follow_finishes(shard);
    for (unsigned i = 0; (prepared = store_prepared_at(shard->store, i)) != NULL; i++) {
        follow_prepare(shard, prepared);
    }
}

static void settled_cb(void *ctx)
{
    struct owners_shard *shard = ctx;
    struct store *store = shard->store;

    if (!store_is_sharded(store)) {
        return;
    }
    if (store_slots_digest(store) != shard->digest) {
        shard->digest = store_slots_digest(store);
        follow_slots(shard, store);
    }
    follow_locks(shard);
    follow_move(shard, store);
}

void owners_watch(struct sharded *s, unsigned i)
{
    struct owners_shard *shard = &s->owners.shards[i];
    *shard = (struct owners_shard){.sharded = s,
                                   .number = i % s->n_shards,
                                   .group = i / s->n_shards,
                                   .store = sharded_store(s, i),
                                   .observer = {.changed = changed_cb, .ctx = shard}};
    s->clusters[i].witness.hooks = (struct sim_witness_hooks){shard, wrote_cb, settled_cb};
    store_observe(sharded_store(s, i), &shard->observer);
}

void owners_unwatch(struct sharded *s, unsigned i)
{
    store_unobserve(sharded_store(s, i), &s->owners.shards[i].observer);
    contents_fini(&s->owners.shards[i].leaving);
    forget_batches(&s->owners.shards[i]);
}

void owners_lose(struct sharded *s, unsigned i)
{
    uint8_t *owners = s->owners.of[i / s->n_shards];

    s->owners.shards[i].stage = STORE_MOVE_NONE;
    forget_batches(&s->owners.shards[i]);
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        owners[slot] = owners[slot] == i % s->n_shards ? NO_OWNER : owners[slot];
    }
}

void owners_init(struct sharded *s)
{
    for (unsigned i = 0; i < s->n_clusters; i++) {
        owners_watch(s, i);
    }
}

void owners_fini(struct sharded *s)
{
    for (unsigned i = 0; i < s->n_clusters; i++) {
        owners_unwatch(s, i);
    }
}

static bool has_prefixes_of(const struct store *store, const struct store *first)
{
    struct store_prefix a, b;
    unsigned i = 0;

    for (; store_prefix_at(store, i, &a); i++) {
        if (!store_prefix_at(first, i, &b) || a.state != b.state || !arg_equal(a.prefix, b.prefix) ||
            !arg_equal(a.group, b.group)) {
            return false;
        }
    }
    return !store_prefix_at(first, i, &b);
}

bool owners_is_retired(const struct sharded *s, unsigned i)
{
    return s->op.removed != 0 && (admins_facts(s).retired >> i % s->n_shards & 1) != 0;
}

void owners_check(struct sharded *s)
{
    for (unsigned slot = 0; slot < s->n_groups * KEY_SLOTS; slot++) {
        if (s->owners.of[slot / KEY_SLOTS][slot % KEY_SLOTS] == NO_OWNER) {
            sim_world_violation(&s->world, "one owner", "no shard owns slot %u", slot);
        }
    }
    for (unsigned i = 0; i < s->n_clusters; i++) {
        const struct store *store = sharded_store(s, i);
        const struct store *first = sharded_store(s, i - i % s->n_shards);
        if (store_is_sharded(first) && !has_prefixes_of(store, first)) {
            sim_world_violation(&s->world, "prefixes", "shard %u has other prefixes than the first", i % s->n_shards);
        }
        const bool is_retired = owners_is_retired(s, i);
        for (unsigned slot = 0; slot < KEY_SLOTS && store_is_sharded(store); slot++) {
            struct store_slot facts;
            store_slot(store, slot, &facts);
            if (is_retired && (facts.state == STORE_SLOT_OPEN || facts.state == STORE_SLOT_FROZEN)) {
                sim_world_violation(&s->world, "one owner", "shard %u is retired, but owns slot %u", i, slot);
            }
            if (s->owners.of[i / s->n_shards][slot] != i % s->n_shards && facts.keys > 0 && !is_retired) {
                sim_world_violation(&s->world, "leftovers", "shard %u has %" PRIu64 " keys of slot %u, which is away",
                                    i, facts.keys, slot);
            }
        }
    }
}
