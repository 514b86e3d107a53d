/* Streams: reading their entries. */
#include "base/levels.h"
#include "store/commands/ledger/journal.h"
#include "store/commands/streams/read.h"
#include "store/commands/streams/text.h"

void cmd_xlen(struct store_call *call)
{
    struct value stream;
    if (journal_read(call, call->argv[1], &stream)) {
        reply_integer(call, (int64_t)stream_length(&stream));
    }
}

static bool parse_range_options(struct store_call *call, int64_t *count, unsigned *extras)
{
    *count = -1;
    *extras = 0;
    for (unsigned i = 4; i < call->argc; i++) {
        const unsigned extra = journal_extra_of(call, i);
        *extras |= extra;
        if (extra != 0) {
            continue;
        }
        if (!arg_is(call->argv[i], "COUNT") || i + 1 == call->argc) {
            reply_syntax_error(call);
            return false;
        }
        if (!arg_integer(call->argv[++i], count)) {
            reply_not_integer(call);
            return false;
        }
        *count = *count < 0 ? 0 : *count;
    }
    return true;
}

static void range(struct store_call *call, bool backward)
{
    struct value stream;
    struct stream_id border[2];
    int64_t count;
    unsigned extras;
    if (!stream_border_parse(call, call->argv[backward ? 3 : 2], true, &border[0]) ||
        !stream_border_parse(call, call->argv[backward ? 2 : 3], false, &border[1]) ||
        !parse_range_options(call, &count, &extras) || !journal_read(call, call->argv[1], &stream)) {
        return;
    }
    if (count == 0 && stream.count > 0) {
        reply_null_array(call);
    } else {
        stream_reply_range(call, &stream, border,
                           (struct stream_page){count < 0 ? UINT64_MAX : (uint64_t)count, backward, extras});
    }
}

void cmd_xrange(struct store_call *call)
{
    range(call, false);
}

void cmd_xrevrange(struct store_call *call)
{
    range(call, true);
}

/* --- XREAD -------------------------------------------------------------------------------------------------------- */

/* Parses COUNT or BLOCK, and its value. Returns false after replying an error. */
static bool parse_number_option(struct store_call *call, unsigned at, struct stream_reading *reading)
{
    int64_t number;
    const bool ok = arg_integer(call->argv[at + 1], &number);
    if (arg_is(call->argv[at], "COUNT")) {
        if (!ok) {
            reply_not_integer(call);
        }
        reading->count = ok && number > 0 ? (uint64_t)number : UINT64_MAX;
        return ok;
    }
    /* The store never blocks: if there is nothing to read, the reply is null at once, as in a transaction. */
    if (!ok || number < 0) {
        reply_error(call, ok ? "ERR timeout is negative" : "ERR timeout is not an integer or out of range");
        return false;
    }
    return true;
}

/* Parses the value of CLAIM. Returns false after replying an error. */
static bool parse_claim(struct store_call *call, struct iovec arg, struct stream_reading *reading)
{
    int64_t number;
    const bool ok = arg_integer(arg, &number);
    if (!ok || number < 0) {
        reply_error(call, "ERR min-idle-time %s",
                    ok ? "must be a positive integer" : "is not an integer or out of range");
        return false;
    }
    reading->claims = true;
    reading->idle_min_ms = (uint64_t)number;
    return true;
}

/* Parses an option before STREAMS. Returns the number of its arguments, or 0 after replying an error. */
static unsigned parse_option(struct store_call *call, unsigned at, bool by_group, struct stream_reading *reading)
{
    const struct iovec option = call->argv[at];
    const bool names_group = arg_is(option, "GROUP") && at + 2 < call->argc;
    const bool claims = arg_is(option, "CLAIM") && call->level >= LEVEL_STREAMS;
    if (arg_is(option, "COUNT") || arg_is(option, "BLOCK")) {
        return parse_number_option(call, at, reading) ? 2 : 0;
    }
    if (!names_group && !claims && !arg_is(option, "NOACK")) {
        reply_syntax_error(call);
        return 0;
    }
    if (!by_group) {
        reply_error(call, "ERR The %s option is only supported by XREADGROUP. You called XREAD instead.",
                    names_group ? "GROUP"
                    : claims    ? "CLAIM"
                                : "NOACK");
        return 0;
    }
    if (claims) {
        return parse_claim(call, call->argv[at + 1], reading) ? 2 : 0;
    }
    if (names_group) {
        reading->group = call->argv[at + 1];
        reading->by = call->argv[at + 2];
        return 3;
    }
    reading->no_ack = true;
    return 1;
}

