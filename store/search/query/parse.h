/* Inside store/search/: parses a query string by operator precedence. docs/guides/search.md has the syntax. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_PARSE_H
#define LOCKSTEP_STORE_SEARCH_QUERY_PARSE_H

#include "store/search/query/query.h"

/* Parses `text` into the query's clauses, or sets its error. The query's options must be parsed already. */
void query_parse(struct query *query, struct iovec text);

#endif
