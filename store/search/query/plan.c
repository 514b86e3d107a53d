#include "store/search/query/plan.h"

#include <xxhash.h>

#include "base/number.h"
#include "store/search/hidden.h"
#include "store/search/query/collect.h"
#include "store/search/query/match.h"
#include "store/search/query/score.h"

#define SCAN (UINT64_C(1) << 62)
#define ESTIMATE_NS 125u
/* Reading this many postings costs as much as checking one record, or one token. */
#define POSTINGS_PER_CHECK 6u

static struct clause *leftmost(struct clause *clause)
{
    while (clause->left != NULL) {
        clause = clause->left;
    }
    return clause;
}

/* The number of documents that have a word or stem in any field, also in those that the query leaves out. */
static uint64_t count_in_all_fields(struct query *q, struct iovec term)
{
    const struct search_definition *d = &q->index->definition;
    const struct dictionary *dictionary = &q->index->content.texts.dictionary;
    uint64_t n = 0;

    q->word.len = 0;
    buffer_add(&q->word, term);
    for (unsigned i = 0; i < d->n_fields; i++) {
        if (d->fields[i].type == SEARCH_TEXT && query_spend(q, ESTIMATE_NS)) {
            q->word.data[0] = term_head(i, term_kind_of(term));
            n += dictionary_entry(dictionary, dictionary_find(dictionary, buffer_bytes(&q->word))).n_first;
        }
    }
    return n;
}

/* A phrase has its words once for each field, so the last counts are kept, by a hash of the word. */
struct counted {
    struct iovec term;
    uint64_t n;
};
#define COUNTED_MAX 256u

static uint64_t count_once(struct query *q, struct counted known[COUNTED_MAX], struct iovec term)
{
    const struct iovec word = term_value(term);
    struct counted *c = &known[(XXH3_64bits(word.iov_base, word.iov_len) + term_kind_of(term)) % COUNTED_MAX];

    if (c->term.iov_len == 0 || term_kind_of(c->term) != term_kind_of(term) || !arg_equal(term_value(c->term), word)) {
        *c = (struct counted){term, count_in_all_fields(q, term)};
    }
    return c->n;
}

/* A pattern counts as one word, whose number of documents is that of its postings. */
static void set_rarities(struct query *q, bool of_patterns)
{
    struct counted known[COUNTED_MAX] = {0};

    for (unsigned i = 0; i < q->plan.n; i++) {
        struct clause *clause = q->plan.clauses[i];
        if (!clause->is_scored || !clause->is_frequency) {
            continue;
        }
        if (clause->left != NULL) {
            clause->n_documents = clause->left->n_documents + clause->right->n_documents;
        }
        if (!clause->is_query_term || (leftmost(clause)->kind != CLAUSE_TERM) != of_patterns) {
            continue;
        }
        const uint64_t n = of_patterns ? clause->n_documents : count_once(q, known, leftmost(clause)->low);
        clause->idf = q->scorer->idf != NULL
                          ? q->scorer->idf((double)q->plan.n_documents, (double)min_u64(n, q->plan.n_documents))
                          : 1;
    }
}

static uint64_t count_range(const struct tree *tree, const struct clause *clause)
{
    return postings_rank(tree, clause->high) - postings_rank(tree, clause->low);
}

static void estimate_leaf(const struct query *q, struct clause *clause)
{
    const struct search_index_data *c = &q->index->content;

    if (clause->kind < CLAUSE_TERM) {
        clause->estimate = SCAN;
    } else if (!clause_is_word(clause)) {
        clause->estimate = count_range(&c->terms, clause);
        clause->is_of_pairs = true;
    } else if (clause->kind == CLAUSE_TERM) {
        clause->estimate =
            dictionary_entry(&c->texts.dictionary, match_resolve(q, &clause->word, clause->low)).n_documents;
    } else {
        clause->estimate = c->texts.word_postings[clause->field->number];
    }
    clause->n_documents = clause->estimate;
    clause->next = clause->estimate == 0 ? ID_NONE : 0;
}

/* Estimates an operator. AND checks its left operand first; the right one is swapped in only if it is much cheaper,
 * since each swap deepens the tree. */
static void estimate_operator(struct clause *clause)
{
    struct clause *left = clause->left, *right = clause->right;

    if (clause->kind == CLAUSE_OR) {
        clause->estimate = min_u64(left->estimate + right->estimate, SCAN);
        clause->is_of_pairs = left->is_of_pairs && right->is_of_pairs;
    } else if (clause->kind == CLAUSE_AND) {
        clause->estimate = min_u64(left->estimate, right->estimate);
        if (2 * right->estimate < left->estimate) {
            clause->left = right;
            clause->right = left;
        }
    }
}

