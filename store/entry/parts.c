#include "store/entry/parts.h"

#include <assert.h>
#include <stdlib.h>

#include "base/levels.h"
#include "base/number.h"
#include "store/entry/allocate.h"
#include "store/keyspace/state.h"
#include "store/parts.h"
#include "store/snapshot/format.h"
#include "store/request_ids.h"

/* A part begins with the entry's header, followed by the part's offset in the whole entry. */
#define PART_HEAD_BYTES (ENTRY_HEADER_BYTES + 4u)
/* Heartbeats wait behind a part, so it is kept small. */
#define PART_BYTES_MAX ((size_t)1024 * 1024)
#define JOINED_BYTES_MAX (STORE_WHOLE_BYTES_MAX + (size_t)STORE_REQUEST_IDS_BYTES_MAX)

struct store_part store_part_new(struct iovec whole, size_t offset, size_t bytes_max)
{
    assert(offset < whole.iov_len);
    assert(whole.iov_len <= JOINED_BYTES_MAX);
    assert(bytes_max > PART_HEAD_BYTES);
    const size_t bytes = min_u64(whole.iov_len - offset, min_u64(bytes_max, PART_BYTES_MAX) - PART_HEAD_BYTES);
    uint8_t *part = malloc(PART_HEAD_BYTES + bytes);

    if (part != NULL) {
        memcpy(part, whole.iov_base, ENTRY_HEADER_BYTES); /* the part has the level and the time of the whole entry */
        part[1] = ENTRY_IS_PART | (offset + bytes == whole.iov_len ? ENTRY_IS_LAST_PART : 0u);
        entry_store32(part + 4, 0);
        entry_store32(part + ENTRY_HEADER_BYTES, (uint32_t)offset);
        memcpy(part + PART_HEAD_BYTES, (const uint8_t *)whole.iov_base + offset, bytes);
    }
    return (struct store_part){.data = part, .len = PART_HEAD_BYTES + bytes, .end = offset + bytes};
}

bool store_entry_is_part(const void *data)
{
    return (entry_header_load(data).flags & ENTRY_IS_PART) != 0;
}

bool part_is_valid(const uint8_t *entry, size_t len)
{
    const struct entry_header header = entry_header_load(entry);

    return header.level >= LEVEL_PARTS && header.count == 0 && (header.flags & ENTRY_HAS_REQUEST_IDS) == 0 &&
           len > PART_HEAD_BYTES &&
           entry_load32(entry + ENTRY_HEADER_BYTES) + (len - PART_HEAD_BYTES) <= JOINED_BYTES_MAX;
}

/* --- Joining ------------------------------------------------------------------------------------------------------ */

static size_t buffer_bytes(size_t joined)
{
    return min_u64(joined + joined / 2, JOINED_BYTES_MAX);
}

size_t store_join_bytes(const void *data, size_t len)
{
    if (len <= PART_HEAD_BYTES || !store_entry_is_part(data) || !part_is_valid(data, len)) {
        return 0;
    }
    return buffer_bytes(entry_load32((const uint8_t *)data + ENTRY_HEADER_BYTES) + (len - PART_HEAD_BYTES));
}

void parts_fini(struct parts *parts)
{
    free(parts->data);
    *parts = (struct parts){.data = NULL};
}

static void append(struct parts *parts, const uint8_t *bytes, size_t len)
{
    assert(len > 0);
    if (parts->data == NULL || parts->len + len > parts->capacity) {
        parts->capacity = buffer_bytes(parts->len + len);
        void *data = swappable_realloc(parts->data, parts->len, parts->capacity);
        parts->data = data != NULL ? data : must_realloc(parts->data, parts->capacity);
    }
    memcpy(parts->data + parts->len, bytes, len);
    parts->len += len;
}

struct iovec store_join(struct store *store, const void *data, size_t len)
{
    const uint8_t *part = data;
    const size_t offset = entry_load32(part + ENTRY_HEADER_BYTES);
    struct parts *parts = &store->parts;
    struct iovec whole = {.iov_base = NULL};

    assert(store_entry_is_part(data));
    if (offset != parts->len) {
        parts_fini(parts); /* discard the parts that a failed leader has left */
    }
    if (offset != parts->len) {
        return whole;
    }
    append(parts, part + PART_HEAD_BYTES, len - PART_HEAD_BYTES);
    if ((entry_header_load(part).flags & ENTRY_IS_LAST_PART) == 0) {
        return whole;
    }
    if (store_entry_check(parts->data, parts->len) == STORE_OK && !store_entry_is_part(parts->data)) {
        whole = (struct iovec){.iov_base = parts->data, .iov_len = parts->len};
        parts->data = NULL;
    }
    parts_fini(parts);
    return whole;
}

/* --- In snapshots ------------------------------------------------------------------------------------------------- */

size_t parts_bytes(const struct parts *parts)
{
    return parts->len + (parts->len + SNAPSHOT_WHOLE_MAX - 1) / SNAPSHOT_WHOLE_MAX * snapshot_record_bytes(false);
}

uint8_t *parts_encode(uint8_t *to, const struct parts *parts)
{
    for (size_t at = 0; at < parts->len; at += SNAPSHOT_WHOLE_MAX) {
        const struct snapshot_record record = {.kind = SNAPSHOT_TOKENS,
                                               .type = SNAPSHOT_PARTS,
                                               .value_len = (uint32_t)min_u64(parts->len - at, SNAPSHOT_WHOLE_MAX)};
        to = snapshot_record_encode(to, &record);
        memcpy(to, parts->data + at, record.value_len);
        to += record.value_len;
    }
    return to;
}

bool parts_decode(const struct snapshot_record *record, const uint8_t *payload, struct parts *parts)
{
    if (record->revision != 0 || record->name_len != 0 || record->has_deadline || record->value_len == 0 ||
        parts->len + record->value_len > JOINED_BYTES_MAX) {
        return false;
    }
    append(parts, payload, record->value_len);
    return true;
}
