/* Streams with their consumer groups, from the RDB format. */
#include <stdlib.h>

#include "base/levels.h"
#include "store/command.h"
#include "store/entry/allocate.h"
#include "store/rdb/stream.h"
#include "store/value/stream/stream_group.h"
#include "store/value/stream/stream_producer.h"

struct loading {
    struct value_change *stream;
    struct rdb_reader *reader;
    unsigned form; /* version of the stream format: 1 to 5 */
    unsigned level;
};

static bool take_id(struct rdb_reader *r, struct stream_id *id)
{
    return rdb_take_length(r, &id->ms) && rdb_take_length(r, &id->seq);
}

/* Reads an id of 16 bytes, big-endian. */
static bool take_raw_id(struct rdb_reader *r, struct stream_id *id)
{
    uint64_t parts[2];
    if (r->left < sizeof parts) {
        return false;
    }
    rdb_load_id(r->at, parts);
    *id = (struct stream_id){parts[0], parts[1]};
    r->at += sizeof parts;
    r->left -= sizeof parts;
    return true;
}

/* --- Entries ------------------------------------------------------------------------------------------------------ */

static bool load_entries(struct loading *l, struct stream_id *last)
{
    struct rdb_entries entries;
    struct rdb_entry entry;
    enum rdb_next next = rdb_entries_open(&entries, l->reader) ? RDB_ELEMENT : RDB_MALFORMED;
    *last = (struct stream_id){0, 0};
    while (next == RDB_ELEMENT && (next = rdb_entries_next(&entries, &entry)) == RDB_ELEMENT) {
        const struct stream_id id = {entry.ms, entry.seq};
        uint64_t bytes = 0;
        for (unsigned i = 0; i < entry.n; i++) {
            bytes += entry.fields[i].iov_len;
        }
        if (stream_id_compare(id, *last) <= 0 || bytes > STORE_VALUE_BYTES_MAX) {
            next = RDB_MALFORMED;
            break;
        }
        stream_append(l->stream, id, entry.fields, entry.n);
        *last = id;
        (void)keyspace_should_continue(l->stream->store, KEYSPACE_WORK_KEY + bytes + entry.n * 8);
    }
    rdb_entries_close(&entries);
    return next == RDB_END;
}

static bool load_head(struct loading *l, struct stream_id newest)
{
    struct stream_head head;
    struct stream_id first;
    uint64_t length;
    stream_head_read(&l->stream->value, &head);
    if (!rdb_take_length(l->reader, &length) || !take_id(l->reader, &head.last)) {
        return false;
    }
    head.added = length;
    if (l->form >= 2 && (!take_id(l->reader, &first) || !take_id(l->reader, &head.deleted) ||
                         !rdb_take_length(l->reader, &head.added))) {
        return false;
    }
    if (length != stream_length(&l->stream->value) || stream_id_compare(head.last, newest) < 0) {
        return false;
    }
    stream_head_write(l->stream, &head);
    return true;
}

/* --- Groups ------------------------------------------------------------------------------------------------------- */

/* A group's pending entries. The consumers that follow in the input name those that they own. */
struct pending {
    struct stream_pending *at;
    size_t n, taken;
};

static bool take_pending(struct loading *l, uint64_t group, struct pending *pending)
{
    enum { ENTRY_BYTES = 16 + 8 + 1 };
    uint64_t n;
    if (!rdb_take_length(l->reader, &n) || n > l->reader->left / ENTRY_BYTES) {
        return false;
    }
    pending->at = must_malloc((n + 1) * sizeof *pending->at);
    for (; pending->n < n; pending->n++) {
        struct stream_pending *p = &pending->at[pending->n];
        *p = (struct stream_pending){.group = group};
        if (!take_raw_id(l->reader, &p->id) || !rdb_take_number(l->reader, 8, &p->delivered_ms) ||
            !rdb_take_length(l->reader, &p->deliveries) ||
            (pending->n > 0 && stream_id_compare(p[-1].id, p->id) >= 0)) {
            return false;
        }
        (void)keyspace_should_continue(l->stream->store, KEYSPACE_WORK_ELEMENT);
    }
    return true;
}

static struct stream_pending *find_pending(const struct pending *pending, struct stream_id id)
{
    size_t from = 0, to = pending->n;
    while (from < to) {
        const size_t middle = from + (to - from) / 2;
        const int order = stream_id_compare(pending->at[middle].id, id);
        if (order == 0) {
            return &pending->at[middle];
        }
        from = order < 0 ? middle + 1 : from;
        to = order < 0 ? to : middle;
    }
    return NULL;
}

/* Assigns `n` pending entries to the consumer `owner`. If `owner` is the group, they are released ones, in order. */
static bool load_taken(struct loading *l, struct pending *pending, uint64_t owner, uint64_t n)
{
    for (uint64_t i = 0; i < n; i++) {
        struct stream_id id;
        struct stream_pending *p = take_raw_id(l->reader, &id) ? find_pending(pending, id) : NULL;
        if (p == NULL || p->consumer != 0) {
            return false;
        }
        p->consumer = owner;
        if (stream_pending_is_released(p)) {
            p->delivered_ms = 0;
            p->sequence = i;
        }
        pending->taken++;
        stream_pending_write(l->stream, p);
        (void)keyspace_should_continue(l->stream->store, KEYSPACE_WORK_KEY);
    }
    return true;
}

