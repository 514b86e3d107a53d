/* Streams with their consumer groups, to the RDB format of Redis 7.0 or 8.8. entries.c describes the nodes. */
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/merge/buffer.h"
#include "store/rdb/stream.h"
#include "store/value/stream/stream_producer.h"
#include "store/value/stream/stream_queue.h"

enum { ENTRY_HAS_NAMES_OF_NODE = 2 };

/* The same limit as redis-server's, so that it can keep appending to the last node. */
#define NODE_ENTRIES_MAX 100u
#define NODE_BYTES_MAX 4096u

/* --- Listpacks ---------------------------------------------------------------------------------------------------- */

struct listpack {
    struct buffer bytes;
    unsigned n;
};

/* Appends an element's length after it, so that the list can be read backwards. Each byte has 7 bits, the highest
 * first, and bit 7 is set in all bytes but the first. */
static void add_length(struct listpack *pack, size_t len)
{
    const unsigned n = rdb_listpack_length_bytes(len);
    uint8_t *to = buffer_tail_space(&pack->bytes, n);
    for (unsigned i = 0; i < n; i++) {
        to[i] = (uint8_t)((len >> 7 * (n - 1 - i) & 127) | (i > 0 ? 128 : 0));
    }
    pack->bytes.len += n;
    pack->n++;
}

static void add_integer(struct listpack *pack, int64_t value)
{
    uint8_t *to = buffer_tail_space(&pack->bytes, 9);
    size_t len = 1;
    if (value >= 0 && value < 128) {
        to[0] = (uint8_t)value;
    } else {
        const bool is_short = value == (int16_t)value;
        const unsigned width = is_short ? 2 : 8;
        to[0] = is_short ? 0xF1 : 0xF4;
        for (unsigned i = 0; i < width; i++) {
            to[1 + i] = (uint8_t)((uint64_t)value >> 8 * i);
        }
        len += width;
    }
    pack->bytes.len += len;
    add_length(pack, len);
}

static void add_text(struct listpack *pack, struct iovec text)
{
    const size_t len = text.iov_len;
    int64_t integer;
    if (arg_integer(text, &integer)) {
        add_integer(pack, integer);
        return;
    }
    uint8_t *to = buffer_tail_space(&pack->bytes, 5 + len);
    size_t head = len < 64 ? 1 : len < 4096 ? 2 : 5;
    if (head == 1) {
        to[0] = (uint8_t)(0x80 | len);
    } else if (head == 2) {
        to[0] = (uint8_t)(0xE0 | len >> 8);
        to[1] = (uint8_t)len;
    } else {
        to[0] = 0xF0;
        for (unsigned i = 0; i < 4; i++) {
            to[1 + i] = (uint8_t)(len >> 8 * i);
        }
    }
    if (len > 0) {
        memcpy(to + head, text.iov_base, len);
    }
    pack->bytes.len += head + len;
    add_length(pack, head + len);
}

static void pack_begin(struct listpack *pack)
{
    pack->bytes.len = pack->n = 0;
    (void)buffer_tail_space(&pack->bytes, RDB_LISTPACK_HEAD);
    pack->bytes.len = RDB_LISTPACK_HEAD;
}

static bool pack_write(struct store *store, struct listpack *pack, struct rdb_writer *w)
{
    *buffer_tail_space(&pack->bytes, 1) = 255;
    pack->bytes.len++;
    for (unsigned i = 0; i < 4; i++) {
        pack->bytes.data[i] = (uint8_t)(pack->bytes.len >> 8 * i);
    }
    const unsigned n = pack->n < UINT16_MAX ? pack->n : UINT16_MAX; /* UINT16_MAX means "count unknown" */
    pack->bytes.data[4] = (uint8_t)n;
    pack->bytes.data[5] = (uint8_t)(n >> 8);
    return rdb_write_string(store, w, buffer_bytes(&pack->bytes));
}

/* --- Nodes -------------------------------------------------------------------------------------------------------- */

