/* Callbacks for the memory checks that store_speculation.memory_left does not cover: the reserve above the limit, and
 * the share of idempotency records. The host checks a request within one shard before the speculation. For a request
 * across shards (store/cross.h), each shard must check its own memory, so the store calls these. Loop thread only. */
#ifndef LOCKSTEP_STORE_CROSS_ADMISSION_H
#define LOCKSTEP_STORE_CROSS_ADMISSION_H

#include "store/script.h"

struct store_cross_admission {
    /* Called at the coordinator. True if the request may use the reserve above the memory limit. */
    bool (*is_for_reserve)(void *ctx, const struct store_request *request);
    /* Called at a key's shard for a request that may use the reserve. True if the speculation may grow to `bytes`. */
    bool (*reserve_fits)(void *ctx, uint64_t bytes);
    /* Called at the shard of a new, lasting idempotency record. Returns an error if memory is short, else NULL. */
    const char *(*refuse_record)(void *ctx, unsigned database, bool is_transaction, bool is_for_reserve);
};

/* The callbacks get store_script_host.ctx. Borrows `admission` for the life of `scripts`. */
void store_scripts_set_admission(struct store_scripts *scripts, const struct store_cross_admission *admission);

#endif
