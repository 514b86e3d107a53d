/* For commands that need this node's permit to stop (control/permit.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_STOP_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_STOP_H

#include "cmd/lockstepd/calls/command.h"

/* Asks for the permit. Within PERMIT_ASK_MS, unless a job waits to restart this node, `done` is called to write the
 * reply, unless the client has gone. */
void stop_wait_for_permit(struct call *call, void (*done)(struct call *call, bool is_held));

#endif
