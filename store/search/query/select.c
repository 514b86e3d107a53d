/* The stages of a selection:
 *
 *   COLLECTING --> MATCHING --------------> DONE <--> REVISING
 *        |                                   ^
 *        +-------> COUNTING --> RANKING -----+
 *
 * MATCHING ranks as it goes. COUNTING comes instead if a walk (walk.h) may find the rows, and RANKING only if that
 * gives up. If the postings alone give the total, a walk is tried before all else.
 *
 * KNN with a graph goes from COUNTING to PROPOSING (nearest.h). REVISING then measures the proposed documents. */
#include "store/search/query/select.h"

#include <assert.h>

#include "store/search/hidden.h"
#include "store/search/query/match.h"
#include "store/search/query/nearest.h"
#include "store/search/query/plan.h"
#include "store/search/query/score.h"
#include "store/search/query/walk.h"
#include "store/search/query/window.h"

#define OFFER_NS 3u
#define RECORDS_AHEAD 8u
#define SPARSE_IDS 512u
#define FLOATS_AHEAD 1024u
/* Windows grow while they cost less than this and the next match may be near, and shrink when they cost four times as
 * much or it is far. */
#define WINDOW_NS INT64_C(50000)

enum stage { COLLECTING, MATCHING, COUNTING, RANKING, PROPOSING, REVISING, DONE };

struct selector {
    enum stage stage;
    struct best best;
    uint64_t total;
    struct id_set matches, changed;
    const struct id_set *with_vector; /* the documents with a vector, if a KNN may use a graph; else NULL */
    uint32_t at, end;                 /* the range of ids that the stage has yet to process */
    uint32_t window_words;
};

/* --- Keys --------------------------------------------------------------------------------------------------------- */

/* Sets `value` to that of the record's term with this head. Returns false unless there is exactly one such term. */
static bool only_term(const struct search_record *record, uint8_t head, struct iovec *value)
{
    const uint32_t i = search_record_rank(record, arg_span(&head, 1));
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
        key.text = arg_span(q->text.data, key.is_missing ? 0 : q->text.len);
        query_close(q);
    }
    return key;
}

/* --- One window --------------------------------------------------------------------------------------------------- */

/* Most matches of a common word are below the worst of the best rows, and cost only a comparison. */
static void rank_by_score(struct selector *s, struct window w, const struct window_result *found)
{
    struct query *q = s->best.query;
    struct search_record *const *records = q->index->content.records + w.base;
    double least = s->best.n == s->best.capacity ? s->best.rows->score : 0;
    uint16_t offsets[ID_PAGE_IDS];
    uint32_t n = 0;

    for (uint32_t i = 0; i < found->n; i++) {
        if (!(found->scores[found->offsets[i]] < least)) {
            offsets[n++] = found->offsets[i];
            __builtin_prefetch((const void *)&records[found->offsets[i]]);
        }
    }
    (void)query_spend(q, found->n);
    for (uint32_t i = 0, fetched = 0; i < n; i++) {
        for (; fetched < n && fetched <= i + RECORDS_AHEAD; fetched++) { /* ties need the names */
            __builtin_prefetch(records[offsets[fetched]] + 1);
        }
        const uint32_t at = offsets[i];
        if (found->scores[at] < least || (found->bits[at / 64] >> at % 64 & 1) == 0) {
            continue;
        }
        const double score = score_finish(q, w.base + at, found->scores[at]);
        best_offer(&s->best, &(struct selected){.id = w.base + at, .score = score, .key.rank = term_rank(-score)});
        least = s->best.n == s->best.capacity ? s->best.rows->score : 0;
        if (!query_spend(q, OFFER_NS)) {
            return;
        }
    }
}

/* Ranks a window's matches in any order other than by score. With KNN, a document without a vector is cleared from
 * `bits`. `scores` may be NULL. */
static void rank(struct selector *s, struct window w, uint64_t *bits, const double *scores)
{
    struct query *q = s->best.query;
    const uint32_t ahead =
        q->knn != NULL ? 1 + (uint32_t)(FLOATS_AHEAD / distance_stride(q->knn->field)) : RECORDS_AHEAD;
    uint16_t offsets[ID_PAGE_IDS];
    const uint32_t n = window_list(w, bits, offsets);

    (void)query_spend(q, (uint64_t)n * OFFER_NS);
    for (uint32_t i = 0; i < n && search_ok(&q->error); i++) {
        const uint32_t at = offsets[i], ahead_id = w.base + offsets[i + ahead < n ? i + ahead : i];
        struct selected row = {.id = w.base + at, .key.rank = term_rank(0)};
        float distance;
        if (q->knn != NULL && !match_distance(q, q->knn, row.id, ahead_id, &distance)) {
            bits[at / 64] &= ~(UINT64_C(1) << at % 64);
            continue;
        }
        if (q->knn != NULL) {
            row.key.rank = term_rank((double)distance);
        } else {
            __builtin_prefetch(q->index->content.records[ahead_id] + 1);
            row.key = q->sort != NULL ? select_sort_key(q, row.id) : row.key;
        }
        if (scores != NULL && best_admits(&s->best, &row.key)) {
            row.score = score_finish(q, row.id, scores[at]);
        }
        best_offer(&s->best, &row);
    }
}

