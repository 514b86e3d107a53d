#include "store/value/ledger/ledger_chain.h"

#include "store/value/ledger/ledger_hash.h"
#include "store/value/ledger/ledger_order.h"

#define WORK_HASH ((uint64_t)8 * KEYSPACE_WORK_KEY)

void ledger_chain_start(const struct value_change *ledger, struct ledger_head *head)
{
    struct ledger_chain *chain = &head->chain;
    struct ledger_account account;
    struct cursor cursor;
    head->flags |= LEDGER_CHAINED;
    head->chain_start = head->journal.added;
    chain->identity = ledger_identity_of(ledger->name, store_time_ms(ledger->store));
    chain->start = store_ledger_hash_start(&chain->identity, head->chain_start);
    for (bool more = ledger_first(&ledger->value, ELEMENT_ACCOUNT, &cursor); more; more = ledger_next(&cursor)) {
        account_take(cursor.element, &account);
        ledger_hash_balance(&chain->start, account.name, account.balance);
        (void)keyspace_should_continue(ledger->store, WORK_HASH);
    }
    chain->trimmed = chain->start;
}

bool ledger_chain_at(const struct value *ledger, const struct ledger_head *head, uint64_t n, struct ledger_hash *hash)
{
    struct cursor cursor;
    if ((head->flags & LEDGER_CHAINED) == 0 || n < head->chain_start) {
        return false;
    }
    *hash = n == head->chain_start ? head->chain.start : head->chain.trimmed;
    return n == head->chain_start || n == head->journal.added - stream_length(ledger) ||
           (ledger_entry_at(ledger, &head->journal, n, &cursor) && ledger_entry_hash(cursor.element, hash));
}
