#include "store/keyspace/watch/watch.h"

#include "base/levels.h"
#include "store/keyspace/state.h"

static bool has_revision(const struct store *store, struct iovec name, uint64_t revision)
{
    bool has = false;
    for (unsigned i = 0; i < store->n_databases && !has; i++) {
        const struct key *key = keyspace_find_header(store, i, name);
        has = key != NULL && key_revision(key) == revision;
    }
    return has;
}

/* Returns the revision at which to watch an absent key: normally the store's. If a key of this name in another database
 * has that revision, returns an earlier one, so that after SWAPDB that key does not look like the watched one. */
static uint64_t revision_of_none(const struct store *store, struct iovec name)
{
    uint64_t revision = store->revision;
    while (store->others.n_keys > 0 && has_revision(store, name, revision)) {
        revision--;
    }
    return revision;
}

uint64_t store_watch_revision(const struct store *store, struct iovec name)
{
    const struct key *live = keyspace_find_header(store, store->selected, name);
    if (live != NULL) {
        return key_revision(live);
    }
    return store->removals.buckets != NULL ? revision_of_none(store, name) : 0;
}

bool watch_is_unchanged(const struct store *store, const struct store_watch *watch, unsigned level)
{
    const struct iovec name = watch->key;
    const uint64_t revision = watch->revision;
    const struct key *live = keyspace_find_header(store, watch->database, name);
    if (live != NULL || level < LEVEL_WATCHED_REMOVALS) {
        return (live != NULL ? key_revision(live) : 0) == revision;
    }
    const struct table *table = database_table(store, watch->database);
    const uint64_t hash = table_hash(&store->table, name.iov_base, name.iov_len);
    const struct key *dead = table->n_keys > 0 ? table_find(table, hash, name.iov_base, name.iov_len) : NULL;
    if (dead != NULL) { /* the key has expired, but is not removed yet; check if it had expired when it was watched */
        return key_revision(dead) < revision && (level < LEVEL_DATABASES || revision >= store->removals.since);
    }
    return !removals_after(&store->removals, watch->database, name, revision);
}
