#include "store/commands/keys/expiry.h"

#include <assert.h>
#include <string.h>

#include "store/commands/growth.h"

static bool in_seconds(enum expiry_unit unit)
{
    return unit == EXPIRY_EX || unit == EXPIRY_EXAT;
}

static bool is_relative(enum expiry_unit unit)
{
    return unit == EXPIRY_EX || unit == EXPIRY_PX;
}

static int64_t time_now(const struct store *store)
{
    uint64_t now = store_time_ms(store);
    assert(now <= INT64_MAX);
    return (int64_t)now;
}

static bool refuse(struct store_call *call)
{
    reply_error(call, "ERR invalid expire time in '%s' command", call->command->name);
    return false;
}

bool expiry_passed(const struct store *store, int64_t deadline_ms)
{
    return deadline_ms <= time_now(store);
}

void expiry_set(struct store *store, struct key *key, int64_t deadline_ms)
{
    if (expiry_passed(store, deadline_ms)) {
        keyspace_delete(store, key, STORE_EVENT_DEL);
        return;
    }
    assert(deadline_ms >= 0);
    keyspace_set_deadline(store, key, (uint64_t)deadline_ms);
}

bool expiry_parse_signed(struct store_call *call, struct iovec arg, enum expiry_unit unit, int64_t *deadline_ms)
{
    assert(unit != EXPIRY_NONE);
    int64_t value = 0;
    if (!arg_integer(arg, &value)) {
        reply_not_integer(call);
        return false;
    }
    if (in_seconds(unit) && __builtin_mul_overflow(value, INT64_C(1000), &value)) {
        return refuse(call);
    }
    if (!is_relative(unit) || value < 0) {
        *deadline_ms = is_relative(unit) ? value + time_now(call->store) : value;
        return true;
    }
    const uint64_t end_ms = keyspace_deadline_after(call->store, (uint64_t)value);
    if (end_ms > INT64_MAX) {
        return refuse(call);
    }
    *deadline_ms = (int64_t)end_ms;
    return true;
}

bool expiry_parse(struct store_call *call, struct iovec arg, enum expiry_unit unit, int64_t *deadline_ms)
{
    int64_t value = 0;
    if (arg_integer(arg, &value) && value <= 0) {
        return refuse(call);
    }
    return expiry_parse_signed(call, arg, unit, deadline_ms);
}

/* --- Conditions --------------------------------------------------------------------------------------------------- */

static void reply_unsupported_option(struct store_call *call, struct iovec option)
{
    const char *text = option.iov_base;
    /* reply_error truncates longer options anyway. Like Redis, stop at a zero byte, and trim trailing line breaks. */
    int len = (int)strnlen(text, option.iov_len < 1024 ? option.iov_len : 1024);
    while (len > 0 && (text[len - 1] == '\r' || text[len - 1] == '\n')) {
        len--;
    }
    reply_error(call, "ERR Unsupported option %.*s", len, text);
}

bool expiry_conditions_parse(struct store_call *call, unsigned from, unsigned to, struct expiry_conditions *conditions)
{
    *conditions = (struct expiry_conditions){0};
    for (unsigned i = from; i < to; i++) {
        if (arg_is(call->argv[i], "NX")) {
            conditions->nx = true;
        } else if (arg_is(call->argv[i], "XX")) {
            conditions->xx = true;
        } else if (arg_is(call->argv[i], "GT")) {
            conditions->gt = true;
        } else if (arg_is(call->argv[i], "LT")) {
            conditions->lt = true;
        } else {
            reply_unsupported_option(call, call->argv[i]);
            return false;
        }
    }
    if (conditions->nx && (conditions->xx || conditions->gt || conditions->lt)) {
        reply_error(call, "ERR NX and XX, GT or LT options at the same time are not compatible");
        return false;
    }
    if (conditions->gt && conditions->lt) {
        reply_error(call, "ERR GT and LT options at the same time are not compatible");
        return false;
    }
    return true;
}

bool expiry_conditions_met(const struct expiry_conditions *conditions, uint64_t current, int64_t wanted)
{
    bool has_deadline = current != KEYSPACE_NO_DEADLINE;
    bool later = has_deadline && (wanted >= 0 && (uint64_t)wanted > current);
    bool earlier = !has_deadline || wanted < 0 || (uint64_t)wanted < current;
    return !(conditions->nx && has_deadline) && !(conditions->xx && !has_deadline) && !(conditions->gt && !later) &&
           !(conditions->lt && !earlier);
}

uint64_t growth_deadline(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)g;
    (void)argv;
    (void)argc;
    return KEYSPACE_DEADLINE_BYTES;
}
