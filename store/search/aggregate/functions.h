/* Inside store/search/: the operators and functions of APPLY and FILTER. Knows nothing of rows. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_FUNCTIONS_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_FUNCTIONS_H

#include "store/search/aggregate/cell.h"

struct agg_call {
    struct agg_work *work;
    const struct agg_function *function;
    const struct cell *args;
    unsigned n;
};

struct agg_function {
    const char *name;
    unsigned args_min, args_max;
    struct cell (*run)(const struct agg_call *call); /* the result may borrow from the arguments and the scratch */
    unsigned precedence; /* operators with a higher one bind more tightly; 0 for a function */
    int variant;         /* distinguishes the functions that share one `run` */
    double (*math)(double);
};
/* The precedence of `!`, `&&` and `||`. */
#define AGG_LOGICAL 1u

/* Finds an operator or function by name, or returns NULL. */
const struct agg_function *agg_function_find(struct iovec name);

#endif
