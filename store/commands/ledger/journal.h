/* Inside store/: helpers for the commands that read both streams and the journals of ledgers. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_JOURNAL_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_JOURNAL_H

#include "store/commands/call.h"
#include "store/value/stream/stream.h"

/* As collection_read, for a key that holds a stream or a ledger. */
bool journal_read(struct store_call *call, struct iovec name, struct value *journal);
void journal_head_read(const struct value *journal, struct stream_head *head);
bool journal_is_ledger(const struct value *journal);

/* The fields that an entry of a ledger has only on request. */
enum journal_extra { JOURNAL_TERMS = 1u << 0, JOURNAL_UNITS = 1u << 1 };
/* If argv[1] is a ledger and argv[`at`] is WITHTERMS or WITHUNITS, returns that enum journal_extra, and otherwise 0. */
unsigned journal_extra_of(struct store_call *call, unsigned at);
void journal_reply_entry(struct store_call *call, const struct value *journal, struct iovec element, unsigned extras);

#endif
