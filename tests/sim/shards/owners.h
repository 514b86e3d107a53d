/* The invariants across shards. Watches the committed state of each shard (sim_witness.h), so it sees all entries of
 * the world in the order in which they took effect:
 *
 * - No two shards own a slot of a group at once, and the epoch of a slot rises with each move.
 * - Only the owner changes a key, and not while the slot is frozen.
 * - Only the end of a prepared batch changes a key of its locked slots. These may have been frozen meanwhile.
 * - The keys of a move arrive as they left (contents.h).
 *
 * Also passes writes and changes on to trail.h. Borrows the cluster. */
#ifndef LOCKSTEP_TESTS_SIM_SHARDS_OWNERS_H
#define LOCKSTEP_TESTS_SIM_SHARDS_OWNERS_H

#include "store/prepared.h"
#include "tests/sim/shards/contents.h"

#define NO_OWNER STORE_SHARDS_MAX
#define OWNERS_GROUPS_MAX 2u

struct sharded;

struct owners_batch {
    struct owners_batch *next;
    struct store_prepared copy; /* owns its effects */
    bool must_finish;           /* the record that is being applied has changed one of its locked keys */
};

struct owners_shard {
    struct sharded *sharded;
    unsigned number, group;
    struct store *store;
    struct store_observer observer;
    uint64_t digest; /* store_slots_digest */
    enum store_move_stage stage;
    unsigned source; /* two sources may choose the same epoch */
    uint64_t epoch;
    struct owners_batch *batches; /* those that are prepared */
    struct contents leaving;      /* of its last freeze */
};

struct owners {
    /* public */
    bool expects_difference;   /* a scenario makes the checksums of a move differ */
    struct sim_task *on_stage; /* runs right after a move has reached another stage; NULL: none */
    struct sim_task *on_lock;  /* likewise, after a shard has locked or unlocked slots */
    /* public, read only */
    uint8_t of[OWNERS_GROUPS_MAX][KEY_SLOTS]; /* NO_OWNER: given and not open yet, or lost */
    uint64_t opened, aborted;                 /* moves */
    uint64_t prepared;                        /* batches of transactions across shards */
    uint64_t compared, expired;               /* keys */
    /* private */
    uint64_t epochs[OWNERS_GROUPS_MAX][KEY_SLOTS];
    struct owners_shard shards[OWNERS_GROUPS_MAX * STORE_SHARDS_MAX]; /* as the clusters */
};

void owners_init(struct sharded *s);
/* Before the clusters end. */
void owners_fini(struct sharded *s);
/* These three take the index of a cluster. All its nodes are gone for good: its slots have no owner. */
void owners_lose(struct sharded *s, unsigned i);
/* Before its witness is replaced, and afterwards. */
void owners_unwatch(struct sharded *s, unsigned i);
void owners_watch(struct sharded *s, unsigned i);
/* When no move is under way: each slot has an owner, and no other shard has keys of it. All shards have the same
 * prefixes. */
void owners_check(struct sharded *s);
/* Is this group of a shard that was removed? "A removed shard owns no slot, but its disks may keep old keys until you
 * delete them" (docs/reference/shards.md), so it need not clean up after its moves. */
bool owners_is_retired(const struct sharded *s, unsigned i);

#endif
