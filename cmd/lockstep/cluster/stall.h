/* Detects that a node still answers but gets no new entries, because it was removed or is partitioned from the others.
 * Commands that follow a cluster through one node would otherwise wait there for ever. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STALL_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STALL_H

#include "cmd/lockstep/cluster/view/view.h"

struct stall {
    /* public */
    const char *command; /* named in messages; NULL: none are printed */
    const struct seeds *seeds;
    const char *group; /* the group that is followed; "": any */
    unsigned timeout_ms;
    uint64_t node; /* the last node that stalled, which the caller should avoid; 0: none did */
    /* private */
    bool told;                           /* the stall was reported, and nothing new has arrived since */
    uint64_t check_ms;                   /* when to poll next; 0: the node has just sent something */
    uint64_t committed[NODE_GROUPS_MAX]; /* commit index of each group at the last poll */
};

/* Call when the node has sent something new. */
void stall_end(struct stall *stall);
/* Call when node `id` had nothing new. Periodically asks all nodes whether they have newer entries. Returns true, after
 * printing the reason, if the caller should continue with another node. */
bool stall_check(struct stall *stall, uint64_t id, const struct address *address);

#endif
