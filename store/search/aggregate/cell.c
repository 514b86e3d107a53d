#include "store/search/aggregate/cell.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <xxhash.h>

#define COMPARE_NS 15u
#define TRANSFER_NS 30u

struct cell cell_of_number(double number)
{
    return (struct cell){.kind = CELL_NUMBER, .number = isnan(number) ? (double)NAN : number + 0.0};
}

bool cell_to_number(struct agg_work *w, struct cell cell, double *number)
{
    *number = cell.kind == CELL_NUMBER ? cell.number : 0;
    return cell.kind == CELL_NUMBER || (cell.kind == CELL_TEXT && agg_spend(w, 40 + 4 * (uint64_t)cell.len) &&
                                        number_parse_double(cell_text(cell), number));
}

struct iovec cell_to_text(struct cell cell, char digits[NUMBER_DOUBLE_BYTES_MAX])
{
    if (cell.kind != CELL_NUMBER) {
        return cell.kind == CELL_TEXT ? cell_text(cell) : arg_of("");
    }
    if (fabs(cell.number) < 0x1p63 && cell.number == trunc(cell.number)) {
        return arg_span(digits, number_format_integer((int64_t)cell.number, digits));
    }
    return arg_span(digits, (size_t)snprintf(digits, NUMBER_DOUBLE_BYTES_MAX, "%.12g", cell.number));
}

bool cell_is_true(struct cell cell)
{
    return cell.kind == CELL_NUMBER ? cell.number != 0 : cell.len > 0;
}

uint64_t cell_hash(struct agg_work *w, struct cell cell, uint64_t seed)
{
    const uint64_t rank = cell.kind == CELL_NUMBER ? term_rank(cell.number) : 0;

    (void)agg_spend(w, 15 + cell.len / 8);
    return cell.kind == CELL_TEXT ? XXH3_64bits_withSeed(cell.text, cell.len, seed)
                                  : XXH3_64bits_withSeed(&rank, sizeof rank, ~seed);
}

static int compare_integers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_scalars(struct agg_work *w, struct cell a, struct cell b)
{
    if (!agg_spend(w, COMPARE_NS + (a.len < b.len ? a.len : b.len) / 8) || a.kind != b.kind || a.kind < CELL_NUMBER) {
        return compare_integers(a.kind, b.kind);
    }
    return a.kind == CELL_NUMBER ? compare_integers(term_rank(a.number), term_rank(b.number))
                                 : term_compare(cell_text(a), cell_text(b));
}

int cell_compare(struct agg_work *w, struct cell a, struct cell b)
{
    int order = 0;

    if (a.kind != CELL_LIST || b.kind != CELL_LIST) {
        return compare_scalars(w, a, b);
    }
    for (uint32_t i = 0; agg_spend(w, 2) && order == 0 && i < a.len && i < b.len; i++) {
        order = compare_scalars(w, a.items[i], b.items[i]);
        order = a.items[i].kind <= CELL_NULL || b.items[i].kind <= CELL_NULL ? -order : order;
    }
    return order != 0 ? order : compare_integers(a.len, b.len);
}

int cell_order(struct agg_work *w, struct cell a, struct cell b, bool is_descending)
{
    const int order = cell_compare(w, a, b);
    return is_descending || a.kind <= CELL_NULL || b.kind <= CELL_NULL ? (order < 0) - (order > 0) : order;
}

/* --- Lists -------------------------------------------------------------------------------------------------------- */

struct cell cell_new_list(struct agg_work *w, struct agg_pool *pool, size_t n)
{
    struct cell *items = agg_alloc(w, pool, n * sizeof *items);
    return (struct cell){.kind = CELL_LIST, .len = items != NULL ? (uint32_t)n : 0, .items = items};
}

static struct cell copy_scalar(struct agg_work *w, struct agg_pool *pool, struct cell cell)
{
    if (cell.kind != CELL_TEXT) {
        return cell;
    }
    char *text = agg_alloc(w, pool, cell.len);
    return cell_of_text(text != NULL ? arg_span(memcpy(text, cell.text, cell.len), cell.len) : arg_of(""));
}

struct cell cell_copy(struct agg_work *w, struct agg_pool *pool, struct cell cell)
{
    if (cell.kind != CELL_LIST) {
        return copy_scalar(w, pool, cell);
    }
    const struct cell copy = cell_new_list(w, pool, cell.len);
    for (uint32_t i = 0; i < copy.len; i++) {
        copy.items[i] = copy_scalar(w, pool, cell.items[i]);
    }
    return copy;
}

