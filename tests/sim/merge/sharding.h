/* The operator of a simulated cluster with merge prefixes and shards: adds the shards, and gives the server's balancer
 * its goals. */
#ifndef LOCKSTEP_TESTS_SIM_MERGE_SHARDING_H
#define LOCKSTEP_TESTS_SIM_MERGE_SHARDING_H

#include "store/slots.h"
#include "tests/sim/merge/merged.h"

/* False: that has failed, which is a violation. */
bool sharding_add_all(struct merged *m);
/* Asks for a random move, a rebalance or a removal, and does not wait for the reply. */
void sharding_ask_any(struct merged *m);
/* The stage of the move in which the region's group of that shard takes part. */
enum store_move_stage sharding_stage(struct merged *m, unsigned shard, unsigned region);
/* Lets time pass until some region has frozen slots, for at most `timeout_us`. Returns that region, or MERGE_REGIONS.
 */
unsigned sharding_await_freeze(struct merged *m, uint64_t timeout_us);
/* For merged_until: no goal and no move is left, and all regions have the same slots. */
bool sharding_is_settled(struct merged *m);
/* Has the shard been removed? */
bool sharding_is_retired(struct merged *m, unsigned shard);
/* Gives a store with the region's keys of all shards, for store_free. */
struct store *sharding_unite(struct merged *m, unsigned region);

#endif
