#include "store/value/stream/stream_producer.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/value/stream/stream_element.h"

#define PRODUCERS_BYTES (1 + 2 * 4u + 2 * 8u + STREAM_NUMBER_BYTES)
#define SENT_HEAD_BYTES (STREAM_SECTION_BYTES + STREAM_ID_BYTES + 8u)
#define SENT_AT_HEAD_BYTES (STREAM_SECTION_BYTES + STREAM_ID_BYTES)

/* Each new record brings at most one producer, and checks this many others for expiry. So about half of all producers
 * have records that count, however many come and go. */
#define PRODUCERS_CHECKED 2u
/* Bytes that are hashed between two pauses. */
#define HASHED_BYTES ((size_t)256 * 1024)

static struct iovec behind(struct iovec element, size_t head_bytes)
{
    return (struct iovec){(uint8_t *)element.iov_base + head_bytes, element.iov_len - head_bytes};
}

/* --- All producers ------------------------------------------------------------------------------------------------ */

bool stream_producers_read(const struct value *stream, struct stream_producers *producers)
{
    struct cursor cursor;
    if (stream->count == 0 || !stream_first(stream, STREAM_PRODUCERS, 0, &cursor)) {
        *producers =
            (struct stream_producers){.duration_s = STREAM_IDMP_DURATION_S, .records_max = STREAM_IDMP_RECORDS};
        return false;
    }
    const uint8_t *at = (const uint8_t *)cursor.element.iov_base + 1;
    *producers = (struct stream_producers){.duration_s = (uint32_t)stream_number_read(at, 4),
                                           .records_max = (uint32_t)stream_number_read(at + 4, 4),
                                           .added = stream_number_read(at + 8, 8),
                                           .duplicates = stream_number_read(at + 16, 8),
                                           .numbers = stream_number_read(at + 24, STREAM_NUMBER_BYTES)};
    return true;
}

void stream_producers_write(struct value_change *stream, const struct stream_producers *producers)
{
    uint8_t bytes[PRODUCERS_BYTES] = {STREAM_PRODUCERS};
    uint8_t *to =
        stream_number_write(stream_number_write(bytes + 1, producers->duration_s, 4), producers->records_max, 4);
    to = stream_number_write(stream_number_write(to, producers->added, 8), producers->duplicates, 8);
    (void)stream_number_write(to, producers->numbers, STREAM_NUMBER_BYTES);
    stream_put(stream, bytes, sizeof bytes, (struct iovec){0});
}

void stream_producers_clear(struct value_change *stream)
{
    const uint64_t first = stream_rank(&stream->value, STREAM_PRODUCER, 0);
    value_remove_range(stream, first, stream_rank(&stream->value, STREAM_ENTRY, 0) - first);
}

uint64_t stream_records_from_ms(const struct stream_producers *producers, uint64_t time_ms)
{
    const uint64_t duration_ms = (uint64_t)producers->duration_s * 1000;
    return time_ms >= duration_ms ? time_ms - duration_ms + 1 : 0;
}

/* --- One producer ------------------------------------------------------------------------------------------------- */

void stream_producer_read(struct iovec element, struct stream_producer *producer)
{
    producer->number = stream_number_read((const uint8_t *)element.iov_base + 1, STREAM_NUMBER_BYTES);
    producer->name = behind(element, STREAM_SECTION_BYTES);
}

static bool producer_find(const struct value *stream, struct iovec name, struct stream_producer *producer)
{
    struct cursor cursor;
    if (stream->count == 0 || !stream_find(stream, STREAM_PRODUCER, 0, name, &cursor)) {
        return false;
    }
    stream_producer_read(cursor.element, producer);
    return true;
}

/* The label of an element of STREAM_SENT_AT has the form of an id: the time of the entry's id, and how many records
 * of that time came before. */
static struct stream_id age_of(struct iovec element)
{
    return stream_id_read((const uint8_t *)element.iov_base + STREAM_SECTION_BYTES);
}

