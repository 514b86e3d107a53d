/* A node's Raft groups in LOCKSTEP commands: which one a command is about. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_GROUPS_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_GROUPS_H

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/sessions.h"
#include "net/resp.h"

/* True if this node lacks a group that was added to the cluster; the client then gets an error. Unless `name` is NULL,
 * only the group of that name counts. */
bool groups_lack(struct call *call, const struct iovec *name);
/* Returns the group of this name. If there is none, replies with an error and returns NULL. */
struct group *groups_find(struct call *call, struct iovec name);
/* Sets call->group for a subcommand: the first group, or the one that a trailing `GROUP name` names. Removes these two
 * arguments. If there is no such group, replies with an error and returns false. */
bool groups_choose(struct call *call, const struct command_entry *sub);

#endif
