/* Clients that wait for keys at other nodes than the leader. Their node reports them to the leader, so that one queue
 * has all clients of the cluster, in the order in which they came. When one is next, the leader sends its node a
 * wake-up, and the client tries to take something, as any client does.
 *
 * All this only decides who tries next. The log decides who gets an element. So nothing is lost or taken twice if a
 * message is lost, or if two nodes think that they lead. Messages: waiter_message.h. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_REMOTE_WAITERS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_REMOTE_WAITERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/util/buckets.h"

struct blocks;
struct group;
struct waiter;

struct remote_waiters {
    /* private, but released by blocks_free */
    struct buckets by_ticket; /* this node's waiters that a leader knows, and other nodes' that it wakes */
    size_t bytes;             /* the memory used for the clients of other nodes */
    bool stopped;
    struct {
        uint64_t leader, term;
    } groups[CONFIG_GROUPS_MAX]; /* each group's leader and term, as last seen */
};

/* Forgets the clients of other nodes. Call when the node stops. */
void remote_waiters_stop(struct blocks *blocks);

/* --- For clients of this node ------------------------------------------------------------------------------------- */

/* Registers a client that has begun to block with the leader, if another node leads. */
void remote_waiters_register(struct waiter *waiter);
/* Call when a key changes that the client waits for. True if the client must await the leader's wake-up. */
bool remote_waiters_expect_wakeup(struct waiter *waiter);
/* Unregisters the client, and reports to the leader whether it has got an element (waiter.took). */
void remote_waiters_leave(struct waiter *waiter);

/* Returns how long the leader waits for a node to answer a wake-up. */
uint64_t remote_waiters_answer_ms(const struct waiter *waiter);

/* --- Events ------------------------------------------------------------------------------------------------------- */

/* Handles a frame of WAITERS_CHANNEL from another node. Returns false if it is malformed. */
bool remote_waiters_receive(struct blocks *blocks, struct group *group, uint64_t from, const void *frame, size_t len);
/* Call when the group's link to a node came up or went down. */
void remote_waiters_linked(struct blocks *blocks, struct group *group, uint64_t node, bool connected);
/* Call when the leader or the term of some group may have changed. */
void remote_waiters_leaders_changed(struct blocks *blocks);

#endif
