/* `lockstep upgrade`: raises the cluster's feature level once all nodes run a version that understands it. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/status/health.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"

#define TIMEOUT_MS_DEFAULT 2000

static const char usage_text[] =
    "Usage: lockstep upgrade [LEVEL] [OPTION]...\n"
    "Switch on the new features of a version, once all nodes run it.\n"
    "\n"
    "Raises the cluster's feature level to LEVEL, or to the highest that any node\n"
    "knows. If a node is down or too old, the command names it and changes nothing.\n"
    "The level can never be lowered. Older versions then refuse to start.\n"
    "It checks the nodes of all shards and regions first, and then raises one group\n"
    "after the other. After an interruption, run it again.\n"
    "\n" SEEDS_TEXT "  --timeout-ms T          timeout to connect and for each reply (default 2000)\n"
    "  --wait SECONDS          how long to try (default 30)\n"
    "  --json                  print one JSON object\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  all nodes use the level\n" EXIT_CHANGE_TEXT;

struct upgrade {
    char group[NODE_GROUP_NAME_MAX]; /* the group being upgraded, or "" if the cluster has only one */
    char label[64];                  /* that group or shard, for the beginning of messages */
    struct seeds seeds;
    uint32_t timeout_ms, wait_s;
    uint64_t level;  /* the target level, or 0 for the highest that any node understands */
    uint64_t from;   /* the group's previous level, or 0 while it is unknown */
    json_t *results; /* with --json, a result for each finished group; otherwise NULL */
    char text[LEADER_REPLY_MAX];
};

static bool ask(struct upgrade *u, const struct address *leader)
{
    char level[24];
    const char *argv[5] = {"LOCKSTEP", "UPGRADE", level};

    snprintf(level, sizeof level, "%" PRIu64, u->level);
    return leader_ask(leader, u->timeout_ms, group_append_args(argv, 3, u->group), argv, u->text);
}

static uint64_t highest_level(const struct cluster_view *view)
{
    uint64_t highest = 0;

    for (unsigned i = 0; i < view->n; i++) {
        const struct cluster_node *node = &view->nodes[i];
        highest = node->up && node->status.feature_level_max > highest ? node->status.feature_level_max : highest;
    }
    return highest;
}

/* Looks at the cluster once and asks for the change if it is needed. Returns true when there is nothing more to do;
 * `*code` is the exit code. */
static bool step(struct upgrade *u, const struct cluster_view *view, int *code)
{
    if (view->leader == NULL) {
        snprintf(u->text, LEADER_REPLY_MAX, "!no leader is known");
        return false;
    }
    const struct node_status *leader = &view->leader->status;
    if (leader->feature_level == 0) {
        snprintf(u->text, LEADER_REPLY_MAX, "-ERR the version of the leader has no feature levels: upgrade it first");
        *code = EXIT_FAILED;
        return true;
    }
    u->from = u->from != 0 ? u->from : leader->feature_level;
    const uint64_t highest = highest_level(view);
    if (leader->feature_level_max < u->level && u->level <= highest) {
        snprintf(u->text, LEADER_REPLY_MAX,
                 "-ERR node %s, the leader, runs an older version, which understands feature level %" PRIu64
                 " and not %" PRIu64 ": upgrade it first",
                 NODE_NAME(leader->id, view->shard), leader->feature_level_max, u->level);
        *code = EXIT_FAILED;
        return true;
    }
    if (leader->feature_level == u->level && !leader->change_pending) {
        if (u->results != NULL) {
            json_array_append_new(u->results, json_pack("{s:s, s:s, s:I}", "shard", view->shard, "group", u->group,
                                                        "was", (json_int_t)u->from));
        } else if (u->from == u->level) {
            printf("%sfeature level %" PRIu64 " already, the highest that the leader knows is %" PRIu64 "\n", u->label,
                   u->level, leader->feature_level_max);
        } else {
            printf("%sfeature level %" PRIu64 ", was %" PRIu64 "\n", u->label, u->level, u->from);
        }
        (void)fflush(stdout);
        *code = EXIT_OK;
        return true;
    }
    *code = EXIT_FAILED;
    return !leader->change_pending && !ask(u, &view->leader->member.address) && !answer_is_transient(u->text);
}

/* Returns a node that answers but lacks the group, or 0 if there is none. The leader considers such a node down. */
static uint64_t find_lacking(const struct cluster_view *view, const char *group)
{
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        if (node->up && node->status.n_groups > 0 && node_status_group(&node->status, group) == NULL) {
            return node->member.id;
        }
    }
    return 0;
}

/* Looks at the cluster and asks for the change, until it is done. It gives up a second after `until_ms`, so that
 * --wait 0 has time to see the change committed. */
static int group_run(struct upgrade *u, uint64_t until_ms)
{
    char error[CONNECTION_ERROR_MAX] = "";
    int code = EXIT_FAILED;
    bool done = false;
    uint64_t lacking;

    u->from = 0;
    do {
        struct cluster_view view;
        const bool is_seen = cluster_view_get(&view, &u->seeds, u->timeout_ms, error);
        lacking = is_seen ? find_lacking(&view, u->group) : 0;
        if (is_seen && cluster_view_choose(&view, u->group, error)) {
            done = step(u, &view, &code);
        } else {
            snprintf(u->text, LEADER_REPLY_MAX, "!%.280s", error);
        }
        cluster_view_free(&view);
        if (!done) {
            progress_wait("upgrade", u->text[0] == '+' || u->text[0] == '\0' ? "a change is being committed"
                                                                             : leader_reason(u->text));
            pause_ms(100);
        }
    } while (!done && now_ms() < until_ms + 1000);
    if (!done || code != EXIT_OK) {
        if (lacking != 0) {
            snprintf(u->text, LEADER_REPLY_MAX,
                     "!node %" PRIu64 " lacks this group: first repeat the command that adds or removes it", lacking);
        }
        fprintf(stderr, "lockstep upgrade: %s%s\n", u->label,
                u->text[0] == '+' ? "the change was sent, but is not confirmed yet: run the command again"
                                  : u->text + 1);
        return EXIT_FAILED;
    }
    return code;
}

