/* A time series of a node's metrics over the last 15 minutes: a ring of 90 points, one for each 10 seconds. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_TIME_SERIES_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_TIME_SERIES_H

#include "cmd/lockstepd/observe/node_metrics.h"

#define TIME_SERIES_POINTS 90u
#define TIME_SERIES_POINT_S 10u

/* X(metric, how the values of ten seconds are combined into a point). The order is that in JSON. */
#define TIME_SERIES_METRICS(X)                                                                                         \
    X(NODE_METRIC_REQUESTS, MEAN)                                                                                      \
    X(NODE_METRIC_FAILED, SUM)                                                                                         \
    X(NODE_METRIC_READ_US, LAST)                                                                                       \
    X(NODE_METRIC_WRITE_US, LAST)                                                                                      \
    X(NODE_METRIC_MEMORY, LAST)                                                                                        \
    X(NODE_METRIC_AGE_MS, LAST)                                                                                        \
    X(NODE_METRIC_TIMED, SUM)                                                                                          \
    X(NODE_METRIC_QUEUE_US, SUM)                                                                                       \
    X(NODE_METRIC_FORWARDING_US, SUM)                                                                                  \
    X(NODE_METRIC_DISK_US, SUM)                                                                                        \
    X(NODE_METRIC_QUORUM_US, SUM)                                                                                      \
    X(NODE_METRIC_LOCKS_US, SUM)                                                                                       \
    X(NODE_METRIC_EXECUTION_US, SUM)                                                                                   \
    X(NODE_METRIC_SCRATCH_US, SUM)
#define TIME_SERIES_METRIC(figure, how) +1
#define TIME_SERIES_METRICS_N (0 TIME_SERIES_METRICS(TIME_SERIES_METRIC))

/* The series is empty if it is all zero. */
struct time_series {
    unsigned n; /* public, read only: the number of points so far, at most TIME_SERIES_POINTS */
    /* private */
    uint64_t points[TIME_SERIES_POINTS][TIME_SERIES_METRICS_N];
    unsigned next;
    uint64_t sums[TIME_SERIES_METRICS_N]; /* the values of the unfinished point */
    unsigned seconds;                     /* how many seconds the unfinished point covers */
};

enum node_metric time_series_metric(unsigned i);
/* Add the metrics of one second. */
void time_series_add(struct time_series *series, const uint64_t figures[NODE_METRICS_N]);
/* Finish a point; call it every ten seconds. If time_series_add was not called since the last point, this one is a gap.
 */
void time_series_end_point(struct time_series *series);
/* Returns point `i` of TIME_SERIES_POINTS, counted from the oldest, or NODE_METRIC_UNKNOWN for a gap. */
uint64_t time_series_at(const struct time_series *series, unsigned figure, unsigned i);
/* Returns the newest point, or NODE_METRIC_UNKNOWN if that is a gap or the series lacks this metric. */
uint64_t time_series_last(const struct time_series *series, enum node_metric figure);

#endif
