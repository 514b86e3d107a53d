/* Inside store/: a bitmap of where ledgers may be, for store/ledger_search.h. The cursors of the tables are divided
 * into 2^20 ranges, each with one bit for all databases: 128 KiB from the first ledger on. A new ledger sets its bit,
 * and a search that finds none clears it. So changes, removals, flushes and SWAPDB need no bookkeeping. */
#ifndef LOCKSTEP_STORE_KEYSPACE_LEDGER_MARKS_H
#define LOCKSTEP_STORE_KEYSPACE_LEDGER_MARKS_H

#include "store/keyspace/key.h"

void ledger_marks_add(struct store *store, const struct key *ledger);

/* Call this for each key that is created, replaced as a whole, or loaded. */
static inline void ledger_marks_note(struct store *store, const struct key *key)
{
    if (key_type_exact(key) == KEYSPACE_LEDGER) {
        ledger_marks_add(store, key);
    }
}

#endif
