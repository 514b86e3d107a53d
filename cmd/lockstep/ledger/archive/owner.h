/* The cluster that may write to an archive. A copy of a ledger has the original's id and chain, so only the history id
 * of its cluster tells them apart. Each change of the owner is a new file, whose name holds all the information. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_OWNER_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_OWNER_H

#include "cmd/lockstep/ledger/archive/segments.h"

/* The struct is all zeros if the archive has no owner. */
struct owner {
    uint64_t number, history_id;
};
bool owner_read(struct segments *segments, struct owner *owner);
enum owner_claim { OWNER_NEVER, OWNER_IF_NONE, OWNER_ALWAYS };
/* Makes the ledger's cluster the owner as `claim` says, if its history id is known. Fails if another cluster is the
 * owner. `checked` is the result of the last check, or zeros; it stays valid while the first shard is down. */
bool owner_check(struct segments *segments, enum owner_claim claim, struct owner *checked);

#endif
