/* What one node knows of the whole cluster at one moment. Warnings (warnings.h) and the console (document.h) are made
 * from it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_CLUSTER_STATE_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_CLUSTER_STATE_H

#include "cmd/lockstepd/join/offers.h"
#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/console/ownership.h"
#include "cmd/lockstepd/node/bootstrap/bootstrap.h"
#include "cmd/lockstepd/node/links/linked.h"
#include "cmd/lockstepd/node/merge/merging.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/observe/time_series.h"
#include "cmd/lockstepd/observe/ledgers.h"
#include "cmd/topology/place.h"
#include "consensus/health/health.h"
#include "consensus/integrity/stall.h"
#include "consensus/members/replacement.h"
#include "consensus/repair/damage.h"

#define STATE_NODES_MAX REPLICA_SERVERS_MAX
#define STATE_GROUPS_MAX CONFIG_GROUPS_MAX
/* A node counts as down after this time, which is enough for a process to restart. */
#define STATE_DOWN_S 3u
#define STATE_MERGE_LAG_MS 10000u

/* A node's name, such as "3.blue", or "3" if `shard` is "". */
struct state_name {
    char text[22 + SHARD_NAME_MAX];
};
struct state_name cluster_state_name(uint64_t id, const char *shard);

struct state_node {
    uint64_t id;
    struct state_name name;
    char host[128];
    unsigned port; /* the port for clients */
    char region[CONFIG_REGION_MAX + 1];
    struct place place; /* all empty: not known */
    bool is_self;
    bool is_up;                                /* this node has a link to it */
    uint64_t silent_s;                         /* for how long the link has been down */
    enum lost_data lost_data;                  /* this node or that one has come back without its data */
    bool differs;                              /* its data has diverged from the majority's */
    bool has_metrics;                          /* `readings` are at most a few seconds old */
    uint64_t unreported_s;                     /* for how long it has been up without sending metrics */
    uint64_t weaker_s;                         /* for how long it has lacked a protection that another node has */
    uint64_t requests, failed;                 /* in the last full 10 seconds */
    char delaying_user[96];                    /* user_label_of a user who delays others there, truncated; "": none */
    struct health_status health;               /* the result of overview_health */
    struct link_report links[STATE_NODES_MAX]; /* in the order of cluster_state.nodes */
    const uint64_t *readings;                  /* the node's metrics, indexed by enum node_metric */
    const struct time_series *history;         /* NULL in tests */
};

/* As in struct replica_damage_info. */
struct state_repair {
    enum replica_repair_state state;
    uint64_t missing_first, missing_last;
};

struct state_group {
    const char *name; /* "": the cluster has no regions */
    char home[CONFIG_REGION_MAX + 1];
    bool survives_region;
    uint64_t leader;             /* 0: this node knows no leader */
    uint64_t leaderless_s;       /* for how long it has known none */
    bool votes[STATE_NODES_MAX]; /* in the order of cluster_state.nodes */
    uint64_t term, keys;
    unsigned level;              /* the feature level in use */
    bool is_retired;             /* another group has taken its place */
    uint64_t memory, memory_max; /* the memory used and its limit, in bytes; a limit of 0 means none */
    bool evicts;                 /* the maxmemory policy evicts keys */
    uint64_t protected_bytes;    /* the bytes in the databases outside evict-databases */
    struct store_database databases[STORE_DATABASES];
    bool is_copy;               /* another region's merge group: clients of this node never use it */
    bool is_disputed;           /* replicas have diverged, and no majority says which is right */
    bool is_recovering;         /* it was rebuilt, and has not reconciled its slots with the other shards */
    unsigned locked_slots;      /* slots locked by a cross-shard transaction */
    uint64_t locked_s;          /* for how long they have been locked */
    const char *locked_by;      /* the shard that decides the transaction */
    struct state_repair repair; /* the repair of this node's copy */
    struct stall_info stall;
    char stall_user[64]; /* user_label_of the fatal request's sender, truncated; "": unknown */
    struct ownership_faults owners;
    struct ledgers_report ledgers;
};

/* The progress of this region's merge group in merging from another one. */
struct state_merge_peer {
    const char *name;
    struct merging_peer state; /* if the peer never made contact, its lag is this node's uptime */
};

struct state_merge {
    const char *name; /* NULL: the region has no merge group */
    struct state_merge_peer peers[STORE_MERGER_COPIES_MAX];
    unsigned n_peers;
    uint64_t conflicts[STORE_CONFLICTS];
    uint64_t hidden_keys, markers, cell_bytes, frozen_units, refused;
};

struct health_report;
struct job_table;
struct known_repository;

/* Another shard. */
struct state_shard {
    const struct shard *listed;
    uint64_t silent_s[STATE_NODES_MAX];          /* for how long this node has had no link to each member */
    const struct place *places[STATE_NODES_MAX]; /* the place of each member; NULL: unknown */
    /* Of the groups in which this node reaches no leader, the one in which the shard owns most slots. */
    const char *leaderless_group; /* NULL: there is none */
    unsigned slots;
    uint64_t leaderless_s;
    const struct health_report *report; /* NULL: there is no recent one */
    uint64_t unreported_s;              /* 0: no report is overdue */
};

