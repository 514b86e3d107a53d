/* Inside store/: the commands that add to a journal, as LEDGER.REPLAY calls them. `replay` is NULL for a new change. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_CHANGES_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_CHANGES_H

#include "store/commands/ledger/text.h"

void ledger_run_open(struct store_call *call, const struct ledger_replay *replay);
void ledger_run_state(struct store_call *call, const struct ledger_replay *replay);
void ledger_run_limit(struct store_call *call, const struct ledger_replay *replay);
void ledger_run_transfer(struct store_call *call, const struct ledger_replay *replay);
void ledger_run_post(struct store_call *call, const struct ledger_replay *replay);
void ledger_run_void(struct store_call *call, const struct ledger_replay *replay);
void ledger_run_timeout(struct store_call *call, const struct ledger_replay *replay);

/* Opens argv[1] for one of these commands, as ledger_open_change does. A suspended ledger accepts only a replay. */
bool ledger_open_business(struct store_call *call, const struct ledger_replay *replay, struct value_change *ledger);

#endif
