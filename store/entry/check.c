/* Checking the bytes of an entry, so that applying it can't fail. */
#include "base/levels.h"
#include "store/commands/table.h"
#include "store/entry/format.h"
#include "store/entry/parts.h"
#include "store/value/compressed.h"

struct reader {
    const uint8_t *at;
    size_t left;
};

/* The limits that an entry sets for its records. */
struct rules {
    unsigned level;
    size_t compressible; /* remaining budget for the plain bytes of compressed arguments */
};

static bool skip(struct reader *reader, size_t bytes)
{
    if (bytes > reader->left) {
        return false;
    }
    reader->at += bytes;
    reader->left -= bytes;
    return true;
}

static bool skip_bytes(struct reader *reader)
{
    if (reader->left < ARGUMENT_HEADER_BYTES) {
        return false;
    }
    uint32_t len = entry_load32(reader->at);
    return len <= STORE_VALUE_BYTES_MAX && skip(reader, ARGUMENT_HEADER_BYTES + len);
}

/* Returns the size of the next compressed argument with its header, or SIZE_MAX if it is not valid. */
__attribute__((noinline, cold)) static size_t check_compressed(struct reader reader, struct rules *rules)
{
    const uint32_t word = reader.left >= ARGUMENT_HEADER_BYTES ? entry_load32(reader.at) : 0;
    if ((word & ARGUMENT_IS_COMPRESSED) == 0) {
        return SIZE_MAX;
    }
    const struct iovec bytes = {(uint8_t *)(uintptr_t)reader.at + ARGUMENT_HEADER_BYTES,
                                word & ~ARGUMENT_IS_COMPRESSED};
    if (bytes.iov_len > reader.left - ARGUMENT_HEADER_BYTES || !compressed_is_valid(bytes) ||
        compressed_plain_len(bytes) > rules->compressible) {
        return SIZE_MAX;
    }
    rules->compressible -= compressed_plain_len(bytes);
    return ARGUMENT_HEADER_BYTES + bytes.iov_len;
}

/* Consumes one record. `header` gets its header, and `body` the rest. */
static bool take_record(struct reader *reader, struct record_header *header, struct reader *body)
{
    if (reader->left < RECORD_HEADER_BYTES) {
        return false;
    }
    *header = record_header_load(reader->at);
    body->at = reader->at + RECORD_HEADER_BYTES;
    if (header->bytes < RECORD_HEADER_BYTES || !skip(reader, header->bytes)) {
        return false;
    }
    body->left = header->bytes - RECORD_HEADER_BYTES;
    return true;
}

static inline enum store_status check_command(const struct record_header *header, struct reader body,
                                              struct rules *rules)
{
    const unsigned level = rules->level;
    const struct store_command *command = command_by_number(header->number);
    if (command == NULL || header->database >= STORE_DATABASES) {
        return STORE_VERSION; /* a command of a newer version */
    }
    if (command->level > level || (header->database != 0 && level < LEVEL_DATABASES) ||
        header->n >= ENTRY_ARGUMENTS_MAX || !store_command_arity_ok(command, header->n + 1)) {
        return STORE_MALFORMED;
    }
    for (uint32_t i = 0; i < header->n; i++) {
        if (!skip_bytes(&body) && !skip(&body, check_compressed(body, rules))) {
            return STORE_MALFORMED;
        }
    }
    return body.left == 0 ? STORE_OK : STORE_MALFORMED;
}

