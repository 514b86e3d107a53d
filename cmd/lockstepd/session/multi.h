/* Transactions: MULTI, EXEC and DISCARD. Commands are queued in the session until EXEC. EXEC hands the commands of the
 * store to the executor as one request. The node runs the other queued commands itself, after that request has been
 * executed, and puts their replies in their places. If the request fails, these commands don't run. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MULTI_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MULTI_H

#include "cmd/lockstepd/calls/command.h"

struct group;
struct multi;
struct session;

/* Queue a command of the open transaction, or refuse it. */
void multi_queue(struct session *session, const struct command_entry *entry, const struct iovec *argv, unsigned argc,
                 struct resp_buffer *out);
/* Call when the named command was refused. An open transaction will not be executed, and a refused EXEC ends it. */
void multi_reject(struct session *session, struct iovec name);
#define MULTI_EXEC_ARITY "wrong number of arguments for 'exec' command"
/* Refuse EXEC itself, and end the transaction with the same error as Redis. */
void multi_refuse_exec(struct session *session, const char *why, struct resp_buffer *out);
/* End the transaction, if there is one, and forget watched keys. */
void multi_discard(struct session *session);
void multi_free(struct multi *multi); /* NULL is fine */

/* Returns the group of the keys that the open transaction watches and uses, or the first group if there are none. */
struct group *multi_group(const struct session *session);
/* Returns the database of the next command that the open transaction queues. */
unsigned multi_database(const struct session *session);
/* Returns a queued command's arguments, borrowed. A command that was refused for lack of memory has only its name. */
struct store_queued multi_command(const struct session *session, unsigned i);
/* These return the number of commands in the open transaction, and the bytes of their arguments. */
unsigned multi_count(const struct session *session);
size_t multi_bytes(const struct session *session);
/* Frees the unfinished reply to EXEC, for a connection that is being closed. */
void multi_drop_reply(struct session *session);
/* Returns an error if a command of the store can't be queued because all shards need it, and else NULL. */
const char *multi_shards_refusal(const struct session *session, const struct iovec *argv, unsigned argc);

#endif
