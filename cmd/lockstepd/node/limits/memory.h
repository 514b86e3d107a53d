/* What a node does with the memory that it may use: it finds out how much that is, derives the limits for data and
 * clients in `struct config`, and logs which limit is in force and why. Only a leader acts on a limit for
 * data, by refusing writes or by logging evictions. So nodes need not agree on it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MEMORY_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MEMORY_H

#include "cmd/lockstepd/node/limits/buffers.h"
#include "cmd/lockstepd/node/limits/member_memory.h"
#include "cmd/lockstepd/node/limits/memory_budget.h"
#include "cmd/lockstepd/node/limits/overcommit.h"
#include "cmd/lockstepd/node/tier/tiering.h"
#include "cmd/lockstepd/util/account.h"

struct node;

/* The node embeds this struct. */
struct node_memory {
    /* public */
    struct account account;
    /* public, read only */
    struct memory_budget budget;
    struct member_memory members;
    struct tiering tiering;
    struct node_buffers buffers;
    struct overcommit overcommit;
    uint64_t start_bytes; /* the most resident data that would fit if the datasets were loaded anew */
    /* private */
    struct node *node;
    struct replica_windows windows;
    /* True from feature level 8 on: no member keeps a second copy of the data, and all groups share one budget. */
    bool is_shared;
    /* Fractions of this node's bound: its bound below feature level 8, and memory_budget_most. */
    double old_part, most_part;
    struct group_memory {
        bool is_known;        /* this node receives the group's writes */
        uint64_t claim_bytes; /* the group's limit when is_known was last true; 0: it never was */
        /* The group's part of least.credit_bytes. All other amounts here leave it out, and count only memory. */
        uint64_t credit_bytes;
        uint64_t limit_bytes;
        /* The next seven were measured when the group last had a dataset. */
        uint64_t logical_bytes;   /* store_memory */
        uint64_t spillable_bytes; /* store_spillable_memory */
        uint64_t fixed_bytes;     /* the rest of store_charged_memory */
        uint64_t used_bytes;      /* the real memory of the dataset, without holes and garbage */
        uint64_t awaited_bytes;   /* the part of logical_bytes that is kept free for a waiting write */
        uint64_t resident_bytes;  /* store_resident_memory when `least` was found */
        uint64_t held_bytes;      /* store_footprint */
        uint64_t overhead_bytes;  /* store_footprint, without garbage */
        uint64_t hole_bytes;      /* the part of held_bytes that no block uses */
    } groups[CONFIG_GROUPS_MAX];
    uint64_t held_bytes;             /* store_footprint of all groups */
    uint64_t idle_bytes;             /* memory besides the data, when the node last had no large work */
    uint64_t kernel_bytes;           /* machine_memory_of_kernel at the last measurement */
    uint64_t stack_bytes;            /* the part of idle_bytes that is mapped, but not used */
    uint64_t refresh_ms;             /* when the budget is read again */
    struct member_least least;       /* the voter that can hold the least data */
    uint64_t told_limit, told_least; /* the values that were logged last */
    bool lacks_space; /* a resource limit leaves no room for data beside the stacks (node_memory_start) */
};

void node_memory_init(struct node_memory *memory, struct node *node, unsigned n_groups);
/* Call it when the pool's threads run, before the groups are opened. Decides, for the life of the process, whether a
 * resource limit leaves room for data beside the stacks. Calls swap_start. */
void node_memory_start(struct node_memory *memory);
/* Call it when the members' memory bounds have changed. The limit for data must fit the voters of all groups. */
void node_memory_follow(struct node_memory *memory);
/* Call it every 100 ms or so: measures the real memory of the groups. `now_ms` is any clock that only goes forward. */
void node_memory_tick(struct node_memory *memory, uint64_t now_ms);
/* Call it every 100 ms or so: notices within a second if the memory that the process may use has changed. */
void node_memory_resize(struct node_memory *memory, uint64_t now_ms);
/* True if the operator has set maxmemory above what is safe (overcommit.h). */
bool node_memory_is_overcommitted(const struct node_memory *memory);
/* Returns what the process uses while it has no large work. */
uint64_t node_memory_calm(const struct node_memory *memory);
/* Returns what the datasets would leave free if they were loaded anew. */
uint64_t node_memory_start_free(const struct node_memory *memory);
/* Give executors and clients the limits that follow from the configuration and from what the groups hold. */
void node_memory_enforce(struct node_memory *memory);
/* Like node_memory_enforce, and also renews what the groups may hold while a command runs. */
void node_memory_renew(struct node_memory *memory);
/* Call it before the groups propose. */
void node_memory_iteration_end(struct node_memory *memory);
/* Version 0.1.0 had no default limit, and stored no settings. If its data exceeds today's default, `maxmemory` becomes
 * what fits into memory at all, and the cluster keeps that value when its feature level is raised. Call it before
 * writes are admitted. Returns true if the configuration has changed. */
bool node_memory_inherit(struct node_memory *memory);
/* Log the limit for data, unless the same limit was logged before. */
void node_memory_log_limit(struct node_memory *memory);

#endif
