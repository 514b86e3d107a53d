/* Suspends a ledger outside the log, for a restore. LEDGER.CONFIG would first release holds and trim the journal. */
#include "store/commands/ledger/text.h"
#include "store/ledger.h"
#include "store/value/ledger/ledger_retention.h"

void store_ledger_suspend(struct store *store, unsigned database, struct iovec name)
{
    struct value_change ledger;
    struct ledger_head head;

    store_select(store, database);
    value_change_begin(&ledger, store, name, keyspace_find(store, name), KEYSPACE_LEDGER);
    ledger_head_read(&ledger.value, &head);
    head.flags |= LEDGER_EXTENDED | LEDGER_SUSPENDED;
    ledger_configure(&ledger, &head);
    value_change_end(&ledger, STORE_EVENT_LEDGER);
    store_select(store, 0);
}
