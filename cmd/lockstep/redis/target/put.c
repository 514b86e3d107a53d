#include "cmd/lockstep/redis/target/put.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/error.h"

/* The most arguments that the command for one chunk may have. */
#define CHUNK_ARGUMENTS 4096u
#define NUMBER_BYTES 40u

void put_fini(struct put *put)
{
    free(put->payload);
}

/* --- In one command ----------------------------------------------------------------------------------------------- */

static bool reserve(struct put *put, size_t len)
{
    return put->capacity >= len || ARRAY_RESIZE(put->payload, put->capacity, len * 2);
}

static bool put_whole(struct put *put, struct target *target, const struct rdb_item *key, unsigned version,
                      uint64_t tag)
{
    char deadline[NUMBER_BYTES];
    const size_t len = 1 + key->value.iov_len;
    if (!reserve(put, len + RDB_FOOTER_BYTES)) {
        return FAIL(target->error, "not enough memory");
    }
    put->payload[0] = (uint8_t)key->type_number;
    memcpy(put->payload + 1, key->value.iov_base, key->value.iov_len);
    rdb_footer(put->payload + len, version, rdb_crc64(0, put->payload, len));
    snprintf(deadline, sizeof deadline, "%" PRIu64, key->deadline_ms);
    const struct iovec argv[] = {request_arg("RESTORE"), key->name,
                                 request_arg(deadline),  {.iov_base = put->payload, .iov_len = len + RDB_FOOTER_BYTES},
                                 request_arg("REPLACE"), request_arg("ABSTTL")};
    const struct target_request request = {.database = key->database, .argv = argv, .argc = 6, .tag = tag};
    return target_add(target, &request);
}

/* --- In chunks ---------------------------------------------------------------------------------------------------- */

/* A command that adds elements to a key. Owns copies of their texts. */
struct put_chunk {
    struct target *target;
    const struct rdb_item *key;
    struct iovec argv[CHUNK_ARGUMENTS + 4];
    unsigned argc;
    uint64_t bytes, elements; /* `elements` counts those that were sent before this chunk */
};

static bool send(struct target *target, const struct rdb_item *key, const struct iovec *argv, unsigned argc)
{
    return target_add(target, &(struct target_request){.database = key->database, .argv = argv, .argc = argc});
}

static void chunk_begin(struct put_chunk *piece)
{
    static const char *const commands[] = {
        [RDB_LIST] = "RPUSH", [RDB_SET] = "SADD", [RDB_ZSET] = "ZADD", [RDB_HASH] = "HSET"};
    piece->argv[0] = request_arg(commands[rdb_type_kind(piece->key->type)]);
    piece->argv[1] = piece->key->name;
    piece->argc = 2;
    piece->bytes = 0;
}

static bool chunk_add(struct put_chunk *piece, struct iovec text)
{
    void *copy = malloc(text.iov_len + 1);
    if (copy == NULL) {
        return FAIL(piece->target->error, "not enough memory");
    }
    if (text.iov_len > 0) {
        memcpy(copy, text.iov_base, text.iov_len);
    }
    piece->argv[piece->argc++] = (struct iovec){.iov_base = copy, .iov_len = text.iov_len};
    piece->bytes += text.iov_len;
    return true;
}

/* Pushing is not idempotent. So each chunk follows an LTRIM that removes what an earlier attempt may have pushed, and
 * both are retried together. The first chunk follows the DEL instead. */
static bool chunk_push(struct put_chunk *piece)
{
    char last[NUMBER_BYTES];
    snprintf(last, sizeof last, "%" PRId64, (int64_t)piece->elements - 1);
    const struct iovec trim[] = {request_arg("LTRIM"), piece->key->name, request_arg("0"), request_arg(last)};
    struct target_request request = {
        .database = piece->key->database, .argv = piece->argv, .argc = piece->argc, .joined = true};
    return (piece->elements == 0 || send(piece->target, piece->key, trim, 4)) && target_add(piece->target, &request);
}

static bool chunk_send(struct put_chunk *piece)
{
    const bool ok = piece->argc == 2 || (rdb_type_kind(piece->key->type) == RDB_LIST
                                             ? chunk_push(piece)
                                             : send(piece->target, piece->key, piece->argv, piece->argc));
    piece->elements += piece->argc - 2;
    while (piece->argc > 2) {
        free(piece->argv[--piece->argc].iov_base);
    }
    chunk_begin(piece);
    return ok;
}

static bool add_element(struct put_chunk *piece, const struct rdb_element *element)
{
    const enum rdb_kind kind = rdb_type_kind(piece->key->type);
    char number[NUMBER_BYTES];
    bool ok = true;
    if (kind == RDB_ZSET) {
        snprintf(number, sizeof number, "%.17g", element->score);
        ok = chunk_add(piece, request_arg(number));
    }
    ok = ok && chunk_add(piece, element->name) && (kind != RDB_HASH || chunk_add(piece, element->value));
    if (ok &&
        (piece->bytes >= PUT_CHUNK_BYTES || piece->argc >= CHUNK_ARGUMENTS || element->deadline_ms != UINT64_MAX)) {
        ok = chunk_send(piece);
    }
    if (ok && element->deadline_ms != UINT64_MAX) {
        snprintf(number, sizeof number, "%" PRIu64, element->deadline_ms);
        const struct iovec argv[] = {request_arg("HPEXPIREAT"), piece->key->name, request_arg(number),
                                     request_arg("FIELDS"),     request_arg("1"), element->name};
        ok = send(piece->target, piece->key, argv, 6);
    }
    return ok;
}

