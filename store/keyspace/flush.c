/* Operations on all keys at once: flushes, and replacing the dataset by a loaded one. */
#include <assert.h>
#include <stdlib.h>

#include "store/keyspace/databases/idmp_stash.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/pause.h"
#include "store/migration/send.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"
#include "store/tier/hooks.h"

/* Discard all databases. The caller initializes them again. */
static void discard_dataset(struct store *store)
{
    search_keys_cleared(store);
    const bool taken = store->local.cut != NULL && view_take_dataset(store->local.cut);
    databases_fini(store, !taken);
    store->nodes.dead = NULL; /* these nodes are discarded with the allocator's memory */
    store->local.discards++;
    if (store->local.uses != NULL) {
        uses_note_flush(store);
    }
    if (store->local.tier != NULL) {
        tier_keys_discarded(store, taken);
    }
    store->spillable_bytes = store->wide_bytes = store->derived_bytes = 0;
    store->n_collections = 0;
    store->n_chunked = 0;
    store->compressed = (struct compressed_sums){0};
    store->n_protected = 0;
    memset(store->protected, 0, sizeof store->protected);
    if (store->local.migration != NULL) {
        migration_break(store->local.migration);
    }
    if (store->slots != NULL) {
        slots_count_none(store);
    }
    if (!taken) {
        memory_discard(store->memory);
    }
}

void keyspace_replace(struct store *store, struct store *loaded)
{
    assert(loaded->local.cut == NULL);
    /* The seeds must match: callers hold hashes of keys, and clients hold SCAN cursors. */
    assert(loaded->table.seed == store->table.seed);
    discard_dataset(store);
    memory_absorb(loaded->memory, store->memory);
    store->memory = loaded->memory;
    store->nodes = loaded->nodes;
    databases_take(store, loaded);
    store->spillable_bytes = loaded->spillable_bytes;
    store->wide_bytes = loaded->wide_bytes;
    store->derived_bytes = loaded->derived_bytes;
    if (loaded->local.tier != NULL) {
        tier_keys_taken(store, loaded);
    }
    free(store->local.ledger_marks);
    store->local.ledger_marks = loaded->local.ledger_marks;
    loaded->local.ledger_marks = NULL;
    removals_fini(&store->removals);
    store->removals = loaded->removals;
    loaded->removals = (struct removals){0};
    keyspace_init(loaded, &(struct store_config){store->table.seed, store->nodes.secret_seed});
}

void keyspace_drop(struct store *store, struct memory *heir)
{
    const uint64_t seed = store->table.seed;
    assert(store->local.cut == NULL);
    discard_dataset(store);
    if (heir != NULL) {
        memory_absorb(heir, store->memory);
    } else {
        memory_free(store->memory);
    }
    store->memory = store->nodes.memory = memory_new();
    databases_init(store, seed);
}

void keyspace_clear(struct store *store)
{
    const unsigned selected = store->selected;
    const uint64_t seed = store->table.seed;
    struct mutation m;
    discard_dataset(store);
    databases_init(store, seed);
    database_select(store, selected);
    mutation_begin(&m, store, NULL);
    mutation_end_flushed(&m, STORE_DATABASES);
}

/* The last keys that a scan step has found, to be removed. If all have one hash, removing the first ones instead would
 * be slower, since all later slots would have to move. */
struct doomed {
    struct key *keys[64];
    uint64_t n; /* keys found, including those that no longer fit */
};
#define DOOMED_MAX (sizeof((struct doomed *)0)->keys / sizeof(struct key *))

static void doom(void *ctx, struct key *key)
{
    struct doomed *doomed = ctx;
    doomed->keys[doomed->n++ % DOOMED_MAX] = key;
}

/* Empties the selected database key by key, since its memory is shared with other databases. */
static void remove_one_by_one(struct store *store, struct mutation *m)
{
    uint64_t cursor = 0;
    if (store->selected == 0) {
        search_keys_cleared(store);
    }
    while (store->table.n_keys > 0) {
        struct doomed doomed = {.n = 0};
        const uint64_t next = table_scan(&store->table, cursor, doom, &doomed);
        for (uint64_t i = 0; i < doomed.n && i < DOOMED_MAX; i++) {
            struct key *key = doomed.keys[i];
            const uint64_t hash = keyspace_hash(store, key_name(key));
            if (store->local.uses != NULL) {
                uses_note_deletion(store, hash);
            }
            mutation_join(m, key);
            table_remove(&store->table, hash, key);
            mutation_leave(m);
            keyspace_release(store, key);
            (void)pause_after(store, KEYSPACE_WORK_KEY);
        }
        cursor = doomed.n <= DOOMED_MAX ? next : cursor; /* rescan the cursor if its keys did not all fit */
    }
}

/* Discard all memory at once, but keep the idempotency records. Returns false if the keys must be removed one by one
 * instead. */
static bool clear_all_but_idmp(struct store *store)
{
    /* CRDT cells must survive. */
    if (!idmp_stash_is_worthwhile(store) || (store->merge != NULL && !store->is_speculative)) {
        return false;
    }
    struct idmp_stash *receipts = idmp_stash_take(store);
    keyspace_clear(store);
    idmp_stash_put_back(store, receipts);
    return true;
}

void keyspace_flush(struct store *store)
{
    struct mutation m;
    if (store->others.n_keys == database_table(store, DATABASE_IDMP)->n_keys && clear_all_but_idmp(store)) {
        return;
    }
    mutation_begin(&m, store, NULL);
    remove_one_by_one(store, &m);
    mutation_end_flushed(&m, store->selected);
}

void keyspace_flush_all(struct store *store)
{
    const unsigned selected = store->selected;
    struct mutation m;
    if (clear_all_but_idmp(store)) {
        return;
    }
    mutation_begin(&m, store, NULL);
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        if (database_table(store, i)->n_keys > 0) {
            database_select(store, i);
            remove_one_by_one(store, &m);
        }
    }
    database_select(store, selected);
    mutation_end_flushed(&m, STORE_DATABASES);
}
