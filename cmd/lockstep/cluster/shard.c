/* `lockstep shard`: adds and removes shards, and moves slots between them. */
#include <getopt.h>
#include <stdio.h>
#include <unistd.h>

#include "base/levels.h"
#include "cmd/files/shard_text.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/recovery/shard_join.h"
#include "cmd/lockstep/cluster/recovery/shard_recover.h"
#include "cmd/lockstep/cluster/shard_check.h"
#include "cmd/lockstep/cluster/shard_confirm.h"
#include "cmd/lockstep/cluster/shard_follow.h"
#include "cmd/lockstep/cluster/shard_print.h"
#include "cmd/lockstep/cluster/shard_retired.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/question.h"
#include "cmd/lockstep/storage/keys.h"
#include "cmd/lockstep/terminal.h"
#include "cmd/topology/report/object.h"

#define NAMES_MAX 63
#define CHECK_SECONDS 60u
#define STATUS_TIMEOUT_MS 5000u
#define UNSET UINT32_MAX

static const char usage_text[] =
    "Usage: lockstep shard [OPTION]... ACTION\n"
    "Divide the keys of a cluster among several shards, each with nodes of its own.\n"
    "\n"
    "Actions:\n"
    "  status              show the shards, and the moves that are under way\n"
    "  check               count the requests of clients that shards would refuse\n"
    "                      or slow down, and suggest prefixes for --together\n"
    "  add NAME            make a shard without slots from the pool\n"
    "  add NAME HOST:PORT  the same from this node's shard, started with --shard-of\n"
    "  rebalance           move slots until the shards are even\n"
    "  move SLOTS NAME     give slots, such as 0-99,512, to a shard\n"
    "  remove NAME...      move all slots to the other shards, then retire the shard\n"
    "  stop                end a rebalance, move or removal; moved slots stay moved\n"
    "  recover NAME        rebuild a shard that has lost its majority for good. Stop\n"
    "                      its nodes, run this on the host of one, and start them as\n"
    "                      it says. WRITES THAT THE COPY LACKS ARE LOST\n"
    "  confirm             let the shard of --addr serve after a restart, although it\n"
    "                      reaches no other shard. If it was recovered elsewhere\n"
    "                      meanwhile, THE WRITES THAT IT THEN TAKES ARE LOST\n"
    "\n"
    "Commands, transactions and scripts on `port` are atomic across shards. The cluster\n"
    "moves slots by itself while it serves clients, and goes on if this command ends.\n"
    "The first shard is called `first`. It can be emptied, but not removed.\n"
    "With regions, each group has slots of its own: move and remove cover all groups,\n"
    "and rebalance evens out each. status has a row for each group of a shard.\n"
    "\n" SEEDS_TEXT "  --by memory|load        rebalance: what is made even (default memory)\n"
    "  --dry-run               rebalance: only show what would move;\n"
    "                          recover: only show what would be lost\n"
    "  --from PATH             recover: the data directory of a surviving node, a\n"
    "                          backup, an archive or a repository; it is kept\n"
    "  --empty                 recover: there is no copy; begin without keys\n"
    "  --join HOST:PORT        recover: another member, to join this node\n"
    "  --to DATADIR            recover: directory to make; empty, or not there yet\n"
    "  --set-aside             recover: move the old node's files to DATADIR/old-N\n"
    "  --id N                  recover: id of the node that gets this directory\n"
    "  --nodes LIST            recover: the shard's new members (default: the old\n"
    "                          ones): ID=HOST:PORT[:PEERPORT][/REGION],...\n"
    "  --detach                rebalance, move, remove: don't wait for the end\n"
    "  --seconds N             check: how long to count (default 60); 0 shows what\n"
    "                          the last check has counted\n"
    "  --together PREFIX       add: keep the keys with this prefix in one slot, as if\n"
    "                          it were their hash tag. Up to 16 times. The list is\n"
    "                          fixed when the second shard is added\n"
    "  --yes                   add, recover: don't ask first\n"
    "  --wait SECONDS          how long to wait for a shard that is down (default 60)\n" KEYS_TEXT
    "  --json                  print one JSON object; after a change, the status\n"
    "  --help                  show this help\n"
    "\n"
    "Columns of status:\n"
    "  state  up, draining (is being removed), joining (a shard was just added) or\n"
    "         down\n"
    "  nodes  those that are connected to the first shard's leader, and all\n"
    "  full   memory as a share of maxmemory\n"
    "  load   execution time per second at all its nodes; a plain GET counts 1\n"
    "\n"
    "Exit codes:\n"
    "  0  done\n" EXIT_CHANGE_TEXT "  3  status: a shard is down or joining. check: some requests would be refused\n"
    "  4  check: nothing was found, but not all nodes have counted\n";

