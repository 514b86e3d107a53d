/* What backup services have reported to the cluster (repositories.h). The reports are not in the Raft log: otherwise
 * each restore point would give the service a new entry to store. The nodes of the first shard send each other their
 * lists every second, and keep them in a file. Other shards only learn the times of the newest point and rehearsal.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_BACKUPS_NOTICES_H
#define LOCKSTEP_LOCKSTEPD_NODE_BACKUPS_NOTICES_H

#include <uv.h>

#include "cmd/lockstepd/node/backups/repositories.h"

struct node;
struct notices;

/* Loads the list from its file, or returns NULL if memory runs out. The caller frees it after the loop has ended. */
struct notices *notices_new(struct node *node, uv_loop_t *loop);
/* Call it every second. */
void notices_tick(struct notices *notices);
/* Handles a member's frame of REPOSITORIES_CHANNEL or REHEARSALS_CHANNEL. Returns false if it is malformed. */
bool notices_receive(struct notices *notices, const void *frame, size_t len);

/* The known repositories. Borrowed until the caller returns to the event loop. */
const struct repositories *notices_list(struct notices *notices);
/* True if a restore point with this history id (0: none) belongs to this cluster. The first group must be current. */
bool notices_is_own(const struct notices *notices, uint64_t history, uint64_t point_ms);
/* Apply a change to the list. Returns the change's number, for notices_write_has_ended. */
uint64_t notices_change(struct notices *notices, const struct known_repository *change);
/* True if the attempt to write this change to disk has ended. After a failure, the node logs a warning and retries. */
bool notices_write_has_ended(const struct notices *notices, uint64_t change);

/* In a secondary shard: record the times that the first shard has reported. */
void notices_set_reported(struct notices *notices, uint64_t point_s, uint64_t rehearsal_s);
/* Returns the newest restore point, in seconds since 1970, or 0 if none is known. */
uint64_t notices_point_s(struct notices *notices);
/* Returns the restore point of the last successful rehearsal, in seconds since 1970, or 0 if none is known. */
uint64_t notices_rehearsal_s(struct notices *notices);

#endif
