/* Inside store/search/: one stage of an aggregation. Rows pass its APPLY and FILTER steps, and are then collected as
 * *entries*. For AGG_ARRANGE those are the rows that may be within the limit; for AGG_GROUP, the keys of a group and
 * the states of its reducers. Owns the entries. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_TABLE_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_TABLE_H

#include "store/search/aggregate/pipeline.h"

struct agg_table {
    /* public */
    struct agg_work *work;
    const struct agg_step *step; /* the one that collects */
    uint64_t n_rows;             /* rows that have reached `step` */
    struct cell entries;         /* a list of lists */
    unsigned width;              /* of an entry */
    /* private */
    const struct agg_step *first;
    unsigned n_columns;
    struct agg_pool pool;
    size_t trimmed_bytes;      /* of the pool, after the last trim. 0: no row was dropped yet */
    struct agg_lookup *lookup; /* of groups */
};

/* Initializes the stage that begins with the step `first`. */
void agg_table_init(struct agg_table *table, struct agg_work *work, const struct agg_pipeline *pipeline,
                    const struct agg_step *first);
void agg_table_fini(struct agg_table *table);
/* Changes the row, and copies what it keeps. Clears the scratch. */
void agg_table_add_row(struct agg_table *table, struct cell *row);
/* Merges an entry of another table of the same stage. It may be any `width` cells. */
void agg_table_add_entry(struct agg_table *table, struct cell entry);
/* After the last input: sorts the rows of AGG_ARRANGE, and drops those after the limit. */
void agg_table_sort(struct agg_table *table);
/* After agg_table_sort: feeds the table's output to the next stage. */
void agg_table_pour(struct agg_table *table, struct agg_table *next);

#endif
