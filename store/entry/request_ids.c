/* The request ids at the end of an entry (docs/internals/FORMATS.md, section Request ids). */
#include "store/request_ids.h"

#include <assert.h>
#include <stdlib.h>

#include "store/entry/format.h"
#include "store/reply_record.h"

#define REQUEST_ID_BYTES 32u
#define TAG_BYTES 32u
#define HAS_TAG 1u      /* a flag in byte 26 of a request id */
#define LENGTH_BYTES 4u /* the size of the length field that ends the entry */
#define REPLIES_BYTES_MAX                                                                                              \
    (STORE_REQUEST_IDS_BYTES_MAX - STORE_REQUEST_IDS_RECORDS_MAX * REQUEST_ID_BYTES - LENGTH_BYTES)
static_assert(sizeof(struct store_tag) == TAG_BYTES, "format");
static_assert(TAG_BYTES <= REQUEST_ID_BYTES, "a record with a tag counts twice");

/* --- Writing ------------------------------------------------------------------------------------------------------ */

void store_request_ids_fini(struct store_request_ids *ids)
{
    free(ids->data);
    *ids = (struct store_request_ids){.data = NULL};
}

static bool reserve(struct store_request_ids *ids, size_t bytes)
{
    if (ids->len + bytes > ids->capacity) {
        const size_t capacity = 2 * (ids->len + bytes);
        uint8_t *data = realloc(ids->data, capacity);
        if (data == NULL) {
            return false;
        }
        ids->data = data;
        ids->capacity = capacity;
    }
    return true;
}

static void put(struct store_request_ids *ids, const struct store_request_id *id)
{
    const bool is_too_large = id->reply.iov_len > REPLIES_BYTES_MAX - ids->reply_bytes;
    const size_t reply_bytes = is_too_large ? 0 : id->reply.iov_len;
    const uint32_t kind = is_too_large ? STORE_REQUEST_ID_REPLY_LOST : id->kind;
    const size_t tag_bytes = id->tag.tunnel != 0 ? TAG_BYTES : 0;

    if (!reserve(ids, REQUEST_ID_BYTES + tag_bytes + reply_bytes)) {
        ids->failed = true;
        return;
    }
    uint8_t *at = entry_store64(entry_store64(ids->data + ids->len, id->session), id->number);
    at = entry_store32(entry_store32(at, id->record), id->count);
    at = entry_store32(at, kind | (uint32_t)id->notes << 8 | (tag_bytes > 0 ? HAS_TAG << 16 : 0));
    at = entry_store32(at, (uint32_t)reply_bytes);
    if (tag_bytes > 0) {
        memcpy(at, &id->tag, TAG_BYTES);
    }
    if (reply_bytes > 0) {
        memcpy(at + tag_bytes, id->reply.iov_base, reply_bytes);
    }
    ids->len += REQUEST_ID_BYTES + tag_bytes + reply_bytes;
    ids->reply_bytes += reply_bytes;
}

static void end_run(struct store_request_ids *ids)
{
    if (ids->run.count > 0) {
        put(ids, &ids->run);
        ids->run.count = 0;
    }
}

static bool continues_tag(const struct store_request_id *run, const struct store_tag *tag)
{
    return tag->tunnel == run->tag.tunnel &&
           (tag->tunnel == 0 || (run->tag.number != STORE_TAG_BARRIER && tag->number != STORE_TAG_BARRIER &&
                                 tag->number == run->tag.number + run->count));
}

void store_request_ids_add(struct store_request_ids *ids, const struct store_request_id *id)
{
    struct store_request_id *run = &ids->run;

    if (id->kind == STORE_REQUEST_ID_PLAIN && run->count > 0 && id->session == run->session &&
        id->number == run->number + run->count && id->record == run->record + run->count &&
        continues_tag(run, &id->tag)) {
        run->count += id->count;
        return;
    }
    assert(id->record < STORE_REQUEST_IDS_RECORDS_MAX);
    end_run(ids);
    if (id->kind == STORE_REQUEST_ID_PLAIN) {
        *run = *id;
    } else {
        put(ids, id);
    }
}

