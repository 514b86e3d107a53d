/* Building entries out of commands. */
#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/levels.h"
#include "base/number.h"
#include "base/swappable.h"
#include "store/commands/table.h"
#include "store/entry/format.h"
#include "store/plant.h"

#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "digests and entries are defined on little-endian words"
#endif

/* store_batch_clear keeps a buffer of up to this size. */
#define CLEARED_BYTES_KEPT ((size_t)64 * 1024)
/* Effects are copied in steps of this size. The first write to newly allocated memory is slow. */
#define COPY_CHUNK_BYTES ((size_t)256 * 1024)

void store_batch_init(struct store_batch *batch, size_t bytes_max)
{
    assert(bytes_max >= ENTRY_HEADER_BYTES);
    *batch = (struct store_batch){.bytes_max = bytes_max < ENTRY_BYTES_MAX ? bytes_max : ENTRY_BYTES_MAX};
}

void store_batch_fini(struct store_batch *batch)
{
    free(batch->data);
    *batch = (struct store_batch){.bytes_max = batch->bytes_max};
}

unsigned store_batch_count(const struct store_batch *batch)
{
    return batch->count;
}

size_t store_batch_bytes(const struct store_batch *batch)
{
    return batch->len > 0 ? batch->len : ENTRY_HEADER_BYTES;
}

static bool batch_grow(struct store_batch *batch, size_t needed)
{
    size_t capacity = batch->capacity < 512 ? 512 : batch->capacity;
    while (capacity < needed) {
        capacity *= 2;
    }
    capacity = capacity < batch->bytes_max ? capacity : batch->bytes_max;
    uint8_t *data = swappable_realloc(batch->data, batch->len, capacity);
    if (data != NULL) {
        batch->data = data;
        batch->capacity = capacity;
    }
    return data != NULL;
}

/* Reserve `bytes` more (and the entry's header before them); `*at` is where they go. */
static inline enum store_status batch_reserve(struct store_batch *batch, size_t bytes, uint8_t **at)
{
    const size_t len = store_batch_bytes(batch);
    if (bytes > batch->bytes_max - len) {
        return bytes > batch->bytes_max - ENTRY_HEADER_BYTES ? STORE_TOO_BIG : STORE_FULL;
    }
    if (len + bytes > batch->capacity && !batch_grow(batch, len + bytes)) {
        return STORE_NO_MEMORY;
    }
    *at = batch->data + len;
    return STORE_OK;
}

static uint8_t *put_header(uint8_t *at, const struct record_header *header)
{
    uint8_t *end = entry_store32(at, header->bytes);
    *end++ = header->kind;
    *end++ = header->database;
    *end++ = (uint8_t)header->number;
    *end++ = (uint8_t)(header->number >> 8);
    return entry_store32(end, header->n);
}

static const struct store_command *find(const struct iovec *argv, unsigned argc)
{
    return argc > 0 ? store_command_find(argv[0].iov_base, argv[0].iov_len) : NULL;
}

/* Returns the size of a command's record, or 0 if store_entry_check would refuse it. */
static inline size_t command_bytes(const struct store_command *command, struct store_queued queued)
{
    size_t bytes = RECORD_HEADER_BYTES;
    if (command == NULL || queued.argc > ENTRY_ARGUMENTS_MAX || queued.database >= STORE_DATABASES ||
        !store_command_arity_ok(command, queued.argc)) {
        return 0;
    }
    for (unsigned i = 1; i < queued.argc; i++) {
        if (queued.argv[i].iov_len > STORE_VALUE_BYTES_MAX) {
            return 0;
        }
        bytes += ARGUMENT_HEADER_BYTES + queued.argv[i].iov_len;
    }
    return bytes;
}

static inline uint8_t *put_command(uint8_t *at, const struct store_command *command, struct store_queued queued)
{
    uint8_t *end = put_header(at, &(struct record_header){.kind = RECORD_COMMAND,
                                                          .database = (uint8_t)queued.database,
                                                          .number = command->number,
                                                          .n = queued.argc - 1});
    for (unsigned i = 1; i < queued.argc; i++) {
        end = entry_put_argument(end, queued.argv[i]);
    }
    entry_store32(at, (uint32_t)(end - at));
    return end;
}

