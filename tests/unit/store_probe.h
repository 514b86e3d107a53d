/* For unit tests of commands: a store, commands given as text, replies seen as text. Writes go through a batch, its
 * check and apply, as in production; reads through store_read. Include it in one file per test program. */
#ifndef LOCKSTEP_TESTS_UNIT_STORE_PROBE_H
#define LOCKSTEP_TESTS_UNIT_STORE_PROBE_H

#include <check.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/command.h"
#include "store/store.h"
#include "tests/unit/suite.h"
#include "tests/unit/tier_device.h"

#define PROBE_START_MS 1700000000000ull
#define PROBE_ARGS_MAX 64u
#define PROBE_BATCH_BYTES_MAX (1024u * 1024)

struct probe {
    struct store_reply base;
    struct store *store;
    uint64_t time_ms; /* of the entries to come ... */
    unsigned level;   /* ... and their feature level */
    bool compresses;
    unsigned database;
    char *text; /* of the latest reply: "+OK" "-ERR ..." ":1" "$bytes" "_" "*_" "*2 $a $b" */
    size_t len, capacity;
    size_t open[STORE_OPEN_MAX]; /* where the elements of open aggregates begin */
    unsigned n_open;
};

/* Doubles the room, so that long replies are not copied for each element. */
static void probe_reserve(struct probe *probe, size_t more)
{
    if (probe->capacity < probe->len + more) {
        probe->capacity = 2 * (probe->len + more);
        probe->text = realloc(probe->text, probe->capacity);
    }
    ck_assert_ptr_nonnull(probe->text);
}

static void probe_put(struct probe *probe, const char *kind, const void *data, size_t len)
{
    size_t kind_len = strlen(kind), space = probe->len > 0 ? 1 : 0;
    probe_reserve(probe, space + kind_len + len + 1);
    if (space) {
        probe->text[probe->len++] = ' ';
    }
    memcpy(probe->text + probe->len, kind, kind_len);
    probe->len += kind_len;
    if (len > 0) {
        memcpy(probe->text + probe->len, data, len);
    }
    probe->len += len;
    probe->text[probe->len] = '\0';
}

static void probe_put_number(struct probe *probe, const char *kind, long long value)
{
    char digits[32];
    int len = snprintf(digits, sizeof digits, "%lld", value);
    probe_put(probe, kind, digits, (size_t)len);
}

static void probe_status(struct store_reply *r, const char *text)
{
    probe_put((struct probe *)r, "+", text, strlen(text));
}

static void probe_error(struct store_reply *r, const char *text, size_t len)
{
    probe_put((struct probe *)r, "-", text, len);
}

static void probe_integer(struct store_reply *r, int64_t value)
{
    probe_put_number((struct probe *)r, ":", value);
}

static void probe_bulk(struct store_reply *r, const void *data, size_t len)
{
    probe_put((struct probe *)r, "$", data, len);
}

static void probe_bulk_begin(struct store_reply *r, size_t len)
{
    (void)len;
    probe_put((struct probe *)r, "$", NULL, 0);
}

static void probe_bulk_piece(struct store_reply *r, const void *data, size_t len)
{
    struct probe *probe = (struct probe *)r;
    probe_reserve(probe, len + 1);
    memcpy(probe->text + probe->len, data, len);
    probe->len += len;
    probe->text[probe->len] = '\0';
}

static void probe_null(struct store_reply *r)
{
    probe_put((struct probe *)r, "_", NULL, 0);
}

static void probe_null_array(struct store_reply *r)
{
    probe_put((struct probe *)r, "*_", NULL, 0);
}

static void probe_real(struct store_reply *r, double value)
{
    char digits[32];
    const int len = snprintf(digits, sizeof digits, "%.17g", value);
    probe_put((struct probe *)r, ",", digits, (size_t)len);
}

