/* Says when a member that came from the pool goes back to it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_RELEASE_H
#define LOCKSTEP_LOCKSTEPD_POOL_RELEASE_H

#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/node/spare/pool_node.h"

/* Starts as zeros. */
struct pool_release {
    char first_shard[POOL_MEMBERS_BYTES]; /* set when the node is released: where it finds the cluster */
    /* private */
    const char *why;
    uint64_t since_ms;
    bool has_caught_up;
    /* A member without a leader asks the cluster, on a thread, whether it still is one. */
    struct pool_node asker;
    struct certificates *certificates;
    uv_thread_t thread;
    uint64_t ask_at_ms;
    atomic_bool is_answered;
    bool is_asking, must_leave;
    enum pool_order_kind answer;
};

/* Call it a few times a second. Returns why the node is to go back now, a static text, or NULL. */
const char *pool_release_tick(struct pool_release *release, struct node *node, uint64_t now_ms);
/* Waits for the thread. */
void pool_release_stop(struct pool_release *release);
/* Writes the members of the first shard as this node knows them, the leader first. */
void pool_list_first_shard(struct node *node, char members[POOL_MEMBERS_BYTES]);

#endif