__attribute__((noinline)) static enum store_status check_transaction(const struct record_header *header,
                                                                     struct reader body, struct rules *rules)
{
    const unsigned level = rules->level;
    if ((header->number != 0 && level < LEVEL_CHECKSUMS) || body.left < 4) {
        return STORE_MALFORMED;
    }
    const bool is_effects = record_checksum(body.at - RECORD_HEADER_BYTES, level) != 0;
    uint32_t n_watches = entry_load32(body.at);
    bool ok = n_watches <= (is_effects ? 0 : ENTRY_WATCHES_MAX) && skip(&body, 4);
    for (uint32_t i = 0; ok && i < n_watches; i++) {
        const uint64_t database = body.left >= 8 ? entry_load64(body.at) >> WATCH_DATABASE_SHIFT : 0;
        if (database >= STORE_DATABASES) {
            return STORE_VERSION;
        }
        if (database != 0 && level < LEVEL_DATABASES) {
            return STORE_MALFORMED;
        }
        ok = skip(&body, 8) && skip_bytes(&body);
    }
    for (uint32_t i = 0; ok && i < header->n; i++) {
        struct record_header inner;
        struct reader inner_body;
        if (!take_record(&body, &inner, &inner_body) || inner.kind != RECORD_COMMAND) {
            return STORE_MALFORMED;
        }
        enum store_status status = check_command(&inner, inner_body, rules);
        if (status != STORE_OK) {
            return status;
        }
    }
    return ok && body.left == 0 ? STORE_OK : STORE_MALFORMED;
}

static inline enum store_status check_record(struct reader *reader, struct rules *rules)
{
    struct record_header header;
    struct reader body;
    if (!take_record(reader, &header, &body)) {
        return STORE_MALFORMED;
    }
    switch (header.kind) {
    case RECORD_COMMAND:
        return check_command(&header, body, rules);
    case RECORD_TRANSACTION:
        return check_transaction(&header, body, rules);
    default:
        return STORE_VERSION;
    }
}

enum store_status store_record_check(const void *bytes, size_t len)
{
    struct reader reader = {.at = bytes, .left = len};
    enum store_status status = check_record(&reader, &(struct rules){.level = STORE_LEVEL_MAX});
    return status == STORE_OK && reader.left > 0 ? STORE_MALFORMED : status;
}

enum store_status store_entry_check(const void *data, size_t len)
{
    const uint8_t *bytes = data;
    if (len == 0) {
        return STORE_MALFORMED;
    }
    if (bytes[0] > ENTRY_VERSION) {
        return STORE_VERSION;
    }
    if (bytes[0] == 0 || len < ENTRY_HEADER_BYTES || len > ENTRY_BYTES_MAX) {
        return STORE_MALFORMED;
    }
    struct entry_header entry = entry_header_load(bytes);
    const bool is_part = (entry.flags & ENTRY_IS_PART) != 0;
    const unsigned of_whole = entry.level >= LEVEL_COMPRESSION ? ENTRY_IS_COMPRESSED : 0u;
    const unsigned known = ENTRY_HAS_REQUEST_IDS | (is_part ? ENTRY_IS_PART | ENTRY_IS_LAST_PART : of_whole);
    if ((entry.flags & ~known) != 0 || entry.level > STORE_LEVEL_MAX ||
        (entry.peak != 0 && entry.level < LEVEL_PEAKS)) {
        return STORE_VERSION;
    }
    if (entry.time_ms > INT64_MAX) {
        return STORE_MALFORMED; /* deadlines are computed as signed 64-bit numbers */
    }
    if (is_part) {
        return part_is_valid(bytes, len) ? STORE_OK : STORE_MALFORMED;
    }
    struct reader reader = {.at = bytes + ENTRY_HEADER_BYTES, .left = len - ENTRY_HEADER_BYTES};
    struct rules rules = {entry.level, (entry.flags & ENTRY_IS_COMPRESSED) != 0 ? ENTRY_COMPRESSIBLE_BYTES : 0};
    for (uint32_t i = 0; i < entry.count; i++) {
        enum store_status status = check_record(&reader, &rules);
        if (status != STORE_OK) {
            return status;
        }
    }
    return entry_request_ids_are_valid(bytes, len, len - reader.left) ? STORE_OK : STORE_MALFORMED;
}

uint64_t store_entry_time_ms(const void *data, size_t len)
{
    return len < ENTRY_HEADER_BYTES ? 0 : entry_header_load(data).time_ms;
}
