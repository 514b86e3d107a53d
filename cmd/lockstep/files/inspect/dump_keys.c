#include "cmd/lockstep/files/inspect/dump_keys.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "cmd/lockstep/client/reply.h"
#include "cmd/lockstep/format.h"

#define SCAN_COUNT "1000"

/* A reply sink that keeps the strings of the last reply. */
struct sink {
    struct store_reply base;
    struct iovec *items; /* malloc'd copies */
    size_t n, cap;
    size_t filled;   /* bytes of the last string that have come */
    int64_t integer; /* the last integer reply */
    bool no_memory;
};

static void sink_clear(struct sink *s)
{
    for (size_t i = 0; i < s->n; i++) {
        free(s->items[i].iov_base);
    }
    s->n = 0;
}

/* Begins a string of `len` bytes, which may come in chunks. */
static void sink_bulk_begin(struct store_reply *r, size_t len)
{
    struct sink *s = (struct sink *)r;
    if (s->n == s->cap && !ARRAY_RESIZE(s->items, s->cap, s->cap == 0 ? 1024 : s->cap * 2)) {
        s->no_memory = true;
        return;
    }
    char *copy = malloc(len + 1);
    s->no_memory = s->no_memory || copy == NULL;
    if (copy != NULL) {
        copy[len] = '\0';
        s->items[s->n++] = (struct iovec){copy, len};
    }
    s->filled = 0;
}

static void sink_bulk_chunk(struct store_reply *r, const void *data, size_t len)
{
    struct sink *s = (struct sink *)r;
    if (!s->no_memory && len > 0) {
        memcpy((char *)s->items[s->n - 1].iov_base + s->filled, data, len);
        s->filled += len;
    }
}

static void sink_bulk(struct store_reply *r, const void *data, size_t len)
{
    sink_bulk_begin(r, len);
    sink_bulk_chunk(r, data, len);
}

static void sink_error(struct store_reply *r, const char *text, size_t len)
{
    sink_bulk(r, text, len);
}

static void sink_status(struct store_reply *r, const char *text)
{
    sink_bulk(r, text, strlen(text));
}

static void sink_integer(struct store_reply *r, int64_t value)
{
    ((struct sink *)r)->integer = value;
}

static void sink_real(struct store_reply *r, double value)
{
    char text[32];
    const int len = snprintf(text, sizeof text, "%.17g", value);
    sink_bulk(r, text, (size_t)len);
}

static void sink_ignore(struct store_reply *r)
{
    (void)r;
}

static void sink_ignore_aggregate(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    (void)r;
    (void)kind;
    (void)n;
}

static const struct store_reply_ops sink_ops = {
    .status = sink_status,
    .error = sink_error,
    .integer = sink_integer,
    .bulk = sink_bulk,
    .bulk_begin = sink_bulk_begin,
    .bulk_chunk = sink_bulk_chunk,
    .null = sink_ignore,
    .null_array = sink_ignore,
    .aggregate = sink_ignore_aggregate,
    .open = sink_ignore,
    .close = sink_ignore_aggregate,
    .real = sink_real,
};

/* Runs one read command; the strings of its reply are in the sink. */
static void ask(struct store *store, struct sink *sink, const char *name, const struct iovec *words, unsigned n)
{
    struct iovec argv[5] = {{(void *)(uintptr_t)name, strlen(name)}};
    const struct store_command *command = store_command_find(name, strlen(name));
    memcpy(argv + 1, words, n * sizeof *words);
    sink_clear(sink);
    store_read(store, command, argv, n + 1, &sink->base);
}

/* The command that reads a whole value of a type, with what follows the key. */
static const struct {
    const char *type, *command;
    const char *words[3];
} readers[] = {
    {"string", "get", {NULL}},         {"hash", "hgetall", {NULL}},       {"list", "lrange", {"0", "-1"}},
    {"set", "smembers", {NULL}},       {"stream", "xrange", {"-", "+"}},  {"zset", "zrange", {"0", "-1", "withscores"}},
    {"ReJSON-RL", "json.get", {NULL}}, {"MBbloom--", "bf.debug", {NULL}},
};

