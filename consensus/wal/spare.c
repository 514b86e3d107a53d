/* Spare segments: files after the current one, in which nothing is written yet. Reusing an old segment saves filling a
 * new one with zeros, which would write the log twice. So there are as many spares as the log fills between two
 * snapshots. They keep their space from snapshots, also from those of other groups, so they go when space runs short.
 *
 * A reused file keeps its old bytes. They have another generation, so a start ignores them. It becomes a spare only
 * once it has the table of their checksums (sectors.h); a start removes it otherwise. */
#include <stdlib.h>

#include "consensus/plant.h"
#include "consensus/wal/internal.h"

/* The number of spare segments beyond the one that is always prepared. */
static size_t extra_spares(const struct wal *wal)
{
    const size_t needed = wal->current + 1 + WAL_SPARE_SEGMENTS;

    return wal->n_ready > needed ? wal->n_ready - needed : 0;
}

uint64_t wal_spare_bytes(const struct wal *wal)
{
    return extra_spares(wal) * wal->segment_bytes;
}

static bool leaves_enough(struct wal *wal, uint64_t spare_bytes)
{
    const uint64_t free_bytes = wal->env->ops->free_bytes(wal->env);

    return free_bytes >= wal->free_bytes_min && free_bytes >= spare_bytes;
}

void wal_leave_free(struct wal *wal, uint64_t bytes)
{
    wal->free_bytes_min = bytes;
    if (extra_spares(wal) > 0 && !leaves_enough(wal, wal_spare_bytes(wal))) {
        wal_segments_prepare(wal);
    }
}

void wal_spares_count_cycle(struct wal *wal)
{
    const uint32_t generation = wal->segments[wal->current].generation;

    if (generation > wal->cycle_generation) {
        wal->cycles[1] = wal->cycles[0];
        wal->cycles[0] = generation - wal->cycle_generation;
        wal->cycle_generation = generation;
    }
}

struct wal_segment *wal_spares_target(struct wal *wal)
{
    const struct wal_segment *front = &wal->segments[0];
    const uint32_t cycle = wal->cycles[0] > wal->cycles[1] ? wal->cycles[0] : wal->cycles[1];

    if (front->size != wal->segment_bytes || front->sums == NULL || front->is_damaged) {
        return NULL;
    }
    struct wal_segment *target = wal_segments_wanted(wal);
    if (target != NULL) {
        return target->size == wal->segment_bytes ? target : NULL;
    }
    if (extra_spares(wal) >= (cycle > wal->config.recycle_min ? cycle : wal->config.recycle_min) ||
        !leaves_enough(wal, wal_spare_bytes(wal) + wal->segment_bytes) || !wal_segments_reserve(wal, 1)) {
        return NULL;
    }
    return wal_segments_push(wal, wal->segments[wal->n_segments - 1].generation + 1, wal->segment_bytes);
}

void wal_spares_cancel(struct wal *wal, struct wal_segment *segment)
{
    free(segment->sums);
    segment->sums = NULL;
    segment->state = WAL_SEGMENT_WANTED;
    if (segment == &wal->segments[wal->n_segments - 1] && wal->n_segments > wal->current + 1 + WAL_SPARE_SEGMENTS) {
        wal->n_segments--;
    }
}

static void table_written_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal *wal = req->data;

    free(req->buf);
    if (!wal_file_op_end(wal, WAL_FILE_REUSE)) {
        return;
    }
    struct wal_segment *segment = &wal->segments[wal->n_ready];
    if (status != ENV_OK) {
        wal_fail(wal, status);
        return;
    }
    wal_segment_close(wal, segment); /* there may be hundreds of spares */
    wal_segment_ready(wal, segment);
    wal->stats.recycled++;
    wal_segments_changed(wal);
}

/* Starts writing the table of the segment's sector checksums. Returns false if memory is exhausted. */
static bool write_table(struct wal *wal, const struct wal_segment *segment)
{
    const struct wal_image image = {.size = segment->size, .generation = segment->generation, .salt = wal->salt};
    const uint64_t capacity = wal_capacity(segment->size);
    uint8_t *table = aligned_alloc(ENV_BLOCK, (size_t)(segment->size - capacity));

    if (table == NULL) {
        return false;
    }
    wal_table_encode(table, &image, segment->sums);
    const struct env_disk_req req = {.op = ENV_DISK_WRITE,
                                     .is_background = true,
                                     .file = segment->file,
                                     .offset = capacity,
                                     .buf = table,
                                     .len = (size_t)(segment->size - capacity),
                                     .cb = table_written_cb};
    if (PLANT(PLANT_REUSE_WITHOUT_TABLE)) {
        wal_table_encode(table, &(struct wal_image){.size = segment->size}, segment->sums);
    }
    wal_file_op_begin(wal, WAL_FILE_REUSE, segment, req);
    return true;
}

static void opened_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal *wal = req->data;
    struct wal_segment *segment = &wal->segments[wal->n_ready];

    if (status == ENV_OK) {
        segment->file = req->file;
    }
    if (!wal_file_op_end(wal, WAL_FILE_REUSE) ||
        (status == ENV_OK && req->len == segment->size && write_table(wal, segment))) {
        return;
    }
    wal_segment_close(wal, segment);
    free(segment->sums);
    segment->sums = NULL; /* so wal_segment_open replaces the file */
    wal_segment_ready(wal, segment);
    wal_segments_changed(wal);
}

void wal_spares_adopt(struct wal *wal, struct wal_segment *segment)
{
    wal_file_op_begin(wal, WAL_FILE_REUSE, segment,
                      (struct env_disk_req){.op = ENV_DISK_OPEN, .name = wal->file_name, .cb = opened_cb});
}

static void removed_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal *wal = req->data;

    if (!wal_file_op_end(wal, WAL_FILE_TRIM)) {
        return;
    }
    struct wal_segment *segment = &wal->segments[wal->n_ready];
    if (status == ENV_OK || status == ENV_NOT_FOUND) {
        wal->stats.removed++;
        wal_spares_cancel(wal, segment);
    } else {
        wal_segment_ready(wal, segment);
        wal_drop_refused(wal, status, "remove", wal->file_name);
    }
    wal_segments_changed(wal);
}

bool wal_spares_trim(struct wal *wal)
{
    if (wal->drop_stalled || extra_spares(wal) == 0 || wal->n_ready < wal->n_segments ||
        leaves_enough(wal, wal_spare_bytes(wal))) {
        return false;
    }
    struct wal_segment *segment = &wal->segments[--wal->n_ready];
    wal->disk_bytes -= segment->size;
    segment->state = WAL_SEGMENT_CREATING;
    wal_segment_close(wal, segment);
    wal_file_op_begin(wal, WAL_FILE_TRIM, segment,
                      (struct env_disk_req){.op = ENV_DISK_REMOVE, .name = wal->file_name, .cb = removed_cb});
    return true;
}
