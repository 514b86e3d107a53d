/* The members of the first group are members of all groups. An operator adds and removes nodes, and changes addresses,
 * in the first group. The leaders of the other groups follow its configuration, of which every node has a copy, with
 * one change at a time. Each group decides by itself which members vote. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_MEMBERSHIP_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_MEMBERSHIP_H

#include "consensus/replica.h"

/* A change that a group lacks. */
struct membership_change {
    enum replica_change_kind kind;
    uint64_t id;
    const char *address; /* for REPLICA_ADD_LEARNER and REPLICA_READDRESS, borrowed from `first` */
};

/* Finds the next change that brings the members of `other` closer to those of `first`. This node's replica of the first
 * group may be stale, so a server that it does not know yet stays. Returns false if no change is needed. Pure. */
bool membership_next(const struct replica_info *first, const struct replica_info *other,
                     struct membership_change *change);
/* True if `other` would have no voter left without server `id`. Voters that have left the first group don't count,
 * since they will leave `other`, too. Pure. */
bool membership_needs(const struct replica_info *first, const struct replica_info *other, uint64_t id);
/* Call it every 100 ms or so, for each group but the first. If this node leads `other`, it makes the next change,
 * unless its copy of the first group is old (group_is_current). Returns REPLICA_OK unless the change has to wait. */
enum replica_status membership_follow(struct replica *first, bool is_current, struct replica *other);

#endif
