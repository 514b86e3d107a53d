/* The request ids at the end of an entry (docs/internals/FORMATS.md, section Request ids). */
#include "store/stamps.h"

#include <assert.h>
#include <stdlib.h>

#include "store/entry/format.h"
#include "store/reply_record.h"

#define STAMP_BYTES 32u
#define TAG_BYTES 32u
#define HAS_TAG 1u      /* in byte 26 */
#define LENGTH_BYTES 4u /* the last ones of the entry */
#define REPLIES_BYTES_MAX (STORE_STAMPS_BYTES_MAX - STORE_STAMPS_RECORDS_MAX * STAMP_BYTES - LENGTH_BYTES)
static_assert(sizeof(struct store_tag) == TAG_BYTES, "format");
static_assert(TAG_BYTES <= STAMP_BYTES, "a record with a tag counts twice");

/* --- Writing ------------------------------------------------------------------------------------------------------ */

void store_stamps_fini(struct store_stamps *stamps)
{
    free(stamps->data);
    *stamps = (struct store_stamps){.data = NULL};
}

static bool reserve(struct store_stamps *stamps, size_t bytes)
{
    if (stamps->len + bytes > stamps->capacity) {
        const size_t capacity = 2 * (stamps->len + bytes);
        uint8_t *data = realloc(stamps->data, capacity);
        if (data == NULL) {
            return false;
        }
        stamps->data = data;
        stamps->capacity = capacity;
    }
    return true;
}

static void put(struct store_stamps *stamps, const struct store_stamp *stamp)
{
    const bool is_too_large = stamp->reply.iov_len > REPLIES_BYTES_MAX - stamps->reply_bytes;
    const size_t reply_bytes = is_too_large ? 0 : stamp->reply.iov_len;
    const uint32_t kind = is_too_large ? STORE_STAMP_REPLY_LOST : stamp->kind;
    const size_t tag_bytes = stamp->tag.tunnel != 0 ? TAG_BYTES : 0;

    if (!reserve(stamps, STAMP_BYTES + tag_bytes + reply_bytes)) {
        stamps->failed = true;
        return;
    }
    uint8_t *at = entry_store64(entry_store64(stamps->data + stamps->len, stamp->session), stamp->number);
    at = entry_store32(entry_store32(at, stamp->record), stamp->count);
    at = entry_store32(at, kind | (uint32_t)stamp->notes << 8 | (tag_bytes > 0 ? HAS_TAG << 16 : 0));
    at = entry_store32(at, (uint32_t)reply_bytes);
    if (tag_bytes > 0) {
        memcpy(at, &stamp->tag, TAG_BYTES);
    }
    if (reply_bytes > 0) {
        memcpy(at + tag_bytes, stamp->reply.iov_base, reply_bytes);
    }
    stamps->len += STAMP_BYTES + tag_bytes + reply_bytes;
    stamps->reply_bytes += reply_bytes;
}

static void end_run(struct store_stamps *stamps)
{
    if (stamps->run.count > 0) {
        put(stamps, &stamps->run);
        stamps->run.count = 0;
    }
}

static bool continues_tag(const struct store_stamp *run, const struct store_tag *tag)
{
    return tag->tunnel == run->tag.tunnel &&
           (tag->tunnel == 0 || (run->tag.number != STORE_TAG_FENCE && tag->number != STORE_TAG_FENCE &&
                                 tag->number == run->tag.number + run->count));
}

void store_stamps_add(struct store_stamps *stamps, const struct store_stamp *stamp)
{
    struct store_stamp *run = &stamps->run;

    if (stamp->kind == STORE_STAMP_PLAIN && run->count > 0 && stamp->session == run->session &&
        stamp->number == run->number + run->count && stamp->record == run->record + run->count &&
        continues_tag(run, &stamp->tag)) {
        run->count += stamp->count;
        return;
    }
    assert(stamp->record < STORE_STAMPS_RECORDS_MAX);
    end_run(stamps);
    if (stamp->kind == STORE_STAMP_PLAIN) {
        *run = *stamp;
    } else {
        put(stamps, stamp);
    }
}

