/* Deadlines of keys: setting them under conditions, and reading them. */
#include <assert.h>

#include "store/commands/keys/expiry.h"

static void expire(struct store_call *call, enum expiry_unit unit)
{
    struct expiry_conditions conditions;
    int64_t deadline_ms = 0;
    if (!expiry_conditions_parse(call, 3, call->argc, &conditions) ||
        !expiry_parse_signed(call, call->argv[2], unit, &deadline_ms)) {
        return;
    }
    struct key *key = keyspace_find(call->store, call->argv[1]);
    if (key != NULL && key_type(key) == KEYSPACE_LEDGER) {
        reply_error(call, "ERR a ledger can't expire");
        return;
    }
    const bool holds = key != NULL && expiry_conditions_met(&conditions, key_deadline_ms(key), deadline_ms);
    if (holds) {
        expiry_set(call->store, key, deadline_ms);
    }
    reply_integer(call, holds);
}

void cmd_expire(struct store_call *call)
{
    expire(call, EXPIRY_EX);
}

void cmd_pexpire(struct store_call *call)
{
    expire(call, EXPIRY_PX);
}

void cmd_expireat(struct store_call *call)
{
    expire(call, EXPIRY_EXAT);
}

void cmd_pexpireat(struct store_call *call)
{
    expire(call, EXPIRY_PXAT);
}

/* Returns the key's deadline in ms from `origin_ms`, -2 if there is no such key, or -1 if it has no deadline. */
static int64_t deadline_from(const struct store_call *call, uint64_t origin_ms)
{
    const struct key *key = keyspace_peek(call->store, call->argv[1]);
    if (key == NULL) {
        return -2;
    }
    uint64_t deadline_ms = key_deadline_ms(key);
    if (deadline_ms == KEYSPACE_NO_DEADLINE) {
        return -1;
    }
    assert(deadline_ms <= INT64_MAX);
    /* An overdue key has 0 ms left until the next log entry removes it. */
    return deadline_ms > origin_ms ? (int64_t)(deadline_ms - origin_ms) : 0;
}

static int64_t to_seconds(int64_t ms)
{
    return ms < 0 ? ms : ms / 1000 + (ms % 1000 >= 500);
}

void cmd_ttl(struct store_call *call)
{
    reply_integer(call, to_seconds(deadline_from(call, keyspace_ttl_time_ms(call->store))));
}

void cmd_pttl(struct store_call *call)
{
    reply_integer(call, deadline_from(call, keyspace_ttl_time_ms(call->store)));
}

void cmd_expiretime(struct store_call *call)
{
    reply_integer(call, to_seconds(deadline_from(call, 0)));
}

void cmd_pexpiretime(struct store_call *call)
{
    reply_integer(call, deadline_from(call, 0));
}

void cmd_persist(struct store_call *call)
{
    struct key *key = keyspace_find(call->store, call->argv[1]);
    const bool had_deadline = key != NULL && key_deadline_ms(key) != KEYSPACE_NO_DEADLINE;
    if (had_deadline) {
        keyspace_set_deadline(call->store, key, KEYSPACE_NO_DEADLINE);
    }
    reply_integer(call, had_deadline);
}