/* A growable list stores its capacity in the `len` of a hidden cell before its items. */
void cell_append(struct agg_work *w, struct agg_pool *pool, struct cell *list, struct cell item)
{
    if (list->items == NULL || list->len == list->items[-1].len) {
        const struct cell block = cell_new_list(w, pool, 2 * (size_t)list->len + 2);
        if (block.items == NULL) {
            return;
        }
        block.items[0].len = block.len - 1;
        if (list->items != NULL) {
            memcpy(block.items + 1, list->items, list->len * sizeof item);
        }
        *list = (struct cell){.kind = CELL_LIST, .len = list->len, .items = block.items + 1};
    }
    assert(list->items != NULL);
    list->items[list->len++] = item;
}

/* A merge sort, since qsort can't stop when the budget is used up. */
void cells_sort(struct agg_work *w, struct cell list, int (*compare)(void *ctx, struct cell a, struct cell b),
                void *ctx)
{
    const uint32_t n = list.len;
    struct cell *from = list.items, *to = n > 1 ? agg_alloc(w, &w->scratch, n * sizeof *to) : NULL;

    for (uint32_t run = 1; to != NULL && run < n && agg_spend(w, 4 * (uint64_t)n); run *= 2) {
        for (uint32_t at = 0; at < n;) {
            const uint32_t middle = at + run < n ? at + run : n, end = middle + run < n ? middle + run : n;
            for (uint32_t left = at, right = middle; at < end; at++) {
                const bool takes_left =
                    right == end ||
                    (left < middle && (!search_ok(w->error) || compare(ctx, from[left], from[right]) <= 0));
                to[at] = from[takes_left ? left++ : right++];
            }
        }
        memcpy(from, to, n * sizeof *to);
    }
}

static int by_value(void *ctx, struct cell a, struct cell b)
{
    return cell_compare(ctx, a, b);
}

void cells_sort_values(struct agg_work *w, struct cell *list, bool drops_repeats)
{
    uint32_t n = 0;

    cells_sort(w, *list, by_value, w);
    for (uint32_t i = 0; i < list->len; i++) {
        if (!drops_repeats || n == 0 || cell_compare(w, list->items[n - 1], list->items[i]) != 0) {
            list->items[n++] = list->items[i];
        }
    }
    list->len = n;
}

/* --- Partial results ---------------------------------------------------------------------------------------------- */

/* A number is written as its rank (term_rank). No number has the rank 0, so 0 stands for a missing cell. */
void cell_write(struct agg_work *w, struct store_reply *to, struct cell cell)
{
    if (cell.kind == CELL_LIST) {
        to->ops->aggregate(to, STORE_ARRAY, cell.len);
    }
    for (uint32_t i = 0; i < cell_count(cell) && search_ok(w->error); i++) {
        const struct cell item = cell_item(cell, i);
        if (!agg_spend_on_output(w, TRANSFER_NS + item.len / 2, item.len)) {
            break;
        }
        if (item.kind == CELL_TEXT) {
            part_put_text(to, cell_text(item));
        } else if (item.kind == CELL_NULL) {
            to->ops->null(to);
        } else {
            to->ops->integer(to, item.kind == CELL_NUMBER ? (int64_t)term_rank(item.number) : 0);
        }
    }
}

static struct cell read_scalar(struct agg_work *w, struct part_reader *part)
{
    (void)agg_spend(w, TRANSFER_NS);
    if (part_has_next(part, REPLY_INTEGER)) {
        const uint64_t rank = part_take_number(part);
        return rank != 0 ? cell_of_number(term_unrank(rank)) : (struct cell){0};
    }
    const struct reply_element element = part_take(part, REPLY_BULK, REPLY_NULL);
    return element.kind == REPLY_BULK ? cell_of_text(element.text) : (struct cell){.kind = CELL_NULL};
}

struct cell cell_read(struct agg_work *w, struct part_reader *part)
{
    if (!part_has_next(part, REPLY_ARRAY)) {
        return read_scalar(w, part);
    }
    const struct cell list = cell_new_list(w, &w->scratch, part_take(part, REPLY_ARRAY, REPLY_ARRAY).n);
    for (uint32_t i = 0; i < list.len && search_ok(w->error); i++) {
        list.items[i] = read_scalar(w, part);
    }
    return list;
}
