/* A ledger's balances and open holds at one entry, as a tool has them in memory. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_BALANCES_H
#define LOCKSTEP_LOCKSTEP_LEDGER_BALANCES_H

#include "cmd/lockstep/ledger/journal.h"

/* The first member of what is in a tree of search.h. Free a tree with tdestroy(tree, free). */
struct named {
    struct iovec name;
    uint64_t leg; /* of a hold: how many of its legs follow */
};
/* NULL: there is none. */
void *named_find(void *const *tree, struct named key);
/* Adds `size` bytes of zeros with a copy of the key, unless it is there. */
void *named_add(void **tree, struct named key, size_t size);
void named_remove(void **tree, struct named key);
/* In the order of legs and names. */
void named_each(const void *tree, void (*each)(void *ctx, void *item), void *ctx);

struct balance {
    struct named key;
    money_t amount;
};

/* One leg. */
struct hold {
    struct named key;
    money_t amount;
    struct iovec payer, memo;
    bool is_inferred; /* from its end: the memo is unknown, and the amount may be too low */
};

/* Starts as zeros. */
struct balances {
    void *accounts, *holds;
    /* Only the first entry of a transfer or hold has its DATA. This is that of the last entry that was followed. */
    struct lines memo;
    bool lacks_memo; /* it ends a hold that is not known */
    bool is_within;  /* more legs follow it */
};
/* Leaves zeros. */
void balances_fini(struct balances *balances);
void balances_set(struct balances *balances, struct iovec account, money_t amount);
/* Copies the hold. */
void balances_hold(struct balances *balances, const struct hold *hold);
struct named balances_hold_key(const struct record *entry);
/* Follows an entry: only with holds and memo, or also with balances. */
void balances_follow_holds(struct balances *balances, const struct record *entry, const struct journal_leg *leg);
bool balances_follow(struct balances *balances, struct books *books, const struct record *entry);

/* Takes the next account from a page of LEDGER.SCAN WITHBALANCES. */
bool balances_take(struct reply_cursor *page, struct iovec *account, money_t *balance, money_t *reserved);

#endif
