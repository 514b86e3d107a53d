#include "cmd/lockstep/ledger/audit/sorter.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/redis/files/temporary.h"

#define PENDING_BYTES ((size_t)128 << 10)

/* A record in a partition consists of this prefix, the key, and the value. */
struct __attribute__((packed)) prefix {
    uint64_t n;
    uint8_t key_len, value_len;
};

static bool fail_file(struct ledger_client *client)
{
    return ledger_client_fail(
        client, "can't keep the ids in a temporary file (%s): set TMPDIR to a directory with room", strerror(errno));
}

static FILE *open_unnamed(void)
{
    const int fd = temporary_open();
    return fd >= 0 ? record_allocated(fdopen(fd, "w+")) : NULL;
}

static uint8_t length_of(struct iovec bytes)
{
    return bytes.iov_len < SORTER_BYTES_MAX ? (uint8_t)bytes.iov_len : SORTER_BYTES_MAX;
}

bool sorter_add(struct sorter *sorter, struct ledger_client *client, const struct sorter_item *item)
{
    const struct prefix prefix = {item->n, length_of(item->key), length_of(item->value)};
    struct sorter_partition *p =
        &sorter->partitions[XXH3_64bits(item->key.iov_base, prefix.key_len) % SORTER_PARTITIONS];
    lines_add(&p->pending, &prefix, sizeof prefix);
    lines_add(&p->pending, item->key.iov_base, prefix.key_len);
    lines_add(&p->pending, item->value.iov_base, prefix.value_len);
    if (p->pending.len < PENDING_BYTES) {
        return true;
    }
    p->spilled = p->spilled != NULL ? p->spilled : open_unnamed();
    const bool ok = p->spilled != NULL && fwrite(p->pending.data, p->pending.len, 1, p->spilled) == 1;
    p->pending.len = 0;
    return ok || fail_file(client);
}

static bool load(struct sorter_partition *p)
{
    char buffer[BUFSIZ];
    if (p->spilled == NULL) {
        return true;
    }
    if (fflush(p->spilled) != 0 || fseek(p->spilled, 0, SEEK_SET) != 0) {
        return false;
    }
    while (feof(p->spilled) == 0 && ferror(p->spilled) == 0) {
        lines_add(&p->pending, buffer, fread(buffer, 1, sizeof buffer, p->spilled));
    }
    return ferror(p->spilled) == 0;
}

static int compare_cb(const void *one, const void *other)
{
    const struct sorter_item *a = one, *b = other;
    const int order = record_compare(a->key, b->key);
    return order != 0 ? order : (a->n > b->n) - (a->n < b->n);
}

static void drain_partition(const struct lines *bytes,
                            void (*each)(void *ctx, const struct sorter_item *items, size_t n), void *ctx)
{
    struct lines array = {0};
    struct prefix prefix;
    for (size_t at = 0; at < bytes->len; at += sizeof prefix + prefix.key_len + prefix.value_len) {
        memcpy(&prefix, bytes->data + at, sizeof prefix);
        char *key = bytes->data + at + sizeof prefix;
        const struct sorter_item item = {{key, prefix.key_len}, {key + prefix.key_len, prefix.value_len}, prefix.n};
        lines_add(&array, &item, sizeof item);
    }
    struct sorter_item *all = (void *)array.data;
    const size_t n = array.len / sizeof *all;
    if (n > 1) {
        qsort(all, n, sizeof *all, compare_cb);
    }
    for (size_t first = 0, end = 1; first < n; end++) {
        if (end == n || record_compare(all[first].key, all[end].key) != 0) {
            each(ctx, all + first, end - first);
            first = end;
        }
    }
    free(all);
}

bool sorter_drain(struct sorter *sorter, struct ledger_client *client,
                  void (*each)(void *ctx, const struct sorter_item *items, size_t n), void *ctx)
{
    for (struct sorter_partition *p = sorter->partitions; p < sorter->partitions + SORTER_PARTITIONS; p++) {
        if (!load(p)) {
            return fail_file(client);
        }
        drain_partition(&p->pending, each, ctx);
        free(p->pending.data);
        p->pending = (struct lines){0};
    }
    return true;
}

void sorter_fini(struct sorter *sorter)
{
    for (struct sorter_partition *p = sorter->partitions; p < sorter->partitions + SORTER_PARTITIONS; p++) {
        free(p->pending.data);
        if (p->spilled != NULL) {
            (void)fclose(p->spilled);
        }
    }
}
