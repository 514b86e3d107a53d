#include "store/commands/ledger/journal.h"

#include "store/commands/ledger/text.h"

bool journal_read(struct store_call *call, struct iovec name, struct value *journal)
{
    const struct key *key = keyspace_find(call->store, name);
    if (key == NULL || key_type(key) != KEYSPACE_LEDGER) {
        return collection_read(call, name, KEYSPACE_STREAM, journal);
    }
    return collection_read(call, name, KEYSPACE_LEDGER, journal) && ledger_is_usable(call, ledger_flags(journal));
}

bool journal_is_ledger(const struct value *journal)
{
    return journal->type->type == KEYSPACE_LEDGER;
}

void journal_reply_entry(struct store_call *call, const struct value *journal, struct iovec element)
{
    struct ledger_entry entry;
    if (!journal_is_ledger(journal)) {
        stream_reply_entry(call, element);
    } else if (call->reply != NULL) {
        ledger_entry_read(&entry, element);
        ledger_reply_entry(call, &entry);
    }
}

void journal_head_read(const struct value *journal, struct stream_head *head)
{
    struct cursor last;
    stream_head_read(journal, head);
    if (journal_is_ledger(journal)) {
        ledger_journal_end(journal, head, &last);
    }
}
