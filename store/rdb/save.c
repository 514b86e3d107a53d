#include "store/rdb/save.h"

#include <assert.h>
#include <string.h>

#include "store/arg.h"
#include "store/export.h"
#include "store/keyspace/plain.h"
#include "store/rdb/codec.h"
#include "store/rdb/stream.h"
#include "store/value/hash.h"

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

/* Bytes to write between two checks of whether to pause. */
#define CHUNK_BYTES ((size_t)256 * 1024)

bool rdb_write_string(struct store *store, struct rdb_writer *w, struct iovec text)
{
    const uint8_t *at = text.iov_base;
    bool goes_on = true;
    rdb_write_length(w, text.iov_len);
    for (size_t left = text.iov_len; left > 0 && goes_on;) {
        const size_t piece = left < CHUNK_BYTES ? left : CHUNK_BYTES;
        rdb_write(w, at, piece);
        at += piece;
        left -= piece;
        goes_on = keyspace_should_continue(store, KEYSPACE_WORK_KEY + piece);
    }
    return goes_on;
}

/* Writes a string. A short one, which is the common case, may be encoded as a number. */
bool rdb_save_text(const struct rdb_saving *s, struct iovec text)
{
    if (text.iov_len > CHUNK_BYTES) {
        return rdb_write_string(s->store, s->writer, text);
    }
    rdb_write_text(s->writer, text);
    return keyspace_should_continue(s->store, KEYSPACE_WORK_ELEMENT + text.iov_len);
}

/* --- Values ------------------------------------------------------------------------------------------------------- */

enum { TYPE_STRING = 0 };

static bool is_timed(const struct key *key)
{
    struct value hash;
    if (key_type(key) != KEYSPACE_HASH) {
        return false;
    }
    value_open(&hash, key, KEYSPACE_HASH);
    return hash.timed;
}

bool rdb_saves(const struct store *store, const struct key *key)
{
    struct value value;
    if (!is_timed(key)) {
        return true;
    }
    value_open(&value, key, KEYSPACE_HASH);
    return hash_count(&value, store_time_ms(store)) > 0;
}

const char *rdb_save_omits(const struct store *store, const struct key *key, const struct rdb_writer *w)
{
    struct value stream;
    if (w->target == 0 || key_type(key) != KEYSPACE_STREAM) {
        return w->target == RDB_VERSION && is_timed(key) ? STORE_EXPORT_FIELD_TTLS : NULL;
    }
    value_open(&stream, key, KEYSPACE_STREAM);
    return rdb_stream_has_producers(store, &stream) ? "the settings and idempotent IDs of its producers" : NULL;
}

const struct rdb_codec *rdb_codec_of(enum keyspace_type type)
{
#define VALUE_TYPE(constant, id, name, level) [constant] = &rdb_codec_##id,
    static const struct rdb_codec *const codecs[] = {VALUE_TYPES(VALUE_TYPE)};
#undef VALUE_TYPE
    assert(value_type_known(type));
    return codecs[type];
}

bool rdb_has_type(enum keyspace_type type)
{
    return type == KEYSPACE_STRING || rdb_codec_of(type)->save != NULL;
}

void rdb_save_begin(const struct rdb_saving *s, unsigned type, unsigned version)
{
    s->writer->version = version;
    rdb_write_number(s->writer, type, 1);
    if (s->name != NULL) {
        rdb_write_text(s->writer, *s->name);
    }
}

static bool save(struct store *store, const struct key *key, bool named, struct rdb_writer *w)
{
    const struct iovec name = key_name(key);
    struct rdb_saving saving = {.store = store, .writer = w, .name = named ? &name : NULL};
    if (key_type(key) == KEYSPACE_STRING) {
        rdb_save_begin(&saving, TYPE_STRING, RDB_VERSION);
        const struct plain plain = plain_open(store, key);
        const bool goes_on = rdb_save_text(&saving, plain.bytes);
        plain_close(&plain);
        return goes_on;
    }
    value_open(&saving.value, key, key_type(key));
    return rdb_codec_of(key_type(key))->save(&saving);
}

bool rdb_save(struct store *store, const struct key *key, struct rdb_writer *w)
{
    return save(store, key, false, w);
}

bool rdb_save_key(struct store *store, const struct key *key, struct rdb_writer *w)
{
    return save(store, key, true, w);
}
