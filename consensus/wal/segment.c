/* The files of the WAL: their names and states, a spare one that is kept ready, and old ones that are opened for
 * reading. drop.c removes old segments, and spare.c reuses them.
 *
 * Records may be put into a segment before its file exists (state WANTED). Their places are fixed then, and the chunk
 * waits in memory. wal_segments_prepare creates one file at a time, in order, until there is a spare one after the
 * current segment. So the next file usually exists long before it is needed. If the disk is full, only the creation
 * fails. It is tried again, with growing pauses, and wal_free_bytes tells the caller to accept no more. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/number.h"
#include "consensus/wal/internal.h"

struct wal_segment *wal_segment_of(const struct wal *wal, uint32_t generation)
{
    assert(wal->n_segments > 0);
    assert(generation >= wal->segments[0].generation);
    size_t at = generation - wal->segments[0].generation;
    assert(at < wal->n_segments);
    return &wal->segments[at];
}

bool wal_segments_reserve(struct wal *wal, size_t extra)
{
    if (wal->segments_cap - wal->n_segments >= extra) {
        return true;
    }
    const size_t cap = max_u64(wal->segments_cap == 0 ? 16 : wal->segments_cap * 2, wal->n_segments + extra);
    return ARRAY_RESIZE(wal->segments, wal->segments_cap, cap);
}

struct wal_segment *wal_segments_push(struct wal *wal, uint32_t generation, uint64_t size)
{
    assert(wal->n_segments < wal->segments_cap);
    assert(wal->n_segments == 0 || wal->segments[wal->n_segments - 1].generation + 1 == generation);
    struct wal_segment *segment = &wal->segments[wal->n_segments++];
    *segment = (struct wal_segment){.state = WAL_SEGMENT_WANTED, .generation = generation, .size = size};
    return segment;
}

uint32_t *wal_sums_new(uint64_t size)
{
    return calloc((size + ENV_BLOCK) / WAL_SECTOR, sizeof(uint32_t));
}

void wal_segments_fit(struct wal *wal, size_t bytes)
{
    if (WAL_HEADER_BYTES + bytes <= wal->segment_capacity) {
        return;
    }
    while (WAL_HEADER_BYTES + bytes > wal->segment_capacity) {
        wal->segment_bytes *= 2; /* doubling keeps growing entries from each causing a new size */
        wal->segment_capacity = wal_capacity(wal->segment_bytes);
    }
    assert(wal->segment_bytes <= WAL_SEGMENT_BYTES_MAX);
    for (size_t i = wal->current + 1; i < wal->n_segments; i++) {
        if (wal->segments[i].state == WAL_SEGMENT_WANTED) {
            wal->segments[i].size = wal->segment_bytes;
        }
    }
}

static const char *refusal_text(enum env_status status)
{
    switch (status) {
    case ENV_NO_SPACE:
        return "no space left";
    case ENV_NO_MEMORY:
        return "out of memory";
    case ENV_TOO_MANY_FILES:
        return "too many open files (ulimit -n)";
    default:
        return "permission denied";
    }
}

static void log_space(struct wal *wal, enum env_status status)
{
    char text[160], name[WAL_NAME_BYTES];
    wal_name_format(name, wal->refused_generation);
    if (status == ENV_OK) {
        snprintf(text, sizeof text, "wal: created %s at last", name);
    } else {
        snprintf(text, sizeof text, "wal: can't create %s: %s. Trying again; writes are refused meanwhile", name,
                 refusal_text(status));
    }
    wal->env->ops->log(wal->env, 1, text);
}

void wal_segments_refused(struct wal *wal, const struct wal_segment *segment, enum env_status status)
{
    if (!wal_is_refusal(status)) {
        wal_fail(wal, status);
        return;
    }
    wal->refused_generation = segment->generation;
    wal->file_wait_us = 0; /* the disk has answered */
    if (wal->space == WAL_SPACE_OK) {
        log_space(wal, status);
        wal->retry_us = WAL_RETRY_MIN_US;
    } else {
        wal->retry_us = wal->retry_us * 2 < WAL_RETRY_MAX_US ? wal->retry_us * 2 : WAL_RETRY_MAX_US;
    }
    wal->space = WAL_SPACE_BACKOFF;
    wal->env->ops->timer_set(wal->env, &wal->retry_timer, wal->env->ops->now_us(wal->env) + wal->retry_us);
}

void wal_segments_has_space(struct wal *wal)
{
    const enum wal_space before = wal->space;

    wal->space = WAL_SPACE_OK;
    if (before != WAL_SPACE_OK) {
        log_space(wal, ENV_OK);
    }
    if (before == WAL_SPACE_BACKOFF) {
        wal->env->ops->timer_stop(wal->env, &wal->retry_timer);
    }
}

/* Asserts what holds from the beginning of a file operation to its end. */
static void check_file_op(const struct wal *wal)
{
    assert(wal->in_flight > 0);
    if (wal->file_op != WAL_FILE_DROP) { /* all others work on the first segment that is not READY */
        assert(wal->n_ready < wal->n_segments);
        assert(wal->segments[wal->n_ready].state == WAL_SEGMENT_CREATING);
    } else if (wal->recycle_generation != 0) {
        assert(wal_segment_of(wal, wal->recycle_generation)->state == WAL_SEGMENT_CREATING);
    }
}

