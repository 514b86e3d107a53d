/* Inside store/: what a ledger knows of transfers by the ids that clients gave them.
 *
 * Refusals and holds have a record: an element of its own. A transfer that was made at once is remembered by its
 * entries in the journal alone, except below LEVEL_JOURNAL. With KEEP, trimming leaves a tombstone of both
 * (ledger_tombstone.h). Large ledgers have a map of all ids (struct value_type), by which all three are found. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_RECORD_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_RECORD_H

#include "store/value/ledger/ledger_journal.h"

enum ledger_outcome {
    LEDGER_DONE,
    /* Final refusals, which are part of the format: */
    LEDGER_NO_ACCOUNT,
    LEDGER_NOT_SAME_UNIT,
    LEDGER_NO_FUNDS,
    LEDGER_OVERFLOW,
    LEDGER_FROZEN,
    LEDGER_CLOSED,
    LEDGER_OVER_LIMIT,
    LEDGER_FINAL_MAX = LEDGER_OVER_LIMIT,
    /* These are not remembered: */
    LEDGER_ID_NEW, /* only ledger_id_find returns this */
    LEDGER_ID_REUSED,
    LEDGER_ID_NOT_TIMED,
    LEDGER_ID_AHEAD,
    LEDGER_ID_EXPIRED,
    LEDGER_NOT_PENDING,
    LEDGER_NOT_RESERVED, /* the post exceeds the reserved amount */
    LEDGER_NOT_IN_PART,  /* one amount was given for a hold with several legs */
    LEDGER_OTHER_LEGS,   /* AMOUNTS has another number of legs than the hold */
    LEDGER_NOT_PAID,     /* the id that a reversal names has moved no money */
    LEDGER_TRIMMED,      /* the payment that a reversal names has left the journal */
    LEDGER_OVER_PAYMENT, /* the reversals would exceed their payment */
    LEDGER_AWAITS_REPLAY,
    LEDGER_MISSING /* there is no such ledger */
};

/* Part of the format. STATE_POSTED means in full. The element of a hold that has timed out says STATE_VOIDED. */
enum record_state {
    STATE_DONE,
    STATE_REFUSED,
    STATE_PENDING,
    STATE_POSTED,
    STATE_VOIDED,
    STATE_POSTED_PART,
    STATE_TIMED_OUT,
    RECORD_STATES
};

struct record {
    struct iovec id;
    enum record_state state;
    uint64_t arguments;          /* hash of the transfer's arguments */
    struct stream_id first, end; /* the entries that began and ended the transfer, or zeros */
    uint64_t due_ms;             /* when a refusal is forgotten, or a hold times out */
    union {
        uint64_t capture;     /* a post's one amount, or a hash of its amounts */
        uint64_t true_due_ms; /* the deadline of a hold that a replay keeps open for longer; otherwise 0 */
    };
    uint64_t legs;    /* the number of a hold's legs */
    uint64_t outcome; /* a refusal's enum ledger_outcome */
    union {
        uint64_t leg;         /* the index of the leg that was refused */
        uint64_t is_reopened; /* 1 for an open hold whose timeout a replay has undone */
    };
};

static inline bool record_is_posted(const struct record *record)
{
    return record->state == STATE_POSTED || record->state == STATE_POSTED_PART;
}

/* Hashes all arguments of a transfer except its id. Part of the format. */
uint64_t ledger_arguments_hash(const struct ledger_legs *legs, uint64_t pending_ms);

bool record_parse(struct iovec element, struct record *record);
/* Finds a transfer by `id`, which `record->id` borrows. Returns false if it is unknown. `flags` are the ledger's. */
bool record_find(const struct value *ledger, unsigned flags, struct iovec id, struct record *record);
/* Reads the record that an ELEMENT_DUE refers to. Its id is borrowed from `due`. */
void record_of_due(const struct value *ledger, struct iovec due, struct record *record);
/* Returns the record's state, and distinguishes a timed-out hold from a voided one. */
enum record_state record_exact_state(const struct value *ledger, const struct record *record);
/* Gets the requested legs, borrowed from the ledger. Returns false if they are trimmed, or for a refusal. */
bool record_legs(const struct value *ledger, const struct record *record, struct ledger_legs *legs);

/* Inserts or updates the record and its deadline. `held` has the legs of an open hold, and is otherwise NULL. */
void record_write(struct value_change *ledger, const struct record *record, const struct ledger_legs *held);
void record_remove_due(struct value_change *ledger, const struct record *record);
/* Removes the deadline of a record, and the detached legs of a hold. */
void record_close(struct value_change *ledger, struct record *record);
/* Keeps the legs of an open hold outside the journal. They may be borrowed from the ledger, but `id` may not. */
void record_detach(struct value_change *ledger, struct iovec id, const struct ledger_legs *legs);
bool held_valid(struct iovec element);

#define DUE_BYTES_MAX (1 + 8 + LEDGER_NAME_BYTES_MAX)
struct iovec due_element(uint8_t bytes[DUE_BYTES_MAX], uint64_t due_ms, struct iovec id);

static inline uint64_t due_ms_of(struct iovec due)
{
    return stream_number_read((const uint8_t *)due.iov_base + 1, 8);
}

#endif
