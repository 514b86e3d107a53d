#include "net/transport/spread.h"

static void period_end(struct spread *spread, uint64_t now_ms)
{
    const uint64_t needed = spread->is_on ? SPREAD_CALLS / 2 : SPREAD_CALLS;
    const bool was_busy = spread->connections >= SPREAD_CONNECTIONS &&
                          spread->calls * SPREAD_PERIOD_MS >= needed * (now_ms - spread->since_ms);
    if (was_busy)
        spread->busy_ms = now_ms;
    spread->is_on = was_busy || (spread->is_on && now_ms - spread->busy_ms < SPREAD_CALM_MS);
    spread->since_ms = now_ms;
    spread->period++;
    spread->calls = spread->connections = 0;
}

void spread_count(struct spread *spread, uint64_t *period, size_t bytes, uint64_t now_ms)
{
    if (now_ms - spread->since_ms >= SPREAD_PERIOD_MS)
        period_end(spread, now_ms);
    spread->calls += 1 + bytes / SPREAD_CALL_BYTES;
    spread->connections += *period != spread->period;
    *period = spread->period;
}
