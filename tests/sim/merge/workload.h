/* What clients of merge prefixes send, and what the replies and the final values may be. Knows nothing of connections.
 *
 *   counters  Each region counts in 16 bits of its own, so a value says how many increments of each region it holds.
 *             Within a region these numbers never fall, which shows stale reads. In the end they are exact.
 *   the pair  Two counters that transactions and scripts raise together. They differ only during a comparison.
 *   items     Keys and elements that are created once. They stay unless they are deleted or expire, and then stay away.
 *   stocks    Bounded counters: never more is spent than was added.
 *   shops     A bounded counter per region that only one client at a time writes and resets (restock.h).
 *   ballast   Large values that fill the memory, if it is limited. Writes may then get -OOM, but deletes may not.
 *   the rest  Any commands on a few keys, which only have to converge. */
#ifndef LOCKSTEP_TESTS_SIM_MERGE_WORKLOAD_H
#define LOCKSTEP_TESTS_SIM_MERGE_WORKLOAD_H

#include "store/slots.h"
#include "tests/sim/merge/restock.h"
#include "tests/sim/merge/state.h"
#include "tests/sim/sim_witness.h"

#define MERGE_COUNTERS 4u
#define MERGE_ITEMS_MAX 256u
#define MERGE_STOCKS 2u
#define MERGE_LINE_BYTES 1024u
/* Of the deadlines that pass during a run. */
#define MERGE_TTL_MS_MAX 600u

#define MERGE_BALLAST_BYTES 3000u
/* With maxmemory, "a write that adds data may wait up to 2 s for a lagging region" (docs/reference/merge.md). */
#define MERGE_PAUSE_US 2000000u

enum merge_ballast {
    MERGE_BALLAST_NONE,   /* memory is not limited */
    MERGE_BALLAST_GROWS,  /* new keys only, each below half of a share, so that all must fit after merging */
    MERGE_BALLAST_CHURNS, /* all regions replace and delete the same keys */
    MERGE_BALLAST_EVICTED /* new keys with a deadline, and any key with one may be evicted */
};

enum merge_outcome { MERGE_OK, MERGE_FAILED, MERGE_UNKNOWN, MERGE_OUTCOMES };

/* Writes of one kind. The executed ones are at least `acknowledged`, and at most `possible`. */
struct merge_count {
    uint64_t acknowledged, possible;
};

struct merge_item {
    unsigned shape;
    struct merge_count created, deleted, extended; /* acknowledged: with an effect */
    bool was_seen[MERGE_REGIONS], is_gone[MERGE_REGIONS];
};

struct merge_op {
    unsigned region;
    /* Commands, separated by newlines; several are a transaction. A backtick stands for a space inside a word. */
    char lines[MERGE_LINE_BYTES];
    const char *refusals; /* error codes that the command may get in a healthy cluster, with spaces between them */
    bool may_lack_memory;
    /* private */
    unsigned kind, subject;
    struct merge_count *count; /* NULL: it is not counted */
    uint64_t amount;
    /* What the region had shown when the command was sent. */
    uint64_t floor[MERGE_REGIONS];
    bool was_seen, was_gone;
};

struct merge_workload {
    /* public: set before the first command */
    struct {
        bool has_deadlines;     /* the clocks are close enough to wait for them */
        bool waits_for_regions; /* no region counts as silent during the run */
        bool has_shops;
        enum merge_ballast ballast;
        uint64_t memory_bytes; /* maxmemory */
    } config;
    /* public, read only */
    uint64_t checked; /* replies that a stale copy could have got wrong */
    uint64_t sold, moves_given, moves_aborted;
    /* private */
    struct sim_world *world;
    struct sim_random random;
    struct {
        struct merge_count added[MERGE_REGIONS];
        uint64_t shown[MERGE_REGIONS][MERGE_REGIONS]; /* in a region, of a region */
    } counters[MERGE_COUNTERS];
    struct merge_item items[MERGE_ITEMS_MAX];
    unsigned n_items;
    struct {
        struct merge_count added, spent;
    } stocks[MERGE_STOCKS];
    struct restock shops[MERGE_REGIONS];
    bool shop_is_busy[MERGE_REGIONS];
    unsigned n_ballast;
    struct merge_watch {
        struct merge_workload *owner;
        struct sim_witness *witness;
        unsigned region;
        enum store_move_stage stage;
    } watches[MERGED_SHARDS_MAX * MERGE_REGIONS];
    unsigned n_watches;
};

void merge_workload_init(struct merge_workload *workload, struct sim_world *world);
/* Look at the pair and the memory after each request that the region's merge group applies. */
void merge_workload_watch(struct merge_workload *workload, unsigned region, struct sim_witness *witness);
/* The next command for a client in `op->region`, which sends it now. */
void merge_workload_choose(struct merge_workload *workload, struct merge_op *op);
/* `reply` counts only with MERGE_OK. */
void merge_workload_ended(struct merge_workload *workload, const struct merge_op *op, enum merge_outcome outcome,
                          const struct sim_reply *reply);
/* The groups have merged everything, and the short deadlines have passed. */
void merge_workload_check(struct merge_workload *workload, struct store *const stores[MERGE_REGIONS]);

#endif
