/* Client-side caching: clients get an invalidation when a key that they have read changes (CLIENT TRACKING).
 *
 *   a client reads a key                    the node remembers that, before the read begins
 *   the key changes in this replica         the client gets an invalidation, and the node forgets the read
 *   BCAST                                   the client gets invalidations for all keys under its prefixes
 *
 * An invalidation is sent after the replies to all requests that its client has sent. So the last thing that the client
 * receives about a key is never a stale value. Loop thread only. */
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

/* All tracking clients of a node, and the keys that they have read. */
struct trackings;

struct tracking_stats {
    uint64_t clients;
    uint64_t keys;     /* distinct keys that some client has read */
    uint64_t reads;    /* pairs of a client and a key that it has read */
    uint64_t prefixes; /* prefixes that BCAST clients track */
};

/* Returns NULL if out of memory. */
struct trackings *trackings_new(struct sessions *sessions);
/* Call after the last session has ended. */
void trackings_free(struct trackings *trackings);
void trackings_stats(const struct trackings *trackings, struct tracking_stats *stats);
/* Evicts and invalidates the keys that were read longest ago, while there are more than tracking-table-max-keys. Does a
 * limited amount of work, and continues in later loop iterations. */
void trackings_trim(struct trackings *trackings);

/* Sends every tracking client an invalidation of all keys. */
void trackings_invalidate_all(struct trackings *trackings);

/* Turn tracking on, or add prefixes. If memory is exhausted, it returns false, and tracking is off. */
bool tracking_begin(struct session *session, const struct tracking_scope *scope, bool noloop);
/* Tracks the keys that this command is about to read. Does nothing unless the client has tracking on. */
void tracking_read(struct session *session, const struct store_command *command, const struct iovec *argv,
                   unsigned argc);
/* As tracking_read, for each retry of a blocking command. A preceding CLIENT CACHING covers the retries, too. */
void tracking_read_again(struct session *session, const struct store_command *command, const struct iovec *argv,
                         unsigned argc);
/* Call if the client's latest request was a script that read nothing. As in Redis, its keys are not tracked. */
void tracking_read_nothing(struct session *session);
/* Call after dispatching a command: CLIENT CACHING applies only to the next command or transaction. */
void tracking_routed(struct session *session, const struct command_entry *entry);
/* Sends the client an invalidation of these keys: `names` has `n` bulk strings. */
void tracking_invalidate(struct session *session, uint64_t n, const void *names, size_t len);
/* Sends the client an invalidation of all keys, so that it flushes its cache. */
void tracking_invalidate_all(struct session *session);
/* True if the session has tracking on, with BCAST. */
bool tracking_is_bcast(const struct session *session);
/* Turns tracking off for the client. */
void tracking_end(struct session *session);
/* Call when the connection closes: notifies the clients that REDIRECT their invalidations to it. */
void tracking_closed(struct session *session);
/* A tenant may REDIRECT its invalidations only to a connection of the same user. */
bool tracking_may_redirect(const struct session *from, const struct session *to);
/* Call when the session's user or its rules have changed. Closes the connections whose REDIRECT is no longer allowed:
 * their clients would otherwise keep stale copies. */
void tracking_user_changed(struct session *session);
/* Returns the client's NOLOOP state, or NULL if the client is notified of its own changes, too. */
struct own_changes *tracking_own_changes(const struct session *session);
/* Returns the memory that tracking the client's reads takes, in bytes. */
size_t tracking_bytes(const struct session *session);
/* For CLIENT LIST, these return the letters of the field `flags`, and the id of the connection that gets the messages.
 * That id is 0 for this connection, and -1 if tracking is off. */
const char *tracking_flags(const struct session *session);
int64_t tracking_redirect(const struct session *session);

/* --- With shards: remote sessions track the keys of a plain client (shards/forward/forward.h) --------------------- */

/* Returns the mode and prefixes of a client that has tracking on. The result is borrowed. */
const struct tracking_scope *tracking_scope_of(const struct session *session);
/* True if the keys that the current request reads will be tracked. */
bool tracking_covers_request(const struct session *session);
/* Passes a remote session's invalidation on to the client: an array of key names, or null, as RESP3. */
void tracking_pass_on(struct session *session, struct iovec keys);
/* Counts the keys of a request that another node's remote session has answered in this node's limit and statistics. */
void tracking_mirror(struct session *session, const struct store_request *request, bool is_tracked);
/* For a remote session: invalidate the keys that its latest request reads, after the reply. */
void tracking_invalidate_reads(struct session *session, const struct store_request *request);
/* For a remote session: sets whether the keys of its next request are tracked. */
void tracking_set_next(struct session *session, bool is_tracked);

#endif
