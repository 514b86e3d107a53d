#include "store/value/ledger/ledger_prefetch.h"

#include "store/value/ledger/ledger_order.h"

void ledger_prefetch_begin(struct ledger_prefetch *ahead, const struct large *ledger, const struct iovec arguments[3])
{
    ahead->ledger = ledger;
    ahead->id = ledger_id_hash(arguments[0], ledger->seed);
    map_prefetch_path(&ledger->map, ahead->id);
    for (unsigned i = 0; i < 2; i++) {
        ahead->accounts[i] = ledger_account_mark(arguments[1 + i]);
        memo_prefetch(ledger->memo, ahead->accounts[i]);
    }
}

unsigned ledger_prefetch_end(const struct ledger_prefetch *ahead, const struct nodes *nodes,
                             struct tree_prefetch_item searches[2])
{
    const struct large *ledger = ahead->ledger;
    unsigned n = 0;
    map_prefetch(&ledger->map, ahead->id);
    for (unsigned i = 0; i < 2; i++) {
        if (!memo_prefetch_element(ledger->memo, nodes, ahead->accounts[i])) {
            searches[n++] = (struct tree_prefetch_item){ledger->tree.root, ahead->accounts[i]};
        }
    }
    return n;
}
