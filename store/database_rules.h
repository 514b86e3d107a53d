/* Eviction and memory limits per database: the options `evict-databases` and `database-limits`.
 *
 * A database is *protected* if `evict-databases` leaves it out: it behaves as under STORE_NOEVICTION. It is *full* if
 * it is above its limit and none of its keys can be evicted. The leader decides which are full, before it logs a write.
 *
 * Sets of databases are bit masks. Called from the store's thread. */
#ifndef LOCKSTEP_STORE_DATABASE_RULES_H
#define LOCKSTEP_STORE_DATABASE_RULES_H

#include "store/store.h"

#define STORE_EVICT_DATABASES "evict-databases" /* the name of the setting */
#define STORE_ALL_DATABASES ((1u << STORE_DATABASES) - 1)

/* A zeroed struct holds the defaults. */
struct store_database_rules {
    unsigned protected_databases;
    uint64_t limit_bytes[STORE_DATABASES]; /* the limits on store_database.bytes; 0 means no limit */
};

/* Returns how far a request that has begun to write may pass a database's limit: an eighth, but at least 1 MiB. */
static inline uint64_t store_database_grace(uint64_t limit_bytes)
{
    return limit_bytes / 8 > 1u << 20 ? limit_bytes / 8 : 1u << 20;
}

/* Sets the rules by which this process chooses victims and tracks the use of keys. They are not replicated. */
void store_set_database_rules(struct store *store, const struct store_database_rules *rules);
const struct store_database_rules *store_database_rules(const struct store *store);

/* Parses "all", or numbers such as "0,3". Returns false if the text is neither. */
bool store_parse_databases(struct iovec text, unsigned *databases);
/* Returns the protected databases according to the replicated setting, for an entry of this feature level. */
unsigned store_protected_databases(const struct store *store, unsigned level);
/* Returns the bytes of all databases that are not protected. */
uint64_t store_unprotected_bytes(const struct store *store);

/* Returns the database to which a command without IDMP or CHECK may add data, or STORE_DATABASES if it adds none. MOVE
 * and COPY add to their target. */
unsigned store_growing_database(const struct store_request *request);
/* Returns the static text of the error for a write to a full database. */
const char *store_full_database_error(unsigned database, bool is_transaction);
/* Returns the database that such an error for a single command names, or STORE_DATABASES for any other text. */
unsigned store_full_database_of(struct iovec error);

#define STORE_FULL_DATABASE(number) "OOM command not allowed when database " number " is above its 'database-limits'."

#endif
