/* Inside store/search/: patterns in which `*` stands for any run, `?` for one character of a word or one byte of a tag,
 * and a backslash escapes. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_WILDCARD_H
#define LOCKSTEP_STORE_SEARCH_QUERY_WILDCARD_H

#include "store/search/query/query.h"

/* The length of the pattern's literal prefix. */
size_t wildcard_prefix_bytes(struct iovec pattern);
/* True if the clause's pattern matches the whole value. The work counts against the query's budget. */
bool wildcard_matches(struct query *query, const struct clause *clause, struct iovec value);

#endif
