/* Prints one table of docs/reference/ in Markdown, made from the server's own tables: `reference options`. Runs when
 * `./dev docs` writes the pages, and when the tests compare them; no part of Lockstep. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/metrics/table.h"
#include "cmd/lockstepd/calls/table.h"
#include "cmd/lockstepd/commands/own.h"
#include "cmd/lockstepd/commands/usage.h"
#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/config/usage.h"
#include "cmd/lockstepd/errors/errors.h"

/* A larger upper bound of a size says nothing to readers. */
#define SIZE_UNBOUNDED ((uint64_t)1 << 40)

/* --- options ------------------------------------------------------------------------------------------------------ */

static void size_put(uint64_t bytes)
{
    char text[32];
    config_show_size(bytes, text, sizeof text);
    printf("%s", text);
}

static void allowed_put(const struct config_option *option)
{
    switch (option->type) {
    case CONFIG_NUMBER32:
    case CONFIG_NUMBER64:
        if (option->max == INT64_MAX) {
            printf("from %" PRIu64, option->min);
        } else {
            printf("%" PRIu64 " to %" PRIu64, option->min, option->max);
        }
        break;
    case CONFIG_SIGNED:
        printf("%d to %d", INT32_MIN, INT32_MAX);
        break;
    case CONFIG_SIZE32:
    case CONFIG_SIZE64:
        printf("%s", option->max >= SIZE_UNBOUNDED ? "from " : "");
        size_put(option->min);
        if (option->max < SIZE_UNBOUNDED) {
            printf(" to ");
            size_put(option->max);
        }
        break;
    case CONFIG_BOOL:
        printf("yes, no");
        break;
    case CONFIG_LEVEL:
    case CONFIG_GRANTS:
    case CONFIG_POLICY:
    case CONFIG_AUTH:
    case CONFIG_ORDER:
    case CONFIG_BALANCE:
        printf("%s", config_choices(option->type));
        break;
    case CONFIG_PASSWORD:
        printf("text");
        break;
    case CONFIG_EVENTS:
        printf("letters of A%s", CONFIG_EVENT_LETTERS);
        break;
    case CONFIG_TEXT:
        printf("text");
        break;
    case CONFIG_DATABASES:
        printf("all, or a list of 0 to %u", STORE_DATABASES - 1);
        break;
    case CONFIG_USER_LIMITS:
        printf("a list of USER:LIMIT=N");
        break;
    case CONFIG_DATABASE_LIMITS:
        printf("a list of DATABASE=SIZE");
        break;
    case CONFIG_MEMBER:
        printf("up to %u lines", REPLICA_SERVERS_MAX);
        break;
    }
}

static void options_put(void)
{
    static const char *const kinds[] = {[CONFIG_FIXED] = "host | ",
                                        [CONFIG_NODE] = "host | this node",
                                        [CONFIG_CLUSTER] = "cluster | all nodes",
                                        [CONFIG_INHERITED] = "inherited | this node",
                                        [CONFIG_INHERITED_FIXED] = "inherited | ",
                                        [CONFIG_INHERITED_AT_START] = "inherited at start | ",
                                        [CONFIG_INHERITED_PORT] = "inherited at start | "};
    const struct config_option *option;
    puts("| option | default | allowed | kind | `CONFIG SET` | meaning |\n|---|---|---|---|---|---|");
    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        printf("| `%s` | %s | ", option->name, option->fallback);
        allowed_put(option);
        printf(" | %s | ", kinds[option->change]);
        printf("%s |\n", option->help);
    }
}

static void exit_codes_put(void)
{
    const struct exit_meaning *row;
    puts("| exit code | meaning |\n|---|---|");
    for (unsigned i = 0; (row = exit_meaning_at(i)) != NULL; i++) {
        printf("| %d | %s |\n", row->status, row->meaning);
    }
    puts("| 128 + N | The signal N came a second time, and the process ended at once. |");
}

/* --- errors ------------------------------------------------------------------------------------------------------- */

/* A text that may be a format: N stands for a number in it, TEXT for a text. */
static void error_text_put(const char *text)
{
    for (const char *c = text; *c != '\0'; c++) {
        if (*c != '%') {
            putchar(*c);
            continue;
        }
        c += 1 + strspn(c + 1, "0123456789lhjzt");
        printf("%s", *c == 's' ? "TEXT" : "N");
    }
}

