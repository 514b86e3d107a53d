#include "cmd/lockstepd/executor/reads/lock_age.h"

#include "cmd/lockstepd/executor/internal.h"

/* While `prepare` is being applied, replica_fresh_us does not cover it yet, and so is a time before the vote. A batch
 * that arrives in a snapshot keeps the time of an earlier batch, which errs on the safe side. */
void lock_age_update(struct executor *ex)
{
    struct lock_age *age = &ex->local_reads.lock_age;
    const struct store_prepared *batch = store_prepared(ex->config.store);

    if (batch == NULL || store_batch_id_compare(batch->id, age->id) == 0) {
        return;
    }
    age->id = batch->id;
    age->number++;
    if (executor_applying(ex) != 0) {
        age->fresh_us = replica_fresh_us(ex->replica);
    }
}

const struct lock_age *lock_age_get(const struct executor *ex)
{
    const struct lock_age *age = &ex->local_reads.lock_age;
    const struct store_prepared *batch = store_prepared(ex->config.store);

    return batch != NULL && store_batch_id_compare(batch->id, age->id) == 0 ? age : NULL;
}

bool lock_age_exceeds(const struct executor *ex, const struct store_request *read, uint64_t max_us)
{
    const struct lock_age *age = max_us != 0 ? lock_age_get(ex) : NULL;

    return age != NULL && (age->fresh_us == 0 || exec_now_us(ex) - age->fresh_us > max_us) &&
           store_request_meets_lock(ex->config.store, read);
}
