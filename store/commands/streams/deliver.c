/* XREADGROUP: delivers entries of streams to a consumer. It changes the group, and a second call gets other entries: so
 * it is a write, and all replicas deliver the same. */
#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/streams/consumer.h"
#include "store/commands/streams/read.h"
#include "store/commands/streams/text.h"
#include "store/value/stream/stream_queue.h"

/* The state of an XREADGROUP for one of its streams. */
struct delivery {
    struct visit visit;
    const struct stream_reading *reading;
    uint64_t n, most; /* entries replied so far, and their limit */
};

/* Parses ">", which asks for entries that the group has not delivered yet, or an id, which asks again for this
 * consumer's pending entries after it. Returns false after replying an error. */
static bool parse_wanted(struct store_call *call, struct iovec arg, bool *wants_new, struct stream_id *id)
{
    *wants_new = arg_is(arg, ">");
    if (arg_is(arg, "$") || (arg_is(arg, "+") && call->level >= LEVEL_STREAMS)) {
        const char sign = *(const char *)arg.iov_base;
        reply_error(call,
                    "ERR The %c ID is meaningless in the context of XREADGROUP: you want to read the history of "
                    "this consumer by specifying a proper ID, or use the > ID to get new messages. The %c ID would "
                    "just return an empty result set.",
                    sign, sign);
        return false;
    }
    if (!*wants_new && !stream_id_parse(arg, 0, id, NULL)) {
        stream_reply_invalid_id(call);
        return false;
    }
    return true;
}

