#include "store/search/query/plan.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

#include "store/search/hidden.h"
#include "store/search/query/match.h"

#define SCAN (UINT64_C(1) << 62)
#define POSTING_NS 12u
#define SEEK_NS 500u
/* After so many postings of a rejected term, a search for the next term is cheaper than reading on. */
#define SKIP_AFTER 16u

/* The natural logarithm, with equal bits on all replicas, which the C library's does not promise. */
static double logarithm(double x)
{
    int exponent;
    const double mantissa = 2 * frexp(x, &exponent), z = (mantissa - 1) / (mantissa + 1);
    double sum = 0;
    for (int n = 35; n > 0; n -= 2) {
        sum = sum * z * z + 1.0 / n;
    }
    return 2 * z * sum + (exponent - 1) * M_LN2;
}

static struct clause *cheaper_operand(const struct clause *clause)
{
    assert(clause->left != NULL && clause->right != NULL);
    return clause->right->estimate < clause->left->estimate ? clause->right : clause->left;
}

static void estimate(const struct search_content *c, struct clause *clause)
{
    if (clause->kind >= CLAUSE_TERM) {
        clause->estimate = postings_rank(&c->terms, clause->high) - postings_rank(&c->terms, clause->low);
        clause->is_exact = true;
        if (clause->has_score) {
            const double n = (double)(clause->estimate < c->n_documents ? clause->estimate : c->n_documents);
            clause->idf = logarithm(1 + ((double)c->n_documents - n + 0.5) / (n + 0.5));
        }
    } else if (clause->kind == CLAUSE_AND) {
        clause->estimate = cheaper_operand(clause)->estimate;
    } else if (clause->kind == CLAUSE_OR) {
        assert(clause->left != NULL && clause->right != NULL);
        const uint64_t sum = clause->left->estimate + clause->right->estimate;
        clause->estimate = sum < SCAN ? sum : SCAN;
        clause->is_exact = clause->left->is_exact && clause->right->is_exact;
    } else {
        clause->estimate = SCAN;
    }
}

static struct clause *leftmost(struct clause *clause)
{
    while (clause->left != NULL) {
        clause = clause->left;
    }
    return clause;
}

void plan_estimate(struct query *q)
{
    for (struct clause *clause = leftmost(q->root); clause != NULL && query_spend(q, SEEK_NS / 4);) {
        struct clause *parent = clause->parent;
        estimate(&q->index->content, clause);
        clause = parent != NULL && clause == parent->left && parent->right != NULL ? leftmost(parent->right) : parent;
    }
}

uint64_t plan_count(struct query *q)
{
    const struct search_content *c = &q->index->content;
    uint64_t n = q->root->estimate;
    struct place place;

    if (q->root->kind == CLAUSE_ALL) {
        return c->n_documents - search_count_hidden(q->store, c, false);
    }
    bool more = q->store->hidden_keys > 0 && postings_seek(&c->terms, q->root->low, 0, &place);
    for (uint64_t i = 0; more && i < q->root->estimate && query_spend(q, 0); i++, more = place_next(&place)) {
        n -= search_hides(q->store, c, posting_id(&place));
    }
    return n;
}

/* --- Candidates --------------------------------------------------------------------------------------------------- */

/* Few ids are listed and then sorted, so that their cost does not grow with the index. Many go into a bitmap. */
struct id_set {
    uint32_t *ids;
    uint32_t n;
    uint64_t *bits;
    uint64_t check_ns; /* the least that each of them will cost later */
};

static void add_id(struct id_set *set, uint32_t id)
{
    if (set->bits != NULL) {
        set->bits[id / 64] |= UINT64_C(1) << id % 64;
    } else {
        set->ids[set->n++] = id;
    }
}

static void read_range(struct query *q, const struct clause *clause, struct id_set *set)
{
    const struct search_content *c = &q->index->content;
    const uint64_t hidden = q->store->hidden_keys, least = clause->estimate > hidden ? clause->estimate - hidden : 0;
    struct place place;

    /* Only the postings of one term are sure to be of distinct documents. */
    (void)query_expect(q, clause->kind == CLAUSE_TERM ? least * (POSTING_NS + set->check_ns)
                          : hidden == 0               ? least * POSTING_NS
                                                      : 0);
    bool more = clause->estimate > 0 && postings_seek(&c->terms, clause->low, 0, &place);
    for (uint64_t i = 0; more && i < clause->estimate; i++) {
        const bool is_visible = !search_hides(q->store, c, posting_id(&place));
        if (is_visible) {
            add_id(set, posting_id(&place));
        }
        more = query_spend(q, is_visible ? POSTING_NS : 0) && place_next(&place);
    }
}

