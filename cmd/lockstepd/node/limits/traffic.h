/* How much of the nodes' free memory the entries on their way may take. Each leader decides on its own, so each gets an
 * equal share of what the smallest voter has free. A write that is larger than a share goes alone,
 * and its copies are swapped where they don't fit (swap.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_TRAFFIC_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_TRAFFIC_H

#include <stdbool.h>
#include <stdint.h>

/* Entries on their way can count on this part of a member's bound. */
#define TRAFFIC_PART 4u
/* A follower has an entry in the link's buffer or the data, in the log's tail, and in the log's buffer. One entry at a
 * time has one more copy. */
#define TRAFFIC_COPIES 4u

struct account;
struct node;

/* Returns the memory up to which a node takes entries that it can't swap, or 0 if there is no bound. The rest is for
 * what a cgroup counts beside the process, such as the kernel's tables. */
uint64_t traffic_ceiling(const struct account *account);
/* Returns what the copies of the largest entries of all groups take together. */
uint64_t traffic_bytes_max(unsigned n_groups);
/* Sets the bounds of the node's account and windows. The amounts are what the data leaves free in this node, and in
 * the smallest other voter; INT64_MAX if there is no bound. Without `all_swap`, some voter would need to
 * swap and can't, so the size of writes is bounded, too. */
void traffic_limit(struct node *node, uint64_t own_free, uint64_t smaller_free, bool all_swap);

#endif
