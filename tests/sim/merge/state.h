/* Looks into the stores of merge groups. Knows nothing of nodes. */
#ifndef LOCKSTEP_TESTS_SIM_MERGE_STATE_H
#define LOCKSTEP_TESTS_SIM_MERGE_STATE_H

#include "store/merge.h"
#include "tests/sim/sim_reply.h"
#include "tests/sim/sim_world.h"

#define MERGE_REGIONS 3u
#define MERGED_SHARDS_MAX 3u

/* Execute a read: words with single spaces between them. */
void merge_read(struct store *store, const char *line, struct sim_reply *reply);
/* Value `i` of a reply as a number. Nil is 0. */
int64_t merge_number(const struct sim_reply *reply, unsigned i);
/* The same of the reply to a read. */
int64_t merge_read_number(struct store *store, const char *line);

/* Has each group merged all changes of the others, and sealed all origins but theirs? */
bool merge_is_quiet(struct store *const stores[MERGE_REGIONS]);
/* Then their cells must be equal. */
void merge_check_equal(struct sim_world *world, struct store *const stores[MERGE_REGIONS]);
/* Is neither a key left, nor anything that merging keeps for one? */
bool merge_is_empty(struct store *store);
/* One line to stderr. */
void merge_print_state(struct store *store, unsigned region);

#endif
