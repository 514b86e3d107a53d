/* Inside store/search/: the scorers of FT.SEARCH, with RediSearch's formulas. A *query term* is a word, a stem or a
 * pattern in all the fields in which it is searched. Its frequency in a document is the sum over these fields, with
 * their weights. Scores have equal bits on all processors. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_SCORE_H
#define LOCKSTEP_STORE_SEARCH_QUERY_SCORE_H

#include "store/search/query/query.h"

/* A query term with the frequency f scores `gain * idf * f / divisor`. The divisor is the sum of `base`, and of the
 * members `per_...` times what they name. */
struct scorer {
    const char *name;
    double (*idf)(double n_documents, double n_with_term);
    double gain; /* is 0 if terms don't score */
    double base, per_frequency, per_length, per_average_length, per_relative_length, per_top_frequency;
    bool takes_maximum;     /* a union has the score of its best operand, not the sum */
    bool ignores_document;  /* the index's SCORE is no factor */
    bool penalizes_slop;    /* the score is divided by the distance between the query's words */
    bool is_tanh;           /* the score is mapped to the range from 0 to 1 */
    bool is_share_of_first; /* the merge of the partial results divides all scores by the highest */
};

extern const struct scorer *const score_default;
#define SCORE_TANH_FACTOR 4u

/* Reads the argument of SCORER. */
const struct scorer *score_parse(struct search_options *options);

/* A scorer's formula for one query term, with the statistics of the query's plan. */
struct score_formula {
    double factor, base, per_frequency, per_length, per_top_frequency;
};
struct score_formula score_formula_of(const struct query *query, const struct clause *term);

static inline double score_term(const struct score_formula *f, const struct texts *texts, uint32_t id, double frequency)
{
    const double top = f->per_top_frequency > 0 ? f->per_top_frequency * texts_of(texts, id).top_frequency : 0;
    return f->factor * frequency / (f->per_frequency * frequency + f->base + f->per_length * texts->lengths[id] + top);
}

/* Returns a document's final score, given the `score` of the query's root. The result is never above `score`. */
double score_finish(struct query *query, uint32_t id, double score);

#endif
