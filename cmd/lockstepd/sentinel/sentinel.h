/* The Sentinel port: every node answers there as a Redis Sentinel that watches this cluster, so that clients find the
 * leader. It decides nothing, and only reports what this node knows (node/primary.h). Its clients have no sessions, and
 * can't reach the data. Loop thread only.
 *
 *   sentinel.c     the port, its clients, and the queries that wait for an election
 *   commands.c     the table of commands, and those about the connection
 *   queries.c      SENTINEL, INFO and ROLE
 *   events.c       the event channels */
#ifndef LOCKSTEP_LOCKSTEPD_SENTINEL_SENTINEL_H
#define LOCKSTEP_LOCKSTEPD_SENTINEL_SENTINEL_H

#include "cmd/lockstepd/session/sessions.h"

struct sentinel;

/* Listens on sentinel-port. Without that option, `*sentinel` is NULL. On failure the log says what to do, and
 * `*sentinel` must still be closed. */
enum start_error sentinel_open(struct sessions *sessions, struct sentinel **sentinel);
/* Call it before sessions_stop. The memory is freed when the last connection has closed. NULL is fine. */
void sentinel_close(struct sentinel *sentinel);

#endif
