/* Inside store/: the keyspace's notifications to a migration (store/migration.h), and migrations of chosen keys. */
#ifndef LOCKSTEP_STORE_MIGRATION_SEND_H
#define LOCKSTEP_STORE_MIGRATION_SEND_H

#include "store/migration.h"

/* Called at the end of each mutation of a key in the selected database. */
void migration_changed(struct store_migration *migration, const struct key *key, enum store_event event,
                       bool is_removed);
/* Called before all keys are removed at once, without a mutation for each. The migration is then broken. */
void migration_break(struct store_migration *migration);

/* Chooses keys and idempotency records, in place of the slots of a move. */
struct migration_choice {
    bool (*wants)(const void *ctx, unsigned database, const struct key *key);
    const void *ctx;
    unsigned first_database;
    size_t collection_chunk_bytes; /* longer elements are staged under another name (store/value/delta.h) */
};
/* As store_migration_begin, without scripts. The migration breaks if the store has or begins another one. */
struct store_migration *migration_begin_for(struct store *store, const struct migration_choice *choice);
/* Call when only expiry can still change the keys. Their copies expire too, so no further key enters the backlog. */
void migration_seal(struct store_migration *migration);

#endif