/* Counts the entries for one node, from `cursor` on, and moves the cursor past them. */
static unsigned node_measure(struct cursor *cursor, bool *more)
{
    size_t bytes = 0;
    unsigned n = 0;
    do {
        bytes += cursor->element.iov_len;
        n++;
        *more = stream_next(cursor);
    } while (*more && n < NODE_ENTRIES_MAX && bytes + cursor->element.iov_len <= NODE_BYTES_MAX);
    return n;
}

/* An entry's fields: alternating names and values. */
struct fields {
    struct stream_id id;
    const uint8_t *at, *end;
    unsigned n; /* the number of field names */
};

static void fields_read(struct fields *fields, struct iovec element)
{
    struct iovec text;
    fields->at = stream_entry_read(element, &fields->id, &fields->end);
    fields->n = 0;
    for (const uint8_t *at = fields->at; at < fields->end; fields->n++) {
        at = packed_read(packed_read(at, &text), &text);
    }
}

static bool same_names(const struct fields *a, const struct fields *b)
{
    const uint8_t *one = a->at, *other = b->at;
    bool same = a->n == b->n;
    for (unsigned i = 0; same && i < a->n; i++) {
        struct iovec name, other_name, value;
        one = packed_read(packed_read(one, &name), &value);
        other = packed_read(packed_read(other, &other_name), &value);
        same = arg_equal(name, other_name);
    }
    return same;
}

/* Adds one entry to the node's listpack. Returns false if the read was cancelled. */
static bool add_entry(struct store *store, struct listpack *pack, const struct fields *node, const struct fields *entry)
{
    const bool same = same_names(node, entry);
    struct iovec name, value;
    bool goes_on = true;
    add_integer(pack, same ? ENTRY_HAS_NAMES_OF_NODE : 0);
    add_integer(pack, (int64_t)(entry->id.ms - node->id.ms));
    add_integer(pack, (int64_t)(entry->id.seq - node->id.seq));
    if (!same) {
        add_integer(pack, entry->n);
    }
    for (const uint8_t *at = entry->at; at < entry->end && goes_on;) {
        at = packed_read(packed_read(at, &name), &value);
        if (!same) {
            add_text(pack, name);
        }
        add_text(pack, value);
        goes_on = keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT + name.iov_len + value.iov_len);
    }
    add_integer(pack, same ? entry->n + 3 : 2 * (int64_t)entry->n + 4);
    return goes_on;
}

static void write_raw_id(struct rdb_writer *w, struct stream_id id)
{
    const uint64_t bytes[] = {htobe64(id.ms), htobe64(id.seq)};
    rdb_write(w, bytes, sizeof bytes);
}

/* Writes a node of `n` entries, from `cursor` on. Returns false if the read was cancelled. */
static bool write_node(struct store *store, struct rdb_writer *w, struct listpack *pack, struct cursor *cursor,
                       unsigned n)
{
    struct fields node, entry;
    struct iovec name, value;
    bool goes_on = true;
    fields_read(&node, cursor->element);
    pack_begin(pack);
    add_integer(pack, n);
    add_integer(pack, 0);
    add_integer(pack, node.n);
    for (const uint8_t *at = node.at; at < node.end && goes_on;) {
        at = packed_read(packed_read(at, &name), &value);
        add_text(pack, name);
        goes_on = keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT + name.iov_len);
    }
    add_integer(pack, 0);
    for (unsigned i = 0; i < n && goes_on; i++) {
        fields_read(&entry, cursor->element);
        goes_on = add_entry(store, pack, &node, &entry);
        (void)stream_next(cursor);
    }
    rdb_write_length(w, 16);
    write_raw_id(w, node.id);
    return pack_write(store, pack, w) && goes_on;
}

static bool write_entries(struct store *store, const struct value *stream, struct rdb_writer *w)
{
    struct listpack pack = {0};
    struct cursor cursor, next;
    uint64_t nodes = 0;
    const bool any = stream_first(stream, STREAM_ENTRY, 0, &cursor);
    bool more = any, goes_on = true;
    for (next = cursor; more && goes_on; nodes++) {
        goes_on = keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT * node_measure(&next, &more));
    }
    rdb_write_length(w, nodes);
    more = any;
    for (next = cursor; more && goes_on; cursor = next) {
        const unsigned n = node_measure(&next, &more);
        goes_on = write_node(store, w, &pack, &cursor, n);
    }
    buffer_fini(&pack.bytes);
    return goes_on;
}

