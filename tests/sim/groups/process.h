/* A simulated lockstepd. It runs the server's node (cmd/lockstepd/node/node.h) and sessions, so a client's command
 * takes the way that it takes in production, from its arguments to the reply. This file does what main.c does there.
 * The other files of this folder stand in for the operating system and the network: docs/internals/ARCHITECTURE.md
 * lists the headers that they implement.
 *
 * Owns the node and the sessions while the process runs, and the folders. Borrows the sim_nodes, which outlive it. */
#ifndef LOCKSTEP_TESTS_SIM_GROUPS_PROCESS_H
#define LOCKSTEP_TESTS_SIM_GROUPS_PROCESS_H

#include "cmd/lockstepd/node/leave.h"
#include "cmd/lockstepd/node/merge/merging.h"
#include "cmd/lockstepd/session/sessions.h"
#include "tests/sim/groups/folders.h"
#include "tests/sim/groups/loop.h"
#include "tests/sim/groups/scratch.h"
#include "tests/sim/sim_node.h"

#define PROCESS_GROUPS_MAX 4u
#define PROCESS_CLIENTS_MAX 96u

struct conn;
struct network;

/* One group of a process. */
struct process_group {
    struct process *process;
    unsigned number;
    char name[CONFIG_REGION_MAX + 1]; /* of its home at first, with a mark if it is a merge group; "": no regions */
    uint8_t uuid[16];
    struct sim_node *node;
    /* NULL while the process is down: */
    struct group *real;
    struct executor *executor;
    struct node_links *links;
    uint64_t local_reads; /* of the node before this executor began */
};

struct process {
    /* public, read only */
    struct process_group groups[PROCESS_GROUPS_MAX];
    unsigned n_groups;
    struct sim_world *world;
    unsigned position, label;
    bool is_up;
    uint64_t n_unknown, n_tryagain; /* replies with these errors, in all runs */
    unsigned n_restarts;            /* that the node has asked for */
    /* ... and valid while the process is up */
    struct node *real;
    struct sessions *sessions;
    struct node_sessions callbacks; /* of the sessions */
    struct shards *shards;
    /* public: the machine */
    uint64_t memory_bytes;
    bool has_no_swap; /* the machine can give no more than memory_bytes */
    bool is_lost;     /* it is gone: the process does not start */
    /* For groups with new uuids, which the node gets by renewals. Each is used once. */
    struct process_spare {
        struct sim_node *node;
        const char *name; /* NULL: any */
    } spares[PROCESS_GROUPS_MAX];
    struct folders folders;
    struct scratch_disk scratch;
    /* public, of a cluster with shards */
    struct network *network;  /* shards/network.h; NULL: there are none */
    unsigned pipeline_order;  /* the option's first value */
    uint64_t shard_move_rate; /* likewise */
    /* public, of a cluster with merge groups: from the next start on */
    struct merging_limits merging_limits;
    /* private */
    bool is_merge_memory_pinned;
    struct process *next; /* in system.c */
    struct config config;
    struct node_dir *dir;
    struct server_config server;
    struct sim_loop loop;
    struct sim_task turn;
    enum { PROCESS_STAYS, PROCESS_MUST_LEAVE, PROCESS_LEAVES, PROCESS_HAS_LEFT } leaving;
    struct leave leave;
    struct conn *conns[PROCESS_CLIENTS_MAX]; /* open ones; NULL: free */
    unsigned n_places;                       /* of `conns` that were ever used */
    uint64_t n_accepted;
    struct conn *all_conns; /* also those that only their clients still know */
    struct sim_random random;
};

/* `nodes` has the sim_node of each group. They start as this process from now on. */
void process_init(struct process *process, struct sim_node *const *nodes, unsigned n);
/* The group of this name has this uuid from now on, and one of the spares as its node. */
struct sim_node *process_renew_group(struct process *process, const char *name, const uint8_t uuid[16]);
void process_fini(struct process *process);
struct process *process_of(struct node *real);
bool process_is_paused(const struct process *process);
/* True if it has crashed in the middle of an event. Its code still runs to the end of the event, without effect. */
bool process_is_dead(const struct process *process);
/* Run `handle` as an event of the process's loop: a turn ends soon after it. */
void process_event(struct process *process, void (*handle)(void *ctx), void *ctx);

/* For the sim_nodes of the process. They start, stall and end together. */
void process_start(struct process *process);
void process_end(struct process *process, bool orderly, enum sim_node_state state);
void process_pause(struct process *process, uint64_t duration_us);
/* A node has handled an event: check whether the process has died of it; otherwise a turn ends soon. */
void process_event_done(struct process *process);
/* The turn that would end soon ends at once. */
void process_turn_now(struct process *process);
/* Hand the requests that have arrived to the sessions. */
void process_read_clients(struct process *process);

#endif
