#include "store/search/query/window.h"

#include <float.h>
#include <stdlib.h>

#include "store/search/query/match.h"
#include "store/search/query/score.h"

#define BLOCK_NS 60u
#define POSTING_BYTE_NS 4u
#define SCORE_NS 8u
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

static void read_word(const struct pass *p, struct clause *clause, struct window_result *to)
{
    const struct window w = p->window;
    const struct dictionary_entry word = dictionary_entry(&p->query->index->content.texts.dictionary, match_resolve(p->query, &clause->word, clause->low));
    const uint64_t *wanted = clause->wanted;

    for (uint32_t at = id_bits_next(wanted, w.n_words, 0); at < window_ids(w);) {
        struct word_reader found;
        if (!word_list_seek(&word.list, w.base + at, &found)) {
            clause->next = ID_NONE;
            return;
        }
        struct word_reader r = found;
        (void)query_spend(p->query, BLOCK_NS + POSTING_BYTE_NS * (uint64_t)(r.end - r.at));
        while (word_reader_next(&r) && r.posting.id < w.base + window_ids(w)) {
            if (r.posting.id >= w.base) {
                const uint32_t offset = r.posting.id - w.base;
                to->bits[offset / 64] |= wanted[offset / 64] & UINT64_C(1) << offset % 64;
                to->scores[offset] = r.posting.count * clause->field->weight;
            }
        }
        clause->next = r.posting.id;
        at = id_bits_next(wanted, w.n_words, r.posting.id + 1 - w.base);
    }
}

static void read_collected(const struct pass *p, struct clause *clause, struct window_result *to)
{
    const struct window w = p->window;
    struct id_page *page = id_set_page(&clause->ids, w.base);

    for (uint32_t i = 0; page != NULL && i < w.n_words; i++) {
        to->bits[i] = clause->wanted[i] & id_page_word(page, w.base)[i];
    }
    if (page != NULL && clause->is_scored) {
        WINDOW_EACH (at, w, to->bits) {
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

    for (uint32_t i = 0, fetched = 0; i < n && search_ok(&p->query->error); i++) {
        for (; fetched < n && fetched <= i + RECORDS_AHEAD; fetched++) {
            match_prefetch(p->query, clause, w.base + offsets[fetched]);
        }
        const uint32_t at = offsets[i],
                       count = match_leaf(p->query, clause, w.base + at, w.base + offsets[i + 2 < n ? i + 2 : i]);
        to->bits[at / 64] |= (uint64_t)(count > 0) << at % 64;
        to->scores[at] = count * clause->field->weight;
    }
}

static void read_leaf(const struct pass *p, struct clause *clause, struct window_result *to)
{
    memset(to->bits, 0, p->window.n_words * sizeof *to->bits);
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

/* Turns the frequencies of a query term into scores. */
static void score_frequencies(const struct pass *p, const struct clause *term, struct window_result *to)
{
    const struct score_formula formula = score_formula_of(p->query, term);
    const struct texts *texts = &p->query->index->content.texts;
    uint16_t offsets[ID_PAGE_IDS];
    const uint32_t n = window_list(p->window, to->bits, offsets);

    for (uint32_t i = 0; i < n; i++) {
        to->scores[offsets[i]] = score_term(&formula, texts, p->window.base + offsets[i], to->scores[offsets[i]]);
    }
    (void)query_spend(p->query, (uint64_t)n * SCORE_NS);
}

/* Turns the result of a clause into an operand of its parent. */
static void weigh(const struct pass *p, const struct clause *clause, struct window_result *result)
{
    if (clause->is_scored && clause->is_query_term) {
        score_frequencies(p, clause, result);
    }
    if (clause->is_scored ? clause->weight != 1 : clause->parent != NULL && clause->parent->is_scored) {
        WINDOW_EACH (at, p->window, result->bits) {
            const double score = clause->is_scored ? result->scores[at] * clause->weight : 0;
            result->scores[at] = score < (double)FLT_MAX ? score : (double)FLT_MAX;
        }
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
                    const struct window_result *right)
{
    const uint32_t n_words = p->window.n_words;
    uint64_t ns = 5;

    if (clause->kind == CLAUSE_NOT) {
        for (uint32_t i = 0; i < n_words; i++) {
            left->bits[i] = clause->wanted[i] & ~left->bits[i];
        }
        return;
    }
    if (right != NULL && clause->is_scored) {
        const bool adds = clause->kind == CLAUSE_AND || clause->is_frequency || !p->query->scorer->takes_maximum;
        WINDOW_EACH (at, p->window, right->bits) {
            const double a = has_bit(left->bits, at) ? left->scores[at] : 0, b = right->scores[at];
            left->scores[at] = adds ? a + b : a > b ? a : b;
            ns += 2;
        }
    }
    for (uint32_t i = 0; right != NULL && i < n_words; i++) {
        left->bits[i] = right->bits[i] | (clause->kind == CLAUSE_OR ? left->bits[i] : 0);
    }
    const bool takes_left = (clause->left->next < clause->right->next) == (clause->kind == CLAUSE_OR);
    clause->next = takes_left ? clause->left->next : clause->right->next;
    (void)query_spend(p->query, ns);
}

/* A left operand shares the result of its parent, so long chains need only two. NULL: the query has failed. */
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
        buffer_add(&q->results, term_span((const void *)&result, sizeof result));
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
            const struct window_result *right = clause == clause->parent->right ? result : NULL;
            result = right != NULL ? result_at(q, --depth) : result;
            clause = clause->parent;
            combine(&p, clause, result, right);
            weigh(&p, clause, result);
        }
        if (clause->parent == NULL) {
            return search_ok(&q->error) ? result : NULL;
        }
        clause = clause->parent->right;
        clause->wanted = clause->parent->kind == CLAUSE_AND ? result->bits : clause->parent->wanted;
    }
}
