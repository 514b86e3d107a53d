/* Inside store/search/: the values in the rows of an aggregation. A cell borrows its text or items. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_CELL_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_CELL_H

#include "store/commands/number.h"
#include "store/search/aggregate/work.h"
#include "store/search/part.h"

/* Cells of different kinds sort in this order. */
enum cell_kind { CELL_MISSING, CELL_NULL, CELL_NUMBER, CELL_TEXT, CELL_LIST };

/* A zeroed cell is CELL_MISSING. Only cells_sort and cell_append accept lists of lists. */
struct cell {
    enum cell_kind kind;
    uint32_t len; /* the bytes of a text, or the items of a list */
    union {
        double number;
        const char *text;
        struct cell *items;
        struct agg_lookup *lookup; /* used only in a reducer's state; the cell counts as missing */
    };
};

/* Normalizes the number, so that there is only one zero and one NaN. */
struct cell cell_of_number(double number);

static inline struct cell cell_of_text(struct iovec text)
{
    return (struct cell){
        .kind = CELL_TEXT, .len = (uint32_t)text.iov_len, .text = text.iov_len > 0 ? text.iov_base : ""};
}

static inline struct iovec cell_text(struct cell cell)
{
    return arg_span(cell.text, cell.len);
}

/* cell_count and cell_item treat a cell that is not a list as a list of that one cell. */
static inline uint32_t cell_count(struct cell cell)
{
    return cell.kind == CELL_LIST ? cell.len : 1;
}

static inline struct cell cell_item(struct cell cell, uint32_t i)
{
    return cell.kind == CELL_LIST ? cell.items[i] : cell;
}

/* Converts a cell to a number. Returns false if the cell is neither a number nor the text of one. */
bool cell_to_number(struct agg_work *work, struct cell cell, double *number);
/* Returns the cell's text, or its number formatted as clients get it. The result is empty for other kinds. */
struct iovec cell_to_text(struct cell cell, char digits[NUMBER_DOUBLE_BYTES_MAX]);
bool cell_is_true(struct cell cell);
/* Hashes a cell, which must not be a list. Equal cells have equal hashes. */
uint64_t cell_hash(struct agg_work *work, struct cell cell, uint64_t seed);
/* Compares two cells by a total order, and returns as memcmp does. Inside a list, null comes last. */
int cell_compare(struct agg_work *work, struct cell a, struct cell b);
/* As cell_compare, for SORTBY, where null and missing cells come last in both directions. */
int cell_order(struct agg_work *work, struct cell a, struct cell b, bool is_descending);

/* These allocate a list of `n` items, or a copy of a cell, in `pool`. After a failure they return empty cells. */
struct cell cell_new_list(struct agg_work *work, struct agg_pool *pool, size_t n);
struct cell cell_copy(struct agg_work *work, struct agg_pool *pool, struct cell cell);
/* Appends a shallow copy of `item`. The list must have begun empty, and have grown only by this function. */
void cell_append(struct agg_work *work, struct agg_pool *pool, struct cell *list, struct cell item);

/* Sorts a list of cells, using `work->scratch`. */
void cells_sort(struct agg_work *work, struct cell list, int (*compare)(void *ctx, struct cell a, struct cell b),
                void *ctx);
/* Sorts a list by cell_compare, and optionally removes duplicates. */
void cells_sort_values(struct agg_work *work, struct cell *list, bool drops_repeats);

/* Write and read a cell of a partial result. A cell that was read borrows from `part` and from `work->scratch`. */
void cell_write(struct agg_work *work, struct store_reply *to, struct cell cell);
struct cell cell_read(struct agg_work *work, struct part_reader *part);

#endif
