/* Inside the executor: builds indexes between entries, and parks queries until theirs is up to date. */
#ifndef LOCKSTEP_CMD_LOCKSTEPD_EXECUTOR_READS_INDEXES_H
#define LOCKSTEP_CMD_LOCKSTEPD_EXECUTOR_READS_INDEXES_H

#include "cmd/lockstepd/executor/request.h"
#include "store/search.h"

/* False: the read is a query that should wait. */
static inline bool indexes_are_ready(struct store *store, const struct store_request *in)
{
    return (in->command->categories & CATEGORY_SEARCH) == 0 || store_search_prepare(store, in);
}

void indexes_await(struct executor *ex, struct exec_request *request);
/* Once in each loop iteration. */
void indexes_turn(struct executor *ex);

#endif
