/* Fields of hashes with deadlines of their own. Replies and errors are Valkey 9.1's. */
#include "store/commands/collections/collection.h"
#include "store/commands/keys/expiry.h"
#include "store/value/hash.h"

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

/* The arguments after "FIELDS numfields". */
struct fields {
    const struct iovec *at;
    unsigned n;
};

static bool refuse_number(struct store_call *call)
{
    reply_error(call, "ERR numfields should be greater than 0 and match the provided number of fields");
    return false;
}

/* The index of "FIELDS", searched from argv[`from`] on; argc if it is missing. */
static unsigned fields_arg_index(const struct store_call *call, unsigned from)
{
    while (from < call->argc && !arg_is(call->argv[from], "FIELDS")) {
        from++;
    }
    return from;
}

/* Parses what follows argv[`word`]: the number of fields, and `width` arguments for each field. */
static bool fields_parse(struct store_call *call, unsigned word, unsigned width, struct fields *fields)
{
    int64_t n = 0;
    if (word + 1 >= call->argc) {
        return refuse_number(call);
    }
    if (!arg_integer(call->argv[word + 1], &n)) {
        reply_not_integer(call);
        return false;
    }
    fields->at = &call->argv[word + 2];
    fields->n = (call->argc - word - 2) / width;
    return (n > 0 && (uint64_t)n == fields->n && fields->n * width == call->argc - word - 2) || refuse_number(call);
}

/* Begins a change of the fields that are named after argv[1]: FIELDS n field... Returns false after replying an
 * error. */
static bool fields_change(struct store_call *call, struct fields *fields, struct value_change *hash)
{
    if (!arg_is(call->argv[2], "FIELDS")) {
        reply_syntax_error(call);
        return false;
    }
    return fields_parse(call, 2, 1, fields) && collection_change(call, call->argv[1], KEYSPACE_HASH, hash);
}

/* Parses a time into a deadline. The time may be 0, but not negative. */
static bool deadline_parse(struct store_call *call, struct iovec arg, enum expiry_unit unit, int64_t *deadline_ms)
{
    int64_t value = 0;
    if (arg_integer(arg, &value) && value < 0) {
        reply_error(call, "ERR invalid expire time in '%s' command", call->command->name);
        return false;
    }
    return expiry_parse_signed(call, arg, unit, deadline_ms);
}

/* --- Reading deadlines -------------------------------------------------------------------------------------------- */

/* Returns the field's deadline in ms from `origin_ms`, -2 if there is no such field, or -1 if it has no deadline. */
static int64_t deadline_from(const struct store_call *call, const struct value *hash, struct iovec name,
                             uint64_t origin_ms)
{
    struct wanted wanted;
    struct cursor cursor;
    struct hash_field field;
    if (!hash_find(hash, name, &wanted, &cursor)) {
        return -2;
    }
    hash_field_read(&field, cursor.element);
    if (field.deadline_ms <= store_time_ms(call->store)) {
        return -2;
    }
    if (field.deadline_ms == KEYSPACE_NO_DEADLINE) {
        return -1;
    }
    return field.deadline_ms > origin_ms ? (int64_t)(field.deadline_ms - origin_ms) : 0;
}

