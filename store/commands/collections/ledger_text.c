#include "store/commands/collections/ledger_text.h"

#include "store/commands/collections/collection.h"
#include "store/commands/streams/text.h"
#include "store/commands/number.h"

static void reply_number_field(struct store_call *call, const char *name, int64_t number)
{
    char text[NUMBER_INTEGER_BYTES_MAX];
    reply_text(call, name);
    reply_bulk(call, (struct iovec){text, number_format_integer(number, text)});
}

static void reply_field(struct store_call *call, const char *name, struct iovec value)
{
    reply_text(call, name);
    reply_bulk(call, value);
}

void ledger_reply_entry(struct store_call *call, struct iovec element)
{
    static const char *const kinds[] = {[LEDGER_TRANSFER] = "transfer",
                                        [LEDGER_PENDING] = "pending",
                                        [LEDGER_POST] = "post",
                                        [LEDGER_VOID] = "void",
                                        [LEDGER_TIMEOUT] = "timeout"};
    struct ledger_entry entry;
    if (call->reply == NULL) {
        return;
    }
    ledger_entry_read(&entry, element);
    reply_array(call, 2);
    stream_reply_id(call, entry.at);
    reply_array(call, entry.data.iov_len > 0 ? 20 : 18);
    reply_number_field(call, "n", (int64_t)entry.n);
    reply_text(call, "kind");
    reply_text(call, kinds[entry.kind]);
    reply_field(call, "id", entry.id);
    reply_field(call, "from", entry.from);
    reply_field(call, "to", entry.to);
    reply_number_field(call, "amount", entry.amount);
    reply_number_field(call, "from-balance", entry.from_balance);
    reply_number_field(call, "to-balance", entry.to_balance);
    reply_number_field(call, "left", entry.left);
    if (entry.data.iov_len > 0) {
        reply_field(call, "data", entry.data);
    }
}

bool journal_read(struct store_call *call, struct iovec name, struct value *journal)
{
    const struct key *key = keyspace_find(call->store, name);
    const bool is_ledger = key != NULL && key_type(key) == KEYSPACE_LEDGER;
    return collection_read(call, name, is_ledger ? KEYSPACE_LEDGER : KEYSPACE_STREAM, journal);
}

bool journal_is_ledger(const struct value *journal)
{
    return journal->type->type == KEYSPACE_LEDGER;
}

void journal_reply_entry(struct store_call *call, const struct value *journal, struct iovec element)
{
    if (journal_is_ledger(journal)) {
        ledger_reply_entry(call, element);
    } else {
        stream_reply_entry(call, element);
    }
}

void journal_head_read(const struct value *journal, struct stream_head *head)
{
    if (journal_is_ledger(journal)) {
        ledger_head_read(journal, head);
    } else {
        stream_head_read(journal, head);
    }
}
