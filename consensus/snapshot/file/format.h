/* Bytes of snapshot files: header, block headers, trailer and names. Pure functions over memory; knows nothing of
 * files. Format: docs/internals/FORMATS.md, section Snapshot file. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_FORMAT_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_FORMAT_H

#include "consensus/snapshot/file/snapshot.h"

#define SNAPSHOT_VERSION_MAX 1u
#define SNAPSHOT_BLOCK_HEADER_BYTES 48u
#define SNAPSHOT_TRAILER_BYTES ENV_BLOCK

/* How a block's payload is stored. */
enum snapshot_coding { SNAPSHOT_RAW = 0, SNAPSHOT_LZ4 = 1 };

struct snapshot_block {
    enum snapshot_coding coding;
    uint64_t number;
    uint32_t stored_len;
    uint32_t payload_len;
    uint64_t payload_offset; /* the offset of the block's first byte in the whole payload */
    uint64_t body;           /* checksum of the stored bytes */
    uint64_t check;          /* checksum of the block's header and the previous `check` */
};

struct snapshot_trailer {
    struct snapshot_end end;
    uint64_t check; /* the checksum of the last block, or of the header if there are no blocks */
    uint8_t file_id[16];
};

/* Bytes of the header with a configuration of this length: a multiple of ENV_BLOCK. */
size_t snapshot_header_bytes(size_t configuration_len);
/* Write a header of snapshot_header_bytes, and return its `check`. */
uint64_t snapshot_header_encode(uint8_t *to, const struct snapshot_meta *meta);
/* Returns the header length that the first ENV_BLOCK bytes claim, or 0 if they are no header. Checks no checksum. */
size_t snapshot_header_claim(const uint8_t *from);
/* Verify and decode; `meta` borrows from the bytes. */
enum snapshot_status snapshot_header_decode(const uint8_t *from, size_t len, struct snapshot_meta *meta,
                                            uint64_t *check);

/* Bytes of a block in the file. */
size_t snapshot_block_bytes(size_t stored_len);
/* Write the header, and fill in `check`, which depends on that of the block before. */
void snapshot_block_encode(uint8_t *to, struct snapshot_block *block, uint64_t check_before);
/* Decode the header of the block at this position. Returns false if it is another block, or damaged. */
bool snapshot_block_decode(const uint8_t *from, const struct snapshot_position *at, struct snapshot_block *block);
/* True if the stored bytes are intact, and the padding is zero. */
bool snapshot_block_body_ok(const uint8_t *at, const struct snapshot_block *block);
/* Move `at` to the position after this block. */
void snapshot_position_advance(struct snapshot_position *at, const struct snapshot_block *block);
/* Where the trailer is if the blocks end at `offset`. */
uint64_t snapshot_trailer_offset(uint64_t offset);

void snapshot_trailer_encode(uint8_t *to, const struct snapshot_trailer *trailer);
bool snapshot_trailer_decode(const uint8_t *from, struct snapshot_trailer *trailer);
/* True if the trailer matches the header and the blocks. */
bool snapshot_trailer_fits(const struct snapshot_trailer *trailer, const struct snapshot_meta *meta,
                           const struct snapshot_position *at);

bool snapshot_all_zero(const uint8_t *from, size_t len);

#endif
