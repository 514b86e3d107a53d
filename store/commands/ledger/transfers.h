/* Inside store/: the arguments and results of transfers, for code that replies on behalf of LEDGER.TRANSFER. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_TRANSFERS_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_TRANSFERS_H

#include "store/commands/ledger/text.h"

/* What a reply contains besides the entry id. These values are part of the log's format (idmp_lookup.c). */
enum ledger_detail { LEDGER_PLAIN, LEDGER_WITH_STATUS, LEDGER_WITH_BALANCES };

/* Parses the arguments of LEDGER.TRANSFER. Returns false after an error reply. */
bool ledger_transfer_parse(struct store_call *call, const struct ledger_replay *replay,
                           struct ledger_transfer *transfer, enum ledger_detail *detail);
/* Replies the result of a transfer. `key` holds the ledger, and is only read for LEDGER_WITH_BALANCES. */
void ledger_reply_result(struct store_call *call, const struct key *key, const struct ledger_result *result,
                         enum ledger_detail detail);

#define LEDGER_ERROR_BYTES 160u
/* Returns the error message for an outcome: `text`, or a string constant. */
const char *ledger_error_format(enum ledger_outcome outcome, unsigned leg, char text[LEDGER_ERROR_BYTES]);

#endif
