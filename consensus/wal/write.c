/* The writing half of the WAL: records are put into chunks, which submit.c writes to disk.
 *
 * 1. wal_append copies records into the open chunk.
 * 2. wal_flush closes the chunk, notes in its last record which records are known to be durable, and submits it.
 * 3. Records that are appended meanwhile fill the next chunk (group commit).
 * 4. Each completion raises durable_seq. Of the chunk's entries that are still in the log, `persisted` reports the
 * highest index.
 *
 * Blocks. The disk writes whole blocks. So if the last chunk ended within a block, the next one repeats the bytes of
 * that block first. Zeros fill its own last block. The shared block is written twice, with the same bytes
 * for its old records. So a power cut that leaves any mixture of old and new sectors leaves these records intact. For
 * that reason the bytes of a record never change after its chunk was closed. A padded chunk ends with its block,
 * so the next one repeats nothing, and both can be written at once.
 *
 * Failures. After a failed write the WAL accepts nothing more. If there is no memory, wal_append refuses before
 * anything has changed. If a segment can't be created, its chunks wait in memory. The caller bounds them by asking
 * wal_free_bytes before it accepts new work. */
#include <stdlib.h>
#include <string.h>

#include "consensus/plant.h"
#include "consensus/wal/internal.h"

static bool fits_segment(uint64_t size, uint64_t used, size_t record)
{
    uint64_t start = used == 0 ? WAL_HEADER_BYTES : used;
    return start + record <= size;
}

/* The position of the next record. An append advances it twice by the same steps: to reserve memory, then to write. */
struct cursor {
    uint64_t segment_size; /* its capacity */
    uint64_t segment_used;
    bool in_chunk;
    size_t chunk_used;
    size_t chunk_cap;
    bool chunk_has_record;
};

static struct cursor cursor_now(const struct wal *wal)
{
    const struct wal_segment *segment = &wal->segments[wal->current];
    struct cursor cursor = {.segment_size = wal_capacity(segment->size), .segment_used = segment->used};
    if (wal->open != NULL) {
        cursor.in_chunk = true;
        cursor.chunk_used = wal->open->used;
        cursor.chunk_cap = wal->open->cap;
        cursor.chunk_has_record = wal->open->has_record;
    }
    return cursor;
}

static bool cursor_rolls(const struct cursor *cursor, size_t record, size_t behind)
{
    return !fits_segment(cursor->segment_size, cursor->segment_used, record + behind);
}

static bool cursor_needs_chunk(const struct cursor *cursor, size_t record)
{
    if (!cursor->in_chunk) {
        return true;
    }
    if (cursor->chunk_used + record > cursor->chunk_cap) {
        return true;
    }
    return cursor->chunk_has_record && cursor->chunk_used + record > WAL_CHUNK_BYTES;
}

/* Bytes at the start of a new chunk that are not new records: the header or the block's old part. */
static size_t chunk_prefix(uint64_t segment_used)
{
    return segment_used == 0 ? WAL_HEADER_BYTES : (size_t)(segment_used % ENV_BLOCK);
}

