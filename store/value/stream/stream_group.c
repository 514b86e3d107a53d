#include "store/value/stream/stream_group.h"

#include "base/levels.h"
#include "store/command.h"
#include "store/value/stream/stream_element.h"

#define GROUP_HEAD_BYTES (1 + STREAM_NUMBER_BYTES + STREAM_ID_BYTES + 8u)
#define CONSUMER_HEAD_BYTES (STREAM_SECTION_BYTES + STREAM_NUMBER_BYTES + 8u)
#define PENDING_BYTES (STREAM_SECTION_BYTES + STREAM_ID_BYTES + STREAM_NUMBER_BYTES + 2 * 8u)

/* Allocates the number of a new group or consumer. */
static uint64_t take_number(struct value_change *stream)
{
    struct stream_head head;
    stream_head_read(&stream->value, &head);
    head.numbers++;
    stream_head_write(stream, &head);
    return head.numbers;
}

/* Removes the pending entries of the consumer `owner`, or the released ones if `owner` is the group. */
static void remove_taken(struct value_change *stream, uint64_t group, uint64_t owner)
{
    struct stream_pending pending;
    struct cursor cursor;
    while (stream_first(&stream->value, STREAM_TAKEN, owner, &cursor)) {
        stream_pending_read(cursor.element, &pending);
        pending.group = group;
        stream_pending_remove(stream, &pending);
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_KEY);
    }
}

/* --- Groups ------------------------------------------------------------------------------------------------------- */

void stream_group_read(struct iovec element, struct stream_group *group)
{
    uint8_t *at = (uint8_t *)element.iov_base + 1;
    group->number = stream_number_read(at, STREAM_NUMBER_BYTES);
    group->last = stream_id_read(at + STREAM_NUMBER_BYTES);
    group->entries_read = stream_number_read(at + STREAM_NUMBER_BYTES + STREAM_ID_BYTES, 8);
    group->name = (struct iovec){(uint8_t *)element.iov_base + GROUP_HEAD_BYTES, element.iov_len - GROUP_HEAD_BYTES};
}

bool stream_group_find(const struct value *stream, struct iovec name, struct stream_group *group)
{
    struct cursor cursor;
    if (stream->count == 0 || !stream_find(stream, STREAM_GROUP, 0, name, &cursor)) {
        return false;
    }
    stream_group_read(cursor.element, group);
    return true;
}

void stream_group_write(struct value_change *stream, const struct stream_group *group)
{
    uint8_t head[GROUP_HEAD_BYTES] = {STREAM_GROUP};
    uint8_t *to = stream_id_write(stream_number_write(head + 1, group->number, STREAM_NUMBER_BYTES), group->last);
    (void)stream_number_write(to, group->entries_read, 8);
    stream_put(stream, head, sizeof head, group->name);
}

void stream_group_add(struct value_change *stream, struct stream_group *group)
{
    group->number = take_number(stream);
    stream_group_write(stream, group);
}

void stream_group_remove(struct value_change *stream, struct iovec name)
{
    struct stream_group group;
    struct cursor cursor;
    if (!stream_group_find(&stream->value, name, &group)) {
        return;
    }
    while (stream_first(&stream->value, STREAM_CONSUMER, group.number, &cursor)) {
        struct stream_consumer consumer;
        stream_consumer_read(cursor.element, &consumer);
        stream_consumer_remove(stream, &consumer);
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_KEY);
    }
    remove_taken(stream, group.number, group.number);
    (void)stream_remove(stream, STREAM_GROUP, 0, name);
}

/* --- Consumers ---------------------------------------------------------------------------------------------------- */

void stream_consumer_read(struct iovec element, struct stream_consumer *consumer)
{
    uint8_t *at = element.iov_base;
    consumer->group = stream_number_read(at + 1, STREAM_NUMBER_BYTES);
    consumer->number = stream_number_read(at + STREAM_SECTION_BYTES, STREAM_NUMBER_BYTES);
    consumer->seen_ms = stream_number_read(at + STREAM_SECTION_BYTES + STREAM_NUMBER_BYTES, 8);
    consumer->name = (struct iovec){at + CONSUMER_HEAD_BYTES, element.iov_len - CONSUMER_HEAD_BYTES};
}

bool stream_consumer_find(const struct value *stream, uint64_t group, struct iovec name,
                          struct stream_consumer *consumer)
{
    struct cursor cursor;
    if (!stream_find(stream, STREAM_CONSUMER, group, name, &cursor)) {
        return false;
    }
    stream_consumer_read(cursor.element, consumer);
    return true;
}

