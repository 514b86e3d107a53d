/* The checks of `lockstep ledger audit`. Each gives its part of the JSON report (json_decref), or NULL if it could not
 * run. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_AUDIT_H
#define LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_AUDIT_H

#include <jansson.h>

#include "cmd/lockstep/ledger/actions.h"

/* Of one ledger. `archive` may be NULL. */
json_t *audit_ledger(struct books *books, const struct ledger_options *options, const char *archive);
/* Do the clearing accounts between options->keys cancel? */
json_t *audit_clearing(struct books *books, const struct ledger_options *options);

#endif
