/* Storing, applying and discarding a prepared batch, and the ids of batches. */
#include "store/prepared/state.h"

#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/entry/allocate.h"
#include "store/entry/format.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/plant.h"
#include "store/slots/table.h"

int store_batch_id_compare(struct store_batch_id a, struct store_batch_id b)
{
    if (a.era != b.era) {
        return a.era < b.era ? -1 : 1;
    }
    if (a.term != b.term) {
        return a.term < b.term ? -1 : 1;
    }
    return (a.number > b.number) - (a.number < b.number);
}

static void held_free(struct held_batch *held)
{
    free(held->batch.effects.iov_base);
    prepared_forget_parked(held);
    free(held);
}

void prepared_fini(struct prepared *prepared)
{
    for (unsigned i = 0; i < prepared->n_held; i++) {
        held_free(prepared->held[i]);
    }
}

/* The position of the source's batch, or n_held if there is none. */
static unsigned find_held(const struct prepared *p, unsigned source)
{
    unsigned i = 0;

    while (i < p->n_held && store_batch_source(p->held[i]->batch.id) != source) {
        i++;
    }
    return i;
}

/* The position of the mark, or n_marks if there is none. */
static unsigned find_mark(const struct prepared *p, unsigned source, unsigned shard)
{
    unsigned i = 0;

    while (i < p->n_marks && (store_batch_source(p->marks[i].id) != source || p->marks[i].shard != shard)) {
        i++;
    }
    return i;
}

bool prepared_has_one_shots(const struct prepared *p)
{
    return p->n_marks > 0 || p->n_held > (find_held(p, 0) < p->n_held ? 1 : 0);
}

/* True if the batch contains a flush. A flush locks all slots, so only such batches are searched. */
static bool has_flush(const struct store_prepared *batch)
{
    struct store_entry_reader reader;
    bool has = false;

    if (batch->locks.words[0] != UINT64_MAX) {
        return false;
    }
    store_entry_reader_init(&reader, batch->effects.iov_base, batch->effects.iov_len);
    while (!has && store_entry_next_command(&reader)) {
        has = slots_command_flushes(reader.request.command);
    }
    if (reader.no_memory) {
        memory_exhausted(batch->effects.iov_len);
    }
    store_entry_reader_fini(&reader);
    return has;
}

static uint64_t digest_of(const struct store_prepared *batch, uint64_t seed)
{
    const uint64_t digest = XXH3_64bits_withSeed(&batch->locks, sizeof batch->locks, seed + batch->growth);

    return XXH3_64bits_withSeed(batch->effects.iov_base, batch->effects.iov_len, digest);
}

void prepared_refresh(struct store *store)
{
    static const struct batch_ids none;
    struct prepared *p = &store->slots->prepared;
    const struct store_prepared *interactive = store_prepared_of(store, 0);
    uint64_t digest = XXH3_64bits(&p->ids, sizeof p->ids);

    digest = interactive != NULL ? digest_of(interactive, digest) : digest;
    digest += p->n_marks > 0 ? XXH3_64bits(p->marks, p->n_marks * sizeof *p->marks) : 0;
    p->growth = 0;
    p->flushes = false;
    for (unsigned i = 0; i < p->n_held; i++) {
        digest += p->held[i]->digest;
        p->growth += p->held[i]->batch.growth;
        p->flushes = p->flushes || p->held[i]->flushes;
    }
    p->digest = p->n_held + p->n_marks > 0 || memcmp(&p->ids, &none, sizeof none) != 0 ? digest | 1 : 0;
    slots_refresh_batches(store);
}

static bool is_older(const struct store_prepared *a, const struct store_prepared *b)
{
    const uint64_t a_ms = store_prepared_time_ms(a), b_ms = store_prepared_time_ms(b);

    return a_ms != b_ms ? a_ms < b_ms : store_batch_source(a->id) < store_batch_source(b->id);
}

void prepared_add(struct store *store, const struct store_prepared *batch)
{
    struct prepared *p = &store->slots->prepared;
    struct held_batch *held = must_malloc(sizeof *held);
    unsigned at = p->n_held;

    assert(find_held(p, store_batch_source(batch->id)) == p->n_held);
    *held = (struct held_batch){.batch = *batch, .flushes = has_flush(batch)};
    if (store_batch_source(batch->id) == 0) {
        p->ids.last = batch->id;
    } else {
        held->digest = digest_of(batch, XXH3_64bits(&batch->id, sizeof batch->id));
    }
    for (; at > 0 && is_older(batch, &p->held[at - 1]->batch); at--) {
        p->held[at] = p->held[at - 1];
    }
    p->held[at] = held;
    p->n_held++;
    slot_set_add_all(&p->locks, &batch->locks);
}

void prepared_add_copy(struct store *store, const struct store_prepared *batch, uint64_t time_ms)
{
    struct store_prepared copy = *batch;

    copy.effects.iov_base =
        memcpy(must_swappable_malloc(copy.effects.iov_len), batch->effects.iov_base, copy.effects.iov_len);
    store_entry_set_time(copy.effects.iov_base, time_ms);
    prepared_add(store, &copy);
}

bool prepared_mark(struct store *store, const struct store_batch_mark *mark)
{
    struct prepared *p = &store->slots->prepared;
    const unsigned own = store->slots->shard, at = find_mark(p, store_batch_source(mark->id), mark->shard);

    if (store_batch_source(mark->id) == 0 || mark->shard >= STORE_SHARDS_MAX || mark->is_doubted > 1 ||
        (store_batch_coordinator(mark->id) == own) == (mark->shard == own)) {
        return false;
    }
    assert(at < STORE_BATCH_MARKS_MAX);
    p->marks[at] = *mark;
    p->n_marks += at == p->n_marks;
    return true;
}

