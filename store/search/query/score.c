#include "store/search/query/score.h"

#include <float.h>
#include <math.h>

#include "store/search/query/match.h"

#define K1 1.2
#define B 0.75
/* RediSearch's older BM25 has k1 in single precision, and b = 0.5. */
#define OLD_K1_B ((double)1.2f * 0.5)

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

/* Computes tanh(x) for x >= 0, with equal bits on all replicas. Starts from an argument so small that tanh(x) = x, and
 * applies the double-angle formula repeatedly. */
static double hyperbolic_tangent(double x)
{
    enum { DOUBLINGS = 32 };
    const double saturated = 20;
    double t = ldexp(x < saturated ? x : saturated, -DOUBLINGS);
    for (unsigned i = 0; i < DOUBLINGS; i++) {
        t = 2 * t / (1 + t * t);
    }
    return t < 1 ? t : 1;
}

static double okapi_idf(double n_documents, double n)
{
    return logarithm(1 + (n_documents - n + 0.5) / (n + 0.5));
}

static double binary_idf(double n_documents, double n)
{
    return logb(1 + (n_documents + 1) / (n > 0 ? n : 1));
}

#define OKAPI .idf = okapi_idf, .gain = K1 + 1, .per_frequency = 1, .base = K1 * (1 - B), .per_relative_length = K1 * B

static const struct scorer scorers[] = {
    {"BM25STD", OKAPI},
    {"BM25STD.TANH", OKAPI, .is_tanh = true},
    {"BM25STD.NORM", OKAPI, .is_share_of_first = true},
    {"BM25", binary_idf, .gain = 1, .per_frequency = 1, .base = OLD_K1_B, .per_average_length = OLD_K1_B},
    {"TFIDF", binary_idf, .gain = 1, .per_top_frequency = 1, .penalizes_slop = true},
    {"TFIDF.DOCNORM", binary_idf, .gain = 1, .per_length = 1, .penalizes_slop = true},
    {"DISMAX", .gain = 1, .base = 1, .takes_maximum = true, .ignores_document = true},
    {"DOCSCORE", .gain = 0},
};
enum { N_SCORERS = sizeof scorers / sizeof *scorers };

const struct scorer *const score_default = &scorers[0];

const struct scorer *score_parse(struct search_options *o)
{
    const char *names[N_SCORERS + 1] = {0};

    for (unsigned i = 0; i < N_SCORERS; i++) {
        names[i] = scorers[i].name;
    }
    return &scorers[search_option_choice(o, names)];
}

struct score_formula score_formula_of(const struct query *q, const struct clause *term)
{
    const struct scorer *s = q->scorer;
    const double document = s->ignores_document ? 1 : q->index->definition.score;

    return (struct score_formula){.factor = s->gain * term->idf * document,
                                  .base = s->base + s->per_average_length * q->plan.average_length,
                                  .per_frequency = s->per_frequency,
                                  .per_length = s->per_length + s->per_relative_length / q->plan.average_length,
                                  .per_top_frequency = s->per_top_frequency};
}

/* --- Slop --------------------------------------------------------------------------------------------------------- */

/* The query's words pass over a document one by one, and leave their numbers at the positions that they match. */
struct slop {
    uint32_t *marks, n_marks;
    uint32_t previous; /* the last word that the document has, or 0 */
    double squares;
};

/* Adds the least distance between a word and the previous one. */
static void add_distance(struct slop *s, uint32_t word)
{
    uint32_t seen[2] = {0}, least = UINT32_MAX;

    for (uint32_t position = 1; position <= s->n_marks; position++) {
        const uint32_t mark = s->marks[position - 1];
        if (mark != 0 && (mark == word || mark == s->previous)) {
            const uint32_t other = seen[mark != word];
            least = other != 0 && position - other < least ? position - other : least;
            seen[mark == word] = position;
        }
    }
    s->squares += least < UINT32_MAX ? (double)least * least : 0;
    s->previous = seen[true] != 0 ? word : s->previous;
}

/* The root of the summed squares of the distances between consecutive words of the query; at least 1. */
static double slop_of(struct query *q, uint32_t id)
{
    const size_t bytes = (q->index->content.records[id]->n_words + (size_t)1) * sizeof(uint32_t);
    uint32_t word = 0;

    q->word.len = 0;
    struct slop s = {memset(buffer_tail_space(&q->word, bytes), 0, bytes), (uint32_t)(bytes / sizeof(uint32_t)), 0, 0};
    for (unsigned i = 0; i < q->plan.n && query_spend(q, 2); i++) {
        struct clause *leaf = q->plan.clauses[i];
        if (leaf->query_word == 0 || !leaf->is_scored ||
            (leaf->kind == CLAUSE_TERM && match_resolve(q, &leaf->word, leaf->low) == 0)) {
            continue;
        }
        if (leaf->query_word != word && word != 0 && query_spend(q, 3 * (uint64_t)s.n_marks)) {
            add_distance(&s, word);
        }
        word = leaf->query_word;
        (void)match_tokens(q, leaf, id, s.marks);
    }
    add_distance(&s, word);
    return s.squares > 1 ? sqrt(s.squares) : 1;
}

double score_finish(struct query *q, uint32_t id, double score)
{
    score = score < (double)FLT_MAX ? score : (double)FLT_MAX;
    if (q->scorer->penalizes_slop && q->n_query_words > 1 && score > 0) {
        return score / slop_of(q, id);
    }
    return q->scorer->is_tanh && query_spend(q, 200) ? hyperbolic_tangent(score / q->tanh_factor) : score;
}
