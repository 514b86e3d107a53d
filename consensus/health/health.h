/* The health of the members of a group and of the links between them, as one member classifies it. Warnings, readiness,
 * jobs, read grants and the choice of leader all use this assessment. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_HEALTH_HEALTH_H
#define LOCKSTEP_CONSENSUS_HEALTH_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

struct replica;

/* The states are ordered from good to bad. "Slow" means much slower than the other members, for some seconds. */
enum health {
    HEALTH_UNKNOWN,
    HEALTH_GOOD,
    HEALTH_SLOW_LINKS,
    HEALTH_SLOW_DISK,
    HEALTH_SLOW_CPU, /* the node does not get a CPU when it needs one */
    /* From here on, the group can't count on the member. */
    HEALTH_LAGGING, /* the member is not known to have recent writes, as is the case without a leader */
    HEALTH_REPAIRING,
    HEALTH_HUNG_DISK,
    HEALTH_UNREACHABLE, /* no link to the member works in both directions */
    HEALTHS
};

enum link_health { LINK_UNKNOWN, LINK_GOOD, LINK_SLOW, LINK_BROKEN };

/* What a member measures about itself. Latencies are means of the last few seconds, or 0 if unknown. */
struct health_metrics {
    uint64_t durable;     /* the member's log is durable up to this index */
    uint32_t stall_ms;    /* for how long a write to the log has waited without progress */
    uint32_t age_ms;      /* the member has all writes acknowledged this long ago; UINT32_MAX if unknown */
    uint32_t write_us;    /* the latency of a write to the log */
    uint32_t loop_us;     /* the delay until the member's event loop handles an event */
    uint32_t cpu_wait_us; /* the part of loop_us that its own CPU time does not explain */
    bool is_repairing;
    bool is_backlog_full; /* so much waits for the member's disk that it takes no more entries */
};

/* What a member measures of its link to another one, or 0 if unknown. A lossy link is slow only at times, so a link
 * counts as faster than another only if its peak is low. */
struct round_trip {
    uint32_t mean_us;
    uint32_t peak_us; /* the mean of the worst recent second, which fades by 6 % each second */
};

struct health_status {
    enum health health;
    struct health_metrics metrics; /* zeros if the member's own report is missing */
};

struct link_report {
    enum link_health health; /* LINK_UNKNOWN if not measured, or if an end's health explains the link's trouble */
    uint32_t rtt_us;         /* the round trip time, without the delays of the two event loops */
    uint32_t peak_us;
};

/* Returns a member's health, judged by current metrics for this node, and by the newest report for any other. */
struct health_status replica_health(struct replica *replica, uint64_t id);
struct link_report replica_link_health(const struct replica *replica, uint64_t a, uint64_t b);

/* Report on another disk that the state machine needs: for how long it has made no progress, and the mean time of its
 * reads. This node's metrics have the worse of these and of the log's. */
void replica_health_note_disk(struct replica *r, uint32_t stall_ms, uint32_t io_us);

/* Returns the name that users see, such as "hung-disk". */
const char *health_name(enum health health);
/* Returns the health with this name, or HEALTH_UNKNOWN if `name` is NULL or comes from a later version. */
enum health health_parse(const char *name);

/* True if the member is known to be unable to help commit a write. */
static inline bool health_is_failed(enum health health)
{
    return health >= HEALTH_LAGGING;
}

static inline bool health_is_slow(enum health health)
{
    return health > HEALTH_GOOD && !health_is_failed(health);
}

#endif
