/* This node's view of the nodes of its shard: their current metrics, their last 15 minutes, and recent events. Each
 * second it measures this node, and sends the metrics to the others. Takes 10 KiB per member. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_OVERVIEW_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_OVERVIEW_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/console/ownership.h"
#include "cmd/lockstepd/observe/time_series.h"
#include "cmd/files/shard_text.h"
#include "consensus/health/health.h"
#include "consensus/members/replacement.h"
#include "store/slots.h"

/* A node that has sent no metrics for this long gets a gap in its time series. */
#define OVERVIEW_FRESH_MS 4000u
#define OVERVIEW_EVENTS_MAX 32u

struct sessions;

struct overview_node {
    uint64_t id; /* 0: this entry is free */
    uint64_t readings[NODE_METRICS_N];
    uint64_t received_ms; /* when the metrics arrived, by uv_now; 0: never */
    uint64_t silent_ms;   /* since when there is no link to it; 0: there is one */
    uint64_t up_ms;       /* when that link came up */
    uint64_t weaker_ms;   /* since when it lacks a protection that another node has; 0: it lacks none */
    bool was_up;          /* there was a link before */
    struct time_series history;
};

enum overview_event_kind {
    EVENT_DOWN,
    EVENT_UP,
    EVENT_LEADER,
    EVENT_LEADERLESS,
    EVENT_HANDOVER,
    EVENT_SHARD_DOWN,
    EVENT_SHARD_UP,
    EVENT_REPLACING,
    EVENT_REPLACED, /* `node` was replaced by `to` */
    EVENT_REPLACEMENT_CANCELLED
};

struct overview_event {
    enum overview_event_kind kind;
    uint64_t time_s;                /* since 1970 */
    uint64_t node;                  /* 0: none */
    unsigned group;                 /* the group of EVENT_LEADER and EVENT_LEADERLESS */
    uint64_t took_ms;               /* how long the node was away, or the group without a leader */
    uint64_t to;                    /* EVENT_HANDOVER: the node to which `node` transferred leadership */
    uint64_t cause;                 /* EVENT_HANDOVER: enum replica_handover_cause */
    char shard[SHARD_NAME_MAX + 1]; /* the shard of EVENT_SHARD_DOWN and EVENT_SHARD_UP */
};

struct overview {
    /* public, read only */
    struct overview_node nodes[REPLICA_SERVERS_MAX];
    struct overview_event events[OVERVIEW_EVENTS_MAX]; /* a ring */
    unsigned n_events, next_event;
    struct {
        uint64_t leader;
        uint64_t leaderless_ms; /* since when no leader is known; 0: one is */
        struct ownership ownership;
    } groups[CONFIG_GROUPS_MAX];
    struct health_poll *poll; /* polls the other shards; set by wiring.c */
    uint64_t backup_s;        /* when a client has last fetched a whole snapshot, in seconds since 1970; 0: not known */
    unsigned protection_of_shard, protection_of_any; /* as in cluster_state.h */
    /* private */
    uint64_t seconds, disk_total, cpu_us, cpu_ms, failures;
    unsigned refusals[10];          /* error_counts.refusals of each of the last seconds */
    uint64_t lookups, cold_lookups; /* the counters of tiering at the last measurement */
    struct overview_snapshots {
        uint64_t taken, failed;
        bool fail;
    } snapshots[CONFIG_GROUPS_MAX];
    struct replacement replacement; /* the state of the replacement at the last tick */
    unsigned protection_of_others;  /* the protections that the other shards report */
    bool has_caught_up, was_inside;
    bool is_shard_down[STORE_SHARDS_MAX];
};

/* Measures this node, and sends its metrics. Call it every second. */
void overview_tick(struct sessions *sessions);
/* Handles a frame of NODE_METRICS_CHANNEL from a member. Returns false if it is malformed. */
bool overview_receive(struct sessions *sessions, uint64_t id, const void *frame, size_t len);
/* Records that a client has fetched a whole snapshot. The shard remembers the time while any of its nodes runs. */
void overview_note_backup(struct overview *overview);
/* Returns the entry of this node id, or NULL if nothing is known of the node. */
struct overview_node *overview_find(struct overview *overview, uint64_t id);
/* Returns the worst health that a member has in any group, or HEALTH_UNKNOWN while it loads its data. */
struct health_status overview_health(struct sessions *sessions, uint64_t id);
/* True if this member has just reported, has not failed, and has disk space. */
bool overview_can_commit(struct sessions *sessions, uint64_t id);
/* Returns event `i`, counted from the newest. `i` must be below n_events. */
const struct overview_event *overview_event_at(const struct overview *overview, unsigned i);

#endif
