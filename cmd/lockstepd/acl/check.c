#include "cmd/lockstepd/acl/check.h"

#include <string.h>

#include "cmd/lockstepd/feed/name.h"
#include "store/arg.h"
#include "store/idmp.h"

/* --- What a call names -------------------------------------------------------------------------------------------- */

/* The commands whose channels are checked, and where those are in the arguments. Unsubscribing is always allowed. */
static const struct {
    const char *name;
    bool all; /* all arguments are channels, not only the first */
    bool is_pattern;
} channel_commands[] = {
    {"publish", false, false},   {"spublish", false, false}, {"subscribe", true, false},
    {"ssubscribe", true, false}, {"psubscribe", true, true},
};
#define CHANNEL_COMMANDS (sizeof channel_commands / sizeof channel_commands[0])

/* True if a container's subcommand that has no row is allowed. HELP is allowed if any other subcommand is. An unknown
 * subcommand is always allowed, since it only gets an error. */
static bool is_harmless(const struct acl_selector *part, const struct command_table *table,
                        const struct command_entry *row, const struct iovec *argv, unsigned argc)
{
    const struct command_entry *sub = command_next_sub(row, row);
    bool allowed = sub != NULL && argc > 1 && !arg_is(argv[1], "help");

    for (; sub != NULL && argc > 1 && !allowed; sub = command_next_sub(row, sub)) {
        allowed = acl_selector_has_command(part, table, sub, argv, argc);
    }
    return allowed;
}

static unsigned access_of(unsigned use)
{
    const unsigned writes = KEY_INSERT | KEY_DELETE | KEY_UPDATE;

    return ((use & KEY_ACCESS) != 0 ? ACL_READ : 0u) | ((use & writes) != 0 ? ACL_WRITE : 0u);
}

/* --- One selector ------------------------------------------------------------------------------------------------- */

struct key_check {
    const struct acl_selector *part;
    bool follows; /* the key may be a change feed, which shows all keys under its prefix */
    struct iovec refused;
    unsigned n, refused_at; /* the number of keys so far, and the position of the refused one, or 0 */
};

static void check_key(void *ctx, struct iovec key, unsigned use)
{
    struct key_check *check = ctx;

    check->n++;
    const bool allowed = check->follows && feed_name_is(key)
                             ? acl_selector_has_prefix(check->part, feed_name_prefix(key), ACL_READ)
                             : acl_selector_has_key(check->part, key, access_of(use));
    if (check->refused_at == 0 && (use & KEY_NOT_KEY) == 0 && !allowed) {
        check->refused = key;
        check->refused_at = check->n;
    }
}

/* Checks the producer of IDMP as if it were a key, since IDMP returns the reply of an earlier command to any client
 * that names the same producer and id. */
static void check_producer(const struct store_command *row, const struct iovec *argv, unsigned argc,
                           struct key_check *keys)
{
    struct iovec producer;

    if ((row->flags & COMMAND_GUARD) != 0 && store_guard_producer(argv, argc, &producer)) {
        check_key(keys, producer, KEY_ACCESS | KEY_UPDATE);
    }
}

/* Returns the position of the first channel that is refused, or 0 if none is. */
static unsigned check_channels(const struct acl_selector *part, const char *name, const struct iovec *argv,
                               unsigned argc)
{
    unsigned i = 0;

    while (i < CHANNEL_COMMANDS && strcmp(channel_commands[i].name, name) != 0) {
        i++;
    }
    const unsigned end = i == CHANNEL_COMMANDS ? 0 : channel_commands[i].all ? argc : 2;
    for (unsigned at = 1; at < end; at++) {
        if (!acl_selector_has_channel(part, argv[at], channel_commands[i].is_pattern)) {
            return at;
        }
    }
    return 0;
}

/* Whether a command is sent alone or inside another. Only an XREAD that is sent alone can read a change feed: elsewhere
 * the name of a feed is that of a key. */
enum context { ALONE, INSIDE };

