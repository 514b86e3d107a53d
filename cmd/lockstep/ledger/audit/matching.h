/* Matches the halves of payments between the audited ledgers (clearing.h): for each id, their clearing accounts must
 * change by opposite amounts. The sums alone would let two torn payments cancel. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_MATCHING_H
#define LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_MATCHING_H

#include "cmd/lockstep/ledger/audit/sorter.h"
#include "cmd/lockstep/ledger/clearing.h"
#include "cmd/lockstep/ledger/history.h"

struct matching {
    /* private */
    const struct ledger_options *options;
    struct books *books;
    struct matching_ledger {
        uint64_t added;    /* before any ledger was read: the partners have the halves of all entries up to this one */
        uint64_t known_ms; /* none of its entries from this time on was passed over */
    } * ledgers;
    unsigned current;
    struct clearing_units units;
    struct sorter halves;
    json_t *report;
};

/* Call it before any of options->keys is read, and matching_fini in any case. */
bool matching_init(struct matching *matching, struct books *books, const struct ledger_options *options);
void matching_fini(struct matching *matching);

/* The ledgers are read in the order of their keys: this for each entry, and then matching_end_ledger. */
bool matching_add(struct matching *matching, const struct history *history, const struct journal_leg *leg);
void matching_end_ledger(struct matching *matching, uint64_t known_ms);

/* Adds a fault for each id whose halves differ to the report of clearing_compare_sums. If the other half may not have
 * been read, the id is `unmatched` instead, and the report `incomplete`. */
bool matching_report(struct matching *matching, json_t *report);

#endif
