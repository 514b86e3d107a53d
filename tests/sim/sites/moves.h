/* Two shards of sites (sites.h) with the same origins, between which each region moves slots by itself, in steps that
 * the caller chooses. A *tag* is the letter in a key such as u:{m}k. At first the second shard has only the tag t. */
#ifndef LOCKSTEP_TESTS_SIM_SITES_MOVES_H
#define LOCKSTEP_TESTS_SIM_SITES_MOVES_H

#include "store/migration.h"
#include "tests/sim/sim_scenario.h"
#include "tests/sim/sites/sites.h"

#define MOVES_REGIONS 3u
#define MOVES_TAGS "mst"

struct site_move {
    struct site *source, *target; /* NULL: the region moves nothing */
    struct store_migration *migration;
    uint64_t batches;
};

struct moves {
    struct sim_world *world;
    struct sites shards[2];
    struct site_move of[MOVES_REGIONS];
};

void moves_init(struct moves *moves, struct sim_world *world);
void moves_fini(struct moves *moves);

/* The site at which the region has the tag open. NULL: it is frozen. */
struct site *moves_owner(struct moves *moves, unsigned region, char tag);
/* The region begins to move the tag to its other shard. */
void moves_begin(struct moves *moves, unsigned region, char tag);
/* Sends one batch. False: nothing is left for now. */
bool moves_send(struct moves *moves, unsigned region);
/* Freezes, and sends the rest. False: the target has refused `ready`. */
bool moves_ready(struct moves *moves, unsigned region);
/* Gives or aborts, and drops the leftovers. */
void moves_end(struct moves *moves, unsigned region, bool gives);
/* All of these steps. */
void moves_move(struct moves *moves, unsigned region, char tag);
/* The other regions follow the first one, and both shards converge. */
void moves_settle(struct moves *moves);

struct moves_scenario {
    struct sim_scenario scenario;
    void (*play)(struct moves *moves);
};
/* NULL after the last. */
const struct moves_scenario *moves_scenario_at(unsigned i);

#endif
