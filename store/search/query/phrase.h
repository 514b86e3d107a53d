/* Inside store/search/: finds a phrase among the tokens of a document. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_PHRASE_H
#define LOCKSTEP_STORE_SEARCH_QUERY_PHRASE_H

#include "store/search/query/query.h"

bool phrase_matches(struct query *query, struct clause *phrase, uint32_t id);

#endif