/* --- Groups ------------------------------------------------------------------------------------------------------- */

static void write_id(struct rdb_writer *w, struct stream_id id)
{
    rdb_write_length(w, id.ms);
    rdb_write_length(w, id.seq);
}

static bool write_taken(struct store *store, const struct value *stream, uint64_t owner, struct rdb_writer *w)
{
    struct stream_pending pending;
    struct cursor cursor;
    bool goes_on = true;
    for (bool more = stream_first(stream, STREAM_TAKEN, owner, &cursor); more && goes_on; more = stream_next(&cursor)) {
        stream_pending_read(cursor.element, &pending);
        write_raw_id(w, pending.id);
        goes_on = keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT);
    }
    return goes_on;
}

/* Format 2 has no released entries. They go to the consumer with an empty name, which sorts first and may be added. */
static bool write_consumers(struct store *store, const struct value *stream, uint64_t group, bool is_new,
                            struct rdb_writer *w)
{
    struct stream_consumer consumer;
    struct cursor cursor;
    uint64_t released = is_new ? 0 : stream_count(stream, STREAM_TAKEN, group);
    const bool adds_one = released > 0 && !stream_consumer_find(stream, group, (struct iovec){0}, &consumer);
    bool goes_on = true;
    rdb_write_length(w, stream_count(stream, STREAM_CONSUMER, group) + adds_one);
    if (adds_one) {
        rdb_write_length(w, 0);
        rdb_write_number(w, 0, 8);
        rdb_write_length(w, released);
        goes_on = write_taken(store, stream, group, w);
        released = 0;
    }
    for (bool more = stream_first(stream, STREAM_CONSUMER, group, &cursor); more && goes_on;
         more = stream_next(&cursor)) {
        stream_consumer_read(cursor.element, &consumer);
        rdb_write_text(w, consumer.name);
        rdb_write_number(w, consumer.seen_ms, 8);
        if (is_new) {
            rdb_write_number(w, stream_consumer_active_ms(stream, &consumer), 8);
        }
        rdb_write_length(w, stream_count(stream, STREAM_TAKEN, consumer.number) + released);
        goes_on = write_taken(store, stream, consumer.number, w) &&
                  (released == 0 || write_taken(store, stream, group, w)) &&
                  keyspace_should_continue(store, KEYSPACE_WORK_KEY);
        released = 0;
    }
    return goes_on;
}

/* Writes the released entries in the order in which they will be claimed. */
static bool write_released(struct store *store, const struct value *stream, uint64_t group, struct rdb_writer *w)
{
    struct stream_pending pending;
    bool more = stream_queue_first(stream, group, &pending), goes_on = true;
    rdb_write_length(w, stream_count(stream, STREAM_TAKEN, group));
    for (; more && goes_on && stream_pending_is_released(&pending); more = stream_queue_next(stream, &pending)) {
        write_raw_id(w, pending.id);
        goes_on = keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    return goes_on;
}

static bool write_group(struct store *store, const struct value *stream, struct iovec element, bool is_new,
                        struct rdb_writer *w)
{
    struct stream_group group;
    struct stream_pending pending;
    struct cursor cursor;
    bool goes_on = true;
    stream_group_read(element, &group);
    rdb_write_text(w, group.name);
    write_id(w, group.last);
    rdb_write_length(w, group.entries_read);
    rdb_write_length(w, stream_count(stream, STREAM_PENDING, group.number));
    for (bool more = stream_first(stream, STREAM_PENDING, group.number, &cursor); more; more = stream_next(&cursor)) {
        stream_pending_read(cursor.element, &pending);
        write_raw_id(w, pending.id);
        rdb_write_number(w, pending.delivered_ms, 8);
        rdb_write_length(w, pending.deliveries);
        goes_on = keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT) && goes_on;
    }
    return goes_on && write_consumers(store, stream, group.number, is_new, w) &&
           (!is_new || write_released(store, stream, group.number, w));
}

