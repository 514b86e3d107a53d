#include "store/merge/crdt_delta.h"

#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/merge/record.h"
#include "store/merge/slots/scope.h"
#include "store/plant.h"

/* The latest time in a timestamp. It is far in the future, but low enough that time and counter stay below
 * STORE_MERGE_SEALED. */
#define TIMESTAMP_TIME_MS_MAX (UINT64_C(1) << 43)

/* The name_set group in `touched` for the labels of the key with this index. Lower groups hold keys, by database. */
static uint32_t labels_group(uint32_t key)
{
    return STORE_DATABASES + key;
}

struct dot crdt_delta_dot(const struct merge *merge)
{
    const uint64_t time_ms = merge->store->time_ms, next = vector_get(&merge->vector, merge->origin) + 1;
    const uint64_t now = (time_ms < TIMESTAMP_TIME_MS_MAX ? time_ms : TIMESTAMP_TIME_MS_MAX)
                         << STORE_MERGE_TIMESTAMP_SHIFT;
    return (struct dot){merge->origin, now > next ? now : next};
}

/* Includes the cell with this label in the current delta; with NULL, all cells of the key. */
static void touch(struct merge *merge, unsigned database, struct iovec name, const struct iovec *label)
{
    const struct merge_sink *sink = merge->store->local.merge_sink;
    struct name_set *touched = &merge->touched;
    if (sink == NULL || merge->touched_too_much) {
        return; /* no delta with cells will be encoded */
    }
    const uint32_t key = name_set_add(touched, database, name), n = touched->n;
    merge->touched_too_much = name_set_bytes(touched) / 4 > sink->bytes_max; /* the delta would be too large */
    if (label == NULL) {
        touched->at[key].is_marked = true;
    } else if (label->iov_len > 0 && !touched->at[key].is_marked &&
               name_set_add(touched, labels_group(key), *label) == n) {
        touched->at[touched->at[key].last != 0 ? touched->at[key].last : key].next = n;
        touched->at[key].last = n;
    }
}

void crdt_delta_touch_all(struct merge *merge)
{
    touch(merge, merge->key.database, merge->key.name, NULL);
}

void crdt_delta_relay(struct merge *merge, struct reader records, const struct vector *after)
{
    const struct merge_sink *sink = merge->store->local.merge_sink;
    struct vector ahead;
    struct record record;
    struct iovec label, cell;
    if (sink == NULL) {
        return;
    }
    vector_copy(&ahead, &merge->vector);
    (void)vector_join(&ahead, after);
    if (!merge->has_timestamp && !sink->wants(sink->ctx, &ahead)) {
        return;
    }
    while (reader_has_more(&records)) {
        record_read(&records, &record);
        if (!scope_has(merge->store, record.name)) {
            continue;
        }
        touch(merge, record.database, record.name, record.is_whole ? NULL : &(struct iovec){0});
        for (struct reader r = reader_of(record.cells); !record.is_whole && record_next(&r, &label, &cell);) {
            touch(merge, record.database, record.name, &label);
            (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_ELEMENT);
        }
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
    }
}

void crdt_delta_wrote(struct merge *merge, struct iovec label)
{
    merge->has_timestamp = merge->has_written = true;
    touch(merge, merge->key.database, merge->key.name, &label);
}

/* --- Encoding ----------------------------------------------------------------------------------------------------- */

static void header_write(struct buffer *to, const struct vector *before, const struct vector *needs,
                         const struct vector *after)
{
    vector_write(to, before, NULL);
    vector_write(to, needs, before);
    vector_write(to, after, before);
}

static void read_above(struct reader *r, struct vector *vector, const struct vector *base)
{
    struct vector higher;
    vector_read(r, &higher);
    vector_copy(vector, base);
    r->ok = r->ok && vector_join(vector, &higher);
}

void crdt_delta_header_read(struct reader *r, struct crdt_delta_header *header)
{
    vector_read(r, &header->before);
    read_above(r, &header->needs, &header->before);
    read_above(r, &header->after, &header->before);
}

void crdt_delta_header_skip(struct reader *r)
{
    for (unsigned i = 0; i < 3; i++) {
        const size_t len = take_fixed(r, 1) * (ORIGIN_BYTES + TIMESTAMP_BYTES);
        r->ok = r->ok && len <= reader_rest(r).iov_len;
        r->at += r->ok ? len : 0;
    }
}

/* A move's contexts can't be dropped while any region is partitioned. The connected regions all have these contexts, so
 * a delta is also mergeable if they cover what each of its records needs. */
bool crdt_delta_is_mergeable(const struct crdt_delta_header *header, struct reader records, const struct vector *vector,
                             const struct contexts *contexts)
{
    struct record record;
    struct vector seen;
    if (vector_covers(vector, &header->needs) || STORE_PLANT(STORE_PLANT_MERGE_GAP_IGNORED)) {
        return true;
    }
    bool is_mergeable = contexts_have_slots(contexts) && vector_covers(vector, &header->before);
    while (is_mergeable && reader_has_more(&records)) {
        record_read(&records, &record);
        if (!records.ok) {
            return false;
        }
        vector_copy(&seen, vector);
        contexts_apply(contexts, TABLE_CURSOR_END - 1, record.name, &seen);
        is_mergeable = vector_covers(&seen, &record.context);
    }
    return is_mergeable;
}

