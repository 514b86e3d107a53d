#include "cmd/lockstepd/observe/time_series.h"

enum how { MEAN, SUM, LAST };

static const struct {
    enum node_metric figure;
    enum how how;
} kinds[] = {
#define KIND(figure, how) {figure, how},
    TIME_SERIES_METRICS(KIND)
#undef KIND
};

enum node_metric time_series_metric(unsigned i)
{
    return kinds[i].figure;
}

void time_series_add(struct time_series *h, const uint64_t figures[NODE_METRICS_N])
{
    for (unsigned i = 0; i < TIME_SERIES_METRICS_N; i++) {
        const uint64_t value = figures[kinds[i].figure];
        const bool adds =
            h->seconds > 0 && kinds[i].how != LAST && value != NODE_METRIC_UNKNOWN && h->sums[i] != NODE_METRIC_UNKNOWN;
        h->sums[i] = adds ? h->sums[i] + value : value;
    }
    h->seconds++;
}

void time_series_end_point(struct time_series *h)
{
    uint64_t *point = h->points[h->next];

    for (unsigned i = 0; i < TIME_SERIES_METRICS_N; i++) {
        const bool divides = kinds[i].how == MEAN && h->seconds > 0 && h->sums[i] != NODE_METRIC_UNKNOWN;
        point[i] = h->seconds == 0 ? NODE_METRIC_UNKNOWN : divides ? h->sums[i] / h->seconds : h->sums[i];
    }
    h->seconds = 0;
    h->next = (h->next + 1) % TIME_SERIES_POINTS;
    h->n += h->n < TIME_SERIES_POINTS ? 1 : 0;
}

uint64_t time_series_at(const struct time_series *h, unsigned figure, unsigned i)
{
    if (i < TIME_SERIES_POINTS - h->n) {
        return NODE_METRIC_UNKNOWN;
    }
    return h->points[(h->next + i) % TIME_SERIES_POINTS][figure];
}

uint64_t time_series_last(const struct time_series *h, enum node_metric figure)
{
    uint64_t value = NODE_METRIC_UNKNOWN;

    for (unsigned i = 0; i < TIME_SERIES_METRICS_N; i++) {
        value = kinds[i].figure == figure ? time_series_at(h, i, TIME_SERIES_POINTS - 1) : value;
    }
    return value;
}
