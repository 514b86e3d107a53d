#include "store/cross/value.h"

#include "store/commands/call.h"
#include "store/entry/format.h"
#include "store/keyspace/digest/chunks.h"
#include "store/keyspace/key.h"
#include "store/keyspace/plain.h"
#include "store/keyspace/put.h"
#include "store/value/delta.h"
#include "store/value/value.h"

/* The size of a value's header: its type and its deadline. */
#define HEAD_BYTES 9u

/* Writes the key's elements, and returns their size in bytes. If `to` is NULL, it only counts. */
static size_t write_elements(struct store *store, const struct key *key, struct store_reply *to)
{
    struct value value;
    struct cursor cursor;
    size_t bytes = 0;
    value_open(&value, key, key_type(key));
    for (bool more = value_at(&value, 0, &cursor); more; more = cursor_next(&cursor)) {
        uint8_t length[PACKED_LENGTH_BYTES_MAX];
        const size_t len = cursor.element.iov_len;
        bytes += packed_length_bytes(len) + len;
        if (to != NULL) {
            (void)packed_length_write(length, len);
            to->ops->bulk_chunk(to, length, packed_length_bytes(len));
            to->ops->bulk_chunk(to, cursor.element.iov_base, len);
        }
        (void)keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT + len);
    }
    return bytes;
}

void cross_value_write(struct store *store, const struct key *key, struct store_reply *to)
{
    if (key == NULL) {
        to->ops->null(to);
        return;
    }
    const bool is_string = key_type(key) == KEYSPACE_STRING;
    const uint32_t flags = key_flags(key);
    const size_t flags_bytes = flags != 0 ? KEY_FLAGS_BYTES : 0;
    const unsigned type = flags != 0 ? KEY_FLAGGED : key_is_compressed(key) ? KEYSPACE_STRING : key_type_exact(key);
    uint8_t head[HEAD_BYTES] = {(uint8_t)type};
    entry_store64(head + 1, key_deadline_ms(key));
    to->ops->bulk_begin(to, sizeof head +
                                (is_string ? key_value_bytes(key) + flags_bytes : write_elements(store, key, NULL)));
    to->ops->bulk_chunk(to, head, sizeof head);
    if (is_string) {
        const struct plain plain = plain_open(store, key);
        to->ops->bulk_chunk(to, plain.bytes.iov_base, plain.bytes.iov_len);
        plain_close(&plain);
        if (flags != 0) {
            to->ops->bulk_chunk(to, &flags, flags_bytes);
        }
    } else {
        (void)write_elements(store, key, to);
    }
}

static bool add_elements(struct value_change *change, struct iovec body)
{
    const uint8_t *at = body.iov_base, *end = at + body.iov_len;
    for (size_t len = 0; at < end; at += len) {
        at = packed_length_check(at, end, &len);
        if (at == NULL || len > (size_t)(end - at) ||
            delta_insert(change, change->value.count, (struct iovec){(void *)(uintptr_t)at, len}) != NULL) {
            return false;
        }
    }
    return body.iov_len > 0;
}

bool cross_value_put(struct store *store, struct iovec name, struct iovec bytes, enum store_event event)
{
    uint8_t *head = bytes.iov_base;
    struct value_change change;
    if (bytes.iov_len < HEAD_BYTES) {
        return false;
    }
    const enum keyspace_type type = (enum keyspace_type)head[0];
    const uint64_t deadline_ms = entry_load64(head + 1);
    const struct iovec body = {head + HEAD_BYTES, bytes.iov_len - HEAD_BYTES};
    if (deadline_ms > INT64_MAX && deadline_ms != KEYSPACE_NO_DEADLINE) {
        return false;
    }
    if (type == KEYSPACE_STRING) {
        keyspace_set_string(store, name, body, deadline_ms, event);
        return true;
    }
    if ((head[0] == KEY_LOCK && body.iov_len <= DIGEST_CHUNKS_ABOVE) ||
        (head[0] == KEY_FLAGGED && plain_is_valid_encoding(KEY_FLAGGED, body))) {
        put_new(store, name, &(struct put_value){.type = type, .deadline_ms = deadline_ms, .pieces = &body, .n = 1},
                event);
        return true;
    }
    if (!value_type_known(head[0])) {
        return false;
    }
    value_change_begin_new(&change, store, name, type);
    change.deadline_ms = deadline_ms;
    if (!add_elements(&change, body)) {
        value_change_forget(&change);
        return false;
    }
    (void)value_change_end(&change, event);
    return true;
}

/* Parses an event's name. Only events after which observers reread the whole value are allowed (store/effect.h). */
static bool read_event(struct iovec word, enum store_event *event)
{
    static const enum store_event events[] = {
        STORE_EVENT_SET,         STORE_EVENT_DEL,        STORE_EVENT_RENAME_FROM,    STORE_EVENT_RENAME_TO,
        STORE_EVENT_COPY_TO,     STORE_EVENT_PFADD,      STORE_EVENT_SINTERSTORE,    STORE_EVENT_SUNIONSTORE,
        STORE_EVENT_SDIFFSTORE,  STORE_EVENT_SORTSTORE,  STORE_EVENT_ZRANGESTORE,    STORE_EVENT_ZUNIONSTORE,
        STORE_EVENT_ZINTERSTORE, STORE_EVENT_ZDIFFSTORE, STORE_EVENT_GEOSEARCHSTORE, STORE_EVENT_GEORADIUSSTORE};
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        if (arg_is(word, store_event_name(events[i]))) {
            *event = events[i];
            return true;
        }
    }
    return false;
}

void cmd_put(struct store_call *call)
{
    enum store_event event;
    if (call->argc > 4 || !read_event(call->argv[2], &event) ||
        (call->argc == 4 && !cross_value_put(call->store, call->argv[1], call->argv[3], event))) {
        reply_syntax_error(call);
        return;
    }
    struct key *removed = call->argc == 3 ? keyspace_find(call->store, call->argv[1]) : NULL;
    if (removed != NULL) {
        keyspace_delete(call->store, removed, event);
    }
    reply_ok(call);
}
