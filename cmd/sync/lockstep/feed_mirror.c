#include "cmd/sync/lockstep/feed_mirror.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/sync/text.h"

#define UNREAD_MAX 128u /* The most keys that are read at once. This many values may be added to a full batch. */
#define SCAN_COUNT "128"
#define SHOWN_BYTES_MAX 200u

enum sync_status mirror_open(struct mirror *m, struct sync *sync, const char *prefix, const struct seeds *seeds)
{
    *m = (struct mirror){.prefix = prefix, .cursor = "0"};
    return link_open_linearizable(&m->link, sync, seeds);
}

void mirror_close(struct mirror *m)
{
    link_close(&m->link);
    batch_fini(&m->unread);
}

bool mirror_is_own_key(const struct sync *sync, struct iovec key)
{
    return text_is(key, sync->lease_key) || text_is(key, sync->position_key);
}

/* Adds the change with its `n_fields` from the cursor: names, or with `has_values` names and values. */
static enum sync_status add_fields(struct mirror *m, struct change change, struct reply_cursor *cursor, bool has_values,
                                   struct batch *batch)
{
    struct change_field *fields = allocated(calloc((size_t)change.n_fields + 1, sizeof *fields));
    struct reply_item name, value = {0};
    bool ok = true;

    for (unsigned i = 0; ok && i < change.n_fields; i++) {
        ok = reply_read(cursor, &name) && (!has_values || reply_read(cursor, &value));
        fields[i] = (struct change_field){reply_item_bytes(&name), reply_item_bytes(&value)};
    }
    change.fields = fields;
    if (ok) {
        batch_add(batch, &change);
    }
    free(fields);
    return ok ? SYNC_OK : sync_fail(m->link.sync, SYNC_STOP, "a node has sent a malformed hash: report this");
}

/* --- Reading keys ------------------------------------------------------------------------------------------------- */

static enum sync_status read_any_type(struct mirror *m, struct reply_item *reply)
{
    const enum sync_status status = link_read(&m->link, reply);

    return reply_has_code(reply, "WRONGTYPE") ? SYNC_OK : status;
}

/* Reads the replies to GET, HGETALL and TYPE. If the key is gone, or changes its type between them, a later entry of
 * the feed says what became of it. */
static enum sync_status read_key(struct mirror *m, struct iovec key, struct batch *batch)
{
    struct reply_item reply;
    enum sync_status status = read_any_type(m, &reply);

    if (status == SYNC_OK && reply.type == '$' && !reply.is_null) {
        batch_add(batch, &(struct change){.kind = CHANGE_STRING, .key = key, .value = reply_item_bytes(&reply)});
    }
    if (status == SYNC_OK) {
        status = read_any_type(m, &reply);
    }
    if (status == SYNC_OK && reply_is_aggregate(&reply) && reply.integer > 0) {
        const struct change change = {.kind = CHANGE_HASH, .key = key, .n_fields = (unsigned)(reply.integer / 2)};
        status = add_fields(m, change, &m->link.inside, true, batch);
    }
    if (status == SYNC_OK) {
        status = link_read(&m->link, &reply);
    }
    if (status != SYNC_OK) {
        return status;
    }
    const struct iovec type = reply_item_bytes(&reply);
    if (text_is(type, "string") || text_is(type, "hash") || text_is(type, "none")) {
        return SYNC_OK;
    }
    return sync_fail(
        m->link.sync, SYNC_STOP,
        "the key %.*s is a %.*s, and a table takes only strings and hashes: delete the key or rename it to "
        "another prefix, then start again",
        (int)(key.iov_len < SHOWN_BYTES_MAX ? key.iov_len : SHOWN_BYTES_MAX), (const char *)key.iov_base,
        (int)reply.len, reply.text);
}

enum sync_status mirror_read(struct mirror *m, struct batch *batch)
{
    static const char *const commands[] = {"GET", "HGETALL", "TYPE"};
    struct requests requests = {0};
    enum sync_status status = SYNC_OK;

