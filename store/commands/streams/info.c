/* XINFO: what a stream is made of. */
#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/ledger/journal.h"
#include "store/commands/streams/text.h"
#include "store/value/stream/stream_group.h"
#include "store/value/stream/stream_producer.h"

/* Entries per node of Redis's radix tree. Only used to make up the two radix-tree statistics. */
#define NODE_ENTRIES 100u
/* Entries that FULL shows without COUNT. */
#define FULL_COUNT 10

static void reply_position(struct store_call *call, const char *name, struct stream_id id)
{
    reply_text(call, name);
    stream_reply_id(call, id);
}

/* Finds the stream's first or last entry. Returns false if there are no entries. */
static bool find_edge(const struct value *stream, bool last, struct cursor *cursor, struct stream_id *id)
{
    const uint8_t *end;
    const uint64_t length = stream_length(stream);
    *id = (struct stream_id){0, 0};
    if (length == 0) {
        return false;
    }
    (void)value_at(stream, last ? stream->count - 1 : stream->count - length, cursor);
    (void)stream_entry_read(cursor->element, id, &end);
    return true;
}

static void reply_edge(struct store_call *call, const char *name, const struct value *stream, bool last)
{
    struct cursor cursor;
    struct stream_id id;
    reply_text(call, name);
    if (find_edge(stream, last, &cursor, &id)) {
        journal_reply_entry(call, stream, cursor.element, 0);
    } else {
        reply_null(call);
    }
}

/* True if the reply includes the fields that were added after Redis 7.0. */
static bool has_new_fields(const struct store_call *call)
{
    return call->level >= LEVEL_STREAMS;
}