static void probe_aggregate(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    static const char *const marks[] = {
        [STORE_ARRAY] = "*", [STORE_MAP] = "%",   [STORE_SET] = "~", [STORE_PAIRS] = "#",
        [STORE_PAIR] = "&",  [STORE_TABLE] = "=", [STORE_ROW] = "|"};
    probe_put_number((struct probe *)r, marks[kind], (long long)n);
}

static void probe_open(struct store_reply *r)
{
    struct probe *probe = (struct probe *)r;
    ck_assert_uint_lt(probe->n_open, STORE_OPEN_MAX);
    probe->open[probe->n_open++] = probe->len;
}

/* The text is as if the length had been known from the start. */
static void probe_close(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    struct probe *probe = (struct probe *)r;
    ck_assert_uint_gt(probe->n_open, 0);
    const size_t at = probe->open[--probe->n_open];
    char *elements = strdup(probe->len > 0 ? probe->text + at : "");
    ck_assert_ptr_nonnull(elements);
    probe->len = at;
    probe_aggregate(r, kind, n);
    probe_put(probe, "", elements + (elements[0] == ' '), strlen(elements + (elements[0] == ' ')));
    if (elements[0] == '\0') {
        probe->text[--probe->len] = '\0'; /* the blank before nothing */
    }
    free(elements);
}

static const struct store_reply_ops probe_ops = {
    .status = probe_status,
    .error = probe_error,
    .integer = probe_integer,
    .bulk = probe_bulk,
    .bulk_begin = probe_bulk_begin,
    .bulk_chunk = probe_bulk_piece,
    .null = probe_null,
    .real = probe_real,
    .aggregate = probe_aggregate,
    .open = probe_open,
    .close = probe_close,
    .null_array = probe_null_array,
};

/* Adds formatted text to a string in a buffer of `capacity` bytes, which must have room. */
__attribute__((format(printf, 3, 4), unused)) static void append_text(char *text, size_t capacity, const char *format,
                                                                      ...)
{
    const size_t len = strlen(text);
    va_list args;
    va_start(args, format);
    const int more = vsnprintf(text + len, capacity - len, format, args);
    va_end(args);
    ck_assert_int_ge(more, 0);
    ck_assert_uint_lt(len + (size_t)more, capacity);
}

static void probe_init(struct probe *probe)
{
    *probe = (struct probe){.base = {.ops = &probe_ops}, .time_ms = PROBE_START_MS, .level = STORE_LEVEL_MAX};
    probe->store = store_new(&(struct store_config){.hash_seed = 42});
    ck_assert_ptr_nonnull(probe->store);
    tier_attach_if_asked(probe->store);
}

static void probe_fini(struct probe *probe)
{
    store_free(probe->store);
    free(probe->text);
}

static struct store_reply *probe_begin(void *ctx, unsigned i)
{
    (void)i;
    return ctx;
}

static void probe_end(void *ctx, unsigned i)
{
    (void)ctx;
    (void)i;
}

static void probe_not_here(void *ctx, unsigned i, const struct store_prefix *row)
{
    (void)i;
    probe_put(ctx, row != NULL ? "other group" : "not here", NULL, 0);
}

static void probe_seal(struct probe *probe, struct store_batch *batch, void *ctx)
{
    void *data;
    size_t len;
    ck_assert_int_eq(store_batch_seal(batch, probe->time_ms, probe->level, &data, &len), STORE_OK);
    if (probe->compresses) {
        store_entry_compress(&data, &len);
    }
    ck_assert_int_eq(store_entry_check(data, len), STORE_OK);
    const struct store_apply_hooks hooks = {
        .ctx = ctx, .begin = probe_begin, .end = probe_end, .not_here = probe_not_here};
    store_apply(probe->store, data, len, &hooks);
    free(data);
    store_batch_fini(batch);
}

/* Executes one command in an entry of its own; returns its reply, valid until the next call. SELECT chooses the
 * database of the next commands. */
