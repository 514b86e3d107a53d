/* CLIENT TRACKING with NOLOOP: a client is not told of its own changes.
 *
 * Nothing in the log says whose commands they are. But the reply to a request says which revision the request has made,
 * on any node. So while the client has unfinished requests, a message waits for their replies. If the change was
 * another client's, the message goes out behind them, where it belongs in any case. On a follower, the reply may also
 * come before the change. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_OWN_CHANGES_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_OWN_CHANGES_H

#include "net/list.h"
#include "net/resp.h"

struct group;
struct session;

/* Of one client. */
struct own_changes;

/* NULL: out of memory. */
struct own_changes *own_changes_new(struct session *session);
/* The client is told of what waits, unless its connection has closed. */
void own_changes_free(struct own_changes *own);
/* The client has been told that any key may have changed: what waits is part of that. */
void own_changes_drop(struct own_changes *own);
size_t own_changes_bytes(const struct own_changes *own);

/* May a change that the group applies now be the client's own? */
bool own_changes_are_coming(const struct own_changes *own, const struct group *group);
/* A key has changed of which the client wants to hear. `open` is one list for all clients of a node: the messages about
 * the command or transaction that each group is executing. */
void own_changes_add(struct own_changes *own, struct list *open, const struct group *group, struct iovec name);
/* The command or transaction is over that the group was executing. */
void own_changes_settled(struct list *open, struct group *group);

#endif
