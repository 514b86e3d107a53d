/* Client-side caching: clients are told when a key that they have read changes (CLIENT TRACKING).
 *
 *   a client reads a key                    the node remembers that, before the read begins
 *   the key changes in this node's copy     the client is told, and the node forgets that it has read the key
 *   BCAST                                   the client is told of all changes under its prefixes
 *
 * What a client is told comes behind the replies to all requests that it has sent. So the last thing that it hears of
 * a key is never a value that was old by then. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_TRACKING_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_TRACKING_H

#include "cmd/lockstepd/session/sessions.h"
#include "net/resp.h"

/* Clients that speak RESP2 get their invalidation messages on this channel. */
#define TRACKING_CHANNEL "__redis__:invalidate"

struct command_entry;
struct own_changes;
struct store_request;
struct tracking_scope;

/* All clients of a node that are told of changes, and what they have read. */
struct trackings;

struct tracking_stats {
    uint64_t clients;
    uint64_t keys;     /* that somebody has read */
    uint64_t reads;    /* the same, counted for each client */
    uint64_t prefixes; /* of BCAST */
};

/* NULL: out of memory. */
struct trackings *trackings_new(struct sessions *sessions);
/* After the last session. */
void trackings_free(struct trackings *trackings);
void trackings_stats(const struct trackings *trackings, struct tracking_stats *stats);
/* Forget keys that were read longest ago, if there are more than tracking-table-max-keys. Their readers are told that
 * they have changed. Takes a moment, and goes on in the next turns of the loop. */
void trackings_trim(struct trackings *trackings);

/* Tell all clients that any key may have changed. */
void trackings_tell_all(struct trackings *trackings);

/* Turn tracking on, or add prefixes. False: out of memory, and tracking is off. */
bool tracking_begin(struct session *session, const struct tracking_scope *scope, bool noloop);
/* The client is about to read the keys of this command. Nothing happens if it is not told of changes. */
void tracking_read(struct session *session, const struct store_command *command, const struct iovec *argv,
                   unsigned argc);
/* The same for a command that waits, each time it is tried again. CLIENT CACHING was about it, too. */
void tracking_read_again(struct session *session, const struct store_command *command, const struct iovec *argv,
                         unsigned argc);
/* The client's latest request was a script that has read nothing. As in Redis, its keys are not tracked. */
void tracking_read_nothing(struct session *session);
/* A command has been routed: CLIENT CACHING is about the next command or transaction only. */
void tracking_routed(struct session *session, const struct command_entry *entry);
/* Tell the client that these keys have changed: `n` bulk strings. */
void tracking_tell(struct session *session, uint64_t n, const void *names, size_t len);
/* ... or any key, so that it throws away all that it keeps. */
void tracking_tell_all(struct session *session);
/* The session tracks, and with BCAST. */
bool tracking_is_bcast(const struct session *session);
/* The client is told of no further changes. */
void tracking_end(struct session *session);
/* The connection closes: those whose messages go to this one are told so. */
void tracking_closed(struct session *session);
/* What own_changes.c knows of the client; NULL: it is told of its own changes, too. */
struct own_changes *tracking_own_changes(const struct session *session);
/* Memory for what the client has read, in bytes. */
size_t tracking_bytes(const struct session *session);
/* For CLIENT LIST: the letters of its field `flags`, and the connection that gets the messages: 0 if it is this one, -1
 * if the client is told nothing. */
const char *tracking_flags(const struct session *session);
int64_t tracking_redirect(const struct session *session);

/* --- With shards: remote sessions track the keys of a plain client (shards/forward.h) ----------------------------- */

/* Of a client that tracks. Borrowed. */
const struct tracking_scope *tracking_scope_of(const struct session *session);
/* Are the keys tracked that the request being routed reads? */
bool tracking_takes_next(const struct session *session);
/* Tell the client what a remote session was told: an array of names, or null, as RESP3. */
void tracking_pass_on(struct session *session, struct iovec keys);
/* A remote session of another node has answered the request. Its keys count for this node's limit and statistics. */
void tracking_mirror(struct session *session, const struct store_request *request, bool is_tracked);
/* For a remote session: invalidate the keys that its latest request reads, after the reply. */
void tracking_tell_reads(struct session *session, const struct store_request *request);
/* The same: whether the keys of its next request are tracked. */
void tracking_set_next(struct session *session, bool is_tracked);

#endif
