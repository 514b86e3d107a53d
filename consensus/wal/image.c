#include "consensus/wal/image.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the CPU's widest vectors */
#endif

#include "base/number.h"
#include "base/swappable.h"
#include "consensus/plant.h"
#include "consensus/wal/sectors.h"

#define READ_TRIES 3u
/* Also the limit of one read. A direct read pins its buffer, so the system can't write that much of a swapped one out.
 */
#define WINDOW_BYTES_MAX ((size_t)1024 * 1024)
/* So many bytes hold any ENV_BLOCK bytes that begin in the first block. */
#define WINDOW_BYTES_MIN ((size_t)2 * ENV_BLOCK)

/* A small file gets several windows too, so that it takes the same paths as a large one. */
size_t wal_window_bytes(uint64_t size)
{
    return min_u64(max_u64(wal_round_block(size / 4), WINDOW_BYTES_MIN), WINDOW_BYTES_MAX);
}

/* Returns the bytes of the whole blocks from `from` to the end of the file, but at least one block. */
static size_t rest_from(const struct wal_image *image, uint64_t from)
{
    return wal_round_block(image->size > from ? image->size - from : 1);
}

bool wal_image_init(struct wal_image *image)
{
    const size_t cap = wal_window_bytes(image->size), table_cap = wal_round_block(cap / 4);

    image->window = (struct wal_window){.bytes = aligned_alloc(ENV_BLOCK, cap), .cap = cap};
    image->table = (struct wal_window){.bytes = aligned_alloc(ENV_BLOCK, table_cap), .cap = table_cap};
    image->bad_max = min_u64(rest_from(image, 0) / ENV_BLOCK / 2, WAL_BAD_BLOCKS_MAX);
    image->status = image->window.bytes != NULL && image->table.bytes != NULL ? ENV_OK : ENV_NO_MEMORY;
    return image->status == ENV_OK;
}

bool wal_image_init_at(struct wal_image *image, uint64_t at)
{
    image->read_end = at / ENV_BLOCK * ENV_BLOCK;
    const size_t cap = min_u64(rest_from(image, image->read_end), WINDOW_BYTES_MAX);

    image->window = (struct wal_window){.bytes = aligned_alloc(ENV_BLOCK, cap), .cap = cap};
    image->status = image->window.bytes != NULL ? ENV_OK : ENV_NO_MEMORY;
    return image->status == ENV_OK;
}

enum env_status wal_image_load(struct wal_image *image, uint64_t from)
{
    const size_t len = rest_from(image, from);

    image->window = (struct wal_window){swappable_aligned_alloc(ENV_BLOCK, len), from, len, len};
    image->bad_max = min_u64(len / ENV_BLOCK / 2, WAL_BAD_BLOCKS_MAX);
    return image->window.bytes != NULL ? wal_image_read(image, from, image->window.bytes, len) : ENV_NO_MEMORY;
}

void wal_image_fini(struct wal_image *image)
{
    free(image->window.bytes);
    free(image->table.bytes);
    image->window = image->table = (struct wal_window){0};
}

static enum env_status read_block(struct wal_image *image, uint64_t offset, uint8_t *block)
{
    enum env_status status = ENV_IO;
    bool is_bad = false;

    for (size_t i = 0; i < image->n_bad; i++) {
        is_bad = is_bad || image->bad[i] == offset / ENV_BLOCK;
    }
    for (unsigned i = 0; i < READ_TRIES && status == ENV_IO && !is_bad; i++) {
        status = image->env->ops->read_sync(image->env, image->file, offset, block, ENV_BLOCK);
    }
    if (!is_bad) {
        if (status != ENV_IO || offset < image->read_end || image->n_bad == image->bad_max) {
            return status;
        }
        image->bad[image->n_bad++] = (uint32_t)(offset / ENV_BLOCK);
    }
    memset(block, 0xff, ENV_BLOCK);
    return ENV_OK;
}

enum env_status wal_image_read(struct wal_image *image, uint64_t offset, uint8_t *buf, size_t len)
{
    for (size_t at = 0; at < len && image->status == ENV_OK; at += WINDOW_BYTES_MAX) {
        const size_t end = min_u64(at + WINDOW_BYTES_MAX, len);
        image->status = image->env->ops->read_sync(image->env, image->file, offset + at, buf + at, end - at);
        if (image->status == ENV_IO) {
            image->status = ENV_OK;
            for (size_t block = at; block < end && image->status == ENV_OK; block += ENV_BLOCK) {
                image->status = read_block(image, offset + block, buf + block);
            }
        }
    }
    if (image->status != ENV_OK) {
        memset(buf, 0xff, len);
    }
    return image->status;
}

