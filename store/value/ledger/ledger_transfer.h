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
    struct stream_id id; /* LEDGER_DONE: of the first entry in the journal */
};

/* Options for replaying, from the archive, a change that a restore has lost. Neither the age of its id nor velocity
 * limits refuse it, and no refusal is remembered. */
struct ledger_replay {
    uint64_t ms;     /* time of its entries, unless the journal has later ones */
    bool is_exact;   /* the journal ends where it did then, so the change is known to be missing */
    bool follows_id; /* a timed id raises `ms`, so that the watermark passes the id before it is forgotten */
    bool is_dry_run; /* a dry run of a transfer: computes the outcome, but makes no entries */
};

struct ledger_transfer {
    const struct ledger_replay *replay; /* NULL: a new transfer, not a replayed one */
    struct iovec id;
    uint64_t pending_ms;     /* 0: at once. Else the amounts are only reserved, and released after this time */
    uint64_t deadline_ms;    /* of a replayed hold; 0: the archive lacks it */
    bool has_terms;          /* from STORE_LEVEL_TERMS on */
    bool recorded;           /* below STORE_LEVEL_JOURNAL: it gets a record also if it is done at once */
    struct ledger_legs legs; /* amounts above 0; each leg works on the balances that the one before left */
};
/* Executes all legs or none. A retry of a remembered id gets the original result. `flags` are the ledger's. */
void ledger_transfer(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                     struct ledger_result *result);
/* Dry run of ledger_transfer, once overdue holds are released. Changes nothing. True: the id is already known. */
bool ledger_transfer_try(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                         struct ledger_result *result);
/* Idempotency lookup: if the id is known or expired, gives the result of a retry with this hash. Else false. */
bool ledger_idmp_lookup(const struct value *ledger, unsigned flags, struct iovec id, uint64_t hash,
                        struct ledger_result *result);

struct ledger_ending {
    const struct ledger_replay *replay;
    enum ledger_entry_kind kind; /* a post, void or timeout */
    unsigned n;                  /* number of amounts that a post captures; 0: it captures all that is reserved */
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
    struct iovec metadata; /* of LEDGER_OPENED and LEDGER_FLOOR_SET; no iov_base: it is not set */
};
/* With KEEP, records the change of an account's settings. */
void ledger_journal_setting(struct value_change *ledger, const struct ledger_account *account,
                            const struct ledger_setting *setting);

#endif
