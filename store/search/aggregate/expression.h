/* Inside store/search/: compiles the expressions of APPLY and FILTER to programs for a stack machine, and runs them. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_EXPRESSION_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_EXPRESSION_H

#include "store/search/aggregate/columns.h"

struct agg_instruction;

/* Compiles into the arena of `columns`, and returns the first instruction. Don't run it after an error. */
const struct agg_instruction *agg_expression_compile(struct agg_columns *columns, struct iovec text);
/* Evaluates a program for one row. The result may borrow from the program, the row and `work->scratch`. */
struct cell agg_expression_run(struct agg_work *work, const struct agg_instruction *first, const struct cell *row);

#endif
