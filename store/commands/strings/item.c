/* The commands on Memcached's items (store/item.h). */
#include "base/levels.h"
#include "base/text.h"
#include "store/entry/allocate.h"
#include "store/item.h"

#include <stdio.h>

#include "store/commands/growth.h"
#include "store/commands/keys/expiry.h"
#include "store/commands/strings/string.h"
#include "store/keyspace/key.h"
#include "store/keyspace/locks/tokens.h"

/* --- Options ------------------------------------------------------------------------------------------------------ */

/* Times come first, then other numbers, then words without an argument. */
enum option { EXPTIME, VIVIFY, RECACHE, FLAGS, CAS, INITIAL, MAXLEN, NX, XX, PREPEND, OPTIONS };
#define BIT(option) (1u << (option))

struct options {
    unsigned given;      /* BIT(option) is set for each option that was given */
    uint64_t values[NX]; /* a time becomes a deadline. 0 if the option is not given */
};

static bool has(const struct options *options, enum option option)
{
    return (options->given & BIT(option)) != 0;
}

static bool parse_time(const struct store *store, struct iovec arg, uint64_t *deadline_ms)
{
    int64_t s;
    if (!arg_integer(arg, &s) || s > UINT32_MAX) {
        return false;
    }
    *deadline_ms = s == 0                     ? KEYSPACE_NO_DEADLINE
                   : s < 0                    ? 0
                   : s <= ITEM_RELATIVE_S_MAX ? keyspace_deadline_after(store, (uint64_t)s * 1000)
                                              : (uint64_t)s * 1000;
    return true;
}

/* Parses the arguments from `at` on. Returns false after replying an error. */
static bool parse_options(struct store_call *call, unsigned at, unsigned allowed, struct options *options)
{
    static const char *const words[OPTIONS] = {"EXPTIME", "VIVIFY", "RECACHE", "FLAGS", "CAS",
                                               "INITIAL", "MAXLEN", "NX",      "XX",    "PREPEND"};
    bool is_valid = true;
    *options = (struct options){0};
    while (is_valid && at < call->argc) {
        unsigned i = 0;
        while (i < OPTIONS && ((allowed & BIT(i)) == 0 || !arg_is(call->argv[at], words[i]))) {
            i++;
        }
        is_valid = i < OPTIONS && (i >= NX || ++at < call->argc);
        if (is_valid && i < NX) {
            is_valid = i < FLAGS ? parse_time(call->store, call->argv[at], &options->values[i])
                                 : arg_digits(call->argv[at], &options->values[i]);
        }
        options->given |= BIT(i);
        at++;
    }
    if (!is_valid || options->values[FLAGS] > UINT32_MAX || options->values[MAXLEN] > ITEM_VALUE_BYTES_MAX) {
        reply_syntax_error(call);
        return false;
    }
    return true;
}

/* --- Items -------------------------------------------------------------------------------------------------------- */

struct item {
    enum item_result result;
    uint32_t flags;
    uint64_t cas, deadline_ms, size;
};

static struct key *item_only(struct key *key)
{
    return key != NULL && key_type(key) == KEYSPACE_STRING ? key : NULL;
}

static struct item item_of(const struct key *key)
{
    return (struct item){ITEM_OK, key_flags(key), key_revision(key), key_deadline_ms(key), key_value_bytes(key)};
}

static bool has_passed(const struct store *store, uint64_t deadline_ms)
{
    return deadline_ms != KEYSPACE_NO_DEADLINE && expiry_passed(store, (int64_t)deadline_ms);
}

static bool cas_differs(const struct options *options, const struct key *key)
{
    return has(options, CAS) && options->values[CAS] != key_revision(key);
}

/* Replies all fields but the value, which must follow. */
static void reply_head(struct store_call *call, const struct item *item)
{
    const uint64_t now_ms = keyspace_ttl_time_ms(call->store);
    const uint64_t left_ms = item->deadline_ms > now_ms ? item->deadline_ms - now_ms : 0;
    reply_array(call, ITEM_FIELDS);
    reply_integer(call, item->result);
    reply_integer(call, item->flags);
    reply_integer(call, (int64_t)item->cas);
    reply_integer(call, item->deadline_ms == KEYSPACE_NO_DEADLINE ? -1 : (int64_t)((left_ms + 999) / 1000));
    reply_integer(call, (int64_t)item->size);
}

