/* What the commands that take snapshots share. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_SNAPSHOT_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_LOCKSTEP_SNAPSHOT_H

#include "cmd/lockstepd/calls/command.h"
#include "consensus/replica.h"

/* Replies why no snapshot was taken. */
void snapshot_reply_failed(struct call *call, enum replica_status status);

/* LOCKSTEP SNAPSHOT SHARDS, HOLD, CUT, RELEASE and MARK: snapshot_shards.c. */
void run_lockstep_snapshot_shards(struct call *call);
void run_lockstep_snapshot_hold(struct call *call);
void run_lockstep_snapshot_cut(struct call *call);
void run_lockstep_snapshot_release(struct call *call);
void run_lockstep_snapshot_mark(struct call *call);

/* NOTE, REPOSITORIES and FORGET: snapshot_notice.c. */
void run_lockstep_snapshot_note(struct call *call);
void run_lockstep_snapshot_repositories(struct call *call);
void run_lockstep_snapshot_forget(struct call *call);

#endif
