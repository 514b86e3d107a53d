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
#define NODE_GROUP_NAME_MAX 17u   /* of a group or region, with the NUL */
#define NODE_GROUP_UUID_BYTES 33u /* 32 digits and a NUL */

struct node_group {
    char name[NODE_GROUP_NAME_MAX];
    char home[NODE_GROUP_NAME_MAX]; /* region */
    char role[16];                  /* of this node: leader, follower, learner, candidate, loading, retired ... */
    bool survives_region;           /* the group survives the loss of a region, not only of a node */
    bool reads_everywhere;          /* every region answers linearizable reads from memory */
    bool is_sharded;                /* the node's copy has a table of slots */
    bool change_pending;
    char move[16]; /* leader: "reached" if voters and leader are where the settings want them; else the next step */
    char move_waits[160];  /* why that step has to wait; "": it does not */
    uint64_t leader, term; /* leader 0: none known */
    uint64_t commit, applied, last;
    enum health health; /* HEALTH_UNKNOWN: an older version */
    uint64_t feature_level;
    uint64_t election_timeout_ms;        /* 0: an older version, which does not say */
    uint64_t election_timeout_next_ms;   /* the value that a pending change will set; else the current one */
    char cluster[NODE_GROUP_UUID_BYTES]; /* uuid of the group */
    struct history_id history;
    enum replica_repair_state repair;
    uint64_t age_ms; /* of this node's copy, at most; UINT64_MAX: not known */
    struct group_member {
        uint64_t id;
        char region[NODE_GROUP_NAME_MAX];
        bool voter;
        unsigned copy;   /* of the group on that node, as far as the answering node knows; 0: not known */
        uint64_t rtt_us; /* leader: the shortest round trip to this member of late; 0: not known */
        bool heard;      /* leader: it has had recent contact with this member */
        bool restarting; /* it has announced a restart, and has not connected since */
    } members[NODE_GROUP_MEMBERS_MAX];
    unsigned n_members;
    unsigned copy;      /* of the group on the answering node: 1, 2, ... */
    uint64_t last_term; /* of the entry `last` */
    uint64_t time_ms;   /* cluster time of this node's copy */
    /* The group that replaces this one, which was lost. */
    struct group_successor {
        char uuid[NODE_GROUP_UUID_BYTES]; /* "": the group was not lost, as far as the node knows */
        char home[NODE_GROUP_NAME_MAX];
        uint64_t source;      /* the node with whose copy the new group begins; 0: not decided */
        bool is_agreed;       /* all other groups have recorded it */
        bool runs;            /* the other nodes may follow the new group */
        uint64_t generations; /* how many new groups there were since the node's copy; 0: an older version */
    } successor;
};

/* `array` may be NULL: then there are no groups. False: it is malformed. */
bool node_groups_read(const json_t *array, struct node_group groups[NODE_GROUPS_MAX], unsigned *n);
bool node_group_is_loading(const struct node_group *group);
/* NULL: node `id` is not a member, or `group` is NULL. */
const struct group_member *node_group_member(const struct node_group *group, uint64_t id);
/* The region of node `id`, "": it has none. */
const char *node_group_region(const struct node_group *group, uint64_t id);

#endif