/* Puts `cursor` on the first record that is not older than `age`. Returns how many elements come before it. */
static uint64_t seek_age(const struct value *stream, uint64_t number, struct stream_id age, struct cursor *cursor)
{
    uint8_t label[STREAM_ID_BYTES];
    (void)stream_id_write(label, age);
    (void)stream_find(stream, STREAM_SENT_AT, number, (struct iovec){label, sizeof label}, cursor);
    return cursor->element.iov_base != NULL ? cursor_rank(cursor) : stream->count;
}

uint64_t stream_producer_records(const struct value *stream, uint64_t number, uint64_t from_ms, struct cursor *cursor)
{
    const uint64_t first = seek_age(stream, number, (struct stream_id){from_ms, 0}, cursor);
    return stream_rank(stream, STREAM_SENT_AT, number + 1) - first;
}

/* Removes the oldest records of a producer: those that have expired, and those beyond `keep`. Returns how many stay. */
static uint64_t forget(struct value_change *stream, uint64_t number, uint64_t from_ms, uint64_t keep)
{
    uint64_t n = stream_count(&stream->value, STREAM_SENT_AT, number);
    struct cursor cursor;
    for (; stream_first(&stream->value, STREAM_SENT_AT, number, &cursor); n--) {
        const struct stream_id age = age_of(cursor.element);
        const struct iovec iid = behind(cursor.element, SENT_AT_HEAD_BYTES);
        if (n <= keep && age.ms >= from_ms) {
            break;
        }
        (void)stream_remove(stream, STREAM_SENT, number, iid);
        (void)stream_remove_id(stream, STREAM_SENT_AT, number, age);
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_KEY + iid.iov_len);
    }
    return n;
}

/* Checks some producers, which `seed` chooses, and removes those whose records have all expired. */
static void forget_some(struct value_change *stream, uint64_t from_ms, uint64_t seed)
{
    const uint64_t first = stream_rank(&stream->value, STREAM_PRODUCER, 0);
    uint64_t n = stream_count(&stream->value, STREAM_PRODUCER, 0);
    struct stream_producer producer;
    struct cursor cursor;
    for (unsigned i = 0; i < PRODUCERS_CHECKED && i < n; i++) {
        const uint64_t rank = first + (((seed * PRODUCERS_CHECKED + i) * UINT64_C(0x9e3779b97f4a7c15)) >> 24) % n;
        (void)value_at(&stream->value, rank, &cursor);
        stream_producer_read(cursor.element, &producer);
        if (forget(stream, producer.number, from_ms, UINT64_MAX) == 0) {
            value_remove_range(stream, rank, 1);
            n--;
        }
    }
}

/* --- Records ------------------------------------------------------------------------------------------------------ */

/* An element of STREAM_SENT has the id of the entry, and the second half of the record's age. */
static bool sent_find(const struct value *stream, uint64_t number, struct iovec iid, struct stream_id *id,
                      struct stream_id *age)
{
    struct cursor cursor;
    if (!stream_find(stream, STREAM_SENT, number, iid, &cursor)) {
        return false;
    }
    const uint8_t *at = (const uint8_t *)cursor.element.iov_base + STREAM_SECTION_BYTES;
    *id = stream_id_read(at);
    *age = (struct stream_id){id->ms, stream_number_read(at + STREAM_ID_BYTES, 8)};
    return true;
}

void stream_record_at(const struct value *stream, struct iovec element, struct stream_record *record)
{
    const uint64_t number = stream_number_read((const uint8_t *)element.iov_base + 1, STREAM_NUMBER_BYTES);
    struct stream_id age;
    *record = (struct stream_record){.iid = behind(element, SENT_AT_HEAD_BYTES)};
    (void)sent_find(stream, number, record->iid, &record->id, &age);
}

