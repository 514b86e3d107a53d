/* XGROUP and XACK: consumer groups of streams, and what their consumers have processed. */
#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/streams/text.h"
#include "store/value/stream/stream_group.h"

/* --- XGROUP ------------------------------------------------------------------------------------------------------- */

/* Options of CREATE and SETID. */
struct position {
    uint64_t entries_read;
    bool makes_stream;
};

/* Parses the options of CREATE or SETID. Returns false after replying an error. */
static bool parse_position_options(struct store_call *call, bool creates, struct position *position)
{
    int64_t entries_read;
    *position = (struct position){.entries_read = STREAM_READ_UNKNOWN};
    for (unsigned i = 5; i < call->argc; i++) {
        if (creates && arg_is(call->argv[i], "MKSTREAM")) {
            position->makes_stream = true;
            continue;
        }
        if (!arg_is(call->argv[i], "ENTRIESREAD") || i + 1 == call->argc) {
            stream_reply_syntax(call, "XGROUP");
            return false;
        }
        if (!arg_integer(call->argv[++i], &entries_read)) {
            reply_not_integer(call);
            return false;
        }
        if (entries_read < -1) {
            reply_error(call, "ERR value for ENTRIESREAD must be positive or -1");
            return false;
        }
        position->entries_read = (uint64_t)entries_read;
    }
    return true;
}

/* Begins a change of the stream argv[2], which must exist unless `makes_stream`. Returns false after replying an
 * error. */
static bool change_stream(struct store_call *call, bool makes_stream, struct value_change *stream)
{
    if (!collection_change(call, call->argv[2], KEYSPACE_STREAM, stream)) {
        return false;
    }
    if (stream->value.count == 0 && !makes_stream) {
        reply_error(call, "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to "
                          "use the MKSTREAM option to create an empty stream automatically.");
        return false;
    }
    return true;
}

/* Begins a change of the stream argv[2], and finds its group argv[3]. Returns false after replying an error. */
static bool change_group(struct store_call *call, struct value_change *stream, struct stream_group *group)
{
    if (!change_stream(call, false, stream)) {
        return false;
    }
    if (!stream_group_find(&stream->value, call->argv[3], group)) {
        reply_error(call, "NOGROUP No such consumer group '%.*s' for key name '%.*s'", (int)call->argv[3].iov_len,
                    (const char *)call->argv[3].iov_base, (int)call->argv[2].iov_len,
                    (const char *)call->argv[2].iov_base);
        return false;
    }
    group->name = call->argv[3]; /* don't borrow the name from the stream, which will change */
    return true;
}

/* Parses argv[4]: an id, "$" for the last one, or with `takes_ends` "-" or "+". Returns false after replying an
 * error. */
static bool parse_last(struct store_call *call, const struct value *stream, bool takes_ends, struct stream_id *id)
{
    struct stream_head head;
    if (takes_ends && (arg_is(call->argv[4], "-") || arg_is(call->argv[4], "+"))) {
        return stream_border_parse(call, call->argv[4], true, id);
    }
    if (arg_is(call->argv[4], "$")) {
        stream_head_read(stream, &head);
        *id = head.last;
        return true;
    }
    if (!stream_id_parse(call->argv[4], 0, id, NULL)) {
        stream_reply_invalid_id(call);
        return false;
    }
    return true;
}

/* A group can't have read more entries than were ever added. */
static uint64_t entries_read_of(const struct store_call *call, const struct value *stream,
                                const struct position *position)
{
    struct stream_head head;
    stream_head_read(stream, &head);
    const bool is_cut = call->level >= LEVEL_STREAMS && position->entries_read != STREAM_READ_UNKNOWN &&
                        position->entries_read > head.added;
    return is_cut ? head.added : position->entries_read;
}

