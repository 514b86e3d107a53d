#include "store/snapshot/slots.h"

#include <stdlib.h>

#include "store/entry/allocate.h"

uint8_t *snapshot_slots_encode(uint8_t *to, const struct slots *slots)
{
    uint8_t *from = to + SNAPSHOT_SLOTS_HEADERS_MAX; /* encode further back, to leave room for the record headers */
    size_t left = slots_encode(from, slots);

    for (bool more = true; more;) {
        more = left >= SNAPSHOT_WHOLE_MAX;
        const size_t len = more ? SNAPSHOT_WHOLE_MAX : left;
        const struct snapshot_record record = {
            .kind = SNAPSHOT_TOKENS, .type = SNAPSHOT_SLOTS, .value_len = (uint32_t)len};
        to = snapshot_record_encode(to, &record);
        memmove(to, from, len);
        to += len;
        from += len;
        left -= len;
    }
    return to;
}

bool snapshot_slots_decode(struct slots_reader *reader, const struct snapshot_record *record, const uint8_t *payload,
                           struct store *store)
{
    if (store_is_sharded(store) || record->revision != 0 || record->name_len != 0 || record->has_deadline ||
        reader->len + record->value_len > SLOTS_BYTES_MAX) {
        return false;
    }
    if (reader->bytes == NULL) {
        reader->bytes = must_malloc(SLOTS_BYTES_MAX);
    }
    memcpy(reader->bytes + reader->len, payload, record->value_len);
    reader->len += record->value_len;
    if (record->value_len == SNAPSHOT_WHOLE_MAX) {
        return true;
    }
    slots_attach(store, slots_decode(reader->bytes, reader->len));
    return store_is_sharded(store);
}
