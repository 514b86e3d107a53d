#include "store/keyslot.h"

#include <string.h>

#define POLYNOMIAL 0x1021u
/* The CRC takes this many bytes per step (Kounavis and Berry: slicing), since a shard needs the slot of every key. */
#define SLICES 8u

/* The entry tables[n][byte] is the CRC of that byte followed by n zeros. The tables are constant once built. */
static uint16_t tables[SLICES][256];

__attribute__((constructor)) static void tables_build(void)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        unsigned crc = byte << 8;
        for (unsigned n = 0; n < SLICES; n++) {
            for (unsigned bit = 0; bit < 8; bit++) {
                crc = (crc << 1 ^ ((crc & 0x8000) != 0 ? POLYNOMIAL : 0)) & 0xffff;
            }
            tables[n][byte] = (uint16_t)crc;
        }
    }
}

static inline uint16_t crc_of(const void *data, size_t len)
{
    const uint8_t *at = data;
    unsigned crc = 0;
    for (; len >= SLICES; at += SLICES, len -= SLICES) {
        crc = (unsigned)(tables[7][at[0] ^ crc >> 8] ^ tables[6][at[1] ^ (crc & 0xff)] ^ tables[5][at[2]] ^
                         tables[4][at[3]] ^ tables[3][at[4]] ^ tables[2][at[5]] ^ tables[1][at[6]] ^ tables[0][at[7]]);
    }
    for (; len > 0; at++, len--) {
        crc = (crc << 8 & 0xffff) ^ tables[0][*at ^ crc >> 8];
    }
    return (uint16_t)crc;
}

uint16_t crc16(const void *data, size_t len)
{
    return crc_of(data, len);
}

/* Returns the hash tag and sets `len` to its length, or returns the whole key. */
static inline const char *hashed_part(const char *key, size_t *len)
{
    const char *open = *len > 0 ? memchr(key, '{', *len) : NULL;
    if (open != NULL) {
        size_t rest = *len - (size_t)(open - key) - 1;
        const char *close = rest > 0 ? memchr(open + 1, '}', rest) : NULL;
        if (close != NULL && close != open + 1) {
            *len = (size_t)(close - open) - 1;
            return open + 1;
        }
    }
    return key;
}

unsigned key_slot(const void *key, size_t len)
{
    const char *part = hashed_part(key, &len);
    return crc_of(part, len) % KEY_SLOTS;
}

bool key_has_tag(const void *key, size_t len)
{
    return hashed_part(key, &len) != key;
}
