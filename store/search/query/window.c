#include "store/search/query/window.h"

#include <float.h>
#include <stdlib.h>

#include "store/search/query/match.h"
#include "store/search/query/score.h"

#define BLOCK_NS 60u
#define POSTING_BYTE_NS 4u
#define SCORE_NS 4u
#define DEPTH_MAX 1024u
#define RECORDS_AHEAD 8u

struct pass {
    struct query *query;
    struct window window;
    uint32_t end;
};

static bool has_bit(const uint64_t *bits, uint32_t at)
{
    return (bits[at / 64] >> at % 64 & 1) != 0;
}

/* --- Leaves. They leave the weighted frequency of a word as its score --------------------------------------------- */

/* Returns the cursor on the word's postings, or NULL if the word has no posting from `id` on. */
static struct word_cursor *open_word(struct query *q, struct clause *clause, uint32_t id)
{
    struct word_cursor *c = clause->cursor != NULL ? clause->cursor : arena_alloc(&q->arena, sizeof *c);

    clause->cursor = c;
    if (c->epoch != q->plan.epoch) {
        c->list =
            dictionary_entry(&q->index->content.texts.dictionary, match_resolve(q, &clause->word, clause->low)).list;
        if (!word_list_seek(&c->list, id, &c->reader)) {
            return NULL;
        }
        (void)word_reader_next(&c->reader);
        c->epoch = q->plan.epoch;
    }
    return c;
}

/* Reads the rest of a block, as far as it is in the window. Returns true if the block has ended. This is the innermost
 * loop of text queries, so it lists the wanted postings without a branch. */
static bool read_block(struct window w, const struct clause *clause, struct window_result *to)
{
    struct word_reader r = clause->cursor->reader;
    const uint64_t *wanted = clause->wanted;
    const double weight = clause->field->weight;
    uint32_t n = to->n;
    bool more = true;

    while (r.posting.id < w.base && (more = word_reader_next(&r))) {
    }
    for (uint32_t at; more && (at = r.posting.id - w.base) < window_ids(w); more = word_reader_next(&r)) {
        to->offsets[n] = (uint16_t)at;
        to->scores[at] = r.posting.count * weight;
        n += has_bit(wanted, at);
    }
    to->n = n;
    clause->cursor->reader = r;
    return !more;
}

static void read_word(const struct pass *p, struct clause *clause, struct window_result *to)
{
    const struct window w = p->window;
    uint32_t at = id_bits_next(clause->wanted, w.n_words, 0);
    uint64_t ns = 0;

    if (at == window_ids(w)) {
        return;
    }
    struct word_cursor *c = open_word(p->query, clause, w.base + at);
    bool more = c != NULL;
    while (more && at < window_ids(w) && c->reader.posting.id < p->end) {
        if (word_list_last(&c->list, &c->reader) >= w.base + at) {
            const uint8_t *begin = c->reader.at;
            const bool has_ended = read_block(w, clause, to);
            ns += BLOCK_NS + POSTING_BYTE_NS * (uint64_t)(c->reader.at - begin);
            if (!has_ended) {
                break;
            }
            at = id_bits_next(clause->wanted, w.n_words, c->reader.posting.id + 1 - w.base);
        }
        more = word_list_advance(&c->list, w.base + at, &c->reader) && word_reader_next(&c->reader);
    }
    clause->next = more ? c->reader.posting.id : ID_NONE;
    for (uint32_t i = 0; i < to->n; i++) {
        to->bits[to->offsets[i] / 64] |= UINT64_C(1) << to->offsets[i] % 64;
    }
    (void)query_spend(p->query, ns);
}

static void read_collected(const struct pass *p, struct clause *clause, struct window_result *to)
{
    const struct window w = p->window;
    struct id_page *page = id_set_page(&clause->ids, w.base);

    for (uint32_t i = 0; page != NULL && i < w.n_words; i++) {
        to->bits[i] = clause->wanted[i] & id_page_word(page, w.base)[i];
    }
    if (page != NULL && clause->is_scored) {
        to->n = window_list(w, to->bits, to->offsets);
        for (uint32_t i = 0; i < to->n; i++) {
            const uint32_t at = to->offsets[i];
            const uint8_t count = page->counts[(w.base + at) % ID_PAGE_IDS];
            to->scores[at] = clause->field->weight *
                             (count < UINT8_MAX ? count : match_leaf(p->query, clause, w.base + at, w.base + at));
        }
    }
    clause->next = id_set_next(&clause->ids, p->end);
}

