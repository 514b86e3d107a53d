/* Inside store/search/: decides whether one document matches a clause, without postings. All work counts against
 * the query's budget, and results are meaningless once the query has failed. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_MATCH_H
#define LOCKSTEP_STORE_SEARCH_QUERY_MATCH_H

#include "store/search/query/query.h"

/* True if a clause accepts this term from its range. */
bool match_term(struct query *query, const struct clause *clause, struct iovec term);
/* As match_term, for a fuzzy word. `skip` refers to the term's value. */
bool match_fuzzy(struct query *query, const struct clause *clause, struct iovec term, struct analyzer_skip *skip);
/* Returns the term's value in the dictionary, or 0. `ref` caches it until the dictionary changes. */
uint32_t match_resolve(const struct query *query, struct word_ref *ref, struct iovec term);
/* Measures the distance to the document's nearest vector, and prefetches those of `ahead_id`. False if it has none. */
bool match_distance(struct query *query, const struct clause *clause, uint32_t id, uint32_t ahead_id, float *distance);
/* Returns nonzero if the document matches a leaf clause. For words, the result is how often they occur. */
uint32_t match_leaf(struct query *query, struct clause *clause, uint32_t id, uint32_t ahead_id);
/* Prefetches the memory that match_leaf will read. */
void match_prefetch(const struct query *query, const struct clause *clause, uint32_t id);
/* As match_leaf, for a word or stem. `marks` is NULL, or has an item for each word of the document, without stop words.
 * The items of matching words are set to the clause's `query_word`. */
uint32_t match_tokens(struct query *query, struct clause *clause, uint32_t id, uint32_t *marks);

#endif