/* Check a command against one selector. `*place` gets the position of the key or channel that was refused. */
static struct acl_decision check_part(const struct acl_selector *part, const struct command_table *table,
                                      const struct command_entry *entry, const struct store_queued *call,
                                      enum context context, unsigned *place)
{
    const struct iovec *argv = call->argv;
    const unsigned argc = call->argc;
    const struct command_entry *row = command_leaf(entry, argv, argc)->permission;
    const bool is_free = (row->row->flags & COMMAND_NO_AUTH) != 0;
    struct key_check keys = {.part = part,
                             .follows = context == ALONE && store_command_has(entry->row, TRAIT_RELATIVE_IDS)};

    *place = 0;
    if (part->databases.denied != 0) {
        const struct iovec refused = acl_databases_check(&part->databases, row, call);
        if (refused.iov_base != NULL) {
            return (struct acl_decision){ACL_NO_DATABASE, refused};
        }
    }
    if (!is_free && !acl_selector_has_command(part, table, row, argv, argc) &&
        !is_harmless(part, table, row, argv, argc)) {
        return (struct acl_decision){ACL_NO_COMMAND, {(void *)(uintptr_t)row->name, row->name_len}};
    }
    if (!part->all_keys) {
        (void)store_command_keys(entry->row, argv, argc, check_key, &keys);
        check_producer(entry->row, argv, argc, &keys);
    }
    if (keys.refused_at > 0) {
        *place = keys.refused_at;
        return (struct acl_decision){ACL_NO_KEY, keys.refused};
    }
    *place = part->all_channels ? 0 : check_channels(part, entry->name, argv, argc);
    if (*place > 0) {
        return (struct acl_decision){ACL_NO_CHANNEL, argv[*place]};
    }
    return (struct acl_decision){.verdict = ACL_ALLOWED};
}

/* --- All selectors ------------------------------------------------------------------------------------------------ */

static struct acl_decision check_parts(const struct acl_user *user, const struct command_table *table,
                                       const struct command_entry *entry, const struct store_queued *call,
                                       enum context context)
{
    struct acl_decision worst = {.verdict = ACL_ALLOWED};
    unsigned worst_place = 0, place;

    for (unsigned i = 0; i < user->n_parts; i++) {
        const struct acl_decision one = check_part(user->parts[i], table, entry, call, context, &place);
        if (one.verdict == ACL_ALLOWED) {
            return one;
        }
        if (one.verdict > worst.verdict || (one.verdict == worst.verdict && place > worst_place)) {
            worst = one;
            worst_place = place;
        }
    }
    return worst;
}

/* Returns the command that IDMP or CHECK wraps, or NULL if there is none. Moves `call` to that command. */
static const struct command_entry *behind_guard(const struct command_table *table, const struct command_entry *entry,
                                                struct store_queued *call)
{
    const bool is_guard = (entry->row->flags & COMMAND_GUARD) != 0;
    const struct store_command *behind = is_guard ? store_command_guarded(entry->row, &call->argv, &call->argc) : NULL;

    return behind != NULL ? command_table_find(table, call->argv[0].iov_base, call->argv[0].iov_len) : NULL;
}

static struct acl_decision check(const struct acl_user *user, const struct command_table *table,
                                 const struct command_entry *entry, const struct store_queued *call,
                                 enum context context)
{
    struct acl_decision decision = {.verdict = ACL_ALLOWED};
    struct store_queued wrapped = *call;

    if (!user->allows_all) {
        decision = check_parts(user, table, entry, call, context);
        entry = behind_guard(table, entry, &wrapped);
    }
    if (!user->allows_all && entry != NULL && decision.verdict == ACL_ALLOWED) {
        decision = check_parts(user, table, entry, &wrapped, INSIDE);
    }
    return decision;
}

uint32_t acl_check_feed(const struct acl_user *user, const struct command_table *table, const struct store_queued *call)
{
    const struct command_entry *entry = command_table_find(table, call->argv[0].iov_base, call->argv[0].iov_len);
    uint32_t hidden = 0;

    for (unsigned database = 0; database < STORE_DATABASES && user->has_database_rules; database++) {
        const struct store_queued there = {call->argv, call->argc, database};
        hidden |= check(user, table, entry, &there, ALONE).verdict != ACL_ALLOWED ? UINT32_C(1) << database : 0;
    }
    return hidden;
}

static bool reads_feed(const struct command_entry *entry, const struct store_queued *call)
{
    unsigned n = 0;
    const unsigned at =
        store_command_has(entry->row, TRAIT_RELATIVE_IDS) ? store_command_streams(call->argv, call->argc, &n) : 0;

    return at != 0 && n == 1 && feed_name_is(call->argv[at]);
}