/* Advances the cursor over one record that fits into its segment. Returns false if memory is exhausted. */
static bool reserve_in_segment(struct wal *wal, struct cursor *cursor, size_t record)
{
    if (cursor_needs_chunk(cursor, record)) {
        size_t prefix = chunk_prefix(cursor->segment_used);
        if (!wal_chunk_reserve(wal, prefix + record)) {
            return false;
        }
        cursor->in_chunk = true;
        cursor->chunk_used = prefix;
        cursor->chunk_has_record = false;
        size_t cap = (prefix + record + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;
        cursor->chunk_cap = cap > WAL_CHUNK_BYTES + ENV_BLOCK ? cap : WAL_CHUNK_BYTES + ENV_BLOCK;
    }
    if (cursor->segment_used == 0) {
        cursor->segment_used = WAL_HEADER_BYTES;
    }
    cursor->segment_used += record;
    cursor->chunk_used += record;
    cursor->chunk_has_record = true;
    return true;
}

/* Advances the cursor over one record, and counts new segments in `*rolls`. Returns false if memory is exhausted. A
 * spare segment that is too small for the record gets only a mark, since each segment of the log must have a record. */
static bool reserve_record(struct wal *wal, struct cursor *cursor, size_t record, size_t behind, size_t *rolls)
{
    while (cursor_rolls(cursor, record, behind)) {
        ++*rolls;
        size_t next = wal->current + *rolls;
        cursor->segment_size = wal_capacity(next < wal->n_segments ? wal->segments[next].size : wal->segment_bytes);
        cursor->segment_used = 0;
        cursor->in_chunk = false;
        if (cursor_rolls(cursor, record, behind) && !reserve_in_segment(wal, cursor, WAL_MARK_BYTES)) {
            return false;
        }
    }
    return reserve_in_segment(wal, cursor, record);
}

enum wal_status wal_write_reserve(struct wal *wal, const struct wal_entry *entries, unsigned n)
{
    struct cursor cursor = cursor_now(wal);
    size_t rolls = 0;
    size_t n_terms = 0;
    for (unsigned i = 0; i < n; i++) {
        n_terms += i == 0 || entries[i].term != entries[i - 1].term;
        wal_segments_fit(wal, wal_record_size(entries[i].len) + WAL_MARK_BYTES);
        if (!reserve_record(wal, &cursor, wal_record_size(entries[i].len), WAL_MARK_BYTES, &rolls)) {
            goto err;
        }
    }
    if (!wal_index_reserve(&wal->index, entries[n - 1].index, n_terms, rolls + 1) ||
        !wal_segments_reserve(wal, rolls + 1 + WAL_SPARE_SEGMENTS)) {
        goto err;
    }
    return WAL_OK;
err:
    wal_chunk_unreserve(wal);
    return WAL_NO_MEMORY;
}

static void chunk_start(struct wal *wal, struct wal_segment *segment)
{
    struct wal_chunk *chunk = wal->reserved;
    assert(chunk != NULL);
    wal->reserved = chunk->next;
    size_t prefix = chunk_prefix(segment->used);
    chunk->next = NULL;
    chunk->generation = segment->generation;
    chunk->offset = segment->used / ENV_BLOCK * ENV_BLOCK;
    chunk->used = prefix;
    chunk->repeated = segment->used == 0 ? 0 : prefix;
    chunk->has_record = false;
    chunk->begins_segment = segment->used == 0;
    chunk->last_seq = wal->seq;
    chunk->last_index = wal->index.last;
    chunk->entry_bytes = 0;
    chunk->n_entries = 0;
    if (segment->used == 0) {
        struct wal_header header = {
            .version = WAL_VERSION_MAX,
            .salt = wal->salt,
            .generation = segment->generation,
            .first_seq = wal->seq + 1,
            .prev = wal->chain,
            .mark = wal->durable_seq,
            .next_index = wal->index.last + 1,
        };
        wal_header_encode(chunk->buf, &header);
        segment->used = WAL_HEADER_BYTES;
    } else {
        assert(wal->last_block_used == prefix);
        memcpy(chunk->buf, wal->last_block, prefix);
    }
    if (wal->tail == NULL) {
        wal->head = chunk;
    } else {
        wal->tail->next = chunk;
    }
    wal->tail = chunk;
    wal->open = chunk;
}

void wal_write_close_chunk(struct wal *wal)
{
    struct wal_chunk *chunk = wal->open;
    if (chunk == NULL) {
        return;
    }
    assert(chunk->has_record);
    wal->open = NULL;
    const bool is_hasty = PLANT(PLANT_MARK_IN_FLIGHT) && wal->submitted != NULL;
    wal->chain =
        wal_record_set_mark(chunk->buf + chunk->last_record, is_hasty ? wal->submitted->last_seq : wal->durable_seq);
    if (chunk->begins_segment) {
        wal_header_set_mark(chunk->buf, wal->durable_seq);
    }
    size_t start = chunk->used / ENV_BLOCK * ENV_BLOCK;
    wal->last_block_used = chunk->used - start;
    memcpy(wal->last_block, chunk->buf + start, wal->last_block_used);
}

/* Put a record into the current segment, which has space for it. */
static void put(struct wal *wal, uint8_t type, const struct wal_entry *entry, struct wal_location *place)
{
    size_t size = wal_record_size(entry->len);
    struct cursor cursor = cursor_now(wal);
    struct wal_segment *segment = &wal->segments[wal->current];
    if (cursor_needs_chunk(&cursor, size)) {
        wal_write_close_chunk(wal);
        chunk_start(wal, segment);
    }
    struct wal_chunk *chunk = wal->open;
    assert(chunk->generation == segment->generation);
    assert(chunk->offset + chunk->used == segment->used);
    assert(chunk->used + size <= chunk->cap);
    struct wal_record record = {
        .prev = wal->chain,
        .seq = wal->seq + 1,
        .index = entry->index,
        .term = entry->term,
        .mark = wal->durable_seq,
        .generation = segment->generation,
        .salt = wal->salt,
        .len = (uint32_t)entry->len,
        .type = type,
    };
    wal_record_encode(chunk->buf + chunk->used, &record, entry->data);
    *place = (struct wal_location){.term = entry->term,
                                   .offset = segment->used,
                                   .generation = segment->generation,
                                   .len = record.len,
                                   .type = type};
    wal->chain = record.check;
    wal->seq++;
    wal->last_is_mark = type == WAL_RECORD_MARK;
    chunk->last_record = chunk->used;
    chunk->has_record = true;
    chunk->last_seq = wal->seq;
    if (type != WAL_RECORD_MARK) {
        chunk->last_index = entry->index;
        chunk->entry_bytes += size;
        chunk->n_entries++;
        wal->pending_bytes += size;
        if (entry->index > segment->index_max) {
            segment->index_max = entry->index;
        }
    }
    chunk->used += size;
    segment->used += size;
}

static void put_mark(struct wal *wal)
{
    uint64_t nonce = wal->env->ops->random(wal->env);
    struct wal_entry entry = {.data = &nonce, .len = sizeof nonce};
    struct wal_location place;
    put(wal, WAL_RECORD_MARK, &entry, &place);
}

/* Pads the chunk with a long mark, leaving space for `behind` more bytes. The payload is random: if it were zeros, the
 * zeros that end a later write could complete a torn padding record, and so link the writes after it to the log
 * again. */
static void pad(struct wal *wal, size_t behind)
{
    uint64_t payload[(ENV_BLOCK + WAL_NONCE_BYTES) / sizeof(uint64_t)];
    const struct cursor cursor = cursor_now(wal);
    const size_t rest = ENV_BLOCK - cursor.segment_used % ENV_BLOCK;
    const size_t size = rest < WAL_MARK_BYTES ? rest + ENV_BLOCK : rest;
    const uint64_t reserve = PLANT(PLANT_PADDING_IN_RESERVE) ? 0 : 2 * wal->config.reserve_bytes;

    if (rest == ENV_BLOCK || cursor_rolls(&cursor, size, WAL_MARK_BYTES) ||
        (cursor.in_chunk && cursor_needs_chunk(&cursor, size + behind)) || wal_free_bytes(wal) < reserve + size) {
        return;
    }
    const struct wal_entry entry = {.data = payload, .len = size - WAL_RECORD_BYTES};
    const uint64_t nonce = wal->env->ops->random(wal->env);
    assert(entry.len <= sizeof payload);
    for (size_t i = 0; i < entry.len / sizeof nonce; i++) {
        payload[i] = nonce;
    }
    /* Padding can't say that the entries of its own write are durable, so they still need the idle mark. */
    const bool was_mark = wal->last_is_mark;
    struct wal_location place;
    put(wal, WAL_RECORD_MARK, &entry, &place);
    wal->last_is_mark = was_mark || PLANT(PLANT_PADDING_AS_MARK);
    wal->stats.padding_bytes += size;
    assert(wal->open->used % ENV_BLOCK == 0);
}

void wal_write_pad(struct wal *wal)
{
    assert(wal->open != NULL);
    pad(wal, 0);
}

static void next_segment(struct wal *wal)
{
    wal_write_close_chunk(wal);
    if (++wal->current == wal->n_segments) {
        wal_segments_push(wal, wal->segments[wal->current - 1].generation + 1, wal->segment_bytes);
    }
    assert(wal->segments[wal->current].used == 0);
}

/* Continue in the next segment that has space for a record of `size` bytes, and for `behind` more. The steps are those
 * of reserve_record. */
static void roll(struct wal *wal, size_t size, size_t behind)
{
    struct cursor cursor = cursor_now(wal);
    while (cursor_rolls(&cursor, size, behind)) {
        next_segment(wal);
        cursor = cursor_now(wal);
        if (cursor_rolls(&cursor, size, behind)) {
            put_mark(wal);
        }
    }
}

void wal_write_put(struct wal *wal, uint8_t type, const struct wal_entry *entry, struct wal_location *place)
{
    roll(wal, wal_record_size(entry->len), type == WAL_RECORD_MARK ? 0 : WAL_MARK_BYTES);
    put(wal, type, entry, place);
}

bool wal_write_mark(struct wal *wal)
{
    struct cursor cursor = cursor_now(wal);
    size_t rolls = 0;
    if (!reserve_record(wal, &cursor, WAL_MARK_BYTES, 0, &rolls) ||
        !wal_segments_reserve(wal, rolls + WAL_SPARE_SEGMENTS)) {
        wal_chunk_unreserve(wal);
        return false;
    }
    roll(wal, WAL_MARK_BYTES, 0);
    put_mark(wal);
    return true;
}

bool wal_write_roll(struct wal *wal)
{
    if (!wal_chunk_reserve(wal, ENV_BLOCK) || !wal_segments_reserve(wal, 1 + WAL_SPARE_SEGMENTS)) {
        wal_chunk_unreserve(wal);
        return false;
    }
    next_segment(wal);
    put_mark(wal);
    return true;
}

bool wal_write_seal(struct wal *wal)
{
    struct cursor cursor = cursor_now(wal);
    if (cursor_rolls(&cursor, WAL_MARK_BYTES, 0) || !reserve_in_segment(wal, &cursor, WAL_MARK_BYTES)) {
        return false;
    }
    pad(wal, WAL_MARK_BYTES);
    put_mark(wal);
    assert(wal->reserved == NULL);
    return true;
}

bool wal_write_reset(struct wal *wal, uint64_t index, uint64_t term)
{
    struct cursor cursor = cursor_now(wal);
    size_t rolls = 0;
    if (!reserve_record(wal, &cursor, WAL_RECORD_BYTES, WAL_MARK_BYTES, &rolls) ||
        !wal_segments_reserve(wal, rolls + WAL_SPARE_SEGMENTS)) {
        wal_chunk_unreserve(wal);
        return false;
    }
    for (struct wal_chunk *chunk = wal->head; chunk != NULL; chunk = chunk->next) {
        chunk->last_index = index; /* pending writes must not report their old entries as durable */
    }
    wal->durable = index;
    wal_index_reset(&wal->index, index + 1);
    struct wal_entry entry = {.index = index, .term = term};
    struct wal_location place;
    wal_write_put(wal, WAL_RECORD_RESET, &entry, &place);
    return true;
}

/* Entries from `from` on are being replaced, so pending writes must no longer report these indexes as durable. */
void wal_write_clip(struct wal *wal, uint64_t from)
{
    for (struct wal_chunk *chunk = wal->head; chunk != NULL; chunk = chunk->next) {
        if (PLANT(PLANT_CLIP_OLDEST_WRITE) && chunk == wal->submitted && chunk != wal->head) {
            continue;
        }
        if (chunk->last_index >= from && !PLANT(PLANT_LOST_TRUNCATE)) {
            chunk->last_index = from - 1;
        }
    }
    if (wal->durable >= from) {
        wal->durable = from - 1;
    }
}

/* The timer is armed once and looks at the clock when it fires: a busy log does not move it at every write. */
void wal_write_arm_idle(struct wal *wal)
{
    wal->idle_since_us = wal->env->ops->now_us(wal->env);
    if (!wal->idle_armed && (!wal->last_is_mark || wal->head != NULL)) {
        wal->idle_armed = true;
        wal->env->ops->timer_set(wal->env, &wal->idle_timer, wal->idle_since_us + WAL_IDLE_MARK_US);
    }
}

void wal_write_idle_cb(struct env_timer *timer)
{
    struct wal *wal = timer->data;
    wal->idle_armed = false;
    if (wal->stage != WAL_RUNNING || wal_is_writing(wal)) {
        return; /* the write's completion arms the timer again */
    }
    uint64_t now_us = wal->env->ops->now_us(wal->env);
    if (now_us < wal->idle_since_us + WAL_IDLE_MARK_US) {
        wal->idle_armed = true;
        wal->env->ops->timer_set(wal->env, timer, wal->idle_since_us + WAL_IDLE_MARK_US);
        return;
    }
    if (wal->pending_bytes > 0) {
        return; /* the pending bytes wait for the caller's flush or for a segment */
    }
    if (wal->last_is_mark || wal_write_seal(wal)) {
        wal->flush_seq = wal->seq;
        wal_submit(wal);
    }
}

void wal_write_fini(struct wal *wal)
{
    wal_chunk_unreserve(wal);
    while (wal->head != NULL) {
        struct wal_chunk *chunk = wal->head;
        wal->head = chunk->next;
        wal_chunk_free(chunk);
    }
    for (size_t i = 0; i < WAL_SPARE_CHUNKS; i++) {
        wal_chunk_free(wal->spare[i]);
    }
}
