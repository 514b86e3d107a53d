/* A node's Raft groups in LOCKSTEP commands: which one a command is about. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_GROUPS_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_GROUPS_H

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/sessions.h"
#include "net/resp.h"

/* True if this node lacks a group that was added to the cluster; the client then gets an error. Unless `name` is NULL,
 * only the group of that name counts. */
bool groups_lack(struct call *call, const struct iovec *name);
/* The group of this name. NULL: there is none, and the client has got an error. */
struct group *groups_find(struct call *call, struct iovec name);
/* Sets call->group for a subcommand: the first group, or the one that a trailing `GROUP name` names. Removes these two
 * arguments. False: there is no such group, and the client has got an error. */
bool groups_choose(struct call *call, const struct command_entry *sub);

#endif
