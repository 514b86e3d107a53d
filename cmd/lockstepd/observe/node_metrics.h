/* The metrics that each node sends to the others every second, so that any node can show and check the whole cluster.
 * Pure functions. Format: docs/internals/FORMATS.md, section Node metrics. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_NODE_METRICS_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_NODE_METRICS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* X(constant, name in JSON). The order is that of the bytes between nodes: new metrics go to the end. */
#define NODE_METRICS(X)                                                                                                \
    X(NODE_METRIC_VERSION, "version") /* 1002003 is 1.2.3 */                                                           \
    X(NODE_METRIC_UPTIME, "uptime_s")                                                                                  \
    X(NODE_METRIC_HEALTH_PORT, "health_port") /* 0 if the node has none */                                             \
    X(NODE_METRIC_HEALTH_HTTPS, "https")      /* 1 if that port speaks HTTPS */                                        \
    X(NODE_METRIC_CLIENTS, "clients")                                                                                  \
    X(NODE_METRIC_REQUESTS, "requests")         /* client requests in the last second */                               \
    X(NODE_METRIC_FAILED, "failed")             /* those requests that failed by the cluster's fault */                \
    X(NODE_METRIC_READ_US, "read_us")           /* p99 of the reads of 10 seconds, or 0 without reads */               \
    X(NODE_METRIC_WRITE_US, "write_us")         /* the same for writes */                                              \
    X(NODE_METRIC_BUSY, "busy")                 /* CPU time in the last second, in thousandths */                      \
    X(NODE_METRIC_MEMORY, "memory")             /* bytes of data, as maxmemory counts them */                          \
    X(NODE_METRIC_RESIDENT, "resident")         /* bytes of memory that the process has */                             \
    X(NODE_METRIC_MEMORY_LIMIT, "memory_limit") /* bytes of memory that the process may have */                        \
    X(NODE_METRIC_DISK_FREE, "disk_free")       /* bytes */                                                            \
    X(NODE_METRIC_DISK_TOTAL, "disk_total")                                                                            \
    X(NODE_METRIC_SYNC_US, "sync_us")                   /* usual time of a write to the log */                         \
    X(NODE_METRIC_AGE_MS, "age_ms")                     /* the most that its stalest replica may lag */                \
    X(NODE_METRIC_CERTIFICATE_END, "certificate_end_s") /* seconds since 1970; 0: it has none */                       \
    X(NODE_METRIC_TROUBLES, "troubles")                 /* bits: enum trouble */                                       \
    X(NODE_METRIC_BACKUP,                                                                                              \
      "backup_s") /* the last backup that the sender has heard of, in seconds since 1970; 0: none */                   \
    X(NODE_METRIC_HANDOVERS, "handovers")           /* how often it gave leadership away by itself, since its start */ \
    X(NODE_METRIC_HANDOVER_TO, "handover_to")       /* the target of the last such transfer; 0: there was none */      \
    X(NODE_METRIC_HANDOVER_CAUSE, "handover_cause") /* that transfer's enum replica_handover_cause */                  \
    X(NODE_METRIC_LEVEL_MAX, "feature_level_max")   /* the highest that its version understands */                     \
    X(NODE_METRIC_ROUTED, "routed")     /* requests of non-cluster clients in the last minute, with shards */          \
    X(NODE_METRIC_CROSSING, "crossing") /* those of NODE_METRIC_ROUTED that crossed shards */                          \
    X(NODE_METRIC_LOCKED_SLOTS, "locked_slots")                                                                        \
    X(NODE_METRIC_LOCKED_S, "locked_s")                                                                                \
    X(NODE_METRIC_PROTECTION, "protection") /* bits: console/protection.h */                                           \
    X(NODE_METRIC_TIMED, "timed")           /* requests that the samples of the last second stand for */               \
    X(NODE_METRIC_QUEUE_US, "queue_us")     /* this and the next five: their total time in each phase */               \
    X(NODE_METRIC_FORWARDING_US, "forwarding_us")                                                                      \
    X(NODE_METRIC_DISK_US, "disk_us")                                                                                  \
    X(NODE_METRIC_QUORUM_US, "quorum_us")                                                                              \
    X(NODE_METRIC_LOCKS_US, "locks_us")                                                                                \
    X(NODE_METRIC_EXECUTION_US, "execution_us")                                                                        \
    X(NODE_METRIC_READS, "reads")     /* recent reads (store/forecast.h) */                                            \
    X(NODE_METRIC_HITS_25, "hits_25") /* their predicted hits with 25 % of maxmemory, and so on */                     \
    X(NODE_METRIC_HITS_35, "hits_35")                                                                                  \
    X(NODE_METRIC_HITS_50, "hits_50")                                                                                  \
    X(NODE_METRIC_HITS_71, "hits_71")                                                                                  \
    X(NODE_METRIC_HITS_100, "hits_100")                                                                                \
    X(NODE_METRIC_HITS_141, "hits_141")                                                                                \
    X(NODE_METRIC_HITS_200, "hits_200")                                                                                \
    X(NODE_METRIC_HITS_283, "hits_283")                                                                                \
    X(NODE_METRIC_HITS_400, "hits_400")                                                                                \
    X(NODE_METRIC_DAMAGED_FILES, "damaged_files") /* files found damaged since its start */                            \
    X(NODE_METRIC_RECENT_REPAIRS, "recent_repairs")                                                                    \
    X(NODE_METRIC_SCRUB_AGE_S, "scrub_age_s")                                                                          \
    X(NODE_METRIC_REPAIR, "repair")               /* the highest enum replica_repair_state of its groups */            \
    X(NODE_METRIC_REPAIR_GROUP, "repair_group")   /* that group: node_metrics_group_code */                            \
    X(NODE_METRIC_MISSING_FIRST, "missing_first") /* the range of entries that this group waits for */                 \
    X(NODE_METRIC_MISSING_LAST, "missing_last")                                                                        \
    X(NODE_METRIC_DELAYING_USER, "delaying_user") /* users_find_delaying (metrics/users.h) */                          \
    X(NODE_METRIC_SCRATCH_US, "scratch_us")       /* as NODE_METRIC_QUEUE_US */                                        \
    X(NODE_METRIC_TIER_CAPACITY, "tier_capacity") /* bytes; 0: it has no tiering */                                    \
    X(NODE_METRIC_TIER_USED, "tier_used")                                                                              \
    X(NODE_METRIC_COLD_KEYS, "cold_keys")                                                                              \
    X(NODE_METRIC_COLD_BYTES, "cold_bytes")                                                                            \
    X(NODE_METRIC_LOOKUPS, "lookups") /* lookups of values in the last second, with tiering */                         \
    X(NODE_METRIC_COLD_LOOKUPS, "cold_lookups")                                                                        \
    X(NODE_METRIC_TIER_READ_US, "tier_read_us")

