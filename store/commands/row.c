/* What follows from a command's row: its arity, its subcommands, its categories and the keys that a call names. */
#include "store/command.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "store/commands/call.h"
#include "store/guards/guard.h"

/* --- Subcommands -------------------------------------------------------------------------------------------------- */

bool store_command_contains(const struct store_command *command, const struct store_command *row)
{
    size_t len = strlen(command->name);
    return strncmp(row->name, command->name, len) == 0 && row->name[len] == '|';
}

/* Returns the row after `row` if it is another subcommand of `command`. */
static const struct store_command *next_subcommand(const struct store_command *command, const struct store_command *row)
{
    const struct store_command *next = row + 1;
    return next->name != NULL && store_command_contains(command, next) ? next : NULL;
}

/* A command with keys is never a container, so most calls need no comparison of names. */
static bool is_container(const struct store_command *command)
{
    return command->keys[0].use == 0 && next_subcommand(command, command) != NULL;
}

const struct store_command *store_subcommand_find(const struct store_command *command, const struct iovec *argv,
                                                  unsigned argc)
{
    size_t prefix = strlen(command->name) + 1;
    const struct store_command *row = argc < 2 ? NULL : next_subcommand(command, command);
    while (row != NULL && !arg_is(argv[1], row->name + prefix)) {
        row = next_subcommand(command, row);
    }
    return row;
}

const struct store_command *store_command_measured(const struct store_command *command, const struct iovec *argv,
                                                   unsigned argc)
{
    const struct store_command *behind = store_command_guarded(command, &argv, &argc);
    const struct store_command *subcommand = behind != NULL ? store_subcommand_find(behind, argv, argc) : NULL;
    return subcommand != NULL ? subcommand : behind != NULL ? behind : command;
}

static void reply_unknown_subcommand(struct store_call *call)
{
    const struct iovec word = call->argv[1];
    char upper[32];
    size_t len = strlen(call->command->name);
    assert(len < sizeof upper);
    for (size_t i = 0; i <= len; i++) {
        upper[i] = (char)toupper((unsigned char)call->command->name[i]);
    }
    int shown = word.iov_len < 128 ? (int)word.iov_len : 128;
    reply_error(call, "ERR unknown subcommand '%.*s'. Try %s HELP.", shown, (const char *)word.iov_base, upper);
}

/* For commands whose arity used to be exact: an extra argument is still an arity error, unless it is a declared option.
 * So it aborts a transaction before any of its commands runs. */
static bool has_only_options(const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    char option[32];
    for (unsigned i = (unsigned)-command->arity; i < argc; i++) {
        if (argv[i].iov_len > sizeof option - sizeof "[]") {
            return false;
        }
        (void)snprintf(option, sizeof option, "[%.*s]", (int)argv[i].iov_len, (const char *)argv[i].iov_base);
        if (strcasestr(command->arguments, option) != NULL) {
            continue;
        }
        option[strlen(option) - 1] = ' '; /* try it as an option that takes a value */
        if (strcasestr(command->arguments, option) == NULL || ++i == argc) {
            return false;
        }
    }
    return true;
}

bool store_command_check(const struct store_command *command, const struct iovec *argv, unsigned argc,
                         struct store_reply *reply)
{
    struct store_call call = {.command = command, .argv = argv, .argc = argc, .reply = reply};
    if (store_command_arity_ok(command, argc) && is_container(command)) {
        command = store_subcommand_find(command, argv, argc);
        if (command == NULL) {
            reply_unknown_subcommand(&call);
            return false;
        }
    }
    if (!store_command_arity_ok(command, argc) ||
        (command->options_level != 0 && !has_only_options(command, argv, argc))) {
        reply_error(&call, "ERR wrong number of arguments for '%s' command", command->name);
        return false;
    }
    return true;
}

/* --- Categories --------------------------------------------------------------------------------------------------- */

const char *const store_category_names[CATEGORIES] = {
    "keyspace", "read",        "write",      "set",         "sortedset", "list",  "hash",  "string",
    "bitmap",   "hyperloglog", "geo",        "stream",      "pubsub",    "admin", "fast",  "slow",
    "blocking", "dangerous",   "connection", "transaction", "scripting", "json",  "bloom", "search"};

