/* Inside the shards: notices that this node's shard was started from an old copy of its data, or from none. It would
 * serve slots that it has given away, so it stays outside.
 *
 * Other shards only tell of what was acknowledged. If this node's copy lacks such a fact, it may merely lag. So all
 * facts are kept, and compared only when the copy has everything that was acknowledged before the last one was told.
 * What it lacks then is lost. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_ROLLBACK_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_ROLLBACK_H

#include <stdbool.h>
#include <stdint.h>

#include "store/slots.h"

struct shards;
struct shard_list;

/* Starts as zeros. */
struct rollback {
    /* public, read only */
    bool is_proven;
    /* private */
    uint64_t told_us;        /* of the newest fact; 0: all have been compared */
    bool has_list;           /* a further shard has a list of shards */
    struct slot_set claimed; /* of other shards, at the directory's epochs */
};

/* A further shard has a list of shards. */
void rollback_hear_list(struct shards *shards);
/* A node of the first shard was sent a list, which may name a recovered shard in its place. */
void rollback_hear_successor(struct shards *shards, const struct shard_list *list);
/* Gossip says that another shard has this run of slots at this epoch. The directory has learned it. */
void rollback_hear_owner(struct shards *shards, unsigned first, unsigned end, uint64_t epoch);
/* The directory has another epoch for the slots. That may come from a refusal, which proves nothing. */
void rollback_forget_owner(struct shards *shards, unsigned first, unsigned end);
/* In any group of the node. */
bool rollback_is_proven(const struct shards *shards);
void rollback_tick(struct shards *shards);

#endif
