/* The reply to a command that changes the configuration of a Raft group: members, feature level or home. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_CHANGE_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_CHANGE_H

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/groups/group.h"

/* Replies with `status` and `why`, the result from `group`'s replica. If another node leads, the reply names it. */
void reply_change(struct call *call, struct group *group, enum replica_status status, const char *why);

#endif
