/* Knobs: budgets and limits of work that are constants in production. Each random seed draws its own, often tiny ones,
 * so that a few keys reach the code for backlogs and full batches. They hold for all nodes and stores of a run: this
 * module replaces store/budgets.c and cmd/lockstepd/util/work_limits.c. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_KNOBS_H
#define LOCKSTEP_TESTS_SIM_SIM_KNOBS_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/lockstepd/util/work_limits.h"
#include "store/budgets.h"
#include "store/tier.h"

struct sim_tiering {
    uint32_t starts_ppm; /* so many starts of a process have a scratch file (groups/scratch.h) */
    bool spills_all;     /* the option */
    uint32_t segment_bytes, n_segments;
    struct store_tier_limits most; /* lowers the limits of memory that a node gives each store; 0: not this one */
};

struct sim_knobs {
    struct store_budgets store;
    struct work_limits server;
    unsigned batch_bytes; /* of a log entry; 0: as sim_settings.c draws it */
    unsigned level;       /* the nodes' highest feature level; 0: likewise */
    bool compresses;      /* compress-strings */
    struct sim_tiering tiering;
    /* private */
    uint64_t raised_after; /* the index of sim_knobs_raise_ticks */
    unsigned raised_tick_keys;
};

/* Of the current run. Change them only before its first node starts, except for `first_key_coordinates`. */
extern struct sim_knobs sim_knobs;

struct sim_knobs sim_knobs_default(void);
/* Depends on the seed alone, and changes no other draw. */
struct sim_knobs sim_knobs_draw(uint64_t seed);
/* Likewise. Some seeds have tiering, or with `is_certain` all. */
struct sim_tiering sim_knobs_draw_tiering(uint64_t seed, bool is_certain);
/* For a run with one log: ticks after `index`, which no store has applied yet, may expire at least `tick_keys` keys.
 * Earlier entries keep their meaning when a node replays them. */
void sim_knobs_raise_ticks(uint64_t index, unsigned tick_keys);
/* Stores apply the entry with this index from now on; 0: none. */
void sim_knobs_set_index(uint64_t index);
/* One line, to stdout. */
void sim_knobs_print(const struct sim_knobs *knobs);

#endif
