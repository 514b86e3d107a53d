#include "store/merge/bounded/escrow_plan.h"

#include <assert.h>

static bool comes_before(const struct escrow_region *a, const struct escrow_region *b)
{
    if ((a->demand != 0) != (b->demand != 0)) {
        return a->demand != 0;
    }
    return a->since != b->since ? a->since < b->since : a->origin < b->origin;
}

static void sort(struct escrow_region *regions, unsigned n)
{
    for (unsigned i = 1; i < n; i++) {
        const struct escrow_region region = regions[i];
        unsigned k = i;
        for (; k > 0 && comes_before(&region, &regions[k - 1]); k--) {
            regions[k] = regions[k - 1];
        }
        regions[k] = region;
    }
}

/* Grants demands, and returns the units left. A demand that can't be met is skipped, so that smaller ones are met. */
static uint64_t grant(struct escrow_region *regions, unsigned n)
{
    uint64_t rest = 0;
    for (unsigned i = 0; i < n; i++) {
        rest += regions[i].units;
    }
    for (unsigned i = 0; i < n; i++) {
        regions[i].granted = regions[i].demand <= rest ? regions[i].demand : 0;
        rest -= regions[i].granted;
    }
    return rest;
}

bool escrow_plan(struct escrow_region *regions, unsigned n, uint32_t giver)
{
    uint64_t spare = 0;
    bool gives = false;
    assert(n > 0);
    sort(regions, n);
    const uint64_t part = grant(regions, n) / n;
    for (const struct escrow_region *r = regions; r < regions + n; r++) {
        if (r->origin == giver && r->units > r->granted + part) {
            spare = r->units - r->granted - part;
        }
    }
    for (struct escrow_region *r = regions; r < regions + n; r++) {
        const uint64_t lack = r->units < r->granted + (part + 1) / 2 ? r->granted + part - r->units : 0;
        r->gift = lack < spare ? lack : spare;
        spare -= r->gift;
        gives = gives || r->gift > 0;
    }
    return gives;
}
