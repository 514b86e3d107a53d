/* Inside store/: the table of hash slots, and the state of a move (store/slots.h). Owns them and the counters of each
 * slot. Knows nothing of batches.
 *
 * After a change of the replicated fields, call slots_refresh, which derives the rest. */
#ifndef LOCKSTEP_STORE_SLOTS_TABLE_H
#define LOCKSTEP_STORE_SLOTS_TABLE_H

#include "store/keyspace/databases/database.h"
#include "store/keyspace/keyspace.h"
#include "store/prepared/state.h"
#include "store/slots.h"
#include "store/together.h"

/* Limits for numbers that come from other shards, low enough that later increments can't overflow. */
#define SLOTS_EPOCH_MAX (UINT64_C(1) << 62)
#define SLOTS_TOKEN_MAX (UINT64_C(1) << 62)
#define SLOTS_REVISION_MAX (UINT64_C(1) << 47)

#define SLOTS_NOT_SHARDED "ERR the cluster is not sharded"
/* Keys of the databases below this one are counted by slot, except for idempotency records. */
#define SLOTS_DATABASES (DATABASE_CELLS + 1)

/* Totals over some keys of one database. */
struct tally {
    uint64_t bytes, checksum;
    uint32_t keys, with_deadline, protected;
};

struct slots {
    /* Replicated */
    unsigned shard;
    struct together together; /* never changes */
    uint8_t owners[KEY_SLOTS];
    uint64_t epochs[KEY_SLOTS];
    struct store_move move;
    uint64_t begun, given;                                      /* epochs of the last begun and given moves from here */
    uint64_t ended[STORE_SHARDS_MAX], opened[STORE_SHARDS_MAX]; /* epochs of the last moves to this shard, by source */
    bool is_recovering; /* in recovery (store/recovery.h), owners, epochs and move are those of the copy */
    uint64_t ballot;    /* the ballot of the last `lockstep.slots fence`, or 0 once that round has ended */
    /* Derived */
    uint8_t states[KEY_SLOTS];  /* enum store_slot_state */
    struct slot_set run_starts; /* slots whose state, owner or epoch differs from the previous slot's */
    uint64_t digest;            /* the digest of the replicated fields, without move.batches */
    uint64_t states_digest;
    struct slot_set served;                 /* the slots that are open or frozen */
    uint64_t served_digest;                 /* the digest of `served` and its epochs; never 0 */
    struct tally *tallies[SLOTS_DATABASES]; /* by database, then slot; NULL if the database has had no keys */
    struct slot_set tallied;                /* slots outside this set have only zero tallies */
    unsigned tallies_end;                   /* the `tallies` from this database on are NULL */
    bool is_counting;                       /* the tallies include only the keys before `counted` */
    uint64_t counted;                       /* a database in the high bits, and a cursor in it */
    struct tally hidden[SLOTS_DATABASES];
    uint64_t leftover_keys;
    bool has_parked; /* slots_park has parked a key since the last slots_unpark */
    /* The effect of a change (store/slots_effect.h), set only while observers are notified of that change. */
    const struct store_slots_effect *announced;
    struct prepared prepared; /* replicated, in a format of its own */
};

/* --- table.c ------------------------------------------------------------------------------------------------------ */

/* Creates a table that owns no slots. Aborts when memory is exhausted: a replica that skips an operation diverges. */
struct slots *slots_new(unsigned shard);
void slots_free(struct slots *slots);
/* The store takes `slots`, which may be NULL, and frees the table that it had. */
void slots_attach(struct store *store, struct slots *slots);
/* As slots_attach, for a new table whose keys have not been counted. Counts them first, which may pause. */
void slots_attach_counted(struct store *store, struct slots *slots);
/* Recomputes the derived fields. Call after changing the replicated fields of the store's table. */
void slots_refresh(struct store *store);
/* As slots_refresh, if only move.batches or `prepared` has changed. */
void slots_refresh_batches(struct store *store);

static inline bool slots_state_hides(unsigned state)
{
    return state != STORE_SLOT_OPEN && state != STORE_SLOT_FROZEN;
}

/* As store_key_slot, given the table. `slots` may be NULL. */
static inline unsigned slots_key_slot(const struct slots *slots, struct iovec name)
{
    return slots != NULL && slots->together.n > 0 ? together_slot(&slots->together, name)
                                                  : key_slot(name.iov_base, name.iov_len);
}

static inline enum store_slot_state slots_state_of(const struct slots *slots, struct iovec name)
{
    return (enum store_slot_state)slots->states[slots_key_slot(slots, name)];
}

/* True if requests, expiry and eviction may change the keys of the slot. */
static inline bool slots_is_usable(const struct slots *slots, unsigned slot)
{
    return slots->states[slot] == STORE_SLOT_OPEN && !slot_set_has(&slots->prepared.locks, slot);
}

/* Returns the other shard of the move. */
static inline unsigned slots_partner(const struct slots *slots)
{
    return slots->move.source == slots->shard ? slots->move.target : slots->move.source;
}

/* True if the store has all keys of the moving slots, but does not own them. */
static inline bool slots_move_is_complete(const struct slots *slots)
{
    return slots->move.stage == STORE_MOVE_GIVEN || slots->move.stage == STORE_MOVE_READY;
}

