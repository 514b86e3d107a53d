#include "cmd/lockstepd/health/readiness.h"

void readiness_observe(struct readiness *s, bool serves, uint64_t now_ms)
{
    if (serves != s->serves || s->since_ms == 0) {
        s->serves = serves;
        s->since_ms = now_ms;
    }
    if (serves && !s->has_served) {
        s->has_served = true;
        s->ready = true;
    } else if (now_ms - s->since_ms >= (serves ? READINESS_UP_MS : READINESS_DOWN_MS)) {
        s->ready = serves;
    }
}
