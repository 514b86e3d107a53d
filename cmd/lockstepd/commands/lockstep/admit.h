/* The actions of LOCKSTEP MEMBER that wait for the check of a joining node (join/gate.h). They apply to the first
 * group, and each replies, now or later. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_ADMIT_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_ADMIT_H

#include "cmd/lockstepd/calls/command.h"

enum member_action { MEMBER_ADD, MEMBER_REPLACE, MEMBER_REMOVE };

/* Checks the new node at `address` (node/address.h; "": there is none, or a spare is chosen). Records the TLS key of
 * the node that leaves as removed. Then begins the change. */
void admit_member_change(struct call *call, enum member_action action, uint64_t id, const char *address);
/* Runs LOCKSTEP MEMBER ALLOW id. */
void admit_allow(struct call *call, uint64_t id);
/* Runs LOCKSTEP MEMBER TOKEN public-key seconds. */
void admit_token(struct call *call);
void admit_revoke_tokens(struct call *call);

#endif
