/* Inside store/search/: parses a query string by operator precedence. docs/guides/search.md has the syntax. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_PARSE_H
#define LOCKSTEP_STORE_SEARCH_QUERY_PARSE_H

#include "store/search/query/query.h"

/* Sets the query's clauses, or its error. Its options are parsed already. */
void query_parse(struct query *query, struct iovec text);

#endif
