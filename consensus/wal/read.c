/* Reads entries. One read covers consecutive bytes of one segment, so it may return fewer entries than asked for. Then
 * the caller asks again. Every record is compared with the map in memory (generation, index, term), and both its
 * checksums are checked, before it is returned.
 *
 * Entries may be replaced while a read is in flight. wal_append then lowers the `limit` of the read, and entries above
 * the limit are left out. The bytes themselves don't change, since records are only ever appended. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/number.h"
#include "base/swappable.h"
#include "consensus/wal/image.h"
#include "consensus/wal/internal.h"

/* There may be replaced records in between, so this many bytes more than the data are read. */
#define SPAN_SLACK_BYTES (64u << 10)

struct wal_read_op {
    struct wal *wal;
    struct wal_read *read; /* NULL if the owner has abandoned the read; the op is then freed on completion */
    struct wal_read_op *next;
    bool in_flight;
    bool on_disk; /* a disk request is in flight, not a timer */
    uint64_t first;
    uint64_t limit; /* the last index that has not been replaced since the read began */
    unsigned n;
    size_t skip; /* bytes in buf before the first record */
    uint8_t *buf;
    size_t buf_cap;
    struct wal_location *places;
    struct wal_entry *entries;
    size_t entries_cap;
    size_t len;             /* bytes to read */
    struct env_timer timer; /* reports a result that needs no disk */
    char name[WAL_NAME_BYTES];
    struct env_disk_req req;
};

/* A larger buffer than this is kept only from one large read to the next. */
#define BUF_KEEP_BYTES (1u << 20)

static void op_free(struct wal_read_op *op)
{
    free(op->buf);
    free(op->places);
    free(op->entries);
    free(op);
}

static void op_unlink(struct wal_read_op *op)
{
    for (struct wal_read_op **at = &op->wal->reads; *at != NULL; at = &(*at)->next) {
        if (*at == op) {
            *at = op->next;
            return;
        }
    }
    assert(false);
}

static bool header_matches(const struct wal *wal, const struct wal_location *place, uint64_t index, const uint8_t *at,
                           struct wal_record *record)
{
    return wal_record_decode(at, record) && record->salt == wal->salt && record->generation == place->generation &&
           record->index == index && record->term == place->term && record->len == place->len &&
           record->type == place->type;
}

/* Verify what was read; `*n` is how many leading entries are good and not replaced. */
static enum wal_status verify(struct wal_read_op *op, unsigned *n)
{
    const struct wal *wal = op->wal;
    *n = 0;
    for (unsigned i = 0; i < op->n && op->first + i <= op->limit; i++) {
        const struct wal_location *place = &op->places[i];
        const uint8_t *at = op->buf + op->skip + (place->offset - op->places[0].offset);
        struct wal_record record;
        if (!header_matches(wal, place, op->first + i, at, &record) ||
            !wal_record_body_ok(&record, at + WAL_RECORD_BYTES)) {
            return i == 0 ? WAL_CORRUPT : WAL_OK; /* the next read begins with this one */
        }
        op->entries[i] = (struct wal_entry){
            .index = record.index,
            .term = record.term,
            .type = (enum wal_entry_type)record.type,
            .data = at + WAL_RECORD_BYTES,
            .len = record.len,
        };
        ++*n;
    }
    return WAL_OK;
}

/* Marks the read `op` as no longer in flight. Returns false if nobody waits for it any more. */
static bool op_land(struct wal_read_op *op)
{
    op->in_flight = false;
    if (op->read == NULL) {
        op_unlink(op);
        op_free(op);
        return false;
    }
    return true;
}

static void read_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal_read_op *op = req->data;
    struct wal *wal = op->wal;
    wal->in_flight--;
    bool wanted = op_land(op);
    if (wal->stage == WAL_CLOSING) {
        assert(!wanted);
        wal_destroy_if_done(wal);
        return;
    }
    wal_segments_prepare(wal); /* a segment may have waited for this read to be dropped */
    if (!wanted) {
        return;
    }
    unsigned n = 0;
    enum wal_status result = status == ENV_NOT_FOUND ? WAL_CORRUPT : wal_status_of(status);
    if (result == WAL_OK) {
        result = verify(op, &n);
    }
    op->read->cb(op->read, result, op->entries, result == WAL_OK ? n : 0);
}

