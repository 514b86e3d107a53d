/* The pending entries of a large stream that were deleted from it. Redis keeps them until somebody acknowledges or
 * claims them. XCLAIM can make no such entry pending, but RESTORE can: it gets the stream's groups without any entries.
 * The records of idempotent producers come along, since their entries may have been deleted, too. */
#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/redis/target/put.h"

static int compare(const void *a, const void *b)
{
    return memcmp(a, b, PUT_ID_BYTES);
}

bool put_deleted_has(const struct put_deleted *deleted, const uint8_t *id)
{
    return deleted->n > 0 && bsearch(id, deleted->ids, deleted->n, PUT_ID_BYTES, compare) != NULL;
}

/* --- Which ones --------------------------------------------------------------------------------------------------- */

/* Advances the reader to the consumer groups, and removes from `deleted` the entries that still exist. */
static bool walk_entries(struct rdb_reader *r, unsigned form, struct put_deleted *deleted)
{
    struct rdb_entries entries;
    struct rdb_entry entry;
    enum rdb_next next = rdb_entries_open(&entries, r) ? RDB_ELEMENT : RDB_MALFORMED;
    size_t at = 0, kept = 0;
    while (next == RDB_ELEMENT && (next = rdb_entries_next(&entries, &entry)) == RDB_ELEMENT) {
        const uint64_t parts[2] = {htobe64(entry.ms), htobe64(entry.seq)};
        for (int order; at < deleted->n && (order = compare(deleted->ids[at], parts)) <= 0; at++) {
            if (order < 0) {
                memmove(deleted->ids[kept++], deleted->ids[at], PUT_ID_BYTES);
            }
        }
    }
    rdb_entries_close(&entries);
    while (at < deleted->n) {
        memmove(deleted->ids[kept++], deleted->ids[at++], PUT_ID_BYTES);
    }
    deleted->n = kept;
    return next == RDB_END && rdb_skip_lengths(r, form >= 2 ? 8 : 3);
}

/* Appends the ids of a group's pending entries to `deleted`. */
static bool add_pending(struct rdb_reader *r, struct put_deleted *deleted)
{
    uint64_t n;
    if (!rdb_take_length(r, &n) || n > r->left / (PUT_ID_BYTES + 9)) {
        return false;
    }
    uint8_t(*grown)[PUT_ID_BYTES] = realloc(deleted->ids, (deleted->n + n + 1) * sizeof *grown);
    bool ok = grown != NULL;
    deleted->ids = ok ? grown : deleted->ids;
    for (; ok && n > 0; n--) {
        memcpy(deleted->ids[deleted->n++], r->at, PUT_ID_BYTES);
        ok = rdb_skip_bytes(r, PUT_ID_BYTES + 8) && rdb_skip_lengths(r, 1);
    }
    return ok;
}

static bool skip_ids(struct rdb_reader *r)
{
    uint64_t n;
    return rdb_take_length(r, &n) && n <= r->left / PUT_ID_BYTES && rdb_skip_bytes(r, n * PUT_ID_BYTES);
}

static bool add_group(struct rdb_reader *r, unsigned form, struct put_deleted *deleted)
{
    uint64_t consumers;
    bool ok = rdb_skip_texts(r, 1) && rdb_skip_lengths(r, form >= 2 ? 3 : 2) && add_pending(r, deleted) &&
              rdb_take_length(r, &consumers);
    for (; ok && consumers > 0; consumers--) {
        ok = rdb_skip_texts(r, 1) && rdb_skip_bytes(r, form >= 3 ? 16 : 8) && skip_ids(r);
    }
    return ok && (form < 5 || skip_ids(r));
}

bool put_deleted_find(struct put_deleted *deleted, struct rdb_reader reader, unsigned form)
{
    struct put_deleted none = {0};
    struct rdb_reader groups = reader;
    uint64_t n;
    bool ok = walk_entries(&groups, form, &none);
    deleted->groups = groups;
    ok = ok && rdb_take_length(&groups, &n);
    for (; ok && n > 0; n--) {
        ok = add_group(&groups, form, deleted);
    }
    if (ok && deleted->n > 0) {
        qsort(deleted->ids, deleted->n, PUT_ID_BYTES, compare);
        ok = walk_entries(&reader, form, deleted);
    }
    return ok;
}

/* --- The stream without entries ----------------------------------------------------------------------------------- */

static void write_length(FILE *to, uint64_t length)
{
    const uint64_t bytes = htobe64(length);
    fputc(0x81, to);
    fwrite(&bytes, sizeof bytes, 1, to);
}