bool stream_reading_parse(struct store_call *call, bool by_group, struct stream_reading *reading)
{
    unsigned at = 1;
    *reading = (struct stream_reading){.count = UINT64_MAX, .left = STREAM_READ_ENTRIES_MAX};
    while (at + 1 < call->argc && !arg_is(call->argv[at], "STREAMS")) {
        const unsigned n = parse_option(call, at, by_group, reading);
        if (n == 0) {
            return false;
        }
        at += n;
    }
    reading->keys = store_command_streams(call->argv, call->argc, &reading->n);
    if (at + 1 >= call->argc) {
        reply_syntax_error(call);
    } else if (reading->keys == 0 && call->level >= LEVEL_STREAMS) {
        reply_error(call, "ERR Unbalanced '%s' list of streams: for each stream key an %s must be specified.",
                    call->command->name, by_group ? "ID or '>'" : "ID, '+', or '$'");
    } else if (reading->keys == 0) {
        reply_error(call, "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.");
    } else if (by_group && reading->group.iov_base == NULL) {
        reply_error(call, "ERR Missing GROUP option for XREADGROUP");
    } else {
        return true;
    }
    return false;
}

uint64_t stream_reading_most(const struct stream_reading *reading)
{
    return reading->count < reading->left ? reading->count : reading->left;
}

/* Parses the id after which to read. Returns false after replying an error. */
static bool parse_position(struct store_call *call, const struct value *stream, struct iovec arg, struct stream_id *id)
{
    struct stream_head head;
    if (arg_is(arg, "$")) {
        journal_head_read(stream, &head);
        *id = head.last;
        return true;
    }
    if (arg_is(arg, "+") && call->level >= LEVEL_STREAMS) {
        if (stream_last_id(stream, id)) {
            (void)stream_id_previous(id);
        }
        return true;
    }
    if (arg_is(arg, ">")) {
        reply_error(call, "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
                          "<consumer> option.");
        return false;
    }
    if (!stream_id_parse(arg, 0, id, NULL)) {
        stream_reply_invalid_id(call);
        return false;
    }
    return true;
}

/* Validates all keys and ids before anything is replied. */
static bool check_streams(struct store_call *call, const struct stream_reading *reading)
{
    struct value stream;
    struct stream_id id;
    for (unsigned i = reading->keys; i < reading->keys + reading->n; i++) {
        if (!journal_read(call, call->argv[i], &stream) ||
            !parse_position(call, &stream, call->argv[i + reading->n], &id) ||
            !keyspace_should_continue(call->store, KEYSPACE_WORK_KEY)) {
            return false;
        }
    }
    return true;
}

/* Replies the entries after `id`. If there are none, replies nothing and returns false. */
static bool reply_entries_after(struct store_call *call, struct iovec name, const struct value *stream,
                                struct stream_id id, struct stream_reading *reading)
{
    struct stream_id border[2] = {id, STREAM_ID_MAX};
    if (!stream_has_after(stream, id)) {
        return false;
    }
    if (reading->left == STREAM_READ_ENTRIES_MAX) { /* this is the first stream with entries */
        reply_array_open(call);
    }
    (void)stream_id_next(&border[0]);
    reply_row(call);
    reply_bulk(call, name);
    reading->left -=
        stream_reply_range(call, stream, border, (struct stream_page){.count = stream_reading_most(reading)});
    return true;
}

void cmd_xread(struct store_call *call)
{
    struct stream_reading reading;
    struct value stream;
    struct stream_id id = {0};
    unsigned served = 0;
    if (!stream_reading_parse(call, false, &reading) || !check_streams(call, &reading)) {
        return;
    }
    for (unsigned i = reading.keys; i < reading.keys + reading.n && reading.left > 0; i++) {
        const struct iovec name = call->argv[i];
        (void)journal_read(call, name, &stream);
        (void)parse_position(call, &stream, call->argv[i + reading.n], &id);
        served += reply_entries_after(call, name, &stream, id, &reading);
        if (!keyspace_should_continue(call->store, KEYSPACE_WORK_KEY)) {
            return;
        }
    }
    if (served > 0) {
        reply_table_close(call, served);
    } else {
        reply_null_array(call);
    }
}
