/* DUMP and RESTORE: a value as bytes that redis-server reads and writes, too. */
#include "base/levels.h"
#include "store/commands/call.h"
#include "store/commands/keys/expiry.h"
#include "store/keyspace/state.h"
#include "store/merge.h"
#include "store/rdb/codec.h"

/* --- DUMP --------------------------------------------------------------------------------------------------------- */

static void put_chunk(void *ctx, const void *data, size_t len)
{
    struct store_reply *reply = ctx;
    reply->ops->bulk_chunk(reply, data, len);
}

void cmd_dump(struct store_call *call)
{
    const struct key *key = keyspace_find_read(call->store, call->argv[1]);
    struct rdb_writer measure = {0}, writer = {.put = put_chunk, .ctx = call->reply};
    uint8_t footer[RDB_FOOTER_BYTES];
    if (key != NULL && !rdb_has_type(key_type(key))) {
        const char *name = keyspace_type_name(key_type(key));
        reply_error(call, "ERR Redis has no %ss: a %s can't be dumped", name, name);
        return;
    }
    if (key == NULL || !rdb_saves(call->store, key)) {
        reply_null(call);
        return;
    }
    if (call->reply == NULL || !rdb_save(call->store, key, &measure)) {
        return;
    }
    call->reply->ops->bulk_begin(call->reply, measure.len + RDB_FOOTER_BYTES);
    if (rdb_save(call->store, key, &writer)) {
        rdb_write_end(&writer);
        rdb_footer(footer, writer.version, writer.crc);
        put_chunk(call->reply, footer, sizeof footer);
    }
}

/* Any payload may have this many elements, and one more for every two bytes. Otherwise a command of a few kilobytes
 * could keep all nodes busy for minutes, with a list of equal elements. */
#define ELEMENTS_FREE (1u << 18)

/* --- Values that come back ---------------------------------------------------------------------------------------- */

struct restore {
    struct store_call *call;
    struct rdb_reader reader;
    const struct rdb_type *type;
    int64_t deadline_ms; /* 0 if the key gets no deadline */
    bool replaces;
};

static bool is_dead(const struct restore *restore)
{
    return restore->deadline_ms != 0 && expiry_passed(restore->call->store, restore->deadline_ms);
}

static uint64_t deadline_of(const struct restore *restore)
{
    return restore->deadline_ms != 0 ? (uint64_t)restore->deadline_ms : KEYSPACE_NO_DEADLINE;
}

static bool restore_string(struct restore *restore)
{
    struct store_call *call = restore->call;
    struct rdb_text text;
    if (!rdb_take_text(&restore->reader, STORE_VALUE_BYTES_MAX, &text)) {
        return false;
    }
    if (!is_dead(restore)) {
        keyspace_set_string(call->store, call->argv[1], text.bytes, deadline_of(restore), STORE_EVENT_RESTORE);
    }
    rdb_text_free(&text);
    return true;
}

static bool restore_collection(struct restore *restore)
{
    struct store_call *call = restore->call;
    struct value_change value;
    const enum keyspace_type type = (enum keyspace_type)rdb_type_kind(restore->type);
    value_change_begin_new(&value, call->store, call->argv[1], type);
    value.deadline_ms = deadline_of(restore);
    const bool ok = rdb_codec_of(type)->load(&restore->reader, restore->type, call->level, &value);
    if (ok && !is_dead(restore)) {
        value_change_end(&value, STORE_EVENT_RESTORE);
    } else {
        value_change_forget(&value);
    }
    return ok;
}

/* --- RESTORE ------------------------------------------------------------------------------------------------------ */

/* Validates IDLETIME or FREQ. They have no effect, since the usage of keys is local to each node. */
static bool parse_use(struct store_call *call, unsigned i)
{
    const bool is_frequency = arg_is(call->argv[i], "FREQ");
    int64_t value;
    if (!arg_integer(call->argv[i + 1], &value)) {
        reply_not_integer(call);
    } else if (is_frequency && (value < 0 || value > 255)) {
        reply_error(call, "ERR Invalid FREQ value, must be >= 0 and <= 255");
    } else if (value < 0) {
        reply_error(call, "ERR Invalid IDLETIME value, must be >= 0");
    } else {
        return true;
    }
    return false;
}

static bool parse_options(struct restore *restore, bool *absolute)
{
    struct store_call *call = restore->call;
    bool idle = false, frequency = false;
    *absolute = false;
    for (unsigned i = 4; i < call->argc; i++) {
        const bool has_more = i + 1 < call->argc;
        if (arg_is(call->argv[i], "REPLACE")) {
            restore->replaces = true;
        } else if (arg_is(call->argv[i], "ABSTTL")) {
            *absolute = true;
        } else if (has_more &&
                   ((arg_is(call->argv[i], "IDLETIME") && !frequency) || (arg_is(call->argv[i], "FREQ") && !idle))) {
            idle = idle || arg_is(call->argv[i], "IDLETIME");
            frequency = !idle;
            if (!parse_use(call, i++)) {
                return false;
            }
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* Parses the arguments of RESTORE. Returns false after replying an error. */
static bool parse(struct restore *restore)
{
    struct store_call *call = restore->call;
    bool absolute;
    if (!parse_options(restore, &absolute)) {
        return false;
    }
    if (!restore->replaces && keyspace_find(call->store, call->argv[1]) != NULL) {
        reply_error(call, "BUSYKEY Target key name already exists.");
        return false;
    }
    if (!arg_integer(call->argv[2], &restore->deadline_ms)) {
        reply_not_integer(call);
        return false;
    }
    if (restore->deadline_ms < 0) {
        reply_error(call, "ERR Invalid TTL value, must be >= 0");
        return false;
    }
    if (restore->deadline_ms > 0 && !absolute) {
        const uint64_t end_ms = keyspace_deadline_after(call->store, (uint64_t)restore->deadline_ms);
        restore->deadline_ms = end_ms < INT64_MAX ? (int64_t)end_ms : INT64_MAX;
    }
    return true;
}

static void worked(void *ctx, uint64_t bytes)
{
    (void)keyspace_should_continue(ctx, bytes);
}

static bool admits(void *ctx, uint64_t bytes)
{
    return keyspace_admits(ctx, bytes, bytes);
}

void cmd_restore(struct store_call *call)
{
    struct restore restore = {.call = call,
                              .reader = {.elements_max = ELEMENTS_FREE + call->argv[3].iov_len / 2,
                                         .counts_shared_names = call->level < LEVEL_BOUNDS,
                                         .worked = worked,
                                         .admits = admits,
                                         .ctx = call->store}};
    uint64_t type;
    if (!parse(&restore)) {
        return;
    }
    if (!rdb_payload_open(&restore.reader, call->argv[3])) {
        reply_error(call, "ERR DUMP payload version or checksum are wrong");
        return;
    }
    restore.type = rdb_take_number(&restore.reader, 1, &type) ? rdb_type_of((unsigned)type, &restore.reader) : NULL;
    if (restore.type != NULL && type == RDB_TYPE_MODULE) {
        if (!value_type_allowed(rdb_type_kind(restore.type), call->level)) {
            restore.type = NULL;
        } else if (call->store->merge != NULL) {
            reply_error(call, STORE_NOMERGE);
            return;
        }
    }
    if (restore.type == NULL ||
        !(rdb_type_kind(restore.type) == RDB_STRING ? restore_string(&restore) : restore_collection(&restore))) {
        reply_error(call, "ERR Bad data format");
        return;
    }
    if (is_dead(&restore)) {
        (void)keyspace_store_nothing(call->store, call->argv[1]);
    }
    reply_ok(call);
}