/* --- Producers ---------------------------------------------------------------------------------------------------- */

static bool write_producer(struct store *store, const struct value *stream, struct iovec element, uint64_t from_ms,
                           struct rdb_writer *w)
{
    struct stream_producer producer;
    struct stream_record record;
    struct cursor cursor;
    stream_producer_read(element, &producer);
    uint64_t n = stream_producer_records(stream, producer.number, from_ms, &cursor);
    bool goes_on = rdb_write_string(store, w, producer.name);
    rdb_write_length(w, n);
    for (; n > 0 && goes_on; n--) {
        stream_record_at(stream, cursor.element, &record);
        goes_on = rdb_write_string(store, w, record.iid) && keyspace_should_continue(store, KEYSPACE_WORK_KEY);
        write_id(w, record.id);
        (void)stream_next(&cursor);
    }
    return goes_on;
}

/* Records that have expired are left out. */
static bool write_producers(struct store *store, const struct value *stream, struct rdb_writer *w)
{
    struct stream_producers producers;
    struct cursor cursor;
    bool goes_on = true;
    (void)stream_producers_read(stream, &producers);
    const uint64_t from_ms = stream_records_from_ms(&producers, store_time_ms(store));
    rdb_write_length(w, producers.duration_s);
    rdb_write_length(w, producers.records_max);
    rdb_write_length(w, stream_count(stream, STREAM_PRODUCER, 0));
    for (bool more = stream_first(stream, STREAM_PRODUCER, 0, &cursor); more && goes_on; more = stream_next(&cursor)) {
        goes_on = write_producer(store, stream, cursor.element, from_ms, w) &&
                  keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    rdb_write_length(w, producers.added);
    rdb_write_length(w, producers.duplicates);
    return goes_on;
}

bool rdb_stream_has_producers(const struct store *store, const struct value *stream)
{
    struct stream_producers producers;
    struct stream_producer producer;
    struct cursor cursor, oldest;
    (void)stream_producers_read(stream, &producers);
    const uint64_t from_ms = stream_records_from_ms(&producers, store_time_ms(store));
    bool has = producers.duration_s != STREAM_IDMP_DURATION_S || producers.records_max != STREAM_IDMP_RECORDS;
    for (bool more = stream_first(stream, STREAM_PRODUCER, 0, &cursor); more && !has; more = stream_next(&cursor)) {
        stream_producer_read(cursor.element, &producer);
        has = stream_producer_records(stream, producer.number, from_ms, &oldest) > 0;
    }
    return has;
}

/* --- The whole ---------------------------------------------------------------------------------------------------- */

bool rdb_stream_is_new(struct store *store, const struct value *stream)
{
    struct stream_group group;
    struct cursor cursor, other;
    bool is_new = stream_first(stream, STREAM_PRODUCERS, 0, &other);
    for (bool more = stream_first(stream, STREAM_GROUP, 0, &cursor); more && !is_new;
         more = stream_next(&cursor) && keyspace_should_continue(store, KEYSPACE_WORK_KEY)) {
        stream_group_read(cursor.element, &group);
        is_new = stream_first(stream, STREAM_TAKEN, group.number, &other);
    }
    return is_new;
}

bool rdb_save_stream(struct store *store, const struct value *stream, bool is_new, struct rdb_writer *w)
{
    struct stream_extent extent;
    struct cursor cursor;
    if (!write_entries(store, stream, w)) {
        return false;
    }
    stream_extent_read(stream, STORE_LEVEL_MAX, &extent);
    rdb_write_length(w, extent.length);
    write_id(w, extent.head.last);
    write_id(w, extent.first);
    write_id(w, extent.head.deleted);
    rdb_write_length(w, extent.head.added);
    rdb_write_length(w, stream_count(stream, STREAM_GROUP, 0));
    bool goes_on = true;
    for (bool more = stream_first(stream, STREAM_GROUP, 0, &cursor); more && goes_on; more = stream_next(&cursor)) {
        goes_on = write_group(store, stream, cursor.element, is_new, w);
    }
    return goes_on && (!is_new || write_producers(store, stream, w));
}
