/* Inside store/: builds a ledger from records that a client sends, and that may be wrong in any way. What is accepted
 * keeps every invariant on which the other files of this folder rely.
 *
 * A condition that spans records is a *tally*: a sum that must end at 0. It is an element of the ledger while it is not
 * 0, so the final check only has to see that none is left.
 *
 * Each function returns NULL, or an error text; after an error the caller removes the inconsistent ledger. The caller
 * has checked the order of the records, and the range of each field. Nothing may be borrowed from the ledger. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_IMPORT_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_IMPORT_H

#include "store/value/ledger/ledger_consumer.h"
#include "store/value/ledger/ledger_limit.h"
#include "store/value/ledger/ledger_reversal.h"
#include "store/value/ledger/ledger_tombstone.h"

/* One batch of records. */
struct ledger_import {
    /* public */
    struct ledger_head head;
    bool has_terms; /* entries get terms (ledger_journal.h); true from LEVEL_TERMS on */
    /* private */
    struct value_change *ledger;
    struct tombstone_writer tombstones;
};
void import_begin(struct ledger_import *import, struct value_change *ledger);
void import_end(struct ledger_import *import);

/* Imports the head, whose settings, `added` and `deleted` the caller has set. `entries` entry records will follow. */
const char *import_head(struct ledger_import *import, uint64_t entries, uint64_t watermark_ms);
/* Imports an account. `account->last` must be its newest trimmed entry. */
const char *import_account(struct ledger_import *import, const struct ledger_account *account, struct iovec metadata);
const char *import_limit(struct ledger_import *import, struct iovec name, const struct ledger_limit *limit);
/* Imports an entry, and fills in its links to the previous entries of its accounts. `unit` is theirs, or empty. */
const char *import_entry(struct ledger_import *import, struct ledger_entry *entry, struct iovec unit);
/* Imports a hold or a refusal. `detached` has the legs of an open hold whose entries are trimmed, or else is NULL. */
const char *import_record(struct ledger_import *import, const struct record *record,
                          const struct ledger_legs *detached);
/* Imports a long-term refusal of a timed id (ledger_refusal.h). */
const char *import_refusal(struct ledger_import *import, const struct record *refusal);
const char *import_reversed(struct ledger_import *import, const struct ledger_reversed *reversed);
const char *import_tombstone(struct ledger_import *import, const uint8_t fingerprint[FINGERPRINT_BYTES],
                             const struct record *record);
const char *import_consumer(struct ledger_import *import, const struct ledger_consumer *consumer);

/* Makes the ledger usable. On an error, `subject` is the unit or account concerned, borrowed from the ledger. */
const char *import_commit(struct value_change *ledger, struct iovec *subject);

bool tally_valid(struct iovec element);

#endif
