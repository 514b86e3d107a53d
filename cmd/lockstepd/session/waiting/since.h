/* CLIENT TRACKING ON ... SINCE: a client that reconnects, perhaps to another node, keeps its cache.
 *
 *   SINCE POSITION   the client gets invalidations for the changes since, then gets its new position
 *   SINCE $          its cache is empty, or this connection has kept it current: it gets the current position
 *
 * The position follows the invalidations for everything that was acknowledged before the command. If the node lacks
 * older changes, it invalidates all keys. A position names the group that counted it, so the
 * ones from before a restore, or of a region that has handed the keys over, are noticed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_SINCE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_SINCE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct call;

struct since_position {
    uint64_t revision;
    uint32_t group; /* the group that counted the revision, or 0 if none was given */
    bool is_now;    /* the position is `$` */
};
/* Parses "$", "REVISION" or "REVISION@GROUP". Returns false for any other text. */
bool since_parse(struct iovec text, struct since_position *position);
/* Answers the command, for the keys with these prefixes. Changes since the command began are already being sent. */
void since_begin(struct call *call, const struct since_position *position, const struct iovec *prefixes, unsigned n);

#endif
