#include "consensus/wal/sectors.h"

#include <string.h>

#include <xxhash.h>

#include "consensus/little_endian.h"

/* Each sector of the table has this many checksums, and then one of its own. */
#define ROW_SUMS 126u
#define ROW_CHECK (ROW_SUMS * 4u)
/* The field `prev` of a record ends here. */
#define LINK_END 16u
#define LANES 8u
#define HIGH_FACTOR 0x7feb352du

static const uint8_t zeros[WAL_SECTOR];

uint64_t wal_capacity(uint64_t size)
{
    const uint64_t rows = (size / WAL_SECTOR + ROW_SUMS - 1) / ROW_SUMS;
    const uint64_t blocks = size / ENV_BLOCK, table_blocks = (rows * WAL_SECTOR + ENV_BLOCK - 1) / ENV_BLOCK;

    return blocks > table_blocks ? (blocks - table_blocks) * ENV_BLOCK : 0;
}

/* A Fletcher checksum in eight lanes of 32 bits. Every byte of the log passes here, and a hash would take five times
 * the instructions. The shifts keep changes of high bits in two lanes from cancelling out. */
static inline __attribute__((always_inline)) void sum_sectors(uint32_t *sums, const uint8_t *bytes, size_t n)
{
    typedef uint32_t lanes __attribute__((vector_size(4 * LANES)));
    const lanes odd = {0x9e3779b1, 0x85ebca77, 0xc2b2ae3d, 0x27d4eb2f, 0x165667b1, 0xd3a2646d, 0xfd7046c5, 0xb55a4f09};

    for (size_t i = 0; i < n; i++) {
        lanes words, low = {0}, high = {0};
#pragma GCC unroll 16
        for (size_t at = 0; at < WAL_SECTOR; at += sizeof words) {
            memcpy(&words, bytes + i * WAL_SECTOR + at, sizeof words);
            low += words;
            high += low;
        }
        low = ((low ^ low >> 16) + (high ^ high >> 16) * HIGH_FACTOR) * odd;
        uint32_t sum = 0;
        for (unsigned lane = 0; lane < LANES; lane++) {
            sum += low[lane];
        }
        sums[i] = sum;
    }
}

#ifdef __x86_64__
__attribute__((target("avx2"))) static void sum_sectors_wide(uint32_t *sums, const uint8_t *bytes, size_t n)
{
    sum_sectors(sums, bytes, n);
}
#endif

void wal_sectors_sum(uint32_t *sums, const uint8_t *bytes, size_t len)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2")) {
        sum_sectors_wide(sums, bytes, len / WAL_SECTOR);
        return;
    }
#endif
    sum_sectors(sums, bytes, len / WAL_SECTOR);
}

static uint32_t sum_of(const uint8_t *sector)
{
    uint32_t sum;

    wal_sectors_sum(&sum, sector, WAL_SECTOR);
    return sum;
}

/* The seed ties a row to its log, its position, and this use of the file. */
static uint64_t row_check(const uint8_t *row, const struct wal_image *segment, uint64_t number)
{
    return XXH3_64bits_withSeed(row, ROW_CHECK, ((uint64_t)segment->generation << 32 | number) ^ segment->salt);
}

/* Returns the row with the checksum of a sector. */
static const uint8_t *row_of(struct wal_image *segment, uint64_t sector)
{
    return wal_image_table_at(segment, wal_capacity(segment->size) + sector / ROW_SUMS * WAL_SECTOR);
}

static bool row_is_intact(const uint8_t *row, const struct wal_image *segment, uint64_t sector)
{
    return le_get64(row + ROW_CHECK) == row_check(row, segment, sector / ROW_SUMS);
}

static size_t table_offset_of(uint64_t sector)
{
    return (size_t)(sector / ROW_SUMS * WAL_SECTOR + sector % ROW_SUMS * 4);
}

void wal_table_encode(uint8_t *table, const struct wal_image *segment, const uint32_t *sums)
{
    const uint64_t capacity = wal_capacity(segment->size), n = capacity / WAL_SECTOR;

    memset(table, 0, (size_t)(segment->size - capacity));
    for (uint64_t i = 0; i < n; i++) {
        le_put32(table + table_offset_of(i), sums[i]);
    }
    for (uint64_t number = 0; number * ROW_SUMS < n; number++) {
        uint8_t *row = table + number * WAL_SECTOR;
        le_put64(row + ROW_CHECK, row_check(row, segment, number));
    }
}

bool wal_table_decode(struct wal_image *segment, uint32_t *sums)
{
    const uint64_t n = wal_capacity(segment->size) / WAL_SECTOR;

    for (uint64_t first = 0; first < n; first += ROW_SUMS) {
        const uint8_t *row = row_of(segment, first);
        if (!row_is_intact(row, segment, first)) {
            return false;
        }
        for (uint64_t i = 0; i < ROW_SUMS && first + i < n; i++) {
            sums[first + i] = le_get32(row + i * 4);
        }
    }
    return true;
}

bool wal_image_is_unwritten(struct wal_image *image, uint64_t at)
{
    const uint64_t sector = at / WAL_SECTOR;
    const size_t len = WAL_SECTOR - at % WAL_SECTOR;

    if (at >= wal_capacity(image->size) || memcmp(wal_image_at(image, at, len), zeros, len) == 0) {
        return true;
    }
    if (len < WAL_SECTOR) {
        return false; /* the write that has ended in the middle of a sector has filled it with zeros */
    }
    const uint32_t sum = sum_of(wal_image_at(image, at, len));
    const uint8_t *row = row_of(image, sector);
    return le_get32(row + sector % ROW_SUMS * 4) == sum && row_is_intact(row, image, sector);
}

bool wal_image_is_torn(struct wal_image *image, uint64_t at)
{
    struct wal_record record;
    uint64_t end = at + WAL_RECORD_BYTES;

    if (end <= wal_capacity(image->size) && wal_record_decode(wal_image_at(image, at, WAL_RECORD_BYTES), &record) &&
        record.salt == image->salt && record.generation == image->generation) {
        end = at + wal_record_size(record.len);
        if (end > wal_capacity(image->size)) {
            return false; /* the file was truncated */
        }
    }
    for (; at < end; at = (at / WAL_SECTOR + 1) * WAL_SECTOR) {
        if (wal_image_is_unwritten(image, at)) {
            return true;
        }
    }
    return false;
}

bool wal_image_is_non_record(struct wal_image *image, uint64_t at, uint64_t check)
{
    struct wal_record record;

    /* The link to the record before has to lie in the same sector. */
    if (at % WAL_SECTOR == 0 || at % WAL_SECTOR + LINK_END > WAL_SECTOR || at + WAL_RECORD_BYTES > image->size) {
        return false;
    }
    (void)wal_record_decode(wal_image_at(image, at, WAL_RECORD_BYTES), &record);
    return record.prev != check && record.salt != image->salt && record.generation != image->generation;
}
