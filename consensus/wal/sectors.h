/* Checksums of a segment's sectors, and which of them were written. Format: docs/internals/FORMATS.md, section WAL.
 *
 * A power cut leaves each sector of a write wholly old or wholly new. So a bad record of which no sector is old was
 * written in full, and damaged later. In a new segment, old sectors are zeros. A reused segment has the bytes of its
 * last use, so it gets a table with their checksums, in its last blocks.
 *
 * The WAL keeps the checksums of each segment in memory, and the scrubber compares the file with them. */
#ifndef LOCKSTEP_CONSENSUS_WAL_SECTORS_H
#define LOCKSTEP_CONSENSUS_WAL_SECTORS_H

#include "consensus/wal/image.h"

#define WAL_SECTOR 512u

/* The bytes of a segment of `size` bytes that may hold records: whole blocks. The table follows them. */
uint64_t wal_capacity(uint64_t size);
/* Compute the checksums of the whole sectors in `bytes`. The checksum of a sector of zeros is 0. */
void wal_sectors_sum(uint32_t *sums, const uint8_t *bytes, size_t len);

/* Encode the table of a segment into `table`, which has size - wal_capacity(size) bytes. Reads nothing. */
void wal_table_encode(uint8_t *table, const struct wal_image *segment, const uint32_t *sums);
/* Decode a segment's table. Returns false if the file has no whole table of this segment. */
bool wal_table_decode(struct wal_image *segment, uint32_t *sums);

/* True if no write has reached the bytes from `at` to the end of their sector. */
bool wal_image_is_unwritten(struct wal_image *image, uint64_t at);
/* True if a power cut explains why no intact record begins at `at`: some sector of that record was never written. */
bool wal_image_is_torn(struct wal_image *image, uint64_t at);
/* True if the bytes at `at`, where an intact record with the checksum `check` ends, have never been a record. They have
 * no trace of one, although their sector, which a disk damages only as a whole, is intact. */
bool wal_image_is_non_record(struct wal_image *image, uint64_t at, uint64_t check);

#endif