static void submit_read(struct wal_read_op *op, struct env_file *file)
{
    op->req = (struct env_disk_req){
        .op = ENV_DISK_READ,
        .file = file,
        .offset = op->places[0].offset - op->skip,
        .buf = op->buf,
        .len = op->len,
        .data = op,
        .cb = read_done_cb,
    };
    op->wal->env->ops->submit(op->wal->env, &op->req);
}

static void open_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal_read_op *op = req->data;
    struct wal_segment *segment = wal_segment_of(op->wal, op->places[0].generation);

    if (status == ENV_OK) {
        wal_segment_opened(op->wal, segment, req->file);
    }
    if (status == ENV_OK && op->read != NULL) {
        submit_read(op, segment->file);
    } else {
        read_done_cb(req, status);
    }
}

static void read_early_cb(struct env_timer *timer)
{
    struct wal_read_op *op = timer->data;
    if (op_land(op)) {
        op->read->cb(op->read, WAL_OK, NULL, 0);
    }
}

static struct wal_read_op *op_of(struct wal *wal, struct wal_read *read)
{
    struct wal_read_op *op = read->impl;
    if (op == NULL) {
        op = calloc(1, sizeof *op);
        if (op == NULL) {
            return NULL;
        }
        op->wal = wal;
        op->read = read;
        op->timer.data = op;
        op->timer.cb = read_early_cb;
        if (wal->env->ops->timer_init(wal->env, &op->timer) != ENV_OK) {
            free(op);
            return NULL;
        }
        op->next = wal->reads;
        wal->reads = op;
        read->impl = op;
    }
    return op;
}

static bool op_entries_reserve(struct wal_read_op *op, unsigned n)
{
    if (n <= op->entries_cap) {
        return true;
    }
    struct wal_location *places = realloc(op->places, n * sizeof *places);
    if (places == NULL) {
        return false;
    }
    op->places = places;
    return ARRAY_RESIZE(op->entries, op->entries_cap, n);
}

/* Choose the entries: consecutive in one segment, within the bounds. Returns false if memory is exhausted. */
static bool op_plan(struct wal_read_op *op, uint64_t first, uint64_t last, size_t bytes_max, unsigned entries_max)
{
    const struct wal *wal = op->wal;
    size_t bytes = 0;
    op->n = 0;
    for (uint64_t index = first; index <= last && op->n < entries_max; index++) {
        struct wal_location place;
        wal_index_get(&wal->index, index, &place);
        if (op->n > 0) {
            uint64_t span = place.offset + WAL_RECORD_BYTES + place.len - op->places[0].offset;
            if (place.generation != op->places[0].generation || bytes + place.len > bytes_max ||
                span > 2 * (uint64_t)bytes_max + SPAN_SLACK_BYTES) {
                break;
            }
        }
        if (op->n == op->entries_cap && !op_entries_reserve(op, op->n == 0 ? 64 : op->n * 2)) {
            return false;
        }
        op->places[op->n++] = place;
        bytes += place.len;
    }
    return true;
}

static bool op_buf_reserve(struct wal_read_op *op, size_t len)
{
    if (len <= op->buf_cap && (op->buf_cap <= BUF_KEEP_BYTES || len > BUF_KEEP_BYTES)) {
        return true;
    }
    uint8_t *buf = swappable_aligned_alloc(ENV_BLOCK, len);
    if (buf == NULL) {
        return false;
    }
    free(op->buf);
    op->buf = buf;
    op->buf_cap = len;
    return true;
}

static void op_launch(struct wal_read_op *op, uint64_t first, bool on_disk)
{
    op->in_flight = true;
    op->on_disk = on_disk;
    op->first = first;
    op->limit = UINT64_MAX;
}

