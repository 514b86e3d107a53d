/* Inside the executor: builds indexes and runs long queries between entries, and parks their requests meanwhile. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_INDEXES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_INDEXES_H

#include "cmd/lockstepd/executor/request.h"
#include "store/command.h"

enum exec_outcome indexes_check(struct executor *ex, const struct store_request *in);

/* Why a query of the request should be parked, or EXEC_UNDECIDED. While an entry is applied nobody can tell,
 * and a query that runs inside an entry has to finish the backfill, which holds up all writes. */
static inline enum exec_outcome indexes_judge(struct executor *ex, const struct store_request *in)
{
    return in->command == NULL || (in->command->categories & CATEGORY_SEARCH) != 0 ? indexes_check(ex, in)
                                                                                   : EXEC_UNDECIDED;
}

/* For a read that is routed again. Handing it to this node's copy too early would park and release it without end. */
enum exec_outcome indexes_judge_parked(struct executor *ex, const struct exec_request *read,
                                       const struct store_request *in);
/* Before a request can get into an entry, or ride on one. */
enum exec_outcome indexes_judge_at_leader(struct executor *ex, const struct exec_request *request,
                                          const struct store_request *in);

/* Once in each loop iteration. */
void indexes_turn(struct executor *ex);

#endif
