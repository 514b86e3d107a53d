/* What KEYS and SCAN need to know of prefixes that change their group with their keys (store/conversion.h). They read
 * one group after the other, and would miss such keys or list them twice. All is by this node's copies of the groups.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_GATHER_GIFTS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_GATHER_GIFTS_H

#include "cmd/lockstepd/node/node.h"

/* Rises whenever a group gives a prefix away or opens one. */
unsigned gifts_version(struct node *node);
/* Are there keys that no group shows at the moment, or that two do? */
bool gifts_are_in_transit(struct node *node);
/* Rises whenever a prefix goes to a group that SCAN reads earlier. 0 below the feature level of conversions. */
unsigned gifts_count_backward(struct node *node);

#endif