/* Returns the size of a transaction's record, or 0 if store_entry_check would refuse it. */
__attribute__((noinline)) static size_t transaction_bytes(const struct store_request *request)
{
    size_t bytes = TRANSACTION_HEADER_BYTES;
    if (request->n_watches > ENTRY_WATCHES_MAX) {
        return 0;
    }
    for (unsigned i = 0; i < request->n_watches; i++) {
        bytes += WATCH_HEADER_BYTES + request->watches[i].key.iov_len;
        if (request->watches[i].key.iov_len > STORE_VALUE_BYTES_MAX ||
            request->watches[i].revision >> WATCH_DATABASE_SHIFT != 0 ||
            request->watches[i].database >= STORE_DATABASES) {
            return 0;
        }
    }
    for (unsigned i = 0; i < request->n_commands; i++) {
        const struct store_queued *queued = &request->commands[i];
        const size_t more = command_bytes(find(queued->argv, queued->argc), *queued);
        if (more == 0) {
            return 0;
        }
        bytes += more;
    }
    return bytes;
}

__attribute__((noinline)) static void put_transaction(uint8_t *at, const struct store_request *request, size_t bytes)
{
    at = put_header(
        at, &(struct record_header){.bytes = (uint32_t)bytes, .kind = RECORD_TRANSACTION, .n = request->n_commands});
    at = entry_store32(at, request->n_watches);
    for (unsigned i = 0; i < request->n_watches; i++) {
        at = entry_store64(at, request->watches[i].revision | (uint64_t)request->watches[i].database
                                                                  << WATCH_DATABASE_SHIFT);
        at = entry_put_argument(at, request->watches[i].key);
    }
    for (unsigned i = 0; i < request->n_commands; i++) {
        const struct store_queued *queued = &request->commands[i];
        at = put_command(at, find(queued->argv, queued->argc), *queued);
    }
}

/* Returns the size of the request's record, or 0 if store_entry_check would refuse it. */
size_t store_request_bytes(const struct store_request *request)
{
    const struct store_queued single = {request->argv, request->argc, request->database};
    return request->command == NULL ? transaction_bytes(request) : command_bytes(request->command, single);
}

void store_request_write(uint8_t *at, const struct store_request *request, size_t bytes)
{
    if (request->command == NULL) {
        put_transaction(at, request, bytes);
    } else {
        (void)put_command(at, request->command, (struct store_queued){request->argv, request->argc, request->database});
    }
}

enum store_status store_batch_add_request(struct store_batch *batch, const struct store_request *request)
{
    const size_t bytes = store_request_bytes(request);
    uint8_t *at;
    if (bytes == 0) {
        return STORE_MALFORMED;
    }
    enum store_status status = batch_reserve(batch, bytes, &at);
    if (status == STORE_OK) {
        store_request_write(at, request, bytes);
        batch->len = (size_t)(at - batch->data) + bytes;
        batch->count++;
    }
    return status;
}

enum store_status store_batch_add(struct store_batch *batch, const struct iovec *argv, unsigned argc)
{
    const struct store_request request = {.command = find(argv, argc), .argv = argv, .argc = argc};
    return request.command == NULL ? STORE_MALFORMED : store_batch_add_request(batch, &request);
}

enum store_status store_batch_add_transaction(struct store_batch *batch, const struct store_watch *watches,
                                              unsigned n_watches, const struct store_queued *commands,
                                              unsigned n_commands)
{
    const struct store_request request = {
        .watches = watches, .n_watches = n_watches, .commands = commands, .n_commands = n_commands};
    return store_batch_add_request(batch, &request);
}

enum store_status store_batch_add_record(struct store_batch *batch, const struct store_record *record)
{
    uint8_t *at;
    enum store_status status = batch_reserve(batch, record->len, &at);
    if (status == STORE_OK) {
        memcpy(at, record->bytes, record->len);
        batch->len = (size_t)(at - batch->data) + record->len;
        batch->count++;
    }
    return status;
}

static void copy_in_chunks(uint8_t *to, const uint8_t *from, size_t bytes, const struct store_pause *pause)
{
    size_t at = 0;
    for (; pause != NULL && bytes - at > COPY_CHUNK_BYTES; at += COPY_CHUNK_BYTES) {
        memcpy(to + at, from + at, COPY_CHUNK_BYTES);
        (void)pause->ask(pause->ctx);
    }
    memcpy(to + at, from + at, bytes - at);
}

static void copy_records(uint8_t *to, const struct store_batch *commands, size_t bytes, const struct store_pause *pause)
{
    const uint8_t *from = commands->data + ENTRY_HEADER_BYTES;
    if (!STORE_PLANT(STORE_PLANT_EFFECTS_REVERSED)) {
        copy_in_chunks(to, from, bytes, pause);
        return;
    }
    for (size_t at = 0, len; at < bytes; at += len) {
        len = record_header_load(from + at).bytes;
        memcpy(to + bytes - at - len, from + at, len);
    }
}

