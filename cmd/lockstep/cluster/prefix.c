/* `lockstep prefix`: shows which group owns which keys, gives a prefix to another group, or makes it a merge prefix. */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/regions/group_add.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/terminal.h"
#include "store/merge.h"

/* The node answers when the other group has opened the prefix: after 10 s at most. */
#define TIMEOUT_MS 15000
#define STATUS_TIMEOUT_MS 1000

static const char usage_text[] = "Usage: lockstep prefix [OPTION]... ACTION\n"
                                 "Show which group of a cluster owns which keys, and change it.\n"
                                 "\n"
                                 "Actions:\n"
                                 "  list                show each prefix and the group that owns it\n"
                                 "  give PREFIX GROUP   let GROUP own all keys that begin with PREFIX\n"
                                 "  merge PREFIX [delete-wins | bounded] [regional]\n"
                                 "                      let every region write these keys, also when it is cut off.\n"
                                 "                      Keys that exist keep their values and TTLs.\n"
                                 "                      The first time, this adds a merge group for each region, and\n"
                                 "                      all nodes restart, one after the other. Run it again after\n"
                                 "                      an interruption, or when a region was added\n"
                                 "\n"
                                 "Rules of a merge prefix:\n"
                                 "  delete-wins  a delete beats a concurrent update; by default the update wins\n"
                                 "  bounded      the keys are counters that never go below zero\n"
                                 "  regional     allow SET NX, WATCH and the like; each region has its own winner\n"
                                 "\n"
                                 "The longest prefix of a key decides. A prefix can be given to a group only once.\n"
                                 "Later, move its group to another region instead: lockstep region move.\n"
                                 "With several shards, the first one has all slots of the first merge prefix, until\n"
                                 "lockstep shard rebalance spreads them.\n"
                                 "\n" SEEDS_TEXT "  --wait SECONDS          how long to try (default 30)\n"
                                 "  --json                  print the list as one JSON object, also after a change\n"
                                 "  --with-keys             give: move the keys that exist, while clients use them.\n"
                                 "                          Without it, the prefix must be empty\n"
                                 "  --yes                   merge: don't ask at a terminal\n"
                                 "  --help                  show this help\n"
                                 "\n"
                                 "Exit codes:\n"
                                 "  0  done\n" EXIT_CHANGE_TEXT;

struct prefix_options {
    struct seeds seeds;
    uint32_t wait_s;
    bool json, yes, with_keys;
};

/* --- List --------------------------------------------------------------------------------------------------------- */

struct row {
    struct reply_item prefix, group, state;
};

static bool next_row(struct reply_cursor *cursor, struct row *row)
{
    struct reply_item array;

    return reply_read(cursor, &array) && reply_is_aggregate(&array) && array.integer == 3 &&
           reply_read(cursor, &row->prefix) && reply_read(cursor, &row->group) && reply_read(cursor, &row->state) &&
           row->prefix.text != NULL && row->group.text != NULL && row->state.text != NULL;
}

static bool is_state(const struct row *row, const char *state)
{
    return row->state.len == strlen(state) && memcmp(row->state.text, state, row->state.len) == 0;
}

/* 0: it is no merge prefix. */
static unsigned rules_of(const struct row *row)
{
    return store_merge_rules_of((struct iovec){(void *)(uintptr_t)row->group.text, row->group.len});
}

static const struct {
    unsigned rule;
    const char *word;
} rule_words[] = {
    {STORE_MERGE_DELETE_WINS, "delete-wins"}, {STORE_MERGE_BOUNDED, "bounded"}, {STORE_MERGE_REGIONAL, "regional"}};
#define RULE_WORDS (sizeof rule_words / sizeof rule_words[0])

static void print_merged(const struct row *row)
{
    printf("%-30.*s every region: merge", (int)row->prefix.len, row->prefix.text);
    for (size_t i = 0; i < RULE_WORDS; i++) {
        if ((rules_of(row) & rule_words[i].rule) != 0) {
            printf(" %s", rule_words[i].word);
        }
    }
    puts(is_state(row, "open") ? "" : ", not in this node's region yet: run `lockstep prefix merge` again");
}

static void print_row(const struct row *row)
{
    const char *remark = is_state(row, "open")      ? ""
                         : is_state(row, "missing") ? ", which does not exist: give the prefix to another group"
                         : is_state(row, "unknown") ? ", which this node can't confirm: ask another node"
                                                    : ", being given away";

    if (row->prefix.len == 0) {
        printf("%-30s", "all other keys");
    } else {
        printf("%-30.*s", (int)row->prefix.len, row->prefix.text);
    }
    printf(" %.*s%s\n", (int)row->group.len, row->group.text, remark);
}

