/* Blocking commands, such as BLPOP (store/blocking.h).
 *
 *   a read finds none of the keys          the client waits, and nothing comes into the log
 *   one of them exists                     the command is executed, as any write
 *   it found nothing: others were faster   the client waits again, in its old position
 *   a key changes, or is about to          the client that has waited for longest is next (waiter.c)
 *
 * A non-cluster client whose keys are in several slots does the same through the router, and has proxy waiters in the
 * queues of their shards (shards/registrations.h).
 *
 * Clients are served in the order in which they came. The leader keeps the queue of the whole cluster
 * (remote_waiters.h), but a blocked client does not depend on it, and so survives a failover. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_BLOCK_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_BLOCK_H

#include <stdbool.h>
#include <sys/uio.h>

struct call;
struct sessions;
struct store_command;

/* Executes a blocking command for which block_is_wanted holds. */
void run_blocking(struct call *call);

/* All clients of a node that wait for keys. */
struct blocks;

/* Returns NULL if out of memory. */
struct blocks *blocks_new(struct sessions *sessions);
/* Call after the last blocked client has left. */
void blocks_free(struct blocks *blocks);
/* Call when the states of slots have changed. Clients whose keys have left retry, and so are redirected. */
void blocks_slots_changed(struct blocks *blocks);

/* True if this command blocks when it finds no data. False if its timeout is invalid: the store reports that. */
bool block_is_wanted(const struct store_command *command, const struct iovec *argv, unsigned argc);

#endif
