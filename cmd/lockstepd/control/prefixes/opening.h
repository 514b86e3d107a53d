/* What leaders do about the prefixes of their groups by themselves (store/prefixes.h):
 *
 *   - a group without prefixes gets its first ones: the first group gives `NAME:` to each other group NAME that is no
 * merge group, and in all others every key belongs to the first group
 *   - a prefix that another group has given to this one is opened, after the receipts of IDMP were taken that go with
 * it
 *   - a merge group opens every merge prefix, once it has its origin
 *   - a group that was added takes the first group's options and functions before its first prefix
 *   - the only group of a cluster forgets prefixes, which it has if the cluster was made from a backup of one group. If
 *     only this node has no other group, since it was down when they were added, the prefixes stay
 *
 * Each step is one entry, and is found from the content alone. So whoever leads goes on where the last leader ended.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_OPENING_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_OPENING_H

#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/node/node.h"

struct opening {
    struct node *node;
    unsigned group;
    bool changing; /* a change has been submitted */
    /* The search for receipts that go with the prefix that is to be opened next (store/prefixes.h). */
    uint64_t receipts_of; /* the gift: the revision with which it was given away, and the giver */
    uint64_t cursor;
    bool found_some; /* since the search began: it begins again, until it finds none */
    bool again;      /* go on in the next turn */
};

struct openings {
    /* private */
    struct opening at[GROUPS_MAX];
    uint64_t seen; /* of what the next step depends on */
};

void openings_init(struct openings *prefixes, struct node *node);
/* At the end of each loop turn. */
void openings_turn_end(struct openings *prefixes);
/* Now and then: look again, should a step have failed. */
void openings_tick(struct openings *prefixes);

#endif
