/* The reply to a command that changes the configuration of a Raft group: members, feature level or home. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_CHANGE_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_CHANGE_H

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/groups/group.h"

/* `status` and `why` are the result from the replica of `group`. If another node leads, the reply names it. */
void reply_change(struct call *call, struct group *group, enum replica_status status, const char *why);

#endif