void wal_file_op_begin(struct wal *wal, enum wal_file_op op, const struct wal_segment *segment, struct env_disk_req req)
{
    assert(wal->file_op == WAL_FILE_NONE);
    wal_name_format(wal->file_name, segment->generation);
    wal->file_op = op;
    wal->file_req = req;
    wal->file_req.data = wal;
    wal->in_flight++;
    check_file_op(wal);
    wal->env->ops->submit(wal->env, &wal->file_req);
}

bool wal_file_op_end(struct wal *wal, enum wal_file_op op)
{
    assert(wal->file_op == op);
    check_file_op(wal);
    wal->file_op = WAL_FILE_NONE;
    wal->in_flight--;
    if (wal->stage == WAL_CLOSING) {
        wal_destroy_if_done(wal);
        return false;
    }
    return true;
}

static void create_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal *wal = req->data;

    if (wal->stage == WAL_CLOSING && status == ENV_OK) {
        wal->env->ops->close(wal->env, req->file);
    }
    if (!wal_file_op_end(wal, WAL_FILE_CREATE)) {
        return;
    }
    struct wal_segment *segment = &wal->segments[wal->n_ready];
    if (status != ENV_OK) {
        segment->state = WAL_SEGMENT_WANTED;
        wal_segments_refused(wal, segment, status);
        return;
    }
    segment->file = req->file;
    segment->sums = wal_sums_new(segment->size);
    wal_segment_ready(wal, segment);
    wal_segments_has_space(wal);
    wal_segments_changed(wal);
}

void wal_segment_ready(struct wal *wal, struct wal_segment *segment)
{
    const uint64_t capacity = wal_capacity(segment->size);

    assert(segment == &wal->segments[wal->n_ready]);
    segment->state = WAL_SEGMENT_READY;
    segment->space_end = (wal->n_ready > 0 ? segment[-1].space_end : 0) +
                         (capacity > WAL_SEGMENT_OVERHEAD ? capacity - WAL_SEGMENT_OVERHEAD : 0);
    wal->disk_bytes += segment->size;
    wal->n_ready++;
}

void wal_segment_close(struct wal *wal, struct wal_segment *segment)
{
    if (segment->file != NULL) {
        wal->env->ops->close(wal->env, segment->file);
        segment->file = NULL;
    }
}

enum env_status wal_segment_open(struct wal *wal, struct wal_segment *segment)
{
    const struct env_ops *ops = wal->env->ops;
    char name[WAL_NAME_BYTES];
    struct env_file *file;
    uint64_t size;

    if (segment->file != NULL) {
        return ENV_OK;
    }
    wal_name_format(name, segment->generation);
    enum env_status status = ops->open(wal->env, name, &file, &size);
    if (status == ENV_OK && (size != segment->size || segment->sums == NULL)) {
        ops->close(wal->env, file);
        status = ops->remove_sync(wal->env, name);
        status = status == ENV_OK ? ENV_NOT_FOUND : status;
    }
    if (status == ENV_NOT_FOUND) {
        free(segment->sums);
        segment->sums = wal_sums_new(segment->size);
        status = segment->sums != NULL ? ops->create(wal->env, name, segment->size, &file) : ENV_NO_MEMORY;
    }
    segment->file = status == ENV_OK ? file : NULL;
    return status;
}

void wal_segment_submit_open(struct wal *wal, uint32_t generation, struct env_disk_req *req, char name[WAL_NAME_BYTES])
{
    wal_name_format(name, generation);
    *req = (struct env_disk_req){.op = ENV_DISK_OPEN, .name = name, .data = req->data, .cb = req->cb};
    wal->in_flight++;
    wal->env->ops->submit(wal->env, req);
}

static void open_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct wal *wal = req->data;
    uint32_t generation = 0;

    wal->opening = false;
    wal->in_flight--;
    const bool named = wal_name_parse(wal->open_name, &generation);
    assert(named);
    struct wal_segment *segment = wal_segment_of(wal, generation);
    if (status == ENV_OK && segment->file == NULL && req->len == segment->size && segment->sums != NULL) {
        segment->file = req->file;
    } else if (status == ENV_OK) {
        wal->env->ops->close(wal->env, req->file);
    }
    if (wal->stage == WAL_CLOSING) {
        wal_destroy_if_done(wal);
        return;
    }
    if (status == ENV_OK || status == ENV_NOT_FOUND) {
        status = wal_segment_open(wal, segment); /* blocks only if the file has to be replaced */
    }
    if (status != ENV_OK) {
        wal_segments_refused(wal, segment, status);
        return;
    }
    wal_segments_has_space(wal);
    wal_submit(wal);
}

