/* Inside the executor: estimates what a write will cost, from what similar writes of the same user have cost.
 *
 * Costs are in nanoseconds of the leader's time. Scripts are timed, and so are writes whose estimate is not trivial.
 * For other writes the store's
 * count of its own work stands in for the clock, which is too slow to read for each command. Writes are similar if they
 * have the same command, and agree in what else is known beforehand: the script, the commands of a transaction, the
 * piggybacked reads, and the order of magnitude of the bound on their growth. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_COSTS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_COSTS_H

#include "cmd/lockstepd/executor/request.h"
#include "store/command.h"

/* What any write costs outside the store: to parse it, log it and reply. */
#define COST_BASE_NS 1000u
/* A write that costs the store less than this is *trivial*. Its estimate is COST_TRIVIAL. */
#define COST_TRIVIAL_NS 2048u
#define COST_TRIVIAL 1u
/* Smaller bounds on growth say nothing about the cost. */
#define COST_GROWTH_BYTES 16384u

#define COST_COMMANDS 768u /* at least the number of the store's commands */
#define COST_VARIANTS 256u /* a power of two. Variants that share a slot share their estimate */

struct costs {
    const struct store_command *first;
    uint32_t ns[COST_COMMANDS + COST_VARIANTS]; /* by slot; 0: no such write has run yet */
};

void costs_init(struct costs *costs);

/* True if the write is certainly estimated as trivial. Quicker than costs_estimate. */
static inline bool costs_is_trivial(const struct costs *costs, const struct exec_request *write, uint64_t growth)
{
    return write->command != NULL && costs->ns[write->command - costs->first] == COST_TRIVIAL &&
           growth < COST_GROWTH_BYTES && list_empty(&write->session->reads);
}
/* The cost of a write that has not been added to a batch yet, without COST_BASE_NS. */
struct exec_cost costs_estimate(const struct costs *costs, const struct exec_request *write,
                                const struct store_request *input, uint64_t growth);
/* A write with this exec_cost.slot has cost `ns`. */
void costs_learn(struct costs *costs, unsigned slot, uint64_t ns);

#endif