static bool load_consumer(struct loading *l, uint64_t group, struct pending *pending)
{
    struct stream_consumer consumer;
    struct rdb_text name;
    uint64_t seen_ms, active_ms = 0, n = 0;
    if (!rdb_take_text(l->reader, STORE_VALUE_BYTES_MAX, &name)) {
        return false;
    }
    const bool ok = rdb_take_number(l->reader, 8, &seen_ms) &&
                    (l->form < 3 || rdb_take_number(l->reader, 8, &active_ms)) && rdb_take_length(l->reader, &n) &&
                    seen_ms <= INT64_MAX && stream_consumer_see(l->stream, group, name.bytes, seen_ms, &consumer);
    rdb_text_free(&name);
    if (ok && l->form >= 3 && l->level >= LEVEL_STREAMS) {
        stream_consumer_set_active(l->stream, &consumer, active_ms <= INT64_MAX ? active_ms : STREAM_NEVER);
    }
    return ok && load_taken(l, pending, consumer.number, n);
}

static bool load_consumers(struct loading *l, uint64_t group)
{
    struct pending pending = {0};
    uint64_t n = 0;
    bool ok = take_pending(l, group, &pending) && rdb_take_length(l->reader, &n);
    for (; ok && n > 0; n--) {
        ok = load_consumer(l, group, &pending);
        (void)keyspace_should_continue(l->stream->store, KEYSPACE_WORK_KEY);
    }
    if (ok && l->form >= 5) {
        ok = rdb_take_length(l->reader, &n) && load_taken(l, &pending, group, n);
    }
    ok = ok && pending.taken == pending.n;
    free(pending.at);
    return ok;
}

static bool load_group(struct loading *l)
{
    struct stream_group group = {.entries_read = STREAM_READ_UNKNOWN}, same;
    struct rdb_text name;
    if (!rdb_take_text(l->reader, STORE_VALUE_BYTES_MAX, &name)) {
        return false;
    }
    const bool ok = take_id(l->reader, &group.last) &&
                    (l->form < 2 || rdb_take_length(l->reader, &group.entries_read)) &&
                    !stream_group_find(&l->stream->value, name.bytes, &same);
    if (ok) {
        if (l->form < 2) { /* before Redis 7.0 groups did not count what they read */
            struct stream_extent extent;
            stream_extent_read(&l->stream->value, l->level, &extent);
            group.entries_read = stream_added_up_to(&extent, group.last);
        }
        group.name = name.bytes;
        stream_group_add(l->stream, &group);
    }
    rdb_text_free(&name);
    return ok && load_consumers(l, group.number);
}

/* --- Producers ---------------------------------------------------------------------------------------------------- */

static bool load_record(struct loading *l, struct stream_producers *producers, struct iovec producer)
{
    struct rdb_text iid;
    if (!rdb_take_text(l->reader, STORE_VALUE_BYTES_MAX, &iid)) {
        return false;
    }
    struct stream_record record = {.producer = producer, .iid = iid.bytes};
    const bool ok = take_id(l->reader, &record.id);
    if (ok && record.id.ms >= stream_records_from_ms(producers, store_time_ms(l->stream->store))) {
        stream_record_add(l->stream, producers, &record);
    }
    (void)keyspace_should_continue(l->stream->store, KEYSPACE_WORK_KEY + producer.iov_len + iid.bytes.iov_len);
    rdb_text_free(&iid);
    return ok;
}

/* Each record looks up the producer's name, so its length counts as elements each time: that bounds the load's time. */
static bool load_producer(struct loading *l, struct stream_producers *producers)
{
    struct rdb_text name;
    uint64_t n = 0;
    if (!rdb_take_text(l->reader, STORE_VALUE_BYTES_MAX, &name)) {
        return false;
    }
    bool ok = rdb_take_length(l->reader, &n);
    for (; ok && n > 0; n--) {
        ok = rdb_count_elements(l->reader, name.bytes.iov_len / KEYSPACE_WORK_KEY) &&
             load_record(l, producers, name.bytes);
    }
    (void)keyspace_should_continue(l->stream->store, KEYSPACE_WORK_KEY + name.bytes.iov_len);
    rdb_text_free(&name);
    return ok;
}

static bool load_producers(struct loading *l)
{
    uint64_t duration_s, records_max, n;
    if (!rdb_take_length(l->reader, &duration_s) || !rdb_take_length(l->reader, &records_max) ||
        !rdb_take_length(l->reader, &n) || duration_s < 1 || duration_s > STREAM_IDMP_DURATION_S_MAX ||
        records_max < 1 || records_max > STREAM_IDMP_RECORDS_MAX) {
        return false;
    }
    struct stream_producers producers = {.duration_s = (uint32_t)duration_s, .records_max = (uint32_t)records_max};
    bool ok = true;
    for (; ok && n > 0; n--) {
        ok = load_producer(l, &producers);
    }
    ok = ok && rdb_take_length(l->reader, &producers.added) && rdb_take_length(l->reader, &producers.duplicates);
    /* A stream that has never had producers can be dumped for older versions of Redis. */
    if (ok && (duration_s != STREAM_IDMP_DURATION_S || records_max != STREAM_IDMP_RECORDS || producers.numbers > 0 ||
               producers.added > 0 || producers.duplicates > 0)) {
        stream_producers_write(l->stream, &producers);
    }
    return ok;
}

/* --- The whole ---------------------------------------------------------------------------------------------------- */

bool rdb_load_stream(struct rdb_reader *reader, const struct rdb_type *type, unsigned level,
                     struct value_change *stream)
{
    struct loading loading = {.stream = stream, .reader = reader, .form = type->stream, .level = level};
    struct stream_id newest;
    uint64_t n = 0;
    if (loading.form > 3 && level < LEVEL_STREAMS) {
        return false;
    }
    stream_head_write(stream, &(struct stream_head){0});
    bool ok = load_entries(&loading, &newest) && load_head(&loading, newest) && rdb_take_length(reader, &n);
    for (; ok && n > 0; n--) {
        ok = load_group(&loading);
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_KEY);
    }
    return ok && (loading.form < 4 || load_producers(&loading));
}
