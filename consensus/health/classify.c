#include "consensus/health/classify.h"

#include <assert.h>

/* The event loops' delay is subtracted from a round trip this many times. Probes and the timer sample an event loop's
 * delay at different instants, so a round trip may contain more of it. */
#define LOOP_DELAY_MARGIN 2u

/* Compares one latency with others. */
struct comparison {
    uint32_t us;
    unsigned others, much_lower;
};

static void compare(struct comparison *c, uint32_t other_us)
{
    c->others += other_us != 0;
    c->much_lower += other_us != 0 && (uint64_t)other_us * HEALTH_RATIO <= c->us;
}

static bool is_outlier(const struct comparison *c)
{
    return c->us >= HEALTH_SLOW_US && c->much_lower > 0 && 2 * c->much_lower >= c->others;
}

enum health health_classify_metrics(const struct health_metrics *metrics, uint32_t election_timeout_ms)
{
    if (metrics->stall_ms >= (metrics->is_backlog_full ? HEALTH_HUNG_BACKLOG_MS : HEALTH_HUNG_MS)) {
        return HEALTH_HUNG_DISK;
    }
    if (metrics->is_repairing) {
        return HEALTH_REPAIRING;
    }
    const uint32_t lag_ms_max = HEALTH_LAG_MS + election_timeout_ms;
    return metrics->age_ms > lag_ms_max || metrics->stall_ms > lag_ms_max || metrics->write_us / 1000 > lag_ms_max
               ? HEALTH_LAGGING
               : HEALTH_GOOD;
}

/* Combines what both ends report about a link. Either end may report that the link is broken. */
static struct link_report measure_link(const struct health_view *view, unsigned a, unsigned b)
{
    const struct health_member *x = &view->members[a], *y = &view->members[b];
    const struct round_trip there = x->rtt[b], back = y->rtt[a];
    const uint64_t mean_us =
        ((uint64_t)there.mean_us + back.mean_us) / (there.mean_us != 0 && back.mean_us != 0 ? 2 : 1);
    const uint64_t loops_us = LOOP_DELAY_MARGIN * ((uint64_t)x->metrics.loop_us + y->metrics.loop_us);

    if (there.mean_us == HEALTH_SILENT || back.mean_us == HEALTH_SILENT) {
        return (struct link_report){.health = LINK_BROKEN};
    }
    if (mean_us == 0) {
        return (struct link_report){.health = LINK_UNKNOWN};
    }
    return (struct link_report){.health = LINK_GOOD,
                                .rtt_us = mean_us > loops_us ? (uint32_t)(mean_us - loops_us) : 1,
                                .peak_us = there.peak_us > back.peak_us ? there.peak_us : back.peak_us};
}

/* True if the link is slow compared with those that other members of a's region have to b's region. */
static bool is_slow_from(const struct health_view *view, const struct health_result *result, unsigned a, unsigned b)
{
    struct comparison c = {.us = result->links[a][b].rtt_us};

    for (unsigned x = 0; x < view->n && c.us >= HEALTH_SLOW_US; x++) {
        for (unsigned y = 0; y < view->n && x != a && view->members[x].region == view->members[a].region; y++) {
            if (y != a && view->members[y].region == view->members[b].region) {
                compare(&c, result->links[x][y].peak_us);
            }
        }
    }
    return is_outlier(&c);
}

struct link_counts {
    unsigned of[LINK_BROKEN + 1];
    unsigned working;
};

static struct link_counts count_links(const struct health_view *view, const struct health_result *result, unsigned a)
{
    struct link_counts counts = {0};

    for (unsigned b = 0; b < view->n; b++) {
        counts.of[result->links[a][b].health] += a != b;
    }
    counts.working = counts.of[LINK_GOOD] + counts.of[LINK_SLOW];
    return counts;
}

/* A node that reaches nobody blames itself only if it knows that others reach each other. */
static bool is_unreachable(const struct health_view *view, const struct health_result *result, unsigned a)
{
    const struct link_counts own = count_links(view, result, a);
    bool is_known = a != view->self;

    if (own.working > 0 || own.of[LINK_BROKEN] == 0) {
        return false;
    }
    for (unsigned b = 0; b < view->n && !is_known; b++) {
        is_known = count_links(view, result, b).working > 0;
    }
    return is_known;
}

static enum health find_slowness(const struct health_view *view, const struct health_result *result, unsigned a)
{
    const struct health_metrics *own = &view->members[a].metrics;
    const struct link_counts links = count_links(view, result, a);
    struct comparison cpu = {.us = own->cpu_wait_us}, disk = {.us = own->write_us};
    unsigned slow_links = 0; /* excludes links whose other end has more slow links */

    for (unsigned b = 0; b < view->n; b++) {
        if (b != a) {
            compare(&cpu, view->members[b].metrics.cpu_wait_us);
            compare(&disk, view->members[b].metrics.write_us);
            slow_links += result->links[a][b].health == LINK_SLOW &&
                          count_links(view, result, b).of[LINK_SLOW] <= links.of[LINK_SLOW];
        }
    }
    if (is_outlier(&cpu)) {
        return HEALTH_SLOW_CPU;
    }
    if (is_outlier(&disk)) {
        return HEALTH_SLOW_DISK;
    }
    return slow_links >= 2 && slow_links >= links.of[LINK_GOOD] ? HEALTH_SLOW_LINKS : HEALTH_GOOD;
}

static enum health classify_member(const struct health_view *view, const struct health_result *result, unsigned a)
{
    const struct health_member *member = &view->members[a];

    if (is_unreachable(view, result, a)) {
        return HEALTH_UNREACHABLE;
    }
    if (!member->has_metrics) {
        return HEALTH_UNKNOWN;
    }
    const enum health own = health_classify_metrics(&member->metrics, view->election_timeout_ms);
    return own != HEALTH_GOOD ? own : find_slowness(view, result, a);
}

void health_classify(const struct health_view *view, struct health_result *result)
{
    assert(view->n <= HEALTH_MEMBERS_MAX);
    *result = (struct health_result){0};
    for (unsigned a = 0; a < view->n; a++) {
        for (unsigned b = 0; b < a; b++) {
            result->links[a][b] = result->links[b][a] = measure_link(view, a, b);
        }
    }
    for (unsigned a = 0; a < view->n; a++) {
        for (unsigned b = 0; b < a; b++) {
            if (is_slow_from(view, result, a, b) || is_slow_from(view, result, b, a)) {
                result->links[a][b].health = result->links[b][a].health = LINK_SLOW;
            }
        }
    }
    for (unsigned a = 0; a < view->n; a++) {
        result->members[a] = classify_member(view, result, a);
    }
}
