/* The reply of LOCKSTEP STATUS as a struct: what a node knows about itself and its cluster. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_STATUS_H
#define LOCKSTEP_TOPOLOGY_REPORT_STATUS_H

#include <string.h>

#include "cmd/topology/place.h"
#include "cmd/topology/report/name.h"
#include "cmd/topology/report/node_groups.h"
#include "cmd/topology/report/node_history.h"
#include "cmd/topology/report/node_merge.h"
#include "cmd/topology/report/node_spares.h"

#define NODE_STATUS_MEMBERS_MAX 64
#define NODE_STATUS_ROLE_MAX 16
#define NODE_STATUS_ERROR_MAX 300
#define NODE_STATUS_WHY_MAX 512

#define NODE_STATUS_READS 7
/* Returns the name that LOCKSTEP STATUS gives to the i-th way of answering reads. */
const char *node_status_read_name(unsigned i);

struct node_member {
    uint64_t id;
    struct address address; /* the address for clients */
    bool voter;
    bool is_linked;     /* the member has a link to the reporting node */
    bool has_duplicate; /* a second process with a copy of the member's data directory calls the reporting node */
    struct place place; /* `place.host` is "" if no member of the shard has answered */
};

/* The name of the member's host, or else the host of its address. */
static inline const char *node_member_host(const struct node_member *member)
{
    return member->place.host[0] != '\0' ? member->place.host : member->address.host;
}

/* A leadership transfer that the node began by itself. */
struct node_handover {
    uint64_t to; /* the target, or 0 if there was no such transfer */
    uint64_t time_ms;
    char group[NODE_GROUP_NAME_MAX]; /* "" if the cluster has no regions */
    char why[256];
};

struct node_status {
    uint64_t id;
    char role[NODE_STATUS_ROLE_MAX]; /* leader, follower, candidate, learner, removed, refused or loading */
    uint64_t refused_by;             /* the number of members that refuse this node; `refused_why` has the reason */
    char refused_why[NODE_STATUS_WHY_MAX];
    uint64_t term, leader; /* `leader` is 0 if none is known */
    uint64_t commit, applied, last;
    enum health health; /* HEALTH_UNKNOWN if an older version does not report it */
    uint64_t pid, uptime_ms;
    unsigned peer_port; /* port for other nodes; 0: unknown */
    char cluster[33];   /* uuid of the cluster; "": unknown */
    /* Older versions don't send the following fields. Then they are "" and 0. */
    char local_reads[NODE_STATUS_ROLE_MAX]; /* "yes" if linearizable reads are answered from memory, or else why not */
    uint64_t local_left_us;                 /* how long the node's read lease lasts unless it is renewed */
    uint64_t exposed;                       /* last log entry that may be shown to clients */
    uint64_t reads[NODE_STATUS_READS];      /* number of reads answered in each way */
    uint64_t transfers;                     /* transfers of leadership that the node began */
    struct node_member members[NODE_STATUS_MEMBERS_MAX];
    unsigned n_members;
    bool change_pending;                       /* a change of members or feature level is not committed yet */
    struct node_group groups[NODE_GROUPS_MAX]; /* none if the cluster has no regions */
    unsigned n_groups;
    struct node_damage damage;
    struct node_merge merge;
    struct node_spares spares;
    struct history_id history; /* the history id of the only or first group, without `founders` */
    struct node_founding founding;
    char prefix_read_modes[NODE_STATUS_WHY_MAX];            /* this node's option, truncated if it is long */
    uint64_t election_timeout_ms, election_timeout_next_ms; /* for the only or first group; see node_groups.h */
    struct node_handover handover;                          /* the node's last handover */
    char shard[NODE_SHARD_BYTES]; /* the shard's name; "" if the cluster has only one, or this one is not admitted */
    bool is_unconfirmed;          /* the node's shard waits for another shard to confirm it */
    struct node_stalls {
        uint64_t pipeline_waits, pipeline_us; /* waits of pipelines that switch shards */
        uint64_t script_us;                   /* the time that long scripts across shards have taken */
    } stalls;                                 /* the totals of the last minute */
    uint64_t routed, crossing; /* requests of non-cluster clients in the last minute, and those that crossed shards */
    uint64_t locked_slots, locked_s;
    char locked_by[NODE_SHARD_BYTES]; /* the shard that holds the locks; "" from older nodes means the first shard */
    uint64_t restore_point_s, restore_point_age_s; /* Unix time and age of the newest restore point; 0 if unknown */
    uint64_t rehearsal_s, rehearsal_age_s;         /* Unix time and age of the last good rehearsal; 0 if unknown */
    uint64_t process;                              /* an id that changes with each restart */
    uint64_t age_ms;     /* the maximum age of the node's copy of the only or first group; UINT64_MAX if unknown */
    char not_ready[160]; /* the text of /ready if that fails, else "" */
    bool is_restarting;
    bool is_loading;   /* the node loads a snapshot, or replays its log, which `role` does not show */
    bool refuses_keys; /* the node lacks the group of some prefix */
    uint64_t memory_claim_bytes, host_memory_bytes; /* the node's memory claim (0 if unknown), and its host's memory */
    uint64_t groups_max, groups_max_node; /* the most groups that ulimits allow, and whose ulimit that is; 0: none */
    char version[32];
    uint64_t feature_level, feature_level_max; /* the cluster's level, and the node's highest; 0 if unknown */
};

/* Returns the node's report on the group of this name, or NULL if it has no such group. */
static inline const struct node_group *node_status_group(const struct node_status *status, const char *name)
{
    for (unsigned g = 0; g < status->n_groups; g++) {
        if (strcmp(status->groups[g].name, name) == 0) {
            return &status->groups[g];
        }
    }
    return NULL;
}
/* Returns NULL if the node knows no member with this id. */
const struct node_member *node_status_member(const struct node_status *status, uint64_t id);
/* True if any group reports a hung disk. A group without writes does not notice one. */
bool node_status_has_hung_disk(const struct node_status *status);
/* True if two nodes that claim to be of one shard have different history ids. False if one has none. */
bool node_status_histories_differ(const struct node_status *a, const struct node_status *b);
/* Parses the JSON text of the reply. */
bool node_status_parse(const char *text, size_t len, struct node_status *status, char error[NODE_STATUS_ERROR_MAX]);

#endif
