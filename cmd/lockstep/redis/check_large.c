/* The digest of a value in the cluster that is too large for one reply. It is read chunk by chunk. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/redis/import.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define DUMP_BYTES_MAX ((uint64_t)32 << 20)
#define CHUNK_BYTES ((uint64_t)1 << 20)
#define CHUNK_ELEMENTS_MAX 4096u
#define NUMBER_BYTES 48u

struct walk {
    struct import *import;
    const struct rdb_item *key;
    struct value_digest *digest;
    uint64_t count;            /* elements in a chunk */
    char from[NUMBER_BYTES];   /* where the next chunk begins: an index, a cursor, or an id */
    struct reply_cursor piece; /* the elements of the last reply */
    bool is_done;
};

bool import_is_large(const struct rdb_item *item, unsigned version)
{
    struct rdb_reader reader = {.at = item->value.iov_base, .left = item->value.iov_len, .version = version};
    uint64_t bytes = 0; /* an upper bound, since the source may have compressed the value */
    const bool may_grow = rdb_type_kind(item->type) != RDB_STREAM && item->value.iov_len > DUMP_BYTES_MAX / 128;
    return item->value.iov_len > DUMP_BYTES_MAX ||
           (may_grow && rdb_value_skip(&reader, item->type, &bytes) && bytes > 2 * DUMP_BYTES_MAX);
}

/* Sends `command` with the key and then `words`, which end with NULL. An error reply ends the walk, so that the value
 * is reported as different. */
static bool ask(struct walk *w, const char *command, const char *const *words, struct reply_item *reply)
{
    struct iovec argv[8] = {request_arg(command), w->key->name};
    struct target_request request = {.database = w->key->database, .argv = argv, .argc = 2};
    for (; *words != NULL; words++) {
        argv[request.argc++] = request_arg(*words);
    }
    if (!target_call(&w->import->target, &request, reply)) {
        return false;
    }
    w->piece = w->import->target.inside;
    w->is_done = reply_is_error(reply) || (reply->type == '*' ? reply->integer == 0 : reply->len == 0);
    return true;
}

/* Fetches the next piece of a string, a list or a sorted set. */
static bool ask_range(struct walk *w, const char *command, const char *option, struct reply_item *reply)
{
    char to[NUMBER_BYTES];
    snprintf(w->from, sizeof w->from, "%" PRIu64, w->digest->elements);
    snprintf(to, sizeof to, "%" PRIu64, w->digest->elements + w->count - 1);
    return ask(w, command, (const char *const[]){w->from, to, option, NULL}, reply);
}

static bool walk_string(struct walk *w)
{
    struct reply_item reply;
    XXH3_state_t state;
    (void)XXH3_64bits_reset(&state);
    w->count = CHUNK_BYTES;
    while (ask_range(w, "GETRANGE", NULL, &reply) && !w->is_done) {
        (void)XXH3_64bits_update(&state, reply.text, reply.len);
        w->digest->elements += reply.len;
    }
    w->digest->digest = XXH3_64bits_digest(&state);
    return w->is_done;
}

static bool walk_json(struct walk *w)
{
    struct reply_item reply;
    const bool ok = ask(w, "JSON.GET", (const char *const[]){NULL}, &reply);
    if (ok && !w->is_done) {
        *w->digest = (struct value_digest){.elements = reply.len, .digest = XXH3_64bits(reply.text, reply.len)};
    }
    return ok;
}

static bool walk_bloom(struct walk *w)
{
    struct reply_item reply, iterator, chunk;
    XXH3_state_t state;
    (void)XXH3_64bits_reset(&state);
    while (!w->is_done && ask(w, "BF.SCANDUMP", (const char *const[]){w->from, NULL}, &reply)) {
        w->is_done =
            w->is_done || !reply_read(&w->piece, &iterator) || !reply_read(&w->piece, &chunk) || iterator.integer == 0;
        if (!w->is_done) {
            (void)XXH3_64bits_update(&state, chunk.text, chunk.len);
            snprintf(w->from, sizeof w->from, "%" PRId64, (int64_t)iterator.integer);
        }
    }
    w->digest->digest = XXH3_64bits_digest(&state);
    return w->is_done;
}

static bool walk_ordered(struct walk *w, enum rdb_kind kind)
{
    const bool has_scores = kind == RDB_ZSET;
    struct reply_item reply, name, score;
    while (ask_range(w, has_scores ? "ZRANGE" : "LRANGE", has_scores ? "WITHSCORES" : NULL, &reply) && !w->is_done) {
        while (reply_read(&w->piece, &name)) {
            struct rdb_element element = {.name = reply_item_bytes(&name)};
            element.score = has_scores && reply_read(&w->piece, &score) ? strtod(score.text, NULL) : 0;
            value_digest_add(w->digest, kind, &element);
        }
    }
    return w->is_done;
}

/* Adds the `n` fields and values in w->piece. They are copied, since the request for their deadlines overwrites
 * them. */
