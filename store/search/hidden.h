/* Inside store/search/: keys that are indexed here, but that another group serves. Results leave them out. */
#ifndef LOCKSTEP_STORE_SEARCH_HIDDEN_H
#define LOCKSTEP_STORE_SEARCH_HIDDEN_H

#include "store/keyspace/state.h"
#include "store/prefixes/conversion/marker.h"
#include "store/slots/table.h"

/* False: no key is hidden, so counts can come from the postings. */
static inline bool search_may_hide(const struct store *store)
{
    return store->hidden_keys > 0 || store->settings.n_markers > 0;
}

static inline bool search_hides(const struct store *store, struct iovec name)
{
    return slots_hide(store, name) || (store->settings.n_markers > 0 && marker_is_away(store, name));
}

#endif