void wal_segment_open_start(struct wal *wal, const struct wal_segment *segment)
{
    if (!wal->opening) {
        wal->opening = true;
        wal->open_req = (struct env_disk_req){.data = wal, .cb = open_done_cb};
        wal_segment_submit_open(wal, segment->generation, &wal->open_req, wal->open_name);
    }
}

void wal_segments_changed(struct wal *wal)
{
    wal_segments_prepare(wal);
    if (wal->flush_seq > wal->durable_seq) {
        wal_submit(wal);
    }
}

struct wal_segment *wal_segments_wanted(struct wal *wal)
{
    return wal->n_ready < wal->n_segments ? &wal->segments[wal->n_ready] : NULL;
}

void wal_segments_shift(struct wal *wal)
{
    assert(wal->current > 0);
    wal->disk_bytes -= wal->segments[0].size;
    wal->n_ready--;
    wal->n_segments--;
    wal->current--;
    memmove(wal->segments, wal->segments + 1, wal->n_segments * sizeof *wal->segments);
}

void wal_segments_prepare(struct wal *wal)
{
    if (wal->file_op != WAL_FILE_NONE || wal->stage != WAL_RUNNING) {
        return;
    }
    while (wal->n_segments < wal->current + 1 + WAL_SPARE_SEGMENTS) {
        if (!wal_segments_reserve(wal, 1)) {
            return; /* out of memory: tried again at the next change of segment */
        }
        wal_segments_push(wal, wal->segments[wal->n_segments - 1].generation + 1, wal->segment_bytes);
    }
    if (wal_spares_trim(wal) || wal_drop_step(wal) || wal->space == WAL_SPACE_BACKOFF) {
        return;
    }
    struct wal_segment *segment = wal_segments_wanted(wal);
    if (segment == NULL) {
        return;
    }
    assert(segment->state == WAL_SEGMENT_WANTED);
    segment->state = WAL_SEGMENT_CREATING;
    const struct env_disk_req req = {
        .op = ENV_DISK_CREATE, .len = (size_t)segment->size, .name = wal->file_name, .cb = create_done_cb};
    wal_file_op_begin(wal, WAL_FILE_CREATE, segment, req);
}

void wal_segments_retry_cb(struct env_timer *timer)
{
    struct wal *wal = timer->data;
    wal->space = wal->space == WAL_SPACE_BACKOFF ? WAL_SPACE_RETRY : wal->space;
    wal_segments_changed(wal);
}

static void open_old_close(struct wal *wal, size_t at)
{
    struct wal_segment *segment = wal_segment_of(wal, wal->open_old[at]);
    assert(segment->file != NULL);
    wal->env->ops->close(wal->env, segment->file);
    segment->file = NULL;
    wal->n_open_old--;
    memmove(&wal->open_old[at], &wal->open_old[at + 1], (wal->n_open_old - at) * sizeof wal->open_old[0]);
}

void wal_segment_forget(struct wal *wal, uint32_t generation)
{
    for (size_t i = 0; i < wal->n_open_old; i++) {
        if (wal->open_old[i] == generation) {
            wal->n_open_old--;
            memmove(&wal->open_old[i], &wal->open_old[i + 1], (wal->n_open_old - i) * sizeof wal->open_old[0]);
            return;
        }
    }
}

static void open_old_add(struct wal *wal, uint32_t generation)
{
    if (wal->n_open_old == WAL_OPEN_MAX) {
        open_old_close(wal, 0);
    }
    wal->open_old[wal->n_open_old++] = generation;
}

/* Mark an open old segment as most recently used. Segments still being written are not in the list, and stay open. */
static void open_old_touch(struct wal *wal, uint32_t generation)
{
    for (size_t i = 0; i + 1 < wal->n_open_old; i++) {
        if (wal->open_old[i] == generation) {
            memmove(&wal->open_old[i], &wal->open_old[i + 1], (wal->n_open_old - 1 - i) * sizeof wal->open_old[0]);
            wal->open_old[wal->n_open_old - 1] = generation;
            return;
        }
    }
}

struct env_file *wal_segment_file(struct wal *wal, const struct wal_segment *segment)
{
    assert(segment->state == WAL_SEGMENT_READY);
    open_old_touch(wal, segment->generation);
    return segment->file;
}

void wal_segment_opened(struct wal *wal, struct wal_segment *segment, struct env_file *file)
{
    if (segment->file != NULL) { /* another read was quicker */
        wal->env->ops->close(wal->env, file);
        return;
    }
    segment->file = file;
    open_old_add(wal, segment->generation);
}

void wal_segments_retire(struct wal *wal, uint32_t from, uint32_t to)
{
    assert(from <= to);
    for (uint32_t generation = from; generation < to; generation++) {
        if (wal_segment_of(wal, generation)->file != NULL) {
            open_old_add(wal, generation);
        }
    }
}

void wal_segments_fini(struct wal *wal)
{
    for (size_t i = 0; i < wal->n_segments; i++) {
        if (wal->segments[i].file != NULL) {
            wal->env->ops->close(wal->env, wal->segments[i].file);
        }
        free(wal->segments[i].sums);
    }
    free(wal->segments);
}
