/* Inside store/search/: the values in the rows of an aggregation. A cell borrows its text or items. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_CELL_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_CELL_H

#include "store/commands/number.h"
#include "store/search/aggregate/work.h"
#include "store/search/part.h"

/* Cells of different kinds sort in this order. */
enum cell_kind { CELL_MISSING, CELL_NULL, CELL_NUMBER, CELL_TEXT, CELL_LIST };

/* All zero: missing. The functions here take no lists of lists, except for cells_sort and cell_append. */
struct cell {
    enum cell_kind kind;
    uint32_t len; /* in bytes or items */
    union {
        double number;
        const char *text;
        struct cell *items;
        struct agg_lookup *lookup; /* in a reducer's state, whose cell counts as missing */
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
    return term_span(cell.text, cell.len);
}

/* These two treat any other cell as a list of itself. */
static inline uint32_t cell_count(struct cell cell)
{
    return cell.kind == CELL_LIST ? cell.len : 1;
}

static inline struct cell cell_item(struct cell cell, uint32_t i)
{
    return cell.kind == CELL_LIST ? cell.items[i] : cell;
}

/* Converts a cell to a number. False: it is neither a number nor the text of one. */
bool cell_to_number(struct agg_work *work, struct cell cell, double *number);
/* A text, or a number as clients get it. Empty for other kinds. */
struct iovec cell_to_text(struct cell cell, char digits[NUMBER_DOUBLE_BYTES_MAX]);
bool cell_is_true(struct cell cell);
/* Equal cells have equal hashes. The cell is no list. */
uint64_t cell_hash(struct agg_work *work, struct cell cell, uint64_t seed);
/* A total order, as memcmp. Inside a list, null comes last. */
int cell_compare(struct agg_work *work, struct cell a, struct cell b);
/* As cell_compare, for SORTBY, where null and missing cells come last in both directions. */
int cell_order(struct agg_work *work, struct cell a, struct cell b, bool is_descending);

/* After a failure, these two give empty cells. */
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
