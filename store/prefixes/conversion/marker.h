/* Inside store/: the markers of conversions (store/conversion.h), which are settings, and the keys that they hide. */
#ifndef LOCKSTEP_STORE_PREFIXES_CONVERSION_MARKER_H
#define LOCKSTEP_STORE_PREFIXES_CONVERSION_MARKER_H

#include "store/conversion.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/state.h"

bool marker_find(const struct store *store, struct iovec prefix, struct store_marker *marker);
/* One mutation. False: the settings are full. */
bool marker_put(struct store *store, const struct store_marker *marker);
void marker_remove(struct store *store, struct iovec prefix);
/* Is there a marker of this prefix, of a part of it, or of a shorter one? */
bool marker_overlaps(const struct store *store, struct iovec prefix);
/* Does the name begin with the prefix of a marker that is complete? */
bool marker_is_complete(const struct store *store, struct iovec name);
/* A flush takes one group after the other. So it would miss keys that pass between two, or damage their copy. */
bool marker_forbids_flush(const struct store *store);
/* The prefixes may have changed, and with them the keys that are hidden. */
void marker_review(struct store *store);
/* Does the name have a prefix that is away? */
bool marker_is_away(const struct store *store, struct iovec name);

/* A hidden key is a copy of one that another group serves. Scans, observers and eviction leave it out. */
static inline bool marker_hides(const struct store *store, const struct key *key)
{
    return store->settings.n_markers > 0 && marker_is_away(store, key_name(key));
}

/* Of the selected database. A large value arrives as differences, which fit only a copy that time has not changed. */
static inline bool marker_stops_time(const struct store *store, const struct key *key)
{
    return marker_hides(store, key) && store->merge == NULL && !database_is_internal(store->selected);
}

#endif
