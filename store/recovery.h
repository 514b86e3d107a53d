/* The slots of a shard that restarts from a copy of any age, or from none (docs/internals/SHARDS.md, section Recovery).
 * Such a store is *recovering*: the slots whose keys it has in full are ready, all others are away, and it takes part
 * in no move. Three commands end that. BALLOT names one attempt.
 *
 *   lockstep.slots fence BALLOT LOST       at all shards, first at the recovering one. LOST lists the shards that
 *                                          recover, as 0,2. Aborts an undecided move with them. Replies a report
 *   lockstep.slots settle BALLOT EPOCH REVISION TOKEN MOVE SLOTS
 *                                          at all others. Raises the three counters. Unless MOVE is 0, it ends that
 *                                          given or ready move, and the shard owns SLOTS of it at EPOCH
 *   lockstep.slots resume BALLOT EPOCH REVISION TOKEN OWNERS [COMMITTED [MARKS]]
 *                                          replaces the table, and opens the shard's slots. A coordinator gets the ids
 *                                          of committed batches, and EPOCH as its era (store/prepared.h)
 *
 * The last two are refused after a fence with another ballot. */
#ifndef LOCKSTEP_STORE_RECOVERY_H
#define LOCKSTEP_STORE_RECOVERY_H

#include "store/slots.h"
#include "store/together.h"

/* The version of a shard's copy of users, options and functions. The first shard uses it only while it recovers. */
#define STORE_SHARED_VERSION_SETTING "shared-version"

/* May be called for any store, sharded or not. */
bool store_is_recovering(const struct store *store);

/* Start recovery, bypassing the log: call this before the new group exists. The store is of this shard, or has no slot
 * table. A store of shard 0 without a table counts as having the keys of all slots, unless its revision is 0. */
void store_recovery_begin(struct store *store, unsigned shard);
/* Call before store_recovery_begin if the cluster has `together` prefixes: adds a missing slot table with them. */
void store_recovery_table(struct store *store, unsigned shard, const struct together *together);
/* Makes `store` recover in the place of the recovering `of`. `store` must have no slot table, and must have taken the
 * keys of the ready slots of `of`, and those of `added` from copies of other shards (store/division.h). */
void store_recovery_widen(struct store *store, const struct store *of, const struct slot_set *added);

/* Decides from the reports of all shards who owns each slot. */
struct store_recovery_plan;

struct store_recovery_round {
    uint64_t ballot;
    unsigned shard;        /* the recovering shard that is to resume */
    uint64_t listed, lost; /* a bit for each shard of the cluster, and for each that recovers */
};
/* Returns a plan that the caller frees with free(), or NULL if out of memory. */
struct store_recovery_plan *store_recovery_plan_new(const struct store_recovery_round *round);
/* Takes a shard's reply to `fence`. Returns false if it is malformed, or contradicts `lost`. */
bool store_recovery_plan_add_report(struct store_recovery_plan *verdict, unsigned shard, struct iovec report);

struct store_recovery_summary {
    unsigned kept, empty; /* slots that the shard will own: with the keys of its copy, and without keys */
    unsigned left;        /* slots of its copy that other shards own */
};
/* Decides the slots' owners. Call it once, after all reports have been added. */
struct store_recovery_summary store_recovery_plan_decide(struct store_recovery_plan *verdict);

#define STORE_RECOVERY_PLAN_ARGS 9u
/* Builds `settle` for another shard or `resume` for this one, and returns argc. argv is valid until the next call. */
unsigned store_recovery_plan_command(struct store_recovery_plan *verdict, unsigned shard,
                                     struct iovec argv[STORE_RECOVERY_PLAN_ARGS]);

#endif
