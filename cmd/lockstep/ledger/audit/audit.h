/* The audit of one ledger. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_AUDIT_H
#define LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_AUDIT_H

#include "cmd/lockstep/ledger/audit/matching.h"

/* Gives the JSON report (json_decref), or NULL if the audit could not run. `archive` and `matching` may be NULL. */
json_t *audit_ledger(struct ledger_client *client, const struct ledger_options *options, const char *archive,
                     struct matching *matching);

#endif
