/* Which group's feed has the changes under a prefix, and whether a client's position in it is valid. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_SOURCE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_SOURCE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct group;
struct node;

/* True if some keys of the prefix belong to another group, which counts its own revisions. */
bool source_is_divided(struct node *node, const struct group *group, struct iovec prefix);
/* Returns the revision at which the prefix came to the group. Earlier changes are in its former group's feed. */
uint64_t source_came_at(struct group *group, struct iovec prefix);
/* True if the replica may lag after a start: it may not know yet that there is a feed, or who has the prefix. */
bool source_is_loading(struct group *group);
/* True if the position is from before the cluster was restored from a backup. `end` is the newest revision here. */
bool source_is_older(struct group *group, uint64_t place, uint64_t end);

#endif
