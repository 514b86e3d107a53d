#include "store/search/query/best.h"

#include <stdlib.h>

#include "store/search/query/score.h"

#define NAME_NS 20u
#define HEAP_STEP_NS 20u

static bool is_after(const struct best *best, const struct selected *a, const struct selected *b)
{
    const int order = order_compare(&a->key, &b->key, best->is_descending);
    return (order != 0 ? order : term_compare(a->name, b->name)) > 0;
}

static void sift_down(struct best *best, uint32_t at, struct selected row)
{
    uint64_t steps = 1;
    for (uint32_t child; (child = 2 * at + 1) < best->n; at = child, steps++) {
        child += child + 1 < best->n && is_after(best, &best->rows[child + 1], &best->rows[child]);
        if (!is_after(best, &best->rows[child], &row)) {
            break;
        }
        best->rows[at] = best->rows[child];
    }
    best->rows[at] = row;
    (void)query_spend(best->query, HEAP_STEP_NS * steps);
}

static void push(struct best *best, struct selected row)
{
    uint32_t at = best->n++;
    for (; at > 0 && is_after(best, &row, &best->rows[(at - 1) / 2]); at = (at - 1) / 2) {
        best->rows[at] = best->rows[(at - 1) / 2];
        (void)query_spend(best->query, HEAP_STEP_NS / 4);
    }
    best->rows[at] = row;
}

static bool ensure_capacity(struct best *best)
{
    if (best->n < best->allocated) {
        return true;
    }
    const uint32_t n = 2 * best->allocated + 16;
    struct selected *rows = realloc(best->rows, n * sizeof *rows);
    if (rows != NULL) {
        best->rows = rows;
        best->allocated = n;
    }
    return rows != NULL;
}

/* The name and the text of the key share one block. */
void best_insert(struct best *best, struct selected row)
{
    struct query *q = best->query;
    const bool is_full = best->n == best->capacity;

    row.name = search_record_name(q->index->content.records[row.id]);
    row.score = q->scorer->gain > 0 ? row.score : q->index->definition.score;
    if (!query_spend(q, NAME_NS) || (is_full && !is_after(best, best->rows, &row))) {
        return;
    }
    const size_t len = row.name.iov_len + row.key.text.iov_len;
    char *block =
        is_full || ensure_capacity(best) ? realloc(is_full ? best->rows->name.iov_base : NULL, len + 1) : NULL;
    if (block == NULL) {
        search_fail(&q->error, QUERY_NO_MEMORY);
        return;
    }
    row.name.iov_base = memcpy(block, row.name.iov_base, row.name.iov_len);
    if (row.key.text.iov_len > 0) {
        row.key.text.iov_base = memcpy(block + row.name.iov_len, row.key.text.iov_base, row.key.text.iov_len);
    }
    if (is_full) {
        sift_down(best, 0, row);
    } else {
        push(best, row);
    }
    (void)query_spend(q, len);
}

void best_remove(struct best *best, const struct id_set *ids)
{
    const uint32_t n = best->n;

    best->n = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (id_set_has(ids, best->rows[i].id)) {
            free(best->rows[i].name.iov_base);
        } else {
            best->rows[best->n++] = best->rows[i];
        }
    }
    for (uint32_t i = best->n / 2; best->n < n && i-- > 0;) {
        sift_down(best, i, best->rows[i]);
    }
    best->capacity = n == best->capacity ? best->n : best->capacity;
}

struct selected *best_sorted(const struct best *best)
{
    struct best copy = *best;

    copy.rows = malloc((best->n + (size_t)1) * sizeof *copy.rows);
    if (copy.rows == NULL) {
        search_fail(&best->query->error, QUERY_NO_MEMORY);
        return NULL;
    }
    for (uint32_t i = 0; i < best->n; i++) {
        copy.rows[i] = best->rows[i];
    }
    while (copy.n > 1 && search_ok(&best->query->error)) {
        const struct selected last = copy.rows[--copy.n];
        copy.rows[copy.n] = copy.rows[0];
        sift_down(&copy, 0, last);
    }
    return copy.rows;
}

void best_clear(struct best *best)
{
    for (uint32_t i = 0; i < best->n; i++) {
        free(best->rows[i].name.iov_base);
    }
    free(best->rows);
    best->rows = NULL;
    best->n = best->allocated = 0;
}
