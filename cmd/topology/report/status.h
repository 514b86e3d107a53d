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
/* Names of the ways in which reads are answered, as in LOCKSTEP STATUS. */
const char *node_status_read_name(unsigned i);

struct node_member {
    uint64_t id;
    struct address address; /* for clients */
    bool voter;
    bool is_linked;     /* it has a link to the node that reports it */
    bool has_duplicate; /* a second process with a copy of its data directory calls that node */
    struct place place; /* its host is "" if no member of its shard has answered */
};

/* The name of the member's host, or else the host of its address. */
static inline const char *node_member_host(const struct node_member *member)
{
    return member->place.host[0] != '\0' ? member->place.host : member->address.host;
}

/* A leadership transfer that the node began by itself. */
struct node_handover {
    uint64_t to; /* 0: it never did */
    uint64_t time_ms;
    char group[NODE_GROUP_NAME_MAX]; /* "": the cluster has no regions */
    char why[256];
};

struct node_status {
    uint64_t id;
    char role[NODE_STATUS_ROLE_MAX]; /* leader, follower, candidate, learner, removed, refused or loading */
    uint64_t refused_by;             /* so many members refuse it; they say why */
    char refused_why[NODE_STATUS_WHY_MAX];
    uint64_t term, leader; /* leader 0: none known */
    uint64_t commit, applied, last;
    enum health health; /* as in node_groups.h */
    uint64_t pid, uptime_ms;
    unsigned peer_port; /* port for other nodes; 0: unknown */
    char cluster[33];   /* uuid of the cluster; "": unknown */
    /* Older versions don't send the following fields. Then they are "" and 0. */
    char local_reads[NODE_STATUS_ROLE_MAX]; /* "yes": the node answers linearizable reads from memory; otherwise the
                                               reason why not */
    uint64_t local_left_us;                 /* how long its read lease lasts unless it is renewed */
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
    struct history_id history; /* of the only or first group; its `founders` are not sent */
    struct node_founding founding;
    char prefix_read_modes[NODE_STATUS_WHY_MAX];            /* option of this node; a long text is cut */
    uint64_t election_timeout_ms, election_timeout_next_ms; /* of the only or first group, as in node_groups.h */
    struct node_handover handover;                          /* the last one */
    char shard[NODE_SHARD_BYTES]; /* "": the cluster has only one, or this one is not admitted */
    bool is_unconfirmed;          /* its shard waits for another one to confirm it */
    struct node_stalls {
        uint64_t pipeline_waits, pipeline_us; /* waits of pipelines that switch shards */
        uint64_t script_us;                   /* of long scripts across shards */
    } stalls;                                 /* in the last minute */
    uint64_t routed, crossing; /* requests of non-cluster clients in the last minute, and those that crossed shards */
    uint64_t locked_slots, locked_s;
    char locked_by[NODE_SHARD_BYTES];              /* "" from older nodes, whose locks are those of the first shard */
    uint64_t restore_point_s, restore_point_age_s; /* the newest one, since 1970; 0: none is known */
    uint64_t rehearsal_s, rehearsal_age_s;         /* likewise for the last good test restore */
    uint64_t process;                              /* differs after each restart */
    uint64_t age_ms;     /* of its copy in the only or first group, at most; UINT64_MAX: not known */
    char not_ready[160]; /* the text of /ready if that fails, else "" */
    bool is_restarting;
    bool is_loading;                                /* also while it replays its log, when `role` does not say so */
    bool refuses_keys;                              /* it lacks the group of some prefix */
    uint64_t memory_claim_bytes, host_memory_bytes; /* what it may take, 0: not known; what its machine has */
    char version[32];
    uint64_t feature_level, feature_level_max; /* level of the cluster; highest level that the node knows; 0: unknown */
};

/* What the node says of a group; NULL: it has none of this name. */
static inline const struct node_group *node_status_group(const struct node_status *status, const char *name)
{
    for (unsigned g = 0; g < status->n_groups; g++) {
        if (strcmp(status->groups[g].name, name) == 0) {
            return &status->groups[g];
        }
    }
    return NULL;
}
/* True if the disk hangs in any group: one without writes does not notice. */
bool node_status_has_hung_disk(const struct node_status *status);
/* True if two nodes that claim to be of one shard have different history ids. False if one has none. */
bool node_status_histories_differ(const struct node_status *a, const struct node_status *b);
/* Parses the JSON text of the reply. */
bool node_status_parse(const char *text, size_t len, struct node_status *status, char error[NODE_STATUS_ERROR_MAX]);

#endif
