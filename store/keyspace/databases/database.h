/* Inside store/: the databases 0 to 15. Each has its own table of keys and expiry queue; memory, revisions,
 * removals and snapshots are common to all.
 *
 * One database is *selected*: its parts are in struct store itself, where the rest of store/ works on them, and the
 * parts of the others are in `databases`. So work on the selected database costs the same as if there were one.
 * Databases other than 0 take no memory until they are first selected. */
#ifndef LOCKSTEP_STORE_KEYSPACE_DATABASES_DATABASE_H
#define LOCKSTEP_STORE_KEYSPACE_DATABASES_DATABASE_H

#include "store/keyspace/databases/deadline.h"
#include "store/keyspace/databases/table.h"
#include "store/store.h"

/* The idempotency records are keys of a database of their own (store/guards/idmp_record.h), and so are the cells of
 * merge prefixes (store/merge/merged.h). */
#define DATABASE_IDMP STORE_DATABASES
#define DATABASE_CELLS (STORE_DATABASES + 1u)
#define DATABASES_ALL (STORE_DATABASES + 2u)

/* True for DATABASE_IDMP and DATABASE_CELLS. Clients can't select them, observers are not notified of them, and
 * their keys are neither counted, evicted nor flushed like others. */
static inline bool database_is_internal(unsigned number)
{
    return number >= STORE_DATABASES;
}

/* The *scope* of an idempotency record is the database in which its producer and id count, or IDMP_SCOPE_ALL. In the
 * first case, its name begins with the byte IDMP_SCOPE_MARK plus the database. */
#define IDMP_SCOPE_ALL STORE_DATABASES
#define IDMP_SCOPES (STORE_DATABASES + 1u)
#define IDMP_SCOPE_MARK 0xf0u

static inline unsigned database_idmp_scope(struct iovec name)
{
    const unsigned first = name.iov_len > 0 ? *(const uint8_t *)name.iov_base : 0;
    return first >= IDMP_SCOPE_MARK ? first - IDMP_SCOPE_MARK : IDMP_SCOPE_ALL;
}

/* The parts of a database that is not selected. */
struct database {
    struct table table; /* has no segments if the database was never selected */
    struct deadlines deadlines;
    uint64_t key_digests, logical_bytes;
};

/* Sums over databases. */
struct database_sums {
    uint64_t digests; /* the sum of database_digests */
    uint64_t n_keys, n_deadlines, logical_bytes;
};

/* Returns what a database adds to the digest of the dataset. The result depends on its number, except that database 0
 * counts as it did when it was the only one. */
uint64_t database_digests(unsigned number, uint64_t key_digests, uint64_t n_keys);
/* Returns the sums over all databases, the selected one included. */
struct database_sums database_sums(const struct store *store);

/* Select a database that is not selected: see database_select in store/keyspace/state.h. */
void database_select_other(struct store *store, unsigned number);
/* These return a database's table and expiry queue, whether or not it is selected. */
const struct table *database_table(const struct store *store, unsigned number);
const struct deadlines *database_deadlines(const struct store *store, unsigned number);
/* Returns what the database's keys add to store_memory. */
uint64_t database_bytes(const struct store *store, unsigned number);
/* Exchange the keys of two databases. Costs the same for any number of keys. */
void database_exchange(struct store *store, unsigned a, unsigned b);

/* Make all databases empty, and select 0. The caller has already released what they held. */
void databases_init(struct store *store, uint64_t seed);
/* Move all databases from `from`, which the caller then reinitializes. Those of `store` are already released. */
void databases_take(struct store *store, struct store *from);
/* Release the expiry queues and, if `with_tables`, the hash tables. Blocks in store->memory are freed with that. */
void databases_fini(struct store *store, bool with_tables);

#endif
