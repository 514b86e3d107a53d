/* Prepares the store of a new group that replaces a lost one of the same name. The new group starts from a copy of the
 * lost group's dataset, which may lack its last acknowledged writes. These functions bypass the log, so call them
 * before the new group exists. */
#ifndef LOCKSTEP_STORE_SUCCESSION_H
#define LOCKSTEP_STORE_SUCCESSION_H

#include "store/store.h"

/* Records that another group has opened `prefix`, so its keys belong to that group, whatever the copy says. Returns
 * false if there are too many prefixes, or if the prefix or the group is not valid. */
bool store_succession_away(struct store *store, struct iovec prefix, struct iovec group);
/* Records that the lost group has opened `prefix`. Fails as store_succession_away does. */
bool store_succession_open(struct store *store, struct iovec prefix);
/* Freezes all open prefixes of a secondary shard, which may have missed an assignment, until the first shard sends its
 * table. Does nothing to other stores. Returns false if there are too many prefixes. */
bool store_succession_freeze(struct store *store);
/* Removes the keys that belong to other groups. Returns how many there were. Idempotency records stay: the other group
 * may not have opened the prefix yet, and takes them before it does (store/prefixes.h). */
uint64_t store_succession_drop(struct store *store);
/* Returns a revision above all that a lost group can have issued, if it had `revision` at `known_ms`. Times are in ms
 * since 1970, or 0 if unknown.
 *
 * The result follows the clock, which advances by 128 revisions per ms: faster than any group counts for long. So it is
 * also above the revisions of all earlier restores and recoveries, which this copy may know nothing of. Only a group
 * that was ahead of the clock, or a clock that is wrong or unknown, needs a margin of 2^32 instead. */
uint64_t store_succession_revision(uint64_t revision, uint64_t known_ms, uint64_t now_ms);
/* Raises the store's revision to store_succession_revision, so that none is issued twice. The store records `now_ms`:
 * its own time advances only with the next entry, and until then the revision would seem to be ahead of the clock. */
void store_succession_raise_revision(struct store *store, uint64_t now_ms);
/* Copies the time that store_succession_raise_revision recorded. Call after `to` has taken the revision of `from`. */
void store_succession_inherit(struct store *to, const struct store *from);

#endif
