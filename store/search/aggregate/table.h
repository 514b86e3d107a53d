/* Inside store/search/: one stage of an aggregation. Rows pass its APPLY and FILTER steps, and are then collected as
 * *entries*. For AGG_ARRANGE those are the rows that may be within the limit; for AGG_GROUP, the keys of a group and
 * the states of its reducers. Owns the entries. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_TABLE_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_TABLE_H

#include "store/search/aggregate/pipeline.h"

struct agg_table {
    /* public */
    struct agg_work *work;
    const struct agg_step *step; /* the step that collects the rows */
    uint64_t n_rows;             /* rows that have reached `step` */
    struct cell entries;         /* a list of lists */
    unsigned width;              /* the number of cells in an entry */
    /* private */
    const struct agg_step *first;
    unsigned n_columns;
    struct agg_pool pool;
    size_t trimmed_bytes;      /* the pool's size after the last trim, or 0 if no row was dropped yet */
    struct agg_lookup *lookup; /* finds the entry of a group */
};

/* Initializes the stage that begins with the step `first`. */
void agg_table_init(struct agg_table *table, struct agg_work *work, const struct agg_pipeline *pipeline,
                    const struct agg_step *first);
void agg_table_fini(struct agg_table *table);
/* Passes a row through the stage's steps, which change it, and copies what the table keeps. Clears the scratch pool. */
void agg_table_add_row(struct agg_table *table, struct cell *row);
/* Merges an entry of another table of the same stage. It may be any `width` cells. */
void agg_table_add_entry(struct agg_table *table, struct cell entry);
/* Sorts the rows of AGG_ARRANGE, and drops those after the limit. Call after the last input. */
void agg_table_sort(struct agg_table *table);
/* Feeds the table's output to the next stage. Call after agg_table_sort. */
void agg_table_pour(struct agg_table *table, struct agg_table *next);

#endif
