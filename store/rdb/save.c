#include "store/rdb/save.h"

#include <string.h>

#include "store/arg.h"
#include "store/rdb/stream.h"
#include "store/value/hash.h"
#include "store/value/zset.h"

/* --- Writer ------------------------------------------------------------------------------------------------------- */

static void give(struct rdb_writer *w, const void *data, size_t len)
{
    w->crc = rdb_crc64(w->crc, data, len);
    w->put(w->ctx, data, len);
}

void rdb_write_end(struct rdb_writer *w)
{
    if (w->waiting > 0) {
        give(w, w->buffer, w->waiting);
        w->waiting = 0;
    }
}

void rdb_write(struct rdb_writer *w, const void *data, size_t len)
{
    w->len += len;
    if (w->put == NULL || len == 0) {
        return;
    }
    if (len > sizeof w->buffer - w->waiting) {
        rdb_write_end(w);
    }
    if (len > sizeof w->buffer) {
        give(w, data, len);
        return;
    }
    memcpy(w->buffer + w->waiting, data, len);
    w->waiting += len;
}

void rdb_write_number(struct rdb_writer *w, uint64_t value, unsigned n)
{
    uint8_t bytes[sizeof value];
    for (unsigned i = 0; i < n; i++) {
        bytes[i] = (uint8_t)(value >> 8 * i);
    }
    rdb_write(w, bytes, n);
}

void rdb_write_length(struct rdb_writer *w, uint64_t length)
{
    uint8_t bytes[RDB_LENGTH_BYTES_MAX];
    rdb_write(w, bytes, rdb_put_length(bytes, length));
}

void rdb_write_text(struct rdb_writer *w, struct iovec text)
{
    int64_t value;
    if (text.iov_len <= 11 && arg_integer(text, &value) && value >= INT32_MIN && value <= INT32_MAX) {
        const unsigned power = value == (int8_t)value ? 0 : value == (int16_t)value ? 1 : 2;
        rdb_write_number(w, RDB_TEXT_INTEGER + power, 1);
        rdb_write_number(w, (uint64_t)value, 1u << power);
        return;
    }
    rdb_write_length(w, text.iov_len);
    rdb_write(w, text.iov_base, text.iov_len);
}

/* So much is written between two looks at the work. */
#define PIECE_BYTES ((size_t)256 * 1024)

bool rdb_write_string(struct store *store, struct rdb_writer *w, struct iovec text)
{
    const uint8_t *at = text.iov_base;
    bool goes_on = true;
    rdb_write_length(w, text.iov_len);
    for (size_t left = text.iov_len; left > 0 && goes_on;) {
        const size_t piece = left < PIECE_BYTES ? left : PIECE_BYTES;
        rdb_write(w, at, piece);
        at += piece;
        left -= piece;
        goes_on = keyspace_goes_on(store, KEYSPACE_WORK_KEY + piece);
    }
    return goes_on;
}

/* Most texts are short, and may be numbers. */
static bool save_text(struct store *store, struct rdb_writer *w, struct iovec text)
{
    if (text.iov_len > PIECE_BYTES) {
        return rdb_write_string(store, w, text);
    }
    rdb_write_text(w, text);
    return keyspace_goes_on(store, KEYSPACE_WORK_ELEMENT + text.iov_len);
}

/* --- Values ------------------------------------------------------------------------------------------------------- */

enum {
    TYPE_STRING = 0,
    TYPE_LIST = 1,
    TYPE_SET = 2,
    TYPE_HASH = 4,
    TYPE_ZSET = 5,
    TYPE_STREAM = 19,
    TYPE_HASH_TIMED = 22,
    TYPE_STREAM_NEW = 27
};

static bool is_timed(const struct key *key)
{
    struct value hash;
    if (key_type(key) != KEYSPACE_HASH) {
        return false;
    }
    value_open(&hash, key, KEYSPACE_HASH);
    return hash.timed;
}

