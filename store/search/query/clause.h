/* Inside store/search/: builds clauses in a query's arena, and copies what they are given. Knows nothing of syntax. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_CLAUSE_H
#define LOCKSTEP_STORE_SEARCH_QUERY_CLAUSE_H

#include "store/search/query/query.h"

struct clause *clause_all(struct query *query);
struct clause *clause_not(struct query *query, struct clause *operand);
/* Joins two clauses. `kind` is CLAUSE_AND or CLAUSE_OR. */
struct clause *clause_join(struct query *query, enum clause_kind kind, struct clause *left, struct clause *right);

/* How a normalized tag or word is to match. */
struct clause_string {
    enum clause_kind kind; /* from CLAUSE_TERM to CLAUSE_FUZZY; CLAUSE_RANGE is a prefix */
    struct iovec text;
    unsigned edits;
};
struct clause *clause_tag(struct query *query, const struct search_field *field, const struct clause_string *tag);
/* Words that must follow each other. */
struct clause_phrase {
    struct iovec text;                    /* not normalized */
    bool has_stop_words;                  /* stop words must match, too: `plan-a` is not `plan-b` */
    bool has_star_before, has_star_after; /* the first word is a suffix, the last one a prefix */
};
/* These two clauses search the TEXT fields whose bits are set in `fields`. */
struct clause *clause_word(struct query *query, uint64_t fields, const struct clause_string *word);
struct clause *clause_phrase(struct query *query, uint64_t fields, const struct clause_phrase *phrase);

/* Builds a clause for the numbers whose term_rank is at least `low`, and below `high`. */
struct clause *clause_numbers(struct query *query, const struct search_field *field, uint64_t low, uint64_t high);
struct clause *clause_circle(struct query *query, const struct search_field *field, struct geo_point centre,
                             double metres);
/* `blob` holds FLOAT32 values. */
struct clause *clause_vector(struct query *query, const struct search_field *field, struct iovec blob, double radius);
struct clause *clause_missing(struct query *query, const struct search_field *field);

#endif