struct acl_decision acl_check(const struct acl_user *user, const struct command_table *table,
                              const struct command_entry *entry, const struct store_queued *call)
{
    /* A feed belongs to no database, so the selected one does not matter. */
    if (user->has_database_rules && reads_feed(entry, call) && acl_check_feed(user, table, call) != ACL_ALL_DATABASES) {
        return (struct acl_decision){.verdict = ACL_ALLOWED};
    }
    return check(user, table, entry, call, ALONE);
}

struct acl_decision acl_check_called(const struct acl_user *user, const struct command_table *table,
                                     const struct command_entry *entry, const struct store_queued *call)
{
    return check(user, table, entry, call, INSIDE);
}

/* --- Others ------------------------------------------------------------------------------------------------------- */

static const char *find_pattern(const struct iovec *argv, unsigned argc)
{
    for (unsigned i = 2; i + 1 < argc; i++) {
        if (arg_is(argv[i], "get")) {
            return "ERR GET option of SORT denied due to insufficient ACL permissions.";
        }
        if (arg_is(argv[i], "by") && memchr(argv[i + 1].iov_base, '*', argv[i + 1].iov_len) != NULL) {
            return "ERR BY option of SORT denied due to insufficient ACL permissions.";
        }
        i += arg_is(argv[i], "limit") ? 2 : arg_is(argv[i], "by") || arg_is(argv[i], "store") ? 1 : 0;
    }
    return NULL;
}

bool acl_check_prefix(const struct acl_user *user, const struct command_table *table, const struct store_queued *call,
                      struct iovec prefix)
{
    const struct iovec *argv = call->argv;
    const unsigned argc = call->argc;
    const struct command_entry *entry = command_table_find(table, argv[0].iov_base, argv[0].iov_len);
    const bool deletes = arg_is(argv[0], "ft.dropindex") && argc > 2 && arg_is(argv[2], "dd");
    bool allowed = user->allows_all;

    for (unsigned i = 0; i < user->n_parts && !allowed; i++) {
        allowed = acl_databases_check(&user->parts[i]->databases, entry, call).iov_base == NULL &&
                  acl_selector_has_command(user->parts[i], table, entry, argv, argc) &&
                  acl_selector_has_prefix(user->parts[i], prefix, ACL_READ | (deletes ? ACL_WRITE : 0u));
    }
    return allowed;
}

const char *acl_check_patterns(const struct acl_user *user, const struct command_table *table,
                               const struct command_entry *entry, const struct store_queued *call)
{
    struct store_queued inner = *call;
    const struct command_entry *behind = user->allows_all ? NULL : behind_guard(table, entry, &inner);
    unsigned place;

    entry = behind != NULL ? behind : entry;
    if ((entry->row->categories & CATEGORY_SEARCH) != 0 && !acl_check_prefix(user, table, &inner, arg_of(""))) {
        return "ERR search in a transaction needs permissions for all keys: send the command on its own";
    }
    if (user->allows_all || entry->row->reaches == NULL) {
        return NULL;
    }
    for (unsigned i = 0; i < user->n_parts; i++) {
        const struct acl_selector *part = user->parts[i];
        if (acl_selector_reads_any_key(part) &&
            check_part(part, table, entry, &inner, INSIDE, &place).verdict == ACL_ALLOWED) {
            return NULL;
        }
    }
    return find_pattern(inner.argv, inner.argc);
}

bool acl_check_channel(const struct acl_user *user, struct iovec channel, bool is_pattern)
{
    bool allowed = false;

    for (unsigned i = 0; i < user->n_parts && !allowed; i++) {
        allowed = acl_selector_has_channel(user->parts[i], channel, is_pattern);
    }
    return allowed;
}

bool acl_check_message(const struct acl_user *user, struct iovec channel)
{
    const uint32_t database = user->has_database_rules ? acl_databases_of_channel(channel) : 0;
    bool allowed = database == 0;

    for (unsigned i = 0; i < user->n_parts && !allowed; i++) {
        const struct acl_selector *part = user->parts[i];
        allowed = (part->databases.denied & database) == 0 && acl_selector_has_channel(part, channel, false);
    }
    return allowed;
}