static void errors_rows_put(bool admin)
{
    static const char *const executed[] = {
        [EXECUTED_NO] = "no", [EXECUTED_PERHAPS] = "**perhaps**", [EXECUTED_YES] = "**yes**"};
    const struct client_error *error;
    for (unsigned i = 0; (error = client_error_at(i)) != NULL; i++) {
        if (error->admin == admin) {
            const bool quotes = strchr(error->text, '`') != NULL;
            printf("| %s-", quotes ? "`` " : "`");
            error_text_put(error->text);
            printf("%s | ", quotes ? " ``" : "`");
            if (!admin) {
                printf("%s | ", executed[error->executed]);
            }
            printf("%s |\n", error->advice);
        }
    }
}

static void errors_put(void)
{
    puts("| error | executed? | what to do |\n|---|---|---|");
    errors_rows_put(false);
}

static void admin_errors_put(void)
{
    puts("| error | what to do |\n|---|---|");
    errors_rows_put(true);
}

/* --- INFO --------------------------------------------------------------------------------------------------------- */

static void info_put(void)
{
    static const char *const conditions[] = {
        [INFO_ALWAYS] = "",
        [INFO_LEADER] = "On the leader: ",
        [INFO_FOLLOWER] = "On other nodes: ",
        [INFO_LOADING] = "While loading: ",
        [INFO_LOADING_SNAPSHOT] = "While loading a snapshot: ",
        [INFO_SHARDED] = "With several shards: ",
        [INFO_MERGING] = "",
        [INFO_TIERING] = "",
    };
    for (const struct metric *row = metrics; row->name != NULL; row++) {
        if (row->meaning == NULL) {
            printf("%s## %s\n\n%s| field | meaning |\n|---|---|\n", row > metrics ? "\n" : "", row->name,
                   row->when == INFO_MERGING   ? "Only with [merge prefixes](merge.md).\n\n"
                   : row->when == INFO_TIERING ? "Only with [tiering](../guides/tiering.md).\n\n"
                                               : "");
        } else if (!row->is_other) {
            printf("| `%s`", row->name);
            if (row->has_human) {
                printf(", `%s_human`", row->name);
            }
            printf(" | %s%s |\n", conditions[row->when], row->meaning);
        }
    }
}

/* --- commands ----------------------------------------------------------------------------------------------------- */

/* "OBJECT ENCODING <key>", with the bars escaped that would end a cell. */
static void command_put(const struct store_command *row)
{
    char usage[USAGE_TEXT_MAX];
    printf("| `");
    for (const char *c = row->name; *c != '\0'; c++) {
        putchar(*c == '|' ? ' ' : toupper((unsigned char)*c));
    }
    command_usage(row, usage);
    printf("%s", usage[0] != '\0' ? " " : "");
    for (const char *c = usage; *c != '\0'; c++) {
        printf(*c == '|' ? "\\|" : "%c", *c);
    }
    printf("` | %s |\n", row->summary);
}

/* False for hidden commands, and for containers such as OBJECT, whose subcommands are listed instead. */
static bool command_is_listed(const struct command_entry *entry, const struct command_entry *next)
{
    return (entry->row->flags & COMMAND_HIDDEN) == 0 &&
           (next == NULL || !store_command_contains(entry->row, next->row));
}

static const struct {
    const char *group, *title;
} command_groups[] = {
    {"string", "Strings"},
    {"hash", "Hashes"},
    {"list", "Lists"},
    {"set", "Sets"},
    {"sorted-set", "Sorted sets"},
    {"geo", "Geospatial"},
    {"stream", "Streams"},
    {"ledger", "Ledgers"},
    {"bitmap", "Bitmaps"},
    {"hyperloglog", "HyperLogLog"},
    {"json", "JSON"},
    {"bf", "Bloom filters"},
    {"search", "Search"},
    {"generic", "Keys"},
    {"transactions", "Transactions"},
    {"pubsub", "Pub/sub"},
    {"scripting", "Scripts"},
    {"connection", "Connections"},
    {"server", "The server"},
    {"cluster", "The cluster"},
};
#define COMMAND_GROUPS (sizeof command_groups / sizeof command_groups[0])

static void command_groups_check(const struct command_entry *entry)
{
    for (size_t g = 0; g < COMMAND_GROUPS; g++) {
        if (strcmp(entry->row->group, command_groups[g].group) == 0) {
            return;
        }
    }
    fprintf(stderr, "reference: give the group \"%s\" of %s a title in %s\n", entry->row->group, entry->name, __FILE__);
    exit(1);
}

