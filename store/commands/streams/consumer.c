#include "store/commands/streams/consumer.h"

#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/streams/text.h"
#include "store/value/stream/stream_queue.h"

/* Empty polls update the seen-time only this often, so most cause no work for the feed, a snapshot or a slot move. */
#define POLL_SEEN_EVERY_MS 500u

bool visit_begin(struct store_call *call, struct iovec stream, struct iovec group, struct iovec consumer,
                 struct visit *visit)
{
    if (!collection_change(call, stream, KEYSPACE_STREAM, &visit->stream)) {
        return false;
    }
    if (!stream_group_find(&visit->stream.value, group, &visit->group)) {
        stream_reply_no_group(call, stream, group);
        return false;
    }
    visit->group.name = group; /* don't borrow the name from the stream, which will change */
    visit->consumer = (struct stream_consumer){.name = consumer};
    visit->delivered_ms = store_time_ms(call->store);
    visit->level = call->level;
    visit->sequence = 0;
    visit->last = (struct stream_id){0, 0};
    visit->is_active = visit->has_sequence = false;
    return true;
}

void visit_see(struct visit *visit)
{
    struct value_change *stream = &visit->stream;
    if (visit->consumer.number != 0) {
        return;
    }
    if (stream_consumer_see(stream, visit->group.number, visit->consumer.name, store_time_ms(stream->store),
                            &visit->consumer)) {
        stream->mutation.has_new_consumer = true;
    }
}

struct stream_pending visit_queue_end(struct visit *visit)
{
    struct stream_pending end = {.group = visit->group.number, .delivered_ms = visit->delivered_ms};
    if (!visit->has_sequence && visit->level >= LEVEL_STREAMS) {
        visit->sequence = stream_queue_sequence(&visit->stream.value, &end);
        visit->has_sequence = true;
    }
    end.sequence = visit->sequence;
    return end;
}

void visit_deliver(struct visit *visit, struct stream_pending *pending)
{
    visit_see(visit);
    pending->group = visit->group.number;
    pending->consumer = visit->consumer.number;
    pending->delivered_ms = visit->delivered_ms;
    (void)visit_queue_end(visit);
    /* While the ids rise they order the deliveries, so the sequence number need not change. */
    visit->sequence += visit->has_sequence && stream_id_compare(pending->id, visit->last) < 0;
    visit->last = pending->id;
    pending->sequence = visit->sequence;
    stream_pending_write(&visit->stream, pending);
}

uint64_t visit_count(const struct visit *visit, uint64_t deliveries)
{
    return deliveries + (deliveries != INT64_MAX || visit->level < LEVEL_STREAMS);
}

static uint64_t active_before_ms(const struct visit *visit)
{
    const struct stream_consumer before = {.number = visit->consumer.number, .seen_ms = visit->consumer.seen_before_ms};
    return stream_consumer_active_ms(&visit->stream.value, &before);
}

void visit_end(struct visit *visit, enum store_event event)
{
    const bool has_changed = visit->stream.changed;
    struct stream_consumer known;
    const bool is_poll = visit->consumer.number == 0 &&
                         stream_consumer_find(&visit->stream.value, visit->group.number, visit->consumer.name, &known);
    const bool is_seen = is_poll ? visit->level >= LEVEL_POLLS &&
                                       store_time_ms(visit->stream.store) >= known.seen_ms + POLL_SEEN_EVERY_MS
                                 : visit->level >= LEVEL_STREAMS;
    if (is_seen) {
        visit_see(visit);
        stream_consumer_set_active(&visit->stream, &visit->consumer,
                                   visit->is_active ? visit->consumer.seen_ms : active_before_ms(visit));
        visit->stream.mutation.keeps_revision = is_poll && !has_changed;
    }
    value_change_end(&visit->stream, has_changed ? event : STORE_EVENT_XSEEN);
}
