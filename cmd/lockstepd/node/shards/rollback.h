/* Detects that this node's shard was started from an old copy of its data, or from none. The shard would serve slots
 * that it has migrated away, so it stays outside the cluster.
 *
 * Other shards report only acknowledged changes. If this node's replica lacks a reported change, it may merely lag. So
 * all reports are kept, and compared only when the copy has everything that was acknowledged before the last report
 * arrived. What it lacks then is lost. */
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
    uint64_t told_us;        /* when the newest report arrived, or 0 if all reports have been compared */
    bool has_list;           /* a secondary shard has reported a list of shards */
    struct slot_set claimed; /* the slots that other shards claim, at the directory's epochs */
};

/* Record that a secondary shard has reported a list of shards. */
void rollback_note_list(struct shards *shards);
/* In the first shard: check a received list, which may name a recovered shard as the replacement of this one. */
void rollback_note_successor(struct shards *shards, const struct shard_list *list);
/* Record gossip that another shard owns this range of slots at this epoch. The directory has learned it already. */
void rollback_note_owner(struct shards *shards, unsigned first, unsigned end, uint64_t epoch);
/* Call it when the directory has another epoch for the slots. That may come from a refusal, which proves nothing. */
void rollback_forget_owner(struct shards *shards, unsigned first, unsigned end);
/* True if a rollback was detected in any group of the node. */
bool rollback_is_proven(const struct shards *shards);
void rollback_tick(struct shards *shards);

#endif
