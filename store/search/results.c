/* Merges the partial results of a query into the reply of FT.SEARCH. */
#include <stdlib.h>

#include "base/number.h"
#include "store/commands/merge_sort.h"
#include "store/search/envelope.h"
#include "store/search/aggregate/aggregate.h"
#include "store/search/pausing.h"
#include "store/search/part.h"
#include "store/search/query/order.h"

#define ITEM_NS 20u
#define COMPARISON_NS 40u

struct row {
    struct iovec name;
    struct order_key key;
    uint64_t distance, score; /* both are encoded by term_rank */
    size_t n_items;
    struct reply_reader items; /* names and values */
};

struct results {
    uint64_t head[PART_HEAD_ITEMS];
    struct row *rows;
    size_t n;
    struct agg_work *work; /* lets a long merge pause; may be NULL */
};

static void spend(const struct results *r, uint64_t ns)
{
    if (r->work != NULL) {
        (void)agg_spend(r->work, ns);
    }
}

static void read_row(struct part_reader *part, struct row *row)
{
    part_take_array(part, PART_ROW_ITEMS);
    row->name = part_take_text(part);
    row->distance = part_take_number(part);
    row->score = part_take_number(part);
    row->key.rank = part_take_number(part);
    const struct reply_element text = part_take(part, REPLY_BULK, REPLY_NULL);
    row->key.is_missing = text.kind == REPLY_NULL;
    row->key.text = text.text;
    row->n_items = part_take(part, REPLY_ARRAY, REPLY_ARRAY).n;
    row->items = part->reader;
    if (row->n_items % 2 != 0) {
        part_fail(part, PART_MALFORMED);
    }
    for (size_t i = 0; i < row->n_items; i++) {
        (void)part_take(part, REPLY_BULK, REPLY_NULL);
    }
}

static void read_part(struct part_reader *part, struct results *r, bool is_first)
{
    part_take_array(part, PART_HEAD_ITEMS + 1);
    for (unsigned i = 0; i < PART_HEAD_ITEMS; i++) {
        const uint64_t number = part_take_number(part);
        if (is_first || i == PART_TOTAL) {
            r->head[i] += number;
        } else if (r->head[i] != number) {
            part_fail(part, STORE_SEARCH_OTHER_VERSION);
        }
    }
    const size_t n = part_take(part, REPLY_ARRAY, REPLY_ARRAY).n;
    struct row *rows = n <= QUERY_ROWS_MAX ? realloc(r->rows, (r->n + n + 1) * sizeof *rows) : NULL;
    if (rows == NULL) {
        part_fail(part, n <= QUERY_ROWS_MAX ? QUERY_NO_MEMORY : PART_MALFORMED);
        return;
    }
    r->rows = rows;
    for (size_t i = 0; i < n; i++, r->n++) {
        read_row(part, &rows[r->n]);
        spend(r, ITEM_NS * (PART_ROW_ITEMS + rows[r->n].n_items));
    }
}

static int by_distance(void *results, const void *first, const void *second)
{
    const struct row *a = first, *b = second;
    spend(results, COMPARISON_NS);
    return a->distance != b->distance ? (a->distance > b->distance ? 1 : -1) : term_compare(a->name, b->name);
}

static int by_key(void *results, const void *first, const void *second)
{
    const struct results *r = results;
    const struct row *a = first, *b = second;
    const int order = order_compare(&a->key, &b->key, (r->head[PART_FLAGS] & PART_DESCENDING) != 0);
    spend(results, COMPARISON_NS);
    return order != 0 ? order : term_compare(a->name, b->name);
}

/* Sorts the rows with `compare`. Returns false if out of memory. */
static bool sort_rows(struct results *r, int (*compare)(void *results, const void *a, const void *b))
{
    void *arrays[2] = {r->rows, malloc((r->n + 1) * sizeof *r->rows)};

    if (arrays[1] == NULL) {
        return false;
    }
    (void)merge_sort(NULL, arrays, r->n, &(struct merge_sort){sizeof *r->rows, compare, r});
    r->rows = arrays[0];
    free(arrays[1]);
    return true;
}

