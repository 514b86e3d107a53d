/* Inside store/: the journal of a ledger. Its entries are the last elements, ordered and labelled as those of a stream,
 * so the functions of stream.h that find and count entries work on ledgers, too.
 *
 * The entries about one account are chained from the newest to the oldest. A large ledger has a sample of each chain in
 * its index (struct value_type), so any point of an account's history is one search and a short walk away.
 *
 * An entry may have *terms*: what a replay needs beyond the fields that all entries have. They depend on its kind.
 *
 *   transfer       the id of the payment that it reverses. Each leg has it, and the hash chain covers it
 *   pending        the hold's duration and deadline (struct hold_terms), in the first leg
 *   open, floor    the account's new metadata, which may be empty */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_JOURNAL_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_JOURNAL_H

#include "store/value/ledger/ledger_account.h"

/* Part of the format. */
enum ledger_entry_kind {
    LEDGER_TRANSFER,
    LEDGER_PENDING,
    LEDGER_POST,
    LEDGER_VOID,
    LEDGER_TIMEOUT,
    /* Changes of an account's settings, which are in no chain: */
    LEDGER_OPENED = 6,
    LEDGER_FLOOR_SET,
    LEDGER_STATE_SET,
    LEDGER_LIMIT_SET,
    LEDGER_ENTRY_KINDS
};

struct ledger_leg {
    struct iovec from, to; /* two different accounts */
    int128 amount;
};

/* All legs of one transfer, post or release. */
struct ledger_legs {
    struct iovec data;
    struct iovec reverses; /* the id of the payment that a transfer reverses, or empty */
    unsigned n;
    struct ledger_leg at[LEDGER_LEGS_MAX];
};

struct ledger_entry {
    struct ledger_leg leg;
    int128 from_balance, to_balance; /* the balances after this entry */
    struct stream_id at;
    uint64_t n;                      /* 1 for the first entry of the ledger, and one more for each */
    uint64_t from_before, to_before; /* the numbers of the previous entries about these accounts, or 0 */
    struct iovec id, data;           /* like the names, borrowed from the element */
    struct iovec terms;              /* the entry's terms; iov_base is NULL if it has none */
    enum ledger_entry_kind kind;
    unsigned left; /* entries of the same change still to come */
    bool alone;    /* only the journal remembers the id, which has no record */
};

struct hold_terms {
    uint64_t seconds, deadline_ms;
};
#define HOLD_TERMS_BYTES_MAX (2 * NUMBER_BYTES_MAX)
struct iovec hold_terms_encode(uint8_t bytes[HOLD_TERMS_BYTES_MAX], struct hold_terms terms);
/* Decodes the terms of a hold. Returns false if they are malformed. */
bool hold_terms_decode(struct iovec bytes, struct hold_terms *terms);

/* Returns the id of the payment that the entry reverses. The length is 0 if there is none. */
static inline struct iovec ledger_entry_reverses(const struct ledger_entry *entry)
{
    return entry->kind == LEDGER_TRANSFER ? entry->terms : (struct iovec){0};
}

static inline bool ledger_kind_moves(enum ledger_entry_kind kind)
{
    return kind == LEDGER_TRANSFER || kind == LEDGER_POST;
}

/* The id of the next entry after `last`. The entries of one change follow each other in the same millisecond. */
static inline struct stream_id ledger_next_id(struct stream_id last, uint64_t time_ms)
{
    const struct stream_id id =
        time_ms > last.ms ? (struct stream_id){time_ms, 0} : (struct stream_id){last.ms, last.seq + 1};
    return id.seq <= UINT32_MAX ? id : (struct stream_id){id.ms + 1, 0};
}

bool entry_valid(struct iovec element);
void ledger_entry_read(struct ledger_entry *entry, struct iovec element);
/* Reads the legs of the change that starts at `cursor`, and moves past it. Balances and chains are not read. */
void ledger_legs_read(struct cursor *cursor, struct ledger_entry *first, struct ledger_legs *legs);
/* Gets the hash of the chain after this entry. Returns false, and leaves `hash` unchanged, if the entry has none. */
bool ledger_entry_hash(struct iovec element, struct ledger_hash *hash);
/* Appends an entry, with `last` as for value_append. Advances `chain`, the hash before the entry, unless it is NULL. */
void ledger_entry_append(struct value_change *ledger, const struct cursor *last, const struct ledger_entry *entry,
                         struct ledger_hash *chain);

/* Sets `last` and `added` of `head` from the newest entry, so that a transfer need not write the head. Puts the cursor
 * `last` on the last element. */
void ledger_journal_end(const struct value *ledger, struct stream_head *head, struct cursor *last);
/* Puts `cursor` on the entry of this number. Returns false if it was trimmed, or does not exist yet. */
bool ledger_entry_at(const struct value *ledger, const struct stream_head *head, uint64_t n, struct cursor *cursor);
/* Gets the id of entry `n`, which may also be the newest trimmed one. Returns false if the id is unknown. */
bool ledger_entry_id(const struct value *ledger, const struct stream_head *head, uint64_t n, struct stream_id *id);
/* Reads the oldest entry. Returns false if the journal is empty. */
bool ledger_oldest_entry(const struct value *ledger, struct ledger_entry *entry);

/* A walk back through the entries about one account. */
struct ledger_walk {
    /* public */
    struct stream_head head;
    uint64_t n;                /* the number of the next entry to read, which may be trimmed; 0 if there is none */
    int128 balance;            /* the account's balance after entry `n` */
    uint64_t bound;            /* the walk began before the entry of this number */
    struct ledger_entry entry; /* the entry that ledger_walk_step read last */
    /* private */
    const struct value *ledger;
    struct iovec account;
};
/* Begins with the account's newest entry whose id is at most `id`, or with its newest trimmed one. */
void ledger_walk_begin(struct ledger_walk *walk, const struct value *ledger, const struct ledger_account *account,
                       struct stream_id id);
/* Moves to the account's previous entry. If the journal has no more, returns false and leaves the walk unchanged. */
bool ledger_walk_step(struct ledger_walk *walk);

/* These are callbacks of the ledger's `struct value_type`. Index elements are ordered by their 16 bytes. Those of
 * entries begin with a set bit, so deadlines come first. */
#define LEDGER_INDEX_BYTES 16u
size_t ledger_entry_index(uint8_t to[LEDGER_INDEX_BYTES], struct iovec element, uint32_t seed);
unsigned ledger_entry_map(struct iovec element, uint32_t seed, struct value_map_item *item);

#endif
