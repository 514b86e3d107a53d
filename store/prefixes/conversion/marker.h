/* Inside store/: the markers of conversions (store/conversion.h), which are settings, and the keys that they hide. */
#ifndef LOCKSTEP_STORE_PREFIXES_CONVERSION_MARKER_H
#define LOCKSTEP_STORE_PREFIXES_CONVERSION_MARKER_H

#include "store/conversion.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/state.h"

bool marker_find(const struct store *store, struct iovec prefix, struct store_marker *marker);
/* Adds or replaces a marker, as one mutation. Returns false if the settings are full. */
bool marker_put(struct store *store, const struct store_marker *marker);
void marker_remove(struct store *store, struct iovec prefix);
/* True if a marker's prefix equals this one, extends it, or is a prefix of it. */
bool marker_overlaps(const struct store *store, struct iovec prefix);
/* True if the name begins with the prefix of a complete marker. */
bool marker_is_complete(const struct store *store, struct iovec name);
/* True if a conversion forbids a flush, which visits the groups in order and would miss or damage keys in transit. */
bool marker_forbids_flush(const struct store *store);
/* Recomputes which keys are hidden. Call when the prefix table may have changed. */
void marker_review(struct store *store);
/* True if the name has a prefix that is assigned to another group. */
bool marker_is_away(const struct store *store, struct iovec name);

/* A hidden key is a copy of one that another group serves. Scans, observers and eviction leave it out. */
static inline bool marker_hides(const struct store *store, const struct key *key)
{
    return store->settings.n_markers > 0 && marker_is_away(store, key_name(key));
}

/* True if a key of the selected database must not expire: large values arrive as diffs to an unchanged copy. */
static inline bool marker_stops_time(const struct store *store, const struct key *key)
{
    return marker_hides(store, key) && store->merge == NULL && !database_is_internal(store->selected);
}

#endif