/* Passes the estimates up the tree of clauses, and the decisions that follow from them down. */
static void propagate_estimates(struct query *q)
{
    const bool needs_scores =
        q->limit > 0 && q->scorer->gain > 0 && (q->has_scores || (q->sort == NULL && q->knn == NULL));

    for (unsigned i = 0; i < q->plan.n; i++) {
        estimate_operator(q->plan.clauses[i]);
    }
    for (unsigned i = q->plan.n; i-- > 0;) {
        struct clause *clause = q->plan.clauses[i], *parent = clause->parent;
        clause->reach = parent != NULL ? parent->reach : q->plan.n_documents;
        if (parent != NULL && parent->kind == CLAUSE_AND && clause == parent->right) {
            clause->reach = min_u64(clause->reach, parent->left->estimate);
        }
        clause->is_scored = clause->has_score && (parent != NULL ? parent->is_scored : needs_scores);
        clause->is_frequency = clause->is_query_term || (parent != NULL && parent->is_frequency);
        clause->sink = parent != NULL && parent->is_of_pairs ? parent->sink : clause;
        if (clause->is_of_pairs) {
            clause->is_collected = clause->sink == clause && clause->estimate <= POSTINGS_PER_CHECK * clause->reach;
        }
    }
}

void plan_estimate(struct query *q)
{
    const struct search_index_data *c = &q->index->content;

    q->plan.clauses = (struct clause **)arena_alloc(&q->arena, q->n_clauses * sizeof(struct clause *));
    q->plan.n_documents = c->n_documents;
    q->plan.n_words = c->texts.n_words > 0 ? c->texts.n_words : 1;
    q->plan.average_length =
        c->texts.length > 0 && c->n_documents > 0 ? (double)c->texts.length / (double)c->n_documents : 1;
    for (struct clause *clause = leftmost(q->root); clause != NULL && query_spend(q, ESTIMATE_NS);) {
        struct clause *parent = clause->parent;
        q->plan.clauses[q->plan.n++] = clause;
        estimate_leaf(q, clause);
        clause = parent != NULL && clause == parent->left && parent->right != NULL ? leftmost(parent->right) : parent;
    }
    if (search_ok(&q->error)) {
        propagate_estimates(q);
        set_rarities(q, false);
    }
}

/* The score of a prefix needs the number of its postings, so its words are read in any case. */
static bool collect_from_dictionary(struct query *q, struct clause *clause)
{
    const uint64_t n_tokens = clause->reach * (1 + q->plan.n_words / (q->plan.n_documents + 1));
    const bool is_counted = clause->kind == CLAUSE_RANGE && clause->is_scored;

    if (q->plan.term.len == 0) {
        if (!is_counted && count_range(&q->index->content.texts.dictionary.terms, clause) > 2 * n_tokens) {
            return true;
        }
        clause->is_collected = true;
        clause->ids.has_counts = clause->is_scored;
        clause->estimate = 0;
    }
    const bool is_done = collect_words(q, clause, POSTINGS_PER_CHECK * n_tokens);
    clause->n_documents = is_counted ? clause->estimate : clause->n_documents;
    return is_done;
}

/* Collects the word clauses first, since only afterwards is it known how selective they are. */
bool plan_collect(struct query *q)
{
    struct query_plan *plan = &q->plan;

    for (; plan->at < 2 * plan->n; plan->at++) {
        struct clause *clause = plan->clauses[plan->at < plan->n ? plan->at : plan->at - plan->n];
        if (plan->at < plan->n
                ? clause->kind > CLAUSE_TERM && clause_is_word(clause) && !collect_from_dictionary(q, clause)
                : clause->kind >= CLAUSE_TERM && clause->is_of_pairs && clause->sink->is_collected &&
                      !collect_pairs(q, clause)) {
            return false;
        }
        if (plan->at == plan->n - 1) {
            propagate_estimates(q);
            set_rarities(q, true);
        }
    }
    return true;
}

uint64_t plan_count(struct query *q)
{
    const struct search_index_data *c = &q->index->content;
    uint64_t n = q->root->estimate;
    struct cursor cursor;

    if (q->root->kind == CLAUSE_ALL) {
        return c->n_documents - search_count_hidden(q->store, c, false);
    }
    bool more = q->store->hidden_keys > 0 && postings_seek(&c->terms, q->root->low, 0, &cursor);
    for (uint64_t i = 0; more && i < q->root->estimate && query_spend(q, 0); i++, more = cursor_next(&cursor)) {
        n -= search_hides(q->store, c, posting_id(&cursor));
    }
    return n;
}