    for (size_t i = 0; i < 3 * m->unread.n; i++) {
        const struct iovec argv[] = {request_arg(commands[i % 3]), m->unread.changes[i / 3].key};
        (void)allocated(requests_add(&requests, argv, 2) ? requests.data : NULL);
    }
    if (requests.len > 0 && !connection_write(m->link.connection, requests.data, requests.len)) {
        status = link_broken(&m->link);
    }
    free(requests.data);
    for (size_t i = 0; status == SYNC_OK && i < m->unread.n; i++) {
        status = read_key(m, m->unread.changes[i].key, batch);
    }
    batch_clear(&m->unread);
    return status;
}

/* Queues the key for reading, and marks its row as stale with an empty patch. The value that is read replaces that
 * patch, unless the key is gone by then. */
static enum sync_status read_later(struct mirror *m, struct iovec key, struct batch *batch)
{
    batch_add(batch, &(struct change){.kind = CHANGE_PATCH, .key = key});
    for (size_t i = 0; i < m->unread.n; i++) {
        if (text_equal(m->unread.changes[i].key, key)) {
            return SYNC_OK;
        }
    }
    batch_add(&m->unread, &(struct change){.key = key});
    return m->unread.n < UNREAD_MAX ? SYNC_OK : mirror_read(m, batch);
}

/* --- The initial copy --------------------------------------------------------------------------------------------- */

enum sync_status mirror_scan(struct mirror *m, struct batch *batch, bool *is_done)
{
    struct batch page = {0};
    const enum sync_status status = link_scan(&m->link, request_arg(m->prefix), SCAN_COUNT, m->cursor, &page);

    *is_done = status == SYNC_OK && strcmp(m->cursor, "0") == 0;
    for (size_t i = 0; i < page.n; i++) {
        if (!mirror_is_own_key(m->link.sync, page.changes[i].key)) {
            batch_add(&m->unread, &page.changes[i]);
        }
    }
    batch_fini(&page);
    m->link.sync->copied += m->unread.n;
    return status == SYNC_OK ? mirror_read(m, batch) : status;
}

/* --- Entries ------------------------------------------------------------------------------------------------------ */

static bool is_command(const struct reply_item *word, const char *name)
{
    return word->len == strlen(name) && strncasecmp(word->text, name, word->len) == 0;
}

enum sync_status mirror_take(struct mirror *m, const struct stream_item *item, struct batch *batch)
{
    const struct iovec op = stream_item_field(item, "op"), command = stream_item_field(item, "cmd");
    struct change change = {.key = stream_item_field(item, "key"), .value = stream_item_field(item, "value")};
    struct reply_item words, name, key;
    struct reply_cursor cursor;

    if (change.value.iov_base != NULL) {
        change.kind = CHANGE_STRING;
        batch_add(batch, &change);
        return SYNC_OK;
    }
    if (command.iov_base == NULL) {
        return read_later(m, change.key, batch);
    }
    reply_begin(&cursor, command.iov_base, command.iov_len);
    if (!reply_read(&cursor, &words) || !reply_read(&cursor, &name) || !reply_read(&cursor, &key)) {
        return read_later(m, change.key, batch);
    }
    if (is_command(&name, "del")) {
        const bool has_expired = text_is(op, "expired") || text_is(op, "hexpired");
        change.kind = CHANGE_DELETE;
        change.value = has_expired ? request_arg("expired") : text_is(op, "evicted") ? op : (struct iovec){0};
        batch_add(batch, &change);
        return SYNC_OK;
    }
    const bool sets = is_command(&name, "hset") || is_command(&name, "hmset") || is_command(&name, "hsetnx");
    if (sets || is_command(&name, "hdel")) {
        change.kind = CHANGE_PATCH;
        change.n_fields = (unsigned)(words.integer - 2) / (sets ? 2 : 1);
        return add_fields(m, change, &cursor, sets, batch);
    }
    const bool keeps_value = is_command(&name, "pexpireat") || is_command(&name, "persist");
    return keeps_value ? SYNC_OK : read_later(m, change.key, batch);
}
