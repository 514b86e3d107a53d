/* Writes chunks (write.c) to disk, and reports what has become durable.
 *
 * Usually one write is in flight. When overlap.h says so, chunks are padded, and up to ENV_WRITE_LANES are written at
 * once. They end in any order, and a power cut keeps any subset of their sectors. Three rules make that look like one
 * long torn write to recover.c:
 *
 * - Writes in flight share no block.
 * - Writes are retired in order. Until all earlier ones have ended, a write is not reported, and no mark covers it.
 * - The first write of a segment runs alone, since a header says that all earlier segments are durable.
 *
 * After a write has failed, none is retired. */
#include <string.h>

#include "consensus/plant.h"
#include "consensus/wal/internal.h"

static uint64_t shortest(uint64_t before, uint64_t took_us)
{
    return before == 0 || took_us < before ? took_us : before + (took_us - before) / 256;
}

static void count_write(struct wal *wal, struct wal_chunk *chunk)
{
    struct wal_stats *stats = &wal->stats;
    const uint64_t ended_us = chunk->req.ended_us != 0 ? chunk->req.ended_us : wal->env->ops->now_us(wal->env);
    const uint64_t took_us = ended_us > chunk->write.started_us ? ended_us - chunk->write.started_us : 0;
    chunk->write.took_us = took_us;
    wal_overlap_measure(&wal->overlap, &chunk->write);
    stats->writes++;
    stats->overlapped += chunk->write.overlapped;
    stats->bytes += chunk->req.len;
    stats->entries += chunk->n_entries;
    stats->last_write_us = took_us;
    stats->total_write_us += took_us;
    wal->longest_us = took_us > wal->longest_us ? took_us : wal->longest_us;
    if (took_us > stats->max_write_us) {
        stats->max_write_us = took_us;
    }
    stats->min_write_us = shortest(stats->min_write_us, took_us);
    stats->ewma_write_us = stats->writes == 1 ? took_us : (stats->ewma_write_us * 15 + took_us) / 16;
}

static void retire_oldest(struct wal *wal)
{
    struct wal_chunk *chunk = wal->head;

    assert(chunk->last_seq > wal->durable_seq);
    wal->head = chunk->next;
    if (wal->head == NULL) {
        wal->tail = NULL;
    }
    if (--wal->n_submitted == 0) {
        wal->submitted = NULL;
    }
    wal->durable_seq = chunk->last_seq;
    wal->pending_bytes -= chunk->entry_bytes;
    wal->durable_generation = chunk->generation;
    if (chunk->last_index > wal->durable) {
        wal->durable = chunk->last_index;
    }
    wal_chunk_recycle(wal, chunk);
}

static void write_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal *wal = req->data;
    struct wal_chunk *chunk = (struct wal_chunk *)(void *)((char *)req - offsetof(struct wal_chunk, req));
    const uint64_t before = wal->durable;

    assert(wal->n_submitted > 0);
    assert(!chunk->is_written);
    wal->in_flight--;
    if (wal->stage == WAL_CLOSING) {
        wal_destroy_if_done(wal);
        return;
    }
    if (status != ENV_OK) {
        wal_fail(wal, status);
    }
    if (status != ENV_OK || wal->stage != WAL_RUNNING) {
        return;
    }
    count_write(wal, chunk);
    chunk->is_written = true;
    if (PLANT(PLANT_LATER_WRITE_COUNTS) && chunk->last_index > wal->durable) {
        wal->durable = chunk->last_index;
    }
    while (wal->n_submitted > 0 && wal->head->is_written) {
        retire_oldest(wal);
    }
    if (wal->flush_seq > wal->durable_seq) {
        wal_submit(wal);
    }
    wal_write_arm_idle(wal);
    wal_drop_advance(wal);
    if (wal->durable > before) {
        wal->config.persisted(wal->config.ctx, wal->durable, wal_index_term(&wal->index, wal->durable));
    }
}

/* True if writes may overlap now. The env's write lanes are opened only when first needed, since they cost threads. */
static bool overlap_is_on(struct wal *wal, const struct wal_chunk *chunk, uint64_t now_us)
{
    if (!wal_overlap_is_on(&wal->overlap, chunk->used, now_us) || wal->env->ops->open_lanes == NULL) {
        return false;
    }
    wal->budget = wal->env->ops->open_lanes(wal->env);
    return wal->budget != NULL;
}

static bool are_independent(const struct wal_chunk *previous, const struct wal_chunk *chunk)
{
    if (chunk->generation != previous->generation) {
        return PLANT(PLANT_OVERLAP_SEGMENTS);
    }
    return !previous->begins_segment && chunk->offset >= previous->offset + previous->req.len;
}

