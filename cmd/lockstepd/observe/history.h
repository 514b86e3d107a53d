/* A time series of a node's metrics over the last 15 minutes: a ring of 90 points, one for each 10 seconds. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_HISTORY_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_HISTORY_H

#include "cmd/lockstepd/observe/figures.h"

#define HISTORY_POINTS 90u
#define HISTORY_POINT_S 10u

/* X(metric, how the values of ten seconds are combined into a point). The order is that in JSON. */
#define HISTORY_FIGURES(X)                                                                                             \
    X(FIGURE_REQUESTS, MEAN)                                                                                           \
    X(FIGURE_FAILED, SUM)                                                                                              \
    X(FIGURE_READ_US, LAST)                                                                                            \
    X(FIGURE_WRITE_US, LAST)                                                                                           \
    X(FIGURE_MEMORY, LAST)                                                                                             \
    X(FIGURE_AGE_MS, LAST)                                                                                             \
    X(FIGURE_TIMED, SUM)                                                                                               \
    X(FIGURE_QUEUE_US, SUM)                                                                                            \
    X(FIGURE_FORWARDING_US, SUM)                                                                                       \
    X(FIGURE_DISK_US, SUM)                                                                                             \
    X(FIGURE_QUORUM_US, SUM)                                                                                           \
    X(FIGURE_LOCKS_US, SUM)                                                                                            \
    X(FIGURE_EXECUTION_US, SUM)
#define HISTORY_FIGURE(figure, how) +1
#define HISTORY_FIGURES_N (0 HISTORY_FIGURES(HISTORY_FIGURE))

/* All zero: empty. */
struct history {
    unsigned n; /* public, read only: of points so far, at most HISTORY_POINTS */
    /* private */
    uint64_t points[HISTORY_POINTS][HISTORY_FIGURES_N];
    unsigned next;
    uint64_t sums[HISTORY_FIGURES_N]; /* of the unfinished point */
    unsigned seconds;                 /* how many seconds the unfinished point covers */
};

enum figure history_figure(unsigned i);
/* Add the metrics of one second. */
void history_add(struct history *history, const uint64_t figures[FIGURES_N]);
/* Finish a point; call it every ten seconds. If history_add was not called since the last point, this one is a gap. */
void history_end_point(struct history *history);
/* Point `i` of HISTORY_POINTS, from the oldest on. FIGURE_UNKNOWN: a gap. */
uint64_t history_at(const struct history *history, unsigned figure, unsigned i);
/* The newest point. FIGURE_UNKNOWN: a gap, or the series does not include this metric. */
uint64_t history_last(const struct history *history, enum figure figure);

#endif