static const char *probe_execute(struct probe *probe, const struct iovec *argv, unsigned argc)
{
    probe->len = 0;
    if (argc == 2 && strncmp(argv[0].iov_base, "SELECT", 6) == 0) {
        probe->database = (unsigned)strtoul(argv[1].iov_base, NULL, 10);
        probe_status(&probe->base, "OK");
        return probe->text;
    }
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    ck_assert_msg(command != NULL, "unknown command %.*s", (int)argv[0].iov_len, (const char *)argv[0].iov_base);
    if (!store_command_check(command, argv, argc, &probe->base)) {
        return probe->text;
    }
    if ((command->flags & COMMAND_WRITE) == 0) {
        store_select(probe->store, probe->database);
        store_read(probe->store, command, argv, argc, &probe->base);
        store_select(probe->store, 0);
        return probe->text;
    }
    struct store_batch batch;
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    const struct store_request request = {.command = command, .argv = argv, .argc = argc, .database = probe->database};
    ck_assert_int_eq(store_batch_add_request(&batch, &request), STORE_OK);
    probe_seal(probe, &batch, &probe->base);
    return probe->text;
}

/* The same for text: words are separated by one space, '' is an empty word, \_ a space within a word. */
static const char *probe_ask(struct probe *probe, const char *line)
{
    char *copy = strdup(line);
    ck_assert_ptr_nonnull(copy);
    struct iovec argv[PROBE_ARGS_MAX];
    unsigned argc = 0;
    for (char *word = copy; word != NULL;) {
        char *next = strchr(word, ' ');
        if (next != NULL) {
            *next++ = '\0';
        }
        for (char *gap; (gap = strstr(word, "\\_")) != NULL;) {
            *gap = ' ';
            memmove(gap + 1, gap + 2, strlen(gap + 2) + 1);
        }
        ck_assert_uint_lt(argc, PROBE_ARGS_MAX);
        argv[argc++] = (struct iovec){.iov_base = word, .iov_len = strcmp(word, "''") == 0 ? 0 : strlen(word)};
        word = next;
    }
    const char *reply = probe_execute(probe, argv, argc);
    free(copy);
    return reply;
}

/* Executes commands separated by "; " and returns the reply of the last one. */
static const char *probe_script(struct probe *probe, const char *script)
{
    char *copy = strdup(script);
    ck_assert_ptr_nonnull(copy);
    const char *reply = NULL;
    for (char *line = copy; line != NULL;) {
        char *next = strstr(line, "; ");
        if (next != NULL) {
            *next = '\0';
            next += 2;
        }
        reply = probe_ask(probe, line);
        line = next;
    }
    free(copy);
    return reply;
}

/* Time passes: an entry without commands. */
static inline void probe_advance(struct probe *probe, uint64_t ms)
{
    probe->time_ms += ms;
    struct store_batch batch;
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    probe_seal(probe, &batch, NULL);
}

/* One row of a table of behaviours: the last command of `script` has this reply. */
struct probe_row {
    const char *script, *reply;
};

static inline void probe_check_row(const struct probe_row *row)
{
    struct probe probe;
    probe_init(&probe);
    const char *reply = probe_script(&probe, row->script);
    ck_assert_msg(strcmp(reply, row->reply) == 0, "%s: got <%s>, want <%s>", row->script, reply, row->reply);
    probe_fini(&probe);
}

/* The last command makes so many mutations, after those that prepare. */
struct probe_mutations {
    const char *prepare, *command;
    uint64_t mutations;
};

static inline void probe_check_mutations(const struct probe_mutations *row)
{
    struct probe probe;
    probe_init(&probe);
    probe_script(&probe, row->prepare);
    const uint64_t before = store_revision(probe.store);
    probe_ask(&probe, row->command);
    ck_assert_uint_eq(store_revision(probe.store) - before, row->mutations);
    probe_fini(&probe);
}

/* The main function of a program whose only test has a row for each command. Returns the exit code. */
static inline int probe_run_rows(const char *name, const TTest *test, size_t n)
{
    Suite *suite = suite_create(name);
    TCase *tcase = tcase_create(name);
    tcase_add_loop_test(tcase, test, 0, (int)n);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}

#endif