bool stream_record_find(const struct value *stream, uint64_t from_ms, struct stream_record *record)
{
    struct stream_producer producer;
    struct stream_id age;
    return producer_find(stream, record->producer, &producer) &&
           sent_find(stream, producer.number, record->iid, &record->id, &age) && record->id.ms >= from_ms;
}

/* Returns the label (see age_of) for a new record with the time `ms`. */
static struct stream_id next_age(const struct value *stream, uint64_t number, uint64_t ms)
{
    struct cursor cursor;
    const uint64_t rank = seek_age(stream, number, (struct stream_id){ms, UINT64_MAX}, &cursor);
    const bool follows = rank > 0 && value_at(stream, rank - 1, &cursor) &&
                         stream_is_in(&cursor, STREAM_SENT_AT, number) && age_of(cursor.element).ms == ms;
    return (struct stream_id){ms, follows ? age_of(cursor.element).seq + 1 : 0};
}

void stream_record_add(struct value_change *stream, struct stream_producers *producers,
                       const struct stream_record *record)
{
    const uint64_t from_ms = stream_records_from_ms(producers, store_time_ms(stream->store));
    uint8_t head[SENT_HEAD_BYTES];
    struct stream_producer producer;
    struct stream_id id, age;
    forget_some(stream, from_ms, producers->added++);
    if (!producer_find(&stream->value, record->producer, &producer)) {
        producer.number = ++producers->numbers;
        (void)stream_section_write(head, STREAM_PRODUCER, producer.number);
        stream_put(stream, head, STREAM_SECTION_BYTES, record->producer);
    }
    if (sent_find(&stream->value, producer.number, record->iid, &id, &age)) {
        (void)stream_remove_id(stream, STREAM_SENT_AT, producer.number, age);
    }
    age = next_age(&stream->value, producer.number, record->id.ms);
    (void)stream_number_write(stream_id_write(stream_section_write(head, STREAM_SENT, producer.number), record->id),
                              age.seq, 8);
    stream_put(stream, head, SENT_HEAD_BYTES, record->iid);
    (void)stream_id_write(stream_section_write(head, STREAM_SENT_AT, producer.number), age);
    stream_put(stream, head, SENT_AT_HEAD_BYTES, record->iid);
    (void)forget(stream, producer.number, from_ms, producers->records_max);
}

/* --- IDMPAUTO ----------------------------------------------------------------------------------------------------- */

static void hash_text(struct store *store, XXH3_state_t *state, struct iovec text)
{
    for (size_t at = 0; at < text.iov_len; at += HASHED_BYTES) {
        const size_t len = text.iov_len - at < HASHED_BYTES ? text.iov_len - at : HASHED_BYTES;
        (void)XXH3_128bits_update(state, (const uint8_t *)text.iov_base + at, len);
        (void)keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT + len);
    }
}

void stream_iid_of(struct store *store, const struct iovec *fields, unsigned n, uint8_t iid[STREAM_IID_BYTES])
{
    uint64_t sum[2] = {0, 0}, parity[2] = {0, 0};
    XXH3_state_t state;
    for (unsigned i = 0; i + 1 < n; i += 2) {
        const uint64_t name_bytes = htole64(fields[i].iov_len);
        (void)XXH3_128bits_reset(&state);
        hash_text(store, &state, fields[i]);
        hash_text(store, &state, (struct iovec){(void *)(uintptr_t)&name_bytes, sizeof name_bytes});
        hash_text(store, &state, fields[i + 1]);
        const XXH128_hash_t hash = XXH3_128bits_digest(&state);
        sum[0] += hash.low64;
        sum[1] += hash.high64;
        parity[0] ^= hash.low64;
        parity[1] ^= hash.high64;
    }
    for (size_t half = 0; half < 2; half++) {
        const uint64_t other = parity[1 - half], word = htole64(sum[half] ^ (other << 1 | other >> 63));
        memcpy(iid + half * sizeof word, &word, sizeof word);
    }
}
