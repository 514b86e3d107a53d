/* Prints a table whose columns are as wide as their cells. */
#ifndef LOCKSTEP_LOCKSTEP_TABLE_H
#define LOCKSTEP_LOCKSTEP_TABLE_H

#include <jansson.h>

#define TABLE_COLUMNS_MAX 16u

struct table {
    const char *const *headings; /* borrowed */
    unsigned n_columns;
    unsigned n_left; /* how many columns are aligned to the left; the rest are aligned to the right */
    json_t *cells;   /* private; starts as NULL */
};

/* Adds the next cell, row by row. */
void table_add(struct table *table, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Fills the rest of the row with "-". */
void table_end_row(struct table *table);
/* Prints the table without its empty columns, and frees the cells. */
void table_print(struct table *table);

#endif
