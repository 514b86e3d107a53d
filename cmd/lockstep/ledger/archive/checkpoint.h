/* A checkpoint has all balances and open holds before a segment. It is sorted and cut into parts, to which the
 * segment's node in the index links. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_CHECKPOINT_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_CHECKPOINT_H

#include "cmd/lockstep/ledger/archive/index.h"
#include "cmd/lockstep/ledger/balances.h"

/* Writes a checkpoint, and appends its lines for the index node to `parts`. Sets `*bytes` to the size of all files. */
bool checkpoint_write(struct segments *segments, uint64_t number, const struct balances *balances, struct lines *parts,
                      uint64_t *bytes);

/* These add to `balances`: all accounts, all holds, or the one part that would have this account. */
bool checkpoint_read_accounts(struct segments *segments, const struct index_node *node, struct balances *balances);
bool checkpoint_read_holds(struct segments *segments, const struct index_node *node, struct balances *balances);
bool checkpoint_read_near(struct segments *segments, const struct index_node *node, struct iovec account,
                          struct balances *balances);

#endif
