/* Finds the last entry that a restored ledger and its archive have in common, and verifies the archive from there on.
 */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_FORK_H
#define LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_FORK_H

#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/history.h"

struct fork {
    struct journal_position common, end; /* `end` is the archive's */
    bool is_same_chain;                  /* both have one, with the same id */
    bool has_other_chain;                /* the archive has one that the ledger lacks */
    bool has_consumer;
};
bool fork_find(struct books *books, const struct ledger_options *options, struct fork *fork);

#endif
