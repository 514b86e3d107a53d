/* While its nodes were down, a secondary shard may have been recovered elsewhere, under another uuid. So after a start
 * its node serves nobody until a confirmed node, of any shard, shows that its list still has this shard. The chain
 * begins at the first shard, whose log holds the list, or at an operator's command. The functions take the object of
 * any group. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_CONFIRMATION_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_CONFIRMATION_H

#include <stdbool.h>

#define CONFIRMATION_ADVICE                                                                                            \
    "Start the first shard, or repair the network. If you are sure that this shard was not recovered elsewhere, run "  \
    "`lockstep shard confirm` with --addr of one of its nodes"

struct shards;

/* Starts as zeros. */
struct shard_confirmation {
    /* private */
    bool is_given; /* once set, it stays set until this process ends */
    unsigned ticks_awaited;
};

void confirmation_give(struct shards *shards);
/* True if this node is confirmed, and so confirms the other shards in its list. */
bool confirmation_is_passed_on(const struct shards *shards);
/* True if this node is in a listed secondary shard, and is not confirmed yet. */
bool confirmation_is_awaited(const struct shards *shards);
/* True if the confirmation has been awaited for longer than a start usually takes. */
bool confirmation_is_overdue(const struct shards *shards);
/* Call it at the end of each loop iteration, and `confirmation_tick` every 100 ms or so. */
void confirmation_follow(struct shards *shards);
void confirmation_tick(struct shards *shards);

#endif
