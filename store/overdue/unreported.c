/* Observers are notified of an expiry only when it is reclaimed, but reads see it at once. */
#include "store/overdue/expire.h"

/* A backlog of more overdue keys than this is not searched, since every entry would have to repeat the search. */
#define KEYS_MAX 16384u

struct search {
    const struct store *store;
    unsigned n_keys;
    void (*each)(void *ctx, struct iovec name);
    void *ctx;
};

static bool count_cb(void *ctx, struct key *key)
{
    struct search *search = ctx;
    (void)key;
    return ++search->n_keys <= KEYS_MAX;
}

static bool report_cb(void *ctx, struct key *key)
{
    const struct search *search = ctx;
    const struct store *store = search->store;
    const uint64_t deadline_ms = key_deadline_ms(key);
    if (deadline_ms > store->running.before.time_ms &&
        (deadline_ms <= store->time_ms || overdue_in_key(key, store->time_ms))) {
        search->each(search->ctx, key_name(key));
    }
    return true;
}

static void each_due(struct search *search, bool (*each)(void *ctx, struct key *key))
{
    const struct store *store = search->store;
    for (unsigned i = 0; i < store->n_databases && i < STORE_DATABASES && search->n_keys <= KEYS_MAX; i++) {
        deadlines_each_due(database_deadlines(store, i), store->time_ms, each, search);
    }
}

bool store_each_unreported_expiry(const struct store *store, void (*each)(void *ctx, struct iovec name), void *ctx)
{
    struct search search = {.store = store, .each = each, .ctx = ctx};
    if (store->running.applying && store->time_ms > store->running.before.time_ms) {
        each_due(&search, count_cb);
        each_due(&search, report_cb);
    }
    return search.n_keys <= KEYS_MAX;
}
