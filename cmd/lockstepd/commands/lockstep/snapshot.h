/* What the commands that take snapshots share. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_SNAPSHOT_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_SNAPSHOT_H

#include "cmd/lockstepd/calls/command.h"
#include "consensus/replica.h"

/* Replies why no snapshot was taken. */
void snapshot_reply_failed(struct call *call, enum replica_status status);

#endif
