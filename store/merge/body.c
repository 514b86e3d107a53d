#include "store/merge/body.h"

#include "store/commands/call.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/put.h"
#include "store/merge/hooks.h"
#include "store/value/hash.h"
#include "store/value/set.h"
#include "store/value/zset.h"

/* The most elements in one change of a collection. Observers may copy its arguments. */
#define CHUNK_ELEMENTS 64u
#define CHUNK_BYTES ((size_t)64 * 1024)

/* --- Expired bodies ----------------------------------------------------------------------------------------------- */

static uint64_t expired_body_ms(uint64_t deadline_ms)
{
    return EXPIRED_BODY_OFFSET_MS + deadline_ms % EXPIRED_BODY_OFFSET_MS;
}

static void expire(struct merge *merge, struct key *shown)
{
    database_select(merge->store, merge->key.database);
    merge->store->local.stats.expired++;
    keyspace_delete(merge->store, shown, STORE_EVENT_EXPIRED);
}

static void shelve(struct merge *merge, struct key *shown, uint64_t deadline_ms)
{
    database_select(merge->store, DATABASE_CELLS);
    keyspace_put_copy(merge->store, shown, merged_name(&merge->key, HIDDEN_EXPIRED_BODY), expired_body_ms(deadline_ms),
                      STORE_EVENT_COPY_TO);
    expire(merge, shown);
}

void merge_hide(struct store *store, struct key *key)
{
    struct merge *merge = store->merge;
    merged_open(&merge->key, store, store->selected, key_name(key));
    if (merged_has_life(&merge->key)) {
        shelve(merge, key, key_deadline_ms(key));
    } else {
        expire(merge, key);
    }
}

const struct key *body_hide_by(struct merge *merge, uint64_t deadline_ms)
{
    struct key *shown = merged_shown(&merge->key);
    if (shown != NULL && keyspace_is_dead(merge->store, shown)) {
        shelve(merge, shown, key_deadline_ms(shown));
    } else if (shown != NULL && deadline_ms <= merge->store->time_ms) {
        shelve(merge, shown, deadline_ms);
    } else {
        return shown;
    }
    return NULL;
}

static void drop_expired_body(struct merge *merge)
{
    struct key *shelved =
        database_deadlines(merge->store, DATABASE_CELLS)->n > 0 ? merged_find(&merge->key, HIDDEN_EXPIRED_BODY) : NULL;
    if (shelved != NULL) {
        database_select(merge->store, DATABASE_CELLS);
        keyspace_delete(merge->store, shelved, STORE_EVENT_DEL);
    }
}

void body_drop_hidden(struct merge *merge)
{
    struct key *shown = merged_shown(&merge->key);
    if (shown != NULL && keyspace_is_dead(merge->store, shown)) {
        expire(merge, shown);
    }
    drop_expired_body(merge);
}

void body_drop(struct merge *merge)
{
    body_drop_hidden(merge);
    struct key *shown = merged_shown(&merge->key);
    if (shown != NULL) {
        database_select(merge->store, merge->key.database);
        keyspace_delete(merge->store, shown, STORE_EVENT_DEL);
    }
}

/* Selects the database of the body, and returns the body's name there. */
static struct iovec select_body_database(struct merge *merge, bool is_shelved)
{
    database_select(merge->store, is_shelved ? DATABASE_CELLS : merge->key.database);
    return is_shelved ? merged_name(&merge->key, HIDDEN_EXPIRED_BODY) : merge->key.name;
}

/* --- Strings ------------------------------------------------------------------------------------------------------ */

void body_set_string(struct merge *merge, struct iovec value, uint64_t deadline_ms, enum store_event event)
{
    struct store *store = merge->store;
    const bool is_hidden = deadline_ms <= store->time_ms;
    const struct iovec name = select_body_database(merge, is_hidden);
    struct key *old = keyspace_find_any(store, name);
    const bool is_equal = old != NULL && key_type(old) == KEYSPACE_STRING && key_value(old).iov_len == value.iov_len &&
                          (key_value(old).iov_base == value.iov_base || arg_equal(key_value(old), value));
    deadline_ms = is_hidden ? expired_body_ms(deadline_ms) : deadline_ms;
    if (!is_equal) {
        if (!put_in_place(store, old, value, deadline_ms, event)) {
            keyspace_set_string(store, name, value, deadline_ms, event);
        }
    } else if (key_deadline_ms(old) != deadline_ms) {
        keyspace_set_deadline(store, old, deadline_ms);
    }
    if (old == NULL && !is_hidden) {
        drop_expired_body(merge);
    }
}

/* --- Collections -------------------------------------------------------------------------------------------------- */

void body_note(struct merge *merge, struct iovec element, const struct iovec *value)
{
    buffer_add_fixed(&merge->edits, value != NULL, 1);
    buffer_add_text(&merge->edits, element);
    buffer_add_text(&merge->edits, value != NULL ? *value : (struct iovec){0});
}

/* A batch of edits of one kind, and the arguments of the command that would make them. */
struct chunk {
    struct value_change change;
    enum keyspace_type type;
    bool puts; /* true if the edits put elements, false if they remove them */
    struct iovec argv[2 + 2 * CHUNK_ELEMENTS];
    unsigned argc, n;
    char scores[CHUNK_ELEMENTS][NUMBER_DOUBLE_BYTES_MAX];
};