static void read_filtered(struct query *q, const struct clause *clause, struct id_set *set)
{
    const struct tree *terms = &q->index->content.terms;
    struct place place;
    bool more = postings_seek(terms, clause->low, 0, &place);

    while (more && search_ok(&q->error) && term_compare(posting_term(&place), clause->high) < 0) {
        const struct iovec term = posting_term(&place);
        const bool accepts = match_term(q, clause, term);
        for (unsigned n = 0; more && arg_equal(posting_term(&place), term); n++) {
            const bool skips = !accepts && n == SKIP_AFTER;
            if (accepts && !search_hides(q->store, &q->index->content, posting_id(&place))) {
                add_id(set, posting_id(&place));
            }
            more = query_spend(q, skips ? SEEK_NS : 2 * POSTING_NS + term.iov_len / 16) &&
                   (skips ? postings_seek(terms, term, UINT32_MAX, &place) : place_next(&place));
        }
    }
}

static void read_postings(struct query *q, struct id_set *set)
{
    for (const struct clause *clause = q->root; search_ok(&q->error); clause = clause->parent->right) {
        while (clause->left != NULL) {
            clause = clause->kind == CLAUSE_AND ? cheaper_operand(clause) : clause->left;
        }
        (clause->kind > CLAUSE_RANGE ? read_filtered : read_range)(q, clause, set);
        while (clause->parent != NULL && (clause->parent->kind == CLAUSE_AND || clause == clause->parent->right)) {
            clause = clause->parent;
        }
        if (clause->parent == NULL) {
            return;
        }
    }
}

static int compare_ids(const void *a, const void *b)
{
    const uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

static uint32_t list_distinct(struct id_set *set, uint32_t n_words)
{
    uint32_t n = 0;
    qsort(set->ids, set->n, sizeof *set->ids, compare_ids);
    for (uint32_t i = 0; i < set->n; i++) {
        if (n == 0 || set->ids[i] != set->ids[n - 1]) {
            set->ids[n++] = set->ids[i];
        }
    }
    for (uint32_t i = 0; set->bits != NULL && i < n_words; i++) {
        for (uint64_t word = set->bits[i]; word != 0; word &= word - 1) {
            set->ids[n++] = 64 * i + (uint32_t)__builtin_ctzll(word);
        }
    }
    return n;
}

struct candidates plan_candidates(struct query *q)
{
    const uint32_t n_ids = q->index->content.n_ids, n_words = n_ids / 64 + 1;
    const uint64_t most = q->root->estimate;
    const struct clause *driver = q->root;

    if (most == SCAN) {
        return (struct candidates){.n = n_ids, .proven = driver->kind == CLAUSE_ALL ? driver : NULL};
    }
    while (driver->kind == CLAUSE_AND) {
        driver = cheaper_operand(driver);
    }
    const bool is_dense = most > n_ids || (driver->kind != CLAUSE_TERM && most > 4 + n_words / 32);
    struct id_set set = {.ids = malloc(((most < n_ids ? most : n_ids) + 1) * sizeof *set.ids),
                         .bits = is_dense ? calloc(n_words, sizeof *set.bits) : NULL};
    struct candidates candidates = {.ids = set.ids, .proven = driver->is_exact && !driver->has_score ? driver : NULL};
    set.check_ns = candidates.proven != q->root ? QUERY_RECORD_NS + QUERY_CLAUSE_NS : 0;
    if (set.ids == NULL || (is_dense && set.bits == NULL)) {
        search_fail(&q->error, QUERY_NO_MEMORY);
    } else {
        read_postings(q, &set);
        candidates.n = !search_ok(&q->error)                      ? 0
                       : driver->kind == CLAUSE_TERM && !is_dense ? set.n
                                                                  : list_distinct(&set, n_words);
    }
    free(set.bits);
    return candidates;
}
