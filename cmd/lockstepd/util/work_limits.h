/* Limits on the server's work that clients must not notice, except in latency. The simulator varies them. Any thread.
 */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_WORK_LIMITS_H
#define LOCKSTEP_LOCKSTEPD_UTIL_WORK_LIMITS_H

#include <stdbool.h>
#include <stddef.h>

/* Each number is at least 1. */
struct work_limits {
    unsigned entries_in_flight; /* the most entries that are proposed and not applied yet */
    unsigned round_trips;       /* after this many, the coordinator's batch takes no further request */
    unsigned victims;           /* keys chosen for eviction per loop iteration or write; each takes microseconds */
    size_t forward_bytes;       /* a larger frame of forwarded requests, or of their replies, is sent early */
    size_t move_bytes;          /* the size of one batch of a slot move */
    size_t one_shot_bytes;      /* a larger request joins an interactive batch, whose frames are sent in parts */
    unsigned slow_commit_us;    /* from this commit time on, requests spend CPU time to avoid waiting for a commit */
    /* Estimated work in flight beyond the time of a commit, when several sessions write and when several users do. */
    unsigned window_us, shared_window_us;
    bool first_key_coordinates; /* the first key's shard coordinates: more coordinators, and more conflicts */
};

#define WORK_LIMITS_DEFAULT                                                                                            \
    {                                                                                                                  \
        .entries_in_flight = 8, .round_trips = 64, .victims = 1000, .forward_bytes = 1u << 20,                         \
        .move_bytes = 64u << 10, .one_shot_bytes = 8u << 20, .slow_commit_us = 700, .window_us = 4000,                 \
        .shared_window_us = 500                                                                                        \
    }

/* Returns the defaults, unless a test links its own definition. */
const struct work_limits *work_limits(void);

#endif
