/* Inside store/: velocity limits, which bound the debits of an account within sliding windows. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_LIMIT_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_LIMIT_H

#include "store/value/ledger/ledger_account.h"

#define LEDGER_LIMITS_MAX 4u
#define LIMIT_SECONDS_MAX (366 * 24 * 60 * 60)
/* Twelve buckets make up the sliding window, and one more is being filled. */
#define LIMIT_BUCKETS 13u
#define LIMIT_NONE (-1)

struct limit_usage {
    int128 amount, count;
};

struct ledger_limit {
    uint64_t seconds;
    uint64_t bucket;                        /* the number of the bucket used[0], counted from 1970 */
    struct limit_usage most;                /* the maximum amount and count; each may be LIMIT_NONE */
    struct limit_usage used[LIMIT_BUCKETS]; /* the newest first */
};

struct ledger_limits {
    unsigned n;
    struct ledger_limit at[LEDGER_LIMITS_MAX]; /* the shortest window first */
};

bool limits_valid(struct iovec element);
/* Reads an account's limits, with their windows advanced to `time_ms`. */
void ledger_limits_read(const struct value *ledger, struct iovec account, uint64_t time_ms,
                        struct ledger_limits *limits);
struct limit_usage ledger_limit_used(const struct ledger_limit *limit);

enum limit_change { LIMIT_UNCHANGED, LIMIT_CHANGED, LIMIT_TOO_MANY };
/* Adds a window or changes its maxima, or removes it if both are LIMIT_NONE. Writes the account, too. */
enum limit_change ledger_limit_set(struct value_change *ledger, struct ledger_account *account,
                                   const struct ledger_limit *limit);

/* True if the limits let a transfer debit `amount`, after its earlier legs have debited `planned`. */
bool ledger_limits_allow(const struct value_change *ledger, struct iovec account, int128 planned, int128 amount);
/* Counts one transfer of `amount` against the account's limits. */
void ledger_limits_charge(struct value_change *ledger, struct iovec account, int128 amount, uint64_t time_ms);

#endif
