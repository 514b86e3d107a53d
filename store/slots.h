/* Which shard owns which hash slots, and the replicated state of a move of slots (docs/internals/SHARDS.md).
 *
 * A store of a sharded cluster has a table with the owner and the epoch of each slot. It is part of the dataset, and
 * FLUSHALL keeps it. It is authoritative for this shard's own slots, and a hint for all others. An entry executes only
 * commands whose keys are all in open slots. Keys of other slots are hidden: from commands over all keys, from
 * eviction, and from observers. A store without a table owns all keys, and has no overhead.
 *
 * A group takes part in one move at a time. A move is named by its source and by the epoch that it gives to its slots.
 * The commands are for the nodes themselves. SLOTS is the text of a slot_set. A command that is refused changes
 * nothing. Repeating one that has succeeded succeeds, and changes nothing; only `begin` is refused then.
 *
 *   lockstep.slots first [TOGETHER]             become shard 0, with all slots at epoch 1. TOGETHER: store/together.h
 *   lockstep.slots join SHARD [TOGETHER]        become that shard, without slots; only a store without keys does
 *   lockstep.slots only                         forget the table; only an idle owner of all slots does
 *   lockstep.slots learn [OWNER EPOCH SLOTS]... hints about slots of other shards: the higher epoch wins
 *   lockstep.slots drop DATABASE KEY...         remove these keys if their slots are away (store/migration.h)
 *
 * At the source (store/merge_slots.h has the additions for merge groups):
 *
 *   lockstep.slots begin TARGET SLOTS           gives the epoch: above all in the table and of earlier moves, and at
 *                                               least the cluster time
 *   lockstep.slots freeze EPOCH UNTIL-MS        the first entry of that time or a later one aborts the move
 *   lockstep.slots give EPOCH                   the commit point; only while frozen. Ends all fills
 *   lockstep.slots abort EPOCH                  unless the slots were given
 *   lockstep.slots finish EPOCH                 the target has confirmed the outcome
 *
 * At the target:
 *
 *   lockstep.slots expect SOURCE EPOCH SLOTS KEYS BYTES
 *                                               the slots must be away, and have no keys. Refused for an epoch at or
 *                                               below that of the source's last ended move. -OOM: no memory for BYTES
 *   lockstep.arrive SOURCE EPOCH NUMBER BATCH   only the next batch is applied; the first has the number 1. A
 *                                               malformed one is an error, and cancels the move
 *   lockstep.slots ready SOURCE EPOCH BATCHES CHECKSUM
 *                                               only after all batches, and if the checksum is equal
 *   lockstep.slots open SOURCE EPOCH REVISION TOKEN TIME-MS
 *                                               the source's values at `give`. STORE_SLOTS_EARLY is replied until the
 *                                               entry's time has reached TIME-MS
 *   lockstep.slots cancel SOURCE EPOCH          the source has aborted. Succeeds also if the move was never expected */
#ifndef LOCKSTEP_STORE_SLOTS_H
#define LOCKSTEP_STORE_SLOTS_H

#include "store/slot_set.h"
#include "store/store.h"

#define STORE_SLOTS_COMMAND "lockstep.slots"
#define STORE_ARRIVE_COMMAND "lockstep.arrive"
#define STORE_SLOTS_EARLY "TRYAGAIN the clock of the target is behind that of the source"
#define STORE_SHARDS_MAX 64u

enum store_slot_state {
    STORE_SLOT_OPEN,     /* owned and served, also while its keys are being sent */
    STORE_SLOT_FROZEN,   /* owned; requests wait for the outcome of the move */
    STORE_SLOT_AWAY,     /* owned by another shard */
    STORE_SLOT_ARRIVING, /* owned by another shard, which is sending its keys here */
    STORE_SLOT_READY     /* all keys have arrived; requests wait for the outcome of the move */
};

struct store_slot {
    enum store_slot_state state;
    unsigned owner;
    uint64_t epoch;       /* the slot's epoch, or 0 if the owner is not known */
    uint64_t keys, bytes; /* in this store, in all databases, hidden or not; bytes as store_memory counts them */
};

enum store_move_stage {
    STORE_MOVE_NONE,
    /* At the source */
    STORE_MOVE_SENDING,
    STORE_MOVE_FROZEN,
    STORE_MOVE_GIVEN,
    STORE_MOVE_ABORTED,
    /* At the target */
    STORE_MOVE_EXPECTED,
    STORE_MOVE_READY
};

struct store_move {
    enum store_move_stage stage;
    unsigned source, target;
    uint64_t epoch;
    struct slot_set slots;
    uint64_t until_ms;                 /* while frozen: when the freeze times out */
    uint64_t checksum;                 /* while frozen: the checksum of the keys, values and deadlines, not revisions */
    uint64_t revision, token, time_ms; /* once given: the store's values at the entry of `give` */
    uint64_t batches;                  /* the batches that the target has applied; at the source, 1 after `walked` */
};

/* Unless they say otherwise, functions are allowed at any time, also while an entry is paused. */

bool store_is_sharded(const struct store *store);
/* Returns a hash that changes whenever the state of a slot changes, also by a snapshot, or 0 if there is no table.
 * Hints, counters and batches don't change it. */
uint64_t store_slots_digest(const struct store *store);
/* Returns the next slot with another state, owner or epoch, or KEY_SLOTS. */
unsigned store_slot_run_end(const struct store *store, unsigned slot);

/* The following functions require a store with a table of slots. */

unsigned store_shard(const struct store *store);
enum store_slot_state store_slot_state(const struct store *store, unsigned slot);
void store_slot(const struct store *store, unsigned slot, struct store_slot *facts);
/* True once the slots' key and byte counts are complete after `lockstep.slots first`. Replicas may differ in this. */
bool store_slots_are_counted(const struct store *store);
/* Continues counting for about 0.2 ms, or one long string. Call between entries. `lockstep.slots begin` counts whatever
 * is left, while clients wait. */
void store_slots_count(struct store *store);
/* Returns only the slot's owner and epoch, which is much cheaper than store_slot. */
unsigned store_slot_owner(const struct store *store, unsigned slot, uint64_t *epoch);
/* The state of the store's move of slots. Borrowed until the next entry is applied. */
const struct store_move *store_move(const struct store *store);

/* Returns the slot of a key or shard channel. Unlike key_slot, it respects the prefixes of store/together.h, which are
 * equal in all of a cluster's stores with a table. `store` may be an overlay, lack a table, or be NULL. */
unsigned store_key_slot(const struct store *store, struct iovec name);

#define STORE_NO_SLOT KEY_SLOTS             /* the request names no key */
#define STORE_SEVERAL_SLOTS (KEY_SLOTS + 1) /* the request's keys, watched keys and channels span several slots */
/* The slot of the request's keys, by store_key_slot. An entry executes a request only if this is STORE_NO_SLOT or all
 * its keys are in open slots; otherwise store_apply_hooks.not_here gets a NULL row. IDMP without keys has slot 0. */
unsigned store_request_slot(const struct store *store, const struct store_request *request);
/* Calls `each` with the slot of each key of the request, watched keys and shard channels included. */
void store_request_each_slot(const struct store *store, const struct store_request *request,
                             void (*each)(void *ctx, unsigned slot), void *ctx);
/* True if the request flushes while a move is frozen or ready. An entry then doesn't execute it, and calls not_here
 * with a NULL row. A flush aborts a move that is sending or expected. The store need not have a table. */
bool store_request_waits_for_move(const struct store *store, const struct store_request *request);

#endif
