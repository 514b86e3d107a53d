/* Two stores outside the cluster that apply each committed entry once, and look at the replies. Nodes render only the
 * replies that somebody waits for, so these stores check what nodes can't:
 *
 * - Replies are the same in a store that has applied the whole log, and in one that was loaded from a snapshot.
 * - Listening to replies does not change the dataset.
 * - Simple commands take as many revisions as their replies say.
 *
 * Owns both stores. Knows nothing of nodes. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_WITNESS_H
#define LOCKSTEP_TESTS_SIM_SIM_WITNESS_H

#include "tests/sim/sim_check.h"
#include "tests/sim/sim_reply.h"

/* For those who watch `store`. All or none. */
struct sim_witness_hooks {
    void *ctx;
    /* A command has changed something. The store must not be read yet. */
    void (*wrote)(void *ctx, const struct iovec *argv, unsigned argc);
    /* A request or an entry has ended. The store may be read. */
    void (*settled)(void *ctx);
};

struct sim_witness {
    /* public, read only */
    struct store *store; /* has everything that any node has applied */
    /* public */
    struct sim_witness_hooks hooks;
    /* private */
    struct sim_world *world;
    struct store_config config;
    struct store *copy;
    uint64_t index, entries;
    struct store *applying;
    struct sim_reply reply;
    uint64_t replies; /* hash of those of the entry so far */
    uint64_t
        revision; /* before the command that is being executed, plus one for each overdue key that it has removed */
    struct store_observer observer;
};

void sim_witness_init(struct sim_witness *witness, struct sim_world *world, uint64_t hash_seed);
void sim_witness_fini(struct sim_witness *witness);
/* A node has applied the entry `data`, and found `applied`. */
void sim_witness_apply(struct sim_witness *witness, const struct sim_applied *applied, const void *data);

#endif