/* Hidden keys cost no budget, but the query may have to pause. */
static void drop_hidden(struct query *q, struct window w, uint64_t *bits)
{
    WINDOW_EACH (at, w, bits) {
        bits[at / 64] &= ~((uint64_t)search_hides(q->store, &q->index->content, w.base + at) << at % 64);
    }
    (void)query_spend(q, 0);
}

static void run_window(struct selector *s, struct window w, const uint64_t *due)
{
    struct query *q = s->best.query;
    const uint64_t *live = id_page_word(id_set_page(&q->index->content.live, w.base), w.base);
    uint64_t wanted[ID_PAGE_WORDS];

    for (uint32_t i = 0; i < w.n_words; i++) {
        wanted[i] =
            due[i] & live[i] & (s->with_vector != NULL ? id_set_word(s->with_vector, w.base + 64 * i) : UINT64_MAX);
    }
    if (s->stage == RANKING) {
        rank(s, w, wanted, NULL);
        return;
    }
    struct window_result *found = window_match(q, w, wanted);
    if (found == NULL) {
        return;
    }
    if (q->store->hidden_keys > 0) {
        drop_hidden(q, w, found->bits);
    }
    if (q->root->is_scored && q->knn == NULL && q->sort == NULL && s->best.capacity > 0) {
        rank_by_score(s, w, found);
    } else if (s->stage != COUNTING && (s->best.capacity > 0 || q->knn != NULL)) {
        rank(s, w, found->bits, q->root->is_scored ? found->scores : NULL);
    }
    if (id_set_page(&s->matches, w.base) == NULL && id_bits_next(found->bits, w.n_words, 0) == window_ids(w)) {
        return;
    }
    uint64_t *matches = id_page_word(id_set_make_page(&s->matches, w.base), w.base);
    uint64_t total = s->total;
    for (uint32_t i = 0; s->stage == REVISING && i < w.n_words; i++) {
        total -= id_bits_count(matches[i] & due[i]);
        matches[i] &= ~due[i];
    }
    for (uint32_t i = 0; i < w.n_words; i++) {
        total += id_bits_count(found->bits[i]);
        matches[i] |= found->bits[i];
    }
    s->total = total;
}

/* --- Stages ------------------------------------------------------------------------------------------------------- */

/* Processes the stage's next window of ids. Returns false if none is left. */
static bool next_window(struct selector *s)
{
    struct query *q = s->best.query;
    const struct id_set *due = s->stage == REVISING  ? &s->changed
                               : s->stage == RANKING ? &s->matches
                                                     : &q->index->content.live;
    const bool skips = s->stage < RANKING && q->root->next > s->at;
    const uint32_t first = id_set_next(due, skips ? q->root->next : s->at),
                   left = ID_PAGE_WORDS - first / 64 % ID_PAGE_WORDS;
    const struct window w = {first / 64 * 64, s->window_words < left ? s->window_words : left};
    const int64_t budget_ns = q->budget_ns;

    if (first >= s->end) {
        return false;
    }
    run_window(s, w, id_page_word(id_set_page(due, first), first));
    s->at = w.base + window_ids(w);
    const bool is_far = s->stage < RANKING && q->root->next > s->at + SPARSE_IDS;
    if (budget_ns - q->budget_ns < WINDOW_NS && !is_far && w.n_words == s->window_words &&
        s->window_words < ID_PAGE_WORDS) {
        s->window_words *= 2;
    } else if ((budget_ns - q->budget_ns > 4 * WINDOW_NS || is_far) && s->window_words > 1) {
        s->window_words /= 2;
    }
    return true;
}

static void enter(struct selector *s, enum stage stage)
{
    assert(stage > s->stage || stage == REVISING);
    s->stage = stage;
    s->at = 0;
    s->end = s->best.query->index->content.n_ids;
    s->window_words = 1;
}

static uint32_t rows_wanted(const struct query *q)
{
    uint64_t n = (uint64_t)q->offset + q->limit;
    if (q->knn != NULL && (q->sort != NULL || q->k < n)) {
        n = q->k;
    }
    return q->limit == 0 ? 0 : (uint32_t)(n < INT32_MAX ? n : INT32_MAX);
}

/* True if the postings give the total, and a walk the rows. With hidden keys, counting may take more than a slice. */
static bool uses_shortcut(struct selector *s)
{
    struct query *q = s->best.query;
    const bool is_counted =
        q->root->kind == CLAUSE_ALL || (q->root->kind == CLAUSE_TERM && q->root->is_of_pairs) || walk_is_in_range(q);

    if (!is_counted || q->lists_matches || !walk_is_possible(q) || (q->is_sliced && q->store->hidden_keys > 0)) {
        return false;
    }
    const uint64_t total = plan_count(q);
    const bool is_found = query_spend(q, 0) && walk_rows(&s->best, NULL, total);
    s->total = is_found ? total : 0;
    return is_found;
}

