/* INCREX: a counter with bounds, whose deadline is set in the same step. */
#include <math.h>

#include "base/levels.h"
#include "store/commands/keys/expiry.h"
#include "store/commands/number.h"
#include "store/commands/real.h"
#include "store/commands/strings/string.h"

struct increx {
    bool real;              /* BYFLOAT: otherwise all numbers are integers */
    struct iovec by;        /* the increment, which is 1 if iov_base is NULL */
    struct iovec bounds[2]; /* LBOUND and UBOUND; iov_base is NULL if one is not given */
    bool saturate, persist, enx;
    bool nx, xx; /* only if the key is absent; only if it is there */
    enum expiry_unit unit;
    struct iovec time; /* valid unless `unit` is EXPIRY_NONE */
    int64_t deadline_ms;
    /* The parsed values of `by` and `bounds`. */
    int64_t integer, integers[2];
    long double number, numbers[2];
};

static const char *const bound_names[2] = {"LBOUND", "UBOUND"};

/* --- Options ------------------------------------------------------------------------------------------------------ */

/* Parses the increment, as a float if `real`. Returns false after replying an error. */
static bool parse_increment(struct store_call *call, struct iovec arg, bool real, struct increx *options)
{
    options->by = arg;
    options->real = real;
    if (!real && !arg_integer(arg, &options->integer)) {
        reply_error(call, "ERR Increment is not an integer or out of range");
        return false;
    }
    if (real && !number_parse_real(arg, call->level, &options->number)) {
        reply_error(call, "ERR Increment is not a valid float");
        return false;
    }
    if (real && !isfinite(options->number)) {
        reply_error(call, "ERR BYFLOAT increment cannot be Infinity");
        return false;
    }
    return true;
}

static bool parse_flag(const struct store_call *call, struct iovec word, struct increx *options)
{
    const bool has_conditions = call->level >= LEVEL_REFUSALS;
    const struct {
        const char *word;
        bool *flag;
        bool allowed;
    } flags[] = {{"SATURATE", &options->saturate, true},
                 {"ENX", &options->enx, !options->persist},
                 {"NX", &options->nx, has_conditions && !options->xx},
                 {"XX", &options->xx, has_conditions && !options->nx},
                 {"PERSIST", &options->persist, !options->enx && options->unit == EXPIRY_NONE}};
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        if (arg_is(word, flags[i].word) && flags[i].allowed && !*flags[i].flag) {
            *flags[i].flag = true;
            return true;
        }
    }
    return false;
}

/* Parses an option that takes a value, other than the increment. */
static bool parse_value(struct iovec word, struct iovec value, struct increx *options)
{
    static const char *const units[] = {
        [EXPIRY_EX] = "EX", [EXPIRY_PX] = "PX", [EXPIRY_EXAT] = "EXAT", [EXPIRY_PXAT] = "PXAT"};
    for (unsigned i = 0; i < 2; i++) {
        if (arg_is(word, bound_names[i]) && options->bounds[i].iov_base == NULL) {
            options->bounds[i] = value;
            return true;
        }
    }
    for (unsigned i = EXPIRY_EX; i <= EXPIRY_PXAT; i++) {
        if (arg_is(word, units[i]) && options->unit == EXPIRY_NONE && !options->persist) {
            options->unit = (enum expiry_unit)i;
            options->time = value;
            return true;
        }
    }
    return false;
}

