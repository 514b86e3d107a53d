/* `lockstep init --shards`: founds a cluster from nodes that wait in the pool, and has it take its further shards.
 * After an interruption, the same command goes on. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_POOL_INIT_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_POOL_INIT_H

#include "cmd/lockstep/options.h"

struct pool_init {
    const struct seeds *hosts; /* the first node of each host */
    uint32_t n_shards, wait_s, timeout_ms;
    /* Founds the cluster of these initial members, as `lockstep init` does without a pool. Returns an exit code. */
    int (*found)(void *ctx, const struct seeds *founders);
    void *ctx;
    struct seeds members; /* the result: nodes of the cluster */
};

/* Returns an exit code: EXIT_PARTLY if the cluster already exists and is in use, which the caller reports. */
int pool_init_run(struct pool_init *init);
/* Runs `lockstep init --shards --if-new` for `lockstep dev` (init.c). On failure, prints why and returns false. */
bool init_pool_if_new(const struct seeds *hosts, unsigned n_shards);

#endif
