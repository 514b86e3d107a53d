/* Clearing accounts (docs/reference/ledger.md, Between ledgers). A payment between two ledgers has a *half* in each:
 * entries with the same id that move money to or from the clearing account for the other ledger, its *partner*. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_CLEARING_H
#define LOCKSTEP_LOCKSTEP_LEDGER_CLEARING_H

#include <jansson.h>

#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/journal.h"

/* Each half has the cluster time of its own shard. The two times may differ by this much. */
#define CLEARING_SKEW_MS UINT64_C(60000)

/* The units of one ledger's clearing accounts. A key may contain colons, so only the unit tells where the partner's key
 * ends in "clearing:KEY:UNIT". Zero-initialize it. */
struct clearing_units {
    void *accounts;
};
void clearing_units_fini(struct clearing_units *units);
/* Records the unit of an account that the entry opens. Call it for each entry if the ledger may lack such accounts. */
void clearing_units_follow(struct clearing_units *units, const struct record *entry);
/* Sets `key` to the partner's key, borrowed from `account`, or to null if that is no clearing account. Asks the ledger
 * once for each account. */
bool clearing_partner(struct clearing_units *units, struct ledger_client *client, struct iovec account,
                      struct iovec *key);

/* Returns the index of a key in options->keys, or options->n_keys if it is not there. */
unsigned clearing_key_index(const struct ledger_options *options, struct iovec key);

/* Checks that the clearing accounts between options->keys cancel out. `with_partners` adds those with ledgers that are
 * not named, if these exist and this user may read them. Gives the audit's JSON report (json_decref), or NULL. */
json_t *clearing_compare_sums(struct ledger_client *client, const struct ledger_options *options, bool with_partners);

#endif
