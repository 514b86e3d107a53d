/* Compresses the strings that the commands of a sealed entry store. expansion.h decompresses them. */
#include <assert.h>
#include <stdlib.h>

#include "base/levels.h"
#include "base/swappable.h"
#include "store/commands/table.h"
#include "store/entry/format.h"
#include "store/value/compressed.h"

static bool is_candidate(struct store_request_reader *reader, const uint8_t *at)
{
    const struct record_header header = record_header_load(at);

    if (header.bytes < COMPRESSED_PLAIN_MIN) {
        return false;
    }
    const struct store_command *command = command_by_number(header.number);
    if ((command->flags & COMMAND_GUARD) != 0 && store_request_read(reader, at)) {
        command = store_command_guarded(command, &reader->request.argv, &reader->request.argc);
    }
    return command != NULL && (command->flags & COMMAND_SETS_STRINGS) != 0;
}

/* Returns the end offset of the last record within ENTRY_COMPRESSIBLE_BYTES that may have something to compress, or 0
 * if there is none. */
static size_t candidates_end(struct store_request_reader *reader, const uint8_t *entry, size_t len)
{
    size_t found = 0;

    for (size_t at = ENTRY_HEADER_BYTES; at < len && at + entry_load32(entry + at) <= ENTRY_COMPRESSIBLE_BYTES;) {
        const uint8_t *command = record_commands(entry + at);
        for (at += entry_load32(entry + at); command < entry + at && found < at; command += entry_load32(command)) {
            found = is_candidate(reader, command) ? at : found;
        }
    }
    return found;
}

static uint8_t *compress_command_cb(void *reader, uint8_t *to, const uint8_t *command)
{
    const bool compresses = is_candidate(reader, command);
    struct iovec argument;

    for (const uint8_t *at = command + RECORD_HEADER_BYTES; at < command + entry_load32(command);) {
        at = entry_take_argument(at, &argument);
        const size_t len = compresses ? compressed_write(to + ARGUMENT_HEADER_BYTES, argument) : 0;
        to = len > 0 ? entry_store32(to, (uint32_t)len | ARGUMENT_IS_COMPRESSED) + len
                     : entry_put_argument(to, argument);
    }
    return to;
}

void store_entry_compress(void **data, size_t *len)
{
    uint8_t *entry = *data;
    struct store_request_reader reader = {0};

    if (entry_header_load(entry).flags != 0 || entry_header_load(entry).level < LEVEL_COMPRESSION) {
        return;
    }
    const size_t end = candidates_end(&reader, entry, *len);
    uint8_t *made = end > 0 ? swappable_malloc(*len) : NULL;
    if (made != NULL) {
        uint8_t *to = mempcpy(made, entry, ENTRY_HEADER_BYTES);
        made[1] = ENTRY_IS_COMPRESSED;
        for (size_t at = ENTRY_HEADER_BYTES; at < end; at += entry_load32(entry + at)) {
            to = record_rewrite(to, entry + at, compress_command_cb, &reader);
        }
        assert(to <= made + end);
        to = mempcpy(to, entry + end, *len - end);
        *len = (size_t)(to - made);
        free(entry);
        void *shrunk = realloc(made, *len);
        *data = shrunk != NULL ? shrunk : made;
    }
    store_request_reader_fini(&reader);
}
