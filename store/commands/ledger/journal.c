#include "store/commands/ledger/journal.h"

#include "base/levels.h"
#include "store/commands/ledger/entry_reply.h"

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

unsigned journal_extra_of(struct store_call *call, unsigned at)
{
    const unsigned extra = arg_is(call->argv[at], "WITHTERMS")   ? JOURNAL_TERMS
                           : arg_is(call->argv[at], "WITHUNITS") ? JOURNAL_UNITS
                                                                 : 0;
    const struct key *key = extra != 0 && call->level >= LEVEL_TERMS ? keyspace_find(call->store, call->argv[1]) : NULL;
    return key != NULL && key_type(key) == KEYSPACE_LEDGER ? extra : 0;
}

void journal_reply_entry(struct store_call *call, const struct value *journal, struct iovec element, unsigned extras)
{
    struct ledger_entry entry;
    if (!journal_is_ledger(journal)) {
        stream_reply_entry(call, element);
    } else if (call->reply != NULL) {
        ledger_entry_read(&entry, element);
        ledger_reply_entry(call, journal, &entry, extras);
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
