/* WATCH and UNWATCH: the keys that a transaction depends on. WATCH reads the revisions of its keys through the
 * executor. EXEC sends these revisions along. If one of the keys has changed, nothing is executed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WATCH_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WATCH_H

#include "store/store.h"

struct group;
struct session;
struct watch;

/* Returns the watched keys and their revisions, borrowed until the next call of a function of this header. */
const struct store_watch *watch_keys(const struct session *session, unsigned *n);
/* Returns the group of the watched keys, or NULL if no key is watched. */
struct group *watch_group(const struct session *session);
/* True if all watched keys have since migrated to the group `to`. EXEC then replies null, as if they had changed. */
bool watch_has_moved(const struct session *session, const struct group *to);
size_t watch_bytes(const struct session *session); /* counts the keys' names and their hash table */
/* Forget all keys. */
void watch_clear(struct session *session);
void watch_free(struct watch *watch); /* NULL is fine */

#endif
