#include "cmd/lockstep/redis/files/scratch.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/files/durable.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/export.h"
#include "store/script.h"

#define STOPPED_MS 1u
#define ENTRY_BYTES_MAX ((size_t)1 << 30)

struct scratch {
    struct store *store;
    struct store_scripts *scripts;
    struct store_batch batch;
    struct reply_record reply;
    uint64_t time_ms; /* the time of the command that is being executed */
    int fd;
    bool has_saved;
};

static const char *goes_on(void *ctx)
{
    (void)ctx;
    return NULL;
}

static void ignore_log(void *ctx, int level, const char *text, size_t len)
{
    (void)ctx, (void)level, (void)text, (void)len;
}

struct scratch *scratch_new(void)
{
    /* Equal seeds give equal RDB files, so that an interrupted import can continue. */
    static const struct store_config config = {.hash_seed = 1, .secret_seed = 1};
    static const struct store_script_host host = {.ask = goes_on, .log = ignore_log};
    struct scratch *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    store_batch_init(&s->batch, ENTRY_BYTES_MAX);
    reply_record_init(&s->reply);
    s->store = store_new(&config);
    s->scripts = s->store != NULL ? store_scripts_new(s->store, &host) : NULL;
    if (s->scripts == NULL) {
        scratch_free(s);
        return NULL;
    }
    return s;
}

void scratch_free(struct scratch *s)
{
    if (s->scripts != NULL) {
        store_scripts_free(s->scripts);
    }
    store_free(s->store);
    store_batch_fini(&s->batch);
    reply_record_fini(&s->reply);
    free(s);
}

/* --- Time --------------------------------------------------------------------------------------------------------- */

static bool has_option(const struct store_request *request, unsigned from, const char *word)
{
    bool found = false;
    for (unsigned i = from; i < request->argc; i++) {
        found = found || arg_is(request->argv[i], word);
    }
    return found;
}

/* True if the command depends on the clock: consumer groups record delivery times, and old versions of Redis log
 * lifetimes instead of deadlines. */
static bool needs_clock(const struct store_request *request)
{
    static const char *const names[] = {"XCLAIM", "XGROUP", "EXPIRE", "PEXPIRE", "SETEX", "PSETEX"};
    const struct iovec name = request->argv[0];
    bool found = arg_is(name, "SET") ? has_option(request, 3, "EX") || has_option(request, 3, "PX")
                                     : arg_is(name, "RESTORE") && !has_option(request, 4, "ABSTTL");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        found = found || arg_is(name, names[i]);
    }
    return found;
}

static void keep_alive(void *ctx, struct iovec key, unsigned use)
{
    struct scratch *s = ctx;
    const uint64_t deadline_ms = store_key_deadline_ms(s->store, key);
    (void)use;
    s->time_ms = deadline_ms <= s->time_ms ? deadline_ms - 1 : s->time_ms;
}

static void choose_time(struct scratch *s, const struct store_request *request, uint64_t now_ms)
{
    s->time_ms = STOPPED_MS;
    if (needs_clock(request)) {
        s->time_ms = now_ms;
        store_select(s->store, request->database);
        (void)store_command_keys(store_command_measured(request->command, request->argv, request->argc), request->argv,
                                 request->argc, keep_alive, s);
        store_select(s->store, 0);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static struct store_reply *begin_cb(void *ctx, unsigned i)
{
    struct scratch *s = ctx;
    (void)i;
    store_set_time(s->store, s->time_ms);
    return &s->reply.reply;
}

static void end_cb(void *ctx, unsigned i)
{
    struct scratch *s = ctx;
    (void)i;
    store_set_time(s->store, STOPPED_MS);
}

/* Adds the effects of a script, or of FUNCTION, to the batch. */
static bool run_script(struct scratch *s, const struct store_request *request)
{
    const struct store_speculation trial = {
        .time_ms = STOPPED_MS, .level = STORE_LEVEL_MAX, .memory_left = UINT64_MAX, .memory_max = UINT64_MAX};
    store_speculation_begin(s->scripts, &trial);
    const enum store_speculation_result result = store_speculation_run(s->scripts, request, &s->batch, &s->reply);
    store_speculation_end(s->scripts);
    return result != STORE_SPECULATION_LATER;
}

static bool apply(struct scratch *s, const struct store_request *request, uint64_t now_ms)
{
    const struct store_apply_hooks hooks = {.ctx = s, .begin = begin_cb, .end = end_cb};
    void *entry;
    size_t len;
    choose_time(s, request, now_ms);
    if (!(store_request_has_script(request) ? run_script(s, request)
                                            : store_batch_add_request(&s->batch, request) == STORE_OK) ||
        store_batch_seal(&s->batch, STOPPED_MS, STORE_LEVEL_MAX, &entry, &len) != STORE_OK) {
        return false;
    }
    store_apply(s->store, entry, len, &hooks);
    free(entry);
    return true;
}

bool scratch_execute(struct scratch *s, const struct target_request *write, uint64_t now_ms,
                     char error[TARGET_ERROR_MAX])
{
    const struct store_request request = {.command =
                                              store_command_find(write->argv[0].iov_base, write->argv[0].iov_len),
                                          .argv = write->argv,
                                          .argc = write->argc,
                                          .database = write->database};
    struct reply_reader reader;
    struct reply_element reply = {0};
    assert(write->database < STORE_DATABASES);
    reply_record_clear(&s->reply);
    if (request.command == NULL || (request.command->flags & (COMMAND_INTERNAL | COMMAND_GUARD)) != 0) {
        snprintf(error, TARGET_ERROR_MAX, "Lockstep does not have this command");
        return false;
    }
    if (store_command_check(request.command, request.argv, request.argc, &s->reply.reply) &&
        !apply(s, &request, now_ms)) {
        snprintf(error, TARGET_ERROR_MAX, "it is no write, or is too large");
        return false;
    }
    if (s->reply.len > 0 && !s->reply.failed) {
        reply_reader_init(&reader, s->reply.data, s->reply.len);
        reply_next(&reader, &reply);
    }
    if (reply.kind == REPLY_ERROR) {
        snprintf(error, TARGET_ERROR_MAX, "%.*s", (int)reply.text.iov_len, (const char *)reply.text.iov_base);
    }
    return reply.kind != REPLY_ERROR;
}

/* --- Saving ------------------------------------------------------------------------------------------------------- */

static void put_cb(void *ctx, const void *data, size_t len)
{
    struct scratch *s = ctx;
    s->has_saved = s->has_saved && fd_write_all(s->fd, data, len);
}

/* Called only for ledgers, which no Redis file contains. */
static void left_out_cb(void *ctx, unsigned database, struct iovec name, const char *what)
{
    struct scratch *s = ctx;
    (void)database, (void)name, (void)what;
    s->has_saved = false;
    errno = ENOTSUP;
}

bool scratch_save(struct scratch *s, int fd)
{
    s->fd = fd;
    s->has_saved = true;
    store_export_rdb(s->store,
                     &(struct store_export){.put = put_cb, .left_out = left_out_cb, .ctx = s, .for_import = true});
    return s->has_saved;
}