/* True if `chunk` may start now, overlapping the writes in flight. If it is merely too early, sets the timer. */
static bool may_overlap(struct wal *wal, const struct wal_chunk *chunk)
{
    const struct wal_chunk *previous = wal->submitted;

    if (!wal_overlap_disk_is_slow(&wal->overlap) || wal->flush_seq <= previous->last_seq) {
        return false;
    }
    const uint64_t now_us = wal->env->ops->now_us(wal->env);
    wal_overlap_contend(&wal->overlap, now_us);
    if (wal->n_submitted == ENV_WRITE_LANES || !are_independent(previous, chunk) ||
        !overlap_is_on(wal, chunk, now_us)) {
        return false;
    }
    const uint64_t due_us = wal_overlap_due_us(&wal->overlap, wal->budget, previous->write.started_us);
    if (now_us < due_us && due_us != wal->overlap_due_us) {
        wal->overlap_due_us = due_us;
        wal->env->ops->timer_set(wal->env, &wal->overlap_timer, due_us);
    }
    return now_us >= due_us;
}

/* Updates the checksums of the sectors with new records. The other sectors are unchanged, or hold zeros. */
static void sum_sectors(struct wal_segment *segment, const struct wal_chunk *chunk, size_t len)
{
    const size_t first = chunk->repeated / WAL_SECTOR, end = (chunk->used + WAL_SECTOR - 1) / WAL_SECTOR;

    if (segment->sums != NULL) {
        uint32_t *sums = segment->sums + chunk->offset / WAL_SECTOR;
        wal_sectors_sum(sums + first, chunk->buf + first * WAL_SECTOR, (end - first) * WAL_SECTOR);
        memset(sums + end, 0, (len / WAL_SECTOR - end) * sizeof *sums);
    }
}

static void start_write(struct wal *wal, struct wal_chunk *chunk, struct wal_segment *segment, uint64_t now_us)
{
    const struct wal_chunk *previous = wal->submitted;
    const size_t len = (chunk->used + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;

    assert(chunk != wal->open);
    assert(wal->n_submitted < ENV_WRITE_LANES);
    memset(chunk->buf + chunk->used, 0, len - chunk->used);
    sum_sectors(segment, chunk, len);
    chunk->req = (struct env_disk_req){
        .op = ENV_DISK_WRITE,
        .lane = previous == NULL ? 0 : (previous->req.lane + 1) % ENV_WRITE_LANES,
        .file = segment->file,
        .offset = chunk->offset,
        .buf = chunk->buf,
        .len = len,
        .data = wal,
        .cb = write_done_cb,
    };
    chunk->write = (struct wal_overlap_write){.started_us = now_us, .bytes = len, .overlapped = previous != NULL};
    chunk->is_written = false;
    if (wal->budget != NULL) {
        wal_overlap_charge(wal->budget, now_us);
    }
    if (wal->overlap_due_us != 0) {
        wal->overlap_due_us = 0;
        wal->env->ops->timer_stop(wal->env, &wal->overlap_timer);
    }
    wal->submitted = chunk;
    wal->n_submitted++;
    wal->in_flight++;
    wal->env->ops->submit(wal->env, &chunk->req);
}

/* Has the segment's file created or opened. When that completes, the waiting write is submitted again. */
static void await_file(struct wal *wal, const struct wal_segment *segment, uint64_t now_us)
{
    if (wal->file_wait_us == 0 && wal->space == WAL_SPACE_OK) {
        wal->file_wait_us = now_us;
    }
    if (segment->state != WAL_SEGMENT_READY) {
        wal_segments_prepare(wal);
    } else if (wal->space != WAL_SPACE_BACKOFF || wal->refused_generation != segment->generation) {
        wal_segment_open_start(wal, segment);
    }
}

void wal_submit(struct wal *wal)
{
    struct wal_chunk *chunk = wal->submitted != NULL ? wal->submitted->next : wal->head;
    if (chunk == NULL || wal->stage != WAL_RUNNING || wal->is_held ||
        (wal->submitted != NULL && !may_overlap(wal, chunk))) {
        return;
    }
    struct wal_segment *segment = wal_segment_of(wal, chunk->generation);
    const uint64_t now_us = wal->env->ops->now_us(wal->env);
    if (segment->state != WAL_SEGMENT_READY || segment->file == NULL) {
        await_file(wal, segment, now_us);
        return;
    }
    wal->file_wait_us = 0;
    if (chunk == wal->open) {
        if (!chunk->begins_segment && overlap_is_on(wal, chunk, now_us)) {
            wal_write_pad(wal);
        }
        wal_write_close_chunk(wal);
    }
    if (chunk->generation != wal->writing_generation) {
        wal_segments_retire(wal, wal->writing_generation, chunk->generation);
        wal->writing_generation = chunk->generation;
    }
    start_write(wal, chunk, segment, now_us);
}

void wal_submit_due_cb(struct env_timer *timer)
{
    struct wal *wal = timer->data;

    wal->overlap_due_us = 0;
    wal_submit(wal);
}
