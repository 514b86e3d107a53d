#include "store/search/query/walk.h"

#include "store/search/hidden.h"
#include "store/search/query/match.h"

#define PAIR_NS 10u
#define RANDOM_RECORD_NS 120u
/* A walk's budget for each match of the query: half of what ranking that match would cost. */
#define MATCH_NS 20u

bool walk_is_possible(const struct query *q)
{
    return q->knn == NULL && !q->root->is_scored &&
           (q->sort == NULL || (q->sort->field != NULL && (q->sort->field->flags & SEARCH_SORTABLE) != 0));
}

/* If the query is a range of the sort field, a walk can begin at the range's border. That is correct only if each
 * document has one value, which then is its sort key. Otherwise a later value could be in the range while the first is
 * not. */
bool walk_is_in_range(const struct query *q)
{
    const struct search_field *field = q->sort != NULL ? q->sort->field : NULL;
    uint64_t ranks[TERM_KINDS + 1];

    if (field == NULL || q->root->kind != CLAUSE_RANGE || q->root->field != field || field->type != SEARCH_NUMERIC) {
        return false;
    }
    for (enum term_kind kind = TERM_VALUE; kind <= TERM_KINDS; kind++) {
        const uint8_t head = term_head(field->number, kind);
        ranks[kind] = postings_rank(&q->index->content.terms, arg_span(&head, 1));
    }
    return ranks[TERM_VALUE + 1] - ranks[TERM_VALUE] == ranks[TERM_SORT + 1] - ranks[TERM_SORT];
}

static bool walk_begin(const struct query *q, struct cursor *cursor)
{
    const struct search_index_data *c = &q->index->content;
    if (q->sort == NULL) {
        return tree_at(&c->names, 0, cursor);
    }
    uint8_t border[1 + TERM_NUMBER_BYTES] = {term_head(q->sort->field->number, TERM_SORT)};
    const bool is_range = walk_is_in_range(q);
    if (is_range) {
        memcpy(border + 1, term_value(q->is_descending ? q->root->high : q->root->low).iov_base, TERM_NUMBER_BYTES);
    } else if (q->is_descending) {
        border[0]++;
    }
    const uint64_t rank = postings_rank(&c->terms, arg_span(border, is_range ? sizeof border : 1));
    return rank >= q->is_descending && tree_at(&c->terms, rank - q->is_descending, cursor);
}

static bool is_match(struct query *q, const struct id_set *matches, uint32_t id)
{
    const struct search_index_data *c = &q->index->content;

    if (search_hides(q->store, c, id)) {
        (void)query_spend(q, q->is_sliced ? PAIR_NS : 0);
        return false;
    }
    if (!query_spend(q, PAIR_NS) || !id_set_has(&c->live, id) || (matches != NULL && !id_set_has(matches, id))) {
        return false;
    }
    return query_spend(q, RANDOM_RECORD_NS) && (matches != NULL || match_leaf(q, q->root, id, id) > 0);
}

bool walk_rows(struct best *best, const struct id_set *matches, uint64_t total)
{
    struct query *q = best->query;
    const struct search_field *field = q->sort != NULL ? q->sort->field : NULL;
    const uint64_t slices_ns = UINT64_C(8) * QUERY_SLICE_NS,
                   ns_max = q->is_sliced && total * MATCH_NS > slices_ns ? slices_ns : total * MATCH_NS;
    const int64_t end_ns = q->budget_ns - (int64_t)ns_max;
    struct cursor cursor;

    if (best->capacity == 0 || total == 0) {
        return true;
    }
    const uint64_t steps = best->capacity * q->index->content.n_documents / total;
    if (steps * PAIR_NS + (matches != NULL ? best->capacity : steps) * RANDOM_RECORD_NS > ns_max) {
        return false;
    }
    for (bool more = walk_begin(q, &cursor); more && q->budget_ns >= end_ns && search_ok(&q->error);) {
        const struct iovec term = posting_term(&cursor);
        const struct selected row = {.id = posting_id(&cursor),
                                     .key = field != NULL ? (struct order_key){.text = term_value(term)}
                                                          : (struct order_key){.rank = term_rank(0)}};
        if (field != NULL && term_head_of(term) != term_head(field->number, TERM_SORT)) {
            break;
        }
        if (best->n == best->capacity && (field == NULL || !arg_equal(row.key.text, best->rows[0].key.text))) {
            return true;
        }
        if (is_match(q, matches, row.id)) {
            best_offer(best, &row);
        }
        more = q->is_descending ? cursor_previous(&cursor) : cursor_next(&cursor);
    }
    best_clear(best);
    return false;
}
