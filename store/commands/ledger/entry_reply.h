/* Inside store/: an entry of a ledger's journal as clients see it. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_ENTRY_REPLY_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_ENTRY_REPLY_H

#include "store/commands/ledger/journal.h"
#include "store/commands/ledger/text.h"

/* Replies the entry's id and its fields, like a stream's entry. `extras` is a set of enum journal_extra; only
 * JOURNAL_UNITS needs `ledger`. */
void ledger_reply_entry(struct store_call *call, const struct value *ledger, const struct ledger_entry *entry,
                        unsigned extras);
/* Replies only the names and values of the fields, and returns their number. */
unsigned ledger_reply_entry_fields(struct store_call *call, const struct value *ledger,
                                   const struct ledger_entry *entry, unsigned extras);

#endif
