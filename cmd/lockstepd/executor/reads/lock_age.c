#include "cmd/lockstepd/executor/reads/lock_age.h"

#include "cmd/lockstepd/executor/internal.h"

/* While `prepare` is being applied, replica_fresh_us does not cover it yet, and so is a time before the vote. A batch
 * that arrives in a snapshot keeps the time of an earlier batch of its source, which errs on the safe side. */
void lock_age_update(struct executor *ex)
{
    struct lock_ages *ages = &ex->local_reads.lock_ages;
    const struct store_prepared *batch;

    for (unsigned i = 0; (batch = store_prepared_at(ex->config.store, i)) != NULL; i++) {
        struct lock_age *age = &ages->of_source[store_batch_source(batch->id)];
        if (store_batch_id_compare(batch->id, age->id) != 0) {
            age->id = batch->id;
            age->number = ++ages->n;
            age->fresh_us = executor_applying(ex) != 0 ? replica_fresh_us(ex->replica) : age->fresh_us;
        }
    }
}

/* Returns the age of the batch's locks, or NULL if `batch` is NULL or its entry is still being applied. */
static const struct lock_age *age_of(const struct executor *ex, const struct store_prepared *batch)
{
    const struct lock_age *age =
        batch != NULL ? &ex->local_reads.lock_ages.of_source[store_batch_source(batch->id)] : NULL;

    return age != NULL && store_batch_id_compare(batch->id, age->id) == 0 ? age : NULL;
}

const struct lock_age *lock_age_get(const struct executor *ex)
{
    return age_of(ex, store_prepared(ex->config.store));
}

bool lock_age_exceeds(const struct executor *ex, const struct store_request *read, uint64_t max_us)
{
    const struct store *store = ex->config.store;
    const struct store_prepared *batch;
    bool exceeds = false;

    for (unsigned i = 0; max_us != 0 && !exceeds && (batch = store_prepared_at(store, i)) != NULL; i++) {
        const struct lock_age *age = age_of(ex, batch);
        exceeds = age != NULL && (age->fresh_us == 0 || exec_now_us(ex) - age->fresh_us > max_us) &&
                  store_request_meets_slots(store, read, &batch->locks);
    }
    return exceeds;
}