size_t store_entry_add_request_ids(void **data, size_t len, struct store_request_ids *ids)
{
    end_run(ids);
    const size_t bytes = ids->len;
    const bool failed = ids->failed;

    ids->len = ids->reply_bytes = 0;
    ids->failed = false;
    if (bytes == 0 || failed) {
        return failed ? 0 : len;
    }
    assert(bytes + LENGTH_BYTES <= STORE_REQUEST_IDS_BYTES_MAX);
    uint8_t *entry = realloc(*data, len + bytes + LENGTH_BYTES);
    if (entry == NULL) {
        return 0;
    }
    entry[1] |= ENTRY_HAS_REQUEST_IDS;
    memcpy(entry + len, ids->data, bytes);
    entry_store32(entry + len + bytes, (uint32_t)bytes);
    *data = entry;
    return len + bytes + LENGTH_BYTES;
}

void store_entry_strip_request_ids(void *data)
{
    ((uint8_t *)data)[1] &= (uint8_t)~ENTRY_HAS_REQUEST_IDS;
}

uint8_t *entry_cut_request_ids(uint8_t *entry, size_t len, uint32_t kept, uint8_t *to)
{
    struct store_request_id_reader reader;
    struct store_request_id id;
    const uint8_t *begin = to;

    store_request_id_reader_init(&reader, entry, len);
    for (const uint8_t *at = reader.at; store_request_id_next(&reader, &id) && id.record < kept; at = reader.at) {
        memmove(to, at, (size_t)(reader.at - at));
        entry_store32(to + 20, id.count < kept - id.record ? id.count : kept - id.record);
        to += reader.at - at;
    }
    return (entry[1] & ENTRY_HAS_REQUEST_IDS) != 0 ? entry_store32(to, (uint32_t)(to - begin)) : to;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

size_t entry_records_end(const uint8_t *entry, size_t len)
{
    return (entry[1] & ENTRY_HAS_REQUEST_IDS) == 0 ? len
                                                   : len - LENGTH_BYTES - entry_load32(entry + len - LENGTH_BYTES);
}

void store_request_id_reader_init(struct store_request_id_reader *reader, const void *data, size_t len)
{
    const uint8_t *entry = data;
    const size_t begin = entry_records_end(entry, len);

    *reader =
        (struct store_request_id_reader){.at = entry + begin, .end = entry + (begin < len ? len - LENGTH_BYTES : len)};
}

bool store_request_id_next(struct store_request_id_reader *reader, struct store_request_id *id)
{
    const uint8_t *at = reader->at;
    const size_t left = (size_t)(reader->end - at);

    if (left < REQUEST_ID_BYTES || at[24] > STORE_REQUEST_ID_REPLY_LOST || at[26] > HAS_TAG) {
        return false;
    }
    const size_t head_bytes = REQUEST_ID_BYTES + (at[26] == HAS_TAG ? TAG_BYTES : 0);
    if (left < head_bytes || entry_load32(at + 28) > left - head_bytes) {
        return false;
    }
    *id = (struct store_request_id){.session = entry_load64(at),
                                    .number = entry_load64(at + 8),
                                    .record = entry_load32(at + 16),
                                    .count = entry_load32(at + 20),
                                    .kind = (enum store_request_id_kind)at[24],
                                    .notes = at[25],
                                    .reply = {(void *)(uintptr_t)(at + head_bytes), entry_load32(at + 28)}};
    if (at[26] == HAS_TAG) {
        memcpy(&id->tag, at + REQUEST_ID_BYTES, TAG_BYTES);
    }
    reader->at += head_bytes + id->reply.iov_len;
    return true;
}

static bool is_valid(const struct store_request_id *id)
{
    const bool has_its_reply = id->kind == STORE_REQUEST_ID_REPLY ? reply_check(id->reply.iov_base, id->reply.iov_len)
                                                                  : id->reply.iov_len == 0;

    return has_its_reply && id->session != 0 && id->count > 0 && id->number <= UINT64_MAX - id->count &&
           (id->count == 1 || id->kind == STORE_REQUEST_ID_PLAIN);
}

bool entry_request_ids_are_valid(const uint8_t *entry, size_t len, size_t records_end)
{
    struct store_request_id_reader reader;
    struct store_request_id id;
    uint64_t next_record = 0;

    if ((entry[1] & ENTRY_HAS_REQUEST_IDS) == 0) {
        return records_end == len;
    }
    if (len - records_end < LENGTH_BYTES ||
        entry_load32(entry + len - LENGTH_BYTES) != len - records_end - LENGTH_BYTES) {
        return false;
    }
    store_request_id_reader_init(&reader, entry, len);
    while (store_request_id_next(&reader, &id)) {
        if (!is_valid(&id) || id.record < next_record) {
            return false;
        }
        next_record = (uint64_t)id.record + id.count;
    }
    return reader.at == reader.end && next_record <= entry_header_load(entry).count;
}
