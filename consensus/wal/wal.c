/* The WAL's interface: opening, appending, flushing, and queries of which entries are stored and durable. write.c
 * writes records to disk, and recover.c reads them back. */
#include "consensus/wal/wal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/wal/internal.h"

enum wal_status wal_status_of(enum env_status status)
{
    switch (status) {
    case ENV_OK:
        return WAL_OK;
    case ENV_NO_SPACE:
        return WAL_NO_SPACE;
    case ENV_NO_MEMORY:
        return WAL_NO_MEMORY;
    case ENV_TOO_MANY_FILES:
        return WAL_TOO_MANY_FILES;
    default:
        return WAL_IO;
    }
}

bool wal_is_refusal(enum env_status status)
{
    return status == ENV_NO_SPACE || status == ENV_DENIED || status == ENV_NO_MEMORY || status == ENV_TOO_MANY_FILES;
}

static void config_complete(struct wal *wal, const struct wal_config *config)
{
    wal->config = *config;
    if (wal->config.segment_bytes == 0) {
        wal->config.segment_bytes = WAL_SEGMENT_BYTES_DEFAULT;
    }
    if (wal->config.entry_bytes == 0) {
        wal->config.entry_bytes = WAL_ENTRY_BYTES_DEFAULT;
    }
    if (wal->config.recycle_min == 0) {
        wal->config.recycle_min = WAL_RECYCLE_DEFAULT;
    }
    if (wal->config.segment_bytes > WAL_SEGMENT_BYTES_MAX) {
        wal->config.segment_bytes = WAL_SEGMENT_BYTES_MAX;
    }
    assert(wal->config.entry_bytes <= WAL_INDEX_LEN_MAX);
    /* An entry does not span segments: it must fit an empty one. */
    const uint64_t least = WAL_HEADER_BYTES + wal_record_size(wal->config.entry_bytes) + WAL_MARK_BYTES;
    const uint64_t bytes = wal->config.segment_bytes > least ? wal->config.segment_bytes : least;
    wal->segment_bytes = (bytes + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;
    while (wal_capacity(wal->segment_bytes) < least) {
        wal->segment_bytes += ENV_BLOCK;
    }
    wal->segment_capacity = wal_capacity(wal->segment_bytes);
}

static enum wal_status timers_init(struct wal *wal)
{
    struct env_timer *const timers[] = {&wal->idle_timer, &wal->retry_timer, &wal->overlap_timer};

    wal->idle_timer = (struct env_timer){.data = wal, .cb = wal_write_idle_cb};
    wal->retry_timer = (struct env_timer){.data = wal, .cb = wal_segments_retry_cb};
    wal->overlap_timer = (struct env_timer){.data = wal, .cb = wal_submit_due_cb};
    for (size_t i = 0; i < sizeof timers / sizeof timers[0]; i++) {
        const enum env_status status = wal->env->ops->timer_init(wal->env, timers[i]);
        if (status != ENV_OK) {
            while (i-- > 0) {
                wal->env->ops->timer_fini(wal->env, timers[i]);
            }
            return wal_status_of(status);
        }
    }
    return WAL_OK;
}

static void wal_free(struct wal *wal)
{
    wal_write_fini(wal);
    wal_segments_fini(wal);
    wal_index_fini(&wal->index);
    free(wal);
}

/* True if the log holds the entry at which the newest snapshot ends, or continues right after it. */
static bool covers_start(const struct wal *wal)
{
    uint64_t index = wal->config.start_index;
    if (index == 0) {
        return true;
    }
    return index <= wal->index.last && wal_term_of(wal, index) == wal->config.start_term;
}

/* Empties the log, which continues after (index, term). If memory is exhausted, changes nothing and returns false. */
static bool reset(struct wal *wal, uint64_t index, uint64_t term)
{
    if (!wal_write_reset(wal, index, term)) {
        return false;
    }
    wal_reads_clip(wal, 1);
    wal->prev_term = term;
    wal->reset_seq = wal->seq;
    wal->reset_generation = wal->segments[wal->current].generation;
    return true;
}

enum wal_status wal_open(struct env *env, const struct wal_config *config, struct wal **out, const char **error)
{
    static _Thread_local char text[WAL_ERROR_BYTES];
    *error = text;
    snprintf(text, sizeof text, "out of memory while opening the log");
    struct wal *wal = calloc(1, sizeof *wal);
    if (wal == NULL) {
        return WAL_NO_MEMORY;
    }
    wal->env = env;
    config_complete(wal, config);
    wal_index_init(&wal->index, 1);
    enum wal_status status = wal_recover(wal, text);
    if (status != WAL_OK) {
        goto err;
    }
    /* The random number in this record makes the chain of checksums differ from all earlier ones. So old bytes that a
     * torn write left further on can never continue what is written from now on. */
    if (!wal_write_mark(wal)) {
        status = WAL_NO_MEMORY;
        goto err;
    }
    if (!covers_start(wal)) {
        env->ops->log(env, 1, "wal: the newest snapshot is ahead of the log: the log continues from there");
        if (!reset(wal, config->start_index, config->start_term)) {
            status = WAL_NO_MEMORY;
            goto err;
        }
    }
    status = timers_init(wal);
    if (status != WAL_OK) {
        goto err;
    }
    wal_segments_prepare(wal);
    wal_flush(wal);
    wal_write_arm_idle(wal);
    *out = wal;
    *error = NULL;
    return WAL_OK;
err:
    wal_free(wal);
    return status;
}

void wal_destroy_if_done(struct wal *wal)
{
    assert(wal->stage == WAL_CLOSING);
    if (wal->in_flight == 0) {
        wal_free(wal);
    }
}

/* Leave a mark after the last record, so that the next recovery knows all of it was durable. */
static void close_clean(struct wal *wal)
{
    if (wal->stage != WAL_RUNNING || wal->is_held || wal->opening || wal_is_writing(wal) || wal->pending_bytes > 0) {
        return;
    }
    if (!wal->last_is_mark && !wal_write_seal(wal)) {
        return;
    }
    struct wal_chunk *chunk = wal->head;
    if (chunk == NULL || chunk != wal->open) {
        return;
    }
    struct wal_segment *segment = wal_segment_of(wal, chunk->generation);
    if (segment->state != WAL_SEGMENT_READY || wal_segment_open(wal, segment) != ENV_OK) {
        return;
    }
    wal_write_close_chunk(wal);
    size_t len = (chunk->used + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;
    memset(chunk->buf + chunk->used, 0, len - chunk->used);
    enum env_status status = wal->env->ops->write_sync(wal->env, segment->file, chunk->offset, chunk->buf, len);
    if (status != ENV_OK && status != ENV_CANCELED) {
        wal->env->ops->log(wal->env, 1, "wal: the last mark could not be written; the next start reads a little more");
    }
}

void wal_close(struct wal *wal)
{
    if (wal == NULL) {
        return;
    }
    wal_set_awaited(wal, true);
    close_clean(wal);
    wal->stage = WAL_CLOSING;
    wal->env->ops->timer_fini(wal->env, &wal->idle_timer);
    wal->env->ops->timer_fini(wal->env, &wal->retry_timer);
    wal->env->ops->timer_fini(wal->env, &wal->overlap_timer);
    wal_reads_fini(wal);
    wal_destroy_if_done(wal);
}

void wal_fail(struct wal *wal, enum env_status status)
{
    if (wal->stage != WAL_RUNNING) {
        return;
    }
    wal->stage = WAL_STOPPED;
    if (status != ENV_CANCELED) {
        wal->config.failed(wal->config.ctx, status);
    }
}

uint64_t wal_first(const struct wal *wal)
{
    return wal->index.first;
}

uint64_t wal_last(const struct wal *wal)
{
    return wal->index.last;
}

uint64_t wal_durable(const struct wal *wal)
{
    return wal->durable;
}

struct wal_end wal_end(const struct wal *wal)
{
    return (struct wal_end){
        .salt = wal->salt, .seq = wal->durable_seq, .last = {wal_term_of(wal, wal->durable), wal->durable}};
}

uint64_t wal_term_first(const struct wal *wal, uint64_t index)
{
    return wal_index_term_first(&wal->index, index);
}

static bool contains(const struct wal *wal, uint64_t index)
{
    return index >= wal->index.first && index <= wal->index.last;
}

uint64_t wal_term_of(const struct wal *wal, uint64_t index)
{
    if (index + 1 == wal->index.first) {
        return wal->prev_term;
    }
    return contains(wal, index) ? wal_index_term(&wal->index, index) : 0;
}

enum wal_entry_type wal_type_of(const struct wal *wal, uint64_t index)
{
    struct wal_location place;
    assert(contains(wal, index));
    wal_index_get(&wal->index, index, &place);
    return (enum wal_entry_type)place.type;
}

uint32_t wal_len_of(const struct wal *wal, uint64_t index)
{
    struct wal_location place;
    assert(contains(wal, index));
    wal_index_get(&wal->index, index, &place);
    return place.len;
}

uint64_t wal_gap_before(const struct wal *wal, uint64_t index)
{
    struct wal_location before, place;
    if (!contains(wal, index) || !contains(wal, index - 1)) {
        return 0;
    }
    wal_index_get(&wal->index, index - 1, &before);
    wal_index_get(&wal->index, index, &place);
    const uint64_t end = before.offset + wal_record_size(before.len);
    return place.generation == before.generation && place.offset > end + 2 * WAL_MARK_BYTES ? place.offset - end : 0;
}

static void check_entries(const struct wal *wal, const struct wal_entry *entries, unsigned n)
{
    assert(entries[0].index >= wal->index.first);
    assert(entries[0].index <= wal->index.last + 1);
    for (unsigned i = 0; i < n; i++) {
        assert(entries[i].index == entries[0].index + i);
        assert(entries[i].term > 0);
        assert(entries[i].type >= WAL_COMMAND);
        assert(entries[i].type <= WAL_CHANGE);
        assert(entries[i].len <= WAL_INDEX_LEN_MAX);
    }
}

enum wal_status wal_append(struct wal *wal, const struct wal_entry *entries, unsigned n)
{
    if (wal->stage != WAL_RUNNING) {
        return WAL_IO;
    }
    if (n == 0) {
        return WAL_OK;
    }
    check_entries(wal, entries, n);
    enum wal_status status = wal_write_reserve(wal, entries, n);
    if (status != WAL_OK) {
        return status;
    }
    if (entries[0].index <= wal->index.last) {
        wal_write_clip(wal, entries[0].index);
        wal_reads_clip(wal, entries[0].index);
        wal_index_truncate(&wal->index, entries[0].index);
    }
    size_t current = wal->current;
    for (unsigned i = 0; i < n; i++) {
        struct wal_location place;
        wal_write_put(wal, (uint8_t)entries[i].type, &entries[i], &place);
        wal_index_push(&wal->index, &place);
    }
    if (wal->current != current) {
        wal_segments_prepare(wal);
    }
    assert(wal->reserved == NULL);
    return WAL_OK;
}

void wal_flush(struct wal *wal)
{
    if (wal->pending_bytes == 0) {
        return; /* a mark alone is not written now, but with the next entries or by the idle timer */
    }
    wal->flush_seq = wal->seq;
    wal_submit(wal);
}

void wal_hold(struct wal *wal, bool hold)
{
    wal->is_held = hold;
    wal->held_us = wal->env->ops->now_us(wal->env);
    if (!hold && wal->flush_seq > wal->durable_seq) {
        wal_submit(wal);
    }
}

void wal_set_awaited(struct wal *wal, bool awaited)
{
    const bool has_next = wal->tail != wal->head && wal->tail != wal->submitted;

    if (wal->env->ops->defer_writes != NULL) {
        wal->env->ops->defer_writes(wal->env, !awaited && !has_next && !wal->is_held);
    }
}

enum wal_status wal_reset(struct wal *wal, uint64_t index, uint64_t term)
{
    assert(index + 1 >= wal->index.first);
    assert(term > 0);
    if (wal->stage != WAL_RUNNING) {
        return WAL_IO;
    }
    if (!reset(wal, index, term)) {
        return WAL_NO_MEMORY;
    }
    wal_segments_prepare(wal);
    return WAL_OK;
}

bool wal_is_writing(const struct wal *wal)
{
    return wal->n_submitted > 0 && wal->stage == WAL_RUNNING;
}

uint64_t wal_pending_bytes(const struct wal *wal)
{
    return wal->pending_bytes;
}

uint64_t wal_free_bytes(struct wal *wal)
{
    const struct wal_segment *current = &wal->segments[wal->current];
    uint64_t room = 0;
    uint64_t owed = 0; /* segments in use that have no file yet */
    if (wal->stage != WAL_RUNNING) {
        return 0;
    }
    if (wal->current < wal->n_ready) {
        const uint64_t capacity = wal_capacity(current->size), taken = current->used + WAL_SEGMENT_OVERHEAD;
        room =
            wal->segments[wal->n_ready - 1].space_end - current->space_end + (taken < capacity ? capacity - taken : 0);
    } else {
        owed = wal->current + 1 - wal->n_ready;
    }
    if (wal->space != WAL_SPACE_OK) {
        return room;
    }
    uint64_t creatable = wal->env->ops->free_bytes(wal->env) / wal->segment_bytes;
    if (creatable > owed) {
        room += (creatable - owed) * (wal->segment_capacity - WAL_SEGMENT_OVERHEAD);
    }
    return room;
}

uint64_t wal_take_longest_us(struct wal *wal)
{
    const uint64_t longest_us = wal->longest_us;
    wal->longest_us = 0;
    return longest_us;
}

static uint64_t oldest_wait_us(const struct wal *wal)
{
    uint64_t since_us = wal_is_writing(wal) ? wal->head->write.started_us : UINT64_MAX;

    if (wal->is_held && wal->held_us < since_us) {
        since_us = wal->held_us;
    }
    if (wal->file_wait_us != 0 && wal->file_wait_us < since_us) {
        since_us = wal->file_wait_us;
    }
    return since_us != UINT64_MAX ? wal->env->ops->now_us(wal->env) - since_us : 0;
}

void wal_stats(const struct wal *wal, struct wal_stats *stats)
{
    *stats = wal->stats;
    stats->segments = wal->n_ready;
    stats->disk_bytes = wal->disk_bytes;
    stats->waits_us = oldest_wait_us(wal);
}
