#include "tests/sim/sites/dataset.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/snapshot.h"

#define HASH_SEED 42u
#define ENTRY_BYTES_MAX ((size_t)1 << 24)
#define WORDS_MAX 512u
#define COMMANDS_MAX 16u

static void must(bool is_done)
{
    if (!is_done) {
        abort();
    }
}

/* --- Stores ------------------------------------------------------------------------------------------------------- */

struct store *site_dataset_store_new(void)
{
    struct store *store = store_new(&(struct store_config){.hash_seed = HASH_SEED});
    must(store != NULL);
    return store;
}

struct loading {
    struct store_loader *loader;
    bool is_ok;
};

static void feed_cb(void *ctx, const void *data, size_t len)
{
    struct loading *loading = ctx;
    loading->is_ok = loading->is_ok && store_loader_feed(loading->loader, data, len) == STORE_OK;
}

struct store *dataset_snapshot(const struct site_dataset *dataset)
{
    struct store *store = site_dataset_store_new();
    struct loading loading = {.loader = store_loader_new(store, 0), .is_ok = true};
    struct store_snapshot *snapshot = store_snapshot_begin(dataset->store, STORE_SNAPSHOT_SIDE_BYTES);
    enum store_snapshot_state state;
    must(loading.loader != NULL && snapshot != NULL);
    do {
        state = store_snapshot_step(snapshot, 65536, feed_cb, &loading);
    } while (state == STORE_SNAPSHOT_MORE);
    const bool is_ok = state == STORE_SNAPSHOT_DONE && loading.is_ok && store_loader_finish(loading.loader) == STORE_OK;
    store_snapshot_end(snapshot);
    store_loader_free(loading.loader);
    if (!is_ok) {
        store_free(store);
    }
    return is_ok ? store : NULL;
}

/* --- The log ------------------------------------------------------------------------------------------------------ */

/* Takes `data`. */
static void apply(struct site_dataset *dataset, void *data, size_t len, const struct store_apply_hooks *hooks)
{
    if (dataset->n_entries % 256 == 0) {
        dataset->log = realloc(dataset->log, (dataset->n_entries + 256) * sizeof *dataset->log);
    }
    must(dataset->log != NULL && store_entry_check(data, len) == STORE_OK);
    store_apply(dataset->store, data, len, hooks);
    dataset->log[dataset->n_entries++] = (struct dataset_entry){data, len, store_digest(dataset->store)};
}

void dataset_init(struct site_dataset *dataset, const struct site_dataset *earlier, unsigned n)
{
    *dataset = (struct site_dataset){.store = site_dataset_store_new(), .level = STORE_LEVEL_MAX};
    reply_record_init(&dataset->replies);
    for (unsigned i = 0; i < n; i++) {
        void *data = malloc(earlier->log[i].len);
        must(data != NULL);
        apply(dataset, memcpy(data, earlier->log[i].data, earlier->log[i].len), earlier->log[i].len, NULL);
    }
    dataset->time_ms = store_time_ms(dataset->store);
}

void site_dataset_fini(struct site_dataset *dataset)
{
    if (dataset->scripts != NULL) {
        store_scripts_free(dataset->scripts);
    }
    store_free(dataset->store);
    for (unsigned i = 0; i < dataset->n_entries; i++) {
        free(dataset->log[i].data);
    }
    free(dataset->log);
    free(dataset->text);
    reply_record_fini(&dataset->replies);
}

static struct store_reply *begin_cb(void *ctx, unsigned i)
{
    (void)i;
    return ctx;
}

static void end_cb(void *ctx, unsigned i)
{
    (void)ctx;
    (void)i;
}

static void not_here_cb(void *ctx, unsigned i, const struct store_prefix *row)
{
    struct store_reply *reply = ctx;
    (void)i;
    (void)row;
    if (reply != NULL) {
        reply->ops->error(reply, "CROSSSLOT", strlen("CROSSSLOT"));
    }
}