/* Make a window begin at `offset`. The blocks that it holds already are kept, since a second read might differ. */
static void slide(struct wal_image *image, struct wal_window *window, uint64_t offset)
{
    const size_t kept = offset >= window->offset ? saturating_sub(window->offset + window->len, offset) : 0;

    assert(offset < rest_from(image, 0));
    memmove(window->bytes, window->bytes + window->len - kept, kept);
    window->offset = offset;
    window->len = min_u64(window->cap, rest_from(image, offset));
    (void)wal_image_read(image, offset + kept, window->bytes + kept, window->len - kept);
}

void wal_image_move(struct wal_image *image, uint64_t at)
{
    struct wal_window *window = &image->window;
    const uint64_t offset = at / ENV_BLOCK * ENV_BLOCK;

    assert(image->file != NULL);
    do { /* no block is skipped, so that each gets its sums */
        slide(image, window, min_u64(offset, image->read_end));
        const size_t fresh = saturating_sub(window->offset + window->len, image->read_end);
        if (image->sums != NULL) {
            wal_sectors_sum(image->sums + image->read_end / WAL_SECTOR, window->bytes + window->len - fresh, fresh);
        }
        image->read_end += fresh;
    } while (window->offset < offset);
}

enum env_status wal_image_finish(struct wal_image *image)
{
    while (image->status == ENV_OK && image->read_end < rest_from(image, 0)) {
        wal_image_move(image, image->read_end);
    }
    /* If the whole disk has failed near the end of the file, only a few blocks seem bad. So one of the others has to be
     * readable still. */
    for (size_t i = 0; image->status == ENV_OK && image->n_bad > 0 && i <= image->n_bad; i++) {
        image->table.len = 0;
        image->status = read_block(image, i * ENV_BLOCK, image->table.bytes);
    }
    return image->status;
}

const uint8_t *wal_image_table_at(struct wal_image *image, uint64_t at)
{
    struct wal_window *window = wal_window_holds(&image->window, at, WAL_SECTOR) ? &image->window : &image->table;

    if (!wal_window_holds(window, at, WAL_SECTOR)) {
        slide(image, window, at / ENV_BLOCK * ENV_BLOCK);
    }
    return window->bytes + (at - window->offset);
}

enum wal_header_state wal_image_header(struct wal_image *image, struct wal_header *header)
{
    return wal_header_decode(wal_image_at(image, 0, WAL_HEADER_BYTES), header);
}

/* Copies the part of a chunk of the payload that belongs to `head`. The chunk begins at `offset` in the payload. */
static void copy_chunk(struct iovec head, uint64_t offset, const uint8_t *chunk, size_t len)
{
    if (offset < head.iov_len) {
        memcpy((uint8_t *)head.iov_base + offset, chunk, min_u64(len, head.iov_len - offset));
    }
}

bool wal_image_copy_body(struct wal_image *image, uint64_t at, const struct wal_record *record, struct iovec head)
{
    const struct wal_window *window = &image->window;
    const uint64_t begin = at + WAL_RECORD_BYTES, end = begin + record->len;

    assert(end <= image->size);
    if (wal_window_holds(window, begin, record->len)) {
        const uint8_t *body = wal_image_at(image, begin, record->len);
        copy_chunk(head, 0, body, record->len);
        return wal_record_body_ok(record, body);
    }
    XXH3_state_t *hash = XXH3_createState();
    if (hash == NULL) {
        image->status = ENV_NO_MEMORY;
        return false;
    }
    XXH3_64bits_reset(hash);
    for (at = begin; at < end; at = window->offset + window->len) {
        const uint8_t *chunk = wal_image_at(image, at, 1);
        const size_t len = min_u64(end, window->offset + window->len) - at;
        copy_chunk(head, at - begin, chunk, len);
        XXH3_64bits_update(hash, chunk, len);
    }
    const bool is_ok = record->body == XXH3_64bits_digest(hash) || PLANT(PLANT_SKIP_CHECKSUM);
    XXH3_freeState(hash);
    return is_ok;
}
