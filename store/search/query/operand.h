/* Inside store/search/: parses the parts of a query string that contain no further query. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_OPERAND_H
#define LOCKSTEP_STORE_SEARCH_QUERY_OPERAND_H

#include "store/search/query/scanner.h"

/* Parses a word, a compound, an affix, a fuzzy word, a pattern, a phrase, `*` or ismissing(). Words are searched in the
 * fields of the mask `fields`. */
struct clause *operand_text(struct scanner *scanner, uint64_t fields);
/* Parses what follows the name of a field that is not TEXT. */
struct clause *operand_field(struct scanner *scanner, const struct search_field *field);
/* Parses the arguments of FILTER (for SEARCH_NUMERIC) or of GEOFILTER, as if they stood in a query's brackets. */
struct clause *operand_filter(struct query *query, struct search_options *options, enum search_type type);
/* Parses the KNN clause after `=>[`, and sets the query's `knn`. */
void operand_knn(struct scanner *scanner);
/* Parses the attributes of a clause, after `=>{`. */
void operand_attributes(struct scanner *scanner, struct clause *clause);

#endif
