/* The payloads of `lockstep.merge` (store/merge/payload.h): any bytes, between the writes of clients.
 *
 * The input is a series of operations. An odd byte chooses a command from the table. An even one is followed by a
 * length of 2 bytes and a payload. Two replicas must stay equal. Afterwards their snapshot must load, and a flush must
 * leave no key. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/merge.h"
#include "store/snapshot.h"

#define WORDS_MAX 8u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const lines[] = {"SET s text",
                                    "SET t v PX 300",
                                    "APPEND s more",
                                    "INCRBY n 3",
                                    "INCRBYFLOAT n 0.1",
                                    "DEL s n h",
                                    "HSET h f 1 g 2",
                                    "HINCRBYFLOAT h f 0.5",
                                    "HDEL h f",
                                    "SADD h a b",
                                    "ZADD z GT 2 a 3 b",
                                    "ZINCRBY z 0.1 a",
                                    "ZREMRANGEBYRANK z 0 0",
                                    "PEXPIRE h 200",
                                    "COPY z h REPLACE",
                                    "lockstep.merge retire 2",
                                    "lockstep.merge heir 2 3",
                                    "lockstep.merge become 4"};

struct replicas {
    struct store *stores[2];
    uint64_t time_ms;
};

static void check(int condition)
{
    if (!condition) {
        abort();
    }
}

static void apply(struct replicas *r, const struct iovec *argv, unsigned argc)
{
    struct store_batch batch;
    void *entry;
    size_t len;
    store_batch_init(&batch, (size_t)1 << 20);
    check(store_batch_add(&batch, argv, argc) == STORE_OK);
    check(store_batch_seal(&batch, r->time_ms += 100, STORE_LEVEL_MAX, &entry, &len) == STORE_OK);
    store_apply(r->stores[0], entry, len, NULL);
    store_apply(r->stores[1], entry, len, NULL);
    check(store_digest(r->stores[0]) == store_digest(r->stores[1]));
    free(entry);
    store_batch_fini(&batch);
}

static void apply_line(struct replicas *r, const char *line)
{
    struct iovec argv[WORDS_MAX];
    unsigned argc = 0;
    while (*line != '\0') {
        argv[argc] = (struct iovec){.iov_base = (void *)(uintptr_t)line, .iov_len = strcspn(line, " ")};
        line += argv[argc++].iov_len;
        line += *line == ' ';
    }
    apply(r, argv, argc);
}

static void feed_cb(void *ctx, const void *data, size_t len)
{
    check(store_loader_feed(ctx, data, len) == STORE_OK);
}

/* The second replica starts again from a snapshot of the first. */
static void reload(struct replicas *r)
{
    struct store *loaded = store_new(&(struct store_config){.hash_seed = 42, .secret_seed = 3});
    check(loaded != NULL);
    struct store_loader *loader = store_loader_new(loaded, 0);
    struct store_snapshot *snapshot = store_snapshot_begin(r->stores[0], SIZE_MAX);
    check(loader != NULL && snapshot != NULL);
    while (store_snapshot_step(snapshot, 65536, feed_cb, loader) == STORE_SNAPSHOT_MORE) {
    }
    store_snapshot_end(snapshot);
    check(store_loader_finish(loader) == STORE_OK);
    store_loader_free(loader);
    store_replace(r->stores[1], loaded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct replicas r = {.time_ms = UINT64_C(1700000000000)};
    for (unsigned i = 0; i < 2; i++) {
        r.stores[i] = store_new(&(struct store_config){.hash_seed = 42, .secret_seed = i});
        check(r.stores[i] != NULL);
    }
    apply_line(&r, "lockstep.merge become 3");
    for (size_t at = 0; at < size;) {
        const uint8_t operation = data[at++];
        if (operation % 2 == 1 || size - at < 2) {
            apply_line(&r, lines[operation / 2 % (sizeof lines / sizeof *lines)]);
            continue;
        }
        const size_t wanted = data[at] | (size_t)data[at + 1] << 8,
                     len = wanted < size - at - 2 ? wanted : size - at - 2;
        const struct iovec argv[] = {{STORE_MERGE_COMMAND, sizeof STORE_MERGE_COMMAND - 1},
                                     {"apply", 5},
                                     {(void *)(uintptr_t)(data + at + 2), len}};
        apply(&r, argv, 3);
        at += 2 + len;
    }
    reload(&r);
    apply_line(&r, "INCR n");
    apply_line(&r, "FLUSHALL");
    struct store_merge_sums sums;
    store_merge_sums(r.stores[1], &sums);
    check(sums.keys == 0 && store_keys(r.stores[1]) == 0);
    store_free(r.stores[0]);
    store_free(r.stores[1]);
    return 0;
}