enum option_bit { BY = 1, DRY_RUN = 2, DETACH = 4, YES = 8, JSON = 16, SECONDS = 32, RECOVERY = 64, TOGETHER = 128 };

struct shard_options {
    struct shard_asker asker;
    struct shard_recover_options recovery;
    struct together together;
    char *by;
    uint32_t seconds;
    bool dry_run, detach, yes, json;
    char **operands; /* after the action */
    unsigned n_operands;
};

static int run_status(struct shard_options *o)
{
    o->asker.wait_s = 0;
    json_t *status = shard_ask_status(&o->asker);
    if (status == NULL) { /* no seed has a better answer */
        o->asker.takes_unknown = true;
        status = shard_ask_status(&o->asker);
    }
    const json_t *shards = json_object_get(status, "shards");
    /* A node that has replayed its log and knows no shards is believed even without a leader's confirmation. */
    const bool has_one_shard = json_array_size(shards) == 0 && object_flag(status, "replayed");
    int code = object_is(status, "state", "unknown") && !has_one_shard ? EXIT_PARTLY : EXIT_OK;

    if (status == NULL) {
        return shard_fail(&o->asker);
    }
    for (size_t i = 0; i < json_array_size(shards); i++) {
        code = object_is(json_array_get(shards, i), "state", "up") ? code : EXIT_PARTLY;
    }
    if (o->json) {
        json_print(json_incref(status));
    } else {
        shard_print_status(status);
    }
    json_decref(status);
    return code;
}

static int run_check(struct shard_options *o)
{
    return shard_check(&o->asker.seeds, o->seconds != UNSET ? o->seconds : CHECK_SECONDS, o->json);
}

/* --- add ---------------------------------------------------------------------------------------------------------- */

static bool is_below_level(const struct seeds *seeds)
{
    struct node_status status;
    char error[CONNECTION_ERROR_MAX];
    unsigned at;

    return node_status_first(seeds, STATUS_TIMEOUT_MS, &status, &at, error) && status.feature_level < LEVEL_TOGETHER;
}

/* Asks the user to confirm a second shard, since adding it makes the prefixes of --together permanent. */
static bool is_agreed(const struct shard_options *o)
{
    if (shard_check(&o->asker.seeds, 0, false) == EXIT_FAILED) {
        return false;
    }
    printf("\n%s. Add it? [y/N] ",
           is_below_level(&o->asker.seeds)
               ? "Below feature level 9, a second shard refuses requests with keys of several slots"
               : "The second shard fixes the prefixes of --together");
    if (!question_is_agreed(stdout)) {
        (void)fflush(stdout);
        fputs("lockstep shard: nothing was changed. With --yes the shard is added without this question\n", stderr);
        return false;
    }
    return true;
}

/* After the second shard was added, the first one counts its keys. Until then there is no plan, also for --dry-run. */
static void await_count(struct shard_asker *asker, uint64_t until_ms)
{
    for (unsigned polls = 1; now_ms() < until_ms; polls++) {
        json_t *status = shard_ask_status(asker);
        const bool counts = object_is(shard_find(status, SHARD_FIRST_NAME), "state", "joining");
        json_decref(status);
        if (!counts) {
            return;
        }
        if (polls == 10) {
            fputs("waiting: shard " SHARD_FIRST_NAME " counts the keys of each slot, and serves meanwhile\n", stderr);
        }
        pause_ms(100);
    }
}

static int await_shard(struct shard_asker *asker, const char *name)
{
    const uint64_t until_ms = now_ms() + (uint64_t)asker->wait_s * 1000;

    for (bool is_up = false; !is_up; pause_ms(is_up ? 0 : 100)) {
        json_t *status = shard_ask_status(asker);
        is_up = !object_is(status, "state", "unknown") && object_is(shard_find(status, name), "state", "up");
        json_decref(status);
        if (!is_up && now_ms() >= until_ms) {
            fprintf(stderr,
                    "lockstep shard: shard %s was added, but has not joined yet. Check that its nodes and the others\n"
                    "reach each other's peer ports, or take it out: lockstep shard remove %s\n",
                    name, name);
            return EXIT_FAILED;
        }
    }
    await_count(asker, until_ms);
    printf("Shard %s is part of the cluster. To give it slots: lockstep shard rebalance\n", name);
    text_print(
        "note: by default a pipeline waits at each change of shard. If your clients need their commands in order "
        "only for each key or hash tag, this is much faster:");
    puts("    CONFIG SET pipeline-order slot");
    return EXIT_OK;
}

