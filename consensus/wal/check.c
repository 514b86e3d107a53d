/* Compares the segments of a running log with the checksums of their sectors in memory (sectors.h), and remembers which
 * segments are damaged. The caller reads the files, by name, so that it also notices one that is gone. */
#include <string.h>

#include "consensus/wal/internal.h"

#define SECTORS_AT_ONCE 64u

/* The end of the blocks that have records on disk. */
static uint64_t written_end(const struct wal *wal, const struct wal_segment *segment)
{
    uint64_t end = (segment->used + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;

    for (const struct wal_chunk *chunk = wal->head; chunk != NULL; chunk = chunk->next) {
        end = chunk->generation == segment->generation && chunk->offset < end ? chunk->offset : end;
    }
    return end < wal_capacity(segment->size) ? end : wal_capacity(segment->size);
}

bool wal_check_begin(struct wal *wal, struct wal_span *span, size_t bytes_max)
{
    const uint32_t oldest = wal->segments[0].generation + (wal->file_op == WAL_FILE_DROP);

    assert(wal->checked_generation == 0);
    span->last_generation = span->generation == 0 ? wal->segments[wal->current].generation : span->last_generation;
    span->offset = span->generation < oldest ? 0 : span->offset + span->len;
    span->generation = span->generation < oldest ? oldest : span->generation;
    for (; span->generation <= span->last_generation; span->generation++, span->offset = 0) {
        const struct wal_segment *segment = wal_segment_of(wal, span->generation);
        const uint64_t end = written_end(wal, segment);
        if (segment->state == WAL_SEGMENT_READY && segment->sums != NULL && !segment->is_damaged &&
            span->offset < end) {
            span->len = (size_t)(end - span->offset < bytes_max ? end - span->offset : bytes_max);
            span->used = segment->used;
            wal_name_format(span->name, span->generation);
            wal->checked_generation = span->generation;
            return true;
        }
    }
    return false;
}

bool wal_check_compare(const struct wal *wal, const struct wal_span *span, const uint8_t *bytes)
{
    const struct wal_segment *segment = wal_segment_of(wal, span->generation);
    uint32_t sums[SECTORS_AT_ONCE];
    size_t len = span->len;

    assert(wal->checked_generation == span->generation);
    if (segment->used != span->used && span->offset + len > span->used) {
        len -= ENV_BLOCK; /* the last block may have been written again meanwhile */
    }
    for (size_t at = 0; at < len; at += sizeof sums / sizeof *sums * WAL_SECTOR) {
        const size_t n = (len - at) / WAL_SECTOR < SECTORS_AT_ONCE ? (len - at) / WAL_SECTOR : SECTORS_AT_ONCE;
        wal_sectors_sum(sums, bytes + at, n * WAL_SECTOR);
        if (memcmp(sums, segment->sums + (span->offset + at) / WAL_SECTOR, n * sizeof *sums) != 0) {
            return false;
        }
    }
    return true;
}

void wal_check_end(struct wal *wal)
{
    wal->checked_generation = 0;
    wal_segments_prepare(wal);
}

uint32_t wal_generation_of(const struct wal *wal, uint64_t index)
{
    struct wal_location place;

    wal_index_get(&wal->index, index, &place);
    return place.generation;
}

bool wal_find_file(const struct wal *wal, uint32_t from, struct wal_span *span)
{
    for (size_t i = wal->file_op == WAL_FILE_DROP; i <= wal->current || i < wal->n_ready; i++) {
        const struct wal_segment *segment = &wal->segments[i];
        if (segment->generation >= from && segment->state == WAL_SEGMENT_READY && !segment->is_damaged &&
            (i < wal->current || segment->file != NULL)) {
            *span = (struct wal_span){.generation = segment->generation};
            wal_name_format(span->name, span->generation);
            return true;
        }
    }
    return false;
}

bool wal_forget_spare(struct wal *wal, uint32_t generation)
{
    const bool is_spare = generation > wal->segments[wal->current].generation;

    if (is_spare) {
        wal_segment_close(wal, wal_segment_of(wal, generation));
    }
    return is_spare;
}

bool wal_mark_damaged(struct wal *wal, uint32_t generation)
{
    struct wal_segment *segment = wal_segment_of(wal, generation);
    const bool is_new = !segment->is_damaged;

    segment->is_damaged = true;
    for (size_t i = wal->current + 1; i < wal->n_ready; i++) {
        wal_segment_close(wal, &wal->segments[i]); /* the file may be gone, too: reopening it detects that */
    }
    if (generation == wal->segments[wal->current].generation && wal->stage == WAL_RUNNING && wal_write_roll(wal)) {
        wal->flush_seq = wal->seq;
        wal_segments_prepare(wal);
        wal_submit(wal);
    }
    return is_new;
}

bool wal_has_damaged_segment(struct wal *wal, uint64_t *index)
{
    uint64_t highest = 0;
    bool is_condemned = false;

    for (size_t i = 0; i <= wal->current; i++) {
        struct wal_segment *segment = &wal->segments[i];
        if (wal_durable(wal) == wal_last(wal) && segment->index_max > wal_last(wal)) {
            segment->index_max = wal_last(wal); /* higher entries were replaced; an idle log would never reach them */
        }
        highest = !segment->dead && segment->index_max > highest ? segment->index_max : highest;
        if (segment->is_damaged) {
            is_condemned = true;
            *index = highest;
        }
    }
    return is_condemned;
}
