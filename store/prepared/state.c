/* Storing, applying and discarding a prepared batch, and the ids of batches. */
#include "store/prepared/state.h"

#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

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

void prepared_fini(struct prepared *prepared)
{
    free(prepared->batch.effects.iov_base);
    prepared_forget_parked(prepared);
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

void prepared_refresh(struct store *store)
{
    static const struct batch_ids none;
    struct prepared *p = &store->slots->prepared;
    uint64_t digest = XXH3_64bits(&p->ids, sizeof p->ids);

    if (prepared_has_batch(p)) {
        digest = XXH3_64bits_withSeed(&p->batch.locks, sizeof p->batch.locks, digest + p->batch.growth);
        digest = XXH3_64bits_withSeed(p->batch.effects.iov_base, p->batch.effects.iov_len, digest);
    }
    p->digest = prepared_has_batch(p) || memcmp(&p->ids, &none, sizeof none) != 0 ? digest | 1 : 0;
    p->flushes = has_flush(&p->batch);
    slots_refresh_batches(store);
}

void prepared_set_batch(struct store *store, const struct store_prepared *batch)
{
    struct prepared *p = &store->slots->prepared;
    void *effects = malloc(batch->effects.iov_len);

    assert(!prepared_has_batch(p));
    if (effects == NULL) {
        memory_exhausted(batch->effects.iov_len);
    }
    p->batch = *batch;
    p->batch.effects.iov_base = memcpy(effects, batch->effects.iov_base, batch->effects.iov_len);
    p->ids.last = batch->id;
}

/* The locked keys are as the speculation saw them, so at its time the effects give the same results again. */
static void apply_effects(struct store *store, struct prepared *p)
{
    const uint64_t now_ms = store->time_ms;

    if (!STORE_PLANT(STORE_PLANT_FINISH_OWN_TIME)) {
        store->time_ms = store_entry_time_ms(p->batch.effects.iov_base, p->batch.effects.iov_len);
    }
    p->is_finishing = true;
    entry_apply_records(store, p->batch.effects.iov_base);
    p->is_finishing = false;
    store->time_ms = now_ms;
    store->origin_ms = 0;
}

void prepared_end(struct store *store, bool commits)
{
    struct prepared *p = &store->slots->prepared;

    assert(prepared_has_batch(p));
    prepared_unpark(store);
    if (commits) {
        apply_effects(store, p);
        p->ids.committed[store->slots->shard] = p->batch.id;
        slots_renew_checksum(store);
    }
    free(p->batch.effects.iov_base);
    p->batch = (struct store_prepared){.growth = 0};
    prepared_refresh(store);
}

void store_prepared_resolve(struct store *store, bool commits)
{
    if (store_prepared(store) != NULL) {
        store->level = entry_header_load(store_prepared(store)->effects.iov_base).level;
        store->has_mismatch = false;
        prepared_end(store, commits && !STORE_PLANT(STORE_PLANT_RESTORE_IGNORES_LOCK));
        if (store->merge != NULL) {
            merge_record_end(store);
            merge_entry_end(store);
        }
    }
}

const struct store_prepared *store_prepared(const struct store *store)
{
    return store->slots != NULL && prepared_has_batch(&store->slots->prepared) ? &store->slots->prepared.batch : NULL;
}

bool store_may_prepare(const struct store *store, struct store_batch_id id)
{
    const struct slots *slots = store->slots;

    return slots != NULL && !slots->is_recovering && !prepared_has_batch(&slots->prepared) &&
           (store_batch_id_compare(id, slots->prepared.ids.last) > 0 || STORE_PLANT(STORE_PLANT_BATCH_ID_REUSED));
}

uint64_t store_batch_era(const struct store *store)
{
    return store->slots != NULL ? store->slots->prepared.ids.era : 0;
}

struct store_batch_id store_committed(const struct store *store, unsigned shard)
{
    assert(shard < STORE_SHARDS_MAX);
    return store->slots != NULL ? store->slots->prepared.ids.committed[shard] : (struct store_batch_id){0};
}

bool store_commit_is_doubted(const struct store *store, unsigned shard)
{
    const struct store_batch_id id = store_committed(store, shard);

    return id.term != 0 && store_batch_id_compare(id, store_committed(store, 0)) <= 0;
}
