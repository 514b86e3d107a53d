#include "cmd/lockstepd/executor/remote/level1.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/executor/render.h"

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static void put_u32(struct resp_buffer *to, size_t value)
{
    const uint32_t v = (uint32_t)value;

    resp_buffer_append(to, &v, sizeof v);
}

static void put_bytes(struct resp_buffer *to, struct iovec bytes)
{
    put_u32(to, bytes.iov_len);
    resp_buffer_append(to, bytes.iov_base, bytes.iov_len);
}

static void put_argv(struct resp_buffer *to, const struct iovec *argv, unsigned argc)
{
    put_u32(to, argc);
    for (unsigned i = 0; i < argc; i++) {
        put_bytes(to, argv[i]);
    }
}

static void put_transaction(struct resp_buffer *to, const struct store_request *request)
{
    put_u32(to, request->n_watches);
    put_u32(to, request->n_commands);
    for (unsigned i = 0; i < request->n_watches; i++) {
        resp_buffer_append(to, &request->watches[i].revision, sizeof request->watches[i].revision);
        put_bytes(to, request->watches[i].key);
    }
    for (unsigned i = 0; i < request->n_commands; i++) {
        put_argv(to, request->commands[i].argv, request->commands[i].argc);
    }
}

bool level1_write(struct resp_buffer *to, const struct store_record *record)
{
    struct store_request_reader reader = {0};
    const bool read = store_request_read(&reader, record->bytes);

    if (read && reader.request.command != NULL) {
        put_argv(to, reader.request.argv, reader.request.argc);
    } else if (read) {
        put_transaction(to, &reader.request);
    }
    store_request_reader_fini(&reader);
    return read && !to->failed;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

struct cursor {
    const uint8_t *at;
    size_t left;
};

static bool take(struct cursor *c, void *to, size_t len)
{
    if (c->left < len) {
        return false;
    }
    memcpy(to, c->at, len);
    c->at += len;
    c->left -= len;
    return true;
}

static bool take_bytes(struct cursor *c, struct iovec *v)
{
    uint32_t len;

    if (!take(c, &len, sizeof len) || c->left < len) {
        return false;
    }
    *v = (struct iovec){(void *)(uintptr_t)c->at, len};
    c->at += len;
    c->left -= len;
    return true;
}

/* Read a count of items of at least `least` bytes each. It must fit the input, which bounds the allocation. */
static bool take_count(struct cursor *c, size_t least, uint32_t *count)
{
    return take(c, count, sizeof *count) && *count <= c->left / least;
}

/* Read arguments into a malloc'd *argv, which is NULL on failure. */
static bool take_argv(struct cursor *c, struct iovec **argv, unsigned *argc)
{
    *argv = NULL;
    if (!take_count(c, 4, argc) || *argc == 0) {
        return false;
    }
    *argv = malloc(*argc * sizeof **argv);
    for (uint32_t i = 0; *argv != NULL && i < *argc; i++) {
        if (!take_bytes(c, &(*argv)[i])) {
            free(*argv);
            *argv = NULL;
        }
    }
    return *argv != NULL;
}

static struct store_record *read_command(struct cursor *c)
{
    struct store_record *record = NULL;
    struct iovec *argv;
    unsigned argc;

    if (take_argv(c, &argv, &argc) && c->left == 0) {
        const struct store_request request = {
            .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = argc};
        record = request.command != NULL ? store_record_new(&request) : NULL;
    }
    free(argv);
    return record;
}

static bool take_watches(struct cursor *c, struct store_watch *watches, uint32_t n)
{
    bool ok = true;

    for (uint32_t i = 0; ok && i < n; i++) {
        ok = take(c, &watches[i].revision, sizeof watches[i].revision) && take_bytes(c, &watches[i].key);
    }
    return ok;
}

static struct store_record *read_transaction(struct cursor *c)
{
    struct store_record *record = NULL;
    uint32_t n_watches, n_commands, n = 0;

    if (!take_count(c, 12, &n_watches) || !take_count(c, 4, &n_commands)) {
        return NULL;
    }
    struct store_watch *watches = calloc((size_t)n_watches + 1, sizeof *watches);
    struct store_queued *commands = calloc((size_t)n_commands + 1, sizeof *commands);
    if (watches != NULL && commands != NULL && take_watches(c, watches, n_watches)) {
        struct iovec *argv;
        while (n < n_commands && take_argv(c, &argv, &commands[n].argc)) {
            commands[n++].argv = argv;
        }
        if (n == n_commands && c->left == 0) {
            record = store_record_new(&(struct store_request){
                .watches = watches, .n_watches = n_watches, .commands = commands, .n_commands = n_commands});
        }
    }
    while (n > 0) {
        free((void *)(uintptr_t)commands[--n].argv);
    }
    free(watches);
    free(commands);
    return record;
}

struct store_record *level1_read(const uint8_t *bytes, size_t len, bool transaction)
{
    struct cursor c = {bytes, len};

    return transaction ? read_transaction(&c) : read_command(&c);
}

/* --- In frames ---------------------------------------------------------------------------------------------------- */

void level1_request_append(struct resp_buffer *items, const struct wire_request *request,
                           const struct store_record *record, bool transaction)
{
    struct wire_request old = *request;
    struct resp_buffer bytes = {0};

    items->failed = !level1_write(&bytes, record) || items->failed;
    old.form = transaction ? WIRE_TRANSACTION_LEVEL1 : WIRE_COMMAND_LEVEL1;
    old.bytes = (const uint8_t *)bytes.data;
    old.len = (uint32_t)bytes.len;
    wire_request_append(items, &old);
    resp_buffer_fini(&bytes);
}

void level1_play_reply(const struct wire_reply *reply, const char *error, struct store_reply *to)
{
    struct reply_record record;

    reply_record_init(&record);
    if (render_read(&record, reply->bytes, reply->len)) {
        reply_play_bytes(record.data, record.len, to);
    } else {
        to->ops->error(to, error, strlen(error));
    }
    reply_record_fini(&record);
}
