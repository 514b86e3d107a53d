/* The simulated links between the nodes of all shards. Has the functions of cmd/lockstepd/node/shards/transport.h in
 * the server's place. Owns links and frames; borrows the clusters.
 *
 * A link keeps its frames in order. It breaks when one of its ends goes down, after a long blockage, or by chance. Then
 * the newest frames are lost, and the sender notices that late. A link within a shard is also blocked whenever that
 * shard's own network is (sim_net.h). */
#ifndef LOCKSTEP_TESTS_SIM_SHARDS_NETWORK_H
#define LOCKSTEP_TESTS_SIM_SHARDS_NETWORK_H

#include "cmd/lockstepd/node/shards/shards.h"
#include "tests/sim/groups/process.h"

/* This byte of its uuid, below 64, tells the lives of a shard apart. Their nodes have the same addresses, but a link
 * comes up only to a life that is wanted. */
#define NETWORK_LIFE_BYTE 15u

struct network_link;

struct network {
    /* public: may be changed at any time */
    uint64_t delay_us;  /* typical, one way */
    uint32_t spike_ppm; /* a frame, and those after it, wait up to 500 ms */
    uint32_t break_ppm; /* probability that sending a frame breaks the link */
    uint32_t stall_ppm; /* a node that learns of its retirement stalls before its loop iteration ends */
    uint64_t queue_bytes_max;
    /* Sees each frame that arrives. True: the receiver does not get it. Optional. */
    bool (*intercept)(void *ctx, struct process *from, struct process *to, struct iovec frame);
    void *intercept_ctx;
    /* public, read only */
    uint64_t frames[SHARD_CHANNELS]; /* that were sent */
    /* private */
    struct sim_world *world;
    struct sim_random random;
    struct process *processes;
    unsigned n;
    struct network_link *links; /* [from * n + to] */
};

/* Below, nodes are named by their positions in `processes`. */
void network_init(struct network *network, struct process *processes, unsigned n);
/* The processes must be down. */
void network_fini(struct network *network);
/* Hold the frames from one node to another, or let them pass again. */
void network_block(struct network *network, unsigned from, unsigned to, bool blocked);
void network_break(struct network *network, unsigned from, unsigned to);
/* True if the link is up, or is being dialled. */
bool network_is_wanted(const struct process *from, const struct process *to);
/* The receiver gets this frame at once, if it is up. */
void network_inject(struct process *from, struct process *to, struct iovec frame);
/* End all faults. */
void network_heal(struct network *network);
/* For the process: it has ended. */
void network_node_down(struct process *process);

#endif
