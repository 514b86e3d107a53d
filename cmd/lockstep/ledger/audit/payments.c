#include "cmd/lockstep/ledger/audit/payments.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/redis/files/temporary.h"
#include "store/timed_id.h"

#define PENDING_BYTES ((size_t)128 << 10)

/* In a partition: the number, the id's length in one byte, and the id. */
struct payment {
    uint64_t n;
    struct iovec id;
};

static bool fail_file(struct books *books)
{
    return books_fail(books, "can't keep the ids in a temporary file (%s): set TMPDIR to a directory with room",
                      strerror(errno));
}

static FILE *open_unnamed(void)
{
    const int fd = temporary_open();
    return fd >= 0 ? record_allocated(fdopen(fd, "w+")) : NULL;
}

bool payments_add(struct payments *payments, struct books *books, struct iovec id, uint64_t n)
{
    char text[TIMED_ID_TEXT_MAX];
    struct timed_id timed;
    if (timed_id_parse(id, &timed)) { /* as a UUID, if it is one */
        id = timed_id_format(&timed, SPELLING_UUID, text);
        id = timed_id_parse(id, &(struct timed_id){0}) ? id
                                                       : timed_id_format(&timed, SPELLING_ULID + SPELLING_UPPER, text);
    }
    struct payments_partition *p = &payments->partitions[XXH3_64bits(id.iov_base, id.iov_len) % PAYMENTS_PARTITIONS];
    const uint8_t len = id.iov_len < UINT8_MAX ? (uint8_t)id.iov_len : UINT8_MAX;
    lines_add(&p->pending, &n, sizeof n);
    lines_add(&p->pending, &len, 1);
    lines_add(&p->pending, id.iov_base, len);
    if (p->pending.len < PENDING_BYTES) {
        return true;
    }
    p->spilled = p->spilled != NULL ? p->spilled : open_unnamed();
    const bool ok = p->spilled != NULL && fwrite(p->pending.data, p->pending.len, 1, p->spilled) == 1;
    p->pending.len = 0;
    return ok || fail_file(books);
}

static bool load(struct payments_partition *p)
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
    const struct payment *a = one, *b = other;
    const int order = record_compare(a->id, b->id);
    return order != 0 ? order : (a->n > b->n) - (a->n < b->n);
}

static void compare_partition(const struct lines *bytes, struct books *books, void (*found)(void *ctx), void *ctx)
{
    struct lines array = {0};
    struct payment one;
    for (size_t at = 0; at < bytes->len; at += sizeof one.n + 1 + one.id.iov_len) {
        memcpy(&one.n, bytes->data + at, sizeof one.n);
        one.id = (struct iovec){bytes->data + at + sizeof one.n + 1, (uint8_t)bytes->data[at + sizeof one.n]};
        lines_add(&array, &one, sizeof one);
    }
    struct payment *all = (void *)array.data;
    const size_t n = array.len / sizeof one;
    if (n > 1) {
        qsort(all, n, sizeof one, compare_cb);
    }
    for (size_t i = 1; i < n; i++) {
        if (record_compare(all[i - 1].id, all[i].id) == 0) {
            books_fail(books, "the id \"%.*s\" has paid twice, at the entries %" PRIu64 " and %" PRIu64,
                       RECORD_SHOWN(all[i].id), all[i - 1].n, all[i].n);
            found(ctx);
        }
    }
    free(all);
}

bool payments_compare(struct payments *payments, struct books *books, void (*found)(void *ctx), void *ctx)
{
    for (struct payments_partition *p = payments->partitions; p < payments->partitions + PAYMENTS_PARTITIONS; p++) {
        if (!load(p)) {
            return fail_file(books);
        }
        compare_partition(&p->pending, books, found, ctx);
        free(p->pending.data);
        p->pending = (struct lines){0};
    }
    return true;
}

void payments_fini(struct payments *payments)
{
    for (struct payments_partition *p = payments->partitions; p < payments->partitions + PAYMENTS_PARTITIONS; p++) {
        free(p->pending.data);
        if (p->spilled != NULL) {
            (void)fclose(p->spilled);
        }
    }
}
