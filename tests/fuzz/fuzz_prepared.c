/* Entries with steps of transactions across shards: any bytes. A store with slots applies the entry. A snapshot of it
 * must load, and both stores must be equal after they have applied the prepared batch. */
#include <stdlib.h>

#include "store/division.h"
#include "store/prepared.h"
#include "store/snapshot.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(int condition)
{
    if (!condition) {
        abort();
    }
}

static void feed_cb(void *loader, const void *data, size_t len)
{
    check(store_loader_feed(loader, data, len) == STORE_OK);
}

static void copy(struct store *to, struct store *from)
{
    struct store_loader *loader = store_loader_new(to, 0);
    struct store_snapshot *snapshot = store_snapshot_begin(from, 0);

    check(loader != NULL && snapshot != NULL);
    while (store_snapshot_step(snapshot, 65536, feed_cb, loader) == STORE_SNAPSHOT_MORE) {
    }
    store_snapshot_end(snapshot);
    check(store_loader_finish(loader) == STORE_OK);
    store_loader_free(loader);
}

static void key_cb(void *ctx, uint64_t hash)
{
    (void)ctx, (void)hash;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (store_entry_check(data, size) != STORE_OK) {
        return 0;
    }
    struct store *one = store_new(&(struct store_config){.hash_seed = 1});
    struct store *two = store_new(&(struct store_config){.hash_seed = 2});
    check(one != NULL && two != NULL);
    store_division_own(one, 1, 2, &(struct together){0});
    (void)store_entry_keys(one, data, size, key_cb, NULL);
    store_apply(one, data, size, NULL);
    copy(two, one);
    store_prepared_resolve(one, 0, true);
    store_prepared_resolve(two, 0, true);
    check(store_digest(one) == store_digest(two));
    store_free(one);
    store_free(two);
    return 0;
}
