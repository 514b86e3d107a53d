/* Statistics of ledgers, for warnings and metrics. Call it when no entry is being applied. Any thread that owns the
 * store. */
#ifndef LOCKSTEP_STORE_LEDGER_H
#define LOCKSTEP_STORE_LEDGER_H

#include "store/store.h"

/* LEDGER.SEND's clearing account is named: this prefix, the other ledger's key, and ":UNIT" if it has a unit. */
#define STORE_LEDGER_CLEARING "clearing:"

struct store_ledger_stats {
    uint64_t bytes; /* as store_memory counts them */
    uint64_t entries, tombstones, consumers;
    /* Of the slowest consumer: the entries that it has not acknowledged, and the time of the first one, 0 if none. */
    uint64_t lag_entries, lag_since_ms;
    struct iovec slowest; /* its name, borrowed until the store changes */
    bool keeps, no_archive, is_suspended;
};
/* False: the key holds no ledger, or one that is being imported. */
bool store_ledger_stats(const struct store *store, unsigned database, struct iovec name,
                        struct store_ledger_stats *stats);
/* As LEDGER.CONFIG SUSPEND, but releases no hold and trims nothing. Bypasses the log, so it is only for the data of a
 * cluster that does not run yet, from STORE_LEVEL_TERMS on. store_ledger_stats must find the ledger. */
void store_ledger_suspend(struct store *store, unsigned database, struct iovec name);

#endif
