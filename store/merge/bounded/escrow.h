/* Inside store/merge/: the shares of a bounded counter (docs/internals/MERGE.md, section Bounded counters). All are
 * versions in the key's head, whose value is the sum of its shares and transfers. These functions change only the cell:
 * their callers store it, and update the body. escrow_plan.h decides what the group gives away. */
#ifndef LOCKSTEP_STORE_MERGE_BOUNDED_ESCROW_H
#define LOCKSTEP_STORE_MERGE_BOUNDED_ESCROW_H

#include "store/merge/state.h"

/* An origin counts as reachable for this long after its last delta was merged. Each group makes a delta a second. */
#define ESCROW_REACH_MS 3000u
/* A demand for units lapses this long after it was written. A refused decrement renews it in the second half. */
#define ESCROW_DEMAND_MS 2000u

/* Returns the error if this group may not add `by` to the counter, else NULL. `head` is empty for an absent or hidden
 * key. Sets `*has_changed` if the head got a new demand for units, which counts as a write. */
const char *escrow_refusal(struct merge *merge, struct cell *head, int64_t by, bool *has_changed);
/* Adds to the group's share. */
void escrow_add(struct merge *merge, struct cell *head, int64_t by);

/* Call after each change of a head with shares, transfers or demands. Drops this group's old demands, and transfers
 * units to other regions; the sum stays the same. Returns true if the head changed, which counts as a write. */
bool escrow_tidy(struct merge *merge, struct cell *head);
/* Takes the units that this group has inherited, and drops those that are written off, which lowers the sum. Returns
 * true if the head changed, which counts as a write. */
bool escrow_inherit(struct merge *merge, struct cell *head);
/* True if escrow_tidy or escrow_inherit would change the head. The sweep checks this for each key. */
bool escrow_needs_tidy(const struct merge *merge, const struct cell *head);
/* True if this group has a demand in the head, which a later sweep may have to drop. */
bool escrow_has_demand(const struct merge *merge, const struct cell *head);
/* Returns the units of retired origins that no live origin can take over. */
uint64_t escrow_frozen(const struct merge *merge, const struct cell *head);

/* Returns a bitmap over `merge->origins` of the origins that take part in rebalancing. */
uint64_t escrow_reachable(const struct merge *merge);

#endif
