/* SET and its relatives: one value, written under conditions, with a deadline. */
#include "base/levels.h"
#include "store/commands/keys/expiry.h"
#include "store/commands/strings/compare.h"

/* What the options of SET and GETEX ask for. */
struct options {
    bool nx, xx, get, keep_ttl, persist;
    struct comparison comparison; /* IFEQ and its relatives */
    int64_t token;                /* the argument of IFFILL; 0: not given */
    enum expiry_unit unit;
    struct iovec time; /* valid unless `unit` is EXPIRY_NONE */
};

static bool parse_time_option(const struct store_call *call, unsigned *at, struct options *options)
{
    static const struct {
        const char *word;
        enum expiry_unit unit;
    } words[] = {{"EX", EXPIRY_EX}, {"PX", EXPIRY_PX}, {"EXAT", EXPIRY_EXAT}, {"PXAT", EXPIRY_PXAT}};

    if (options->keep_ttl || options->persist || *at + 1 >= call->argc) {
        return false;
    }
    for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (!arg_is(call->argv[*at], words[i].word)) {
            continue;
        }
        /* The same unit twice is fine, the last one counts; two units are not. */
        if (options->unit != EXPIRY_NONE && options->unit != words[i].unit) {
            return false;
        }
        options->unit = words[i].unit;
        options->time = call->argv[++*at];
        return true;
    }
    return false;
}

/* IFEQ needs feature level 2; the newer IFNE, IFDEQ and IFDNE need LEVEL_CONDITIONS. */
static bool may_compare(const struct store_call *call, struct iovec word)
{
    return call->level >= (arg_is(word, "IFEQ") ? 2u : LEVEL_CONDITIONS);
}

static bool parse_set_option(const struct store_call *call, unsigned *at, struct options *options)
{
    const struct iovec word = call->argv[*at];
    const bool condition = options->nx || options->xx || options->comparison.wanted || options->token != 0;
    if (arg_is(word, "NX") && (!condition || options->nx)) {
        options->nx = true;
    } else if (arg_is(word, "XX") && (!condition || options->xx)) {
        options->xx = true;
    } else if (!condition && *at + 1 < call->argc && may_compare(call, word) &&
               comparison_parse(word, &options->comparison)) {
        options->comparison.with = call->argv[++*at];
    } else if (!condition && *at + 1 < call->argc && call->level >= LEVEL_CONDITIONS && arg_is(word, "IFFILL")) {
        return arg_integer(call->argv[++*at], &options->token) && options->token > 0;
    } else if (arg_is(word, "GET")) {
        options->get = true;
    } else if (arg_is(word, "KEEPTTL") && options->unit == EXPIRY_NONE) {
        options->keep_ttl = true;
    } else {
        return parse_time_option(call, at, options);
    }
    return true;
}

static bool parse_getex_option(const struct store_call *call, unsigned *at, struct options *options)
{
    if (arg_is(call->argv[*at], "PERSIST") && options->unit == EXPIRY_NONE) {
        options->persist = true;
        return true;
    }
    return parse_time_option(call, at, options);
}

/* Writes a value with a deadline. If the deadline has already passed, the key is removed instead. */
static void write_value(struct store *store, struct iovec name, struct iovec value, int64_t deadline_ms)
{
    if (!expiry_passed(store, deadline_ms)) {
        keyspace_set_string(store, name, value, (uint64_t)deadline_ms, STORE_EVENT_SET);
        return;
    }
    keyspace_remove(store, name, keyspace_find(store, name));
}

/* Parses the options and the deadline. Returns false after replying an error. */
static bool parse_set(struct store_call *call, struct options *options, int64_t *deadline_ms)
{
    for (unsigned i = 3; i < call->argc; i++) {
        if (!parse_set_option(call, &i, options)) {
            reply_syntax_error(call);
            return false;
        }
    }
    return options->unit == EXPIRY_NONE || expiry_parse(call, options->time, options->unit, deadline_ms);
}

/* Sets `*holds` to whether the key `old` meets the conditions of SET. Returns false after replying an error. */
static bool evaluate_condition(struct store_call *call, const struct options *options, const struct key *old,
                               bool *holds)
{
    if (options->comparison.wanted) {
        return comparison_evaluate(call, &options->comparison, old, holds);
    }
    if (options->token != 0) {
        uint64_t token = 0, until_ms;
        *holds = keyspace_filler(call->store, call->argv[1], &token, &until_ms) && token == (uint64_t)options->token;
        return true;
    }
    *holds = !(options->nx && old != NULL) && !(options->xx && old == NULL);
    return true;
}

void cmd_set(struct store_call *call)
{
    struct options options = {.unit = EXPIRY_NONE};
    int64_t deadline_ms = 0;
    if (!parse_set(call, &options, &deadline_ms)) {
        return;
    }
    struct iovec name = call->argv[1], value = call->argv[2];
    const struct key *old = NULL;
    if (options.get || options.comparison.wanted) {
        bool found_other;
        old = string_find_read(call, name, &found_other);
        if (found_other) {
            return;
        }
    } else if (options.nx || options.xx || options.keep_ttl) {
        old = keyspace_find(call->store, name);
    }
    bool holds;
    if (!evaluate_condition(call, &options, old, &holds)) {
        return;
    }
    if (options.get) {
        string_reply(call, old);
    } else if (holds) {
        reply_ok(call);
    } else {
        reply_null(call);
    }
    if (!holds) {
        return;
    }
    if (options.unit != EXPIRY_NONE) {
        write_value(call->store, name, value, deadline_ms);
        return;
    }
    uint64_t kept = options.keep_ttl && old != NULL ? key_deadline_ms(old) : KEYSPACE_NO_DEADLINE;
    keyspace_set_string(call->store, name, value, kept, STORE_EVENT_SET);
}

