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
 * ends in "clearing:KEY:UNIT". Starts as zeros. */
struct clearing_units {
    void *accounts;
};
void clearing_units_fini(struct clearing_units *units);
/* To be called for each entry, if the ledger may lack the accounts that the entries open. */
void clearing_units_follow(struct clearing_units *units, const struct record *entry);
/* Gives the partner's key, borrowed from `account`; null if that is no clearing account. Asks the ledger once for each
 * account. */
bool clearing_partner(struct clearing_units *units, struct ledger_client *client, struct iovec account,
                      struct iovec *key);

/* The position of a key in options->keys; options->n_keys if it is not there. */
unsigned clearing_key_index(const struct ledger_options *options, struct iovec key);

/* Checks that the clearing accounts between options->keys cancel out. `with_partners`: also those with ledgers that are
 * not named, if they exist and this user may read them. Gives the audit's JSON report (json_decref), or NULL. */
json_t *clearing_compare_sums(struct ledger_client *client, const struct ledger_options *options, bool with_partners);

#endif
