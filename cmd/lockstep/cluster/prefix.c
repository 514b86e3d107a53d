/* `lockstep prefix`: shows which group owns which keys, gives a prefix to another group, or makes it a merge prefix. */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/jobs/job_client.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/question.h"
#include "cmd/lockstep/terminal.h"
#include "cmd/topology/answer.h"
#include "store/merge.h"

/* The timeout for LOCKSTEP PREFIX. A node answers GIVE when the other group has opened the prefix, after at most 10
 * s. */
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
                                 "                      all nodes restart, one after the other. Run it again when\n"
                                 "                      a node or a region lacks its merge group\n"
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
                                 "  --without NODE          merge: don't wait for this node, even if writes pause.\n"
                                 "                          A new merge group that only it has begins again\n"
                                 "  --yes                   merge: don't ask at a terminal\n"
                                 "  --help                  show this help\n"
                                 "\n"
                                 "Exit codes:\n"
                                 "  0  done\n" EXIT_CHANGE_TEXT;

struct prefix_options {
    struct seeds seeds;
    uint32_t wait_s;
    char *without;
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

/* Returns the merge rules of a prefix, or 0 if it is not a merge prefix. */
static unsigned rules_of(const struct row *row)
{
    return store_merge_rules_of(reply_item_bytes(&row->group));
}

static const struct {
    unsigned rule;
    const char *word;
} rule_words[] = {
    {STORE_MERGE_DELETE_WINS, "delete-wins"}, {STORE_MERGE_BOUNDED, "bounded"}, {STORE_MERGE_REGIONAL, "regional"}};
#define RULE_ARGS (sizeof rule_words / sizeof rule_words[0])

static void print_merged(const struct row *row)
{
    printf("%-30.*s every region: merge", (int)row->prefix.len, row->prefix.text);
    for (size_t i = 0; i < RULE_ARGS; i++) {
        if ((rules_of(row) & rule_words[i].rule) != 0) {
            printf(" %s", rule_words[i].word);
        }
    }
    puts(reply_text_is(&row->state, "open") ? ""
                                            : ", not in this node's region yet: run `lockstep prefix merge` again");
}

static void print_row(const struct row *row)
{
    const char *remark = reply_text_is(&row->state, "open") ? ""
                         : reply_text_is(&row->state, "missing")
                             ? ", which does not exist: give the prefix to another group"
                         : reply_text_is(&row->state, "unknown") ? ", which this node can't confirm: ask another node"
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
        for (size_t i = 0; i < RULE_ARGS; i++) {
            if ((rules_of(row) & rule_words[i].rule) != 0) {
                json_array_append_new(rules, json_string(rule_words[i].word));
            }
        }
        json_object_set_new(object, "merge", rules);
    }
    return object;
}

static void print(const struct prefix_options *o, struct reply_cursor cursor)
{
    struct reply_item all;
    struct row row;
    json_t *rows = json_array();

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
    struct ask ask = {.argc = 3, .argv = (const char *[]){"LOCKSTEP", "PREFIX", "LIST"}, .timeout_ms = TIMEOUT_MS};
    bool ok = false;

    for (unsigned i = 0; i < o->seeds.n && !ok; i++) {
        ok = ask_once(&ask, &o->seeds.at[i]) &&
             (ask.reply.at[0] == '*' || FAIL(ask.error, "%.*s", (int)strcspn(ask.reply.at, "\r"), ask.reply.at));
    }
    if (ok) {
        print(o, ask.reply);
    } else {
        fprintf(stderr, "lockstep prefix: %s\n", ask.error);
    }
    ask_fini(&ask);
    return ok ? EXIT_OK : EXIT_FAILED;
}

/* --- Give --------------------------------------------------------------------------------------------------------- */

static struct answer ask_one(const struct address *address, const char *const words[5])
{
    char reply[LEADER_REPLY_MAX];

    (void)leader_ask(address, TIMEOUT_MS, 5, words, reply);
    return answer_of(reply);
}

/* Sends PREFIX GIVE, which is idempotent, to each seed in turn, following redirects, until the outcome is known. */
static struct answer give_empty(const struct prefix_options *o, const char *prefix, const char *group)
{
    const char *const words[] = {"LOCKSTEP", "PREFIX", "GIVE", prefix, group};
    const uint64_t until_ms = now_ms() + (o->wait_s + UINT64_C(1)) * 1000; /* --wait 0 has time for each seed */