/* Without `newcomer` and `self`, the shard comes from the pool. */
static int add_shard(struct shard_options *o, const struct seeds *newcomer, const json_t *self)
{
    char together[TOGETHER_TEXT_BYTES];
    const char *words[SHARD_ARGS_MAX] = {"ADD", o->operands[0], "TOGETHER", together};
    unsigned n = together_format(&o->together, together) > 0 ? 4 : 2;
    json_t *reply = shard_ask_status(&o->asker);
    const bool is_second = json_array_size(json_object_get(reply, "shards")) == 0;

    if (reply == NULL) {
        return shard_fail(&o->asker);
    }
    const bool has_together = o->together.n > 0 || json_array_size(json_object_get(reply, "together")) > 0;
    json_decref(reply);
    if (has_together && (is_below_level(&o->asker.seeds) || (newcomer != NULL && is_below_level(newcomer)))) {
        fputs("lockstep shard: --together needs feature level 9, also in the new shard: upgrade all nodes, then run "
              "lockstep upgrade\n",
              stderr);
        return EXIT_FAILED;
    }
    if (is_second && !o->yes && !is_agreed(o)) {
        return EXIT_FAILED;
    }
    for (size_t i = 0; i < json_array_size(self) && n < SHARD_ARGS_MAX; i++) {
        words[n++] = json_string_value(json_array_get(self, i));
    }
    const char *const from_pool[] = {"TAKE", o->operands[0], together};
    if ((reply = shard_ask(&o->asker, newcomer != NULL ? words : from_pool, newcomer != NULL ? n : 3)) == NULL) {
        return shard_fail(&o->asker);
    }
    json_decref(reply);
    return await_shard(&o->asker, o->operands[0]);
}

static void advise_group(const struct node_group *old, const struct node_group *added)
{
    if (strcmp(old->home, added->home) != 0) {
        printf("Its group %s has another home. Run: lockstep region move %s %s\n", old->name, old->name, old->home);
    }
    if (old->survives_region && !added->survives_region) {
        printf("Its group %s does not survive a region. Run: lockstep group set %s survives region\n", old->name,
               old->name);
    }
    if (old->reads_everywhere && !added->reads_everywhere) {
        printf("Its group %s is read only at home. Run: lockstep group set %s reads everywhere\n", old->name,
               old->name);
    }
}

/* Prints advice for groups whose settings differ from the cluster's. The groups of a new shard begin with the default
 * settings. */
static void advise_groups(const struct seeds *cluster, const struct seeds *newcomer)
{
    struct node_status old, added;
    char error[CONNECTION_ERROR_MAX];
    unsigned at;
    const bool has_both = node_status_first(cluster, STATUS_TIMEOUT_MS, &old, &at, error) &&
                          node_status_first(newcomer, STATUS_TIMEOUT_MS, &added, &at, error);

    for (unsigned i = 0; has_both && i < old.n_groups; i++) {
        const struct node_group *group = node_status_group(&added, old.groups[i].name);
        if (group != NULL) {
            advise_group(&old.groups[i], group);
        }
    }
}

static bool waits_for_init(const struct address *node, const char *text)
{
    struct node_status status;
    char error[CONNECTION_ERROR_MAX];

    if (!node_status_fetch(node, STATUS_TIMEOUT_MS, &status, error) || strcmp(status.role, "waiting") != 0) {
        return false;
    }
    fprintf(stderr, "lockstep shard: the new shard is not founded yet. First run: lockstep init %s--addr %s\n",
            options_tls_given(), text);
    return true;
}

/* True if the cluster has no pool, so that the address is a required operand. The probe changes nothing, since no pool
 * provides a shard with the first shard's name. */
static bool lacks_pool(struct shard_asker *asker)
{
    json_decref(shard_ask(asker, (const char *[]){"TAKE", SHARD_FIRST_NAME}, 2));
    return answer_of(asker->error).kind == ANSWER_NO_POOL;
}

static int add_from_pool(struct shard_options *o)
{
    const int code = add_shard(o, NULL, NULL);
    json_t *status = code == EXIT_OK ? shard_ask_status(&o->asker) : NULL;
    struct seeds added = {.n = 0};

    shard_add_seeds(shard_find(status, o->operands[0]), &added);
    json_decref(status);
    if (added.n > 0) {
        advise_groups(&o->asker.seeds, &added);
    }
    return code;
}