/* Copies a text, and the `n` lengths after it. */
static bool copy_head(struct rdb_reader *r, unsigned n, FILE *to)
{
    const uint8_t *from = r->at;
    const bool ok = rdb_skip_texts(r, 1) && rdb_skip_lengths(r, n);
    return ok && fwrite(from, 1, (size_t)(r->at - from), to) > 0;
}

static bool copy_pending(const struct put_deleted *deleted, struct rdb_reader *r, FILE *to)
{
    struct rdb_reader again = *r;
    uint64_t n, found = 0;
    bool ok = rdb_take_length(r, &n);
    for (uint64_t i = 0; ok && i < n; i++) {
        found += put_deleted_has(deleted, r->at);
        ok = rdb_skip_bytes(r, PUT_ID_BYTES + 8) && rdb_skip_lengths(r, 1);
    }
    write_length(to, found);
    ok = ok && rdb_take_length(&again, &n);
    for (uint64_t i = 0; ok && i < n; i++) {
        const uint8_t *from = again.at;
        ok = rdb_skip_bytes(&again, PUT_ID_BYTES + 8) && rdb_skip_lengths(&again, 1);
        if (ok && put_deleted_has(deleted, from)) {
            fwrite(from, 1, (size_t)(again.at - from), to);
        }
    }
    return ok;
}

static bool copy_ids(const struct put_deleted *deleted, struct rdb_reader *r, FILE *to)
{
    uint64_t n, found = 0;
    if (!rdb_take_length(r, &n) || n > r->left / PUT_ID_BYTES) {
        return false;
    }
    for (uint64_t i = 0; i < n; i++) {
        found += put_deleted_has(deleted, r->at + i * PUT_ID_BYTES);
    }
    write_length(to, found);
    for (uint64_t i = 0; i < n; i++) {
        if (put_deleted_has(deleted, r->at + i * PUT_ID_BYTES)) {
            fwrite(r->at + i * PUT_ID_BYTES, 1, PUT_ID_BYTES, to);
        }
    }
    return rdb_skip_bytes(r, n * PUT_ID_BYTES);
}

static bool copy_consumer(const struct put_deleted *deleted, struct rdb_reader *r, unsigned form, FILE *to)
{
    const size_t times = form >= 3 ? 16 : 8;
    if (!copy_head(r, 0, to) || r->left < times) {
        return false;
    }
    fwrite(r->at, 1, times, to);
    return rdb_skip_bytes(r, times) && copy_ids(deleted, r, to);
}

/* Copies the consumer groups, and the producers after them. */
static bool copy_groups(const struct put_deleted *deleted, unsigned form, FILE *to)
{
    struct rdb_reader r = deleted->groups;
    uint64_t groups, consumers = 0;
    bool ok = rdb_take_length(&r, &groups);
    write_length(to, groups);
    for (; ok && groups > 0; groups--) {
        ok = copy_head(&r, form >= 2 ? 3 : 2, to) && copy_pending(deleted, &r, to) && rdb_take_length(&r, &consumers);
        write_length(to, consumers);
        for (; ok && consumers > 0; consumers--) {
            ok = copy_consumer(deleted, &r, form, to);
        }
        ok = ok && (form < 5 || copy_ids(deleted, &r, to));
    }
    return ok && (form < 4 || fwrite(r.at, 1, r.left, to) == r.left);
}

bool put_deleted_payload(const struct put_deleted *deleted, const struct rdb_item *key, unsigned form,
                         struct iovec *payload)
{
    uint8_t footer[RDB_FOOTER_BYTES];
    char *bytes = NULL;
    size_t len = 0;
    FILE *to = open_memstream(&bytes, &len);
    if (to == NULL) {
        return false;
    }
    fputc((int)key->type_number, to);
    for (unsigned i = 0; i < (form >= 2 ? 9u : 4u); i++) { /* no nodes, no entries, and ids of zeros */
        write_length(to, 0);
    }
    bool ok = copy_groups(deleted, form, to) && fflush(to) == 0;
    if (ok) {
        rdb_footer(footer, deleted->groups.version, rdb_crc64(0, bytes, len));
        ok = fwrite(footer, sizeof footer, 1, to) == 1;
    }
    ok = fclose(to) == 0 && ok;
    *payload = (struct iovec){.iov_base = bytes, .iov_len = len};
    return ok;
}

void put_deleted_free(struct put_deleted *deleted)
{
    free(deleted->ids);
}
