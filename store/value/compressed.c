#include "store/value/compressed.h"

#include <assert.h>
#include <lz4.h>
#include <string.h>

#define HEAD_BYTES sizeof(uint32_t)
/* A string must shrink by 1/GAIN_PART to be worth decompressing on each read. */
#define GAIN_PART 8u

/* From the LZ4 Block Format Description. */
#define MATCH_MIN 4u
#define NIBBLE_MAX 15u
#define LAST_LITERALS_MIN 5u
#define LAST_MATCH_DISTANCE_MIN 12u

static bool is_in_bounds(size_t plain_len)
{
    return plain_len >= COMPRESSED_PLAIN_MIN && plain_len <= COMPRESSED_PLAIN_MAX;
}

size_t compressed_write(uint8_t *to, struct iovec plain)
{
    const uint32_t len = (uint32_t)plain.iov_len;

    if (!is_in_bounds(plain.iov_len) || memcmp(plain.iov_base, "HYLL", 4) == 0) {
        return 0;
    }
    memcpy(to, &len, HEAD_BYTES);
    const int room = (int)(len - len / GAIN_PART - HEAD_BYTES);
    const size_t bytes =
        HEAD_BYTES + (size_t)LZ4_compress_default(plain.iov_base, (char *)to + HEAD_BYTES, (int)len, room);
    return compressed_is_valid((struct iovec){to, bytes}) ? bytes : 0;
}

size_t compressed_plain_len(struct iovec bytes)
{
    uint32_t len;

    memcpy(&len, bytes.iov_base, HEAD_BYTES);
    return len;
}

static inline size_t take_length(const uint8_t **at, const uint8_t *end, size_t nibble)
{
    size_t len = nibble;

    for (bool continues = nibble == NIBBLE_MAX; continues && *at < end; ++*at) {
        len += **at;
        continues = **at == UINT8_MAX;
    }
    return len;
}

/* Validates without liblz4, since which faulty blocks the library accepts depends on its version. */
bool compressed_is_valid(struct iovec bytes)
{
    if (bytes.iov_len < HEAD_BYTES) {
        return false;
    }
    const size_t plain_len = compressed_plain_len(bytes);
    const uint8_t *at = (const uint8_t *)bytes.iov_base + HEAD_BYTES, *end = at + (bytes.iov_len - HEAD_BYTES);

    if (!is_in_bounds(plain_len) || bytes.iov_len >= plain_len) {
        return false;
    }
    for (size_t made = 0; at < end;) {
        const unsigned token = *at++;
        const size_t literals = take_length(&at, end, token >> 4), left = (size_t)(end - at);
        uint16_t offset;
        made += literals;
        if (literals + sizeof offset > left) {
            return literals == left && literals >= LAST_LITERALS_MIN && made == plain_len;
        }
        memcpy(&offset, at + literals, sizeof offset);
        at += literals + sizeof offset;
        if (offset == 0 || offset > made || made + LAST_MATCH_DISTANCE_MIN > plain_len) {
            return false;
        }
        made += MATCH_MIN + take_length(&at, end, token & NIBBLE_MAX);
    }
    return false;
}

void compressed_expand(void *to, struct iovec bytes)
{
    const int len = (int)compressed_plain_len(bytes);
    const int made =
        LZ4_decompress_safe((const char *)bytes.iov_base + HEAD_BYTES, to, (int)(bytes.iov_len - HEAD_BYTES), len);

    assert(made == len);
}
