#include "store/prefixes/conversion/staged.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "store/arg.h"
#include "store/command.h"
#include "store/keyspace/plain.h"
#include "store/keyspace/state.h"
#include "store/merge/merged.h"
#include "store/prefixes.h"
#include "store/shares.h"
#include "store/value/hash.h"
#include "store/value/hll.h"
#include "store/value/zset.h"

/* A command takes no further element once it has this many bytes. */
#define CHUNK_BYTES 4096u
/* The most bytes that an entry has besides a name and the last value. */
#define OVERHEAD_BYTES ((size_t)CHUNK_BYTES + 4096)

void staged_write(struct buffer *out, const struct staged *command)
{
    assert(command->argc >= 2);
    assert(command->argc <= STAGED_ARGS_MAX);
    buffer_add_fixed(out, command->database, 1);
    buffer_add_fixed(out, command->flags, 1);
    buffer_add_fixed(out, command->argc, 2);
    for (unsigned i = 0; i < command->argc; i++) {
        buffer_add_text(out, command->argv[i]);
    }
}

bool staged_read(struct reader *r, struct staged *command)
{
    if (!reader_has_more(r)) {
        return false;
    }
    command->database = (unsigned)take_fixed(r, 1);
    command->flags = (unsigned)take_fixed(r, 1);
    command->argc = (unsigned)take_fixed(r, 2);
    r->ok = r->ok && command->database < STORE_DATABASES && command->flags <= STAGED_SCORES && command->argc >= 2 &&
            command->argc <= STAGED_ARGS_MAX;
    for (unsigned i = 0; r->ok && i < command->argc; i++) {
        command->argv[i] = take_text(r, i == 1 ? MERGED_NAME_BYTES_MAX : STORE_VALUE_BYTES_MAX);
        const bool is_score = command->flags == STAGED_SCORES && i >= 2 && i % 2 == 0;
        r->ok = r->ok && (!is_score || command->argv[i].iov_len == sizeof(double));
    }
    return r->ok;
}

/* --- Obstacles ---------------------------------------------------------------------------------------------------- */

static bool fits(const struct key *key, size_t entry_bytes_max)
{
    const size_t name_bytes = key_name(key).iov_len;

    return name_bytes <= MERGED_NAME_BYTES_MAX &&
           OVERHEAD_BYTES + name_bytes + (key_large(key) != NULL ? 0 : key_value_bytes(key)) <= entry_bytes_max;
}

const char *staged_unmergeable_reason(const struct key *key, unsigned rules, size_t entry_bytes_max)
{
    const bool is_string = key_type(key) == KEYSPACE_STRING, is_bounded = (rules & STORE_MERGE_BOUNDED) != 0;
    int64_t units;

    if (!is_string && (is_bounded || !type_is_collection(key_type(key)))) {
        return keyspace_type_name(key_type(key));
    }
    if (keyspace_is_lock(key)) {
        return "lock";
    }
    if (key_is_flagged(key)) {
        return "Memcached flags";
    }
    if (is_string && hll_check(key_value(key)) == HLL_OK) {
        return "HyperLogLog";
    }
    if (is_bounded && (!arg_integer(key_value(key), &units) || units < 0 || units > STORE_BOUNDED_MAX)) {
        return "not 0 to 10^17";
    }
    if (value_next_deadline(key) != KEYSPACE_NO_DEADLINE) {
        return "field TTLs";
    }
    return fits(key, entry_bytes_max) ? NULL : "too large";
}

/* --- Whole keys --------------------------------------------------------------------------------------------------- */

static void begin(struct staged *command, const char *word, unsigned database, struct iovec name)
{
    command->database = database;
    command->flags = 0;
    command->argv[0] = arg_of(word);
    command->argv[1] = name;
    command->argc = 2;
}

static void add(struct staged *command, struct iovec word)
{
    command->argv[command->argc++] = word;
}

void staged_write_delete(struct buffer *out, unsigned database, struct iovec name)
{
    struct staged command;

    begin(&command, "del", database, name);
    staged_write(out, &command);
}

/* Appends one element to the command's arguments. A sorted set's score is stored in `*score`, which the command
 * borrows. */
