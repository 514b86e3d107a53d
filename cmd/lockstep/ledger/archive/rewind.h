/* Finds a ledger's balances and open holds at an earlier entry, without a checkpoint: scans the ledger, and undoes the
 * later entries. Transfers may continue meanwhile. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_REWIND_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_REWIND_H

#include "cmd/lockstep/ledger/balances.h"

/* Fills the empty `balances` as of entry `n`. The later entries are in the archive from `segment` on, or in the
 * journal. */
bool rewind_balances(struct ledger_client *client, const char *archive, uint64_t segment, uint64_t n,
                     struct balances *balances);

#endif
