/* Reading records back as the requests that they were made of. */
#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "store/commands/table.h"
#include "store/entry/expansion.h"
#include "store/entry/format.h"

static bool read_request(struct store_request_reader *r, const void *record, struct store_request *request);

void store_entry_reader_init(struct store_entry_reader *reader, const void *data, size_t len)
{
    assert(len >= ENTRY_HEADER_BYTES);
    *reader = (struct store_entry_reader){.next = (const uint8_t *)data + ENTRY_HEADER_BYTES,
                                          .left = entry_header_load(data).count,
                                          .is_compressed = (entry_header_load(data).flags & ENTRY_IS_COMPRESSED) != 0};
}

void store_entry_reader_fini(struct store_entry_reader *reader)
{
    store_request_reader_fini(&reader->record);
    free(reader->expansion);
    reader->expansion = NULL;
}

__attribute__((noinline)) static bool expand(struct store_entry_reader *reader)
{
    free(reader->expansion);
    const bool has_memory = expansion_new(reader->bytes, &reader->expansion);
    if (reader->expansion != NULL) {
        reader->bytes = expansion_record(reader->expansion);
        reader->len = record_header_load(reader->bytes).bytes;
    }
    return has_memory;
}

bool store_entry_next(struct store_entry_reader *reader)
{
    if (reader->left == 0 || reader->no_memory) {
        return false;
    }
    reader->bytes = reader->next;
    reader->len = record_header_load(reader->next).bytes;
    reader->next += reader->len;
    reader->no_memory =
        (reader->is_compressed && !expand(reader)) || !read_request(&reader->record, reader->bytes, &reader->request);
    reader->left--;
    return !reader->no_memory;
}

bool store_entry_next_command(struct store_entry_reader *reader)
{
    while (reader->left > 0 && record_header_load(reader->next).kind == RECORD_TRANSACTION) {
        reader->left = reader->left - 1 + record_header_load(reader->next).n; /* its commands are records, too */
        reader->next = record_commands(reader->next);
    }
    return store_entry_next(reader);
}

unsigned store_entry_skip(struct store_entry_reader *reader)
{
    assert(reader->left > 0);
    const struct record_header header = record_header_load(reader->next);
    reader->next += header.bytes;
    reader->left--;
    return header.kind == RECORD_TRANSACTION ? header.n : 1;
}

void store_request_reader_fini(struct store_request_reader *reader)
{
    free(reader->iov);
    free(reader->watches);
    free(reader->commands);
    *reader = (struct store_request_reader){0};
}

static bool grow(void **array, size_t *capacity, size_t needed, size_t size)
{
    if (needed <= *capacity) {
        return true;
    }
    return array_resize((void *)array, capacity, needed * 2, size);
}

/* Stores one command's name and arguments in iov[used..]. Returns NULL if memory is exhausted. */
static inline const uint8_t *take_command(struct store_request_reader *r, const uint8_t *at, size_t used,
                                          unsigned *argc)
{
    const struct record_header header = record_header_load(at);
    const struct store_command *command = command_by_number(header.number);

    assert(header.kind == RECORD_COMMAND);
    assert(command != NULL);
    *argc = header.n + 1;
    if (!grow((void **)&r->iov, &r->iov_capacity, used + *argc, sizeof *r->iov)) {
        return NULL;
    }
    r->iov[used] = (struct iovec){(void *)(uintptr_t)command->name, command->name_len};
    at += RECORD_HEADER_BYTES;
    for (unsigned i = 1; i < *argc; i++) {
        at = entry_take_argument(at, &r->iov[used + i]);
    }
    return at;
}

__attribute__((noinline)) static bool take_transaction(struct store_request_reader *r, const uint8_t *at,
                                                       struct store_request *request)
{
    const unsigned n_watches = entry_load32(at + RECORD_HEADER_BYTES), n_commands = record_header_load(at).n;
    size_t used = 0;

    at += TRANSACTION_HEADER_BYTES;
    if (!grow((void **)&r->watches, &r->watches_capacity, n_watches, sizeof *r->watches) ||
        !grow((void **)&r->commands, &r->commands_capacity, n_commands, sizeof *r->commands)) {
        return false;
    }
    for (unsigned i = 0; i < n_watches; i++) {
        const uint64_t revision = entry_load64(at);
        r->watches[i].revision = revision & (((uint64_t)1 << WATCH_DATABASE_SHIFT) - 1);
        r->watches[i].database = (unsigned)(revision >> WATCH_DATABASE_SHIFT);
        at = entry_take_argument(at + 8, &r->watches[i].key);
    }
    for (unsigned i = 0; i < n_commands; i++) {
        r->commands[i].database = record_header_load(at).database;
        at = take_command(r, at, used, &r->commands[i].argc);
        if (at == NULL) {
            return false;
        }
        used += r->commands[i].argc;
    }
    used = 0; /* the array does not move any more */
    for (unsigned i = 0; i < n_commands; i++) {
        r->commands[i].argv = r->iov + used;
        used += r->commands[i].argc;
    }
    *request = (struct store_request){
        .watches = r->watches, .n_watches = n_watches, .commands = r->commands, .n_commands = n_commands};
    return true;
}

static bool read_request(struct store_request_reader *r, const void *record, struct store_request *request)
{
    const struct record_header header = record_header_load(record);
    unsigned argc;

    if (header.kind == RECORD_TRANSACTION) {
        return take_transaction(r, record, request);
    }
    if (take_command(r, record, 0, &argc) == NULL) {
        return false;
    }
    *request = (struct store_request){
        .command = command_by_number(header.number), .argv = r->iov, .argc = argc, .database = header.database};
    return true;
}

bool store_request_read(struct store_request_reader *r, const void *record)
{
    return read_request(r, record, &r->request);
}