static void read_records(const struct pass *p, struct clause *clause, struct window_result *to)
{
    const struct window w = p->window;
    uint16_t offsets[ID_PAGE_IDS];
    const uint32_t n = window_list(w, clause->wanted, offsets);

    for (uint32_t i = 0; clause->field->type == SEARCH_TEXT && i < n; i++) {
        __builtin_prefetch((const void *)&p->query->index->content.texts.blocks[w.base + offsets[i]]);
    }
    for (uint32_t i = 0, fetched = 0; i < n && search_ok(&p->query->error); i++) {
        for (; fetched < n && fetched <= i + RECORDS_AHEAD; fetched++) {
            match_prefetch(p->query, clause, w.base + offsets[fetched]);
        }
        const uint32_t at = offsets[i],
                       count = match_leaf(p->query, clause, w.base + at, w.base + offsets[i + 2 < n ? i + 2 : i]);
        to->bits[at / 64] |= (uint64_t)(count > 0) << at % 64;
        to->scores[at] = count * clause->field->weight;
        to->offsets[to->n] = (uint16_t)at;
        to->n += count > 0;
    }
}

static void read_leaf(const struct pass *p, struct clause *clause, struct window_result *to)
{
    memset(to->bits, 0, p->window.n_words * sizeof *to->bits);
    to->n = 0;
    to->term = NULL;
    if (clause->next >= p->end) {
        return;
    }
    if (clause->kind == CLAUSE_ALL) {
        memcpy(to->bits, clause->wanted, p->window.n_words * sizeof *to->bits);
    } else if (clause->is_collected) {
        read_collected(p, clause, to);
    } else if (clause->kind == CLAUSE_TERM && clause_is_word(clause)) {
        read_word(p, clause, to);
    } else {
        read_records(p, clause, to);
    }
}

/* --- Operators ---------------------------------------------------------------------------------------------------- */

/* Turns frequencies into scores, if that has been put off. */
static void apply_formula(const struct pass *p, struct window_result *r)
{
    if (r->term == NULL || r->n == 0) {
        r->term = NULL;
        return;
    }
    const struct score_formula formula = score_formula_of(p->query, r->term);
    const struct texts *texts = &p->query->index->content.texts;
    for (uint32_t i = 0; i < r->n; i++) {
        const uint32_t at = r->offsets[i];
        r->scores[at] = score_term(&formula, texts, p->window.base + at, r->scores[at]);
    }
    r->term = NULL;
    (void)query_spend(p->query, (uint64_t)r->n * SCORE_NS);
}

/* Turns the result of a clause into an operand of its parent. */
static void weigh(const struct pass *p, const struct clause *clause, struct window_result *r)
{
    r->term = clause->is_scored && clause->is_query_term ? clause : r->term;
    if (clause->is_scored ? clause->weight != 1 : clause->parent != NULL && clause->parent->is_scored) {
        apply_formula(p, r);
        r->n = clause->is_scored ? r->n : window_list(p->window, r->bits, r->offsets);
        for (uint32_t i = 0; i < r->n; i++) {
            const double score = clause->is_scored ? r->scores[r->offsets[i]] * clause->weight : 0;
            r->scores[r->offsets[i]] = score < (double)FLT_MAX ? score : (double)FLT_MAX;
        }
    }
}

/* The right operand has only matches of the left one. */
static void intersect_scores(const struct pass *p, struct window_result *left, struct window_result *right)
{
    left->n = right->n;
    memcpy(left->offsets, right->offsets, right->n * sizeof *right->offsets);
    apply_formula(p, left);
    apply_formula(p, right);
    for (uint32_t i = 0; i < right->n; i++) {
        left->scores[right->offsets[i]] += right->scores[right->offsets[i]];
    }
}