static int run_add(struct shard_options *o)
{
    struct shard_asker newcomer = {.seeds.n = 1, .wait_s = o->asker.wait_s};

    if (o->n_operands == 1 && lacks_pool(&o->asker)) {
        (void)shard_fail(&o->asker);
        return EXIT_USAGE;
    }
    if (o->n_operands == 1) {
        return add_from_pool(o);
    }
    if (!option_address("HOST:PORT", o->operands[1], &newcomer.seeds.at[0])) {
        return EXIT_USAGE;
    }
    if (waits_for_init(&newcomer.seeds.at[0], o->operands[1])) {
        return EXIT_FAILED;
    }
    json_t *self = shard_ask(&newcomer, (const char *[]){"SELF"}, 1);
    const int code = self != NULL ? add_shard(o, &newcomer.seeds, self) : shard_fail(&newcomer);
    json_decref(self);
    if (code == EXIT_OK) {
        advise_groups(&o->asker.seeds, &newcomer.seeds);
    }
    return code;
}

/* --- Moves -------------------------------------------------------------------------------------------------------- */

static int run_rebalance(struct shard_options *o)
{
    const char *const words[] = {"REBALANCE", o->by != NULL ? o->by : "memory", "DRY-RUN"};

    if (strcmp(words[1], "memory") != 0 && strcmp(words[1], "load") != 0) {
        fputs("lockstep shard: --by is memory or load\n", stderr);
        return EXIT_USAGE;
    }
    if (!o->dry_run) {
        return shard_submit_goal(&o->asker, words, 2, o->detach, NULL);
    }
    json_t *plan = shard_ask(&o->asker, words, 3);
    if (plan == NULL) {
        return shard_fail(&o->asker);
    }
    if (o->json) {
        json_print(json_incref(plan));
    } else {
        shard_print_plan(plan);
    }
    json_decref(plan);
    return EXIT_OK;
}

static int run_move(struct shard_options *o)
{
    return shard_submit_goal(&o->asker, (const char *[]){"MOVE", o->operands[0], o->operands[1]}, 3, o->detach, NULL);
}

static int run_remove(struct shard_options *o)
{
    const char *words[1 + NAMES_MAX] = {"REMOVE"};

    memcpy(words + 1, o->operands, o->n_operands * sizeof *words);
    json_t *before = shard_ask_current(&o->asker), *after = NULL;
    bool is_of_pool = false;
    for (unsigned i = 0; i < o->n_operands && before != NULL && !o->detach && !is_of_pool; i++) {
        is_of_pool = shard_may_be_of_pool(shard_find(before, o->operands[i]));
    }
    int code = before != NULL ? shard_submit_goal(&o->asker, words, 1 + o->n_operands, o->detach, &after)
                              : shard_fail(&o->asker);
    for (unsigned i = 0; i < o->n_operands && after != NULL; i++) {
        code = shard_report_retired(o->operands[i], before, after, o->asker.wait_s) == EXIT_OK ? code : EXIT_FAILED;
    }
    if (after != NULL && code == EXIT_OK && is_of_pool) {
        printf("Nodes of a pool need nothing: they return to it.\n");
    }
    json_decref(before);
    json_decref(after);
    return code;
}

static int run_stop(struct shard_options *o)
{
    json_t *reply = shard_ask(&o->asker, (const char *[]){"STOP"}, 1);

    if (reply == NULL) {
        return shard_fail(&o->asker);
    }
    json_decref(reply);
    puts("No further move begins. Those that are under way end by themselves.");
    return EXIT_OK;
}

static int run_confirm(struct shard_options *o)
{
    return shard_confirm(&o->asker.seeds, o->asker.wait_s);
}

static int run_recover(struct shard_options *o)
{
    struct shard_recover_options *r = &o->recovery;

    r->seeds = &o->asker.seeds;
    r->name = o->operands[0];
    r->wait_s = o->asker.wait_s;
    r->dry_run = o->dry_run;
    r->yes = o->yes;
    r->json = o->json;
    return r->join != NULL ? shard_join(r) : shard_recover(r);
}

/* --- The command line --------------------------------------------------------------------------------------------- */