void xgroup_create(struct store_call *call)
{
    struct value_change stream;
    struct position position;
    struct stream_group group, old;
    if (!parse_position_options(call, true, &position) || !change_stream(call, position.makes_stream, &stream) ||
        !parse_last(call, &stream.value, false, &group.last)) {
        return;
    }
    if (stream_group_find(&stream.value, call->argv[3], &old)) {
        reply_error(call, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    group.name = call->argv[3];
    group.entries_read = entries_read_of(call, &stream.value, &position);
    stream_group_add(&stream, &group);
    value_change_end(&stream, STORE_EVENT_XGROUP_CREATE);
    reply_ok(call);
}

void xgroup_setid(struct store_call *call)
{
    struct value_change stream;
    struct position position;
    struct stream_group group;
    if (!parse_position_options(call, false, &position) || !change_group(call, &stream, &group) ||
        !parse_last(call, &stream.value, true, &group.last)) {
        return;
    }
    group.entries_read = entries_read_of(call, &stream.value, &position);
    stream_group_write(&stream, &group);
    value_change_end(&stream, STORE_EVENT_XGROUP_SETID);
    reply_ok(call);
}

void xgroup_destroy(struct store_call *call)
{
    struct value_change stream;
    struct stream_group group;
    if (!change_stream(call, false, &stream)) {
        return;
    }
    const bool found = stream_group_find(&stream.value, call->argv[3], &group);
    if (found) {
        stream_group_remove(&stream, call->argv[3]);
        value_change_end(&stream, STORE_EVENT_XGROUP_DESTROY);
    }
    reply_integer(call, found);
}

void xgroup_createconsumer(struct store_call *call)
{
    struct value_change stream;
    struct stream_group group;
    struct stream_consumer consumer;
    if (!change_group(call, &stream, &group)) {
        return;
    }
    const bool is_new = !stream_consumer_find(&stream.value, group.number, call->argv[4], &consumer);
    if (is_new) {
        stream_consumer_see(&stream, group.number, call->argv[4], store_time_ms(call->store), &consumer);
        if (call->level >= LEVEL_STREAMS) {
            stream_consumer_set_active(&stream, &consumer, STREAM_NEVER);
        }
        value_change_end(&stream, STORE_EVENT_XGROUP_CREATECONSUMER);
    }
    reply_integer(call, is_new);
}

void xgroup_delconsumer(struct store_call *call)
{
    struct value_change stream;
    struct stream_group group;
    struct stream_consumer consumer;
    uint64_t pending = 0;
    if (!change_group(call, &stream, &group)) {
        return;
    }
    if (stream_consumer_find(&stream.value, group.number, call->argv[4], &consumer)) {
        pending = stream_count(&stream.value, STREAM_TAKEN, consumer.number);
        stream_consumer_remove(&stream, &consumer);
        value_change_end(&stream, STORE_EVENT_XGROUP_DELCONSUMER);
    }
    reply_integer(call, (int64_t)pending);
}

void xgroup_help(struct store_call *call)
{
    static const char *const lines[] = {
        "XGROUP <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "CREATE <key> <groupname> <id|$> [option]",
        "    Create a new consumer group. Options are:",
        "    * MKSTREAM",
        "      Create the empty stream if it does not exist.",
        "    * ENTRIESREAD entries_read",
        "      Set the group's entries_read counter (internal use).",
        "CREATECONSUMER <key> <groupname> <consumer>",
        "    Create a new consumer in the specified group.",
        "DELCONSUMER <key> <groupname> <consumer>",
        "    Remove the specified consumer.",
        "DESTROY <key> <groupname>",
        "    Remove the specified group.",
        "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
        "    Set the current group ID and entries_read counter.",
        "HELP",
        "    Prints this help.",
    };
    reply_help(call, lines, sizeof lines / sizeof lines[0]);
}

/* --- XACK --------------------------------------------------------------------------------------------------------- */

void cmd_xack(struct store_call *call)
{
    struct value_change stream;
    struct stream_group group;
    struct stream_pending pending;
    int64_t acknowledged = 0;
    if (!collection_change(call, call->argv[1], KEYSPACE_STREAM, &stream)) {
        return;
    }
    const bool found = stream_group_find(&stream.value, call->argv[2], &group);
    const struct stream_ids ids = {call->argv + 3, found ? call->argc - 3 : 0};
    if (!stream_ids_check(call, ids)) {
        return;
    }
    for (unsigned i = 0; i < ids.n; i++) {
        if (stream_pending_find(&stream.value, group.number, stream_ids_at(ids, i), &pending)) {
            stream_pending_remove(&stream, &pending);
            acknowledged++;
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&stream, STORE_EVENT_XACK);
    reply_integer(call, acknowledged);
}