/* Reads the strings of a value into the sink. A collection has any number of them. */
static void ask_value(struct store *store, struct sink *sink, const struct iovec *key, const char *type)
{
    struct iovec words[4] = {*key};
    unsigned n = 1;
    for (size_t i = 0; i < sizeof readers / sizeof readers[0]; i++) {
        if (strcmp(readers[i].type, type) == 0) {
            for (; n < 4 && readers[i].words[n - 1] != NULL; n++) {
                words[n] = (struct iovec){(void *)(uintptr_t)readers[i].words[n - 1], strlen(readers[i].words[n - 1])};
            }
            ask(store, sink, readers[i].command, words, n);
            return;
        }
    }
}

/* Converts a value to JSON: a string to text, and a collection to an array of its names, values and scores. */
static json_t *value_json(const struct sink *sink, bool is_string, bool *binary)
{
    if (is_string) {
        return sink->n == 1 ? json_bytes(sink->items[0].iov_base, sink->items[0].iov_len, binary) : json_string("");
    }
    json_t *array = json_array();
    for (size_t i = 0; i < sink->n; i++) {
        json_array_append_new(array, json_bytes(sink->items[i].iov_base, sink->items[i].iov_len, binary));
    }
    return array;
}

/* Prints a key of the selected database, whose number is `database`. */
static void key_print(struct store *store, struct sink *sink, const struct iovec *key, unsigned database, bool json)
{
    const uint64_t revision = store_key_revision(store, *key);
    char type[16] = "string";
    bool binary = false;
    if (revision == 0) {
        return; /* expired, but not removed yet */
    }
    ask(store, sink, "type", key, 1);
    if (sink->n == 1) {
        snprintf(type, sizeof type, "%s", (const char *)sink->items[0].iov_base);
    }
    ask(store, sink, "pexpiretime", key, 1);
    const int64_t deadline = sink->integer; /* negative if the key does not expire */
    ask_value(store, sink, key, type);
    if (json) {
        json_t *name = json_bytes(key->iov_base, key->iov_len, &binary);
        json_t *value = value_json(sink, strcmp(type, "string") == 0, &binary);
        json_t *o =
            json_pack("{s:o, s:s, s:I, s:o, s:o}", "key", name, "type", type, "revision", (json_int_t)revision,
                      "deadline_ms", deadline < 0 ? json_null() : json_integer((json_int_t)deadline), "value", value);
        if (database != 0) {
            json_object_set_new(o, "database", json_integer(database));
        }
        if (binary) {
            json_object_set_new(o, "binary", json_true());
        }
        json_print_line(o);
    } else {
        reply_print_quoted(stdout, key->iov_base, key->iov_len);
        printf(" %s revision %" PRIu64, type, revision);
        if (database != 0) {
            printf(" database %u", database);
        }
        if (deadline >= 0) {
            printf(" deadline %" PRId64, deadline);
        }
        for (size_t i = 0; i < sink->n; i++) {
            putchar(' ');
            reply_print_quoted(stdout, sink->items[i].iov_base, sink->items[i].iov_len);
        }
        putchar('\n');
    }
}

static void dump_database(struct store *store, struct sink *scan, struct sink *sink, unsigned database, bool json)
{
    char cursor[32] = "0";
    store_select(store, database);
    do {
        const struct iovec words[] = {{cursor, strlen(cursor)},
                                      {(void *)(uintptr_t) "count", 5},
                                      {(void *)(uintptr_t)SCAN_COUNT, sizeof SCAN_COUNT - 1}};
        ask(store, scan, "scan", words, 3);
        for (size_t i = 1; i < scan->n; i++) {
            key_print(store, sink, &scan->items[i], database, json);
        }
        snprintf(cursor, sizeof cursor, "%s", scan->n > 0 ? (const char *)scan->items[0].iov_base : "0");
    } while (strcmp(cursor, "0") != 0 && !scan->no_memory && !sink->no_memory);
    store_select(store, 0);
}

bool dump_keys(struct store *store, bool json)
{
    struct sink scan = {.base = {.ops = &sink_ops}}, sink = {.base = {.ops = &sink_ops}};
    for (unsigned i = 0; i < STORE_DATABASES && !scan.no_memory && !sink.no_memory; i++) {
        struct store_database figures;
        store_database(store, i, &figures);
        if (figures.keys > 0) {
            dump_database(store, &scan, &sink, i, json);
        }
    }
    const bool ok = !scan.no_memory && !sink.no_memory;
    sink_clear(&scan);
    sink_clear(&sink);
    free(scan.items);
    free(sink.items);
    return ok;
}