static void add_element(struct staged *command, enum keyspace_type type, struct iovec element, double *score)
{
    struct hash_field field;
    struct zset_member member;

    if (type == KEYSPACE_HASH) {
        hash_field_read(&field, element);
        add(command, field.name);
        add(command, field.value);
    } else if (type == KEYSPACE_ZSET) {
        zset_member_read(&member, element);
        *score = member.score;
        command->flags = STAGED_SCORES;
        add(command, (struct iovec){score, sizeof *score});
        add(command, member.name);
    } else {
        add(command, element);
    }
}

/* Writes one command, with the elements from `*rank` on. */
static void write_elements(struct buffer *out, unsigned database, struct iovec name, const struct value *value,
                           uint64_t *rank)
{
    const enum keyspace_type type = value->type->type;
    double scores[STAGED_ARGS_MAX / 2];
    struct staged command;
    struct cursor cursor;
    bool more = value_at(value, *rank, &cursor);

    begin(&command, type == KEYSPACE_HASH ? "hset" : type == KEYSPACE_ZSET ? "zadd" : "sadd", database, name);
    for (size_t bytes = 0; more && bytes < CHUNK_BYTES && command.argc < STAGED_ARGS_MAX; ++*rank) {
        add_element(&command, type, cursor.element, &scores[command.argc / 2]);
        bytes += cursor.element.iov_len;
        more = cursor_next(&cursor);
    }
    staged_write(out, &command);
}

static void write_deadline(struct buffer *out, unsigned database, struct iovec name, uint64_t deadline_ms)
{
    char deadline[STORE_PREFIX_NUMBER_BYTES];
    struct staged command;

    if (deadline_ms != KEYSPACE_NO_DEADLINE) {
        (void)snprintf(deadline, sizeof deadline, "%" PRIu64, deadline_ms);
        begin(&command, "pexpireat", database, name);
        add(&command, arg_of(deadline));
        staged_write(out, &command);
    }
}

void staged_write_key(struct buffer *out, unsigned database, const struct key *key, unsigned rules)
{
    const bool is_string = key_type(key) == KEYSPACE_STRING, is_bounded = (rules & STORE_MERGE_BOUNDED) != 0;
    struct staged command;
    struct value value;

    if (!is_string || is_bounded) {
        staged_write_delete(out, database, key_name(key));
    }
    if (is_string) {
        begin(&command, is_bounded ? "incrby" : "set", database, key_name(key));
        const struct plain plain = plain_open(NULL, key);
        add(&command, plain.bytes);
        staged_write(out, &command);
        plain_close(&plain);
    } else {
        value_open(&value, key, key_type(key));
        for (uint64_t rank = 0; rank < value.count;) {
            write_elements(out, database, key_name(key), &value, &rank);
        }
    }
    write_deadline(out, database, key_name(key), key_deadline_ms(key));
}

/* --- Large collections -------------------------------------------------------------------------------------------- */

void staged_bulk_begin(struct staged_bulk *bulk, const struct store *store, unsigned database, const struct key *key)
{
    assert(bulk->large == NULL);
    *bulk = (struct staged_bulk){.large = key_large(key),
                                 .database = database,
                                 .deadline_ms = key_deadline_ms(key),
                                 .discards = store->local.discards};
    assert(bulk->large != NULL);
    bulk->large->owners++;
    buffer_add(&bulk->name, key_name(key));
    value_open(&bulk->value, key, key_type(key));
}

enum staged_part staged_bulk_next(struct staged_bulk *bulk, struct buffer *out, size_t entry_bytes_max)
{
    const struct iovec name = buffer_bytes(&bulk->name);

    if (bulk->rank == 0) {
        staged_write_delete(out, bulk->database, name);
    }
    const size_t before = out->len;
    write_elements(out, bulk->database, name, &bulk->value, &bulk->rank);
    if (out->len - before + OVERHEAD_BYTES - CHUNK_BYTES > entry_bytes_max) {
        return STAGED_TOO_LONG;
    }
    if (bulk->rank < bulk->value.count) {
        return STAGED_MORE;
    }
    write_deadline(out, bulk->database, name, bulk->deadline_ms);
    return STAGED_LAST;
}

void staged_bulk_end(struct staged_bulk *bulk, struct store *store)
{
    if (bulk->large != NULL && bulk->discards == store->local.discards) {
        large_drop(&store->nodes, bulk->large);
    }
    buffer_fini(&bulk->name);
    *bulk = (struct staged_bulk){.large = NULL};
}