enum wal_status wal_read_start(struct wal *wal, struct wal_read *read, uint64_t first, uint64_t last, size_t bytes_max,
                               unsigned entries_max)
{
    assert(first >= wal->index.first);
    assert(entries_max > 0);
    struct wal_read_op *op = op_of(wal, read);
    if (op == NULL) {
        return WAL_NO_MEMORY;
    }
    if (op->in_flight) {
        return WAL_BUSY;
    }
    read->first = first;
    if (last > wal->durable) {
        last = wal->durable;
    }
    if (first > last) {
        op_launch(op, first, false);
        wal->env->ops->timer_set(wal->env, &op->timer, wal->env->ops->now_us(wal->env));
        return WAL_OK;
    }
    if (!op_plan(op, first, last, bytes_max, entries_max)) {
        return WAL_NO_MEMORY;
    }
    const struct wal_location *end = &op->places[op->n - 1];
    uint64_t from = op->places[0].offset / ENV_BLOCK * ENV_BLOCK;
    uint64_t to = (end->offset + wal_record_size(end->len) + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;
    if (!op_buf_reserve(op, (size_t)(to - from))) {
        return WAL_NO_MEMORY;
    }
    op->skip = (size_t)(op->places[0].offset - from);
    op->len = (size_t)(to - from);
    op_launch(op, first, true);
    struct env_file *file = wal_segment_file(wal, wal_segment_of(wal, op->places[0].generation));
    if (file != NULL) {
        wal->in_flight++;
        submit_read(op, file);
    } else {
        op->req = (struct env_disk_req){.data = op, .cb = open_done_cb};
        wal_segment_submit_open(wal, op->places[0].generation, &op->req, op->name);
    }
    return WAL_OK;
}

void wal_read_trim(struct wal_read *read)
{
    struct wal_read_op *op = read->impl;
    if (op != NULL && op->buf_cap > BUF_KEEP_BYTES && !op->in_flight) {
        free(op->buf);
        op->buf = NULL;
        op->buf_cap = 0;
    }
}

void wal_read_fini(struct wal *wal, struct wal_read *read)
{
    struct wal_read_op *op = read->impl;
    if (op == NULL) {
        return;
    }
    read->impl = NULL;
    wal->env->ops->timer_fini(wal->env, &op->timer);
    op->read = NULL;
    if (!op->in_flight || !op->on_disk) {
        op_unlink(op);
        op_free(op);
    }
}

void wal_reads_fini(struct wal *wal)
{
    struct wal_read_op *next;
    for (struct wal_read_op *op = wal->reads; op != NULL; op = next) {
        next = op->next;
        if (op->read != NULL) {
            wal_read_fini(wal, op->read);
        }
    }
}

void wal_reads_clip(struct wal *wal, uint64_t from)
{
    for (struct wal_read_op *op = wal->reads; op != NULL; op = op->next) {
        if (op->limit >= from) {
            op->limit = from - 1;
        }
    }
}

bool wal_reads_use(const struct wal *wal, uint32_t generation)
{
    for (const struct wal_read_op *op = wal->reads; op != NULL; op = op->next) {
        if (op->in_flight && op->on_disk && op->places[0].generation == generation) {
            return true;
        }
    }
    return false;
}

enum wal_status wal_read_head_sync(struct wal *wal, uint64_t index, size_t bytes_max, void **data, size_t *len)
{
    struct wal_location place;
    assert(index >= wal->index.first);
    assert(index <= wal->durable);
    wal_index_get(&wal->index, index, &place);
    struct wal_segment *segment = wal_segment_of(wal, place.generation);
    struct env_file *file = wal_segment_file(wal, segment);
    if (file == NULL) {
        char name[WAL_NAME_BYTES];
        uint64_t size;
        wal_name_format(name, place.generation);
        const enum env_status status = wal->env->ops->open(wal->env, name, &file, &size);
        if (status != ENV_OK) {
            return wal_status_of(status);
        }
        wal_segment_opened(wal, segment, file);
    }
    const size_t n = min_u64(place.len, bytes_max);
    struct wal_image image = {.env = wal->env, .file = file, .size = place.offset + wal_record_size(place.len)};
    void *copy = swappable_malloc(n > 0 ? n : 1);
    struct wal_record record;
    const bool is_good =
        copy != NULL && wal_image_init_at(&image, place.offset) &&
        header_matches(wal, &place, index, wal_image_at(&image, place.offset, WAL_RECORD_BYTES), &record) &&
        wal_image_copy_body(&image, place.offset, &record, (struct iovec){copy, n});
    const enum wal_status status = copy != NULL ? wal_status_of(wal_image_finish(&image)) : WAL_NO_MEMORY;

    wal_image_fini(&image);
    if (status != WAL_OK || !is_good) {
        free(copy);
        return status != WAL_OK ? status : WAL_CORRUPT;
    }
    *data = copy;
    *len = n;
    return WAL_OK;
}

enum wal_status wal_read_sync(struct wal *wal, uint64_t index, void **data, size_t *len)
{
    return wal_read_head_sync(wal, index, SIZE_MAX, data, len);
}
