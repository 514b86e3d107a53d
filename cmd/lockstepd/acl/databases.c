#include "cmd/lockstepd/acl/databases.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstepd/acl/selector.h"
#include "store/arg.h"
#include "store/command_databases.h"

static_assert(STORE_DATABASES < 32, "a mask has a bit for each database");

#define LIST_PREFIX "db="
#define LIST_PREFIX_LEN (sizeof LIST_PREFIX - 1)
#define LIST_MAX 1024u /* the most numbers in one rule; more would not fit into a user's stored text */

static uint32_t bit_of(int64_t database)
{
    return database >= 0 && database < STORE_DATABASES ? UINT32_C(1) << database : 0;
}

/* --- Rules -------------------------------------------------------------------------------------------------------- */

void acl_databases_fini(struct acl_databases *databases)
{
    free(databases->rule);
    *databases = (struct acl_databases){.denied = 0};
}

bool acl_databases_is_rule(const char *rule)
{
    return strcasecmp(rule, "alldbs") == 0 || strcasecmp(rule, "resetdbs") == 0 ||
           strncasecmp(rule, LIST_PREFIX, LIST_PREFIX_LEN) == 0;
}

/* Parses numbers that are separated by commas. Returns NULL, or the text of an error. */
static const char *parse_list(const char *text, int32_t numbers[LIST_MAX], unsigned *n)
{
    for (char *end;; text = end + 1) {
        const long long number = strtoll(text, &end, 10);
        if (end == text || (*end != ',' && *end != '\0')) {
            return acl_syntax_error;
        }
        if (number < 0 || number > INT32_MAX) {
            return "The provided database ID is out of range";
        }
        if (*n == LIST_MAX) {
            return "Too many database IDs";
        }
        numbers[(*n)++] = (int32_t)number;
        if (*end == '\0') {
            return NULL;
        }
    }
}

static int compare_cb(const void *a, const void *b)
{
    return *(const int32_t *)a - *(const int32_t *)b; /* neither is negative */
}

/* Returns the rule for these sorted numbers, or NULL if out of memory. The caller frees it with free(). */
static char *format_list(const int32_t *numbers, unsigned n)
{
    const size_t size = sizeof "resetdbs" + n * sizeof ",2147483647";
    char *rule = malloc(size);
    size_t len = rule != NULL ? (size_t)snprintf(rule, size, "%s", n > 0 ? LIST_PREFIX : "resetdbs") : 0;

    for (unsigned i = 0; rule != NULL && i < n; i++) {
        if (i == 0 || numbers[i] != numbers[i - 1]) {
            len += (size_t)snprintf(rule + len, size - len, "%s%d", i > 0 ? "," : "", (int)numbers[i]);
        }
    }
    return rule;
}

const char *acl_databases_apply(struct acl_databases *databases, const char *rule)
{
    int32_t numbers[LIST_MAX];
    unsigned n = 0;

    if (strcasecmp(rule, "alldbs") == 0) {
        acl_databases_fini(databases);
        return NULL;
    }
    const char *error = strcasecmp(rule, "resetdbs") == 0 ? NULL : parse_list(rule + LIST_PREFIX_LEN, numbers, &n);
    if (error != NULL) {
        return error;
    }
    qsort(numbers, n, sizeof numbers[0], compare_cb);
    struct acl_databases new = {.denied = ACL_ALL_DATABASES, .rule = format_list(numbers, n)};
    if (new.rule == NULL) {
        return acl_no_memory;
    }
    for (unsigned i = 0; i < n; i++) {
        new.denied &= ~bit_of(numbers[i]);
    }
    acl_databases_fini(databases);
    *databases = new;
    return NULL;
}

/* --- The databases that a command uses ---------------------------------------------------------------------------- */

static bool is_named(const struct command_entry *leaf, const char *const *names, size_t n)
{
    return arg_is_one_of((struct iovec){(void *)(uintptr_t)leaf->name, leaf->name_len}, names, n);
}

/* True for tracking with BCAST or SINCE, which reports changed keys of any database, even unread ones. */
static bool tracks_unread_keys(const struct store_queued *call)
{
    bool found = false;

    for (unsigned i = 3; i < call->argc && !found; i += arg_is(call->argv[i], "prefix") ? 2 : 1) {
        found = arg_is(call->argv[i], "bcast") || arg_is(call->argv[i], "since");
    }
    return found;
}