static bool put_elements(struct target *target, const struct rdb_item *key, struct rdb_reader *reader)
{
    struct put_chunk *piece = malloc(sizeof *piece);
    struct rdb_elements elements;
    struct rdb_element element;
    if (piece == NULL) {
        return FAIL(target->error, "not enough memory");
    }
    piece->target = target;
    piece->key = key;
    piece->elements = 0;
    chunk_begin(piece);
    bool ok = rdb_elements_open(&elements, reader, key->type);
    while (ok && rdb_elements_next(&elements, &element) == RDB_ELEMENT) {
        ok = add_element(piece, &element);
    }
    rdb_elements_close(&elements);
    ok = chunk_send(piece) && ok;
    free(piece);
    return ok;
}

static bool put_string(struct target *target, const struct rdb_item *key, struct rdb_reader *reader)
{
    struct rdb_text text;
    bool ok = rdb_take_text(reader, RDB_TEXT_BYTES_MAX, &text);
    if (!ok) {
        return FAIL(target->error, "a string can't be read: the file is damaged");
    }
    for (size_t at = 0; ok && at < text.bytes.iov_len; at += PUT_CHUNK_BYTES) {
        const size_t left = text.bytes.iov_len - at;
        char offset[NUMBER_BYTES];
        snprintf(offset, sizeof offset, "%zu", at);
        const struct iovec argv[] = {
            request_arg("SETRANGE"),
            key->name,
            request_arg(offset),
            {.iov_base = (char *)text.bytes.iov_base + at, .iov_len = left < PUT_CHUNK_BYTES ? left : PUT_CHUNK_BYTES}};
        ok = send(target, key, argv, 4);
    }
    rdb_text_free(&text);
    return ok;
}

struct module_value {
    struct target *target;
    unsigned database;
    bool is_sent; /* false if sending the last command has failed */
};

static bool command_cb(void *ctx, const struct iovec *argv, unsigned argc, bool is_joined)
{
    struct module_value *value = ctx;
    const struct target_request request = {
        .database = value->database, .argv = argv, .argc = argc, .joined = is_joined};
    value->is_sent = target_add(value->target, &request);
    return value->is_sent;
}

static bool put_module_value(struct target *target, const struct rdb_item *key, struct rdb_reader *reader)
{
    struct module_value value = {.target = target, .database = key->database, .is_sent = true};
    const bool ok =
        rdb_take_chunks(reader, key->type, &(struct rdb_chunks){key->name, PUT_CHUNK_BYTES, command_cb, &value});
    if (!ok && value.is_sent) {
        snprintf(target->error, sizeof target->error,
                 "the key '%.*s' is damaged, or exceeds the limits of documents (64 MiB) or filters (512 MiB)",
                 key->name.iov_len < 100 ? (int)key->name.iov_len : 100, (const char *)key->name.iov_base);
    }
    return ok;
}

static bool put_chunks(struct target *target, const struct rdb_item *key, unsigned version, uint64_t tag)
{
    struct rdb_reader reader = {.at = key->value.iov_base, .left = key->value.iov_len, .version = version};
    const struct iovec del[] = {request_arg("DEL"), key->name};
    char deadline[NUMBER_BYTES];
    snprintf(deadline, sizeof deadline, "%" PRIu64, key->deadline_ms);
    const struct iovec expire[] = {request_arg("PEXPIREAT"), key->name, request_arg(deadline)},
                       persist[] = {request_arg("PERSIST"), key->name};
    const struct target_request last = {.database = key->database,
                                        .argv = key->deadline_ms != 0 ? expire : persist,
                                        .argc = key->deadline_ms != 0 ? 3 : 2,
                                        .tag = tag};
    return send(target, key, del, 2) &&
           (rdb_type_kind(key->type) == RDB_STRING   ? put_string(target, key, &reader)
            : key->type_number == RDB_TYPE_MODULE    ? put_module_value(target, key, &reader)
            : rdb_type_kind(key->type) == RDB_STREAM ? put_stream(target, key, version)
                                                     : put_elements(target, key, &reader)) &&
           target_add(target, &last);
}

bool put_key(struct put *put, struct target *target, const struct rdb_item *key, unsigned version, uint64_t tag)
{
    const enum rdb_kind kind = rdb_type_kind(key->type);
    struct rdb_reader reader = {.at = key->value.iov_base, .left = key->value.iov_len, .version = version};
    uint64_t bytes = 0;
    bool whole = key->value.iov_len <= PUT_WHOLE_BYTES;
    if (whole && kind != RDB_STRING && kind != RDB_STREAM) {
        whole = rdb_value_skip(&reader, key->type, &bytes) && bytes <= PUT_COLLECTION_BYTES;
    }
    return whole ? put_whole(put, target, key, version, tag) : put_chunks(target, key, version, tag);
}
