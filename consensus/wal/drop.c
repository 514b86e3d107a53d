/* Removes old segments, whose entries a durable snapshot covers. The oldest segment becomes a spare one (spare.c), or
 * its file is removed.
 *
 * There is one file operation at a time, the oldest segment first, so the files on disk never have a gap. The entries
 * leave the map in memory when the operation begins, so that nobody starts to read the file. If the node crashes
 * before the file is gone, the next start finds the old segment still there. This does no harm.
 *
 * A segment may be removed when all of this holds:
 *
 * - The header of a later segment is durable. The header says where the log continues, so a start needs no older
 *   segment.
 * - The snapshot covers the indexes of all its records, also of records that were replaced later. Or a durable reset
 *   follows the segment. (It is not enough that newer records replace its entries. A crash may lose these records if
 *   they are not durable yet. Then the old entries count again, and those in the removed segment would be missing.)
 * - Nobody reads the segment. */
#include <stdio.h>
#include <stdlib.h>

#include "consensus/wal/internal.h"

static bool front_may_go(const struct wal *wal)
{
    const struct wal_segment *front = &wal->segments[0];
    if (wal->drop_stalled || front->generation >= wal->durable_generation) {
        return false;
    }
    if (!front->dead && (wal->drop_index == 0 || front->index_max > wal->drop_index)) {
        return false;
    }
    return !wal_reads_use(wal, front->generation) && wal->checked_generation != front->generation;
}

static void forget_entries(struct wal *wal, uint32_t generation)
{
    uint64_t first = wal_index_after(&wal->index, generation);
    assert(first <= wal->durable + 1);
    if (first > wal->index.first) {
        wal->prev_term = wal_index_term(&wal->index, first - 1);
        wal_index_drop(&wal->index, first);
    }
}

void wal_drop_refused(struct wal *wal, enum env_status status, const char *verb, const char *name)
{
    char text[120];
    if (!wal_is_refusal(status)) {
        wal_fail(wal, status);
        return;
    }
    snprintf(text, sizeof text, "wal: can't %s %s, which is no longer needed", verb, name);
    wal->env->ops->log(wal->env, 1, text);
    wal->drop_stalled = true;
}

static void drop_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal *wal = req->data;

    if (!wal_file_op_end(wal, WAL_FILE_DROP)) {
        return;
    }
    const bool recycles = wal->recycle_generation != 0;
    if (recycles && status != ENV_OK) {
        wal_spares_cancel(wal, wal_segment_of(wal, wal->recycle_generation));
    }
    if (status != ENV_OK && status != ENV_NOT_FOUND) {
        wal_drop_refused(wal, status, recycles ? "rename" : "remove", wal->file_name);
        wal_segments_prepare(wal);
        return;
    }
    uint32_t *sums = wal->segments[0].sums;
    wal_segments_shift(wal);
    if (recycles && status == ENV_OK) {
        struct wal_segment *target = wal_segment_of(wal, wal->recycle_generation);
        target->sums = sums;
        wal_spares_adopt(wal, target);
    } else {
        free(sums);
        wal->stats.removed++;
    }
    wal_segments_has_space(wal);
    wal_segments_changed(wal);
}

bool wal_drop_step(struct wal *wal)
{
    assert(wal->file_op == WAL_FILE_NONE);
    if (!front_may_go(wal)) {
        return false;
    }
    forget_entries(wal, wal->segments[0].generation);
    struct wal_segment *target = wal_spares_target(wal);
    struct wal_segment *front = &wal->segments[0];
    wal_segment_forget(wal, front->generation);
    wal_segment_close(wal, front);
    struct env_disk_req req = {.op = ENV_DISK_REMOVE, .name = wal->file_name, .cb = drop_done_cb};
    wal->recycle_generation = 0;
    if (target != NULL) {
        target->state = WAL_SEGMENT_CREATING;
        wal->recycle_generation = target->generation;
        wal_name_format(wal->recycle_name, target->generation);
        req.op = ENV_DISK_RENAME;
        req.name_to = wal->recycle_name;
    }
    wal_file_op_begin(wal, WAL_FILE_DROP, front, req);
    return true;
}

void wal_drop_prefix(struct wal *wal, uint64_t index)
{
    if (index > wal->drop_index) {
        wal->drop_index = index;
    }
    wal_spares_count_cycle(wal);
    wal->drop_stalled = false;
    wal_segments_prepare(wal);
}

void wal_drop_advance(struct wal *wal)
{
    if (wal->reset_seq != 0 && wal->durable_seq >= wal->reset_seq) {
        for (size_t i = 0; i < wal->n_segments && wal->segments[i].generation < wal->reset_generation; i++) {
            wal->segments[i].dead = true;
        }
        wal->reset_seq = 0;
    }
    wal_segments_prepare(wal);
}