static void commands_put(void)
{
    struct command_table *table = command_table_new(&own_commands);
    const struct command_entry *entry;
    for (size_t g = 0; table != NULL && g < COMMAND_GROUPS; g++) {
        bool begun = false; /* there may be no command of a group yet */
        for (unsigned i = 0; (entry = command_table_at(table, i)) != NULL; i++) {
            if (!command_is_listed(entry, command_table_at(table, i + 1))) {
                continue;
            }
            command_groups_check(entry);
            if (strcmp(entry->row->group, command_groups[g].group) == 0) {
                if (!begun) {
                    printf("%s## %s\n\n| command | purpose |\n|---|---|\n", g > 0 ? "\n" : "", command_groups[g].title);
                }
                begun = true;
                command_put(entry->row);
            }
        }
    }
    command_table_free(table);
}

/* --- redis -------------------------------------------------------------------------------------------------------- */

static const struct {
    const char *group, *name, *remark;
} redis_commands[] = {
#define REDIS_COMMAND(group, name, remark) {group, name, remark},
#include "cmd/lockstepd/calls/redis_commands.def"
#undef REDIS_COMMAND
};
#define REDIS_COMMANDS (sizeof redis_commands / sizeof redis_commands[0])

static bool command_exists(const struct command_table *table, const char *name)
{
    const char *bar = strchr(name, '|');
    const struct command_entry *entry =
        command_table_find(table, name, bar != NULL ? (size_t)(bar - name) : strlen(name));
    if (entry == NULL || bar == NULL) {
        return entry != NULL;
    }
    return command_find_sub(entry, (struct iovec){(void *)(uintptr_t)(bar + 1), strlen(bar + 1)}) != NULL;
}

static bool share_row(const bool *exists, size_t a, size_t b)
{
    return exists[a] == exists[b] && strcmp(redis_commands[a].remark, redis_commands[b].remark) == 0;
}

/* The row of the command `first`, unless an earlier command has it. */
static void redis_row_put(const bool *exists, size_t first)
{
    for (size_t i = 0; i < first; i++) {
        if (share_row(exists, i, first)) {
            return;
        }
    }
    for (size_t i = first; i < REDIS_COMMANDS; i++) {
        if (!share_row(exists, i, first)) {
            continue;
        }
        printf(i == first ? "| `" : ", `");
        for (const char *c = redis_commands[i].name; *c != '\0'; c++) {
            putchar(*c == '|' ? ' ' : toupper((unsigned char)*c));
        }
        putchar('`');
    }
    printf(" | %s | %s |\n", exists[first] ? "differs" : "missing", redis_commands[first].remark);
}

/* The server's command table decides which commands are listed as supported, so the page can't get outdated. */
static void redis_put(void)
{
    struct command_table *table = command_table_new(&own_commands);
    bool exists[REDIS_COMMANDS];
    unsigned same = 0, missing = 0;
    for (size_t i = 0; i < REDIS_COMMANDS; i++) {
        exists[i] = table != NULL && command_exists(table, redis_commands[i].name);
    }
    command_table_free(table);
    printf("| commands | Lockstep | |\n|---|---|---|\n");
    for (size_t i = 0; i < REDIS_COMMANDS; i++) {
        missing += !exists[i];
        if (exists[i] && redis_commands[i].remark[0] == '\0') {
            same++;
        } else {
            redis_row_put(exists, i);
        }
    }
    printf("\nOf %zu commands and subcommands, %zu differ and %u are missing. The other %u are supported.\n",
           REDIS_COMMANDS, REDIS_COMMANDS - same - missing, missing, same);
}

static const struct {
    const char *name;
    void (*put)(void);
} tables[] = {
    {"options", options_put},
    {"exit-codes", exit_codes_put},
    {"errors", errors_put},
    {"admin-errors", admin_errors_put},
    {"info", info_put},
    {"server-commands", commands_put},
    {"redis-commands", redis_put},
};

int main(int argc, char **argv)
{
    for (size_t i = 0; argc == 2 && i < sizeof tables / sizeof tables[0]; i++) {
        if (strcmp(argv[1], tables[i].name) == 0) {
            tables[i].put();
            return fflush(stdout) != 0 || ferror(stdout) != 0;
        }
    }
    fputs("usage: reference TABLE\ntables:", stderr);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        fprintf(stderr, " %s", tables[i].name);
    }
    fputc('\n', stderr);
    return 2;
}
