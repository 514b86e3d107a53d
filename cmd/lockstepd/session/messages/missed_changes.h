/* Protects clients that rely on this node's notifications when the node itself may miss changes:
 *
 *   it is partitioned, or lagging    each second, clients must flush their caches (tracking.h)
 *   slots stay locked (lock_age.h)   the same, for clients that may cache keys of those slots
 *   it has missed a new group        the same, for clients with BCAST
 *   it or its shard was removed      the connections of clients that subscribe or block are closed
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_MISSED_CHANGES_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_MISSED_CHANGES_H

#include <stdbool.h>

struct sessions;

/* Call once a second. */
void missed_changes_tick(struct sessions *sessions);
/* True if the node misses changes for good: it was removed from a group, or its shard is outside the cluster. */
bool missed_changes_are_permanent(const struct sessions *sessions);

#endif