/* Replies 6 fields about producers. Expired records don't count, nor do producers that have only expired ones. */
static void reply_producers(struct store_call *call, const struct value *stream)
{
    struct stream_producers producers;
    struct stream_producer producer;
    struct cursor cursor, oldest;
    uint64_t n_producers = 0, n_records = 0;
    bool more = stream_producers_read(stream, &producers) && stream_first(stream, STREAM_PRODUCER, 0, &cursor);
    const uint64_t from_ms = stream_records_from_ms(&producers, keyspace_read_time_ms(call->store));
    while (more) {
        stream_producer_read(cursor.element, &producer);
        const uint64_t n = stream_producer_records(stream, producer.number, from_ms, &oldest);
        n_producers += n > 0;
        n_records += n;
        more = stream_next(&cursor) && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    reply_integer_field(call, "idmp-duration", producers.duration_s);
    reply_integer_field(call, "idmp-maxsize", producers.records_max);
    reply_integer_field(call, "pids-tracked", n_producers);
    reply_integer_field(call, "iids-tracked", n_records);
    reply_integer_field(call, "iids-added", producers.added);
    reply_integer_field(call, "iids-duplicates", producers.duplicates);
}

/* Begins a map with the fields that all forms have, which `n_more` others will follow. A ledger has no producers. */
static void reply_stream(struct store_call *call, const struct value *stream, size_t n_more)
{
    const bool has_producers = has_new_fields(call) && !journal_is_ledger(stream);
    const uint64_t length = stream_length(stream);
    const uint64_t nodes = (length + NODE_ENTRIES - 1) / NODE_ENTRIES;
    struct stream_head head;
    struct stream_id first;
    struct cursor cursor;
    journal_head_read(stream, &head);
    (void)find_edge(stream, false, &cursor, &first);
    reply_map(call, (has_producers ? 13 : 7) + n_more);
    reply_integer_field(call, "length", length);
    reply_integer_field(call, "radix-tree-keys", nodes);
    reply_integer_field(call, "radix-tree-nodes", nodes + 1);
    reply_position(call, "last-generated-id", head.last);
    reply_position(call, "max-deleted-entry-id", head.deleted);
    reply_integer_field(call, "entries-added", head.added);
    reply_position(call, "recorded-first-entry-id", first);
    if (has_producers) {
        reply_producers(call, stream);
    }
}

/* Opens argv[2], which must be a stream, or with `or_ledger` may be a ledger. Returns false after replying an error. */
static bool find_stream(struct store_call *call, bool or_ledger, struct value *stream)
{
    if (!(or_ledger ? journal_read(call, call->argv[2], stream)
                    : collection_read(call, call->argv[2], KEYSPACE_STREAM, stream))) {
        return false;
    }
    if (stream->count == 0) {
        reply_error(call, "ERR no such key");
        return false;
    }
    return true;
}

/* --- Groups ------------------------------------------------------------------------------------------------------- */

static void reply_progress(struct store_call *call, const struct stream_group *group,
                           const struct stream_extent *extent)
{
    uint64_t lag;
    reply_text(call, "entries-read");
    if (group->entries_read != STREAM_READ_UNKNOWN) {
        reply_integer(call, (int64_t)group->entries_read);
    } else {
        reply_null(call);
    }
    reply_text(call, "lag");
    if (stream_group_lag(group, extent, &lag)) {
        reply_integer(call, (int64_t)lag);
    } else {
        reply_null(call);
    }
}

/* Replies up to `count` pending entries of a group or of one consumer. The latter omit the consumer's name. */
static void reply_pending(struct store_call *call, const struct value *stream, enum stream_kind kind, uint64_t section,
                          uint64_t group, uint64_t count)
{
    struct stream_pending pending;
    struct cursor cursor;
    const uint64_t n = stream_count(stream, kind, section);
    bool more = stream_first(stream, kind, section, &cursor);
    reply_integer_field(call, "pel-count", n);
    if (kind == STREAM_PENDING && has_new_fields(call)) {
        reply_integer_field(call, "nacked-count", stream_count(stream, STREAM_TAKEN, group));
    }
    reply_text(call, "pending");
    reply_array(call, n < count ? n : count);
    for (; more && count > 0; count--) {
        stream_pending_read(cursor.element, &pending);
        if (kind == STREAM_TAKEN) {
            (void)stream_pending_find(stream, group, pending.id, &pending);
        }
        reply_array(call, kind == STREAM_TAKEN ? 3 : 4);
        stream_reply_id(call, pending.id);
        if (kind == STREAM_PENDING) {
            reply_bulk(call, stream_consumer_name(stream, pending.consumer));
        }
        reply_integer(call, (int64_t)pending.delivered_ms);
        reply_integer(call, (int64_t)pending.deliveries);
        more = stream_next(&cursor) && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
}

static void reply_full_group(struct store_call *call, const struct value *stream, const struct stream_group *group,
                             uint64_t count)
{
    struct stream_extent extent;
    struct stream_consumer consumer;
    struct cursor cursor;
    stream_extent_read(stream, call->level, &extent);
    reply_map(call, has_new_fields(call) ? 8 : 7);
    reply_text(call, "name");
    reply_bulk(call, group->name);
    reply_position(call, "last-delivered-id", group->last);
    reply_progress(call, group, &extent);
    reply_pending(call, stream, STREAM_PENDING, group->number, group->number, count);
    reply_text(call, "consumers");
    reply_array(call, stream_count(stream, STREAM_CONSUMER, group->number));
    bool more = stream_first(stream, STREAM_CONSUMER, group->number, &cursor);
    while (more) {
        stream_consumer_read(cursor.element, &consumer);
        reply_map(call, has_new_fields(call) ? 5 : 4);
        reply_text(call, "name");
        reply_bulk(call, consumer.name);
        reply_integer_field(call, "seen-time", consumer.seen_ms);
        if (has_new_fields(call)) {
            /* The client gets STREAM_NEVER as -1. */
            reply_integer_field(call, "active-time", stream_consumer_active_ms(stream, &consumer));
        }
        reply_pending(call, stream, STREAM_TAKEN, consumer.number, group->number, count);
        more = stream_next(&cursor) && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
}

void xinfo_groups(struct store_call *call)
{
    struct value stream;
    struct stream_extent extent;
    struct stream_group group;
    struct cursor cursor;
    if (!find_stream(call, false, &stream)) {
        return;
    }
    stream_extent_read(&stream, call->level, &extent);
    reply_array(call, stream_count(&stream, STREAM_GROUP, 0));
    bool more = stream_first(&stream, STREAM_GROUP, 0, &cursor);
    while (more) {
        stream_group_read(cursor.element, &group);
        reply_map(call, 6);
        reply_text(call, "name");
        reply_bulk(call, group.name);
        reply_integer_field(call, "consumers", stream_count(&stream, STREAM_CONSUMER, group.number));
        reply_integer_field(call, "pending", stream_count(&stream, STREAM_PENDING, group.number));
        reply_position(call, "last-delivered-id", group.last);
        reply_progress(call, &group, &extent);
        more = stream_next(&cursor) && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
}

void xinfo_consumers(struct store_call *call)
{
    const uint64_t now = keyspace_read_time_ms(call->store);
    struct value stream;
    struct stream_group group;
    struct stream_consumer consumer;
    struct cursor cursor;
    if (!find_stream(call, false, &stream)) {
        return;
    }
    if (!stream_group_find(&stream, call->argv[3], &group)) {
        reply_error(call, "NOGROUP No such consumer group '%.*s' for key name '%.*s'", (int)call->argv[3].iov_len,
                    (const char *)call->argv[3].iov_base, (int)call->argv[2].iov_len,
                    (const char *)call->argv[2].iov_base);
        return;
    }
    reply_array(call, stream_count(&stream, STREAM_CONSUMER, group.number));
    bool more = stream_first(&stream, STREAM_CONSUMER, group.number, &cursor);
    while (more) {
        stream_consumer_read(cursor.element, &consumer);
        reply_map(call, has_new_fields(call) ? 4 : 3);
        reply_text(call, "name");
        reply_bulk(call, consumer.name);
        reply_integer_field(call, "pending", stream_count(&stream, STREAM_TAKEN, consumer.number));
        reply_integer_field(call, "idle", now > consumer.seen_ms ? now - consumer.seen_ms : 0);
        if (has_new_fields(call)) {
            const uint64_t active_ms = stream_consumer_active_ms(&stream, &consumer);
            reply_integer_field(call, "inactive",
                                active_ms == STREAM_NEVER ? STREAM_NEVER
                                : now > active_ms         ? now - active_ms
                                                          : 0);
        }
        more = stream_next(&cursor) && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
}

/* --- STREAM ------------------------------------------------------------------------------------------------------- */

/* Returns the number of consumer groups, which is 0 for a ledger. */
static uint64_t count_groups(const struct value *stream)
{
    return journal_is_ledger(stream) ? 0 : stream_count(stream, STREAM_GROUP, 0);
}

static void reply_full(struct store_call *call, const struct value *stream, int64_t limit)
{
    const struct stream_id border[2] = {{0, 0}, STREAM_ID_MAX};
    const uint64_t count = limit > 0 ? (uint64_t)limit : UINT64_MAX;
    struct stream_group group;
    struct cursor cursor;
    reply_stream(call, stream, 2);
    reply_text(call, "entries");
    stream_reply_range(call, stream, border, (struct stream_page){.count = count});
    reply_text(call, "groups");
    reply_array(call, count_groups(stream));
    bool more = count_groups(stream) > 0 && stream_first(stream, STREAM_GROUP, 0, &cursor);
    while (more) {
        stream_group_read(cursor.element, &group);
        reply_full_group(call, stream, &group, count);
        more = stream_next(&cursor) && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
}

static bool parse_full(struct store_call *call, int64_t *count)
{
    *count = FULL_COUNT;
    if (!arg_is(call->argv[3], "FULL") || call->argc == 5 || call->argc > 6 ||
        (call->argc == 6 && !arg_is(call->argv[4], "COUNT"))) {
        stream_reply_syntax(call, "XINFO");
        return false;
    }
    if (call->argc == 6 && !arg_integer(call->argv[5], count)) {
        reply_not_integer(call);
        return false;
    }
    *count = *count < 0 ? FULL_COUNT : *count;
    return true;
}

void xinfo_stream(struct store_call *call)
{
    struct value stream;
    int64_t count = 0;
    if (!find_stream(call, true, &stream) || (call->argc > 3 && !parse_full(call, &count))) {
        return;
    }
    if (call->argc > 3) {
        reply_full(call, &stream, count);
        return;
    }
    reply_stream(call, &stream, 3);
    reply_integer_field(call, "groups", count_groups(&stream));
    reply_edge(call, "first-entry", &stream, false);
    reply_edge(call, "last-entry", &stream, true);
}

void xinfo_help(struct store_call *call)
{
    static const char *const lines[] = {
        "XINFO <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "CONSUMERS <key> <groupname>",
        "    Show consumers of <groupname>.",
        "GROUPS <key>",
        "    Show the stream consumer groups.",
        "STREAM <key> [FULL [COUNT <count>]",
        "    Show information about the stream.",
        "HELP",
        "    Prints this help.",
    };
    reply_help(call, lines, sizeof lines / sizeof lines[0]);
}
