#include "store/keyspace/databases/idmp_stash.h"

#include <stdlib.h>
#include <string.h>

#include "store/entry/allocate.h"
#include "store/keyspace/key.h"
#include "store/keyspace/pause.h"
#include "store/keyspace/state.h"

/* The copies may take BYTES_FREE, or 1/BYTES_PART of the memory that the flush frees. */
#define BYTES_FREE ((uint64_t)1024 * 1024)
#define BYTES_PART 4u

struct idmp_stash {
    struct idmp_stash *next;
    size_t bytes;
    uint8_t key[]; /* a copy of the key's block; struct key needs no alignment */
};

bool idmp_stash_is_worthwhile(const struct store *store)
{
    const struct database *receipts = &store->databases[DATABASE_IDMP];
    const struct database_sums all = database_sums(store);
    const uint64_t bytes = receipts->logical_bytes, keys = receipts->table.n_keys;
    return keys <= all.n_keys - keys && (bytes <= BYTES_FREE || bytes <= (all.logical_bytes - bytes) / BYTES_PART);
}

static void copy_cb(void *ctx, struct key *key)
{
    struct idmp_stash **first = ctx;
    struct key_view view;
    key_view(key, &view);
    struct idmp_stash *copy = must_malloc(sizeof *copy + view.bytes);
    copy->next = *first;
    copy->bytes = view.bytes;
    memcpy(copy->key, key, view.bytes);
    *first = copy;
}

struct idmp_stash *idmp_stash_take(struct store *store)
{
    const struct table *receipts = database_table(store, DATABASE_IDMP);
    struct idmp_stash *first = NULL;
    uint64_t cursor = 0;
    do {
        cursor = receipts->n_keys > 0 ? table_scan(receipts, cursor, copy_cb, &first) : 0;
        (void)pause_after(store, KEYSPACE_WORK_KEY + (first != NULL ? first->bytes : 0));
    } while (cursor != 0);
    return first;
}

void idmp_stash_put_back(struct store *store, struct idmp_stash *aside)
{
    const unsigned selected = store->selected;
    const uint64_t revision = store->revision;
    if (aside == NULL) {
        return;
    }
    database_select(store, DATABASE_IDMP);
    while (aside != NULL) {
        struct idmp_stash *next = aside->next;
        keyspace_import(store, (const struct key *)aside->key, false);
        store->revision = revision; /* the flush is one mutation */
        (void)pause_after(store, KEYSPACE_WORK_KEY + aside->bytes);
        free(aside);
        aside = next;
    }
    database_select(store, selected);
}
