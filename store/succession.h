/* For a new group that takes the place of a lost one of the same name. The new group begins with a copy of the lost
 * group's content, which may be older than what the lost group had last acknowledged. Call these functions before the
 * new group exists: they are no entries of a log. */
#ifndef LOCKSTEP_STORE_SUCCESSION_H
#define LOCKSTEP_STORE_SUCCESSION_H

#include "store/store.h"

/* Another group has opened `prefix`: the keys of the prefix belong to that group, whatever the copy says. False: there
 * are too many prefixes, or prefix or group are not valid. */
bool store_succession_away(struct store *store, struct iovec prefix, struct iovec group);
/* The same for a prefix that the lost group has opened. */
bool store_succession_open(struct store *store, struct iovec prefix);
/* A further shard may have missed a gift. Freezes all that is open in it, until the first shard sends its prefixes.
 * Other stores stay as they are. False: there are too many prefixes. */
bool store_succession_hold(struct store *store);
/* Remove the keys that belong to other groups. Returns how many there were. Receipts stay: the other group may not have
 * opened the prefix yet, and takes them before it does (store/prefixes.h). */
uint64_t store_succession_drop(struct store *store);
/* A revision above all that a lost group can have given, if it had `revision` at `known_ms`. Times are in ms since
 * 1970; 0: unknown.
 *
 * The result follows the clock, which advances by 128 revisions per ms: faster than any group counts for long. So it is
 * also above the revisions of all earlier restores and recoveries, which this copy may know nothing of. Only a group
 * that was ahead of the clock, or a clock that is wrong or unknown, needs a margin of 2^32 instead. */
uint64_t store_succession_revision(uint64_t revision, uint64_t known_ms, uint64_t now_ms);
/* Gives the store that revision, so that none is given a second time. The store records `now_ms`: its own time advances
 * only with the next entry, and until then it would seem to be ahead of the clock. */
void store_succession_lift(struct store *store, uint64_t now_ms);
/* `to` has taken the revision of `from`, and now gets that record, too. */
void store_succession_inherit(struct store *to, const struct store *from);

#endif