/* Parses the options of INCREX. Returns false after replying an error. */
static bool parse_options(struct store_call *call, struct increx *options)
{
    for (unsigned i = 2; i < call->argc; i++) {
        const struct iovec word = call->argv[i];
        const bool has_value = i + 1 < call->argc, real = arg_is(word, "BYFLOAT");
        if (has_value && (real || arg_is(word, "BYINT")) && options->by.iov_base == NULL) {
            if (!parse_increment(call, call->argv[++i], real, options)) {
                return false;
            }
        } else if (has_value && parse_value(word, call->argv[i + 1], options)) {
            i++;
        } else if (!parse_flag(call, word, options)) {
            reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* Parses the bounds, after the options have shown whether they are integers. Returns false after replying an error. */
static bool parse_bounds(struct store_call *call, struct increx *options)
{
    for (unsigned i = 0; i < 2; i++) {
        const struct iovec arg = options->bounds[i];
        if (arg.iov_base == NULL) {
            options->integers[i] = i == 0 ? INT64_MIN : INT64_MAX;
            options->numbers[i] = i == 0 ? -real_max(call->level) : real_max(call->level);
        } else if (options->real ? !number_parse_real(arg, call->level, &options->numbers[i])
                                 : !arg_integer(arg, &options->integers[i])) {
            reply_error(call,
                        options->real ? "ERR %s is not a valid float" : "ERR %s is not an integer or out of range",
                        bound_names[i]);
            return false;
        }
    }
    if (options->real ? options->numbers[0] > options->numbers[1] : options->integers[0] > options->integers[1]) {
        reply_error(call, "ERR LBOUND can't be greater than UBOUND");
        return false;
    }
    return true;
}

/* Parses and validates all arguments of INCREX. Returns false after replying an error. */
static bool parse(struct store_call *call, struct increx *options)
{
    if (!parse_options(call, options) || !parse_bounds(call, options)) {
        return false;
    }
    if (options->enx && options->unit == EXPIRY_NONE) {
        reply_error(call, "ERR ENX flag requires an expiration");
        return false;
    }
    return options->unit == EXPIRY_NONE || expiry_parse(call, options->time, options->unit, &options->deadline_ms);
}

/* --- The counter -------------------------------------------------------------------------------------------------- */

static bool may_change(const struct increx *options, const struct key *key)
{
    return key != NULL ? !options->nx : !options->xx;
}

/* Write the new value, with the deadline that the options ask for. */
static void write_counter(struct store_call *call, const struct increx *options, struct key *key, struct iovec text)
{
    uint64_t deadline_ms = key != NULL && !options->persist ? key_deadline_ms(key) : KEYSPACE_NO_DEADLINE;
    if (options->unit != EXPIRY_NONE && !(options->enx && deadline_ms != KEYSPACE_NO_DEADLINE)) {
        if (expiry_passed(call->store, options->deadline_ms)) { /* the new deadline is in the past */
            keyspace_remove(call->store, call->argv[1], key);
            return;
        }
        deadline_ms = (uint64_t)options->deadline_ms;
    }
    keyspace_set_string(call->store, call->argv[1], text, deadline_ms,
                        options->real ? STORE_EVENT_INCRBYFLOAT : STORE_EVENT_INCRBY);
}

static void reply_overflow(struct store_call *call)
{
    reply_error(call, "ERR applied increment would overflow");
}

static void increment_integer(struct store_call *call, const struct increx *options, struct key *key)
{
    int64_t old = 0, value, applied = options->integer;
    const struct iovec before = key != NULL ? key_string(key) : (struct iovec){0};
    if (key != NULL && (before.iov_len >= NUMBER_INTEGER_BYTES_MAX || !arg_integer(before, &old))) {
        reply_not_integer(call);
        return;
    }
    const bool overflows = __builtin_add_overflow(old, applied, &value);
    const bool above = overflows ? applied > 0 : value > options->integers[1];
    const bool below = overflows ? applied < 0 : value < options->integers[0];
    const bool skips = !may_change(options, key) || ((above || below) && !options->saturate);
    if (skips || above || below) {
        value = skips ? old : options->integers[above ? 1 : 0];
        if (__builtin_sub_overflow(value, old, &applied)) {
            reply_overflow(call);
            return;
        }
    }
    char text[NUMBER_INTEGER_BYTES_MAX];
    if (!skips) {
        write_counter(call, options, key, (struct iovec){text, number_format_integer(value, text)});
    }
    reply_array(call, 2);
    reply_integer(call, value);
    reply_integer(call, applied);
}

/* Replies the number as text, like the stored value: no other reply type is sure to preserve it exactly. */
static void reply_number(struct store_call *call, long double value)
{
    char text[NUMBER_TEXT_BYTES_MAX];
    reply_bulk(call, (struct iovec){text, number_format_real(value, text)});
}

static void increment_real(struct store_call *call, const struct increx *options, struct key *key)
{
    long double old = 0, applied = options->number;
    if (key != NULL && !string_parse_real(call, key, &old)) {
        reply_error(call, "ERR value is not a valid float");
        return;
    }
    if (!isfinite(old)) {
        reply_error(call, "ERR value cannot be Infinity");
        return;
    }
    const long double max = real_max(call->level);
    long double value = real_add(call->level, old, applied);
    const bool above = value > options->numbers[1] || value > max;
    const bool below = value < options->numbers[0] || value < -max;
    const bool skips = !may_change(options, key) || ((above || below) && !options->saturate);
    if (skips || above || below) {
        value = skips ? old : fminl(fmaxl(options->numbers[above ? 1 : 0], -max), max);
    }
    applied = real_subtract(call->level, value, old); /* rounding may lose part of a small increment */
    if (!isfinite(applied)) {
        reply_overflow(call);
        return;
    }
    char text[NUMBER_TEXT_BYTES_MAX];
    if (!skips) {
        write_counter(call, options, key, (struct iovec){text, number_format_real(value, text)});
    }
    reply_array(call, 2);
    reply_number(call, value);
    reply_number(call, applied);
}

void cmd_increx(struct store_call *call)
{
    struct increx options = {.integer = 1};
    if (!parse(call, &options)) {
        return;
    }
    bool found_other;
    struct key *key = string_find(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    if (options.real) {
        increment_real(call, &options, key);
    } else {
        increment_integer(call, &options, key);
    }
}