struct iovec stream_consumer_name(const struct value *stream, uint64_t number)
{
    struct cursor cursor;
    if (!stream_first(stream, STREAM_NAME, number, &cursor)) {
        return (struct iovec){0};
    }
    return (struct iovec){(uint8_t *)cursor.element.iov_base + STREAM_SECTION_BYTES,
                          cursor.element.iov_len - STREAM_SECTION_BYTES};
}

bool stream_consumer_see(struct value_change *stream, uint64_t group, struct iovec name, uint64_t time_ms,
                         struct stream_consumer *consumer)
{
    uint8_t head[CONSUMER_HEAD_BYTES], number[STREAM_SECTION_BYTES];
    const bool is_new = !stream_consumer_find(&stream->value, group, name, consumer);
    if (is_new) {
        consumer->group = group;
        consumer->number = take_number(stream);
        (void)stream_section_write(number, STREAM_NAME, consumer->number);
        stream_put(stream, number, sizeof number, name);
    }
    if (is_new || consumer->seen_ms != time_ms) {
        uint8_t *to = stream_section_write(head, STREAM_CONSUMER, group);
        (void)stream_number_write(stream_number_write(to, consumer->number, STREAM_NUMBER_BYTES), time_ms, 8);
        stream_put(stream, head, sizeof head, name);
    }
    consumer->seen_before_ms = is_new ? STREAM_NEVER : consumer->seen_ms;
    consumer->seen_ms = time_ms;
    consumer->name = name;
    return is_new;
}

uint64_t stream_consumer_active_ms(const struct value *stream, const struct stream_consumer *consumer)
{
    struct cursor cursor;
    return stream_first(stream, STREAM_ACTIVE, consumer->number, &cursor)
               ? stream_number_read((const uint8_t *)cursor.element.iov_base + STREAM_SECTION_BYTES, 8)
               : consumer->seen_ms;
}

void stream_consumer_set_active(struct value_change *stream, const struct stream_consumer *consumer, uint64_t time_ms)
{
    uint8_t bytes[STREAM_SECTION_BYTES + 8];
    if (time_ms == consumer->seen_ms) {
        (void)stream_remove(stream, STREAM_ACTIVE, consumer->number, (struct iovec){0});
    } else if (time_ms != stream_consumer_active_ms(&stream->value, consumer)) {
        (void)stream_number_write(stream_section_write(bytes, STREAM_ACTIVE, consumer->number), time_ms, 8);
        stream_put(stream, bytes, sizeof bytes, (struct iovec){0});
    }
}

void stream_consumer_remove(struct value_change *stream, const struct stream_consumer *consumer)
{
    const uint64_t group = consumer->group, number = consumer->number;
    (void)stream_remove(stream, STREAM_CONSUMER, group, consumer->name); /* this may invalidate consumer->name */
    (void)stream_remove(stream, STREAM_NAME, number, (struct iovec){0});
    (void)stream_remove(stream, STREAM_ACTIVE, number, (struct iovec){0});
    remove_taken(stream, group, number);
}

/* --- Pending entries ---------------------------------------------------------------------------------------------- */

void stream_pending_read(struct iovec element, struct stream_pending *pending)
{
    const uint8_t *at = element.iov_base;
    const uint64_t section = stream_number_read(at + 1, STREAM_NUMBER_BYTES);
    *pending = (struct stream_pending){.id = stream_id_read(at + STREAM_SECTION_BYTES)};
    if (at[0] == STREAM_TAKEN) {
        pending->consumer = section;
        return;
    }
    pending->group = section;
    at += STREAM_SECTION_BYTES + STREAM_ID_BYTES;
    pending->consumer = stream_number_read(at, STREAM_NUMBER_BYTES);
    pending->delivered_ms = stream_number_read(at + STREAM_NUMBER_BYTES, 8);
    pending->deliveries = stream_number_read(at + STREAM_NUMBER_BYTES + 8, 8);
    if (element.iov_len > PENDING_BYTES) {
        pending->sequence =
            stream_number_read((const uint8_t *)element.iov_base + PENDING_BYTES, STREAM_SEQUENCE_BYTES);
    }
}

bool stream_pending_seek(const struct value *stream, enum stream_kind kind, uint64_t section, struct stream_id id,
                         struct cursor *cursor)
{
    uint8_t label[STREAM_ID_BYTES];
    (void)stream_id_write(label, id);
    (void)stream_find(stream, kind, section, (struct iovec){label, sizeof label}, cursor);
    return stream_is_in(cursor, kind, section);
}

bool stream_pending_find(const struct value *stream, uint64_t group, struct stream_id id,
                         struct stream_pending *pending)
{
    struct cursor cursor;
    if (!stream_pending_seek(stream, STREAM_PENDING, group, id, &cursor)) {
        return false;
    }
    stream_pending_read(cursor.element, pending);
    return stream_id_compare(pending->id, id) == 0;
}

