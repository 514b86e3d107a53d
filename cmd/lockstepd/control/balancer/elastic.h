/* The decisions of `shard-balance elastic`: when slots move, what their plan evens out, and when the cluster needs
 * another shard (docs/internals/SHARDS.md). Pure.
 *
 * A plan by memory and a plan by load would undo each other. So load comes first, unless a shard is nearly full:
 *
 *   - a plan by load fills no shard beyond two thirds, so it never makes one nearly full
 *   - otherwise memory is evened out only if no plan by load would follow */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ELASTIC_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ELASTIC_H

#include "cmd/lockstepd/control/balancer/goal.h"
#include "cmd/lockstepd/control/balancer/plan.h"
#include "cmd/lockstepd/control/balancer/report.h"

/* A shard with less load than this, which is a tenth of a core, needs no relief. */
#define ELASTIC_LITTLE_LOAD ((uint64_t)50000 * REPORT_LOAD_SECONDS)

/* Each flag is true if its condition holds for the groups of any name. The struct starts zeroed. */
struct elastic_findings {
    bool has_full_shard;    /* a shard is nearly full, and a plan by memory would relieve it */
    bool has_busy_shard;    /* a shard is busy, and a plan by load would relieve it */
    bool has_empty_shard;   /* a shard has no slots */
    bool fills_empty_shard; /* a plan by memory would give slots to a shard that has none */
    bool is_uneven;         /* the shards use uneven amounts of memory */
    bool load_forbids;      /* a plan by memory would make a shard busy */
    bool load_is_unsettled; /* slots have moved so recently that their measured load is too low */
};

/* Adds the findings for the groups of one name. `plans` has a plan for each aim. `memory` is by shard. */
void elastic_examine(struct elastic_findings *findings, const struct balance_input *input,
                     const struct plan plans[GOAL_AIMS], const uint64_t memory[STORE_SHARDS_MAX]);
/* Returns true and sets `*aim` if slots should move. */
bool elastic_choose(const struct elastic_findings *findings, enum goal_aim *aim);

/* The totals over the groups of one name in all shards. The struct starts zeroed. */
struct elastic_usage {
    uint64_t memory, maxmemory, busy_percent;
    unsigned n_shards;
    bool never_fills; /* a shard has no maxmemory, or may evict any key */
};
void elastic_add_usage(struct elastic_usage *usage, const struct shard_report *report);
/* True if the shards are on average nearly full or nearly busy, so that moves among them can't help. */
bool elastic_is_crowded(const struct elastic_usage *usage);

#endif