/* The locked keys are as the speculation saw them, so at its time the effects give the same results again. */
static void apply_effects(struct store *store, const struct store_prepared *batch)
{
    struct prepared *p = &store->slots->prepared;
    const uint64_t now_ms = store->time_ms;

    if (!STORE_PLANT(STORE_PLANT_FINISH_OWN_TIME)) {
        store->time_ms = store_prepared_time_ms(batch);
    }
    store->running.origin_ms = 0;
    p->is_finishing = true;
    entry_apply_records(store, batch->effects.iov_base);
    p->is_finishing = false;
    store->time_ms = now_ms;
    store->running.origin_ms = 0;
}

void prepared_end(struct store *store, unsigned source, bool commits)
{
    struct prepared *p = &store->slots->prepared;
    const unsigned at = find_held(p, source);

    assert(at < p->n_held);
    struct held_batch *held = p->held[at];
    prepared_unpark(store, held);
    if (commits) {
        apply_effects(store, &held->batch);
        slots_renew_checksum(store);
    }
    if (commits && !prepared_mark(store, &(struct store_batch_mark){held->batch.id, store->slots->shard, 0})) {
        p->ids.committed[store->slots->shard] = held->batch.id;
    }
    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        p->locks.words[i] &= ~held->batch.locks.words[i];
    }
    p->n_held--;
    for (unsigned i = at; i < p->n_held; i++) {
        p->held[i] = p->held[i + 1];
    }
    held_free(held);
    prepared_refresh(store);
}

void store_prepared_resolve(struct store *store, unsigned source, bool commits)
{
    const struct store_prepared *batch = store_prepared_of(store, source);

    if (batch != NULL) {
        store->running.level = entry_header_load(batch->effects.iov_base).level;
        store->running.has_mismatch = false;
        prepared_end(store, source, commits && !STORE_PLANT(STORE_PLANT_RESTORE_IGNORES_LOCK));
        if (store->merge != NULL) {
            merge_record_end(store);
            merge_entry_end(store);
        }
    }
}

void store_prepared_resolve_all(struct store *store, const struct store_sources *commits)
{
    for (const struct store_prepared *batch; (batch = store_prepared(store)) != NULL;) {
        store_prepared_resolve(store, store_batch_source(batch->id), commits->has[store_batch_source(batch->id)]);
    }
}

/* --- What the owner may ask --------------------------------------------------------------------------------------- */

const struct store_prepared *store_prepared_at(const struct store *store, unsigned i)
{
    return store->slots != NULL && i < store->slots->prepared.n_held ? &store->slots->prepared.held[i]->batch : NULL;
}

const struct store_prepared *store_prepared(const struct store *store)
{
    return store_prepared_at(store, 0);
}

const struct store_prepared *store_prepared_of(const struct store *store, unsigned source)
{
    return store->slots != NULL ? store_prepared_at(store, find_held(&store->slots->prepared, source)) : NULL;
}

uint64_t store_prepared_time_ms(const struct store_prepared *batch)
{
    return store_entry_time_ms(batch->effects.iov_base, batch->effects.iov_len);
}

uint64_t store_prepared_growth(const struct store *store)
{
    return store->slots != NULL ? store->slots->prepared.growth : 0;
}

/* The ids of a lane begin again if a new shard gets the number of a removed one, so they need not rise. */
bool store_may_prepare(const struct store *store, struct store_batch_id id)
{
    const struct slots *slots = store->slots;
    const unsigned source = store_batch_source(id);

    if (slots == NULL || slots->is_recovering || store_prepared_of(store, source) != NULL) {
        return false;
    }
    if (source != 0) {
        return store_batch_coordinator(id) != slots->shard &&
               (store_batch_id_compare(id, store_committed(store, source, slots->shard).id) != 0 ||
                STORE_PLANT(STORE_PLANT_BATCH_ID_REUSED));
    }
    return store_batch_id_compare(id, slots->prepared.ids.last) > 0 || STORE_PLANT(STORE_PLANT_BATCH_ID_REUSED);
}

uint64_t store_batch_era(const struct store *store)
{
    return store->slots != NULL ? store->slots->prepared.ids.era : 0;
}

uint64_t store_one_shot_era(const struct store *store)
{
    uint64_t era = store_batch_era(store);

    for (unsigned i = 0; store->slots != NULL && i < STORE_SHARDS_MAX; i++) {
        era = store->slots->opened[i] > era ? store->slots->opened[i] : era;
    }
    return era;
}

struct store_batch_mark store_committed(const struct store *store, unsigned source, unsigned shard)
{
    const struct prepared *p = store->slots != NULL ? &store->slots->prepared : NULL;

    assert(shard < STORE_SHARDS_MAX);
    if (p != NULL && source == 0) {
        const struct store_batch_id id = p->ids.committed[shard];
        return (struct store_batch_mark){id, shard,
                                         id.term != 0 && store_batch_id_compare(id, p->ids.committed[0]) <= 0};
    }
    const unsigned at = p != NULL ? find_mark(p, source, shard) : 0;
    return p != NULL && at < p->n_marks ? p->marks[at] : (struct store_batch_mark){.shard = shard};
}

const struct store_batch_mark *store_batch_marks(const struct store *store, unsigned *n)
{
    *n = store->slots != NULL ? store->slots->prepared.n_marks : 0;
    return store->slots != NULL ? store->slots->prepared.marks : NULL;
}
