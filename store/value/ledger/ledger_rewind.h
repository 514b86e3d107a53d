/* Inside store/: undoes the timeouts of holds. A restored ledger releases its overdue holds as soon as it runs,
 * although the lost part of its journal may have captured them in time. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REWIND_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REWIND_H

#include "store/value/ledger/ledger.h"

/* Makes entry `n` the last one. Each hold that has timed out since is open for another minute. False, and nothing has
 * changed: other entries follow, or a consumer has acknowledged one. `has_terms`: from STORE_LEVEL_TERMS on. Pauses. */
bool ledger_rewind(struct value_change *ledger, uint64_t n, bool has_terms);
/* Gives the holds that a replay has kept open their true deadlines. Pauses. */
void ledger_restore_deadlines(struct value_change *ledger);

#endif