/* Unlike ZADD, this keeps the sign of a zero whatever the size of the set is: all regions must hold equal bytes. */
static void put_score(struct chunk *chunk, struct iovec name, double score)
{
    struct cursor cursor, index;
    char *text = chunk->scores[chunk->n];
    if (zset_find_to_move(&chunk->change.value, name, &cursor, &index)) {
        zset_move(&chunk->change, &cursor, &index, name, score);
    } else {
        zset_insert(&chunk->change, name, score);
    }
    const size_t len = chunk->change.store->local.observers != NULL ? number_format_double(score, text) : 0;
    chunk->argv[chunk->argc++] = (struct iovec){.iov_base = text, .iov_len = len};
}

static void chunk_add(struct chunk *chunk, struct iovec name, struct iovec value)
{
    struct value_change *change = &chunk->change;
    struct cursor cursor;
    if (chunk->type == KEYSPACE_HASH) {
        (void)(chunk->puts ? hash_set(change, &(struct hash_field){name, value, KEYSPACE_NO_DEADLINE})
                           : hash_remove(change, name));
    } else if (chunk->type == KEYSPACE_SET) {
        (void)(chunk->puts ? set_add(change, name) : set_remove(change, name));
    } else if (chunk->puts) {
        put_score(chunk, name, score_of(value));
    } else if (zset_find(&change->value, name, &cursor)) {
        value_remove(change, &cursor);
    }
    chunk->argv[chunk->argc++] = name;
    if (chunk->type == KEYSPACE_HASH && chunk->puts) {
        chunk->argv[chunk->argc++] = value;
    }
    chunk->n++;
}

static void chunk_end(struct chunk *chunk, struct store *store)
{
    static const enum store_event events[][2] = {[KEYSPACE_HASH] = {STORE_EVENT_HDEL, STORE_EVENT_HSET},
                                                 [KEYSPACE_SET] = {STORE_EVENT_SREM, STORE_EVENT_SADD},
                                                 [KEYSPACE_ZSET] = {STORE_EVENT_ZREM, STORE_EVENT_ZADD}};
    const enum store_event event = events[chunk->type][chunk->puts];
    const struct store_call *outer = store->running.call;
    chunk->argv[0] = arg_of(store_event_name(event)); /* the event's name is also the command's */
    const struct store_call call = {.store = store,
                                    .command = store_command_find(chunk->argv[0].iov_base, chunk->argv[0].iov_len),
                                    .argv = chunk->argv,
                                    .argc = chunk->argc};
    store->running.call = &call;
    (void)value_change_end(&chunk->change, event);
    store->running.call = outer;
}

static void edit_all(struct merge *merge, struct iovec name, enum keyspace_type type, bool puts)
{
    struct store *store = merge->store;
    struct reader r = reader_of(buffer_bytes(&merge->edits));
    struct chunk chunk;
    chunk.type = type;
    chunk.puts = puts;
    chunk.argv[1] = name;
    while (reader_has_more(&r)) {
        size_t bytes = 0;
        chunk.argc = 2;
        chunk.n = 0;
        while (reader_has_more(&r) && chunk.n < CHUNK_ELEMENTS && bytes < CHUNK_BYTES) {
            const bool is_put = take_fixed(&r, 1) != 0;
            const struct iovec element = take_text(&r, SIZE_MAX), value = take_text(&r, SIZE_MAX);
            if (is_put != puts) {
                continue;
            }
            if (chunk.n == 0) {
                value_change_begin(&chunk.change, store, name, keyspace_find(store, name), type);
            }
            chunk_add(&chunk, element, value);
            bytes += element.iov_len + value.iov_len;
        }
        if (chunk.n > 0) {
            chunk_end(&chunk, store);
        }
        (void)keyspace_should_continue(store, bytes + (uint64_t)chunk.n * KEYSPACE_WORK_KEY);
    }
}

bool body_edit(struct merge *merge, enum keyspace_type type, uint64_t deadline_ms)
{
    struct store *store = merge->store;
    const bool is_hidden = deadline_ms <= store->time_ms;
    const struct key *shown = merged_shown(&merge->key);
    const struct key *old = shown != NULL ? shown : merged_find(&merge->key, HIDDEN_EXPIRED_BODY);
    if (old != NULL && key_type(old) != type) {
        body_drop(merge);
        old = NULL;
    }
    const bool is_shelved = is_hidden || (old != NULL && old != shown);
    const struct iovec name = select_body_database(merge, is_shelved);
    edit_all(merge, name, type, true); /* puts come first, so that the key is never empty in between */
    edit_all(merge, name, type, false);
    buffer_clear(&merge->edits);
    struct key *body = keyspace_find(store, name);
    if (body == NULL) {
        return false;
    }
    if (is_shelved && !is_hidden) {
        database_select(store, merge->key.database);
        keyspace_put_copy(store, body, merge->key.name, deadline_ms, STORE_EVENT_RESTORE);
        drop_expired_body(merge);
    } else if (key_deadline_ms(body) != (is_hidden ? expired_body_ms(deadline_ms) : deadline_ms)) {
        keyspace_set_deadline(store, body, is_hidden ? expired_body_ms(deadline_ms) : deadline_ms);
    }
    return true;
}