enum node_metric {
#define NODE_METRIC(constant, name) constant,
    NODE_METRICS(NODE_METRIC)
#undef NODE_METRIC
        NODE_METRICS_N
};
extern const char *const node_metric_names[NODE_METRICS_N];

enum trouble {
    TROUBLE_QUARANTINED = 1u << 0, /* its data differs from that of a majority */
    TROUBLE_DISK_FULL = 1u << 1,
    TROUBLE_CLOCK = 1u << 2,         /* a clock runs too fast or too slow for reads from memory */
    TROUBLE_SNAPSHOTS = 1u << 3,     /* the last snapshots have failed */
    TROUBLE_LOADING = 1u << 4,       /* it loads its data after a start */
    TROUBLE_AUDIT = 1u << 5,         /* its audit log can't be written */
    TROUBLE_MERGE_LAG = 1u << 6,     /* its region lacks recent writes of another region */
    TROUBLE_MERGE_MEMORY = 1u << 7,  /* it lacks the memory to merge other regions' writes */
    TROUBLE_REFUSES_KEYS = 1u << 16, /* it lacks the group of some prefix */
    TROUBLE_CREDENTIAL = 1u << 17,   /* with an empty directory it would not be admitted as a spare */
    TROUBLE_SCRATCH_FULL = 1u << 18, /* this and the next two: enum tiering_state */
    TROUBLE_SCRATCH_FAILING = 1u << 19,
    TROUBLE_SCRATCH_STALLED = 1u << 20,
    TROUBLE_INDEX = 1u << 21,          /* a search index does not fit into its memory */
    TROUBLE_DATA_IN_MEMORY = 1u << 22, /* node/limits/host.h */
    TROUBLE_DECLINES = 1u << 23,       /* it has no memory for an entry (node/limits/buffers.h) */
    TROUBLE_OUTGROWN = 1u << 24,       /* a node that is too small for the data */
    TROUBLE_MISMATCH = 1u << 8         /* a script's effects gave other replies than in speculation */
};

/* From this bit on, the troubles say why the node's clients were refused lately: errors/error_counts.h. */
#define TROUBLE_REFUSALS_SHIFT 32u

#define NODE_METRIC_UNKNOWN UINT64_MAX

/* Returns a code for a group's name, since nodes may have their groups in different orders. */
uint64_t node_metrics_group_code(const char *name);

/* Frames between nodes. */
#define NODE_METRICS_FRAME_BYTES (8u + 8u * NODE_METRICS_N)

void node_metrics_encode(const uint64_t figures[NODE_METRICS_N], uint8_t frame[NODE_METRICS_FRAME_BYTES]);
/* Returns false if the frame is malformed. Metrics that the sender's version lacks become NODE_METRIC_UNKNOWN. */
bool node_metrics_decode(const void *frame, size_t len, uint64_t figures[NODE_METRICS_N]);

#endif