static uint64_t count(const struct store *store, const struct value *value)
{
    return value->timed ? hash_count(value, store_time_ms(store)) : value->count;
}

bool rdb_saves(const struct store *store, const struct key *key)
{
    struct value value;
    if (!is_timed(key)) {
        return true;
    }
    value_open(&value, key, KEYSPACE_HASH);
    return count(store, &value) > 0;
}

const char *rdb_save_omits(const struct store *store, const struct key *key, const struct rdb_writer *w)
{
    struct value stream;
    if (!w->old || key_type(key) != KEYSPACE_STREAM) {
        return w->old && is_timed(key) ? "the deadlines of fields" : NULL;
    }
    value_open(&stream, key, KEYSPACE_STREAM);
    return rdb_stream_has_producers(store, &stream) ? "the settings and idempotent IDs of its producers" : NULL;
}

static unsigned type_of(const struct value *value, bool timed)
{
    switch (value->type->type) {
    case KEYSPACE_LIST:
        return TYPE_LIST;
    case KEYSPACE_SET:
        return TYPE_SET;
    case KEYSPACE_ZSET:
        return TYPE_ZSET;
    case KEYSPACE_STREAM:
        return TYPE_STREAM;
    default:
        return timed ? TYPE_HASH_TIMED : TYPE_HASH;
    }
}

static bool save_field(struct store *store, struct rdb_writer *w, struct iovec element, bool timed)
{
    struct hash_field field;
    hash_field_read(&field, element);
    if (field.deadline_ms <= store_time_ms(store)) {
        return keyspace_goes_on(store, KEYSPACE_WORK_ELEMENT);
    }
    const bool goes_on = save_text(store, w, field.name) && save_text(store, w, field.value);
    if (timed) {
        rdb_write_number(w, field.deadline_ms, sizeof field.deadline_ms); /* none is UINT64_MAX, which is -1 there */
    }
    return goes_on;
}

static bool save_member(struct store *store, struct rdb_writer *w, struct iovec element)
{
    struct zset_member member;
    uint64_t bits;
    zset_member_read(&member, element);
    const bool goes_on = save_text(store, w, member.name);
    memcpy(&bits, &member.score, sizeof bits);
    rdb_write_number(w, bits, sizeof bits);
    return goes_on;
}

static bool save(struct store *store, const struct key *key, bool named, struct rdb_writer *w)
{
    struct value value;
    struct place place;
    const bool is_string = key_type(key) == KEYSPACE_STRING;
    if (!is_string) {
        value_open(&value, key, key_type(key));
    }
    const bool timed = !is_string && value.timed && !w->old;
    const bool is_new_stream = !w->old && key_type(key) == KEYSPACE_STREAM && rdb_stream_is_new(store, &value);
    w->version = timed ? RDB_VERSION_VALKEY : is_new_stream ? RDB_VERSION_STREAMS : RDB_VERSION;
    rdb_write_number(w, is_string ? TYPE_STRING : is_new_stream ? TYPE_STREAM_NEW : type_of(&value, timed), 1);
    if (named) {
        rdb_write_text(w, key_name(key));
    }
    if (is_string) {
        return save_text(store, w, key_value(key));
    }
    if (key_type(key) == KEYSPACE_STREAM) {
        return rdb_save_stream(store, &value, is_new_stream, w);
    }
    rdb_write_length(w, count(store, &value));
    bool goes_on = true;
    for (bool more = value_at(&value, 0, &place); more && goes_on; more = place_next(&place)) {
        goes_on = key_type(key) == KEYSPACE_HASH   ? save_field(store, w, place.element, timed)
                  : key_type(key) == KEYSPACE_ZSET ? save_member(store, w, place.element)
                                                   : save_text(store, w, place.element);
    }
    return goes_on;
}

bool rdb_save(struct store *store, const struct key *key, struct rdb_writer *w)
{
    return save(store, key, false, w);
}

bool rdb_save_key(struct store *store, const struct key *key, struct rdb_writer *w)
{
    return save(store, key, true, w);
}