void stream_pending_write(struct value_change *stream, const struct stream_pending *pending)
{
    uint8_t bytes[PENDING_BYTES + STREAM_SEQUENCE_BYTES];
    struct stream_pending old;
    const bool is_known = stream_pending_find(&stream->value, pending->group, pending->id, &old);
    if (is_known && old.consumer != pending->consumer) {
        (void)stream_remove_id(stream, STREAM_TAKEN, old.consumer, old.id);
    }
    if (!is_known || old.consumer != pending->consumer) {
        uint8_t *end = stream_id_write(stream_section_write(bytes, STREAM_TAKEN, pending->consumer), pending->id);
        stream_put(stream, bytes, (size_t)(end - bytes), (struct iovec){0});
    }
    uint8_t *to = stream_id_write(stream_section_write(bytes, STREAM_PENDING, pending->group), pending->id);
    to = stream_number_write(to, pending->consumer, STREAM_NUMBER_BYTES);
    to = stream_number_write(stream_number_write(to, pending->delivered_ms, 8), pending->deliveries, 8);
    (void)stream_number_write(to, pending->sequence, STREAM_SEQUENCE_BYTES);
    stream_put(stream, bytes, pending->sequence > 0 ? sizeof bytes : PENDING_BYTES, (struct iovec){0});
}

void stream_pending_remove(struct value_change *stream, const struct stream_pending *pending)
{
    const struct stream_pending gone = *pending;
    (void)stream_remove_id(stream, STREAM_PENDING, gone.group, gone.id);
    (void)stream_remove_id(stream, STREAM_TAKEN, gone.consumer, gone.id);
}

struct stream_id stream_delivered_to_all(const struct value_change *stream)
{
    struct stream_id last = STREAM_ID_MAX;
    struct stream_group group;
    struct cursor cursor;
    for (bool more = stream_first(&stream->value, STREAM_GROUP, 0, &cursor); more; more = stream_next(&cursor)) {
        stream_group_read(cursor.element, &group);
        last = stream_id_compare(group.last, last) < 0 ? group.last : last;
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_ELEMENT);
    }
    return last;
}

bool stream_is_referenced(const struct value_change *stream, struct stream_id id)
{
    struct stream_group group;
    struct stream_pending pending;
    struct cursor cursor;
    for (bool more = stream_first(&stream->value, STREAM_GROUP, 0, &cursor); more; more = stream_next(&cursor)) {
        stream_group_read(cursor.element, &group);
        if (stream_id_compare(group.last, id) < 0 || stream_pending_find(&stream->value, group.number, id, &pending)) {
            return true;
        }
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_KEY);
    }
    return false;
}

static bool is_pending_at(const struct cursor *entry, const struct cursor *cursor, uint64_t group)
{
    struct stream_pending pending;
    struct stream_id id;
    const uint8_t *end;
    if (!stream_is_in(cursor, STREAM_PENDING, group)) {
        return false;
    }
    stream_pending_read(cursor->element, &pending);
    (void)stream_entry_read(entry->element, &id, &end);
    return stream_id_compare(id, pending.id) == 0;
}

static uint64_t run_walk(const struct value_change *stream, struct cursor entry, struct cursor pending, uint64_t group)
{
    uint64_t n = 1;
    for (; cursor_next(&entry) && cursor_next(&pending) && is_pending_at(&entry, &pending, group); n++) {
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_ELEMENT);
    }
    return n;
}

/* Counts consecutive pending entries by galloping search. If no pending id's entry is deleted, entries and pending ids
 * are equal up to the first entry that is not pending, and differ everywhere after it. */
static uint64_t run_search(const struct value *stream, struct cursor entry, struct cursor pending, uint64_t group)
{
    const uint64_t first_entry = cursor_rank(&entry), first_pending = cursor_rank(&pending);
    uint64_t last = 0;
    bool grows = true;
    for (uint64_t step = 1; step > 0; step = grows ? 2 * step : step / 2) {
        const bool is_equal = value_at(stream, first_entry + last + step, &entry) &&
                              value_at(stream, first_pending + last + step, &pending) &&
                              is_pending_at(&entry, &pending, group);
        last += is_equal ? step : 0;
        grows = grows && is_equal;
    }
    return last + 1;
}

