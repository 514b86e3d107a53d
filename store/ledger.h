/* Statistics of ledgers, for warnings and metrics. Call it when no entry is being applied. Any thread that owns the
 * store. */
#ifndef LOCKSTEP_STORE_LEDGER_H
#define LOCKSTEP_STORE_LEDGER_H

#include "store/store.h"

/* LEDGER.SEND's clearing account is named: this prefix, the other ledger's key, and ":UNIT" if it has a unit. */
#define STORE_LEDGER_CLEARING "clearing:"

struct store_ledger_stats {
    uint64_t bytes; /* the size, as store_memory counts it */
    uint64_t entries, tombstones, consumers;
    /* The number of entries that the slowest consumer has not acknowledged, and the time of the first, or 0. */
    uint64_t lag_entries, lag_since_ms;
    struct iovec slowest; /* that consumer's name, borrowed until the store changes */
    bool keeps, no_archive, is_suspended;
};
/* Fills `stats`. Returns false if the key holds no ledger, or one that is being imported. */
bool store_ledger_stats(const struct store *store, unsigned database, struct iovec name,
                        struct store_ledger_stats *stats);
/* As LEDGER.CONFIG SUSPEND, but releases no hold and trims nothing. Bypasses the log, so it is only for the data of a
 * cluster that does not run yet, from LEVEL_TERMS on. store_ledger_stats must find the ledger. */
void store_ledger_suspend(struct store *store, unsigned database, struct iovec name);

#endif
