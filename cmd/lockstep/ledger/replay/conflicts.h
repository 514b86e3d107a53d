/* What an appended replay must leave out, although the ledger would take it: a setting that would undo a newer one, and
 * the second payment of an id, which would pass for a retry. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_CONFLICTS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_CONFLICTS_H

#include "cmd/lockstep/ledger/balances.h"

/* Zero-initialize this struct. */
struct conflicts {
    /* private */
    void *subjects, *settings; /* what the journal's entries since the fork have set */
    void *ids;                 /* the ids that conflicts_check has seen */
    struct lines name;
};

/* Reads the journal after the fork. The archive ends at `end_ms`. */
bool conflicts_init(struct conflicts *conflicts, struct ledger_client *client, struct journal_position fork,
                    uint64_t end_ms);
void conflicts_fini(struct conflicts *conflicts);

enum conflict { CONFLICT_NONE, CONFLICT_PRESENT, CONFLICT_NEWER_SETTING, CONFLICT_REUSED_ID };
/* Classifies an archived change. Call it with one entry of each change, in their order. */
enum conflict conflicts_check(struct conflicts *conflicts, const struct record *entry);

#endif
