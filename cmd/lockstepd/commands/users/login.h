/* AUTH and HELLO with a user that this node does not know, or with a password that does not fit. The user may have just
 * been created or changed at another node. So the command is tried again when this node's copy of the cluster's
 * settings has everything that was acknowledged before the command. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_USERS_LOGIN_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_USERS_LOGIN_H

#include "cmd/lockstepd/calls/command.h"

/* Returns true if the command will be retried and answered later, and false if it must be refused now. */
bool login_waits(struct call *call);
/* For a correct password on a node that lags, where the user may have been changed or deleted. True if the login is
 * deferred until the leader has been asked. Without a leader, this node's own users decide. */
bool login_asks_leader(struct call *call, struct iovec name, struct iovec password);

#endif