uint64_t stream_pending_run(const struct value_change *stream, const struct cursor *entry, bool may_search)
{
    struct stream_group group;
    struct stream_head head;
    struct stream_id id;
    struct cursor cursor, pending;
    const uint8_t *end;
    (void)stream_entry_read(entry->element, &id, &end);
    for (bool more = stream_first(&stream->value, STREAM_GROUP, 0, &cursor); more; more = stream_next(&cursor)) {
        stream_group_read(cursor.element, &group);
        if (stream_pending_seek(&stream->value, STREAM_PENDING, group.number, id, &pending) &&
            is_pending_at(entry, &pending, group.number)) {
            stream_head_read(&stream->value, &head);
            return may_search && stream_id_compare(id, head.deleted) > 0
                       ? run_search(&stream->value, *entry, pending, group.number)
                       : run_walk(stream, *entry, pending, group.number);
        }
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_KEY);
    }
    return 0;
}

void stream_unreference(struct value_change *stream, struct stream_id id)
{
    const uint64_t first = stream_rank(&stream->value, STREAM_GROUP, 0);
    struct stream_group group;
    struct stream_pending pending;
    struct cursor cursor;
    /* Iterate by rank, because a removal invalidates all cursors. Groups sort before everything that is removed. */
    for (uint64_t i = first; value_at(&stream->value, i, &cursor) && stream_is_in(&cursor, STREAM_GROUP, 0); i++) {
        stream_group_read(cursor.element, &group);
        if (stream_pending_find(&stream->value, group.number, id, &pending)) {
            stream_pending_remove(stream, &pending);
        }
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_KEY);
    }
}

/* --- Progress ----------------------------------------------------------------------------------------------------- */

void stream_extent_read(const struct value *stream, unsigned level, struct stream_extent *extent)
{
    struct cursor cursor;
    const uint8_t *end;
    stream_head_read(stream, &extent->head);
    extent->length = stream_length(stream);
    extent->is_strict = level >= LEVEL_STREAMS;
    extent->first = (struct stream_id){0, 0};
    if (extent->length > 0 && stream_first(stream, STREAM_ENTRY, 0, &cursor)) {
        (void)stream_entry_read(cursor.element, &extent->first, &end);
    }
}

static bool is_zero(struct stream_id id)
{
    return id.ms == 0 && id.seq == 0;
}

/* True if XDEL may have removed an entry from `id` on. Redis 7.0 counts only gaps between existing entries. */
static bool has_gap_after(const struct stream_extent *extent, struct stream_id id)
{
    const struct stream_id deleted = extent->head.deleted;
    return extent->length > 0 && !is_zero(deleted) && stream_id_compare(id, deleted) <= 0 &&
           (extent->is_strict || stream_id_compare(extent->first, deleted) <= 0);
}

uint64_t stream_added_up_to(const struct stream_extent *extent, struct stream_id id)
{
    const struct stream_head *head = &extent->head;
    const int to_last = stream_id_compare(id, head->last), to_first = stream_id_compare(id, extent->first);
    if (head->added == 0 || (extent->length == 0 && to_last <= 0)) {
        return head->added;
    }
    if (extent->is_strict && !is_zero(id) && stream_id_compare(id, head->deleted) < 0) {
        return STREAM_READ_UNKNOWN;
    }
    if (to_last == 0) {
        return head->added;
    }
    if (to_last > 0 || to_first > 0 || has_gap_after(extent, extent->first)) {
        return STREAM_READ_UNKNOWN;
    }
    return head->added - extent->length + (to_first == 0);
}

void stream_group_pass(struct stream_group *group, const struct stream_extent *extent, struct stream_id id)
{
    const bool skips_none =
        extent->is_strict ? stream_id_compare(group->last, extent->first) >= 0 && !has_gap_after(extent, group->last)
                          : !has_gap_after(extent, id);
    if (group->entries_read != STREAM_READ_UNKNOWN && skips_none) {
        group->entries_read++;
    } else if (extent->head.added > 0) {
        group->entries_read = stream_added_up_to(extent, id);
    }
    group->last = id;
}

bool stream_group_lag(const struct stream_group *group, const struct stream_extent *extent, uint64_t *lag)
{
    const bool has_all_ahead = extent->length == 0 || (stream_id_compare(group->last, extent->first) < 0 &&
                                                       stream_id_compare(extent->head.deleted, extent->first) < 0);
    uint64_t n_read = group->entries_read;
    if (extent->head.added == 0 || (extent->is_strict && has_all_ahead)) {
        *lag = extent->head.added == 0 ? 0 : extent->length;
        return true;
    }
    if (n_read == STREAM_READ_UNKNOWN || has_gap_after(extent, group->last)) {
        n_read = stream_added_up_to(extent, group->last);
    }
    *lag = extent->head.added - n_read;
    return n_read != STREAM_READ_UNKNOWN;
}
