/* Stopping a node without harm to clients, in two stages:
 *
 * 1. This node transfers leadership of the groups that it leads.
 * 2. The node refuses new commands, and answers those that it has begun. The stage ends when neither nodes nor clients
 *    have sent a command for the time of a heartbeat. By then the other nodes know the new leader, and the clients use
 *    other nodes. If this node becomes the leader of a group again, it transfers leadership again.
 *
 * Each stage takes a bounded time. Progress is checked once in each loop iteration, and a timer wakes the loop at the
 * next deadline. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LEAVE_H
#define LOCKSTEP_LOCKSTEPD_NODE_LEAVE_H

#include <uv.h>

#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/node/node.h"

struct leave {
    /* private */
    struct node *node;
    uv_prepare_t turn;
    uv_timer_t timer;
    uint64_t deadline_ms;    /* when this stage ends, on the clock of uv_now */
    uint64_t to[GROUPS_MAX]; /* the nodes that become the leaders of the groups; 0: no transfer */
    bool draining, shards_are_busy;
    uint64_t seen, quiet_since_ms; /* number of commands so far, and when the newest one came */
    void (*left)(void *ctx);
    void *ctx;
};

/* `left` is called once, never from inside leave_begin. The transfer takes at most two election timeouts; the commands
 * under way get one election timeout, but at least a second. */
void leave_begin(struct leave *leave, uv_loop_t *loop, struct node *node, void (*left)(void *ctx), void *ctx);

#endif
