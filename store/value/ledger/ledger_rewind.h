/* Inside store/: undoes the timeouts of holds. A restored ledger releases its overdue holds as soon as it runs,
 * although the lost part of its journal may have captured them in time. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REWIND_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_REWIND_H

#include "store/value/ledger/ledger.h"

/* Makes entry `n` the last, and reopens each hold that timed out since for a minute. Pauses. Fails without a change if
 * other entries follow, or a consumer has acknowledged one. `has_terms` is true from LEVEL_TERMS on. */
bool ledger_rewind(struct value_change *ledger, uint64_t n, bool has_terms);
/* Gives the holds that a replay has kept open their true deadlines. Pauses. */
void ledger_restore_deadlines(struct value_change *ledger);

#endif
