#include "consensus/lease/drift.h"

#include <string.h>

#include "consensus/plant.h"

#define PPM 1000000u

void drift_restart(struct drift *d)
{
    memset(d->bases, 0, sizeof d->bases);
    d->compared_us = 0;
}

void drift_forget(struct drift *d)
{
    *d = (struct drift){0};
}

/* True if the rates of two clocks certainly differ by more than (1 + rho) / (1 - rho), the limit for clocks within
 * rho. */
static bool certainly_drifts(uint32_t rho_ppm, uint64_t ours_min, uint64_t ours_max, uint64_t theirs)
{
    const uint64_t slow = PPM - rho_ppm;
    const uint64_t apart = 2 * (uint64_t)rho_ppm;

    if (theirs / 2 > ours_max || ours_min / 2 > theirs) {
        return true; /* so that nothing overflows, whatever a peer says */
    }
    if (theirs > ours_max && (theirs - ours_max) * slow > ours_max * apart) {
        return true; /* theirs / ours_max > (1 + rho) / (1 - rho) */
    }
    return ours_min > theirs && (ours_min - theirs) * slow > theirs * apart;
}

static bool went_back(const struct drift_exchange *base, const struct drift_exchange *e)
{
    return e->before < base->before || e->after < base->after || e->theirs < base->theirs;
}

void drift_note(struct drift *d, const struct drift_config *c, const struct drift_exchange *e)
{
    if (d->bases[0].after != 0 && went_back(&d->bases[0], e)) {
        drift_restart(d); /* out of order, or a clock that was reset */
    }
    for (unsigned k = 0; k < DRIFT_LEVELS; k++) {
        struct drift_exchange *base = &d->bases[k];
        if (base->after == 0) {
            *base = *e;
            continue;
        }
        const uint64_t ours_max = e->after - base->before;
        const uint64_t ours_min = e->before > base->after ? e->before - base->after : 0;
        const uint64_t theirs = e->theirs - base->theirs;
        const uint64_t age = theirs > ours_max ? theirs : ours_max; /* either clock may be the one that stands still */
        if (age < c->window_us << k) {
            continue;
        }
        d->compared_us = age > d->compared_us ? age : d->compared_us;
        if (certainly_drifts(c->rho_ppm, ours_min, ours_max, theirs)) {
            d->seen = true;
            d->seen_us = e->after;
        } else if (k == DRIFT_LEVELS - 1 && base->before > d->seen_us) {
            d->seen = false; /* the longest comparison shows no error */
        }
        if (age >= c->window_us << (k + 1)) {
            *base = *e;
        }
    }
}

bool drift_is_compared(const struct drift *d, uint64_t apart_us)
{
    return (d->compared_us != 0 && d->compared_us >= apart_us) || PLANT(PLANT_NO_DRIFT_WATCH);
}

bool drift_is_seen(const struct drift *d)
{
    return d->seen && !PLANT(PLANT_NO_DRIFT_WATCH);
}
