/* Tracks whether an operator's command has named the address of a node that the cluster waits for. That counts as a
 * credential; the leader's own choice of a spare does not. Depends only on replicated state. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_NAMED_ADDRESS_H
#define LOCKSTEP_LOCKSTEPD_JOIN_NAMED_ADDRESS_H

#include "cmd/lockstepd/node/groups/group.h"

/* Records that a command has named the new node of the current replacement. If this record is lost, the node needs
 * another credential until the command is repeated. */
void named_address_record(struct group *first);
/* True if an operator has named `address` (node/address.h), which belongs to a learner that never made contact or to
 * the new node of a replacement. */
bool named_address_matches(struct group *first, const char *address);

#endif