    for (unsigned i = 0;; i++, pause_ms(100)) {
        const struct answer first = ask_one(&o->seeds.at[i % o->seeds.n], words);
        const struct answer answer = first.kind == ANSWER_ELSEWHERE ? ask_one(&first.address, words) : first;
        if (answer.kind == ANSWER_OK || answer.kind == ANSWER_UNOPENED || answer_is_refusal(&answer) ||
            now_ms() >= until_ms) {
            return answer;
        }
    }
}

static struct job_client job_client_of(const struct prefix_options *o, enum job_kind kind, const char *prefix)
{
    struct job_client p = {
        .seeds = o->seeds, .wait_s = o->wait_s, .job = {.request.kind = kind, .timeout_ms = STATUS_TIMEOUT_MS}};

    (void)snprintf(p.job.request.prefix, JOB_PREFIX_BYTES, "%s", prefix);
    return p;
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

static int advise(const struct job_client *p)
{
    if (p->job.reason == JOB_NO_MEMORY) {
        fputs("The prefix stays as it is, since a copy of all its keys does not fit. Merged keys are larger than\n"
              "others, too. Raise maxmemory or delete keys, and run the command again\n",
              stderr);
    }
    return job_client_fail(p);
}

static int give(const struct prefix_options *o, const char *prefix, const char *group)
{
    struct job_client p = job_client_of(o, JOB_PREFIX_GIVE, prefix);

    warn_of_pattern(prefix);
    (void)snprintf(p.job.request.group, JOB_NAME_BYTES, "%s", group);
    const struct answer answer = o->with_keys ? (struct answer){.kind = job_client_run(&p) ? ANSWER_OK : ANSWER_REFUSED}
                                              : give_empty(o, prefix, group);
    const char *text = o->with_keys ? p.job.text : answer.text;
    if (answer.kind != ANSWER_OK && answer.kind != ANSWER_UNOPENED) {
        fprintf(stderr, "lockstep: %s was not given to %s: %s\n", prefix, group, text);
        if (answer.kind == ANSWER_HAS_KEYS) {
            fputs("To move the keys and their IDMP records, too, add --with-keys\n", stderr);
        }
        return advise(&p);
    }
    printf("%s belongs to %s now%s%s\n", prefix, group, text[0] != '\0' ? " " : "", text);
    return EXIT_OK;
}

/* --- Merge -------------------------------------------------------------------------------------------------------- */

static bool is_agreed(const char *prefix)
{
    fprintf(stderr,
            "A merge prefix and its rules are permanent. For the first one, or a new region, all nodes restart,\n"
            "one after the other. Let every region write `%s`? [y/N] ",
            prefix);
    return question_is_agreed(stderr);
}

/* `operands` are the prefix and its rules. */
static int merge(const struct prefix_options *o, int n, char **operands)
{
    struct job_client p = job_client_of(o, JOB_PREFIX_MERGE, operands[0]);

    const int code = job_client_exclude_node(&p, "prefix", o->without);
    if (code != EXIT_OK) {
        return code;
    }
    warn_of_pattern(operands[0]);
    if (!o->yes && terminal_can_ask() && !is_agreed(operands[0])) {
        fputs("lockstep prefix: nothing was changed. --yes skips this question\n", stderr);
        return EXIT_FAILED;
    }
    for (int i = 1; i < n; i++) { /* an empty word is invalid, and must not be taken for "no rules" */
        (void)snprintf(p.job.request.rules[i - 1], JOB_NAME_BYTES, "%s", operands[i][0] != '\0' ? operands[i] : "''");
    }
    if (!job_client_run(&p)) {
        fprintf(stderr, "lockstep prefix: %s: %s\n", p.job.state == JOB_FAILED ? operands[0] : "not done yet",
                p.job.text);
        return advise(&p);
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
    const struct option_rule rules[] = {{.name = "addr", .seeds = &o.seeds},
                                        {.name = "wait", .u32 = &o.wait_s, .min = 0, .max = 86400},
                                        {.name = "json", .flag = &o.json},
                                        {.name = "yes", .flag = &o.yes},
                                        {.name = "with-keys", .flag = &o.with_keys},
                                        {.name = "without", .text = &o.without},
                                        {.name = NULL}};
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
