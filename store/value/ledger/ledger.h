/* Inside store/: ledgers, which are double-entry books (docs/reference/ledger.md). A ledger is one ordered sequence of
 * elements of several kinds (ledger_element.h). All of its state is there, so snapshots, digests and moves know nothing
 * of it. This header has what all parts share: limits, and the head with the settings.
 *
 * Every change in this folder is made as a whole or not at all. Knows nothing of commands. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_H

#include "store/ledger_chain.h"
#include "store/overdue.h"
#include "store/timed_id.h"
#include "store/value/ledger/ledger_amount.h"
#include "store/value/stream/stream.h"

#define LEDGER_LEGS_MAX 16u
#define LEDGER_NAME_BYTES_MAX 128u /* the limit for names of accounts and consumers, and for transfer ids */
#define LEDGER_UNIT_BYTES_MAX 16u
#define LEDGER_DATA_BYTES_MAX 4096u /* limit of a transfer's data, and of an account's metadata */
/* Later than all times in a ledger. */
#define LEDGER_NEVER_MS ((UINT64_C(1) << 48) - 1)

/* The most that one leg adds beside its names, to the journal and to the limits of its account; and the most that a
 * call adds beside its legs and arguments. */
#define LEDGER_LEG_BYTES_MAX 140u
#define LEDGER_LEG_LIMITS_BYTES_MAX 100u
#define LEDGER_CALL_BYTES_MAX 420u

/* Part of the format. */
enum ledger_flags {
    LEDGER_CONFIGURED = 1u << 0, /* the head has the fields after `journal` */
    LEDGER_KEEPS = 1u << 1,
    LEDGER_NO_ARCHIVE = 1u << 2,
    LEDGER_TIMED_IDS = 1u << 3,
    LEDGER_WIDE = 1u << 4,
    LEDGER_IMPORTING = 1u << 5,
    LEDGER_EXTENDED = 1u << 6, /* the ledger was written at LEVEL_CHAIN; the head has the fields after `stage` */
    LEDGER_CHAINED = 1u << 7,
    LEDGER_SUSPENDED = 1u << 8 /* the ledger awaits a replay: clients can change nothing, and no hold times out */
};

#define LEDGER_DEDUP_SECONDS_MIN 600u
#define LEDGER_DEDUP_SECONDS_DEFAULT 86400u
#define LEDGER_SECONDS_MAX UINT32_MAX /* the limit for KEEP and DEDUP */

struct ledger_chain {
    struct ledger_identity identity;
    struct ledger_hash start;
    struct ledger_hash trimmed; /* the hash after the newest trimmed entry, or `start` if that is later */
};

struct ledger_head {
    struct stream_head journal; /* the head of a stream with these entries; `deleted` is the newest trimmed one */
    unsigned flags;
    uint64_t keep_s, dedup_s;
    /* The state of retention (ledger_retention.c). */
    uint64_t due_ms;       /* when retention has work next */
    uint64_t step_ms;      /* when the cutoff may advance next */
    uint64_t cutoff_ms;    /* ids up to this time may be forgotten */
    uint64_t forgotten_ms; /* ids up to this time have been forgotten (0 if none); never decreases */
    uint64_t blocks;       /* blocks of tombstones that were ever made */
    uint64_t tombstones;   /* the tombstones in the blocks that are left */
    /* The progress of an import: the batches so far, and the type of the last record. */
    uint64_t batches, stage;
    uint64_t token; /* every command of the running import must present it */
    /* Times in ids (ledger_refusal.h, ledger_id.h). */
    uint64_t refused_ms; /* refusals up to this time are forgotten. Never decreases */
    uint64_t newest_refusal_ms;
    uint64_t spelled_ms[SPELLINGS]; /* no later id is stored in this spelling */
    uint64_t chain_start;           /* the number of entries before the chain */
    struct ledger_chain chain;
};
/* Reads the ledger's head. An empty value yields the defaults. */
void ledger_head_read(const struct value *ledger, struct ledger_head *head);
/* Writes the head, and creates the ledger if there is none. */
void ledger_head_write(struct value_change *ledger, const struct ledger_head *head);

/* Reads only the head's `forgotten_ms`. The ledger must exist. */
uint64_t ledger_forgotten_ms(const struct value *ledger);
/* Reads only the head's flags. A configured head counts as an element with a deadline, so ledger_flags can skip the
 * search for most unconfigured ledgers. */
unsigned ledger_head_flags(const struct value *ledger);
static inline unsigned ledger_flags(const struct value *ledger)
{
    return ledger->timed ? ledger_head_flags(ledger) : 0;
}

static inline bool ledger_in_range(unsigned flags, int128 amount)
{
    return amount_is_narrow(amount) || (flags & LEDGER_WIDE) != 0;
}

/* True if an account has a balance or a reserve. Costs the same for any number of accounts. */
bool ledger_has_money(const struct value *ledger);
/* True if the key is a ledger that is protected only by holds that have timed out at the store's time. May pause. */
bool ledger_protection_is_over(struct store *store, const struct key *key);
/* Returns the work that is due at `time_ms` in the ledger of this key. */
struct store_backlog ledger_backlog(const struct key *key, uint64_t time_ms);

#endif
