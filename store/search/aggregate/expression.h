/* Inside store/search/: compiles the expressions of APPLY and FILTER to programs for a stack machine, and runs them. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_EXPRESSION_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_EXPRESSION_H

#include "store/search/aggregate/columns.h"

struct agg_instruction;

/* Gives the first instruction, in the arena of the columns. It must not be run after an error. */
const struct agg_instruction *agg_expression_compile(struct agg_columns *columns, struct iovec text);
/* The result may borrow from the program, the row and the scratch. */
struct cell agg_expression_run(struct agg_work *work, const struct agg_instruction *first, const struct cell *row);

#endif