/* Validates all streams, groups and ids before anything is delivered. */
static bool check_streams(struct store_call *call, const struct stream_reading *reading)
{
    for (unsigned i = reading->keys; i < reading->keys + reading->n; i++) {
        const struct iovec name = call->argv[i];
        struct value stream;
        struct stream_group group;
        struct stream_id id;
        bool wants_new;
        if (!collection_read(call, name, KEYSPACE_STREAM, &stream)) {
            return false;
        }
        if (!stream_group_find(&stream, reading->group, &group)) {
            reply_error(call, "NOGROUP No such key '%.*s' or consumer group '%.*s' in XREADGROUP with GROUP option",
                        (int)name.iov_len, (const char *)name.iov_base, (int)reading->group.iov_len,
                        (const char *)reading->group.iov_base);
            return false;
        }
        if (!parse_wanted(call, call->argv[i + reading->n], &wants_new, &id)) {
            return false;
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    return true;
}

/* With CLAIM an entry is followed by how long it was idle, and how often it was delivered before. */
static void reply_entry(struct store_call *call, struct delivery *d, struct iovec element,
                        const struct stream_pending *before)
{
    stream_reply_entry_in(call, element, d->reading->claims ? 4 : 2);
    if (d->reading->claims) {
        reply_integer(call, before != NULL ? (int64_t)stream_pending_idle_ms(before, store_time_ms(call->store)) : 0);
        reply_integer(call, before != NULL ? (int64_t)before->deliveries : 0);
    }
    d->n++;
}

/* From `pending` on, finds the first one before `end` that is idle for long enough, and whose entry still exists. */
static bool find_idle(struct store_call *call, const struct delivery *d, const struct stream_pending *end,
                      struct stream_pending *pending, struct cursor *entry)
{
    const struct value *stream = &d->visit.stream.value;
    while (stream_queue_compare(pending, end) < 0 &&
           stream_pending_idle_ms(pending, store_time_ms(call->store)) >= d->reading->idle_min_ms) {
        if (stream_seek(stream, pending->id, entry)) {
            return true;
        }
        if (!stream_queue_next(stream, pending)) {
            break;
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    return false;
}

/* Delivers idle pending entries of any consumer, starting with the one that find_idle has found. */
static void deliver_idle(struct store_call *call, struct delivery *d, const struct stream_pending *end,
                         struct stream_pending *pending, struct cursor *entry)
{
    do {
        struct stream_pending again = {.id = pending->id, .deliveries = visit_count(&d->visit, pending->deliveries)};
        reply_entry(call, d, entry->element, pending);
        visit_deliver(&d->visit, &again);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    } while (d->n < d->most && stream_queue_next(&d->visit.stream.value, pending) &&
             find_idle(call, d, end, pending, entry));
    d->visit.is_active = true;
}

/* Delivers entries after the group's last delivered id. */
static void deliver_new(struct store_call *call, struct delivery *d)
{
    struct visit *visit = &d->visit;
    const uint64_t n_before = d->n;
    struct stream_extent extent;
    struct stream_id id = visit->group.last;
    struct cursor cursor;
    const uint8_t *end;
    stream_extent_read(&visit->stream.value, call->level, &extent);
    while (d->n < d->most && stream_id_next(&id) && keyspace_admits(call->store, 0, 0)) {
        (void)stream_seek(&visit->stream.value, id, &cursor);
        if (cursor.element.iov_base == NULL) {
            break;
        }
        (void)stream_entry_read(cursor.element, &id, &end);
        reply_entry(call, d, cursor.element, NULL);
        stream_group_pass(&visit->group, &extent, id);
        if (!d->reading->no_ack) {
            visit_deliver(visit, &(struct stream_pending){.id = id, .deliveries = 1});
            visit->is_active = true;
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    if (d->n > n_before) {
        stream_group_write(&visit->stream, &visit->group);
    }
}

/* Delivers again the consumer's pending entries after `id`. */
static void deliver_again(struct store_call *call, struct delivery *d, struct stream_id id)
{
    const struct value *stream = &d->visit.stream.value;
    struct stream_pending pending;
    struct cursor cursor;
    for (; d->n < d->most && stream_id_next(&id) &&
           stream_pending_seek(stream, STREAM_TAKEN, d->visit.consumer.number, id, &cursor);
         d->n++) {
        stream_pending_read(cursor.element, &pending);
        id = pending.id;
        if (stream_seek(stream, id, &cursor)) {
            stream_reply_entry(call, cursor.element);
            if (stream_pending_find(stream, d->visit.group.number, id, &pending)) {
                pending.deliveries = visit_count(&d->visit, pending.deliveries);
                visit_deliver(&d->visit, &pending);
            }
        } else { /* the entry was removed after its delivery */
            reply_array(call, 2);
            stream_reply_id(call, id);
            reply_null_array(call);
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
}

/* Delivers entries of the stream argv[`key`]. If there is nothing new, replies nothing and returns false. */
static bool deliver(struct store_call *call, struct stream_reading *reading, unsigned key, unsigned n_before)
{
    struct delivery d;
    struct stream_pending idle, end = {0};
    struct stream_id id = {0, 0};
    struct cursor entry;
    bool wants_new, has_idle = false;
    if (!visit_begin(call, call->argv[key], reading->group, reading->by, &d.visit) ||
        !parse_wanted(call, call->argv[key + reading->n], &wants_new, &id)) {
        return false; /* can't happen after check_streams */
    }
    d.reading = reading;
    d.n = 0;
    d.most = stream_reading_most(reading);
    reading->claims = reading->claims && wants_new; /* as in Redis, this affects the later streams too */
    if (reading->claims && stream_queue_first(&d.visit.stream.value, d.visit.group.number, &idle)) {
        end = visit_queue_end(&d.visit);
        has_idle = find_idle(call, &d, &end, &idle, &entry);
    }
    if (wants_new && !has_idle && !stream_has_after(&d.visit.stream.value, d.visit.group.last)) {
        visit_end(&d.visit, STORE_EVENT_XREADGROUP);
        return false;
    }
    if (n_before == 0) {
        reply_array_open(call);
    }
    reply_row(call);
    reply_bulk(call, call->argv[key]);
    reply_array_open(call);
    if (has_idle) {
        deliver_idle(call, &d, &end, &idle, &entry);
    }
    visit_see(&d.visit);
    if (wants_new) {
        deliver_new(call, &d);
    } else {
        deliver_again(call, &d, id);
    }
    reply_array_close(call, d.n);
    reading->left -= d.n;
    visit_end(&d.visit, STORE_EVENT_XREADGROUP);
    return true;
}

void stream_delivery_check(struct store_call *call)
{
    struct stream_reading reading;
    (void)(stream_reading_parse(call, true, &reading) && check_streams(call, &reading));
}

void cmd_xreadgroup(struct store_call *call)
{
    struct stream_reading reading;
    unsigned served = 0;
    if (!stream_reading_parse(call, true, &reading) || !check_streams(call, &reading)) {
        return;
    }
    for (unsigned i = reading.keys; i < reading.keys + reading.n && reading.left > 0; i++) {
        served += deliver(call, &reading, i, served);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    if (served > 0) {
        reply_table_close(call, served);
    } else {
        reply_null_array(call);
    }
}
