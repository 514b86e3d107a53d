/* Inside store/: all that adds to the journal of a ledger: transfers, the ends of holds, and changes of settings. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_TRANSFER_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_TRANSFER_H

#include "store/value/ledger/ledger_id.h"

/* How long a refused transfer has a record. */
#define LEDGER_REFUSED_MS (UINT64_C(600) * 1000)

struct ledger_result {
    enum ledger_outcome outcome;
    uint8_t leg;         /* that was refused, from 0 */
    bool replayed;       /* an earlier call did the work */
    struct stream_id id; /* LEDGER_DONE: of the first entry in the journal */
};

/* Of a change that a restore has lost, and that is made again from the archive. The age of its id and velocity limits
 * don't refuse it, and no refusal is remembered. */
struct ledger_replay {
    uint64_t ms;     /* of its entries, unless the journal has later ones */
    bool is_exact;   /* the journal ends where it did then, so the change is known to be missing */
    bool follows_id; /* a timed id raises `ms`, so that the watermark passes the id before it is forgotten */
    bool is_trial;   /* of a transfer: it gives its outcome, but makes no entries */
};

struct ledger_transfer {
    const struct ledger_replay *replay; /* NULL: it is new */
    struct iovec id;
    uint64_t pending_ms;     /* 0: at once. Else the amounts are only reserved, and released after this time */
    bool recorded;           /* below STORE_LEVEL_JOURNAL: it gets a record also if it is done at once */
    struct ledger_legs legs; /* amounts above 0; each leg works on the balances that the one before left */
};
/* All legs or none. If a transfer of this id is remembered, the result is that one's. `flags` are the ledger's. */
void ledger_transfer(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                     struct ledger_result *result);
/* The outcome that ledger_transfer would give in a settled ledger. Changes nothing. True: the id is remembered. */
bool ledger_transfer_try(struct value_change *ledger, unsigned flags, const struct ledger_transfer *transfer,
                         struct ledger_result *result);
/* What ledger_transfer would give for arguments with this hash, if the id is remembered or expired. Else false. */
bool ledger_recall(const struct value *ledger, unsigned flags, struct iovec id, uint64_t hash,
                   struct ledger_result *result);

struct ledger_ending {
    const struct ledger_replay *replay;
    enum ledger_entry_kind kind; /* a post, void or timeout */
    unsigned n;                  /* of the amounts that a post captures; 0: all that is reserved */
    int128 amounts[LEDGER_LEGS_MAX];
};
/* Ends a hold: the captured amounts move, and the rest is released. */
void ledger_end_hold(struct value_change *ledger, struct iovec id, const struct ledger_ending *ending,
                     struct ledger_result *result);
/* Forgets refusals and releases holds that are due, until `budget` legs are done. Gives their number. */
unsigned ledger_end_overdue(struct value_change *ledger, unsigned budget);

/* With KEEP, records the change of an account's settings, which `text` describes. */
void ledger_journal_setting(struct value_change *ledger, enum ledger_entry_kind kind,
                            const struct ledger_account *account, struct iovec text,
                            const struct ledger_replay *replay);

#endif