static void begin(struct query *q)
{
    struct selector *s = q->selector = arena_alloc(&q->arena, sizeof *s);

    s->best =
        (struct best){.query = q, .is_descending = q->is_descending && q->knn == NULL, .capacity = rows_wanted(q)};
    if (q->root != NULL && search_ok(&q->error)) {
        plan_estimate(q);
    }
    if (q->root == NULL || !search_ok(&q->error) || uses_shortcut(s)) {
        enter(s, DONE);
    } else if (q->is_sliced && s->best.capacity > 0) {
        s->best.capacity += q->spare_rows + s->best.capacity / 8;
    }
}

static void rewind_clauses(struct query *q)
{
    q->plan.epoch++;
    for (unsigned i = 0; i < q->plan.n; i++) {
        q->plan.clauses[i]->next = 0;
    }
}

/* Asks the graph for the nearest candidates, and goes on to the next stage. Returns false if the graph is busy. */
static bool propose(struct selector *s)
{
    struct query *q = s->best.query;
    const enum nearest result = nearest_propose(q, &s->matches, s->best.capacity, &s->changed);

    if (result != NEAREST_PROPOSED) {
        id_set_fini(&s->changed);
    }
    if (result == NEAREST_SCAN) {
        s->changed = s->matches;
        s->matches = (struct id_set){0};
        s->total = 0;
    }
    if (result != NEAREST_BUSY) {
        rewind_clauses(q);
        enter(s, REVISING);
    }
    return result != NEAREST_BUSY;
}

static enum stage after_counting(struct selector *s)
{
    if (s->with_vector != NULL) {
        return s->best.capacity > 0 ? PROPOSING : DONE;
    }
    return walk_rows(&s->best, &s->matches, s->total) ? DONE : RANKING;
}

bool select_step(struct query *q)
{
    if (q->selector == NULL) {
        begin(q);
    }
    struct selector *s = q->selector;
    q->plan.epoch++;
    while (s->stage != DONE && query_goes_on(q)) {
        if (s->stage == COLLECTING) {
            if (plan_collect(q)) {
                s->with_vector = nearest_graph(q) != NULL ? &nearest_graph(q)->present : NULL;
                enter(s, s->with_vector != NULL || walk_is_possible(q) ? COUNTING : MATCHING);
            }
        } else if (s->stage == PROPOSING) {
            if (!propose(s)) {
                return false;
            }
        } else if (!next_window(s)) {
            enter(s, s->stage == COUNTING ? after_counting(s) : DONE);
        }
    }
    return s->stage == DONE || !search_ok(&q->error);
}

bool select_can_revise(const struct query *q, const struct id_set *changed)
{
    const struct best *best = &q->selector->best;
    const bool is_cut = best->n == best->capacity || (q->selector->with_vector != NULL && best->n < q->selector->total);
    uint32_t left = is_cut ? best->n : best->capacity;

    for (uint32_t i = 0; is_cut && i < best->n; i++) {
        left -= id_set_has(changed, best->rows[i].id);
    }
    return left >= rows_wanted(q) || !search_ok(&q->error);
}

/* Drops the collected postings and the expected next matches, which hold only for unchanged documents. */
static void forget_postings(struct query *q)
{
    for (unsigned i = 0; i < q->plan.n; i++) {
        struct clause *clause = q->plan.clauses[i];
        id_set_fini(&clause->ids);
        clause->is_collected = false;
    }
    rewind_clauses(q);
}

bool select_revise(struct query *q, struct id_set *changed)
{
    struct selector *s = q->selector;

    assert(s->stage == DONE);
    if (!select_can_revise(q, changed)) {
        return false;
    }
    best_remove(&s->best, changed);
    forget_postings(q);
    id_set_fini(&s->changed);
    s->changed = *changed;
    *changed = (struct id_set){0};
    enter(s, REVISING);
    return true;
}

struct selection select_rows(struct query *q)
{
    assert(!q->is_sliced);
    (void)select_step(q);
    const struct best *best = &q->selector->best;
    q->budget_ns = QUERY_REPLY_BUDGETS * query_budget_ns(q->store);
    struct selected *rows = best_sorted(best);
    return (struct selection){q->selector->total, rows,
                              !search_ok(&q->error)      ? 0
                              : best->n < rows_wanted(q) ? best->n
                                                         : rows_wanted(q)};
}

struct id_set select_take_matches(struct query *q)
{
    const struct id_set matches = q->selector->matches;

    assert(q->lists_matches);
    q->selector->matches = (struct id_set){0};
    return matches;
}

struct selection select_unsorted_rows(const struct query *q)
{
    return (struct selection){q->selector->total, q->selector->best.rows, q->selector->best.n};
}

void select_fini(struct query *q)
{
    forget_postings(q);
    if (q->selector != NULL) {
        best_clear(&q->selector->best);
        id_set_fini(&q->selector->matches);
        id_set_fini(&q->selector->changed);
    }
}
