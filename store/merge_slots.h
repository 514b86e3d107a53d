/* Merge groups with a table of slots (docs/internals/MERGE_MOVES.md). Each region moves its own replica of a slot, by
 * the commands of store/slots.h and two additions:
 *
 *   lockstep.slots walked EPOCH                              at the source: it waits only for the other regions
 *   lockstep.slots ready SOURCE EPOCH BATCHES CHECKSUM STATE at the target, with the frozen source's store_merge_state
 *
 * Called from the stores' thread, at any time unless a comment says otherwise. */
#ifndef LOCKSTEP_STORE_MERGE_SLOTS_H
#define LOCKSTEP_STORE_MERGE_SLOTS_H

#include "store/merge.h"
#include "store/slots.h"

/* True if both groups serve the same slots of one shard. Only then can their version vectors be compared. */
bool store_merge_same_slots(const struct store *a, const struct store *b);
/* True while slots have their own version vector after a move, until the group has compared with all regions. */
bool store_merge_has_slot_contexts(const struct store *store);
/* Serializes the version vector, contexts and origins; empty if the store does not merge. Call it between entries; the
 * result is borrowed until the next one. */
struct iovec store_merge_state(const struct store *store);

/* The progress of another region in a move of slots that this region is making. */
enum store_peer_move {
    STORE_PEER_UNAWARE, /* it has not begun the move, or has aborted it */
    STORE_PEER_WALKING,
    STORE_PEER_WALKED,
    STORE_PEER_GONE /* it no longer serves all of the slots here */
};
/* `peer` is a copy of that region's group in the source shard. */
enum store_peer_move store_peer_move(const struct store *peer, const struct store_move *move);

#endif
