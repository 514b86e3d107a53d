/* Strings that are numbers: INCR and its relatives. The deadline of a key stays as it is. */
#include <math.h>

#include "store/commands/number.h"
#include "store/commands/real.h"
#include "store/commands/strings/string.h"

/* Reads the value as a 64-bit integer. Returns false if it is not one. */
static bool value_integer(const struct key *key, int64_t *value)
{
    struct iovec text = key_string(key);
    return text.iov_len < NUMBER_INTEGER_BYTES_MAX && arg_integer(text, value);
}

static void replace_value(struct store_call *call, const struct key *key, struct iovec text, enum store_event event)
{
    uint64_t deadline_ms = key != NULL ? key_deadline_ms(key) : KEYSPACE_NO_DEADLINE;
    keyspace_set_string(call->store, call->argv[1], text, deadline_ms, event);
}

static void increment(struct store_call *call, int64_t by)
{
    bool found_other;
    const struct key *key = string_find(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    int64_t value = 0;
    if (key != NULL && !value_integer(key, &value)) {
        reply_not_integer(call);
        return;
    }
    if (__builtin_add_overflow(value, by, &value)) {
        reply_error(call, "ERR increment or decrement would overflow");
        return;
    }
    char text[NUMBER_INTEGER_BYTES_MAX];
    size_t len = number_format_integer(value, text);
    replace_value(call, key, (struct iovec){text, len}, STORE_EVENT_INCRBY);
    reply_integer(call, value);
}

void cmd_incr(struct store_call *call)
{
    increment(call, 1);
}

void cmd_decr(struct store_call *call)
{
    increment(call, -1);
}

void cmd_incrby(struct store_call *call)
{
    int64_t by = 0;
    if (arg_integer(call->argv[2], &by)) {
        increment(call, by);
    } else {
        reply_not_integer(call);
    }
}

void cmd_decrby(struct store_call *call)
{
    int64_t by = 0;
    if (!arg_integer(call->argv[2], &by)) {
        reply_not_integer(call);
    } else if (by == INT64_MIN) { /* has no positive counterpart */
        reply_error(call, "ERR decrement would overflow");
    } else {
        increment(call, -by);
    }
}

void cmd_incrbyfloat(struct store_call *call)
{
    bool found_other;
    const struct key *key = string_find(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    long double value = 0, by = 0;
    if ((key != NULL && !string_parse_real(call, key, &value)) || !number_parse_real(call->argv[2], call->level, &by)) {
        reply_error(call, "ERR value is not a valid float");
        return;
    }
    value = real_add(call->level, value, by);
    if (!isfinite(value)) {
        reply_error(call, "ERR increment would produce NaN or Infinity");
        return;
    }
    char text[NUMBER_TEXT_BYTES_MAX];
    size_t len = number_format_real(value, text);
    replace_value(call, key, (struct iovec){text, len}, STORE_EVENT_INCRBYFLOAT);
    reply_bulk(call, (struct iovec){text, len});
}
