/* Matches the halves of payments between the audited ledgers (clearing.h): for each id, their clearing accounts must
 * change by opposite amounts. The sums alone would let two torn payments cancel. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_MATCHING_H
#define LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_MATCHING_H

#include "cmd/lockstep/ledger/audit/sorter.h"
#include "cmd/lockstep/ledger/clearing.h"
#include "cmd/lockstep/ledger/ledger_reader.h"

struct matching {
    /* private */
    const struct ledger_options *options;
    struct ledger_client *client;
    struct matching_ledger {
        /* The last entry before any ledger was read. The partners have the halves of all entries up to it. */
        uint64_t added;
        uint64_t known_ms; /* no entry of the ledger from this time on was skipped */
    } * ledgers;
    unsigned current;
    struct clearing_units units;
    struct sorter halves;
    void *links; /* what matching_report has found for each pair of clearing accounts */
    json_t *report;
};

/* Starts the matching. Call it before any of options->keys is read, and call matching_fini in any case. */
bool matching_init(struct matching *matching, struct ledger_client *client, const struct ledger_options *options);
void matching_fini(struct matching *matching);

/* Call for each entry of a ledger, and then matching_end_ledger. Ledgers come in the order of their keys. */
bool matching_add(struct matching *matching, const struct ledger_reader *reader, const struct journal_leg *leg);
void matching_end_ledger(struct matching *matching, uint64_t known_ms);

/* Adds a fault for each id whose halves differ to the report of clearing_compare_sums. If the other half may not have
 * been read, the id is `unmatched` instead, and the report `incomplete`. The ids of settlements (payoff.h) are
 * listed in `settlements`. */
bool matching_report(struct matching *matching, json_t *report);

#endif
