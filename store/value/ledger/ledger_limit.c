#include "store/value/ledger/ledger_limit.h"

#include "store/value/ledger/ledger_order.h"

#define LIMIT_BYTES_MAX (2 * NUMBER_BYTES_MAX + 2 * (1 + LIMIT_BUCKETS) * AMOUNT_BYTES_MAX)

static struct limit_usage take_usage(struct reader *r, int128 least)
{
    struct limit_usage usage;
    usage.amount = take_amount(r);
    usage.count = take_amount(r);
    r->ok = r->ok && usage.amount >= least && usage.count >= least;
    return usage;
}

static uint8_t *put_usage(uint8_t *to, const struct limit_usage *usage)
{
    return put_amount(put_amount(to, usage->amount), usage->count);
}

static bool limits_parse(struct iovec element, struct ledger_limits *limits)
{
    struct reader r = read_from(element);
    (void)take_text(&r, LEDGER_NAME_BYTES_MAX);
    for (limits->n = 0; r.ok && r.at < r.end && limits->n < LEDGER_LIMITS_MAX; limits->n++) {
        struct ledger_limit *limit = &limits->at[limits->n];
        limit->seconds = take_number(&r);
        limit->bucket = take_number(&r);
        limit->most = take_usage(&r, LIMIT_NONE);
        for (unsigned i = 0; i < LIMIT_BUCKETS; i++) {
            limit->used[i] = take_usage(&r, 0);
        }
        r.ok = r.ok && limit->seconds > 0 && limit->seconds <= LIMIT_SECONDS_MAX;
    }
    return r.ok && r.at == r.end && limits->n > 0;
}

bool limits_valid(struct iovec element)
{
    struct ledger_limits limits;
    return limits_parse(element, &limits);
}

static void limits_write(struct value_change *ledger, struct iovec account, const struct ledger_limits *limits)
{
    uint8_t bytes[LEDGER_LIMITS_MAX * LIMIT_BYTES_MAX], *to = bytes;
    if (limits->n == 0) {
        (void)ledger_remove(ledger, ELEMENT_LIMITS, account);
        return;
    }
    for (const struct ledger_limit *limit = limits->at; limit < limits->at + limits->n; limit++) {
        to = put_usage(put_number(put_number(to, limit->seconds), limit->bucket), &limit->most);
        for (unsigned i = 0; i < LIMIT_BUCKETS; i++) {
            to = put_usage(to, &limit->used[i]);
        }
    }
    ledger_put_named(ledger, ELEMENT_LIMITS, account, (struct iovec){bytes, (size_t)(to - bytes)});
}

static void limit_advance(struct ledger_limit *limit, uint64_t time_ms)
{
    const uint64_t bucket_ms = (limit->seconds * 1000 + LIMIT_BUCKETS - 2) / (LIMIT_BUCKETS - 1);
    const uint64_t bucket = time_ms / bucket_ms;
    if (bucket <= limit->bucket) {
        return;
    }
    const uint64_t by = bucket - limit->bucket;
    for (unsigned i = LIMIT_BUCKETS; i-- > 0;) {
        limit->used[i] = i >= by ? limit->used[i - by] : (struct limit_usage){0};
    }
    limit->bucket = bucket;
}

void ledger_limits_read(const struct value *ledger, struct iovec account, uint64_t time_ms,
                        struct ledger_limits *limits)
{
    struct cursor cursor;
    if (!ledger_find(ledger, ELEMENT_LIMITS, account, &cursor) || !limits_parse(cursor.element, limits)) {
        limits->n = 0;
    }
    for (unsigned i = 0; i < limits->n; i++) {
        limit_advance(&limits->at[i], time_ms);
    }
}

static void usage_add(struct limit_usage *usage, int128 amount, int128 count)
{
    *usage = (struct limit_usage){amount_sum(usage->amount, amount), amount_sum(usage->count, count)};
}

struct limit_usage ledger_limit_used(const struct ledger_limit *limit)
{
    struct limit_usage used = {0};
    for (unsigned i = 0; i < LIMIT_BUCKETS; i++) {
        usage_add(&used, limit->used[i].amount, limit->used[i].count);
    }
    return used;
}

enum limit_change ledger_limit_set(struct value_change *ledger, struct ledger_account *account,
                                   const struct ledger_limit *limit)
{
    struct ledger_limits limits;
    unsigned i = 0;
    ledger_limits_read(&ledger->value, account->name, 0, &limits);
    while (i < limits.n && limits.at[i].seconds < limit->seconds) {
        i++;
    }
    struct ledger_limit *at = limits.at + i;
    const bool exists = i < limits.n && at->seconds == limit->seconds;
    const bool removes = limit->most.amount == LIMIT_NONE && limit->most.count == LIMIT_NONE;
    if (exists ? at->most.amount == limit->most.amount && at->most.count == limit->most.count : removes) {
        return LIMIT_UNCHANGED;
    }
    if (removes) {
        memmove(at, at + 1, (--limits.n - i) * sizeof *at);
    } else if (exists) {
        at->most = limit->most;
    } else if (limits.n < LEDGER_LIMITS_MAX) {
        memmove(at + 1, at, (limits.n++ - i) * sizeof *at);
        *at = *limit;
    } else {
        return LIMIT_TOO_MANY;
    }
    limits_write(ledger, account->name, &limits);
    account->has_limits = limits.n > 0;
    ledger_account_write(ledger, account);
    return LIMIT_CHANGED;
}

bool ledger_limits_allow(const struct value_change *ledger, struct iovec account, int128 planned, int128 amount)
{
    struct ledger_limits limits;
    ledger_limits_read(&ledger->value, account, store_time_ms(ledger->store), &limits);
    for (unsigned i = 0; i < limits.n; i++) {
        const struct limit_usage most = limits.at[i].most, used = ledger_limit_used(&limits.at[i]);
        if ((most.amount != LIMIT_NONE && amount > most.amount - amount_sum(used.amount, planned)) ||
            (most.count != LIMIT_NONE && used.count >= most.count)) {
            return false;
        }
    }
    return true;
}

void ledger_limits_charge(struct value_change *ledger, struct iovec account, int128 amount, uint64_t time_ms)
{
    struct ledger_limits limits;
    ledger_limits_read(&ledger->value, account, time_ms, &limits);
    for (unsigned i = 0; i < limits.n; i++) {
        usage_add(&limits.at[i].used[0], amount, 1);
    }
    limits_write(ledger, account, &limits);
}