static const struct action {
    const char *name, *synopsis;
    unsigned operands_min, operands_max, options;
    int (*run)(struct shard_options *o);
} actions[] = {
    {"status", "[--json]", 0, 0, JSON, run_status},
    {"check", "[--seconds N] [--json]", 0, 0, SECONDS | JSON, run_check},
    {"add", "NAME [HOST:PORT] [--together PREFIX]... [--yes]", 1, 2, TOGETHER | YES, run_add},
    {"rebalance", "[--by memory|load] [--detach | --dry-run]", 0, 0, BY | DRY_RUN | DETACH, run_rebalance},
    {"move", "SLOTS NAME [--detach]", 2, 2, DETACH, run_move},
    {"remove", "NAME... [--detach]", 1, NAMES_MAX, DETACH, run_remove},
    {"stop", "", 0, 0, 0, run_stop},
    {"confirm", "", 0, 0, 0, run_confirm},
    {"recover",
     "NAME --from PATH|--empty|--join HOST:PORT --to DATADIR --id N [--set-aside] [--nodes LIST] [--dry-run] [--yes] "
     "[--json]",
     1, 1, RECOVERY | DRY_RUN | YES | JSON, run_recover},
};

/* Runs an action, after rejecting the options that it does not support. Ignoring one could do harm, as in `remove
 * --dry-run`. */
static int run(const struct action *action, struct shard_options *o)
{
    const struct shard_recover_options *r = &o->recovery;
    const bool recovers = r->from != NULL || r->empty || r->join != NULL || r->to.path != NULL || r->to.set_aside ||
                          r->id != 0 || r->nodes != NULL;
    const unsigned given = (o->by != NULL ? BY : 0u) | (o->dry_run ? DRY_RUN : 0u) | (o->detach ? DETACH : 0u) |
                           (o->yes ? YES : 0u) | (o->seconds != UNSET ? SECONDS : 0u) | (recovers ? RECOVERY : 0u) |
                           (o->together.n > 0 ? TOGETHER : 0u);

    if (o->n_operands < action->operands_min || o->n_operands > action->operands_max ||
        (given & ~action->options) != 0) {
        fprintf(stderr, "Usage: lockstep shard %s %s\n(lockstep shard --help)\n", action->name, action->synopsis);
        return EXIT_USAGE;
    }
    if (!o->json || o->dry_run || (action->options & JSON) != 0) { /* these have JSON of their own */
        return action->run(o);
    }
    terminal_divert(true);
    const int code = action->run(o);
    terminal_divert(false);
    if (code == EXIT_OK) {
        (void)run_status(o);
    }
    return code;
}

static bool take_together(void *ctx, char *text)
{
    const struct iovec word = {text, strlen(text)};
    const char *problem = word.iov_len > 0 ? together_parse(ctx, word) : together_add(ctx, word);

    if (problem != NULL) {
        fprintf(stderr, "lockstep shard: --together \"%s\": %s\n", text, problem);
    }
    return problem == NULL;
}

int command_shard(int argc, char **argv)
{
    struct shard_options o = {.asker.wait_s = 60, .seconds = UNSET};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &o.asker.seeds},
                                        {.name = "by", .text = &o.by},
                                        {.name = "dry-run", .flag = &o.dry_run},
                                        {.name = "detach", .flag = &o.detach},
                                        {.name = "seconds", .u32 = &o.seconds, .min = 0, .max = 86400},
                                        {.name = "from", .text = &o.recovery.from},
                                        {.name = "empty", .flag = &o.recovery.empty},
                                        {.name = "to", .text = &o.recovery.to.path},
                                        {.name = "set-aside", .flag = &o.recovery.to.set_aside},
                                        {.name = "join", .text = &o.recovery.join},
                                        {.name = "id", .u64 = &o.recovery.id, .min = 1, .max = INT64_MAX},
                                        {.name = "nodes", .text = &o.recovery.nodes},
                                        {.name = "together", .take = take_together, .ctx = &o.together},
                                        {.name = "yes", .flag = &o.yes},
                                        {.name = "wait", .u32 = &o.asker.wait_s, .min = 0, .max = 86400},
                                        KEYS_RULE,
                                        {.name = "json", .flag = &o.json},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "ACTION", .operands_min = 1, .operands_max = 1 + NAMES_MAX};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    o.operands = argv + optind + 1;
    o.n_operands = (unsigned)(argc - optind - 1);
    for (size_t i = 0; i < sizeof actions / sizeof *actions; i++) {
        if (strcmp(argv[optind], actions[i].name) == 0) {
            return run(&actions[i], &o);
        }
    }
    fprintf(stderr, "lockstep shard: unknown action \"%s\" (lockstep shard --help)\n", argv[optind]);
    return EXIT_USAGE;
}
