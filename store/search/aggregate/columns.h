/* Inside store/search/: gives each property of an aggregation its column in the rows. Knows nothing of the schema: a
 * name that no step has defined is taken to come from the documents. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_COLUMNS_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_COLUMNS_H

#include "store/search/aggregate/cell.h"

#define AGG_COLUMNS_MAX 256u

/* All rows begin with these columns, which have no names. */
enum {
    AGG_POSITION, /* breaks ties: the key's name, the keys of the row's group, or its number after the last SORTBY */
    AGG_DISTANCE, /* the distance that KNN has measured */
    AGG_PAIRS,    /* a list of further names and values for the reply: distances, the score, and what `LOAD *` finds */
    AGG_FIRST_NAMED
};

struct agg_column {
    struct iovec name;
    enum agg_origin { AGG_COMPUTED, AGG_LOADED, AGG_IMPLIED } origin;
    struct iovec identifier; /* where the document has the value; unused if the column is computed */
};

/* The columns of an aggregation. Their names are borrowed. */
struct agg_columns {
    struct agg_column at[AGG_COLUMNS_MAX];
    unsigned first, n; /* GROUPBY has hidden those before `first` */
    bool is_grouped;
    struct search_error *error;
    struct arena arena;
};

/* The next three functions return the number of a column, or 0 if there is none or it can't be added. */
unsigned agg_columns_find(const struct agg_columns *columns, struct iovec name);
/* Adds the column, unless there is one of that name. */
unsigned agg_columns_add(struct agg_columns *columns, struct agg_column column);
/* Finds the column of a property that a step reads. If there is none, adds one that is loaded from the documents. */
unsigned agg_columns_use(struct agg_columns *columns, struct iovec name);

#endif
