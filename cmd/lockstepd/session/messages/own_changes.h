/* CLIENT TRACKING with NOLOOP: a client is not notified of its own changes.
 *
 * Nothing in the log says whose commands they are. But the reply to a request says which revision the request has made,
 * on any node. So while the client has unfinished requests, a message waits for their replies. If the change was
 * another client's, the message goes out after them, where it belongs in any case. On a follower, the reply may also
 * come before the change. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_OWN_CHANGES_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_OWN_CHANGES_H

#include "net/list.h"
#include "net/resp.h"

struct group;
struct session;

/* The NOLOOP state of one client. */
struct own_changes;

/* Returns NULL if out of memory. */
struct own_changes *own_changes_new(struct session *session);
/* Sends the invalidations that are held back, unless the connection has closed, and frees `own`. */
void own_changes_free(struct own_changes *own);
/* Drops the invalidations that are held back, after the client has got an invalidation of all keys. */
void own_changes_drop(struct own_changes *own);
size_t own_changes_bytes(const struct own_changes *own);
/* Frees the key names of the held invalidations, for a connection that is being closed. */
void own_changes_free_names(struct own_changes *own);

/* True if a change that the group applies now may be the client's own. */
bool own_changes_are_coming(const struct own_changes *own, const struct group *group);
/* Holds back the invalidation of a key that the client tracks. `open` is one list for all clients of a node: the
 * messages about the command or transaction that each group is executing. */
void own_changes_add(struct own_changes *own, struct list *open, const struct group *group, struct iovec name);
/* Call when the group has finished executing a command or transaction. */
void own_changes_command_ended(struct list *open, struct group *group);

#endif
