#include "cmd/lockstepd/observe/latency.h"

#include <assert.h>

const char *const latency_event_names[LATENCY_EVENTS_N] = {
#define EVENT(constant, name, what, advice) [constant] = (name),
    LATENCY_EVENTS(EVENT)
#undef EVENT
};

void latency_add(struct latency *latency, enum latency_event event, uint64_t time_s, uint64_t us)
{
    struct latency_series *h = &latency->events[event];
    const uint64_t ms = us / 1000;

    if (latency->threshold_ms == 0 || ms < latency->threshold_ms) {
        return;
    }
    h->max_ms = ms > h->max_ms ? ms : h->max_ms;
    struct latency_sample *last = &h->samples[(h->next + LATENCY_SAMPLES - 1) % LATENCY_SAMPLES];
    if (h->n > 0 && last->time_s == time_s) {
        last->ms = ms > last->ms ? ms : last->ms;
        return;
    }
    h->samples[h->next] = (struct latency_sample){time_s, ms};
    h->next = (h->next + 1) % LATENCY_SAMPLES;
    h->n += h->n < LATENCY_SAMPLES;
}

const struct latency_sample *latency_at(const struct latency_series *h, unsigned i)
{
    assert(i < h->n);
    return &h->samples[(h->next + LATENCY_SAMPLES - h->n + i) % LATENCY_SAMPLES];
}