uint32_t store_command_categories(const struct store_command *command)
{
    uint32_t categories = command->categories;
    categories |= (command->flags & COMMAND_WRITE) != 0 ? CATEGORY_WRITE : 0u;
    const bool reads = (command->flags & COMMAND_READ) != 0 && (categories & CATEGORY_SCRIPTING) == 0;
    categories |= reads ? CATEGORY_READ : 0u;
    categories |= (command->flags & COMMAND_ADMIN) != 0 ? CATEGORY_ADMIN | CATEGORY_DANGEROUS : 0u;
    return categories | ((command->flags & COMMAND_FAST) != 0 ? CATEGORY_FAST : CATEGORY_SLOW);
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

const char *const store_key_use_names[KEY_USES] = {
    "RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "variable_flags", "not_key"};

/* BITFIELD is a write unless all its operations are GET. */
static unsigned use_of_bitfield(const struct iovec *argv, unsigned argc)
{
    unsigned i = 2;
    while (i < argc && (arg_is(argv[i], "get") || arg_is(argv[i], "overflow"))) {
        i += arg_is(argv[i], "get") ? 3 : 2;
    }
    return i == argc ? KEY_RO | KEY_ACCESS : KEY_RW | KEY_ACCESS | KEY_UPDATE;
}

/* SET reads the key only with some options, as Redis tells clients. */
static unsigned use_of_set(const struct iovec *argv, unsigned argc)
{
    bool reads = false;
    for (unsigned i = 3; i < argc && !reads; i++) {
        reads = arg_is(argv[i], "get") || arg_is(argv[i], "ifeq") || arg_is(argv[i], "ifne") ||
                arg_is(argv[i], "ifdeq") || arg_is(argv[i], "ifdne");
    }
    return reads ? KEY_RW | KEY_ACCESS | KEY_UPDATE : KEY_OW | KEY_UPDATE;
}

bool store_command_ignores_values(const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    return (command->flags & COMMAND_IGNORES_VALUES) != 0 &&
           (command->id != COMMAND_ID_SET || (use_of_set(argv, argc) & KEY_ACCESS) == 0);
}

unsigned store_command_stored_key(const struct iovec *argv, unsigned argc, unsigned first)
{
    unsigned key = 0;
    for (unsigned i = first; i + 1 < argc; i++) {
        if (arg_is(argv[i], "store") || arg_is(argv[i], "storedist")) {
            key = ++i;
        } else if (arg_is(argv[i], "by") || arg_is(argv[i], "get")) {
            i++; /* skip a SORT pattern, which may look like a keyword */
        }
    }
    return key;
}

unsigned store_command_streams(const struct iovec *argv, unsigned argc, unsigned *n)
{
    unsigned at = 1;
    *n = 0;
    while (at + 1 < argc && !arg_is(argv[at], "streams")) {
        const bool has_value = arg_is(argv[at], "count") || arg_is(argv[at], "block");
        at += arg_is(argv[at], "group") ? 3 : has_value ? 2 : 1;
    }
    if (at + 1 >= argc || (argc - at - 1) % 2 != 0) {
        return 0;
    }
    *n = (argc - at - 1) / 2;
    return at + 1;
}

const struct store_command *store_command_as_read(const struct store_command *command, const struct iovec *argv,
                                                  unsigned argc)
{
    if (command->read_only == NULL) {
        return command;
    }
    const bool writes = (command->flags & COMMAND_GUARD) != 0
                            ? !store_guard_reads(argv, argc)
                            : store_command_stored_key(argv, argc, (unsigned)command->keys[1].first) > 0;
    return writes ? command : store_command_find(command->read_only, strlen(command->read_only));
}

/* Returns the index of the argument after the last key. */
static int keys_end(const struct store_key_range *range, const struct iovec *argv, unsigned argc)
{
    int64_t n;
    if (range->last != KEYS_COUNTED) {
        return 1 + (range->last >= 0 ? range->last : (int)argc + range->last);
    }
    if (!arg_integer(argv[range->first - 1], &n) || n < 0 || n > ((int64_t)argc - range->first) / range->step) {
        return range->first; /* the call will be refused */
    }
    return range->first + (int)n * range->step;
}

/* Returns the index of the first key, and sets *end to the index after the last one. */
static int keys_begin(const struct store_key_range *range, const struct iovec *argv, unsigned argc, int *end)
{
    unsigned n;
    if (range->last != KEYS_AFTER_STREAMS) {
        *end = keys_end(range, argv, argc);
        return range->first;
    }
    const int first = (int)store_command_streams(argv, argc, &n);
    *end = first + (int)n;
    return first;
}

bool store_command_keys(const struct store_command *command, const struct iovec *argv, unsigned argc,
                        void (*each)(void *ctx, struct iovec key, unsigned use), void *ctx)
{
    if ((command->flags & COMMAND_GUARD) != 0) {
        guard_keys(argv, argc, each, ctx);
        command = store_command_guarded(command, &argv, &argc);
    }
    if (command != NULL && is_container(command)) {
        command = store_subcommand_find(command, argv, argc);
    }
    if (command == NULL || !store_command_arity_ok(command, argc)) {
        return true; /* the call will be refused, and touches nothing */
    }
    for (unsigned i = 0; i < COMMAND_KEY_RANGES && command->keys[i].use != 0; i++) {
        const struct store_key_range *range = &command->keys[i];
        if (range->last == KEYS_OF_CONDITIONS) {
            conditions_keys(argv, argc, each, ctx);
            continue;
        }
        if (range->last == KEYS_AFTER_STORE) {
            const unsigned key = store_command_stored_key(argv, argc, (unsigned)range->first);
            if (key > 0) {
                each(ctx, argv[key], range->use);
            }
            continue;
        }
        int end;
        const unsigned use = (range->use & KEY_VARIABLE) == 0 ? range->use
                             : command->id == COMMAND_ID_SET  ? use_of_set(argv, argc)
                                                              : use_of_bitfield(argv, argc);
        for (int at = keys_begin(range, argv, argc, &end); at < end; at += range->step) {
            each(ctx, argv[at], use);
        }
    }
    return (command->flags & COMMAND_ALL_KEYS) == 0 &&
           (command->reaches == NULL || !command->reaches(NULL, argv, argc, NULL, NULL));
}
