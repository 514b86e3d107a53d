/* Gossip can't show that a node's list of shards is current. A node that must know asks the first shard's leader for
 * the version of the list, after a read barrier. The functions take the first group's object. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_LIST_CHECK_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_LIST_CHECK_H

#include "cmd/lockstepd/node/shards/calls.h"

/* The lease: a node that saw its shard not being removed can rely on the shard not being retired for this long. */
#define LIST_LEASE_MS 4000u

struct list_check {
    /* private */
    struct shard_service service;
    bool is_calling;
    uint64_t asked_us, retry_us;
    uint64_t version; /* the list's version in the last reply, or UINT64_MAX if there is no reply */
    uint64_t current_us;
};

void list_check_init(struct shards *shards);
/* Returns the latest instant (group_now_us) up to which this node's list is known to have every change, or 0. Asks the
 * first shard if that is more than `age_us` ago. The modules' `changed` follows the reply. */
uint64_t list_check_poll(struct shards *shards, uint64_t age_us);
/* Returns the instant at which this node's lease ends, never 0. Call it at each tick, so that it renews the lease. */
uint64_t list_check_lease(struct shards *shards);

#endif
