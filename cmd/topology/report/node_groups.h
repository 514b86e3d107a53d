/* The Raft groups of a cluster with regions, as one node sees them: part of the reply of LOCKSTEP STATUS. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_NODE_GROUPS_H
#define LOCKSTEP_TOPOLOGY_REPORT_NODE_GROUPS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "cmd/topology/report/node_damage.h"
#include "consensus/health/health.h"
#include "consensus/members/history_id.h"

#define NODE_GROUPS_MAX 16u
#define NODE_GROUP_MEMBERS_MAX 15u
#define NODE_GROUP_NAME_MAX 17u   /* the size of a group's or region's name, with the NUL */
#define NODE_GROUP_UUID_BYTES 33u /* 32 digits and a NUL */

struct node_group {
    char name[NODE_GROUP_NAME_MAX];
    char home[NODE_GROUP_NAME_MAX]; /* the home region */
    char role[16];                  /* this node's role: leader, follower, learner, candidate, loading, retired ... */
    bool survives_region;           /* the group survives the loss of a region, not only of a node */
    bool reads_everywhere;          /* every region answers linearizable reads from memory */
    bool is_sharded;                /* the node's copy has a table of slots */
    bool change_pending;
    /* A leader reports "reached" if voters and leader are placed as the settings say, or else the next step. */
    char move[16];
    char move_waits[160];  /* why that step has to wait, or "" if it need not */
    uint64_t leader, term; /* `leader` is 0 if none is known */
    uint64_t commit, applied, last;
    enum health health; /* HEALTH_UNKNOWN if an older version does not report it */
    uint64_t feature_level;
    uint64_t election_timeout_ms;        /* 0 if an older version does not report it */
    uint64_t election_timeout_next_ms;   /* the value that a pending change will set; else the current one */
    char cluster[NODE_GROUP_UUID_BYTES]; /* uuid of the group */
    struct history_id history;
    enum replica_repair_state repair;
    uint64_t age_ms; /* an upper bound of the age of this node's copy, or UINT64_MAX if unknown */
    struct group_member {
        uint64_t id;
        char region[NODE_GROUP_NAME_MAX];
        bool voter;
        unsigned copy;   /* the number of the member's copy, as far as the answering node knows; 0 if unknown */
        uint64_t rtt_us; /* the leader's shortest recent round trip to this member, or 0 if unknown */
        bool heard;      /* the answering node leads, and has had recent contact with this member */
        bool restarting; /* the member has announced a restart, and has not connected since */
    } members[NODE_GROUP_MEMBERS_MAX];
    unsigned n_members;
    unsigned copy;      /* the number of the answering node's copy of the group: 1, 2, ... */
    uint64_t last_term; /* the term of the entry `last` */
    uint64_t time_ms;   /* cluster time of this node's copy */
    /* The group that replaces this one, which was lost. */
    struct group_successor {
        char uuid[NODE_GROUP_UUID_BYTES]; /* the new group's uuid, or "" if the node knows of no loss */
        char home[NODE_GROUP_NAME_MAX];
        uint64_t source;      /* the node whose copy the new group starts from, or 0 if undecided */
        bool is_agreed;       /* all other groups have recorded the successor */
        bool runs;            /* the other nodes may follow the new group */
        uint64_t generations; /* the number of new groups since the node's copy; 0 from older versions */
    } successor;
};

/* Reads the groups from `array`, which may be NULL if there are none. Returns false if it is malformed. */
bool node_groups_read(const json_t *array, struct node_group groups[NODE_GROUPS_MAX], unsigned *n);
bool node_group_is_loading(const struct node_group *group);
/* Returns member `id` of the group, or NULL if there is no such member or `group` is NULL. */
const struct group_member *node_group_member(const struct node_group *group, uint64_t id);
/* Returns the region of node `id`, or "" if it has none. */
const char *node_group_region(const struct node_group *group, uint64_t id);

#endif
