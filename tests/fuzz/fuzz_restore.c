/* RESTORE: any bytes with a right checksum. The first byte chooses the version.
 *
 * - The value must take no more memory than the leader was told before.
 * - A snapshot with the value must be loaded.
 * - What was restored must come back from DUMP as the same value, with the same digest and the same DUMP. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/rdb.h"
#include "store/reply.h"
#include "store/snapshot.h"
#include "store/store.h"
#include "tests/unit/admitted.h"

#define INPUT_MAX 65536u
#define TIME_MS 1700000000000u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(int condition)
{
    if (!condition) {
        abort();
    }
}

/* Keeps the last bulk string, and whether there was an error. */
struct listener {
    struct store_reply base;
    uint8_t *bulk;
    size_t len, done;
    bool failed;
};

static void on_status(struct store_reply *r, const char *text)
{
    (void)r;
    (void)text;
}

static void on_error(struct store_reply *r, const char *text, size_t len)
{
    static const char expected[] = "ERR Bad data format";
    check(len == sizeof expected - 1 && memcmp(text, expected, len) == 0);
    ((struct listener *)r)->failed = true;
}

static void on_bulk_begin(struct store_reply *r, size_t len)
{
    struct listener *listener = (struct listener *)r;
    free(listener->bulk);
    listener->bulk = malloc(len);
    check(listener->bulk != NULL);
    listener->len = len;
    listener->done = 0;
}

static void on_bulk_piece(struct store_reply *r, const void *data, size_t len)
{
    struct listener *listener = (struct listener *)r;
    check(len <= listener->len - listener->done);
    memcpy(listener->bulk + listener->done, data, len);
    listener->done += len;
}

static void on_null(struct store_reply *r)
{
    (void)r;
}

static const struct store_reply_ops ops = {
    .status = on_status, .error = on_error, .bulk_begin = on_bulk_begin, .bulk_chunk = on_bulk_piece, .null = on_null};

static struct store_reply *begin(void *ctx, unsigned i)
{
    (void)i;
    return ctx;
}

static void end(void *ctx, unsigned i)
{
    (void)ctx;
    (void)i;
}

static void restore(struct store *store, struct iovec payload, struct listener *listener)
{
    const struct iovec argv[] = {{"restore", 7}, {"k", 1}, {"0", 1}, payload, {"replace", 7}};
    const struct store_request request = {.command = store_command_find("restore", 7), .argv = argv, .argc = 5};
    const struct store_apply_hooks hooks = {.ctx = listener, .begin = begin, .end = end};
    struct store_batch batch;
    void *data;
    size_t len;
    const uint64_t most = store_memory(store) + admitted_bytes(store, &request);
    store_batch_init(&batch, 2 * INPUT_MAX + (1u << 20));
    if (store_batch_add_request(&batch, &request) == STORE_OK) {
        check(store_batch_seal(&batch, TIME_MS, STORE_LEVEL_MAX, &data, &len) == STORE_OK);
        store_apply(store, data, len, &hooks);
        check(store_memory(store) <= most);
        free(data);
    }
    store_batch_fini(&batch);
}

static void dump(struct store *store, struct listener *listener)
{
    const struct iovec argv[] = {{"dump", 4}, {"k", 1}};
    store_read(store, store_command_find("dump", 4), argv, 2, &listener->base);
    check(listener->done == listener->len);
}

static void feed(void *ctx, const void *data, size_t len)
{
    check(store_loader_feed(ctx, data, len) == STORE_OK);
}

static void load(struct store *store)
{
    struct store *loaded = store_new(&(struct store_config){.hash_seed = 1});
    struct store_loader *loader = store_loader_new(loaded, 0);
    struct store_snapshot *snapshot = store_snapshot_begin(store, STORE_SNAPSHOT_SIDE_BYTES);
    enum store_snapshot_state state = STORE_SNAPSHOT_MORE;
    check(loaded != NULL && loader != NULL && snapshot != NULL);
    while (state == STORE_SNAPSHOT_MORE) {
        state = store_snapshot_step(snapshot, 65536, feed, loader);
    }
    check(state == STORE_SNAPSHOT_DONE && store_loader_finish(loader) == STORE_OK);
    check(store_digest(loaded) == store_digest(store));
    store_snapshot_end(snapshot);
    store_loader_free(loader);
    store_free(loaded);
}

static int is_stream(uint8_t type)
{
    return type == 15 || type == 19 || type == 21 || type == 26 || type == 27;
}

static void run(const uint8_t *payload, size_t len)
{
    struct store *first = store_new(&(struct store_config){.hash_seed = 1});
    struct store *second = store_new(&(struct store_config){.hash_seed = 2});
    struct listener listener = {.base = {.ops = &ops}};
    check(first != NULL && second != NULL);
    restore(first, (struct iovec){(void *)(uintptr_t)payload, len}, &listener);
    if (!listener.failed && store_keys(first) > 0) {
        load(first);
        dump(first, &listener);
        restore(second, (struct iovec){listener.bulk, listener.len}, &listener);
        check(!listener.failed);
        /* A stream has numbers for its groups and consumers, in the order in which they came. */
        check(is_stream(payload[0]) || store_digest(second) == store_digest(first));
        uint8_t *expected = listener.bulk;
        const size_t expected_len = listener.len;
        listener.bulk = NULL;
        dump(second, &listener);
        check(listener.len == expected_len && memcmp(listener.bulk, expected, expected_len) == 0);
        free(expected);
    }
    free(listener.bulk);
    store_free(first);
    store_free(second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const unsigned versions[] = {RDB_VERSION, RDB_VERSION_VALKEY, 12};
    if (size < 1 || size > INPUT_MAX) {
        return 0;
    }
    const size_t len = size - 1;
    uint8_t *payload = malloc(len + RDB_FOOTER_BYTES);
    check(payload != NULL);
    memcpy(payload, data + 1, len);
    rdb_footer(payload + len, versions[data[0] % 3], rdb_crc64(0, payload, len));
    run(payload, len + RDB_FOOTER_BYTES);
    free(payload);
    return 0;
}
