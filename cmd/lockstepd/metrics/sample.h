/* The statistics of a node and its groups at one moment: what the rows of table.def read. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_SAMPLE_H
#define LOCKSTEP_LOCKSTEPD_METRICS_SAMPLE_H

#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/node/merge/merging.h"
#include "cmd/lockstepd/observe/ledgers.h"
#include "cmd/lockstepd/util/uuid.h"
#include "consensus/repair/damage.h"
#include "store/forecast.h"
#include "store/tier.h"

struct sessions;

struct group_sample {
    struct group *group;
    char uuid[UUID_TEXT_BYTES];
    struct replica_info replica;
    bool is_loading;
    bool is_copy; /* another region's merge group: clients of this node never see its keys */
    struct replica_loading_info loading;
    struct replica_damage_info damage;
    struct executor_stats executor;
    struct store_stats store;
    struct store_tier_stats tier;
    struct store_forecast forecast;
    uint64_t logical; /* bytes, as maxmemory counts them */
    struct ledgers_report ledgers;
};

struct sample {
    struct sessions *owner;
    bool is_cluster_mode; /* the client that asks is in cluster mode */
    uint64_t now_us;      /* since 1970 */
    uint64_t uptime_ms;
    struct node_stats node;
    struct server_stats server;
    struct member members[REPLICA_SERVERS_MAX]; /* the members of the first group */
    unsigned n_members, n_groups;
    struct replica_handover handover; /* the last handover in any group, or zeros if there was none */
    struct group *handover_group;
    struct merging_status merge;
    size_t resident; /* bytes; read from the system on first use */
    char text[256];  /* the text of the last value that was formatted */
    struct group_sample groups[CONFIG_GROUPS_MAX];
};

/* The sample borrows from `owner` until the next loop event. */
void sample_take(struct sample *sample, struct sessions *owner);

#endif
