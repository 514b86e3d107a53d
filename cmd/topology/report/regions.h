/* A cluster with regions, as operators see it: which nodes of a region are up, where the voters of each group stand,
 * and what happens if a region is lost. Pure functions of what the nodes have answered. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_REGIONS_H
#define LOCKSTEP_TOPOLOGY_REPORT_REGIONS_H

#include "cmd/topology/report/view.h"

#define REGIONS_MAX NODE_GROUP_MEMBERS_MAX
#define REGION_AGE_UNKNOWN UINT64_MAX

struct region {
    char name[NODE_GROUP_NAME_MAX];
    unsigned nodes, up;
    const char *read_modes; /* prefix-read-modes of a node that is up, borrowed from the view; "" if none */
};

struct region_group {
    const struct node_group *state; /* the report of the best-informed node, borrowed from the view */
    uint64_t leader;                /* 0 if the group has no leader */
    unsigned voters[REGIONS_MAX];   /* the number of voters in each region */
    uint64_t age_ms[REGIONS_MAX];   /* the age of the oldest copy in each region, among nodes that are up */
    const struct node_merge *merge; /* a merge group's borrowed report from its region; NULL if no node answers */
    uint64_t outdated;              /* a node that still has an earlier, ended merge group of this name, or 0 */
    uint64_t lacking;               /* a node that answers but has no group of this name, or 0 */
    unsigned n_voters;
    bool is_served; /* most voters answer, and have a copy */
};

struct regions {
    char shard[NODE_SHARD_BYTES]; /* the shard's name, as in the view */
    struct region list[REGIONS_MAX];
    unsigned n;                                /* the number of regions; 0 if the cluster has none */
    uint64_t rtt_us[REGIONS_MAX][REGIONS_MAX]; /* the round trips between regions that leaders measure, or 0 */
    struct region_group groups[NODE_GROUPS_MAX];
    unsigned n_groups;
};

/* Derives `regions` from `view`, which is borrowed for as long as `regions` is used. */
void regions_of(const struct cluster_view *view, struct regions *regions);
/* Returns the group of this name, or NULL if there is none. */
const struct region_group *regions_group(const struct regions *regions, const char *name);
/* Returns the address of the group's leader, or NULL if it has none. */
const struct address *regions_leader(const struct cluster_view *view, const struct region_group *group);
/* True if the node answers and has a copy of the group. A node that can't use or repair the files of its copy has
 * none. */
bool regions_has_copy(const struct cluster_view *view, const char *group, uint64_t node);
/* Returns a node that answers but can't use its copy of a group that has a leader, or 0 if there is none. */
uint64_t regions_placeholder_node(const struct cluster_view *view, const struct region_group *group);
/* True if most of the voters that `state` names answer, and have a copy. */
bool regions_is_served(const struct cluster_view *view, const struct node_group *state);
/* Like regions_is_served, for the group of this name and uuid, by any node's copy of it. */
bool regions_is_served_as(const struct cluster_view *view, const char *group, const char *uuid);
/* Returns the leader of any group that is in contact with node `id`, or 0 if no leader is. */
uint64_t regions_leader_in_contact(const struct cluster_view *view, uint64_t id);
/* A set of nodes. */
struct node_set {
    uint64_t ids[NODE_STATUS_MEMBERS_MAX];
    unsigned n;
};
bool node_set_has(const struct node_set *up, uint64_t id);
void node_set_add(struct node_set *set, uint64_t id);
/* Replaces the set with the nodes that answer. */
void node_set_note(struct node_set *up, const struct cluster_view *view);
/* True if the node that reported `said` has caught up with the group, so that the next node may restart. */
bool regions_is_fresh(const struct node_group *said);
/* Returns the index of the region with this name, or regions->n if there is none. */
unsigned regions_find(const struct regions *regions, const char *name);

/* True if the region has no merge group although the cluster has some. Its clients then can't use merge prefixes. */
bool regions_lacks_merge_group(const struct regions *regions, const struct region *region);

/* Returns the region that takes over if region `lost` is gone, or regions->n if the others have no majority. */
unsigned regions_failover_target(const struct regions *regions, const struct region_group *group, unsigned lost);
/* The two regions of a group's voters that are farthest from each other, and the shortest election timeout that they
 * allow. The timeout is 0 if it is unknown. */
struct region_span {
    unsigned a, b;
    uint64_t timeout_ms;
};
struct region_span regions_span(const struct regions *regions, const struct region_group *group);
/* regions_warn writes a warning about a group that tells the operator what to do, or "" if all is well. */
#define REGION_WARNING_MAX 400u
void regions_warn(const struct regions *regions, const struct region_group *group, char text[REGION_WARNING_MAX]);

#endif
