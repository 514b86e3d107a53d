/* A ledger's balances and open holds at one entry, as a tool has them in memory. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_BALANCES_H
#define LOCKSTEP_LOCKSTEP_LEDGER_BALANCES_H

#include "cmd/lockstep/ledger/journal.h"

/* The first member of each item in a tsearch(3) tree. Free a tree with tdestroy(tree, free). */
struct named {
    struct iovec name;
    uint64_t leg; /* for a hold: how many of its legs follow */
};
/* Returns the item with this key, or NULL if there is none. */
void *named_find(void *const *tree, struct named key);
/* Returns the item with this key. If it is missing, adds one of `size` zeroed bytes, with a copy of the key. */
void *named_add(void **tree, struct named key, size_t size);
void named_remove(void **tree, struct named key);
/* Calls `each` for all items, ordered by leg and name. */
void named_each(const void *tree, void (*each)(void *ctx, void *item), void *ctx);

struct balance {
    struct named key;
    money_t amount;
};

/* One leg of an open hold. */
struct hold {
    struct named key;
    money_t amount;
    struct iovec payer, memo;
    bool is_inferred; /* inferred from the entry that ends the hold: no memo, and the amount may be too low */
};

/* Zero-initialize this struct. */
struct balances {
    void *accounts, *holds;
    /* The DATA of the transfer or hold that the last applied entry belongs to. Only its first entry carries it. */
    struct lines memo;
    bool lacks_memo; /* the last entry ends a hold that is not known */
    bool is_within;  /* more legs follow the last entry */
};
/* Frees the balances and zeroes the struct. */
void balances_fini(struct balances *balances);
void balances_set(struct balances *balances, struct iovec account, money_t amount);
/* Adds a copy of the hold. */
void balances_hold(struct balances *balances, const struct hold *hold);
struct named balances_hold_key(const struct record *entry);
/* These apply a journal entry: the first only to the holds and the memo, the second also to the balances. */
void balances_follow_holds(struct balances *balances, const struct record *entry, const struct journal_leg *leg);
bool balances_follow(struct balances *balances, struct ledger_client *client, const struct record *entry);

/* Takes the next account from a page of LEDGER.SCAN WITHBALANCES. */
bool balances_take(struct reply_cursor *page, struct iovec *account, money_t *balance, money_t *reserved);

#endif
