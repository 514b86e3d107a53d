/* Inside store/: the arguments and results of transfers, for code that replies on behalf of LEDGER.TRANSFER. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_TRANSFERS_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_TRANSFERS_H

#include "store/commands/ledger/text.h"

/* What a reply has beside the entry id. Part of the format of the log (idmp_lookup.c). */
enum ledger_detail { LEDGER_PLAIN, LEDGER_WITH_STATUS, LEDGER_WITH_BALANCES };

/* The arguments of LEDGER.TRANSFER. False: they are wrong, and the error has been replied. */
bool ledger_transfer_parse(struct store_call *call, const struct ledger_replay *replay,
                           struct ledger_transfer *transfer, enum ledger_detail *detail);
/* `key` holds the ledger, and is only read for LEDGER_WITH_BALANCES. */
void ledger_reply_result(struct store_call *call, const struct key *key, const struct ledger_result *result,
                         enum ledger_detail detail);

#define LEDGER_ERROR_BYTES 160u
/* Returns the error message for an outcome: `text`, or a string constant. */
const char *ledger_error_format(enum ledger_outcome outcome, unsigned leg, char text[LEDGER_ERROR_BYTES]);

#endif
