/* Decides which origin gets the shares of bounded counters that a retired origin holds (docs/internals/MERGE.md). Two
 * recipients would each take them, so the first group decides once for the cluster, in a setting (store/settings.h):
 *
 *   heir-of-ORIGIN   the recipient's origin; 0: the shares are written off
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_SHARE_RECIPIENT_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_SHARE_RECIPIENT_H

#include "cmd/lockstepd/node/node.h"

/* Finds the recipient of the shares of `origin`. Returns false if this node's replicas have no decision yet. */
bool share_recipient_find(struct node *node, uint32_t origin, uint32_t *heir);
/* Asks the first group to record the decision, unless it has one. share_recipient_find shows the outcome later. */
void share_recipient_propose(struct node *node, uint32_t origin, uint32_t heir);
/* Call periodically: each merge group that this node leads copies the decisions into its own log. */
void share_recipient_tick(struct node *node);

#endif
