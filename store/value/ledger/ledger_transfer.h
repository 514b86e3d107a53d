/* Inside store/: all that adds to the journal of a ledger: transfers, the ends of holds, and changes of settings. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_TRANSFER_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_TRANSFER_H

#include "store/value/ledger/ledger_id.h"

/* How long a refused transfer has a record. */
#define LEDGER_REFUSED_MS (UINT64_C(600) * 1000)

struct ledger_result {
    enum ledger_outcome outcome;
    uint8_t leg;         /* index of the leg that was refused */
    bool replayed;       /* this is a retry: an earlier call did the work */
    bool overrules;      /* a replay has paid an id that was refused, or has ended a hold that had timed out */
    struct stream_id id; /* with LEDGER_DONE: the id of the first entry in the journal */
};

/* Options for replaying, from the archive, a change that a restore has lost. Neither the age of its id nor velocity
 * limits refuse it, and no refusal is remembered. */
struct ledger_replay {
    uint64_t ms;     /* time of its entries, unless the journal has later ones */
    bool is_exact;   /* the journal ends where it did before the change, so the change is known to be missing */
    bool follows_id; /* a timed id raises `ms`, so that the watermark passes the id before it is forgotten */
    bool is_dry_run; /* a dry run of a transfer: computes the outcome, but makes no entries */
};

struct ledger_transfer {
    const struct ledger_replay *replay; /* set for a replayed transfer; NULL for a new one */
    struct iovec id;
    uint64_t pending_ms;     /* how long a hold reserves the amounts, or 0 to move them at once */
    uint64_t deadline_ms;    /* the deadline of a replayed hold, or 0 if the archive lacks it */
    bool has_terms;          /* entries get terms (ledger_journal.h); true from LEVEL_TERMS on */
    bool recorded;           /* even an immediate transfer gets a record; true below LEVEL_JOURNAL */
    struct ledger_legs legs; /* amounts above 0; each leg works on the balances that the one before left */
};
/* Executes all legs or none. A retry of a remembered id gets the original result. `flags` are the ledger's. */
void ledger_transfer(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                     struct ledger_result *result);
/* A dry run of ledger_transfer, once overdue holds are released. Changes nothing. Returns true if the id is known. */
bool ledger_transfer_try(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                         struct ledger_result *result);
/* Looks up an id. If it is known or expired, sets `result` as for a retry with this hash, and returns true. */
bool ledger_idmp_lookup(const struct value *ledger, unsigned flags, struct iovec id, uint64_t hash,
                        struct ledger_result *result);

struct ledger_ending {
    const struct ledger_replay *replay;
    enum ledger_entry_kind kind; /* a post, void or timeout */
    unsigned n;                  /* the number of amounts that a post captures, or 0 for all that is reserved */
    int128 amounts[LEDGER_LEGS_MAX];
};
/* Ends a hold: the captured amounts move, and the rest is released. */
void ledger_end_hold(struct value_change *ledger, struct iovec id, const struct ledger_ending *ending,
                     struct ledger_result *result);
/* Forgets refusals and releases holds that are due, until `budget` legs are done. Returns their number. */
unsigned ledger_end_overdue(struct value_change *ledger, unsigned budget);

struct ledger_setting {
    const struct ledger_replay *replay;
    enum ledger_entry_kind kind;
    struct iovec text;     /* describes the change */
    struct iovec metadata; /* for LEDGER_OPENED and LEDGER_FLOOR_SET; iov_base is NULL if none is set */
};
/* With KEEP, records the change of an account's settings. */
void ledger_journal_setting(struct value_change *ledger, const struct ledger_account *account,
                            const struct ledger_setting *setting);

#endif
