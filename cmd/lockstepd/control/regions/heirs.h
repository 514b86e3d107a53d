/* Who gets the shares of bounded counters that a retired origin holds (docs/internals/MERGE.md, Bounded counters). Two
 * heirs would each take them, so the first group decides once for the whole cluster, in a setting (store/settings.h):
 *
 *   heir-of-ORIGIN   the heir's origin; 0: the shares are written off
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_HEIRS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_HEIRS_H

#include "cmd/lockstepd/node/node.h"

/* False: nothing is decided, by this node's copies. */
bool heir_find(struct node *node, uint32_t origin, uint32_t *heir);
/* Asks the first group to record the decision, unless it has one. heir_find tells the outcome later. */
void heir_propose(struct node *node, uint32_t origin, uint32_t heir);
/* Now and then: each merge group that this node leads takes over the decisions. */
void heirs_tick(struct node *node);

#endif