/* Raises `needs` by the contexts of the touched keys. */
static void add_contexts(struct merge *merge, struct vector *needs)
{
    const struct name_set *touched = &merge->touched;
    for (uint32_t i = 0; i < touched->n; i++) {
        if (touched->at[i].group < STORE_DATABASES) {
            merged_open(&merge->key, merge->store, touched->at[i].group, name_set_at(touched, i));
            merged_apply_contexts(&merge->key, &merge->contexts, needs);
            (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
        }
    }
}

static void key_write(struct merge *merge, struct record_writer *writer, uint32_t key, size_t bytes_max)
{
    const struct name_set *touched = &merge->touched;
    const bool is_whole = touched->at[key].is_marked;
    struct value elements;
    struct cursor cursor;
    merged_open(&merge->key, merge->store, touched->at[key].group, name_set_at(touched, key));
    record_begin(writer, &merge->key, is_whole);
    if (is_whole || touched->at[key].next != 0) {
        value_open(&elements, merged_find(&merge->key, HIDDEN_ELEMENTS), KEYSPACE_HASH);
    }
    for (bool more = is_whole && value_at(&elements, 0, &cursor); more && writer->to->len <= bytes_max;
         more = cursor_next(&cursor)) {
        record_add_element(writer, cursor.element);
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
    }
    for (uint32_t i = touched->at[key].next; !is_whole && i != 0 && writer->to->len <= bytes_max;
         i = touched->at[i].next) {
        record_add(writer, name_set_at(touched, i), elements_find(&elements, name_set_at(touched, i)));
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
    }
    record_end(writer);
}

/* Encodes the current delta. Returns false if it is larger than `bytes_max`. */
static bool crdt_delta_write(struct merge *merge, const struct vector *before, size_t bytes_max)
{
    struct record_writer writer = {.to = &merge->step,
                                   .seen = before,
                                   .contexts = &merge->contexts,
                                   .cell = &merge->cells[0],
                                   .encoded = &merge->encoded};
    struct vector needs;
    if (merge->touched_too_much) {
        return false;
    }
    vector_copy(&needs, before);
    if (merge->contexts.n > 0 && !STORE_PLANT(STORE_PLANT_MERGE_NEEDS_NO_CONTEXT)) {
        add_contexts(merge, &needs);
    }
    header_write(&merge->step, before, &needs, &merge->vector);
    for (uint32_t i = 0; i < merge->touched.n && merge->step.len <= bytes_max; i++) {
        if (merge->touched.at[i].group < STORE_DATABASES) {
            key_write(merge, &writer, i, bytes_max);
            (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_KEY);
        }
    }
    return merge->step.len <= bytes_max;
}

/* Gives the sink all that was touched since `before`. */
static void emit(struct merge *merge, const struct vector *before, bool is_jump)
{
    const struct merge_sink *sink = merge->store->local.merge_sink;
    if (sink != NULL && !vector_covers(before, &merge->vector) && sink->wants(sink->ctx, &merge->vector)) {
        if (is_jump || !crdt_delta_write(merge, before, sink->bytes_max)) {
            buffer_clear(&merge->step);
            header_write(&merge->step, &merge->vector, &merge->vector, &merge->vector);
        }
        sink->take(sink->ctx, buffer_bytes(&merge->step));
        merge->entry_bytes += merge->step.len;
        buffer_clear(&merge->step);
    }
    merge->touched_too_much = false;
    if (merge->touched.n > 0) {
        name_set_clear(&merge->touched);
    }
}

/* A delta needs the contexts that its keys had at its own time, so there is no coalescing while contexts exist. */
void crdt_delta_coalesce(struct merge *merge)
{
    if (!merge->coalesces && merge->store->local.merge_sink != NULL && merge->contexts.n == 0) {
        merge->coalesces = true;
        vector_copy(&merge->coalesced_from, &merge->vector);
    }
}

void crdt_delta_flush(struct merge *merge)
{
    if (merge->coalesces) {
        emit(merge, &merge->coalesced_from, false);
        merge->coalesces = false;
    }
}

static void finish(struct merge *merge, const struct vector *merged, bool is_jump)
{
    const struct merge_sink *sink = merge->store->local.merge_sink;
    struct vector before;
    if (sink != NULL && !is_jump && merge->entry_bytes > sink->entry_bytes_max) {
        crdt_delta_coalesce(merge);
    }
    vector_copy(&before, &merge->vector);
    if (merge->has_timestamp) {
        const struct dot dot = crdt_delta_dot(merge);
        merge_raise(merge, dot);
        merge->last_write = merge->has_written ? dot.timestamp : merge->last_write;
    }
    for (unsigned i = 0; merged != NULL && i < merged->n; i++) {
        merge_raise(merge, merged->at[i]);
    }
    if (!merge->coalesces) {
        emit(merge, &before, is_jump);
    }
    if (merge->contexts.n > 0) {
        contexts_prune(&merge->contexts, &merge->vector);
    }
    merge->has_timestamp = merge->has_written = false;
}

void crdt_delta_end(struct merge *merge, const struct vector *merged)
{
    if (merge->has_timestamp || merged != NULL || merge->touched.n > 0) {
        finish(merge, merged, false);
    }
}

void crdt_delta_jump(struct merge *merge, const struct vector *vector)
{
    crdt_delta_end(merge, NULL);
    crdt_delta_flush(merge);
    finish(merge, vector, !STORE_PLANT(STORE_PLANT_MERGE_JUMP_AS_DELTA));
}

void merge_record_end(struct store *store)
{
    crdt_delta_end(store->merge, NULL);
}