static bool add_fields(struct walk *w, unsigned n)
{
    const size_t len = (size_t)(w->piece.end - w->piece.at);
    char *copy = malloc(len + 1), count[NUMBER_BYTES];
    struct iovec *argv = malloc((4 + 2 * (size_t)n) * sizeof *argv);
    struct target *target = &w->import->target;
    struct reply_item item, value;
    bool ok = copy != NULL && argv != NULL;
    if (ok) {
        struct iovec *names = argv + 4, *values = names + n;
        reply_begin(&w->piece, memcpy(copy, w->piece.at, len), len);
        for (unsigned i = 0; i < n && reply_read(&w->piece, &item) && reply_read(&w->piece, &value); i++) {
            names[i] = reply_item_bytes(&item);
            values[i] = reply_item_bytes(&value);
        }
        snprintf(count, sizeof count, "%u", n);
        memcpy(argv, (struct iovec[]){{"HPEXPIRETIME", 12}, w->key->name, {"FIELDS", 6}, request_arg(count)},
               4 * sizeof *argv);
        ok = target_call(target, &(struct target_request){.database = w->key->database, .argv = argv, .argc = 4 + n},
                         &item);
        for (unsigned i = 0; ok && i < n && reply_read(&target->inside, &item); i++) {
            const struct rdb_element field = {
                .name = names[i], .value = values[i], .deadline_ms = (uint64_t)item.integer};
            value_digest_add(w->digest, RDB_HASH, &field); /* -1 (no deadline) becomes UINT64_MAX */
        }
    } else {
        (void)import_no_memory(w->import);
    }
    free(argv);
    free(copy);
    return ok;
}

static bool walk_unordered(struct walk *w, enum rdb_kind kind)
{
    char count[NUMBER_BYTES];
    struct reply_item item;
    snprintf(count, sizeof count, "%" PRIu64, w->count);
    do {
        if (!ask(w, kind == RDB_HASH ? "HSCAN" : "SSCAN", (const char *const[]){w->from, "COUNT", count, NULL},
                 &item)) {
            return false;
        }
        if (w->is_done || !reply_read(&w->piece, &item)) {
            return true;
        }
        snprintf(w->from, sizeof w->from, "%.*s", (int)item.len, item.text);
        const unsigned n = reply_read(&w->piece, &item) ? (unsigned)item.integer : 0;
        if (kind == RDB_HASH && n > 0 && !add_fields(w, n / 2)) {
            return false;
        }
        while (kind == RDB_SET && reply_read(&w->piece, &item)) {
            value_digest_add(w->digest, kind, &(struct rdb_element){.name = reply_item_bytes(&item)});
        }
    } while (strcmp(w->from, "0") != 0);
    return true;
}

/* Adds a stream entry, given as its id and an array of names and values. */
static bool add_entry(struct walk *w, const struct reply_item *id, const struct reply_item *array)
{
    struct iovec *fields = malloc(((size_t)array->integer + 1) * sizeof *fields);
    struct rdb_entry entry = {.fields = fields};
    struct reply_item text;
    char *dash;
    if (fields == NULL) {
        return import_no_memory(w->import);
    }
    entry.ms = strtoull(id->text, &dash, 10);
    entry.seq = strtoull(dash + 1, NULL, 10);
    while (entry.n < array->integer && reply_read(&w->piece, &text)) {
        fields[entry.n++] = reply_item_bytes(&text);
    }
    value_digest_add_entry(w->digest, &entry);
    snprintf(w->from, sizeof w->from, "(%.*s", (int)id->len, id->text);
    free(fields);
    return true;
}

static bool walk_stream(struct walk *w)
{
    char count[NUMBER_BYTES];
    struct reply_item item, id;
    bool ok = true;
    snprintf(count, sizeof count, "%" PRIu64, w->count);
    while (ok && ask(w, "XRANGE", (const char *const[]){w->from, "+", "COUNT", count, NULL}, &item) && !w->is_done) {
        while (ok && reply_read(&w->piece, &item) && reply_read(&w->piece, &id) && reply_read(&w->piece, &item)) {
            ok = add_entry(w, &id, &item);
        }
    }
    return w->is_done;
}

bool import_digest_large(struct import *import, const struct rdb_item *item, uint64_t elements,
                         struct value_digest *digest)
{
    const enum rdb_kind kind = rdb_type_kind(item->type);
    const uint64_t count = 1 + elements * CHUNK_BYTES / item->value.iov_len;
    struct walk w = {.import = import,
                     .key = item,
                     .digest = digest,
                     .count = count < CHUNK_ELEMENTS_MAX ? count : CHUNK_ELEMENTS_MAX,
                     .from = "0"};
    *digest = (struct value_digest){0};
    return kind == RDB_STRING                     ? walk_string(&w)
           : kind == RDB_JSON                     ? walk_json(&w)
           : kind == RDB_BLOOM                    ? walk_bloom(&w)
           : kind == RDB_STREAM                   ? walk_stream(&w)
           : kind == RDB_LIST || kind == RDB_ZSET ? walk_ordered(&w, kind)
                                                  : walk_unordered(&w, kind);
}
