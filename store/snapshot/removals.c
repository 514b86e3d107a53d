#include "store/snapshot/removals.h"

#include "store/snapshot/format.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define CHECK_AT 12u

/* The digest of the dataset does not cover removals, so each record has a checksum. */
static uint32_t check_of(const uint8_t *record, size_t len)
{
    uint8_t copy[SNAPSHOT_REMOVALS_MAX];
    memcpy(copy, record, len);
    entry_store32(copy + CHECK_AT, 0);
    return (uint32_t)XXH3_64bits(copy, len);
}

uint8_t *snapshot_removals_encode(uint8_t *to, const struct removals *removals, unsigned bucket)
{
    const uint64_t *from = removals->buckets[bucket].removals;
    uint64_t n = 0;
    while (n < REMOVALS_PER_BUCKET && from[n] != 0) {
        n++;
    }
    entry_store64(to, removals->since << 16 | n << 8 | SNAPSHOT_REMOVALS);
    entry_store32(to + 8, bucket);
    memcpy(to + SNAPSHOT_RECORD_HEADER_BYTES, from, n * sizeof *from);
    const size_t len = snapshot_removals_bytes(to);
    entry_store32(to + CHECK_AT, check_of(to, len));
    return to + len;
}

size_t snapshot_removals_bytes(const uint8_t *from)
{
    const unsigned n = from[1];
    return n <= REMOVALS_PER_BUCKET ? SNAPSHOT_RECORD_HEADER_BYTES + n * sizeof(uint64_t) : 0;
}

const char *snapshot_removals_decode(const uint8_t *from, struct removals *removals, uint64_t revision)
{
    const uint64_t since = entry_load64(from) >> 16;
    const uint32_t bucket = entry_load32(from + 8);
    if (entry_load32(from + CHECK_AT) != check_of(from, snapshot_removals_bytes(from))) {
        return "the checksum of removals is wrong";
    }
    if (since > revision || bucket >= REMOVALS_BUCKETS) {
        return "removals are out of range";
    }
    if (removals->buckets == NULL) {
        removals_begin(removals, since);
    }
    uint64_t *to = removals->buckets[bucket].removals;
    if (removals->since != since || to[0] != 0) {
        return "removals don't belong together";
    }
    uint64_t later = (revision + 1) << REMOVAL_TAG_BITS;
    for (unsigned i = 0; i < from[1]; i++) {
        to[i] = entry_load64(from + SNAPSHOT_RECORD_HEADER_BYTES + i * sizeof *to);
        if (to[i] >> REMOVAL_TAG_BITS == 0 || to[i] >= later) {
            return "removals are not in order";
        }
        later = to[i];
    }
    return NULL;
}
