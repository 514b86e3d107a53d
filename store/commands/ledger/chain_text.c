/* Implements store/ledger_chain.h, which hashes entries and balances that are given as text. */
#include "store/commands/ledger/text.h"
#include "store/value/ledger/ledger_hash.h"
#include "store/value/ledger/ledger_order.h"

bool store_ledger_hash_entry(struct ledger_hash *hash, const struct iovec values[STORE_LEDGER_FIELDS_N])
{
    enum { ENTRY, N, KIND, ID, FROM, TO, AMOUNT, FROM_BALANCE, TO_BALANCE, LEFT, DATA, REVERSES };
    struct ledger_entry entry = {.kind = ledger_keyword_find(values[KIND], ledger_kind_names, LEDGER_ENTRY_KINDS),
                                 .id = values[ID],
                                 .leg = {.from = values[FROM], .to = values[TO]},
                                 .data = values[DATA],
                                 .terms = values[REVERSES]};
    int64_t n = 0, left = 0;
    bool ok = entry.kind < LEDGER_ENTRY_KINDS && arg_equal(values[KIND], arg_of(ledger_kind_names[entry.kind])) &&
              values[ENTRY].iov_len > 0 && stream_id_parse(values[ENTRY], 0, &entry.at, NULL) &&
              arg_integer(values[N], &n) && arg_integer(values[LEFT], &left) && left >= 0 && left < LEDGER_LEGS_MAX &&
              amount_parse(values[AMOUNT], &entry.leg.amount) &&
              amount_parse(values[FROM_BALANCE], &entry.from_balance) &&
              amount_parse(values[TO_BALANCE], &entry.to_balance) && entry.data.iov_len <= LEDGER_DATA_BYTES_MAX;
    ok = ok && values[REVERSES].iov_len <= (entry.kind == LEDGER_TRANSFER ? LEDGER_NAME_BYTES_MAX : 0);
    for (unsigned i = ID; i <= TO; i++) {
        ok = ok && values[i].iov_len <= LEDGER_NAME_BYTES_MAX;
    }
    if (ok) {
        entry.n = (uint64_t)n;
        entry.left = (unsigned)left;
        ledger_hash_entry(hash, &entry);
    }
    return ok;
}

bool store_ledger_hash_balance(struct ledger_hash *hash, struct iovec account, struct iovec balance)
{
    int128 amount;
    if (account.iov_len > LEDGER_NAME_BYTES_MAX || !amount_parse(balance, &amount)) {
        return false;
    }
    ledger_hash_balance(hash, account, amount);
    return true;
}

uint64_t store_ledger_account_rank(struct iovec account)
{
    return ledger_account_mark(account);
}
