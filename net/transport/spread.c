#include "net/transport/spread.h"

/* The number of threads needed, judging by the period that has just ended. */
static unsigned threads_needed(const struct spread *spread, uint64_t elapsed_ms, uint64_t cpu_us)
{
    const uint64_t calls = spread->threads > 0 ? SPREAD_CALLS / 2 : SPREAD_CALLS;
    const uint64_t percent = cpu_us / (10 * elapsed_ms); /* in percent of one core */
    const bool is_busy = spread->calls * SPREAD_PERIOD_MS >= calls * elapsed_ms || percent >= SPREAD_KEEP_PERCENT;
    if (spread->connections < SPREAD_CONNECTIONS || !is_busy) {
        return 0;
    }
    if (percent >= (uint64_t)spread->threads * SPREAD_MORE_PERCENT) {
        return spread->threads + 1;
    }
    const unsigned enough = (unsigned)(percent / SPREAD_KEEP_PERCENT) + 1;
    return enough < spread->threads ? enough : spread->threads;
}

void spread_decide(struct spread *spread, uint64_t now_ms, uint64_t cpu_us)
{
    const unsigned needed = threads_needed(spread, now_ms - spread->since_ms, cpu_us - spread->cpu_us);
    if (needed >= spread->threads || now_ms - spread->needed_ms >= SPREAD_CALM_MS) {
        spread->threads = needed < spread->threads_max ? needed : spread->threads_max;
        spread->needed_ms = now_ms;
    }
    spread->since_ms = now_ms;
    spread->cpu_us = cpu_us;
    spread->period++;
    spread->calls = spread->connections = 0;
}

void spread_count(struct spread *spread, uint64_t *period, size_t bytes)
{
    spread->calls += 1 + bytes / SPREAD_CALL_BYTES;
    spread->connections += *period != spread->period;
    *period = spread->period;
}