/* What has started this node, and presumably the others, according to $LOCKSTEP_LAUNCHER. */
enum launcher { LAUNCHER_UNKNOWN, LAUNCHER_SYSTEMD, LAUNCHER_DEV, LAUNCHER_KUBERNETES };

struct cluster_state {
    enum launcher launcher;
    bool speaks_tls;  /* the port that `self` names uses TLS */
    bool is_secured;  /* a new node needs certificates or a password */
    uint64_t next_id; /* lowest id that no node has ever had */
    uint64_t now_s;   /* the current time since 1970 */
    const char *cluster;
    uint64_t id;                    /* this node's id */
    char shard[SHARD_NAME_MAX + 1]; /* the shard of `nodes` and `groups`; "": it is in no list of shards */
    struct state_node nodes[STATE_NODES_MAX];
    unsigned n_nodes; /* 0: this node waits to be added to a cluster */
    struct state_group groups[STATE_GROUPS_MAX];
    unsigned n_groups;
    struct store_database_rules database_rules;
    uint64_t maxmemory, maxmemory_safe; /* the option, and each group's part of the limit if that were 0 */
    uint64_t group_bytes_safe;          /* mem_safe of INFO */
    bool overcommits;                   /* maxmemory-overcommit */
    bool evicts_all_keys;               /* the policy is allkeys-* */
    struct config_difference difference;
    const char *dormant_option;    /* the result of cluster_options_dormant */
    char unknown_user[64];         /* user_label_of the first unknown user in per-user-limits, truncated; "": none */
    const struct state_node *self; /* NULL: this node is no member */
    bool is_removed;               /* this node was removed from the cluster */
    uint64_t refused_by;           /* the number of members that refuse this node */
    char refused_why[192];
    bool has_met_other_history;   /* members refuse this node because it has another history id */
    bool awaits_init, is_claimed; /* this empty node awaits `lockstep init`, or yields to a cluster that knows it */
    char founding_why[BOOTSTRAP_TEXT_BYTES];
    bool is_unconfirmed; /* the shard's confirmation is overdue (node/shards/confirmation.h) */
    bool is_outdated;    /* the shard was started from old data (node/shards/rollback.h) */
    unsigned protection_of_shard, protection_of_any; /* the protections of any node of this shard, and of any shard */
    uint64_t poll_round_s;                           /* the reports of other shards may be this old */
    bool has_shards;                             /* the result of shards_are_known_to_exist; `shard` may still be "" */
    bool is_outside;                             /* this node's shard is not part of the cluster */
    struct state_shard shards[STORE_SHARDS_MAX]; /* the other shards */
    unsigned n_shards;
    struct config_member spares[REPLACEMENT_SPARES_MAX]; /* the spares, which have no ids */
    unsigned n_spares;
    struct refused_spare refused_spares[REPLACEMENT_SPARES_MAX];
    unsigned n_refused_spares;
    uint64_t replaced_id;          /* the member that is being replaced; 0: none is */
    const char *replacement_waits; /* what the replacement waits for; "": not known */
    struct state_merge merge;
    uint64_t backup_s;                         /* when the last backup was fetched, since 1970; 0: not known */
    uint64_t restore_point_s;                  /* the newest restore point, since 1970; 0: not known */
    const struct job_table *jobs;              /* NULL: there are none */
    const struct known_repository *repository; /* has the newest restore point; NULL: unknown, or a secondary shard */
    uint64_t restore_point_age_ms_max;         /* the age at which a restore point is overdue; 0: no limit */
    uint64_t rehearsal_s;                      /* the last successful rehearsal, since 1970; 0: not known */
    uint64_t rehearsal_deadline_ms;            /* as in node/backups/repositories.h */
};

struct sessions;
/* Fills in `facts`, which borrows from `sessions` until the next loop event. */
void cluster_state_measure(struct cluster_state *facts, struct sessions *sessions);
/* Returns member `i` of another shard, without metrics. */
struct state_node cluster_state_member(const struct state_shard *shard, unsigned i);
/* Counts the nodes of all shards that have not answered for STATE_DOWN_S. */
unsigned cluster_state_count_down(const struct cluster_state *facts);
/* Counts the other shards without a recent report. */
unsigned cluster_state_count_unchecked(const struct cluster_state *facts);

/* Feature levels of a shard. */
struct state_levels {
    unsigned used;  /* the lowest level that any of its groups uses */
    unsigned known; /* the highest level that all its nodes understand; 0: a node has not reported it */
};
struct state_levels cluster_state_levels(const struct cluster_state *facts);

/* What a group may lose next without stopping its writes. */
enum survival {
    SURVIVES_NOTHING, /* the group has no majority, or a bare one */
    SURVIVES_NODE,
    SURVIVES_NODES, /* two or more */
    SURVIVES_REGION /* any one region */
};
struct survival_of {
    enum survival next;
    unsigned voters, up, needed;
};
struct survival_of cluster_state_survival(const struct cluster_state *facts, const struct state_group *group);

#endif
