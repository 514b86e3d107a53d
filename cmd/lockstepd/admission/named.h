/* Whether an operator's command has named the address of a node that the cluster waits for. That is a credential, and
 * a leader's own choice of a spare is none. The answer depends only on replicated state. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ADMISSION_NAMED_H
#define LOCKSTEP_LOCKSTEPD_ADMISSION_NAMED_H

#include "cmd/lockstepd/node/groups/group.h"

/* A command has named the new node of the replacement that is under way. If this record is lost, the node needs another
 * credential until the command is repeated. */
void named_record(struct group *first);
/* `address` (node/address.h) is that of a learner that was never met, or of the new node of a replacement. */
bool named_is(struct group *first, const char *address);

#endif
