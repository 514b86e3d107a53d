/* How much data the members can hold. All members apply the same entries, so the data must fit into the voter that may
 * use the least memory. Learners don't count: a new node that is too small must not stop the clients' writes. Each
 * member stores its own bound in the cluster's settings (store/settings.h). So every leader knows the bounds of all
 * members, also of those that are down. While the feature level has no settings, a node knows its own bound only.
 *
 * With tiering, what a member can hold depends on how much of the data can be spilled. All replicas count that alike,
 * so the leader works it out from the member's memory and disk, also while the member is down. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MEMBER_MEMORY_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MEMBER_MEMORY_H

#include "cmd/lockstepd/node/groups/group.h"

/* A member with tiering keeps values in 1/MEMBER_WARM_PART of its memory, however much other data it has. */
#define MEMBER_WARM_PART 8u

struct member_bound {
    uint64_t id;
    uint64_t bytes;      /* the member's memory for each group */
    uint64_t tier_bytes; /* its space for cold values of all groups, or 0 without tiering */
    bool lacks_swap;     /* it may be too small for large entries, and can't swap them (swap.h) */
};

/* The datasets of all groups together. */
struct member_data {
    unsigned n_groups;
    uint64_t spillable_bytes, fixed_bytes; /* store_spillable_memory, and the real memory of the rest */
    uint64_t maxmemory; /* the option: an operator may claim that a group can hold more than the bound */
};

/* The voter that can hold the least, and what tiering adds to its memory for all groups together. `credit_bytes` is
 * safe, whatever is written next. `expected_bytes` holds if the data keeps its mix as it grows. */
struct member_least {
    struct member_bound bound;
    uint64_t credit_bytes, expected_bytes;
    uint64_t resident_free, peak_free; /* what all voters have free: see executor_capacity */
    bool is_tiered;                    /* some voter relies on its disk */
    bool lacks_swap;                   /* some voter does */
};
#define MEMBER_LEAST_NONE ((struct member_least){.resident_free = INT64_MAX, .peak_free = INT64_MAX})

/* The node embeds this struct. */
struct member_memory {
    /* public */
    struct member_bound own;
    uint64_t stored_tier_bytes; /* what the others are told in place of own.tier_bytes */
    unsigned groups_max; /* the most groups for which its ulimit leaves room for data; 0: there is no such limit */
    /* private */
    uint64_t next_ms; /* the bound is not stored again before this time */
};

/* Initialises `m` for a node that can hold `bytes` of data in each group (memory_budget_data). */
void member_memory_init(struct member_memory *m, uint64_t id, uint64_t bytes);
/* `first` is the first group, which has the cluster's settings. Lowers `*least` to the voters of `voting`; it starts
 * as MEMBER_LEAST_NONE. */
void member_memory_least(const struct member_memory *m, struct group *first, struct group *voting,
                         const struct member_data *data, struct member_least *least);
/* The most groups with which the ulimits of all members, also of learners, leave room for data. */
struct member_groups_max {
    unsigned n;
    uint64_t id; /* the member that allows the fewest; 0: all allow CONFIG_GROUPS_MAX */
};
struct member_groups_max member_memory_groups_max(const struct member_memory *m, struct group *first);
/* Call it every 100 ms or so: stores this node's bound if the cluster has another one. `now_ms` is any clock that only
 * goes forward. */
void member_memory_tick(struct member_memory *m, struct group *group, uint64_t now_ms);

#endif