/* --- Many keys ---------------------------------------------------------------------------------------------------- */

/* Parses the options after the `n` pairs, and the deadline. Returns false after replying an error. */
static bool parse_msetex(struct store_call *call, unsigned n, struct options *options, int64_t *deadline_ms)
{
    for (unsigned i = 2 + 2 * n; i < call->argc; i++) {
        const bool is_other = arg_is(call->argv[i], "GET") || comparison_parse(call->argv[i], &options->comparison) ||
                              arg_is(call->argv[i], "IFFILL");
        if (is_other || !parse_set_option(call, &i, options)) {
            reply_syntax_error(call);
            return false;
        }
    }
    return options->unit == EXPIRY_NONE || expiry_parse(call, options->time, options->unit, deadline_ms);
}

/* With NX none of the keys may exist, with XX all must. */
static bool condition_met_by_all(struct store_call *call, unsigned n, const struct options *options)
{
    bool holds = true;
    for (unsigned i = 0; (options->nx || options->xx) && i < n && holds; i++) {
        holds = (keyspace_find(call->store, call->argv[2 + 2 * i]) != NULL) == options->xx;
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    return holds;
}

void cmd_msetex(struct store_call *call)
{
    struct options options = {.unit = EXPIRY_NONE};
    int64_t n, deadline_ms = 0;
    if (!arg_integer(call->argv[1], &n) || n <= 0 || n > INT32_MAX) {
        reply_error(call, "ERR invalid numkeys value");
        return;
    }
    if (n > (call->argc - 2) / 2) {
        reply_error(call, "ERR wrong number of key-value pairs");
        return;
    }
    if (!parse_msetex(call, (unsigned)n, &options, &deadline_ms)) {
        return;
    }
    const bool sets = condition_met_by_all(call, (unsigned)n, &options);
    for (unsigned i = 2; sets && i < 2 + 2 * (unsigned)n; i += 2) {
        const struct iovec name = call->argv[i], value = call->argv[i + 1];
        if (options.unit != EXPIRY_NONE) {
            write_value(call->store, name, value, deadline_ms);
        } else {
            const struct key *old = options.keep_ttl ? keyspace_find(call->store, name) : NULL;
            const uint64_t kept = old != NULL ? key_deadline_ms(old) : KEYSPACE_NO_DEADLINE;
            keyspace_set_string(call->store, name, value, kept, STORE_EVENT_SET);
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    reply_integer(call, sets);
}

/* --- Relatives ---------------------------------------------------------------------------------------------------- */

void cmd_setnx(struct store_call *call)
{
    const bool absent = keyspace_find(call->store, call->argv[1]) == NULL;
    if (absent) {
        keyspace_set_string(call->store, call->argv[1], call->argv[2], KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
    }
    reply_integer(call, absent);
}

static void set_with_time(struct store_call *call, enum expiry_unit unit)
{
    int64_t deadline_ms = 0;
    if (expiry_parse(call, call->argv[2], unit, &deadline_ms)) {
        write_value(call->store, call->argv[1], call->argv[3], deadline_ms);
        reply_ok(call);
    }
}

void cmd_setex(struct store_call *call)
{
    set_with_time(call, EXPIRY_EX);
}

void cmd_psetex(struct store_call *call)
{
    set_with_time(call, EXPIRY_PX);
}

void cmd_getset(struct store_call *call)
{
    bool found_other;
    const struct key *old = string_find_read(call, call->argv[1], &found_other);
    if (!found_other) {
        string_reply(call, old);
        keyspace_set_string(call->store, call->argv[1], call->argv[2], KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
    }
}

void cmd_getdel(struct store_call *call)
{
    bool found_other;
    struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    string_reply(call, key);
    keyspace_remove(call->store, call->argv[1], key);
}

void cmd_getex(struct store_call *call)
{
    struct options options = {.unit = EXPIRY_NONE};
    for (unsigned i = 2; i < call->argc; i++) {
        if (!parse_getex_option(call, &i, &options)) {
            reply_syntax_error(call);
            return;
        }
    }
    bool found_other;
    struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    int64_t deadline_ms = 0;
    if (key != NULL && options.unit != EXPIRY_NONE && !expiry_parse(call, options.time, options.unit, &deadline_ms)) {
        return;
    }
    string_reply(call, key);
    if (key == NULL) {
        return;
    }
    if (options.unit != EXPIRY_NONE) {
        expiry_set(call->store, key, deadline_ms);
    } else if (options.persist && key_deadline_ms(key) != KEYSPACE_NO_DEADLINE) {
        keyspace_set_deadline(call->store, key, KEYSPACE_NO_DEADLINE);
    }
}

void cmd_delifeq(struct store_call *call)
{
    bool found_other;
    struct key *key = string_find(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    const bool equal = key != NULL && plain_equals(key, call->argv[2]);
    if (equal) {
        keyspace_delete(call->store, key, STORE_EVENT_DEL);
    }
    reply_integer(call, equal);
}