static json_t *json_of(const struct row *row)
{
    bool binary = false;
    json_t *prefix = json_bytes(row->prefix.text, row->prefix.len, &binary);
    json_t *object = json_pack("{s:o, s:s%, s:s%}", "prefix", prefix, "group", row->group.text, row->group.len, "state",
                               row->state.text, row->state.len);

    if (binary) {
        json_object_set_new(object, "binary", json_true());
    }
    if (rules_of(row) != 0) {
        json_t *rules = json_array();
        for (size_t i = 0; i < RULE_WORDS; i++) {
            if ((rules_of(row) & rule_words[i].rule) != 0) {
                json_array_append_new(rules, json_string(rule_words[i].word));
            }
        }
        json_object_set_new(object, "merge", rules);
    }
    return object;
}

static void print(const struct prefix_options *o, const char *data, size_t len)
{
    struct reply_cursor cursor;
    struct reply_item all;
    struct row row;
    json_t *rows = json_array();

    reply_begin(&cursor, data, len);
    (void)reply_read(&cursor, &all);
    while (next_row(&cursor, &row)) {
        if (o->json) {
            json_array_append_new(rows, json_of(&row));
        } else if (rules_of(&row) != 0) {
            print_merged(&row);
        } else {
            print_row(&row);
        }
    }
    if (o->json) {
        json_print(json_pack("{s:O}", "prefixes", rows));
    }
    json_decref(rows);
}

static int list(const struct prefix_options *o)
{
    static const char *const words[] = {"LOCKSTEP", "PREFIX", "LIST"};
    char error[CONNECTION_ERROR_MAX] = "";

    for (unsigned i = 0; i < o->seeds.n; i++) {
        struct connection *connection = connection_open(&o->seeds.at[i], TIMEOUT_MS, true, error);
        const char *data;
        size_t len;
        if (connection == NULL) {
            continue;
        }
        const bool ok = connection_send(connection, 3, words, NULL) && connection_read(connection, &data, &len);
        if (ok && data[0] == '*') {
            print(o, data, len);
            connection_close(connection);
            return EXIT_OK;
        }
        snprintf(error, sizeof error, "%.*s", ok ? (int)strcspn(data, "\r") : CONNECTION_ERROR_MAX - 1,
                 ok ? data : connection_error(connection));
        connection_close(connection);
    }
    fprintf(stderr, "lockstep prefix: %s\n", error);
    return EXIT_FAILED;
}

/* --- Give --------------------------------------------------------------------------------------------------------- */

/* Asks the seeds in turn, and the leader that each names, until one decides. True: done. */
static bool ask(const struct prefix_options *o, int argc, const char *const *words, char reply[LEADER_REPLY_MAX])
{
    static const char progress[] = "-TRYAGAIN the conversion goes on: ";
    const time_t until = time(NULL) + (time_t)o->wait_s;
    struct address leader;

    for (unsigned i = 0;; i++) {
        if (leader_ask(&o->seeds.at[i % o->seeds.n], TIMEOUT_MS, argc, words, reply) ||
            (leader_named(reply, &leader) && leader_ask(&leader, TIMEOUT_MS, argc, words, reply))) {
            return true;
        }
        if (strncmp(reply, progress, strlen(progress)) == 0) { /* an attempt that stalls ends by itself */
            fprintf(stderr, "%s\n", reply + strlen(progress));
            i--; /* this seed answers */
            continue;
        }
        /* What was given already is not given again. */
        if ((!leader_ask_again(reply) && strncmp(reply, "-UNKNOWN", 8) != 0) || time(NULL) > until) {
            return false;
        }
        pause_ms(100);
    }
}

static void warn_of_pattern(const char *prefix)
{
    const size_t plain = strcspn(prefix, "*?");

    if (prefix[plain] == '\0') {
        return;
    }
    fprintf(stderr, "warning: a prefix is no pattern: `%s` covers only keys with a literal `%c`", prefix,
            prefix[plain]);
    if (plain > 0) {
        fprintf(stderr, ". Did you mean `%.*s`?", (int)plain, prefix);
    }
    fputc('\n', stderr);
}

static void advise_on_memory(const char *reply)
{
    if (strncmp(reply, "-OOM", 4) == 0) {
        fputs("The prefix stays as it is, since a copy of all its keys does not fit. Merged keys are larger than\n"
              "others, too. Raise maxmemory or delete keys, and run the command again\n",
              stderr);
    }
}

