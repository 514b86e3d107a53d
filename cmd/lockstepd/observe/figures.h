/* The metrics that each node sends to the others every second, so that any node can show and check the whole cluster.
 * Pure functions. Format: docs/internals/FORMATS.md, section Node metrics. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_FIGURES_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_FIGURES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* X(constant, name in JSON). The order is that of the bytes between nodes: new metrics go to the end. */
#define FIGURES(X)                                                                                                     \
    X(FIGURE_VERSION, "version") /* 1002003 is 1.2.3 */                                                                \
    X(FIGURE_UPTIME, "uptime_s")                                                                                       \
    X(FIGURE_HEALTH_PORT, "health_port") /* 0: it has none */                                                          \
    X(FIGURE_HEALTH_HTTPS, "https")      /* 1: that port speaks HTTPS */                                               \
    X(FIGURE_CLIENTS, "clients")                                                                                       \
    X(FIGURE_REQUESTS, "requests")         /* of clients, in the last second */                                        \
    X(FIGURE_FAILED, "failed")             /* of these requests, those that failed by the cluster's fault */           \
    X(FIGURE_READ_US, "read_us")           /* 99 % of the reads of 10 seconds took less; 0: there were none */         \
    X(FIGURE_WRITE_US, "write_us")         /* the same for writes */                                                   \
    X(FIGURE_BUSY, "busy")                 /* CPU time in the last second, in thousandths */                           \
    X(FIGURE_MEMORY, "memory")             /* bytes of data, as maxmemory counts them */                               \
    X(FIGURE_RESIDENT, "resident")         /* bytes of memory that the process has */                                  \
    X(FIGURE_MEMORY_LIMIT, "memory_limit") /* bytes of memory that the process may have */                             \
    X(FIGURE_DISK_FREE, "disk_free")       /* bytes */                                                                 \
    X(FIGURE_DISK_TOTAL, "disk_total")                                                                                 \
    X(FIGURE_SYNC_US, "sync_us")                   /* usual time of a write to the log */                              \
    X(FIGURE_AGE_MS, "age_ms")                     /* the most that its stalest replica may lag */                     \
    X(FIGURE_CERTIFICATE_END, "certificate_end_s") /* seconds since 1970; 0: it has none */                            \
    X(FIGURE_TROUBLES, "troubles")                 /* bits: enum trouble */                                            \
    X(FIGURE_BACKUP, "backup_s") /* the last backup that the sender has heard of, in seconds since 1970; 0: none */    \
    X(FIGURE_HANDOVERS, "handovers")           /* how often it gave leadership away by itself, since its start */      \
    X(FIGURE_HANDOVER_TO, "handover_to")       /* the target of the last such transfer; 0: there was none */           \
    X(FIGURE_HANDOVER_CAUSE, "handover_cause") /* that transfer's enum replica_handover_cause */                       \
    X(FIGURE_LEVEL_MAX, "feature_level_max")   /* the highest that its version understands */                          \
    X(FIGURE_ROUTED, "routed")                 /* requests of non-cluster clients in the last minute, with shards */   \
    X(FIGURE_CROSSING, "crossing")             /* those of FIGURE_ROUTED that crossed shards */                        \
    X(FIGURE_LOCKED_SLOTS, "locked_slots")                                                                             \
    X(FIGURE_LOCKED_S, "locked_s")                                                                                     \
    X(FIGURE_PROTECTION, "protection") /* bits: console/protection.h */                                                \
    X(FIGURE_TIMED, "timed")           /* requests that the samples of the last second stand for */                    \
    X(FIGURE_QUEUE_US, "queue_us")     /* this and the next five: their total time in each phase */                    \
    X(FIGURE_FORWARDING_US, "forwarding_us")                                                                           \
    X(FIGURE_DISK_US, "disk_us")                                                                                       \
    X(FIGURE_QUORUM_US, "quorum_us")                                                                                   \
    X(FIGURE_LOCKS_US, "locks_us")                                                                                     \
    X(FIGURE_EXECUTION_US, "execution_us")                                                                             \
    X(FIGURE_READS, "reads")     /* recent reads (store/forecast.h) */                                                 \
    X(FIGURE_HITS_25, "hits_25") /* their predicted hits with 25 % of maxmemory, and so on */                          \
    X(FIGURE_HITS_35, "hits_35")                                                                                       \
    X(FIGURE_HITS_50, "hits_50")                                                                                       \
    X(FIGURE_HITS_71, "hits_71")                                                                                       \
    X(FIGURE_HITS_100, "hits_100")                                                                                     \
    X(FIGURE_HITS_141, "hits_141")                                                                                     \
    X(FIGURE_HITS_200, "hits_200")                                                                                     \
    X(FIGURE_HITS_283, "hits_283")                                                                                     \
    X(FIGURE_HITS_400, "hits_400")                                                                                     \
    X(FIGURE_DAMAGED_FILES, "damaged_files") /* found since its start */                                               \
    X(FIGURE_RECENT_REPAIRS, "recent_repairs")                                                                         \
    X(FIGURE_SCRUB_AGE_S, "scrub_age_s")                                                                               \
    X(FIGURE_REPAIR, "repair")               /* the highest enum replica_repair_state of its groups */                 \
    X(FIGURE_REPAIR_GROUP, "repair_group")   /* that group: figures_group_code */                                      \
    X(FIGURE_MISSING_FIRST, "missing_first") /* the range of entries that this group waits for */                      \
    X(FIGURE_MISSING_LAST, "missing_last")

enum figure {
#define FIGURE(constant, name) constant,
    FIGURES(FIGURE)
#undef FIGURE
        FIGURES_N
};
extern const char *const figure_names[FIGURES_N];

enum trouble {
    TROUBLE_QUARANTINED = 1u << 0, /* its data differs from that of a majority */
    TROUBLE_DISK_FULL = 1u << 1,
    TROUBLE_CLOCK = 1u << 2,        /* a clock runs too fast or too slow for reads from memory */
    TROUBLE_SNAPSHOTS = 1u << 3,    /* the last snapshots have failed */
    TROUBLE_LOADING = 1u << 4,      /* it loads its data after a start */
    TROUBLE_AUDIT = 1u << 5,        /* its audit log can't be written */
    TROUBLE_MERGE_LAG = 1u << 6,    /* its region lacks recent writes of another region */
    TROUBLE_MERGE_MEMORY = 1u << 7, /* it lacks the memory to merge other regions' writes */
    TROUBLE_MISMATCH = 1u << 8      /* a script's effects gave other replies than in speculation */
};

#define FIGURE_UNKNOWN UINT64_MAX

/* Stands for a group's name, since nodes may have their groups in different orders. */
uint64_t figures_group_code(const char *name);

/* Frames between nodes. */
#define FIGURES_CHANNEL 3u
#define FIGURES_FRAME_BYTES (8u + 8u * FIGURES_N)

void figures_encode(const uint64_t figures[FIGURES_N], uint8_t frame[FIGURES_FRAME_BYTES]);
/* Metrics that the sender's version does not have become FIGURE_UNKNOWN. False: the frame is malformed. */
bool figures_decode(const void *frame, size_t len, uint64_t figures[FIGURES_N]);

#endif
