/* Asks the partner itself about a half that has no mate in the archives. The partner may have the other half all the
 * same: a client has retried the payment since the restore, or the backup is newer than the partner's archive, or the
 * partner is not part of this replay. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_PARTNERS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_PARTNERS_H

#include "cmd/lockstep/ledger/replay/halves.h"

/* Sets the `answer` of the ledger's halves without a mate. Those from before `restored_ms` are not the replay's
 * concern, and count as whole. The archives were read from `read_ms` on. */
bool partners_ask(struct replay *replay, struct replay_ledger *ledger, uint64_t restored_ms, uint64_t read_ms);

#endif
