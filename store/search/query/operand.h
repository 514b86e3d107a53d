/* Inside store/search/: parses the parts of a query string that contain no further query. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_OPERAND_H
#define LOCKSTEP_STORE_SEARCH_QUERY_OPERAND_H

#include "store/search/query/scanner.h"

/* A word, a compound, an affix, a fuzzy word, a pattern, a phrase, `*` or ismissing(). Words are looked for among the
 * bits of `fields`. */
struct clause *operand_text(struct scanner *scanner, uint64_t fields);
/* What follows the name of a field that is not TEXT. */
struct clause *operand_field(struct scanner *scanner, const struct search_field *field);
/* The arguments of FILTER, for SEARCH_NUMERIC, or of GEOFILTER. They read as if they stood in brackets. */
struct clause *operand_filter(struct query *query, struct search_options *options, enum search_type type);
/* After `=>[`: sets the query's `knn`. */
void operand_knn(struct scanner *scanner);
/* After `=>{`. */
void operand_attributes(struct scanner *scanner, struct clause *clause);

#endif
