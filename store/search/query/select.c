#include "store/search/query/select.h"

#include <stdlib.h>

#include "store/search/hidden.h"
#include "store/search/query/match.h"
#include "store/search/query/plan.h"

#define RANDOM_RECORD_NS 120u
#define HEAP_STEP_NS 30u
#define RECORDS_AHEAD 8u
#define FLOATS_AHEAD 1024u

/* The best rows so far, as a heap with the worst one on top. */
struct best {
    struct query *query;
    struct selected *rows;
    uint32_t n, wanted;
    bool is_descending;
};

static bool is_after(const struct best *best, const struct selected *a, const struct selected *b)
{
    struct search_record *const *records = best->query->index->content.records;
    const int order = order_compare(&a->key, &b->key, best->is_descending);
    return (order != 0 ? order : term_compare(search_record_name(records[a->id]), search_record_name(records[b->id]))) >
           0;
}

static void replace_top(struct best *best, struct selected row)
{
    uint32_t at = 0, steps = 1;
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

static void insert(struct best *best, struct selected row)
{
    struct query *q = best->query;
    if (row.key.text.iov_len > 0 && row.key.text.iov_base == q->text.data) {
        row.key.text = arena_copy(&q->arena, row.key.text);
        (void)query_spend(q, row.key.text.iov_len);
    }
    if (best->n == best->wanted) {
        replace_top(best, row);
        return;
    }
    uint32_t at = best->n++;
    for (; at > 0 && is_after(best, &row, &best->rows[(at - 1) / 2]); at = (at - 1) / 2) {
        best->rows[at] = best->rows[(at - 1) / 2];
    }
    best->rows[at] = row;
}

static inline void offer(struct best *best, const struct selected *row)
{
    if (best->n < best->wanted || (best->n > 0 && is_after(best, &best->rows[0], row))) {
        insert(best, *row);
    }
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

/* False: the record has not exactly one such term. */
static bool only_term(const struct search_record *record, uint8_t head, struct iovec *value)
{
    const uint32_t i = search_record_rank(record, term_span(&head, 1));
    if (i == record->n_terms || term_head_of(search_record_term(record, i)) != head) {
        return false;
    }
    *value = term_value(search_record_term(record, i));
    return i + 1 == record->n_terms || term_head_of(search_record_term(record, i + 1)) != head;
}

struct order_key select_sort_key(struct query *q, uint32_t id)
{
    const struct search_record *record = q->index->content.records[id];
    const struct search_field *field = q->sort->field;
    struct order_key key = {0};
    float distance;

    (void)query_spend(q, QUERY_RECORD_NS);
    if (field == NULL) {
        key.is_missing = !match_distance(q, q->sort->distance, id, id, &distance);
        key.rank = term_rank((double)distance);
    } else if ((field->flags & SEARCH_SORTABLE) != 0) {
        key.is_missing = !only_term(record, term_head(field->number, TERM_SORT), &key.text);
    } else if ((field->type != SEARCH_NUMERIC || !only_term(record, term_head(field->number, TERM_VALUE), &key.text)) &&
               query_open(q, record)) {
        key.is_missing = !search_source_sort_key(&q->source, field, &q->text);
        key.text = term_span(q->text.data, key.is_missing ? 0 : q->text.len);
        query_close(q);
    }
    return key;
}

/* --- Looking at every candidate ----------------------------------------------------------------------------------- */

/* Hidden keys cost no budget, but the query may have to pause. */
static bool is_hidden(struct query *q, uint32_t id)
{
    const bool is = search_hides(q->store, &q->index->content, id);
    if (is) {
        (void)query_spend(q, 0);
    }
    return is;
}

static bool is_document(const struct search_record *record)
{
    return record != NULL && !record->has_failed;
}

static uint32_t id_at(const struct candidates *candidates, uint32_t i)
{
    i = i < candidates->n ? i : candidates->n - 1;
    return candidates->ids != NULL ? candidates->ids[i] : i;
}

static bool is_match(struct query *q, const struct candidates *candidates, uint32_t i)
{
    struct search_record *const *records = q->index->content.records;
    const uint32_t id = id_at(candidates, i);

    __builtin_prefetch(&records[id_at(candidates, i + 2 * RECORDS_AHEAD)]);
    for (uint32_t next = i == 0 ? 0 : i + RECORDS_AHEAD; next <= i + RECORDS_AHEAD; next++) {
        const uintptr_t record = (uintptr_t)records[id_at(candidates, next)];
        for (unsigned line = 0; line < 3; line++) {
            __builtin_prefetch((const void *)(record + 64 * line));
        }
    }
    return !is_hidden(q, id) && is_document(records[id]) && query_spend(q, QUERY_RECORD_NS) &&
           (candidates->proven == q->root || match_document(q, id, id_at(candidates, i + 2), candidates->proven));
}

/* Fails the query at once if it can't even afford the cheapest check of each candidate. */
static void expect_checks(struct query *q, const struct candidates *candidates)
{
    const uint64_t all = q->index->content.n_documents, hidden = q->store->hidden_keys;
    const uint64_t n = candidates->ids != NULL ? candidates->n : all > hidden ? all - hidden : 0;

    (void)query_expect(q, n * (candidates->proven != q->root ? QUERY_RECORD_NS + QUERY_CLAUSE_NS
                               : q->knn == NULL              ? QUERY_RECORD_NS
                                                             : 0));
}

/* These two return the number of matches. */
static uint64_t scan(struct best *best, const struct candidates *candidates)
{
    struct query *q = best->query;
    uint64_t total = 0;

    for (uint32_t i = 0; i < candidates->n && search_ok(&q->error); i++) {
        if (is_match(q, candidates, i)) {
            struct selected row = {.id = id_at(candidates, i), .key.rank = term_rank(-q->root->score)};
            if (q->sort != NULL && best->wanted > 0) {
                row.key = select_sort_key(q, row.id);
            }
            offer(best, &row);
            total++;
        }
    }
    return total;
}

static uint64_t scan_nearest(struct best *best, const struct candidates *candidates)
{
    struct query *q = best->query;
    const bool needs_records = candidates->proven != q->root;
    const uint32_t ahead = 1 + (uint32_t)(FLOATS_AHEAD / distance_stride(q->knn->field));
    uint64_t total = 0;
    float distance;

    for (uint32_t i = 0; i < candidates->n && search_ok(&q->error); i++) {
        const uint32_t id = id_at(candidates, i);
        if ((needs_records ? is_match(q, candidates, i) : !is_hidden(q, id)) &&
            match_distance(q, q->knn, id, id_at(candidates, i + ahead), &distance)) {
            offer(best, &(struct selected){.id = id, .key.rank = term_rank((double)distance)});
            total++;
        }
    }
    return total;
}

/* --- Reading in the order of the result --------------------------------------------------------------------------- */

/* Paging by a range of the sort field begins at its border. That is right only where each document has one value, which
 * then is its sort key: another one could be in the range while the first is not. */
static bool is_range_of_sort_keys(const struct query *q)
{
    const struct search_field *field = q->sort != NULL ? q->sort->field : NULL;
    uint64_t ranks[TERM_SOURCE + 1];

    if (field == NULL || q->root->kind != CLAUSE_RANGE || q->root->field != field || field->type != SEARCH_NUMERIC) {
        return false;
    }
    for (enum term_kind kind = TERM_VALUE; kind <= TERM_SOURCE; kind++) {
        const uint8_t head = term_head(field->number, kind);
        ranks[kind] = postings_rank(&q->index->content.terms, term_span(&head, 1));
    }
    return ranks[TERM_VALUE + 1] - ranks[TERM_VALUE] == ranks[TERM_SORT + 1] - ranks[TERM_SORT];
}

static bool walk_begin(const struct query *q, struct place *place)
{
    const struct search_content *c = &q->index->content;
    if (q->sort == NULL) {
        return tree_at(&c->names, 0, place);
    }
    uint8_t border[1 + TERM_NUMBER_BYTES] = {term_head(q->sort->field->number, TERM_SORT)};
    const bool is_range = is_range_of_sort_keys(q);
    if (is_range) {
        memcpy(border + 1, term_value(q->is_descending ? q->root->high : q->root->low).iov_base, TERM_NUMBER_BYTES);
    } else if (q->is_descending) {
        border[0]++;
    }
    const uint64_t rank = postings_rank(&c->terms, term_span(border, is_range ? sizeof border : 1));
    return rank >= q->is_descending && tree_at(&c->terms, rank - q->is_descending, place);
}

/* If many documents match, the first rows are found sooner among the postings of names or of sort keys. The walk gives
 * up when it has cost a part of what a scan of all `total` matches does. False: the scan is needed. */
static bool walk(struct best *best, uint64_t total)
{
    struct query *q = best->query;
    const struct search_content *c = &q->index->content;
    const struct search_field *field = q->sort != NULL ? q->sort->field : NULL;
    const uint64_t steps_max = total / 8;
    struct place place;

    if (best->wanted == 0 || total == 0) {
        return true;
    }
    if ((q->sort != NULL && (field == NULL || (field->flags & SEARCH_SORTABLE) == 0)) ||
        best->wanted * c->n_documents / total > steps_max) {
        return false;
    }
    bool more = walk_begin(q, &place);
    for (uint64_t i = 0; more && i <= steps_max && search_ok(&q->error);) {
        const struct iovec term = posting_term(&place);
        const struct selected row = {.id = posting_id(&place),
                                     .key = field != NULL ? (struct order_key){.text = term_value(term)}
                                                          : (struct order_key){.rank = term_rank(0)}};
        if (field != NULL && term_head_of(term) != term_head(field->number, TERM_SORT)) {
            break;
        }
        if (best->n == best->wanted && (field == NULL || !arg_equal(row.key.text, best->rows[0].key.text))) {
            return true;
        }
        const bool is_visible = !is_hidden(q, row.id);
        i += is_visible;
        if (is_visible && query_spend(q, RANDOM_RECORD_NS) && is_document(c->records[row.id]) &&
            match_document(q, row.id, row.id, NULL)) {
            offer(best, &row);
        }
        more = q->is_descending ? place_previous(&place) : place_next(&place);
    }
    best->n = 0;
    return false;
}

static uint64_t find(struct best *best)
{
    struct query *q = best->query;
    const struct clause *root = q->root;
    const bool may_walk = q->knn == NULL && !root->has_score;
    const bool is_counted = root->kind == CLAUSE_ALL || root->kind == CLAUSE_TERM || is_range_of_sort_keys(q);
    uint64_t total = may_walk && is_counted ? plan_count(q) : 0;

    if (may_walk && is_counted && query_spend(q, 0) && walk(best, total)) {
        return total;
    }
    const struct candidates candidates = plan_candidates(q);
    total = candidates.n;
    if (!may_walk || is_counted || candidates.proven != root || !walk(best, total)) {
        expect_checks(q, &candidates);
        total = (q->knn != NULL ? scan_nearest : scan)(best, &candidates);
    }
    free(candidates.ids);
    return total;
}

static uint32_t rows_wanted(const struct query *q)
{
    uint64_t n = q->offset + q->limit;
    if (q->knn != NULL && (q->sort != NULL || q->k < n)) {
        n = q->k;
    }
    return q->limit == 0 ? 0 : (uint32_t)(n < q->index->content.n_documents ? n : q->index->content.n_documents);
}

struct selection select_rows(struct query *q)
{
    struct best best = {.query = q, .wanted = rows_wanted(q), .is_descending = q->is_descending && q->knn == NULL};
    struct selection selection = {0};

    if (q->root == NULL) {
        return selection;
    }
    plan_estimate(q);
    best.wanted = q->root->estimate < best.wanted ? (uint32_t)q->root->estimate : best.wanted;
    selection.rows = best.rows = malloc((best.wanted + 1) * sizeof *best.rows);
    if (best.rows == NULL || !search_ok(&q->error)) {
        search_fail(&q->error, QUERY_NO_MEMORY);
        return selection;
    }
    selection.total = find(&best);
    selection.n = best.n;
    q->budget_ns = QUERY_REPLY_BUDGETS * query_budget_ns(q->store);
    while (best.n > 1 && search_ok(&q->error)) {
        const struct selected last = best.rows[--best.n];
        best.rows[best.n] = best.rows[0];
        replace_top(&best, last);
    }
    return selection;
}
