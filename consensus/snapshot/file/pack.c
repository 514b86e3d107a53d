#include "consensus/snapshot/file/pack.h"

#include <string.h>

#include <lz4frame.h>
#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the CPU's widest vectors */
#endif

static const LZ4F_preferences_t lz4_preferences = {
    .frameInfo = {.blockSizeID = LZ4F_max256KB, .blockMode = LZ4F_blockIndependent},
};

void snapshot_packer_init(struct snapshot_packer *packer, const uint8_t *file_id, size_t header_len,
                          uint64_t header_check)
{
    *packer = (struct snapshot_packer){.next = {.offset = header_len, .check = header_check}};
    memcpy(packer->trailer.file_id, file_id, sizeof packer->trailer.file_id);
}

size_t snapshot_pack_bytes_max(void)
{
    LZ4F_preferences_t preferences = lz4_preferences;
    preferences.frameInfo.contentSize = SNAPSHOT_BLOCK_BYTES;
    size_t block = snapshot_block_bytes(LZ4F_compressFrameBound(SNAPSHOT_BLOCK_BYTES, &preferences));
    return 2 * (size_t)ENV_BLOCK + block + SNAPSHOT_TRAILER_BYTES;
}

static size_t pack_block(struct snapshot_packer *packer, uint8_t *to, const uint8_t *payload, size_t len)
{
    uint8_t *stored = to + SNAPSHOT_BLOCK_HEADER_BYTES;
    LZ4F_preferences_t preferences = lz4_preferences;
    preferences.frameInfo.contentSize = len;
    size_t n = LZ4F_compressFrame(stored, LZ4F_compressFrameBound(len, &preferences), payload, len, &preferences);
    struct snapshot_block block = {
        .coding = SNAPSHOT_LZ4,
        .number = packer->next.number,
        .payload_len = (uint32_t)len,
        .payload_offset = packer->next.payload,
    };
    if (LZ4F_isError(n) || n >= len) {
        block.coding = SNAPSHOT_RAW;
        memcpy(stored, payload, len);
        n = len;
    }
    block.stored_len = (uint32_t)n;
    block.body = XXH3_64bits(stored, n);
    snapshot_block_encode(to, &block, packer->next.check);
    size_t bytes = snapshot_block_bytes(n);
    memset(stored + n, 0, bytes - SNAPSHOT_BLOCK_HEADER_BYTES - n);
    snapshot_position_advance(&packer->next, &block);
    return bytes;
}

static size_t pack_trailer(struct snapshot_packer *packer, uint8_t *out, size_t len)
{
    size_t at = (len + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;
    struct snapshot_trailer *trailer = &packer->trailer;
    memset(out + len, 0, at - len);
    trailer->end.blocks = packer->next.number;
    trailer->end.payload_bytes = packer->next.payload;
    trailer->end.file_bytes = snapshot_trailer_offset(packer->next.offset) + SNAPSHOT_TRAILER_BYTES;
    trailer->check = packer->next.check;
    snapshot_trailer_encode(out + at, trailer);
    return at + SNAPSHOT_TRAILER_BYTES;
}

size_t snapshot_pack(struct snapshot_packer *packer, const struct snapshot_payload *payload, uint8_t *out,
                     uint64_t *offset)
{
    size_t len = packer->carry_len;
    size_t whole;

    *offset = packer->next.offset - len;
    memcpy(out, packer->carry, len);
    if (payload->len > 0) {
        len += pack_block(packer, out + len, payload->data, payload->len);
    }
    if (payload->last) {
        len = pack_trailer(packer, out, len);
    }
    whole = len / ENV_BLOCK * ENV_BLOCK;
    packer->carry_len = len - whole;
    memcpy(packer->carry, out + whole, packer->carry_len);
    return whole;
}