/* Upgrades each group in turn, since each has its own feature level. */
static int groups_run(struct upgrade *u, const struct cluster_view *view, uint64_t until_ms)
{
    const char *shard = view->shard;
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    const unsigned n = cluster_view_groups(view, names);
    int code = EXIT_OK;

    for (unsigned i = 0; i < n && code == EXIT_OK; i++) {
        snprintf(u->label, sizeof u->label, "%s%.32s%s%.16s%s", shard[0] != '\0' ? "shard " : "", shard,
                 shard[0] != '\0' ? ": " : "", names[i], names[i][0] != '\0' ? ": " : "");
        memcpy(u->group, names[i], sizeof u->group);
        code = group_run(u, until_ms);
    }
    return code;
}

/* True if all nodes of all shards are up and understand `level`. A leader checks only its own members, and a raised
 * level can't be lowered if a later shard refuses. */
static bool all_are_ready(const struct cluster_status *cluster_status, uint64_t level)
{
    bool ready = true;

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct cluster_node *node = at.node;
        const struct node_name_text name = node_name_format(node->member.id, at.view->shard);
        if (!node->up) {
            fprintf(stderr, "lockstep upgrade: the version of node %s is unknown (%s): start it, or remove it\n",
                    name.text, node->error);
        } else if (node->status.feature_level_max < level) {
            fprintf(stderr,
                    "lockstep upgrade: node %s runs version %s, which understands feature level %" PRIu64
                    " only, not %" PRIu64 ": upgrade it first\n",
                    name.text, node->status.version, node->status.feature_level_max, level);
        }
        ready = ready && node->up && node->status.feature_level_max >= level;
    }
    return ready;
}

static int shards_run(struct upgrade *u, const struct cluster_status *cluster_status, uint64_t until_ms)
{
    const struct levels levels = health_levels(cluster_status);
    int code = EXIT_OK;

    u->level = u->level != 0 ? u->level : levels.known_by_any;
    if (cluster_status->n > 1 && levels.used < u->level && !all_are_ready(cluster_status, u->level)) {
        fputs("lockstep upgrade: nothing was changed\n", stderr);
        return EXIT_FAILED;
    }
    for (unsigned i = 0; i < cluster_status->n && code == EXIT_OK; i++) {
        u->seeds = cluster_status->shards[i].seeds;
        code = groups_run(u, &cluster_status->shards[i].view, until_ms);
    }
    return code;
}

/* True if each shard has a leader. Only a leader knows the level and the groups of its shard. */
static bool all_are_led(struct cluster_status *cluster_status)
{
    for (unsigned i = 0; i < cluster_status->n; i++) {
        if (cluster_status->shards[i].view.leader == NULL) {
            snprintf(cluster_status->error, sizeof cluster_status->error, "shard %s has no leader",
                     cluster_status->shards[i].view.shard);
            return false;
        }
    }
    return true;
}

static int run(struct upgrade *u)
{
    const uint64_t until_ms = now_ms() + (uint64_t)u->wait_s * 1000;
    struct cluster_status cluster_status;

    while (!cluster_status_get(&cluster_status, &u->seeds, u->timeout_ms) ||
           !cluster_status_confirm(&cluster_status, u->timeout_ms) || !all_are_led(&cluster_status)) {
        if (now_ms() >= until_ms) {
            fprintf(stderr, "lockstep upgrade: %s\n", cluster_status.error);
            cluster_status_free(&cluster_status);
            return EXIT_FAILED;
        }
        progress_wait("upgrade", cluster_status.error);
        cluster_status_free(&cluster_status);
        pause_ms(100);
    }
    const int code = shards_run(u, &cluster_status, until_ms);
    cluster_status_free(&cluster_status);
    return code;
}

int command_upgrade(int argc, char **argv)
{
    struct upgrade u = {.timeout_ms = TIMEOUT_MS_DEFAULT, .wait_s = 30};
    bool json = false;
    const struct option_rule rules[] = {{.name = "addr", .seeds = &u.seeds},
                                        {.name = "timeout-ms", .u32 = &u.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "wait", .u32 = &u.wait_s, .min = 0, .max = 86400},
                                        {.name = "json", .flag = &json},
                                        {.name = NULL}};
    const struct command_line line = {.usage = usage_text, .rules = rules, .operands = "LEVEL", .operands_max = 1};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (optind < argc && !option_u64("LEVEL", argv[optind], 1, UINT32_MAX, &u.level)) {
        return EXIT_USAGE;
    }
    u.results = json ? json_array() : NULL;
    const int result = run(&u);
    if (json) {
        json_print(json_pack("{s:b, s:o?, s:o}", "done", result == EXIT_OK, "feature_level",
                             result == EXIT_OK ? json_integer((json_int_t)u.level) : NULL, "groups", u.results));
    }
    return result;
}
