/* Observers hear of an expiry when it is reclaimed, but reads see it at once. */
#include "store/overdue/settle.h"

/* A longer backlog is not searched, and counts as having such a key. */
#define KEYS_MAX 256u

struct search {
    const struct store *store;
    unsigned n_keys;
    bool found;
};

static bool search_cb(void *ctx, struct key *key)
{
    struct search *search = ctx;
    const struct store *store = search->store;
    const uint64_t deadline_ms = key_deadline_ms(key);
    search->found =
        ++search->n_keys > KEYS_MAX ||
        (deadline_ms > store->before.time_ms && (deadline_ms <= store->time_ms || overdue_in_key(key, store->time_ms)));
    return !search->found;
}

bool store_has_unreported_expiry(const struct store *store)
{
    struct search search = {.store = store};
    if (!store->applying || store->time_ms <= store->before.time_ms) {
        return false;
    }
    for (unsigned i = 0; i < store->n_databases && i < STORE_DATABASES && !search.found; i++) {
        deadlines_each_due(database_deadlines(store, i), store->time_ms, search_cb, &search);
    }
    return search.found;
}