/* Ends the batch. `reply` may be NULL. */
static void seal(struct site_dataset *dataset, struct store_batch *batch, struct store_reply *reply)
{
    const struct store_apply_hooks hooks = {.ctx = reply, .begin = begin_cb, .end = end_cb, .not_here = not_here_cb};
    void *data;
    size_t len;
    must(store_batch_seal(batch, dataset->time_ms, dataset->level, &data, &len) == STORE_OK);
    store_batch_fini(batch);
    apply(dataset, data, len, &hooks);
}

void dataset_append(struct site_dataset *dataset, struct store_record *const *records, unsigned n, bool *is_ok)
{
    struct store_batch batch;
    struct reply_reader reader;
    struct reply_element element;
    store_batch_init(&batch, ENTRY_BYTES_MAX);
    for (unsigned i = 0; i < n; i++) {
        must(store_batch_add_record(&batch, records[i]) == STORE_OK);
    }
    reply_record_clear(&dataset->replies);
    seal(dataset, &batch, &dataset->replies.reply);
    reply_reader_init(&reader, dataset->replies.data, dataset->replies.len);
    for (unsigned i = 0; i < n; i++) {
        struct reply_reader first = reader;
        reply_next(&first, &element);
        is_ok[i] = element.kind != REPLY_ERROR;
        reply_skip(&reader);
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static const char *ask_cb(void *ctx)
{
    (void)ctx;
    return NULL;
}

/* Gives whether the script has its reply. */
static bool try_script(struct site_dataset *dataset, const struct store_request *request, struct store_batch *effects)
{
    const struct store_speculation trial = {.time_ms = dataset->time_ms,
                                            .level = dataset->level,
                                            .memory_left = UINT64_MAX,
                                            .memory_max = UINT64_MAX,
                                            .no_memory = "OOM",
                                            .not_here = "CROSSSLOT",
                                            .other_group = "CROSSSLOT",
                                            .all_groups = "CROSSSLOT"};
    if (dataset->scripts == NULL) {
        dataset->scripts = store_scripts_new(dataset->store, &(struct store_script_host){.ask = ask_cb});
        must(dataset->scripts != NULL);
    }
    store_speculation_begin(dataset->scripts, &trial);
    const enum store_speculation_result result =
        store_speculation_run(dataset->scripts, request, effects, &dataset->replies);
    store_speculation_end(dataset->scripts);
    return result == STORE_SPECULATION_ANSWERED;
}

/* Adds the reply to `dataset->replies`. */
static void execute(struct site_dataset *dataset, const struct store_request *request)
{
    struct store_reply *reply = &dataset->replies.reply;
    struct store_batch batch;
    store_batch_init(&batch, ENTRY_BYTES_MAX);
    if (store_request_has_script(request)) {
        seal(dataset, &batch, try_script(dataset, request, &batch) ? NULL : reply);
    } else if (request->command == NULL || (request->command->flags & COMMAND_WRITE) != 0) {
        must(store_batch_add_request(&batch, request) == STORE_OK);
        seal(dataset, &batch, reply);
    } else {
        if (store_time_ms(dataset->store) < dataset->time_ms) {
            seal(dataset, &batch, NULL);
        }
        store_select(dataset->store, request->database);
        store_read(dataset->store, request->command, request->argv, request->argc, reply);
        store_select(dataset->store, 0);
    }
}

static void execute_words(struct site_dataset *dataset, unsigned database, const struct iovec *argv, unsigned argc)
{
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    must(command != NULL && store_command_arity_ok(command, argc));
    execute(dataset, &(struct store_request){.command = command, .argv = argv, .argc = argc, .database = database});
}

/* Reads one command into `words`. Returns what follows it. */
static const char *parse(const char *at, struct store_queued *command, struct iovec *words, unsigned room)
{
    *command = (struct store_queued){.argv = words};
    while (*at != '\0' && *at != ';') {
        struct iovec word = arg_of(at);
        word.iov_len = strcspn(at, " ;");
        if (command->argc == 0 && at[0] == '@') {
            command->database = (unsigned)strtoul(at + 1, NULL, 10);
        } else {
            must(command->argc < room);
            words[command->argc++] = arg_is(word, "''") ? arg_of("") : word;
        }
        at += word.iov_len + strspn(at + word.iov_len, " ");
    }
    must(command->argc > 0);
    return at + strspn(at, "; ");
}

static void execute_line(struct site_dataset *dataset, const char *line)
{
    struct iovec words[WORDS_MAX];
    struct store_queued commands[COMMANDS_MAX];
    struct store_request transaction = {.commands = commands};
    struct store_watch watch = {0};
    unsigned n_words = 0;
    if (strncmp(line, "EVAL ", 5) == 0) {
        execute_words(dataset, 0, (struct iovec[]){arg_of("EVAL"), arg_of(line + 5), arg_of("0")}, 3);
        return;
    }
    do {
        must(transaction.n_commands < COMMANDS_MAX);
        line = parse(line, &commands[transaction.n_commands], words + n_words, WORDS_MAX - n_words);
        n_words += commands[transaction.n_commands++].argc;
    } while (*line != '\0');
    if (transaction.n_commands == 1) {
        execute_words(dataset, commands[0].database, commands[0].argv, commands[0].argc);
        return;
    }
    if (arg_is(words[0], "WATCH")) {
        watch = (struct store_watch){.key = words[1], .revision = store_watch_revision(dataset->store, words[1])};
        transaction = (struct store_request){
            .watches = &watch, .n_watches = 1, .commands = commands + 1, .n_commands = transaction.n_commands - 1};
    }
    execute(dataset, &transaction);
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void put(struct site_dataset *dataset, const char *mark, struct iovec bytes)
{
    const size_t needed = dataset->len + strlen(mark) + bytes.iov_len + 2;
    if (needed > dataset->capacity) {
        dataset->capacity = 2 * needed;
        dataset->text = realloc(dataset->text, dataset->capacity);
        must(dataset->text != NULL);
    }
    dataset->len += (size_t)snprintf(dataset->text + dataset->len, dataset->capacity - dataset->len, "%s%s",
                                     dataset->len > 0 ? " " : "", mark);
    for (size_t i = 0; i < bytes.iov_len; i++) {
        const char c = ((const char *)bytes.iov_base)[i];
        dataset->text[dataset->len++] = (char)(c != '\0' ? c : '~');
    }
    dataset->text[dataset->len] = '\0';
}

static const char *render(struct site_dataset *dataset)
{
    struct reply_reader reader;
    struct reply_element element;
    char mark[40];
    dataset->len = 0;
    for (reply_reader_init(&reader, dataset->replies.data, dataset->replies.len); reader.left > 0;) {
        reply_next(&reader, &element);
        const enum reply_kind kind = element.kind;
        if (kind == REPLY_STATUS || kind == REPLY_ERROR || kind == REPLY_BULK) {
            put(dataset, kind == REPLY_STATUS ? "+" : kind == REPLY_ERROR ? "-" : "$", element.text);
            continue;
        }
        if (kind == REPLY_INTEGER || kind == REPLY_BOOLEAN) {
            (void)snprintf(mark, sizeof mark, ":%" PRId64, element.integer);
        } else if (kind == REPLY_REAL) {
            (void)snprintf(mark, sizeof mark, ",%.17g", element.real);
        } else if (kind == REPLY_NULL || kind == REPLY_NULL_ARRAY) {
            (void)snprintf(mark, sizeof mark, "_");
        } else {
            (void)snprintf(mark, sizeof mark, "*%zu", element.n);
        }
        put(dataset, mark, (struct iovec){0});
    }
    must(dataset->len > 0);
    return dataset->text;
}

const char *dataset_ask(struct site_dataset *dataset, const char *line)
{
    reply_record_clear(&dataset->replies);
    execute_line(dataset, line);
    return render(dataset);
}

/* Executes a command whose only argument is the key, and gives the first element of its reply. */
static struct reply_element ask_about(struct site_dataset *dataset, unsigned database, const char *name,
                                      const char *key)
{
    struct reply_reader reader;
    struct reply_element element;
    reply_record_clear(&dataset->replies);
    execute_words(dataset, database, (struct iovec[]){arg_of(name), arg_of(key)}, 2);
    reply_reader_init(&reader, dataset->replies.data, dataset->replies.len);
    reply_next(&reader, &element);
    return element;
}

struct item {
    struct reply_element name, value;
};

static int compare_items(const void *a, const void *b)
{
    const struct iovec x = ((const struct item *)a)->name.text, y = ((const struct item *)b)->name.text;
    return x.iov_len != y.iov_len ? (x.iov_len < y.iov_len ? -1 : 1) : memcmp(x.iov_base, y.iov_base, x.iov_len);
}

/* Sorts the reply, a map or a set: the order of a small hash or set is that in which its elements have arrived. */
static void sort_reply(struct site_dataset *dataset)
{
    struct reply_record unsorted = dataset->replies;
    struct store_reply *reply = &dataset->replies.reply;
    struct reply_reader reader;
    struct reply_element all;
    reply_record_init(&dataset->replies);
    reply_reader_init(&reader, unsorted.data, unsorted.len);
    reply_next(&reader, &all);
    struct item *items = calloc(all.n, sizeof *items);
    must(items != NULL);
    for (size_t i = 0; i < all.n; i++) {
        reply_next(&reader, &items[i].name);
        if (all.kind == REPLY_MAP) {
            reply_next(&reader, &items[i].value);
        }
    }
    qsort(items, all.n, sizeof *items, compare_items);
    reply->ops->aggregate(reply, all.kind == REPLY_MAP ? STORE_MAP : STORE_SET, all.n);
    for (size_t i = 0; i < all.n; i++) {
        reply->ops->bulk(reply, items[i].name.text.iov_base, items[i].name.text.iov_len);
        if (all.kind == REPLY_MAP) {
            reply->ops->bulk(reply, items[i].value.text.iov_base, items[i].value.text.iov_len);
        }
    }
    free(items);
    reply_record_fini(&unsorted);
}

const char *dataset_describe(struct site_dataset *dataset, unsigned database, const char *key)
{
    const struct iovec type = ask_about(dataset, database, "TYPE", key).text;
    if (arg_is(type, "hash") || arg_is(type, "set")) {
        (void)ask_about(dataset, database, arg_is(type, "hash") ? "HGETALL" : "SMEMBERS", key);
        sort_reply(dataset);
    } else if (arg_is(type, "zset")) {
        const struct iovec argv[] = {arg_of("ZRANGE"), arg_of(key), arg_of("0"), arg_of("-1"), arg_of("WITHSCORES")};
        execute_words(dataset, database, argv, 5);
    } else {
        (void)ask_about(dataset, database, "GET", key);
    }
    execute_words(dataset, database, (struct iovec[]){arg_of("PEXPIRETIME"), arg_of(key)}, 2);
    return render(dataset);
}

void dataset_copy_key(struct site_dataset *to, struct site_dataset *from, unsigned database, const char *key)
{
    const int64_t deadline_ms = ask_about(from, database, "PEXPIRETIME", key).integer;
    const struct reply_element dump = ask_about(from, database, "DUMP", key);
    char deadline[24];
    if (dump.kind == REPLY_NULL) {
        (void)ask_about(to, database, "DEL", key);
        return;
    }
    (void)snprintf(deadline, sizeof deadline, "%" PRId64, deadline_ms > 0 ? deadline_ms : 0);
    const struct iovec argv[] = {arg_of("RESTORE"), arg_of(key),       arg_of(deadline),
                                 dump.text,         arg_of("REPLACE"), arg_of("ABSTTL")};
    execute_words(to, database, argv, 6);
}
