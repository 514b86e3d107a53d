/* The replication slot of from-postgres: who uses it, and whether it continues a position. Owns nothing. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_SLOT_H
#define LOCKSTEP_SYNC_POSTGRES_SLOT_H

#include "cmd/sync/postgres/position.h"

/* Transactions with ids below `ended` have ended, and those from `next` on have not begun. */
struct horizon {
    uint64_t ended, next;
    bool has_standbys; /* the server has synchronous standbys */
};

enum sync_status slot_horizon(struct tables *tables, struct horizon *horizon);

/* Opens `replication` anew, and sets the system, the timeline and the end of the WAL in `*server`. */
enum sync_status slot_identify(struct pg_session *replication, struct sync *sync, struct pg_position *server);
/* Waits for the slot to be unused, for a connector with no claim to it. Returns SYNC_STOP if it stays in use. */
enum sync_status slot_await_unused(struct tables *tables);
/* Like slot_await_unused, for a connector without a position. Warns of an idle slot: a stopped connector may own it. */
enum sync_status slot_check_unclaimed(struct tables *tables);
/* Ends the connections of earlier copies, and marks `replication` as the slot's user, also while it copies. */
enum sync_status slot_take(struct tables *tables, struct pg_session *replication);
/* Drops the slot, and sends the command that creates it. The reply has its LSN in the second column. */
enum sync_status slot_replace(struct tables *tables, struct pg_session *replication);
/* Begins the stream. */
enum sync_status slot_start(struct tables *tables, struct pg_session *replication, uint64_t lsn);

/* These two set `*loss` to the reason if the stream can't continue at the position. */
enum sync_status slot_verify(struct tables *tables, uint64_t lsn, const char **loss);
enum sync_status slot_verify_history(struct pg_session *replication, const struct pg_position *stored,
                                     const struct pg_position *server, const char **loss);

#endif