static int give(const struct prefix_options *o, const char *prefix, const char *group)
{
    const char *const words[] = {"LOCKSTEP", "PREFIX", "GIVE", prefix, group, "WITHKEYS"};
    char reply[LEADER_REPLY_MAX];

    warn_of_pattern(prefix);
    if (!ask(o, o->with_keys ? 6 : 5, words, reply)) {
        fprintf(stderr, "lockstep: %s was not given to %s: %s\n", prefix, group, leader_reason(reply));
        if (!o->with_keys && strstr(reply, "keys with this prefix") != NULL) {
            fputs("To move the keys and their IDMP records, too, add --with-keys\n", stderr);
        }
        advise_on_memory(reply);
        return EXIT_FAILED;
    }
    printf("%s belongs to %s now%s\n", prefix, group, strcmp(reply, "+OK") == 0 ? "" : reply + 3);
    return EXIT_OK;
}

/* --- Merge -------------------------------------------------------------------------------------------------------- */

static bool is_agreed(const char *prefix)
{
    char answer[16];

    fprintf(stderr,
            "A merge prefix and its rules are permanent. For the first one, or a new region, all nodes restart,\n"
            "one after the other. Let every region write `%s`? [y/N] ",
            prefix);
    (void)fflush(stderr);
    if (fgets(answer, sizeof answer, stdin) == NULL) {
        fputc('\n', stderr);
        return false;
    }
    answer[strcspn(answer, "\r\n")] = '\0';
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}

static bool lacks_group(const char *reply)
{
    return strstr(reply, "a merge group is missing") != NULL;
}

/* The first shard hears of the others' new groups a moment after they have them. */
static bool ask_with_groups(const struct prefix_options *o, int argc, const char *const *words,
                            char reply[LEADER_REPLY_MAX])
{
    const time_t until = time(NULL) + (time_t)o->wait_s;

    while (!ask(o, argc, words, reply)) {
        if (!lacks_group(reply) || time(NULL) > until) {
            return false;
        }
        pause_ms(100);
    }
    return true;
}

/* `operands` are the prefix and its rules. The first request finds all obstacles before any node restarts. */
static int merge(const struct prefix_options *o, int n, char **operands)
{
    const struct group_add_options all = {.seeds = &o->seeds, .timeout_ms = STATUS_TIMEOUT_MS, .wait_s = o->wait_s};
    const char *words[6] = {"LOCKSTEP", "PREFIX", "MERGE"};
    char reply[LEADER_REPLY_MAX];

    warn_of_pattern(operands[0]);
    if (!o->yes && terminal_can_ask() && !is_agreed(operands[0])) {
        fputs("lockstep prefix: nothing was changed. --yes skips this question\n", stderr);
        return EXIT_FAILED;
    }
    memcpy(words + 3, operands, (size_t)n * sizeof *words);
    const bool is_given = ask(o, 3 + n, words, reply);
    const bool lacks = !is_given && lacks_group(reply);
    if (lacks) {
        fprintf(stderr, "adding a merge group for each region: the nodes restart, one after the other\n");
    }
    if ((is_given || lacks) && !groups_add(&all)) { /* other nodes may lack what that one has */
        return EXIT_FAILED;
    }
    if (!(is_given || lacks) || !ask_with_groups(o, 3 + n, words, reply)) {
        fprintf(stderr, "lockstep prefix: %s: %s\n", operands[0], leader_reason(reply));
        advise_on_memory(reply);
        return EXIT_FAILED;
    }
    if (strcmp(reply, "+OK") != 0) {
        fprintf(stderr, "lockstep prefix: not done yet:%s\n", reply + 3);
        return EXIT_FAILED;
    }
    printf("done: every region writes %s now\n", operands[0]);
    return EXIT_OK;
}

static int changed(struct prefix_options *o, int code)
{
    terminal_divert(false);
    if (o->json && code == EXIT_OK) {
        (void)list(o);
    }
    return code;
}

int command_prefix(int argc, char **argv)
{
    struct prefix_options o = {.wait_s = 30};
    const struct option_rule rules[] = {
        {.name = "addr", .seeds = &o.seeds},         {.name = "wait", .u32 = &o.wait_s, .min = 0, .max = 86400},
        {.name = "json", .flag = &o.json},           {.name = "yes", .flag = &o.yes},
        {.name = "with-keys", .flag = &o.with_keys}, {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "ACTION", .operands_min = 1, .operands_max = 4};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (argc - optind == 1 && strcmp(argv[optind], "list") == 0) {
        return list(&o);
    }
    terminal_divert(o.json);
    if (argc - optind == 3 && strcmp(argv[optind], "give") == 0) {
        return changed(&o, give(&o, argv[optind + 1], argv[optind + 2]));
    }
    if (argc - optind >= 2 && strcmp(argv[optind], "merge") == 0) {
        return changed(&o, merge(&o, argc - optind - 1, argv + optind + 1));
    }
    fprintf(stderr, "lockstep prefix: give `list`, `give PREFIX GROUP`, or `merge PREFIX` (lockstep prefix --help)\n");
    return EXIT_USAGE;
}
