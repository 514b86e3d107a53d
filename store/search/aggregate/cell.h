/* Inside store/search/: the values in the rows of an aggregation. A cell borrows its text or items. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_CELL_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_CELL_H

#include "store/commands/number.h"
#include "store/search/aggregate/work.h"
#include "store/search/part.h"

/* In the order in which they sort. */
enum cell_kind { CELL_MISSING, CELL_NULL, CELL_NUMBER, CELL_TEXT, CELL_LIST };

/* All zero: missing. The functions here take no lists of lists, except for cells_sort and cell_append. */
struct cell {
    enum cell_kind kind;
    uint32_t len; /* in bytes or items */
    union {
        double number;
        const char *text;
        struct cell *items;
    };
};

/* There is only one zero and one NaN. */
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

/* False: it is neither a number nor the text of one. */
bool cell_to_number(struct agg_work *work, struct cell cell, double *number);
/* A text, or a number as clients get it. Empty for other kinds. */
struct iovec cell_to_text(struct cell cell, char digits[NUMBER_DOUBLE_BYTES_MAX]);
bool cell_is_true(struct cell cell);
/* A total order, as memcmp. */
int cell_compare(struct agg_work *work, struct cell a, struct cell b);
/* The same for SORTBY, where null and missing cells come last in both directions. */
int cell_order(struct agg_work *work, struct cell a, struct cell b, bool is_descending);

/* After a failure, these two give empty cells. */
struct cell cell_new_list(struct agg_work *work, struct agg_pool *pool, size_t n);
struct cell cell_copy(struct agg_work *work, struct agg_pool *pool, struct cell cell);
/* To a list that began empty, and has grown only by this function. It may have been shortened. Doesn't copy the item's
 * content. */
void cell_append(struct agg_work *work, struct agg_pool *pool, struct cell *list, struct cell item);

/* Uses the scratch. */
void cells_sort(struct agg_work *work, struct cell list, int (*compare)(void *ctx, struct cell a, struct cell b),
                void *ctx);
/* By cell_compare. */
void cells_sort_values(struct agg_work *work, struct cell *list, bool drops_repeats);

/* A cell in a partial result. What is read borrows from the part and the scratch. */
void cell_write(struct agg_work *work, struct store_reply *to, struct cell cell);
struct cell cell_read(struct agg_work *work, struct part_reader *part);

#endif
