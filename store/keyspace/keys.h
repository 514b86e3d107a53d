/* Inside store/keyspace/: shared helpers that find, remove and scan keys of the selected database. */
#ifndef LOCKSTEP_STORE_KEYSPACE_KEYS_H
#define LOCKSTEP_STORE_KEYSPACE_KEYS_H

#include "store/keyspace/state.h"
#include "store/lifespan.h"

/* Returns the hash of a name in the table of keys. */
static inline uint64_t keyspace_hash(const struct store *store, struct iovec name)
{
    return table_hash(&store->table, name.iov_base, name.iov_len);
}

/* True if the key has expired. Such a *dead* key is still in the table, but no command sees it. */
static inline bool keyspace_is_dead(const struct store *store, const struct key *key)
{
    return key_has_deadline(key) && key_deadline_get(key) <= store->time_ms;
}

/* As keyspace_find, but a dead key is found, too, and a cold one is a stub. */
static inline struct key *keyspace_find_any(const struct store *store, struct iovec name)
{
    return table_find(&store->table, keyspace_hash(store, name), name.iov_base, name.iov_len);
}

/* As keyspace_find_any, in a database that need not be selected. */
static inline struct key *keyspace_find_stored(const struct store *store, unsigned database, struct iovec name)
{
    const struct table *table = database_table(store, database);
    return table->n_keys > 0 ? table_find(table, keyspace_hash(store, name), name.iov_base, name.iov_len) : NULL;
}

/* Turns a result of keyspace_find_any into that of keyspace_find: maybe NULL, never a stub if the value is needed. */
struct key *keyspace_with_value(const struct store *store, struct key *key);

/* Returns the time span around `time_ms` in which a lookup gives the same result. `key` may be expired, or NULL. */
struct lifespan keyspace_lifespan(const struct key *key, uint64_t time_ms);

/* Remove dead keys that the caller has taken out of the expiry queue: one mutation for each, in this order. */
#define KEYSPACE_EXPIRE_MAX 16u
void keyspace_expire(struct store *store, struct key *const *keys, unsigned n);
/* Frees the block of a key that is no longer in the table. */
void keyspace_release(struct store *store, struct key *key);

#endif