/* True if the store has all keys of the slot. */
static inline bool slots_has_all_keys(const struct slots *slots, unsigned slot)
{
    return (slots->owners[slot] == slots->shard && slots->epochs[slot] > 0) ||
           (slots_move_is_complete(slots) && slot_set_has(&slots->move.slots, slot));
}

/* --- format.c: docs/internals/FORMATS.md, section Table of slots -------------------------------------------------- */

#define SLOTS_BYTES_MAX ((size_t)KEY_SLOTS * 12)
/* The reply to `fence` has the store's revision, token and time, and the ids of batches, before the table. */
#define SLOTS_REPORT_IDS_AT 24u
#define SLOTS_REPORT_HEAD_BYTES (SLOTS_REPORT_IDS_AT + sizeof(struct batch_ids))
/* A store with one-shot batches begins that reply with this marker, which no revision equals. The counts of its
 * prepared one-shot batches and of its marks follow, and then the batches' ids and the marks. */
#define SLOTS_REPORT_ONE_SHOTS UINT64_MAX
#define SLOTS_REPORT_ONE_SHOTS_HEAD_BYTES 16u
/* Encodes the table into `to`, which has space for SLOTS_BYTES_MAX. Returns the length. */
size_t slots_encode(uint8_t *to, const struct slots *slots);
/* Decodes the replicated fields only. Returns NULL if the bytes are not valid. */
struct slots *slots_decode(const uint8_t *from, size_t len);

/* --- tally.c: for a store with a table. Keys are of the selected database ----------------------------------------- */

/* Returns the slot of a key in any database, or STORE_NO_SLOT. A CRDT cell has the slot of its client's key. */
unsigned slots_slot_in(const struct slots *slots, unsigned database, struct iovec name);
/* True if the key is in a slot with this state. */
bool slots_key_is(const struct slots *slots, unsigned database, struct iovec name, enum store_slot_state state);
/* Counts a key that is added (`by` 1) or removed (`by` -1), with the checksum from digest_checksum. */
void slots_count(struct store *store, const struct key *key, uint64_t checksum, uint64_t by);
/* Adjusts the checksum of an already counted key by `checksum`. */
void slots_correct(struct store *store, const struct key *key, uint64_t checksum);
/* While slots->is_counting, these two count the keys that the store had before it got the table. The table need not be
 * attached yet; if it is, no slot may be hidden. Replicas count at different speeds, so an entry that depends on the
 * counters first calls slots_count_rest, which may pause. */
void slots_count_step(const struct store *store, struct slots *slots);
void slots_count_rest(struct store *store, struct slots *slots);
/* Resets the counters, after all keys were removed. */
void slots_count_none(struct store *store);
/* Sums up the counters of hidden slots. */
void slots_count_hidden(struct store *store);
/* The totals of a slot over all databases, CRDT cells included. */
struct tally slots_tally(const struct slots *slots, unsigned slot);
uint64_t slots_checksum(const struct slots *slots, const struct slot_set *set);

/* --- hidden.c: for any store -------------------------------------------------------------------------------------- */

/* Returns the store's table, or that of the store beneath an overlay, or NULL if there is none. */
const struct slots *slots_of(const struct store *store);
/* True if a key of the selected database is in a hidden slot. Idempotency records are never hidden. */
bool slots_hide(const struct store *store, struct iovec name);
/* Returns the totals of a database's hidden keys, or zeros if there is no table. */
struct tally slots_hidden(const struct store *store, unsigned database);

/* Keys expire only in usable slots. Any other key that is due is *parked*: it stays in the queue of deadlines, with a
 * time that never comes. Replicas need not agree on which keys are parked. */
#define SLOTS_PARKED_MS (KEYSPACE_NO_DEADLINE - 1)
bool slots_stop_time(const struct store *store, const struct key *key);
void slots_park(struct store *store, struct key *key);
/* Makes all keys due again that were parked in slots that were not open. Walks all deadlines, and pauses. */
void slots_unpark(struct store *store);

/* --- change.c ----------------------------------------------------------------------------------------------------- */

/* Aborts the move if it is frozen, and the store's time has reached its deadline. */
void slots_thaw(struct store *store);
/* Recomputes the checksum of a frozen move, after a prepared batch that may have changed its keys. */
void slots_renew_checksum(struct store *store);
/* Makes later revisions and tokens exceed these of another shard, which must be within the SLOTS_*_MAX limits. */
void slots_raise(struct store *store, uint64_t revision, uint64_t token);
/* Ends a move that is sending or expected. Does nothing otherwise, also without a table. */
void slots_interrupt(struct store *store);

/* --- check.c ------------------------------------------------------------------------------------------------------ */

/* True if an entry may execute the request, given the states of its slots. Always true without a table. */
bool slots_allow(const struct store *store, const struct store_request *request);
/* True if a script may execute this command. `slot` is store_request_slot of the client's request. */
bool slots_allow_call(const struct store *store, const struct store_request *call, unsigned slot);
/* True if the command flushes keys. `command` may be NULL. */
bool slots_command_flushes(const struct store_command *command);
/* True for an internal command that changes no slot's state, and no key that clients can see. */
bool slots_command_is_quiet(const struct store_command *command, const struct iovec *argv);

#endif