/* True if the command shows or changes the keys of every database. That includes the administrative subcommands of
 * LOCKSTEP: they read snapshots and the log, move keys, and add nodes, which receive the whole dataset. */
static bool uses_all(const struct command_entry *leaf, const struct store_queued *call)
{
    static const char *const writers[] = {"flushall", "cancelfills"};
    static const char *const observers[] = {"monitor", "sync", "slowlog|get", "commandlog|get", "hotkeys|get"};
    const struct store_command *row = leaf->row;

    if ((row->flags & COMMAND_ADMIN) != 0) {
        return arg_is(call->argv[0], "lockstep") || is_named(leaf, observers, sizeof observers / sizeof observers[0]);
    }
    if ((row->flags & COMMAND_ALL_KEYS) != 0) {
        return is_named(leaf, writers, sizeof writers / sizeof writers[0]);
    }
    return store_command_has(row, TRAIT_SETS_STATE) && strcmp(row->name, "client|tracking") == 0 &&
           tracks_unread_keys(call);
}

static bool uses_selected(const struct command_entry *leaf, const struct store_queued *call)
{
    static const char *const scanners[] = {"cluster|countkeysinslot", "cluster|getkeysinslot"};
    const struct store_command *row = leaf->row;

    if (row->id == COMMAND_ID_SWAPDB) {
        return false;
    }
    if (row->keys[0].use != 0) { /* EXEC has keys only in its conditions, and a shard channel is no key */
        return (row->keys[0].use & KEY_NOT_KEY) == 0 && call->argc > 1;
    }
    if ((row->flags & COMMAND_INTERNAL) != 0) { /* the client's command that caused this one has been checked */
        return false;
    }
    return (command_categories(leaf) & (CATEGORY_KEYSPACE | CATEGORY_READ | CATEGORY_WRITE)) != 0 ||
           is_named(leaf, scanners, sizeof scanners / sizeof scanners[0]);
}

/* Lists the databases in a call's arguments. An invalid number is left out: the command refuses it by itself. */
static unsigned list_named(const struct store_command *row, const struct store_queued *call,
                           unsigned named[COMMAND_DATABASES])
{
    int64_t number;

    if (!store_command_has(row, TRAIT_SELECT)) {
        return command_databases(row, call->argv, call->argc, named);
    }
    const bool is_valid = arg_integer(call->argv[1], &number) && bit_of(number) != 0;
    named[0] = is_valid ? (unsigned)number : 0;
    return is_valid;
}

struct iovec acl_databases_check(const struct acl_databases *databases, const struct command_entry *leaf,
                                 const struct store_queued *call)
{
    static const char *const numbers[] = {"0", "1", "2",  "3",  "4",  "5",  "6",  "7",
                                          "8", "9", "10", "11", "12", "13", "14", "15"};
    static_assert(sizeof numbers / sizeof numbers[0] == STORE_DATABASES, "each database has its text");
    unsigned named[COMMAND_DATABASES];
    const unsigned n = list_named(leaf->row, call, named);

    for (unsigned i = 0; i < n; i++) {
        if ((databases->denied & bit_of(named[i])) != 0) {
            return arg_of(numbers[named[i]]);
        }
    }
    const bool is_denied = ((databases->denied & bit_of(call->database)) != 0 && uses_selected(leaf, call)) ||
                           (databases->denied != 0 && uses_all(leaf, call));
    return is_denied ? arg_of(leaf->name) : (struct iovec){0};
}

uint32_t acl_databases_of_channel(struct iovec channel)
{
    const char *text = channel.iov_base;
    size_t at = sizeof "__keyspace@" - 1;
    int64_t number = 0;

    if (!arg_begins_with(channel, arg_of("__keyspace@")) && !arg_begins_with(channel, arg_of("__keyevent@"))) {
        return 0;
    }
    const size_t first = at;
    for (; at < channel.iov_len && isdigit((unsigned char)text[at]) && number < STORE_DATABASES; at++) {
        number = number * 10 + (text[at] - '0');
    }
    return at > first ? bit_of(number) : 0;
}