static void unite_scores(const struct pass *p, bool adds, struct window_result *left, struct window_result *right)
{
    if (right->n == 0) {
        return;
    }
    apply_formula(p, left);
    apply_formula(p, right);
    uint32_t n = left->n;
    for (uint32_t i = 0; i < right->n; i++) { /* without a branch, which would be mispredicted */
        left->offsets[n] = right->offsets[i];
        n += !has_bit(left->bits, right->offsets[i]);
    }
    for (uint32_t i = left->n; i < n; i++) {
        left->scores[left->offsets[i]] = 0;
    }
    left->n = n;
    for (uint32_t i = 0; i < right->n; i++) {
        const double a = left->scores[right->offsets[i]], b = right->scores[right->offsets[i]];
        left->scores[right->offsets[i]] = adds ? a + b : a > b ? a : b;
    }
}

static bool needs_right(const struct pass *p, const struct clause *clause, const struct window_result *left)
{
    return clause->kind == CLAUSE_OR
               ? clause->right->next < p->end
               : clause->kind == CLAUSE_AND && id_bits_next(left->bits, p->window.n_words, 0) < window_ids(p->window);
}

/* `right` is NULL if it was not needed. */
static void combine(const struct pass *p, struct clause *clause, struct window_result *left,
                    struct window_result *right)
{
    const uint32_t n_words = p->window.n_words;

    if (clause->kind == CLAUSE_NOT) {
        for (uint32_t i = 0; i < n_words; i++) {
            left->bits[i] = clause->wanted[i] & ~left->bits[i];
        }
        return;
    }
    if (right != NULL && clause->is_scored && clause->kind == CLAUSE_AND) {
        intersect_scores(p, left, right);
    } else if (right != NULL && clause->is_scored) {
        unite_scores(p, clause->is_frequency || !p->query->scorer->takes_maximum, left, right);
    }
    for (uint32_t i = 0; right != NULL && i < n_words; i++) {
        left->bits[i] = right->bits[i] | (clause->kind == CLAUSE_OR ? left->bits[i] : 0);
    }
    const bool takes_left = (clause->left->next < clause->right->next) == (clause->kind == CLAUSE_OR);
    clause->next = takes_left ? clause->left->next : clause->right->next;
    (void)query_spend(p->query, 5 + (right != NULL && clause->is_scored ? 2 * (uint64_t)right->n : 0));
}

/* Returns the result buffer for this depth, or NULL if the query has failed. A left operand shares the buffer of its
 * parent, so long chains need only two. */
static struct window_result *result_at(struct query *q, size_t depth)
{
    void *result;

    if (depth < q->results.len / sizeof result) {
        memcpy((void *)&result, q->results.data + depth * sizeof result, sizeof result);
        return result;
    }
    result = depth < DEPTH_MAX ? malloc(sizeof(struct window_result)) : NULL;
    if (result == NULL) {
        search_fail(&q->error, QUERY_NO_MEMORY);
    } else {
        buffer_add(&q->results, arg_span((const void *)&result, sizeof result));
    }
    return result;
}

struct window_result *window_match(struct query *q, struct window window, const uint64_t *wanted)
{
    const struct pass p = {q, window, window.base + window_ids(window)};
    struct clause *clause = q->root;

    clause->wanted = wanted;
    for (size_t depth = 0;; depth++) {
        struct window_result *result = result_at(q, depth);
        if (result == NULL || !query_spend(q, QUERY_CLAUSE_NS + window.n_words)) {
            return NULL;
        }
        for (; clause->left != NULL && !clause->is_collected && clause->next < p.end; clause = clause->left) {
            clause->left->wanted = clause->wanted;
        }
        read_leaf(&p, clause, result);
        weigh(&p, clause, result);
        while (clause->parent != NULL && (clause != clause->parent->left || !needs_right(&p, clause->parent, result))) {
            struct window_result *right = clause == clause->parent->right ? result : NULL;
            result = right != NULL ? result_at(q, --depth) : result;
            clause = clause->parent;
            combine(&p, clause, result, right);
            weigh(&p, clause, result);
        }
        if (clause->parent == NULL) {
            apply_formula(&p, result);
            return search_ok(&q->error) ? result : NULL;
        }
        clause = clause->parent->right;
        clause->wanted = clause->parent->kind == CLAUSE_AND ? result->bits : clause->parent->wanted;
    }
}
