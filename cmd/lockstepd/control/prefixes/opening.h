/* The changes that leaders make to the prefixes of their groups automatically (store/prefixes.h):
 *
 *   - a group without prefixes gets its first ones: the first group gives `NAME:` to each other group NAME that is no
 * merge group, and in all others every key belongs to the first group
 *   - a prefix that another group has given to this one is opened, after copying the idempotency records that go with
 * it
 *   - a merge group opens every merge prefix, once it has its origin
 *   - a group that was added takes the first group's options and functions before its first prefix
 *   - the only group of a cluster forgets prefixes, which it has if the cluster was made from a backup of one group. If
 *     only this node has no other group, since it was down when they were added, the prefixes stay
 *
 * Each step is one entry, and is derived from the replicated state alone, so a new leader resumes where the last one
 * stopped. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_OPENING_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_OPENING_H

#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/node/node.h"

struct opening {
    struct node *node;
    unsigned group;
    bool changing; /* a change has been submitted */
    /* The scan for the idempotency records of the prefix that is to be opened next (store/prefixes.h). */
    uint64_t records_of; /* identifies the handover: its revision and the previous owner */
    uint64_t cursor;
    bool found_some; /* this scan found records, so it is repeated until it finds none */
    bool again;      /* continue in the next loop iteration */
};

struct openings {
    /* private */
    struct opening at[GROUPS_MAX];
    uint64_t seen; /* summarizes the state on which the next step depends */
};

void openings_init(struct openings *prefixes, struct node *node);
/* Call at the end of each loop iteration. */
void openings_iteration_end(struct openings *prefixes);
/* Call periodically, to retry a step that has failed. */
void openings_tick(struct openings *prefixes);

#endif
