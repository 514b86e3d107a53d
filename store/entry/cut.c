#include "store/arg.h"
#include "store/cut.h"

#include "store/commands/table.h"
#include "store/entry/format.h"
#include "store/parts.h"

/* True for the record that ends a coordinator's entry, and commits its requests in the other shards. */
static bool is_commit(const uint8_t *record)
{
    const struct record_header header = record_header_load(record);
    struct iovec step;

    if (header.kind != RECORD_COMMAND || command_by_number(header.number)->id != COMMAND_ID_BATCH) {
        return false;
    }
    (void)entry_take_argument(record + RECORD_HEADER_BYTES, &step);
    return arg_is(step, "commit");
}

/* A commit covers all requests of its entry that cross shards, and any transaction may hold the effects of one. */
uint32_t store_entry_cut_min(const void *data)
{
    const uint8_t *at = (const uint8_t *)data + ENTRY_HEADER_BYTES;
    uint32_t covered = 1;

    for (uint32_t i = 0; i < entry_header_load(data).count; i++, at += record_header_load(at).bytes) {
        if (is_commit(at)) {
            return covered;
        }
        covered = record_header_load(at).kind == RECORD_TRANSACTION ? i + 1 : covered;
    }
    return store_entry_is_part(data) ? UINT32_MAX : 1;
}

size_t store_entry_cut(void *data, size_t len, uint32_t kept)
{
    if (kept == UINT32_MAX || store_entry_check(data, len) != STORE_OK) {
        return len;
    }
    uint8_t *entry = data, *from = entry + ENTRY_HEADER_BYTES, *to = from;
    uint32_t count = 0;
    for (uint32_t i = 0; i < entry_header_load(entry).count && kept > 0; i++) {
        const uint32_t bytes = record_header_load(from).bytes;
        if (i < kept || is_commit(from)) {
            to = (uint8_t *)memmove(to, from, bytes) + bytes;
            count++;
        }
        from += bytes;
    }
    entry[1] = count > 0 ? entry[1] : 0; /* an entry without records is a tick, even if it was a part */
    entry_store32(entry + 4, count);
    return (size_t)(entry_cut_request_ids(entry, len, kept, to) - entry);
}