static void reply_deadlines(struct store_call *call, bool relative, bool seconds)
{
    struct value hash;
    struct fields fields;
    const uint64_t origin_ms = relative ? keyspace_ttl_time_ms(call->store) : 0;
    int64_t n = 0;
    if (!arg_is(call->argv[2], "FIELDS") || (arg_integer(call->argv[3], &n) && n != (int64_t)call->argc - 4)) {
        reply_syntax_error(call);
        return;
    }
    if (!fields_parse(call, 2, 1, &fields) || !collection_read(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return;
    }
    reply_array(call, fields.n);
    for (unsigned i = 0; i < fields.n && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        const int64_t ms = deadline_from(call, &hash, fields.at[i], origin_ms);
        reply_integer(call, seconds && ms >= 0 ? ms / 1000 + (ms % 1000 >= 500) : ms);
    }
}

void cmd_httl(struct store_call *call)
{
    reply_deadlines(call, true, true);
}

void cmd_hpttl(struct store_call *call)
{
    reply_deadlines(call, true, false);
}

void cmd_hexpiretime(struct store_call *call)
{
    reply_deadlines(call, false, true);
}

void cmd_hpexpiretime(struct store_call *call)
{
    reply_deadlines(call, false, false);
}

/* --- Setting deadlines -------------------------------------------------------------------------------------------- */

/* Sets the field's deadline and returns 1. If the deadline has passed, removes the field and returns 2. */
static int64_t set_deadline(const struct store_call *call, struct value_change *hash, const struct cursor *cursor,
                            int64_t deadline_ms)
{
    if (expiry_passed(call->store, deadline_ms)) {
        value_remove(hash, cursor);
        return 2;
    }
    hash_set_deadline(hash, cursor, (uint64_t)deadline_ms);
    return 1;
}

static int64_t expire_field(const struct store_call *call, struct value_change *hash, struct iovec name,
                            const struct expiry_conditions *conditions, int64_t deadline_ms)
{
    struct wanted wanted;
    struct cursor cursor;
    struct hash_field field;
    if (!hash_find(&hash->value, name, &wanted, &cursor)) {
        return -2;
    }
    hash_field_read(&field, cursor.element);
    if (!expiry_conditions_met(conditions, field.deadline_ms, deadline_ms)) {
        return 0;
    }
    return set_deadline(call, hash, &cursor, deadline_ms);
}

static void expire_fields(struct store_call *call, enum expiry_unit unit)
{
    struct expiry_conditions conditions;
    struct value_change hash;
    struct fields fields;
    int64_t deadline_ms = 0;
    const unsigned word = fields_arg_index(call, 3);
    if ((word < call->argc && !expiry_conditions_parse(call, 3, word, &conditions)) ||
        !fields_parse(call, word, 1, &fields) || !deadline_parse(call, call->argv[2], unit, &deadline_ms) ||
        !collection_change(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return;
    }
    reply_array(call, fields.n);
    for (unsigned i = 0; i < fields.n; i++) {
        reply_integer(call, expire_field(call, &hash, fields.at[i], &conditions, deadline_ms));
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&hash, STORE_EVENT_HEXPIRE);
}

void cmd_hexpire(struct store_call *call)
{
    expire_fields(call, EXPIRY_EX);
}

void cmd_hpexpire(struct store_call *call)
{
    expire_fields(call, EXPIRY_PX);
}

void cmd_hexpireat(struct store_call *call)
{
    expire_fields(call, EXPIRY_EXAT);
}

void cmd_hpexpireat(struct store_call *call)
{
    expire_fields(call, EXPIRY_PXAT);
}

static int64_t persist_field(struct value_change *hash, struct iovec name)
{
    struct wanted wanted;
    struct cursor cursor;
    struct hash_field field;
    if (!hash_find(&hash->value, name, &wanted, &cursor)) {
        return -2;
    }
    hash_field_read(&field, cursor.element);
    if (field.deadline_ms == KEYSPACE_NO_DEADLINE) {
        return -1;
    }
    hash_set_deadline(hash, &cursor, KEYSPACE_NO_DEADLINE);
    return 1;
}

void cmd_hpersist(struct store_call *call)
{
    struct value_change hash;
    struct fields fields;
    if (!fields_change(call, &fields, &hash)) {
        return;
    }
    reply_array(call, fields.n);
    for (unsigned i = 0; i < fields.n; i++) {
        reply_integer(call, persist_field(&hash, fields.at[i]));
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&hash, STORE_EVENT_HPERSIST);
}

/* --- HGETDEL, HGETEX, HSETEX -------------------------------------------------------------------------------------- */

/* The options before "FIELDS" in HGETEX and HSETEX. */
struct options {
    enum expiry_unit unit; /* EXPIRY_NONE if no new deadline is given */
    struct iovec time;
    bool persist, keep_ttl; /* PERSIST of HGETEX, KEEPTTL of HSETEX */
    bool nx, xx, fnx, fxx;  /* conditions of HSETEX */
};

static bool *option_flag(struct options *options, struct iovec word, bool sets)
{
    return !sets && arg_is(word, "PERSIST")  ? &options->persist
           : sets && arg_is(word, "KEEPTTL") ? &options->keep_ttl
           : sets && arg_is(word, "NX")      ? &options->nx
           : sets && arg_is(word, "XX")      ? &options->xx
           : sets && arg_is(word, "FNX")     ? &options->fnx
           : sets && arg_is(word, "FXX")     ? &options->fxx
                                             : NULL;
}

static enum expiry_unit option_unit(struct iovec word)
{
    return arg_is(word, "EX")     ? EXPIRY_EX
           : arg_is(word, "PX")   ? EXPIRY_PX
           : arg_is(word, "EXAT") ? EXPIRY_EXAT
           : arg_is(word, "PXAT") ? EXPIRY_PXAT
                                  : EXPIRY_NONE;
}

static bool options_parse(struct store_call *call, unsigned end, bool sets, struct options *options)
{
    *options = (struct options){0};
    for (unsigned i = 2; i < end; i++) {
        const enum expiry_unit unit = option_unit(call->argv[i]);
        bool *flag = option_flag(options, call->argv[i], sets);
        if (flag != NULL) {
            *flag = true;
        } else if (unit != EXPIRY_NONE && (options->unit == EXPIRY_NONE || options->unit == unit) && i + 1 < end) {
            options->unit = unit;
            options->time = call->argv[++i];
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    if ((options->unit != EXPIRY_NONE) + options->persist + options->keep_ttl > 1 || options->nx + options->xx > 1 ||
        options->fnx + options->fxx > 1) {
        reply_syntax_error(call);
        return false;
    }
    return true;
}

/* Replies the value of a field, or null. Returns true if the field exists. */
static bool reply_value(struct store_call *call, const struct value_change *hash, struct iovec name,
                        struct wanted *wanted, struct cursor *cursor)
{
    struct hash_field field;
    if (!hash_find(&hash->value, name, wanted, cursor)) {
        reply_null(call);
        return false;
    }
    hash_field_read(&field, cursor->element);
    reply_bulk(call, field.value);
    return true;
}

void cmd_hgetdel(struct store_call *call)
{
    struct value_change hash;
    struct fields fields;
    struct wanted wanted;
    struct cursor cursor;
    if (!fields_change(call, &fields, &hash)) {
        return;
    }
    reply_array(call, fields.n);
    for (unsigned i = 0; i < fields.n; i++) {
        if (reply_value(call, &hash, fields.at[i], &wanted, &cursor)) {
            value_remove(&hash, &cursor);
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&hash, STORE_EVENT_HDEL);
}

void cmd_hgetex(struct store_call *call)
{
    struct value_change hash;
    struct options options = {0};
    struct fields fields;
    struct wanted wanted;
    struct cursor cursor;
    int64_t deadline_ms = 0;
    const unsigned word = fields_arg_index(call, 2);
    if ((word < call->argc && !options_parse(call, word, false, &options)) || !fields_parse(call, word, 1, &fields) ||
        !collection_change(call, call->argv[1], KEYSPACE_HASH, &hash) ||
        (options.unit != EXPIRY_NONE && !deadline_parse(call, options.time, options.unit, &deadline_ms))) {
        return;
    }
    reply_array(call, fields.n);
    for (unsigned i = 0; i < fields.n; i++) {
        if (reply_value(call, &hash, fields.at[i], &wanted, &cursor)) {
            if (options.unit != EXPIRY_NONE) {
                (void)set_deadline(call, &hash, &cursor, deadline_ms);
            } else if (options.persist) {
                (void)persist_field(&hash, fields.at[i]);
            }
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&hash, options.persist ? STORE_EVENT_HPERSIST : STORE_EVENT_HEXPIRE);
}

/* True if the fields meet the conditions in the options. */
static bool fields_allow(const struct options *options, const struct value_change *hash, const struct fields *fields)
{
    struct wanted wanted;
    struct cursor cursor;
    for (unsigned i = 0; (options->fnx || options->fxx) && i < fields->n; i++) {
        if (hash_find(&hash->value, fields->at[2 * i], &wanted, &cursor) != options->fxx) {
            return false;
        }
    }
    return true;
}

static void set_field(const struct store_call *call, struct value_change *hash, const struct iovec *pair,
                      const struct options *options, int64_t deadline_ms)
{
    struct hash_field field = {pair[0], pair[1], KEYSPACE_NO_DEADLINE};
    struct hash_field old;
    struct wanted wanted;
    struct cursor cursor;
    if (options->unit != EXPIRY_NONE && expiry_passed(call->store, deadline_ms)) {
        (void)hash_remove(hash, field.name);
        return;
    }
    if (options->unit != EXPIRY_NONE) {
        field.deadline_ms = (uint64_t)deadline_ms;
    } else if (options->keep_ttl && hash_find(&hash->value, field.name, &wanted, &cursor)) {
        hash_field_read(&old, cursor.element);
        field.deadline_ms = old.deadline_ms;
    }
    (void)hash_set(hash, &field);
}

void cmd_hsetex(struct store_call *call)
{
    struct value_change hash;
    struct options options = {0};
    struct fields fields;
    int64_t deadline_ms = 0;
    const unsigned word = fields_arg_index(call, 2);
    if ((word < call->argc && !options_parse(call, word, true, &options)) || !fields_parse(call, word, 2, &fields) ||
        !collection_change(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return;
    }
    if (hash.value.count > 0 ? options.nx : options.xx) {
        reply_integer(call, 0);
        return;
    }
    if (options.unit != EXPIRY_NONE && !deadline_parse(call, options.time, options.unit, &deadline_ms)) {
        return;
    }
    const bool sets = fields_allow(&options, &hash, &fields);
    for (unsigned i = 0; sets && i < fields.n; i++) {
        set_field(call, &hash, &fields.at[2 * i], &options, deadline_ms);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&hash, STORE_EVENT_HSET);
    reply_integer(call, sets);
}
