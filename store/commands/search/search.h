/* Inside store/: code shared by the search commands of clients and those that other nodes send. */
#ifndef LOCKSTEP_STORE_COMMANDS_SEARCH_SEARCH_H
#define LOCKSTEP_STORE_COMMANDS_SEARCH_SEARCH_H

#include "store/commands/call.h"
#include "store/search/aggregate/aggregate.h"
#include "store/search/definition.h"

/* Refuses to search on a script's overlay, which has no indexes. Returns false after an error reply. */
bool search_is_allowed(struct store_call *call);
/* Replies OK, or the error. */
void search_reply_outcome(struct store_call *call, const struct search_error *error);
/* Deletes the visible keys of the definition's type and prefixes. The index need not exist. May pause. */
void search_delete_documents(struct store *store, const struct search_definition *definition);
/* These implement FT.SEARCH, FT.AGGREGATE and FT.TAGVALS. */
void search_documents(struct store_call *call, enum agg_output output);
void search_aggregate(struct store_call *call, enum agg_output output);
void search_list_tags(struct store_call *call, enum agg_output output);

#endif
