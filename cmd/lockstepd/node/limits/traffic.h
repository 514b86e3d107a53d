/* How much of the nodes' free memory the entries on their way may take. Each leader decides on its own, so each gets an
 * equal share of what the smallest voter has free. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_TRAFFIC_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_TRAFFIC_H

#include <stdint.h>

struct node;

/* Sets the bounds of the node's account and windows. The arguments are what the data leaves free in this node, and in
 * the smallest voter that is smaller; INT64_MAX if there is no bound. */
void traffic_limit(struct node *node, uint64_t own_free, uint64_t smaller_free);

#endif