/* Stores `string`, or removes the key if the deadline has passed. Replies all fields but the value. */
static void store_item(struct store_call *call, struct flagged_string string, uint64_t deadline_ms,
                       enum store_event event)
{
    struct store *store = call->store;
    if (has_passed(store, deadline_ms)) {
        keyspace_remove(store, call->argv[1], keyspace_find(store, call->argv[1]));
    } else {
        keyspace_set_flagged(store, call->argv[1], string, deadline_ms, event);
    }
    reply_head(call, &(struct item){ITEM_OK, string.flags, store_revision(store), deadline_ms, string.value.iov_len});
}

/* --- Reading and touching ----------------------------------------------------------------------------------------- */

void cmd_item_get(struct store_call *call)
{
    const struct key *key = item_only(keyspace_find_read(call->store, call->argv[1]));
    if (key == NULL) {
        reply_integer(call, ITEM_NOT_FOUND);
        return;
    }
    const struct item item = item_of(key);
    reply_head(call, &item);
    string_reply(call, key);
}

/* Grants the fill lease until `until_ms`, unless a client holds it. Returns the lease as an empty item. */
static struct item lease(struct store_call *call, uint64_t until_ms)
{
    const uint64_t now_ms = store_time_ms(call->store), latest_ms = now_ms + (uint64_t)FILL_LEASE_MS_MAX;
    struct item item = {.result = ITEM_LEASE_HELD};
    if (!keyspace_filler(call->store, call->argv[1], &item.cas, &item.deadline_ms) || item.deadline_ms <= now_ms) {
        item.result = ITEM_LEASE_WON;
        item.deadline_ms = until_ms > latest_ms ? latest_ms : until_ms > now_ms ? until_ms : now_ms;
        item.cas = keyspace_fill(call->store, call->argv[1], item.deadline_ms);
    }
    return item;
}

/* Sets the item's deadline, and replies the item. If the new deadline has passed, the item is then deleted. */
static void touch(struct store_call *call, struct key *key, const struct options *options, bool replies_value)
{
    struct item item = item_of(key);
    const uint64_t old_deadline_ms = item.deadline_ms;
    item.deadline_ms = has(options, EXPTIME) ? options->values[EXPTIME] : old_deadline_ms;
    const bool is_gone = has_passed(call->store, item.deadline_ms);
    if (!is_gone && item.deadline_ms != old_deadline_ms) {
        keyspace_touch(call->store, key, item.deadline_ms);
        key = keyspace_find(call->store, call->argv[1]);
    }
    if (!is_gone && options->values[RECACHE] != KEYSPACE_NO_DEADLINE && item.deadline_ms < options->values[RECACHE]) {
        item.result = lease(call, item.deadline_ms).result;
    }
    reply_head(call, &item);
    if (replies_value) {
        string_reply(call, key);
    } else {
        reply_text(call, "");
    }
    if (is_gone) {
        keyspace_delete(call->store, key, STORE_EVENT_DEL);
    }
}

void cmd_item_gat(struct store_call *call)
{
    struct options options;
    if (!parse_options(call, 2, BIT(EXPTIME) | BIT(VIVIFY) | BIT(RECACHE), &options)) {
        return;
    }
    struct key *key = item_only(keyspace_find_read(call->store, call->argv[1]));
    if (key != NULL) {
        touch(call, key, &options, true);
    } else if (has(&options, VIVIFY)) {
        const struct item item = lease(call, options.values[VIVIFY]);
        reply_head(call, &item);
        reply_text(call, "");
    } else {
        reply_integer(call, ITEM_NOT_FOUND);
    }
}

void cmd_item_touch(struct store_call *call)
{
    struct options options;
    if (!parse_options(call, 2, BIT(EXPTIME), &options)) {
        return;
    }
    struct key *key = item_only(keyspace_find(call->store, call->argv[1]));
    if (key != NULL) {
        touch(call, key, &options, false);
    } else {
        reply_integer(call, ITEM_NOT_FOUND);
    }
}

/* --- Storing and deleting ----------------------------------------------------------------------------------------- */

static enum item_result check_set(const struct store_call *call, const struct options *options)
{
    uint64_t token, until_ms;
    if ((options->given & (BIT(CAS) | BIT(NX) | BIT(XX))) == 0) {
        return ITEM_OK;
    }
    struct key *key = keyspace_find(call->store, call->argv[1]);
    if (has(options, CAS) && item_only(key) != NULL) {
        return cas_differs(options, key) ? ITEM_EXISTS : ITEM_OK;
    }
    if (has(options, CAS)) {
        const bool fills = key == NULL && keyspace_filler(call->store, call->argv[1], &token, &until_ms);
        return fills && token == options->values[CAS] ? ITEM_OK : ITEM_NOT_FOUND;
    }
    return (has(options, NX) ? key == NULL : item_only(key) != NULL) ? ITEM_OK : ITEM_NOT_STORED;
}

