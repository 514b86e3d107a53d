#include "consensus/wal/sectors.h"

#include <string.h>

#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the processor's widest vectors */
#endif

#include "consensus/env.h"
#include "consensus/little_endian.h"
#include "consensus/wal/format.h"

/* Each sector of the table has so many checksums, and then one of its own. */
#define ROW_SUMS 126u
#define ROW_CHECK (ROW_SUMS * 4u)

static const uint8_t zeros[WAL_SECTOR];

uint64_t wal_capacity(uint64_t size)
{
    const uint64_t rows = (size / WAL_SECTOR + ROW_SUMS - 1) / ROW_SUMS;
    const uint64_t blocks = size / ENV_BLOCK, table_blocks = (rows * WAL_SECTOR + ENV_BLOCK - 1) / ENV_BLOCK;

    return blocks > table_blocks ? (blocks - table_blocks) * ENV_BLOCK : 0;
}

static uint32_t sum_of(const uint8_t *sector)
{
    const bool is_empty = le_get64(sector) == 0 && memcmp(sector, zeros, WAL_SECTOR) == 0;

    return is_empty ? 0 : (uint32_t)XXH3_64bits(sector, WAL_SECTOR) | 1u;
}

void wal_sectors_sum(uint32_t *sums, const uint8_t *bytes, size_t len)
{
    for (size_t i = 0; i < len / WAL_SECTOR; i++) {
        sums[i] = sum_of(bytes + i * WAL_SECTOR);
    }
}

/* The seed ties a row to its log, its place, and this use of the file. */
static uint64_t row_check(const uint8_t *row, const struct wal_image *segment, uint64_t number)
{
    return XXH3_64bits_withSeed(row, ROW_CHECK, ((uint64_t)segment->generation << 32 | number) ^ segment->salt);
}

static bool row_is_intact(const uint8_t *table, const struct wal_image *segment, uint64_t number)
{
    const uint8_t *row = table + number * WAL_SECTOR;

    return le_get64(row + ROW_CHECK) == row_check(row, segment, number);
}

static size_t place_of(uint64_t sector)
{
    return (size_t)(sector / ROW_SUMS * WAL_SECTOR + sector % ROW_SUMS * 4);
}

void wal_table_encode(uint8_t *table, const struct wal_image *segment, const uint32_t *sums)
{
    const uint64_t capacity = wal_capacity(segment->size), n = capacity / WAL_SECTOR;

    memset(table, 0, (size_t)(segment->size - capacity));
    for (uint64_t i = 0; i < n; i++) {
        le_put32(table + place_of(i), sums[i]);
    }
    for (uint64_t number = 0; number * ROW_SUMS < n; number++) {
        uint8_t *row = table + number * WAL_SECTOR;
        le_put64(row + ROW_CHECK, row_check(row, segment, number));
    }
}

bool wal_table_decode(const uint8_t *table, const struct wal_image *segment, uint32_t *sums)
{
    for (uint64_t i = 0; i < wal_capacity(segment->size) / WAL_SECTOR; i++) {
        if (i % ROW_SUMS == 0 && !row_is_intact(table, segment, i / ROW_SUMS)) {
            return false;
        }
        sums[i] = le_get32(table + place_of(i));
    }
    return true;
}

bool wal_image_is_unwritten(const struct wal_image *image, uint64_t at)
{
    const uint64_t capacity = wal_capacity(image->size), sector = at / WAL_SECTOR;
    const uint8_t *table = image->bytes + capacity;

    if (at >= capacity || memcmp(image->bytes + at, zeros, WAL_SECTOR - at % WAL_SECTOR) == 0) {
        return true;
    }
    /* The write that has ended in the middle of a sector has filled it with zeros. */
    return at % WAL_SECTOR == 0 && le_get32(table + place_of(sector)) == sum_of(image->bytes + at) &&
           row_is_intact(table, image, sector / ROW_SUMS);
}

bool wal_image_is_torn(const struct wal_image *image, uint64_t at)
{
    struct wal_record record;
    uint64_t end = at + WAL_RECORD_BYTES;

    if (end <= wal_capacity(image->size) && wal_record_decode(image->bytes + at, &record) &&
        record.salt == image->salt && record.generation == image->generation) {
        end = at + wal_record_size(record.len);
        if (end > wal_capacity(image->size)) {
            return false; /* the file was cut */
        }
    }
    for (; at < end; at = (at / WAL_SECTOR + 1) * WAL_SECTOR) {
        if (wal_image_is_unwritten(image, at)) {
            return true;
        }
    }
    return false;
}

uint64_t wal_image_written_end(const struct wal_image *image, uint64_t at)
{
    uint64_t end = wal_capacity(image->size);

    while (end > at && wal_image_is_unwritten(image, end - WAL_SECTOR > at ? end - WAL_SECTOR : at)) {
        end -= WAL_SECTOR;
    }
    return end > at ? end : at;
}
