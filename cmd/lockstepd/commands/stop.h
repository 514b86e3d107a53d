/* For commands that need this node's permit to stop (control/permit.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_STOP_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_STOP_H

#include "cmd/lockstepd/calls/command.h"

/* Asks for the permit, and calls `done` to write the reply if the client is still connected. That happens within
 * PERMIT_ASK_MS, unless a job waits to restart this node. */
void stop_wait_for_permit(struct call *call, void (*done)(struct call *call, bool is_held));

#endif