/* Puts the rows into the order of the reply. Returns false if out of memory. */
static bool order_rows(struct results *r, unsigned n_parts)
{
    if ((r->head[PART_FLAGS] & PART_KNN) == 0) {
        return n_parts == 1 || sort_rows(r, by_key);
    }
    const bool is_sorted = sort_rows(r, by_distance);
    r->n = min_u64(r->n, r->head[PART_K]);
    r->head[PART_TOTAL] = min_u64(r->head[PART_TOTAL], r->head[PART_K]);
    return is_sorted && sort_rows(r, by_key);
}

/* RESP3 names the items that RESP2 gives by position. */
static void put_label(struct store_reply *to, int proto, const char *label)
{
    if (proto > 2) {
        to->ops->status(to, label);
    }
}

static void put_row(struct store_reply *to, int proto, const struct row *row, uint64_t flags)
{
    put_label(to, proto, "id");
    part_put_text(to, row->name);
    if ((flags & PART_SCORES) != 0) {
        put_label(to, proto, "score");
        to->ops->real(to, term_unrank(row->score));
    }
    if ((flags & PART_DOCUMENTS) != 0) {
        struct reply_reader items = row->items;
        put_label(to, proto, "extra_attributes");
        to->ops->aggregate(to, STORE_MAP, row->n_items / 2);
        for (size_t i = 0; i < row->n_items; i++) {
            reply_play(&items, to);
        }
    }
    envelope_put_empty_list(to, proto, "values");
}

static void write_cb(void *ctx, struct store_reply *to, int proto)
{
    const struct results *r = ctx;
    const uint64_t flags = r->head[PART_FLAGS];
    const size_t first = min_u64(r->head[PART_OFFSET], r->n), n = min_u64(r->head[PART_LIMIT], r->n - first);
    const size_t per_row = 1u + ((flags & PART_SCORES) != 0) + ((flags & PART_DOCUMENTS) != 0);

    envelope_open(to, proto, r->head[PART_TOTAL], proto > 2 ? n : n * per_row);
    for (size_t i = first; i < first + n; i++) {
        if (proto > 2) {
            to->ops->aggregate(to, STORE_MAP, per_row + 1);
        }
        put_row(to, proto, &r->rows[i], flags);
    }
    envelope_close(to, proto, r->head[PART_TOTAL]);
}

static void merge_rows(const struct reply_reader *parts, unsigned n, struct agg_work *work, struct store_reply *to)
{
    struct results r = {.work = work};
    struct part_reader part = {0};

    for (unsigned i = 0; i < n; i++) {
        part.reader = parts[i];
        part_unpack(&part);
        read_part(&part, &r, i == 0);
    }
    const bool is_knn = (r.head[PART_FLAGS] & PART_KNN) != 0;
    if (!is_knn && min_u64(r.n, r.head[PART_OFFSET] + r.head[PART_LIMIT]) > QUERY_ROWS_MAX) {
        part_fail(&part, QUERY_TOO_MANY_ROWS);
    }
    if (part.error.iov_base == NULL && r.rows != NULL && !order_rows(&r, n)) {
        part_fail(&part, QUERY_NO_MEMORY);
    }
    if (part.error.iov_base != NULL || r.rows == NULL) {
        to->ops->error(to, part.error.iov_base, part.error.iov_len);
        free(r.rows);
        return;
    }
    if ((r.head[PART_FLAGS] & PART_NORMALIZED) != 0 && r.n > 0 && term_unrank(r.rows->score) > 0) {
        for (size_t i = r.n; i-- > 0;) {
            r.rows[i].score = term_rank(term_unrank(r.rows[i].score) / term_unrank(r.rows->score));
        }
    }
    store_reply_forms(to, (struct store_forms){write_cb, &r});
    free(r.rows);
}

void store_search_merge(const struct reply_reader *parts, unsigned n, struct store_reply *to)
{
    merge_rows(parts, n, NULL, to);
}

static bool spend_cb(void *work, uint64_t ns)
{
    return agg_spend(work, ns);
}

/* The limits on rows and bytes bound this work, so it has no budget. */
bool store_search_merge_rows(struct store_search_merger *merge, struct store_reply *to)
{
    struct search_error error = {{0}};
    struct agg_work work = {.merge = merge, .error = &error};
    struct pausing_reply pausing;

    merge->budget_ns = INT64_MAX;
    merge_rows(merge->parts, merge->n_parts, &work, pausing_reply_init(&pausing, to, spend_cb, &work));
    return agg_merge_end(merge, &work);
}
