#include "base/levels.h"
#include "store/blocking.h"

#include <math.h>
#include <string.h>

#include "store/arg.h"
#include "store/commands/number.h"
#include "store/commands/real.h"
#include "store/commands/streams/text.h"
#include "store/keyspace/keyspace.h"
#include "store/value/stream/stream_queue.h"

/* The most deleted pending entries to skip. Beyond that, only running the command shows whether it gets an entry. */
#define DELETED_SKIPS_MAX 256u

static const char *read_seconds(struct iovec arg, uint64_t *ms)
{
    long double seconds;
    if (!number_parse_real(arg, LEVEL_REALS, &seconds) || isnan(seconds)) {
        return "ERR timeout is not a float or out of range";
    }
    const long double exact_ms = real_multiply(LEVEL_REALS, seconds, 1000);
    if (seconds < 0 || exact_ms > (long double)STORE_BLOCK_MS_MAX) {
        return "ERR timeout is negative"; /* as in Redis, also if it is too large */
    }
    *ms = (uint64_t)ceill(exact_ms);
    return NULL;
}

static const char *read_milliseconds(struct iovec arg, uint64_t *ms)
{
    int64_t number;
    if (!arg_integer(arg, &number) || number > STORE_BLOCK_MS_MAX) {
        return "ERR timeout is not an integer or out of range";
    }
    if (number < 0) {
        return "ERR timeout is negative";
    }
    *ms = (uint64_t)number;
    return NULL;
}

/* The timeout argument comes before the number of keys, after BLOCK, or last. */
const char *store_block_time(const struct store_command *command, const struct iovec *argv, unsigned argc, bool *waits,
                             uint64_t *ms)
{
    const bool counts_keys = store_command_has(command, TRAIT_MULTI_POP);
    *waits = store_command_has(command, TRAIT_BLOCKING_POP);
    if (*waits) {
        return read_seconds(argv[counts_keys ? 1 : argc - 1], ms);
    }
    const bool streams = command->keys[0].last == KEYS_AFTER_STREAMS;
    const bool may_wait = (command->flags & COMMAND_BLOCKING) != 0;
    for (unsigned i = streams ? 1 : 2; may_wait && i + 1 < argc && !arg_is(argv[i], "STREAMS"); i++) {
        if (streams && arg_is(argv[i], "GROUP")) {
            i += 2; /* skip the names of group and consumer, which may look like keywords */
        } else if (arg_is(argv[i], "BLOCK")) {
            *waits = true;
            return read_milliseconds(argv[i + 1], ms);
        }
    }
    return NULL;
}

uint64_t store_elements_of(const struct store *store, unsigned database, struct iovec name, const char *type)
{
    const struct key *key = keyspace_find_header(store, database, name);
    struct value value;

    if (strcmp(key != NULL ? keyspace_type_name(key_type(key)) : "none", type) != 0) {
        return 0;
    }
    if (key == NULL) {
        return 1;
    }
    struct keyspace_loan loan = keyspace_loan_begin(store);
    value_open(&value, keyspace_find_in(store, database, name), key_type(key));
    keyspace_return(store, &loan);
    return value.count;
}

bool store_stream_has_after(const struct store *store, unsigned database, struct iovec name, struct iovec id)
{
    const struct key *key = keyspace_find_header(store, database, name);
    struct stream_id after;
    struct value stream;

    if (key == NULL || (key_type(key) != KEYSPACE_STREAM && key_type(key) != KEYSPACE_LEDGER)) {
        return false;
    }
    value_open(&stream, key, key_type(key));
    return stream_has_after(&stream, stream_id_parse(id, 0, &after, NULL) ? after : (struct stream_id){0, 0});
}

bool store_group_has_new_entries(const struct store *store, unsigned database, struct iovec name,
                                 struct iovec group_name)
{
    const struct key *key = keyspace_find_header(store, database, name);
    struct value stream;
    struct stream_group group;

    if (key == NULL || key_type(key) != KEYSPACE_STREAM) {
        return true;
    }
    value_open(&stream, key, KEYSPACE_STREAM);
    if (!stream_group_find(&stream, group_name, &group)) {
        return true;
    }
    return stream_has_after(&stream, group.last); /* the last id ever added won't do: that entry may be deleted */
}

uint64_t store_group_claim_ms(const struct store *store, unsigned database, struct iovec name, struct iovec group_name,
                              uint64_t idle_min_ms)
{
    const struct key *key = keyspace_find_header(store, database, name);
    struct value stream;
    struct stream_group group;
    struct stream_pending pending;
    struct cursor entry;
    uint64_t time_ms;

    if (key == NULL || key_type(key) != KEYSPACE_STREAM) {
        return UINT64_MAX;
    }
    value_open(&stream, key, KEYSPACE_STREAM);
    bool found = stream_group_find(&stream, group_name, &group) && stream_queue_first(&stream, group.number, &pending);
    for (unsigned n = 0; found && n < DELETED_SKIPS_MAX && !stream_seek(&stream, pending.id, &entry); n++) {
        found = stream_queue_next(&stream, &pending);
    }
    return found && !__builtin_add_overflow(pending.delivered_ms, idle_min_ms, &time_ms) ? time_ms : UINT64_MAX;
}
