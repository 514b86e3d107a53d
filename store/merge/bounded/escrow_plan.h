/* Inside store/merge/: how many units of a bounded counter one region gives to the others. Knows nothing of cells.
 * Pure.
 *
 * Demands are granted in the order of their age, as far as the units suffice. A region's *target* is its granted demand
 * plus an even part of the rest. It is *short* if it lacks some of the demand, or more than half of that part. A region
 * gives what it has above its own target to those that are short, up to their targets.
 *
 * Each giver acts as if it were the only one, so none waits for another. Together they may give too much. But no giver
 * falls below its target, so no gift makes a region short, and gifts end. */
#ifndef LOCKSTEP_STORE_MERGE_BOUNDED_ESCROW_PLAN_H
#define LOCKSTEP_STORE_MERGE_BOUNDED_ESCROW_PLAN_H

#include <stdbool.h>
#include <stdint.h>

/* A reachable region. */
struct escrow_region {
    uint32_t origin;
    uint64_t units;  /* includes units in transit to it. The sum over all regions is at most INT64_MAX */
    uint64_t demand; /* 0 if the region has no demand */
    uint64_t since;  /* the timestamp at which the demand began */
    /* results */
    uint64_t granted, gift;
};

/* Sorts the regions, of which `giver` is one, and sets their gifts. Returns false if all gifts are 0. */
bool escrow_plan(struct escrow_region *regions, unsigned n, uint32_t giver);

#endif
