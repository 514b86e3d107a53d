/* Detects prefixes that migrate to another group with their keys (store/conversion.h). KEYS and SCAN read one group
 * after the other, and would miss such keys or list them twice. Uses this node's replicas. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SCATTER_GATHER_PREFIX_MOVES_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SCATTER_GATHER_PREFIX_MOVES_H

#include "cmd/lockstepd/node/node.h"

/* Returns a counter that rises whenever a group hands a prefix over, or opens one. */
unsigned prefix_moves_version(struct node *node);
/* True if a migration leaves some keys visible in no group, or in two. */
bool prefix_moves_are_in_transit(struct node *node);
/* Counts the prefixes that moved to a group that SCAN reads earlier; 0 below the feature level of conversions. */
unsigned prefix_moves_count_backward(struct node *node);

#endif
