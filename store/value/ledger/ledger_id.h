/* Inside store/: the one rule by which transfers, captures and lookups find an id. An id is known, new, or (with
 * TIMEDIDS) too old to decide.
 *
 * A timed id is stored as its client spelled it, and looked up in each spelling that ids of its time have had. So
 * clients that agree on a spelling pay for one lookup. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ID_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_ID_H

#include "base/levels.h"
#include "store/value/ledger/ledger_record.h"

struct ledger_id {
    /* public, read only */
    struct iovec text; /* the id as it is stored, or is to be stored */
    bool is_timed;
    struct timed_id timed;
    /* private */
    char buffer[TIMED_ID_TEXT_MAX];
};

/* Returns the ledger's flags plus the one that a write at this feature level would set, since reads don't set it. */
static inline unsigned ledger_flags_at(const struct value *ledger, unsigned level)
{
    return ledger_flags(ledger) | (level >= LEVEL_CHAIN ? LEDGER_EXTENDED : 0u);
}

/* Looks up an id. Returns LEDGER_DONE with the record, whose id is id->text; or else LEDGER_ID_NEW, LEDGER_ID_EXPIRED
 * or LEDGER_ID_NOT_TIMED. */
enum ledger_outcome ledger_id_find(const struct value *ledger, unsigned flags, struct iovec text, struct ledger_id *id,
                                   struct record *record);
/* Chooses the time for the entries of a new id, whose own time may be at most LEDGER_ID_AHEAD_MS later. The result is
 * cluster time, or later while cluster time lags. Returns false if the id is too far in the future. */
bool ledger_id_time(const struct store *store, unsigned flags, const struct ledger_id *id, uint64_t *time_ms);
/* Records the spelling of a timed id in the head. Call for each id that is stored. */
void ledger_id_note(struct value_change *ledger, unsigned flags, const struct ledger_id *id);

#endif
