/* Notices that a node gets no new entries any more, though it answers: it was removed, or is cut off from the others.
 * Commands that follow a cluster through one node would wait there for ever. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STALL_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STALL_H

#include "cmd/lockstep/cluster/view/view.h"

struct stall {
    /* public */
    const char *command; /* named in messages; NULL: none are printed */
    const struct seeds *seeds;
    const char *group; /* that is followed; "": any */
    unsigned timeout_ms;
    uint64_t node; /* id of the last node that stood still, 0: none did. Choose another one if possible */
    /* private */
    bool told;                           /* since something new has arrived */
    uint64_t check_ms;                   /* when to look next; 0: the node has just sent something */
    uint64_t committed[NODE_GROUPS_MAX]; /* in each group, as of the last look */
};

/* The node has sent something new. */
void stall_end(struct stall *stall);
/* Node `id` had nothing new. From time to time this asks all nodes whether there is something. True: go on with another
 * node. The reason was printed. */
bool stall_check(struct stall *stall, uint64_t id, const struct address *address);

#endif
