/* What sessions need to know of the ACL commands. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_USERS_ACL_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_USERS_ACL_H

#include "cmd/lockstepd/calls/command.h"

/* If the session awaits the reply to its own ACL DELUSER, arranges to close the connection after that reply. Otherwise
 * does nothing, and returns false. */
bool acl_close_when_answered(struct session *session);

#endif