void cmd_item_set(struct store_call *call)
{
    struct options options;
    if (!parse_options(call, 3, BIT(FLAGS) | BIT(EXPTIME) | BIT(CAS) | BIT(NX) | BIT(XX), &options)) {
        return;
    }
    const enum item_result result = check_set(call, &options);
    if (result != ITEM_OK) {
        reply_integer(call, result);
        return;
    }
    store_item(call, (struct flagged_string){call->argv[2], (uint32_t)options.values[FLAGS]},
               has(&options, EXPTIME) ? options.values[EXPTIME] : KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
    reply_text(call, "");
}

static void store_joined(struct store_call *call, struct key *key, bool prepends)
{
    if (!prepends && !key_is_encoded(key) && call->argv[2].iov_len > 0) { /* in place */
        struct item item = item_of(key);
        keyspace_set_range(call->store, key, item.size, call->argv[2], STORE_EVENT_APPEND);
        item.cas = store_revision(call->store);
        item.size += call->argv[2].iov_len;
        reply_head(call, &item);
        return;
    }
    if (!keyspace_admits(call->store, 0, 2 * (key_value_bytes(key) + call->argv[2].iov_len))) {
        reply_null(call);
        return;
    }
    const struct plain old = plain_open(call->store, key);
    const struct iovec first = prepends ? call->argv[2] : old.bytes, second = prepends ? old.bytes : call->argv[2];
    const size_t len = first.iov_len + second.iov_len;
    char *joined = must_malloc(len + 1);
    memcpy(joined, first.iov_base, first.iov_len);
    memcpy(joined + first.iov_len, second.iov_base, second.iov_len);
    plain_close(&old);
    store_item(call, (struct flagged_string){{joined, len}, key_flags(key)}, key_deadline_ms(key), STORE_EVENT_SET);
    free(joined);
}

void cmd_item_append(struct store_call *call)
{
    struct options options;
    if (!parse_options(call, 3, BIT(MAXLEN) | BIT(PREPEND) | BIT(CAS) | BIT(VIVIFY) | BIT(FLAGS), &options)) {
        return;
    }
    struct key *found = keyspace_find(call->store, call->argv[1]), *key = item_only(found);
    const uint64_t bytes_max = has(&options, MAXLEN) ? options.values[MAXLEN] : ITEM_VALUE_BYTES_MAX;
    if (key != NULL && cas_differs(&options, key)) {
        reply_integer(call, ITEM_EXISTS);
    } else if (key != NULL &&
               key_value_bytes(key) + (key_is_flagged(key) ? KEY_FLAGS_BYTES : 0) + call->argv[2].iov_len <=
                   bytes_max) {
        store_joined(call, key, has(&options, PREPEND));
        reply_text(call, "");
    } else if (found == NULL && has(&options, VIVIFY)) {
        store_item(call, (struct flagged_string){call->argv[2], (uint32_t)options.values[FLAGS]},
                   options.values[VIVIFY], STORE_EVENT_SET);
        reply_text(call, "");
    } else {
        reply_integer(call, ITEM_NOT_STORED);
    }
}

/* The command may hold two more copies of the item while it runs. */
uint64_t growth_item_append(struct store_growth *growth, const struct iovec *argv, unsigned argc)
{
    uint64_t bytes_max = ITEM_VALUE_BYTES_MAX;
    for (unsigned i = 4; i < argc; i++) {
        (void)(arg_is(argv[i - 1], "MAXLEN") && arg_digits(argv[i], &bytes_max));
    }
    growth->is_unbounded = growth->is_unbounded || bytes_max > STORE_GROWTH_WORKING_BYTES / 2;
    return growth_append(growth, argv, argc) + KEYSPACE_DEADLINE_BYTES + KEY_FLAGS_BYTES;
}

static bool is_oom(struct iovec error)
{
    return arg_begins_with(error, arg_of("OOM "));
}

bool item_removal_init(struct item_removal *removal, const struct store_request *refused, const char *error,
                       unsigned feature_level)
{
    static const char *const conditions[] = {"CAS", "NX", "XX"};
    bool removes = feature_level >= LEVEL_ITEM_REMOVAL && refused->command != NULL &&
                   strcmp(refused->command->name, "memcached.set") == 0 && is_oom(arg_of(error));
    for (unsigned i = 3; removes && i < refused->argc; i++) {
        removes = !arg_is_one_of(refused->argv[i], conditions, sizeof conditions / sizeof *conditions);
    }
    if (removes) {
        const struct iovec name = arg_of("memcached.delete");
        *removal = (struct item_removal){*refused, {name, refused->argv[1], arg_of("REFUSED"), arg_of(error)}};
        removal->request.command = store_command_find(name.iov_base, name.iov_len);
        removal->request.argv = removal->argv;
        removal->request.argc = sizeof removal->argv / sizeof *removal->argv;
    }
    return removes;
}

void cmd_item_delete(struct store_call *call)
{
    const bool is_removal = call->argc == 4 && arg_is(call->argv[2], "REFUSED") && is_oom(call->argv[3]) &&
                            call->level >= LEVEL_ITEM_REMOVAL;
    struct options options = {0};
    if (!is_removal && !parse_options(call, 2, BIT(CAS), &options)) {
        return;
    }
    struct key *found = keyspace_find(call->store, call->argv[1]), *key = item_only(found);
    if (key != NULL && cas_differs(&options, key)) {
        reply_integer(call, ITEM_EXISTS);
        return;
    }
    if (key == found) {
        keyspace_remove(call->store, call->argv[1], key); /* if the key is absent, this ends a pending fill */
    }
    if (is_removal) {
        reply_error(call, "%.*s", (int)call->argv[3].iov_len, (const char *)call->argv[3].iov_base);
    } else {
        reply_integer(call, key != NULL ? ITEM_OK : ITEM_NOT_FOUND);
    }
}

/* --- Counters ----------------------------------------------------------------------------------------------------- */

/* As in Memcached, white space and a plus sign may precede the digits. They end at white space, or at a NUL. */
static bool parse_counter(struct store *store, const struct key *key, uint64_t *counter)
{
    const struct plain plain = plain_open(store, key);
    char *at = plain.bytes.iov_base, *const end = at + plain.bytes.iov_len;
    while (at < end && char_is_space(*at)) {
        at++;
    }
    at += at < end && *at == '+';
    char *const digits = at;
    while (at < end && !char_is_space(*at) && *at != '\0') {
        at++;
    }
    const bool is_number = arg_digits((struct iovec){digits, (size_t)(at - digits)}, counter);
    plain_close(&plain);
    return is_number;
}

static enum item_result read_counter(struct store *store, struct key *key, const struct options *options,
                                     uint64_t *counter)
{
    if (item_only(key) == NULL) {
        return !has(options, VIVIFY) ? ITEM_NOT_FOUND : key != NULL ? ITEM_NOT_STORED : ITEM_OK;
    }
    if (key_value_bytes(key) > 0 && cas_differs(options, key)) { /* Memcached calls an empty value non-numeric first */
        return ITEM_EXISTS;
    }
    return parse_counter(store, key, counter) ? ITEM_OK : ITEM_NOT_NUMERIC;
}

static void count(struct store_call *call, bool increments)
{
    struct options options;
    uint64_t delta, counter = 0;
    char text[sizeof "18446744073709551615"];
    if (!arg_digits(call->argv[2], &delta)) {
        reply_not_integer(call);
        return;
    }
    if (!parse_options(call, 3, BIT(CAS) | BIT(EXPTIME) | BIT(VIVIFY) | BIT(INITIAL), &options)) {
        return;
    }
    struct key *found = keyspace_find(call->store, call->argv[1]);
    const struct key *key = item_only(found);
    const enum item_result result = read_counter(call->store, found, &options, &counter);
    if (result != ITEM_OK) {
        reply_integer(call, result);
        return;
    }
    counter = key == NULL       ? options.values[INITIAL]
              : increments      ? counter + delta
              : counter > delta ? counter - delta
                                : 0;
    const uint64_t deadline_ms = has(&options, EXPTIME) ? options.values[EXPTIME]
                                 : key != NULL          ? key_deadline_ms(key)
                                                        : options.values[VIVIFY];
    const struct iovec value = {text, (size_t)snprintf(text, sizeof text, "%llu", (unsigned long long)counter)};
    store_item(call, (struct flagged_string){value, key != NULL ? key_flags(key) : 0}, deadline_ms, STORE_EVENT_INCRBY);
    reply_bulk(call, value);
}

void cmd_item_incr(struct store_call *call)
{
    count(call, true);
}

void cmd_item_decr(struct store_call *call)
{
    count(call, false);
}
