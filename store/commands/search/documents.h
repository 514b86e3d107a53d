/* Inside store/: what FT.DROPINDEX DD does to the keys. */
#ifndef LOCKSTEP_STORE_COMMANDS_SEARCH_DOCUMENTS_H
#define LOCKSTEP_STORE_COMMANDS_SEARCH_DOCUMENTS_H

#include "store/search/definition.h"

/* Deletes the visible keys of the definition's type and prefixes. The index need not exist. May pause. */
void search_delete_documents(struct store *store, const struct search_definition *definition);

#endif
