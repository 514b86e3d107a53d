/* XPENDING: what was delivered and not acknowledged. */
#include "store/commands/collections/collection.h"
#include "store/commands/streams/text.h"
#include "store/commands/number.h"
#include "store/value/stream/stream_group.h"

/* The arguments of XPENDING's extended form, which has START, END and COUNT. */
struct filter {
    uint64_t idle_min_ms;
    struct stream_id border[2];
    uint64_t count;
    const struct iovec *consumer; /* the consumer to filter by, or NULL for all */
};

static void reply_edge(struct store_call *call, const struct value *stream, uint64_t group, bool last)
{
    struct stream_pending pending;
    struct cursor cursor;
    const uint64_t n = stream_count(stream, STREAM_PENDING, group);
    if (!stream_first(stream, STREAM_PENDING, group, &cursor)) {
        reply_null(call);
        return;
    }
    if (last) {
        (void)value_at(stream, cursor_rank(&cursor) + n - 1, &cursor);
    }
    stream_pending_read(cursor.element, &pending);
    stream_reply_id(call, pending.id);
}

static void reply_consumers(struct store_call *call, const struct value *stream, uint64_t group)
{
    char text[NUMBER_INTEGER_BYTES_MAX];
    struct stream_consumer consumer;
    struct cursor cursor;
    size_t n = 0;
    reply_array_open(call);
    for (bool more = stream_first(stream, STREAM_CONSUMER, group, &cursor); more; more = stream_next(&cursor)) {
        stream_consumer_read(cursor.element, &consumer);
        const uint64_t pending = stream_count(stream, STREAM_TAKEN, consumer.number);
        if (pending > 0) {
            reply_array(call, 2);
            reply_bulk(call, consumer.name);
            reply_bulk(call, (struct iovec){text, number_format_integer((int64_t)pending, text)});
            n++;
        }
        if (!keyspace_should_continue(call->store, KEYSPACE_WORK_KEY)) {
            return;
        }
    }
    reply_array_close(call, n);
}

static void reply_summary(struct store_call *call, const struct value *stream, uint64_t group)
{
    const uint64_t n = stream_count(stream, STREAM_PENDING, group);
    reply_array(call, 4);
    reply_integer(call, (int64_t)n);
    reply_edge(call, stream, group, false);
    reply_edge(call, stream, group, true);
    if (n > 0) {
        reply_consumers(call, stream, group);
    } else {
        reply_null_array(call);
    }
}

/* Parses the arguments of the extended form. Returns false after replying an error. */
static bool parse_filter(struct store_call *call, struct filter *filter)
{
    const bool idle = arg_is(call->argv[3], "IDLE");
    const unsigned at = idle ? 5 : 3;
    int64_t number = 0;
    *filter = (struct filter){0};
    if (call->argc < 6 || call->argc > 9) {
        reply_syntax_error(call);
        return false;
    }
    if (idle && !arg_integer(call->argv[4], &number)) {
        reply_not_integer(call);
        return false;
    }
    filter->idle_min_ms = number > 0 ? (uint64_t)number : 0;
    if (call->argc < at + 3) {
        reply_syntax_error(call);
        return false;
    }
    if (!arg_integer(call->argv[at + 2], &number)) {
        reply_not_integer(call);
        return false;
    }
    filter->count = number > 0 ? (uint64_t)number : 0;
    filter->consumer = call->argc > at + 3 ? &call->argv[at + 3] : NULL;
    return stream_border_parse(call, call->argv[at], true, &filter->border[0]) &&
           stream_border_parse(call, call->argv[at + 1], false, &filter->border[1]);
}

static void reply_pending(struct store_call *call, const struct value *stream, const struct stream_pending *pending,
                          uint64_t idle)
{
    reply_array(call, 4);
    stream_reply_id(call, pending->id);
    reply_bulk(call, stream_consumer_name(stream, pending->consumer));
    reply_integer(call, stream_pending_is_released(pending) ? -1 : (int64_t)idle);
    reply_integer(call, (int64_t)pending->deliveries);
}

static void reply_filtered(struct store_call *call, const struct value *stream, uint64_t group,
                           const struct filter *filter)
{
    const uint64_t now = keyspace_read_time_ms(call->store);
    struct stream_consumer consumer = {.number = 0};
    struct stream_pending pending;
    struct cursor cursor;
    size_t n = 0;
    if (filter->consumer != NULL && !stream_consumer_find(stream, group, *filter->consumer, &consumer)) {
        reply_array(call, 0);
        return;
    }
    const enum stream_kind kind = filter->consumer != NULL ? STREAM_TAKEN : STREAM_PENDING;
    const uint64_t section = filter->consumer != NULL ? consumer.number : group;
    reply_array_open(call);
    bool more = stream_pending_seek(stream, kind, section, filter->border[0], &cursor);
    for (; more && n < filter->count; more = stream_next(&cursor)) {
        stream_pending_read(cursor.element, &pending);
        if (stream_id_compare(pending.id, filter->border[1]) > 0) {
            break;
        }
        if (kind == STREAM_PENDING || stream_pending_find(stream, group, pending.id, &pending)) {
            const uint64_t idle = stream_pending_idle_ms(&pending, now);
            if (idle >= filter->idle_min_ms || stream_pending_is_released(&pending)) {
                reply_pending(call, stream, &pending, idle);
                n++;
            }
        }
        if (!keyspace_should_continue(call->store, KEYSPACE_WORK_KEY)) {
            return;
        }
    }
    reply_array_close(call, n);
}

void cmd_xpending(struct store_call *call)
{
    struct value stream;
    struct stream_group group;
    struct filter filter = {.consumer = NULL};
    if ((call->argc > 3 && !parse_filter(call, &filter)) ||
        !collection_read(call, call->argv[1], KEYSPACE_STREAM, &stream)) {
        return;
    }
    if (!stream_group_find(&stream, call->argv[2], &group)) {
        stream_reply_no_group(call, call->argv[1], call->argv[2]);
    } else if (call->argc == 3) {
        reply_summary(call, &stream, group.number);
    } else {
        reply_filtered(call, &stream, group.number, &filter);
    }
}
