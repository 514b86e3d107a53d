/* Reads a segment's file through a window, so that the memory of a start depends on the size of neither segments nor
 * entries. A caller that moves forward reads each byte once. Owns its buffers, but not the file. Synchronous.
 *
 * A few blocks that the disk can't read appear as bytes 0xff, and so count as damaged. If there are many, or a block
 * fails that could be read before, the fault is probably transient, and the image fails. All further reads then give
 * 0xff. So a conclusion from the bytes holds only if wal_image_finish returns ENV_OK afterwards. */
#ifndef LOCKSTEP_CONSENSUS_WAL_IMAGE_H
#define LOCKSTEP_CONSENSUS_WAL_IMAGE_H

#include <sys/uio.h>

#include "consensus/env.h"
#include "consensus/wal/format.h"

#define WAL_BAD_BLOCKS_MAX 64u

/* The `len` bytes of a file from `offset` on. */
struct wal_window {
    uint8_t *bytes;
    uint64_t offset;
    size_t len, cap;
};

/* The file appears zero-filled up to the end of a block. An image whose `window` holds all of it needs no `file`. */
struct wal_image {
    /* public */
    struct env *env;
    struct env_file *file;
    uint64_t size;
    uint32_t generation, salt;
    uint32_t *sums; /* unless NULL, gets the checksum of each sector (sectors.h) as it was first read */
    struct wal_window window;
    /* private */
    struct wal_window table;          /* for the table at the end of the file, which is read in step with the records */
    enum env_status status;           /* the first error */
    uint64_t read_end;                /* `window` has been over all bytes before this offset */
    uint32_t bad[WAL_BAD_BLOCKS_MAX]; /* the numbers of the unreadable blocks */
    size_t n_bad, bad_max;
};

static inline size_t wal_round_block(uint64_t n)
{
    return (size_t)((n + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK);
}

/* Returns the size of the window for a file of `size` bytes: whole blocks, at most 1 MiB. */
size_t wal_window_bytes(uint64_t size);
/* Allocate the windows of an image whose other public fields are set. If memory is exhausted, the image has
 * failed, and this returns false. */
bool wal_image_init(struct wal_image *image);
/* Instead of wal_image_init, for an image that is read from `at` on. It has no table, and an unreadable block fails it.
 */
bool wal_image_init_at(struct wal_image *image, uint64_t at);
/* Instead of wal_image_init: read all from `from` on, a multiple of ENV_BLOCK, into a window that never moves. */
enum env_status wal_image_load(struct wal_image *image, uint64_t from);
/* Read the rest of the file, and return the first error. */
enum env_status wal_image_finish(struct wal_image *image) __attribute__((warn_unused_result));
void wal_image_fini(struct wal_image *image);

/* Read whole blocks into the caller's buffer, and return the first error. Without wal_image_init, an unreadable block
 * is an error. */
enum env_status wal_image_read(struct wal_image *image, uint64_t offset, uint8_t *buf, size_t len);
/* Move the window so that it begins with the block of `at`. */
void wal_image_move(struct wal_image *image, uint64_t at);

static inline bool wal_window_holds(const struct wal_window *window, uint64_t at, size_t len)
{
    return at >= window->offset && at + len <= window->offset + window->len;
}

/* Returns the `len` bytes at `at`: at most ENV_BLOCK, unless the window holds them. They are valid until it moves. */
static inline const uint8_t *wal_image_at(struct wal_image *image, uint64_t at, size_t len)
{
    if (!wal_window_holds(&image->window, at, len)) {
        wal_image_move(image, at);
    }
    return image->window.bytes + (at - image->window.offset);
}

/* Returns the sector of the table that begins at `at`, valid until the next call. Does not move `window`. */
const uint8_t *wal_image_table_at(struct wal_image *image, uint64_t at);
enum wal_header_state wal_image_header(struct wal_image *image, struct wal_header *header);
/* True if the payload of the record at `at` is intact. The record must end within the file. `head` gets as much of the
 * payload as it can hold. */
bool wal_image_copy_body(struct wal_image *image, uint64_t at, const struct wal_record *record, struct iovec head);

static inline bool wal_image_body_ok(struct wal_image *image, uint64_t at, const struct wal_record *record)
{
    return wal_image_copy_body(image, at, record, (struct iovec){0});
}

#endif
