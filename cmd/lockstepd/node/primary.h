/* Chooses the node that Sentinel, CLUSTER, ROLE, INFO and HELLO report to Redis clients as the primary. Every node
 * accepts every command, so this is only advice: it saves the client a hop. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_PRIMARY_H
#define LOCKSTEP_LOCKSTEPD_NODE_PRIMARY_H

#include "cmd/lockstepd/node/members.h"

/* During an election, a query for the primary waits this long for the result. Many clients ask only once, or seldom,
 * and would stay with the dead leader. It is below the shortest usual timeout of clients, 1 s. */
#define PRIMARY_WAIT_MS_MAX 900u

enum primary_state {
    PRIMARY_UP,       /* the group's leader is known, and linked to this node */
    PRIMARY_ELECTING, /* there is no such leader, and requests wait for a new one */
    PRIMARY_LOST      /* this node is partitioned, or the group has no majority */
};
enum primary_state primary_state_of(struct group *group);

/* Returns the group whose leader CLUSTER, ROLE and INFO name. That is the merge group of this node's region, which
 * serves its clients without any other region, or else the first group. */
struct group *primary_group(struct node *node);
/* Like members_get_in, for primary_group. For a merge group it lists only the members in this node's region, since the
 * others would send a client to their own primary. */
unsigned primary_members(struct node *node, struct replica_info *info, struct member members[REPLICA_SERVERS_MAX]);
/* Returns the primary among primary_members, or zeros if this node knows no members. */
struct member primary_member(struct node *node);
/* True if this node knows the leader of primary_group. */
bool primary_is_known(struct node *node);

/* A view of this node's region, or of the whole cluster if it has no regions. */
struct primary_view {
    struct group *group; /* the region's merge group, else a group with its home there, else the first group */
    enum primary_state state;
    uint64_t term;
    struct member members[REPLICA_SERVERS_MAX]; /* the region's members; if there are any, one is `primary` */
    unsigned n;
};
/* Fills in the view. Its primary is the group's leader, or during an election the last one. If that node is in another
 * region, the primary is the first linked member of this region. */
void primary_view_take(struct node *node, struct primary_view *view);
/* Returns the view's primary, or NULL if this node knows no members. */
const struct member *primary_of(const struct primary_view *view);

/* True if the view has a primary and includes this node. */
bool primary_view_has_self(const struct primary_view *view);

/* True if this node calls itself `master`. Every node with `standalone yes` does (but see node/replica_readers.h), and
 * so does the node that CLUSTER or its own Sentinel port names, since clients check that. */
bool primary_is_self(struct node *node);

#endif
