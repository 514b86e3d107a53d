#include "store/value/ledger/ledger_tombstone.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/value/ledger/ledger_order.h"

/* A block begins with its kind, its number, the oldest and the newest time, and the count of tombstones. All their
 * fingerprints follow, and then the rest of each tombstone. */
#define BLOCK_HEAD_BYTES (1 + 8 + 2 * STREAM_NUMBER_BYTES + 1)
#define STATE_BITS 3u

void tombstone_fingerprint(struct iovec id, uint8_t fingerprint[FINGERPRINT_BYTES])
{
    const XXH128_hash_t hash = XXH3_128bits(id.iov_base, id.iov_len);
    (void)stream_number_write(stream_number_write(fingerprint, hash.high64, 8), hash.low64 >> 32, 4);
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

void tombstones_open(struct tombstone_block *block, struct iovec element)
{
    const uint8_t *at = element.iov_base;
    block->number = stream_number_read(at + 1, 8);
    block->oldest_ms = stream_number_read(at + 9, STREAM_NUMBER_BYTES);
    block->newest_ms = stream_number_read(at + 9 + STREAM_NUMBER_BYTES, STREAM_NUMBER_BYTES);
    block->n = at[BLOCK_HEAD_BYTES - 1];
    block->fingerprints = at + BLOCK_HEAD_BYTES;
    block->rest = (struct reader){block->fingerprints + block->n * FINGERPRINT_BYTES, at + element.iov_len, true};
}

const uint8_t *tombstones_next(struct tombstone_block *block, struct record *record)
{
    struct reader *r = &block->rest;
    *record = (struct record){0};
    r->ok = r->ok && r->end - r->at >= 8;
    if (r->ok) {
        record->arguments = stream_number_read(r->at, 8);
        r->at += 8;
    }
    const uint64_t time_and_state = take_number(r);
    record->state = (enum record_state)(time_and_state % (1u << STATE_BITS));
    record->first = (struct stream_id){block->oldest_ms + (time_and_state >> STATE_BITS), take_number(r)};
    if (record->state != STATE_DONE) {
        r->ok = r->ok && record->state >= STATE_POSTED && record->state < RECORD_STATES;
        record->end = record->first;
        record->first.ms -= take_number(r);
        record->first.seq = take_number(r);
        record->capture = take_number(r);
    }
    block->fingerprints += FINGERPRINT_BYTES;
    return block->fingerprints - FINGERPRINT_BYTES;
}

bool tombstones_valid(struct iovec element)
{
    const unsigned n =
        element.iov_len > BLOCK_HEAD_BYTES ? ((const uint8_t *)element.iov_base)[BLOCK_HEAD_BYTES - 1] : 0;
    struct tombstone_block block;
    struct record record;
    if (n == 0 || n > BLOCK_TOMBSTONES_MAX || element.iov_len < BLOCK_HEAD_BYTES + n * FINGERPRINT_BYTES) {
        return false;
    }
    tombstones_open(&block, element);
    for (unsigned i = 0; i < n; i++) {
        (void)tombstones_next(&block, &record);
    }
    return block.rest.ok && block.rest.at == block.rest.end;
}

/* --- Finding ------------------------------------------------------------------------------------------------------ */

static inline uint32_t fingerprint_hash(const uint8_t *fingerprint, uint32_t seed)
{
    return (uint32_t)(XXH3_64bits_withSeed(fingerprint, FINGERPRINT_BYTES, seed) >> 32);
}

unsigned tombstones_map(struct iovec element, uint32_t seed, struct value_map_item items[VALUE_MAP_ITEMS_MAX])
{
    struct tombstone_block block;
    tombstones_open(&block, element);
    const uint32_t number = MAP_BLOCK | (uint32_t)(block.number % MAP_BLOCK);
    for (unsigned i = 0; i < block.n; i++) {
        items[i] = (struct value_map_item){fingerprint_hash(block.fingerprints + i * FINGERPRINT_BYTES, seed), number};
    }
    return block.n;
}

static bool block_find(const struct value *ledger, uint64_t number, struct cursor *cursor)
{
    uint8_t label[8];
    (void)stream_number_write(label, number, sizeof label);
    return ledger_find(ledger, ELEMENT_TOMBSTONES, (struct iovec){label, sizeof label}, cursor);
}

static bool block_remembers(struct iovec element, const struct ledger_head *head, const uint8_t *fingerprint,
                            struct record *record)
{
    struct tombstone_block block;
    tombstones_open(&block, element);
    for (unsigned i = 0; i < block.n; i++) {
        if (memcmp(tombstones_next(&block, record), fingerprint, FINGERPRINT_BYTES) == 0 &&
            tombstone_entry(record).ms > head->forgotten_ms) {
            return true;
        }
    }
    return false;
}

bool tombstone_find(const struct value *ledger, struct iovec id, struct record *record)
{
    uint8_t fingerprint[FINGERPRINT_BYTES];
    struct ledger_head head;
    struct map_search search;
    struct cursor cursor;
    bool found = false;
    tombstone_fingerprint(id, fingerprint);
    if (ledger->large == NULL) {
        ledger_head_read(ledger, &head);
        for (bool more = ledger_first(ledger, ELEMENT_TOMBSTONES, &cursor); more && !found;
             more = ledger_next(&cursor)) {
            found = block_remembers(cursor.element, &head, fingerprint, record);
        }
        return found;
    }
    map_search_begin(&search, &ledger->large->map, fingerprint_hash(fingerprint, ledger->large->seed));
    for (uint32_t n = map_search_next(&search); n != 0 && !found; n = map_search_next(&search)) {
        ledger_head_read(ledger, &head);
        found = n / MAP_BLOCK == 1 && block_find(ledger, head.blocks - (head.blocks - n) % MAP_BLOCK, &cursor) &&
                block_remembers(cursor.element, &head, fingerprint, record);
    }
    return found;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* Extending a block costs as much as writing it anew, so only one that is less than half full is extended. */
void tombstones_begin(struct tombstone_writer *writer, const struct value *ledger, const struct ledger_head *head)
{
    struct tombstone_block last = {0};
    struct cursor cursor;
    if (block_find(ledger, head->blocks, &cursor)) {
        tombstones_open(&last, cursor.element);
    }
    if (last.n > 0 && last.n < BLOCK_TOMBSTONES_MAX / 2) {
        writer->block = last;
        writer->rest_len = (size_t)(last.rest.end - last.rest.at);
        memcpy(writer->fingerprints, last.fingerprints, last.n * FINGERPRINT_BYTES);
        memcpy(writer->rest, last.rest.at, writer->rest_len);
    } else {
        writer->block = (struct tombstone_block){.number = head->blocks + 1, .newest_ms = last.newest_ms};
        writer->rest_len = 0;
    }
    writer->n_before = writer->block.n;
}

void tombstones_add(struct tombstone_writer *writer, const uint8_t fingerprint[FINGERPRINT_BYTES],
                    const struct record *record)
{
    struct tombstone_block *block = &writer->block;
    const struct stream_id at = tombstone_entry(record);
    assert(block->n < BLOCK_TOMBSTONES_MAX);
    assert(at.ms >= block->newest_ms);
    block->oldest_ms = block->n == 0 ? at.ms : block->oldest_ms;
    block->newest_ms = at.ms;
    memcpy(writer->fingerprints + block->n++ * FINGERPRINT_BYTES, fingerprint, FINGERPRINT_BYTES);
    uint8_t *to = stream_number_write(writer->rest + writer->rest_len, record->arguments, 8);
    to = put_number(put_number(to, (at.ms - block->oldest_ms) << STATE_BITS | record->state), at.seq);
    if (record->state != STATE_DONE) {
        to = put_number(put_number(put_number(to, at.ms - record->first.ms), record->first.seq), record->capture);
    }
    writer->rest_len = (size_t)(to - writer->rest);
}

void tombstones_end(struct tombstone_writer *writer, struct value_change *ledger, struct ledger_head *head)
{
    const struct tombstone_block *block = &writer->block;
    uint8_t bytes[BLOCK_HEAD_BYTES + sizeof writer->fingerprints + sizeof writer->rest];
    if (block->n == writer->n_before) {
        return;
    }
    bytes[0] = ELEMENT_TOMBSTONES;
    uint8_t *to = stream_number_write(bytes + 1, block->number, 8);
    to = stream_number_write(stream_number_write(to, block->oldest_ms, STREAM_NUMBER_BYTES), block->newest_ms,
                             STREAM_NUMBER_BYTES);
    *to++ = (uint8_t)block->n;
    to = mempcpy(mempcpy(to, writer->fingerprints, block->n * FINGERPRINT_BYTES), writer->rest, writer->rest_len);
    ledger_put(ledger, (struct iovec){bytes, (size_t)(to - bytes)});
    head->blocks = block->number;
    head->tombstones += block->n - writer->n_before;
}
