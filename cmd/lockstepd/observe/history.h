/* The last 15 minutes of a node: a ring of 90 points, one for each 10 seconds. Pure functions. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_HISTORY_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_HISTORY_H

#include "cmd/lockstepd/observe/figures.h"

#define HISTORY_POINTS 90u
#define HISTORY_POINT_S 10u

/* X(figure, how the values of the seconds make a point). The order is that in JSON. */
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
    uint64_t sums[HISTORY_FIGURES_N]; /* of the point that has begun ... */
    unsigned seconds;                 /* ... and how many seconds it has */
};

enum figure history_figure(unsigned i);
/* The figures of one second. */
void history_add(struct history *history, const uint64_t figures[FIGURES_N]);
/* Ten seconds are over. Without a history_add since then there is a gap. */
void history_end_point(struct history *history);
/* Point `i` of HISTORY_POINTS, from the oldest on. FIGURE_UNKNOWN: a gap. */
uint64_t history_at(const struct history *history, unsigned figure, unsigned i);
/* The newest point. FIGURE_UNKNOWN: a gap, or the history does not have this figure. */
uint64_t history_last(const struct history *history, enum figure figure);

#endif
