/* FUNCTION DUMP and RESTORE, in Redis's format: each library as a byte and a string, and a footer. */
#include <stdlib.h>
#include <string.h>

#include "store/arg.h"
#include "store/libraries.h"
#include "store/rdb.h"
#include "store/script/functions.h"

#define LIBRARY_FOLLOWS 245u

void functions_dump(struct store_scripts *s, struct reply_record *reply)
{
    const struct script_texts *texts = libraries_texts(s);
    uint8_t *data = malloc(texts->bytes + RDB_FOOTER_BYTES); /* `bytes` includes 64 spare bytes for each text */
    struct script_text text;
    size_t len = 0;
    if (data == NULL) {
        eval_reply_error(reply, "ERR out of memory for the dump");
        return;
    }
    for (unsigned i = 0; script_texts_at(texts, i, &text); i++) {
        if (text.origin == SCRIPT_LIBRARY) {
            data[len++] = LIBRARY_FOLLOWS;
            len += rdb_put_length(data + len, text.text.iov_len);
            memcpy(data + len, text.text.iov_base, text.text.iov_len);
            len += text.text.iov_len;
        }
    }
    rdb_footer(data + len, RDB_VERSION, rdb_crc64(0, data, len));
    reply->reply.ops->bulk(&reply->reply, data, len + RDB_FOOTER_BYTES);
    free(data);
}

/* Restores the next library. On failure, replies with an error and returns false. */
static bool restore_one(struct store_scripts *s, struct rdb_reader *reader, bool replaces, struct reply_record *reply)
{
    const struct library_options options = {.replaces = replaces, .is_restore = true};
    struct rdb_text code;
    uint64_t type;
    if (!rdb_take_number(reader, 1, &type) || type != LIBRARY_FOLLOWS) {
        eval_reply_error(reply, "ERR given type is not a function");
        return false;
    }
    if (!rdb_take_text(reader, SCRIPT_TEXTS_BYTES_MAX, &code)) {
        eval_reply_error(reply, "ERR Failed loading library data");
        return false;
    }
    const size_t begin = reply->len;
    const bool ok = functions_add(s, code.bytes, &options, reply);
    if (ok) {
        reply->len = begin;
    }
    rdb_text_free(&code);
    return ok;
}

struct restore {
    struct rdb_reader reader;
    bool flushes, replaces;
    bool keeps; /* if false, the changes are undone even on success */
};

/* Restores all libraries or none. On failure, replies with an error and returns false. */
static bool restore_all(struct store_scripts *s, struct restore r, struct reply_record *reply)
{
    struct libraries_before before;
    bool ok = true;
    functions_begin(s, &before);
    if (r.flushes) {
        functions_flush(s, NULL);
    }
    while (ok && r.reader.left > 0) {
        ok = restore_one(s, &r.reader, r.replaces, reply);
    }
    functions_end(s, &before, ok && r.keeps);
    return ok;
}

/* True if the restore may be sent to other shards. They can't undo it, so it must first pass a dry run here. */
static bool may_share(struct store_scripts *s, struct restore r, struct reply_record *reply)
{
    if (s->state.reach != STORE_REACH_CLUSTER) {
        return true;
    }
    r.keeps = false;
    s->state.reach = STORE_REACH_SHARD;
    const bool ok = restore_all(s, r, reply);
    s->state.reach = STORE_REACH_CLUSTER;
    return ok;
}

void functions_restore(struct store_scripts *s, const struct iovec *argv, unsigned argc, struct reply_record *reply)
{
    struct restore r = {.flushes = argc > 3 && arg_is(argv[3], "flush"),
                        .replaces = argc > 3 && arg_is(argv[3], "replace"),
                        .keeps = true};
    if (argc > 4) {
        functions_reply_arity(argv[1], reply);
        return;
    }
    if (argc > 3 && !r.flushes && !r.replaces && !arg_is(argv[3], "append")) {
        eval_reply_error(reply, "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
        return;
    }
    if (!rdb_payload_open(&r.reader, argv[2])) {
        eval_reply_error(reply, "ERR DUMP payload version or checksum are wrong");
        return;
    }
    if (may_share(s, r, reply) && restore_all(s, r, reply)) {
        reply->reply.ops->status(&reply->reply, "OK");
    }
}

bool store_has_libraries(const struct store *store, struct iovec payload)
{
    struct rdb_reader reader = {0};
    bool has = rdb_payload_open(&reader, payload);
    while (has && reader.left > 0) {
        struct rdb_text code;
        uint64_t type;
        if (!rdb_take_number(&reader, 1, &type) || type != LIBRARY_FOLLOWS ||
            !rdb_take_text(&reader, SCRIPT_TEXTS_BYTES_MAX, &code)) {
            return false;
        }
        has = store_has_library(store, code.bytes);
        rdb_text_free(&code);
    }
    return has;
}

bool store_changes_libraries(const struct iovec *argv, unsigned argc)
{
    static const char *const changes[] = {"load", "delete", "flush", "restore"};

    return argc > 1 && arg_is(argv[0], "function") &&
           arg_is_one_of(argv[1], changes, sizeof changes / sizeof changes[0]);
}
