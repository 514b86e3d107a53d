/* Inside the executor: estimates what a request will cost, from what similar requests of the same user have cost.
 *
 * Costs are in nanoseconds of the leader's CPU time. Scripts are timed, and so are commands whose estimate is not
 * trivial. For the others the store's count of its own work stands in for the clock, which is too slow to read for each
 * command. Writes are similar if they have the same command, and agree in what else is known beforehand: the script,
 * the commands of a transaction, and the order of magnitude of the bound on their growth. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_COSTS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_COSTS_H

#include "cmd/lockstepd/executor/request.h"
#include "store/command.h"

/* What any write costs outside the store: to parse it, log it and reply. */
#define COST_BASE_NS 1000u
/* A write that costs the store less than this is *trivial*. Its estimate is COST_TRIVIAL. */
#define COST_TRIVIAL_NS 2048u
#define COST_TRIVIAL 1u
/* A measured write counts this much more, so few are queued, and a refusal, which rebuilds the queue, is quick. */
#define COST_MEASURED_NS 10000u
/* A bound on growth below this size says nothing about the cost. */
#define COST_GROWTH_BYTES 16384u

#define COST_COMMANDS 768u /* at least the number of the store's commands */
#define COST_VARIANTS 256u /* a power of two. Variants that share a slot share their estimate */

struct costs {
    const struct store_command *first;
    uint32_t ns[COST_COMMANDS + COST_VARIANTS]; /* by slot; 0: no such write has run yet */
};

void costs_init(struct costs *costs);

/* True if the command is certainly estimated as trivial. Quicker than costs_of_write. */
static inline bool costs_is_trivial(const struct costs *costs, const struct store_command *command, uint64_t growth)
{
    return command != NULL && costs->ns[command - costs->first] == COST_TRIVIAL && growth < COST_GROWTH_BYTES;
}
/* These estimates leave out COST_BASE_NS. */
struct exec_cost costs_of_write(const struct costs *costs, const struct store_request *input, uint64_t growth);
struct exec_cost costs_of_read(const struct costs *costs, const struct store_command *command);
/* Limits a cost so that a request's bytes can be added to it. */
static inline uint32_t costs_saturate(uint64_t ns)
{
    return ns < UINT32_MAX / 2 ? (uint32_t)ns : UINT32_MAX / 2;
}
/* Records that a request with this exec_cost.slot has cost `ns`. */
void costs_learn(struct costs *costs, unsigned slot, uint64_t ns);

#endif