size_t store_entry_stamp(void **data, size_t len, struct store_stamps *stamps)
{
    end_run(stamps);
    const size_t bytes = stamps->len;
    const bool failed = stamps->failed;

    stamps->len = stamps->reply_bytes = 0;
    stamps->failed = false;
    if (bytes == 0 || failed) {
        return failed ? 0 : len;
    }
    assert(bytes + LENGTH_BYTES <= STORE_STAMPS_BYTES_MAX);
    uint8_t *entry = realloc(*data, len + bytes + LENGTH_BYTES);
    if (entry == NULL) {
        return 0;
    }
    entry[1] |= ENTRY_HAS_STAMPS;
    memcpy(entry + len, stamps->data, bytes);
    entry_store32(entry + len + bytes, (uint32_t)bytes);
    *data = entry;
    return len + bytes + LENGTH_BYTES;
}

void store_entry_unstamp(void *data)
{
    ((uint8_t *)data)[1] &= (uint8_t)~ENTRY_HAS_STAMPS;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

size_t entry_records_end(const uint8_t *entry, size_t len)
{
    return (entry[1] & ENTRY_HAS_STAMPS) == 0 ? len : len - LENGTH_BYTES - entry_load32(entry + len - LENGTH_BYTES);
}

void store_stamp_reader_init(struct store_stamp_reader *reader, const void *data, size_t len)
{
    const uint8_t *entry = data;
    const size_t begin = entry_records_end(entry, len);

    *reader = (struct store_stamp_reader){.at = entry + begin, .end = entry + (begin < len ? len - LENGTH_BYTES : len)};
}

bool store_stamp_next(struct store_stamp_reader *reader, struct store_stamp *stamp)
{
    const uint8_t *at = reader->at;
    const size_t left = (size_t)(reader->end - at);

    if (left < STAMP_BYTES || at[24] > STORE_STAMP_REPLY_LOST || at[26] > HAS_TAG) {
        return false;
    }
    const size_t head_bytes = STAMP_BYTES + (at[26] == HAS_TAG ? TAG_BYTES : 0);
    if (left < head_bytes || entry_load32(at + 28) > left - head_bytes) {
        return false;
    }
    *stamp = (struct store_stamp){.session = entry_load64(at),
                                  .number = entry_load64(at + 8),
                                  .record = entry_load32(at + 16),
                                  .count = entry_load32(at + 20),
                                  .kind = (enum store_stamp_kind)at[24],
                                  .notes = at[25],
                                  .reply = {(void *)(uintptr_t)(at + head_bytes), entry_load32(at + 28)}};
    if (at[26] == HAS_TAG) {
        memcpy(&stamp->tag, at + STAMP_BYTES, TAG_BYTES);
    }
    reader->at += head_bytes + stamp->reply.iov_len;
    return true;
}

static bool is_valid(const struct store_stamp *stamp)
{
    const bool has_its_reply = stamp->kind == STORE_STAMP_REPLY
                                   ? reply_check(stamp->reply.iov_base, stamp->reply.iov_len)
                                   : stamp->reply.iov_len == 0;

    return has_its_reply && stamp->session != 0 && stamp->count > 0 && stamp->number <= UINT64_MAX - stamp->count &&
           (stamp->count == 1 || stamp->kind == STORE_STAMP_PLAIN);
}

bool entry_stamps_are_valid(const uint8_t *entry, size_t len, size_t records_end)
{
    struct store_stamp_reader reader;
    struct store_stamp stamp;
    uint64_t next_record = 0;

    if ((entry[1] & ENTRY_HAS_STAMPS) == 0) {
        return records_end == len;
    }
    if (len - records_end < LENGTH_BYTES ||
        entry_load32(entry + len - LENGTH_BYTES) != len - records_end - LENGTH_BYTES) {
        return false;
    }
    store_stamp_reader_init(&reader, entry, len);
    while (store_stamp_next(&reader, &stamp)) {
        if (!is_valid(&stamp) || stamp.record < next_record) {
            return false;
        }
        next_record = (uint64_t)stamp.record + stamp.count;
    }
    return reader.at == reader.end && next_record <= entry_header_load(entry).count;
}
