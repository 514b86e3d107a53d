/* Clients rely on this node to hear of changes. It may hear of none itself:
 *
 *   it is cut off, or far behind     each second, clients are told to throw their copies away (tracking.h)
 *   slots stay locked (lock_age.h)   the same, for clients that may cache keys of those slots
 *   it has missed a new group        the same, for clients with BCAST
 *   it or its shard was removed      the connections of clients that listen or wait are closed
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_CUT_OFF_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_CUT_OFF_H

#include <stdbool.h>

struct sessions;

/* Every second. */
void cut_off_tick(struct sessions *sessions);
/* Was the node removed from one of its groups, or is its shard outside the cluster? Then it misses changes. */
bool cut_off_for_good(const struct sessions *sessions);

#endif