enum store_status store_batch_add_effects(struct store_batch *batch, const struct store_batch *commands,
                                          uint32_t checksum, const struct store_pause *pause)
{
    const size_t records = commands->count > 0 ? commands->len - ENTRY_HEADER_BYTES : 0;
    const size_t head = commands->count == 1 && checksum == 0 ? 0 : TRANSACTION_HEADER_BYTES;
    uint8_t *at;
    const enum store_status status = batch_reserve(batch, head + records, &at);
    if (status != STORE_OK) {
        return status;
    }
    if (head > 0) {
        const struct record_header header = {.bytes = (uint32_t)(head + records),
                                             .kind = RECORD_TRANSACTION,
                                             .database = (uint8_t)checksum,
                                             .number = (uint16_t)(checksum >> 8),
                                             .n = commands->count};
        entry_store32(put_header(at, &header), 0);
    }
    if (records > 0) {
        copy_records(at + head, commands, records, pause);
    }
    batch->len = (size_t)(at - batch->data) + head + records;
    batch->count++;
    return STORE_OK;
}

void store_batch_clear(struct store_batch *batch)
{
    if (batch->capacity > CLEARED_BYTES_KEPT) {
        store_batch_fini(batch);
    }
    batch->len = 0;
    batch->count = 0;
}

void store_batch_truncate(struct store_batch *batch, unsigned count, size_t bytes)
{
    assert(count <= batch->count && bytes <= batch->len);
    batch->count = count;
    batch->len = bytes;
}

struct store_record *store_record_copy(const void *bytes, size_t len)
{
    struct store_record *record = len <= ENTRY_BYTES_MAX ? swappable_malloc(sizeof *record + len) : NULL;
    if (record != NULL) {
        record->len = (uint32_t)len;
        if (bytes != NULL) {
            memcpy(record->bytes, bytes, len);
        }
    }
    return record;
}

struct store_record *store_record_new(const struct store_request *request)
{
    const size_t bytes = store_request_bytes(request);
    struct store_record *record = bytes > 0 ? store_record_copy(NULL, bytes) : NULL;
    if (record != NULL) {
        store_request_write(record->bytes, request, bytes);
    }
    return record;
}

uint8_t *record_rewrite(uint8_t *to, const uint8_t *record,
                        uint8_t *(*put)(void *ctx, uint8_t *to, const uint8_t *command), void *ctx)
{
    const uint8_t *command = record_commands(record);
    uint8_t *end = mempcpy(to, record, (size_t)(command - record));
    for (; command < record + entry_load32(record); command += entry_load32(command)) {
        uint8_t *begin = end;
        end = put(ctx, mempcpy(begin, command, RECORD_HEADER_BYTES), command);
        entry_store32(begin, (uint32_t)(end - begin));
    }
    entry_store32(to, (uint32_t)(end - to));
    return end;
}

void store_entry_set_time(void *data, uint64_t time_ms)
{
    entry_store64((uint8_t *)data + 8, time_ms);
}

void store_entry_set_peak(void *data, uint64_t bytes)
{
    uint8_t *entry = data;
    const unsigned exponent = 61 - (unsigned)__builtin_clzll(bytes | 8);
    uint8_t peak = (uint8_t)min_u64(4 * (uint64_t)exponent, ENTRY_PEAK_MAX);

    while (peak < ENTRY_PEAK_MAX && entry_peak_bytes(peak) < bytes) {
        peak++;
    }
    entry[3] = entry_header_load(entry).level >= LEVEL_PEAKS ? peak : 0;
}

enum store_status store_batch_seal(struct store_batch *batch, uint64_t time_ms, unsigned level, void **data,
                                   size_t *len)
{
    uint8_t *at;
    enum store_status status = batch_reserve(batch, 0, &at);
    if (status != STORE_OK) {
        return status;
    }
    size_t bytes = store_batch_bytes(batch);
    level = level < STORE_LEVEL_MAX ? level : STORE_LEVEL_MAX; /* a level may bring nothing new for the store */
    /* Level 4 added nothing to the store, and its releases refuse entries that name it. */
    level = level == 4 ? 3 : level;
    memset(batch->data, 0, ENTRY_HEADER_BYTES);
    batch->data[0] = ENTRY_VERSION;
    batch->data[2] = (uint8_t)(level > 1 ? level : 0);
    batch->data[3] = 0;
    entry_store32(batch->data + 4, batch->count);
    store_entry_set_time(batch->data, time_ms);
    assert(store_entry_check(batch->data, bytes) == STORE_OK);
    *data = batch->data;
    *len = bytes;
    *batch = (struct store_batch){.bytes_max = batch->bytes_max};
    return STORE_OK;
}
