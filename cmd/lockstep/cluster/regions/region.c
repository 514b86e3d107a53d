/* `lockstep region`: shows the regions of a cluster, and moves the homes of groups. `lockstep group set`: changes what
 * a group survives. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/regions/region_name.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/cluster/view/locate.h"
#include "cmd/lockstep/cluster/regions/recover.h"
#include "cmd/lockstep/cluster/regions/region_status.h"
#include "cmd/lockstep/cluster/regions/thaw.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/terminal.h"
#include "consensus/members/region.h"
#include "store/merge.h"

#define TIMEOUT_MS_DEFAULT 1000
#define WATCH_MS 1000
#define POLL_MS 100

#define COMMON_OPTIONS_TEXT                                                                                            \
    SEEDS_TEXT                                                                                                         \
    "  --timeout-ms T          timeout to connect and for each reply (default 1000)\n"                                 \
    "  --wait SECONDS          how long to try and to wait for a change (default 60)\n"

static const char region_usage[] =
    "Usage: lockstep region [OPTION]... ACTION\n"
    "Show the regions of a cluster, add and remove them, and move the homes of groups.\n"
    "\n"
    "Actions:\n"
    "  status             show regions, groups, and replication lag\n"
    "  name REGION        put all nodes of a cluster without regions into this one\n"
    "  add REGION NODES   add a region of so many nodes in each shard, which wait as\n"
    "                     spares; all nodes restart, one after the other\n"
    "  move GROUP REGION  move the home of a group; its leader and its voters\n"
    "                     follow, without downtime\n"
    "  recover            when a region is lost for good: make new groups of all groups\n"
    "                     that have lost most of their voters, from the newest copies\n"
    "  remove REGION      remove all nodes of a region from the cluster\n"
    "  thaw               list the frozen shares of bounded counters: those of regions\n"
    "                     that were lost, and all after a restore\n"
    "  thaw WHOSE         release those of a region, of an origin, or `all`; needs --to\n"
    "                     or --write-off\n"
    "\n"
    "The cluster runs add, recover and remove as jobs, also after Ctrl-C: lockstep job.\n"
    "With shards, each action covers one shard after the other; recover --without only\n"
    "the shard of those nodes.\n" NODE_NAME_TEXT "\n" COMMON_OPTIONS_TEXT
    "  --watch                 status: show it again every second, until Ctrl-C\n"
    "  --json                  print one JSON object: the status, also after a\n"
    "                          change; thaw: the frozen shares\n"
    "  --home REGION           recover: home of the new groups (default: the region with\n"
    "                          the most nodes)\n"
    "  --without NODE[,...]    recover: these nodes are lost, too, or their copies\n"
    "                          can't be read; add: don't wait for this one node\n"
    "  --to REGION             thaw: this region gets the shares; units that the lost\n"
    "                          region sold last may be sold again\n"
    "  --write-off             thaw: subtract the shares from the counters\n"
    "  --yes                   recover: the lost nodes are stopped, don't ask;\n"
    "                          thaw: don't ask\n"
    "  --help                  show this help\n"
    "\n"
    "What status shows:\n"
    "  voters    where the nodes are that have to store a write\n"
    "  survives  what may fail without the loss of a write: a node, or a region\n"
    "  lag       a read from the copy in a region misses at most the writes of\n"
    "            this many milliseconds\n"
    "  merge lag the same for the keys of merge prefixes; up to 1000 while nothing\n"
    "            is written. A resync shows its progress instead\n"
    "  refused   decrements of bounded counters; like conflicts, since the start of\n"
    "            the group's leader. INFO merge has more\n"
    "\n"
    "Exit codes:\n"
    "  0  done; status: all nodes are up, and there is no warning\n" EXIT_CHANGE_TEXT
    "  3  status: a node is down, or there is a warning\n";

static const char group_usage[] =
    "Usage: lockstep group [OPTION]... ACTION\n"
    "Change a group of nodes, of which a cluster with regions has several.\n"
    "\n"
    "Actions:\n"
    "  set GROUP SETTING VALUE  change a setting; without regions there is only one\n"
    "                           group, and no GROUP\n"
    "  add GROUP REGION         add a group with its home in a region; all nodes\n"
    "                           restart, one after the other\n"
    "  repair GROUP NODE        give a node a new copy of the group, if its own one\n"
    "                           is damaged or lost; the node restarts\n"
    "\n"
    "The cluster runs add and repair as jobs, also after Ctrl-C: see lockstep job.\n"
    "With shards, set and add cover all of them.\n" NODE_NAME_TEXT "\n"
    "Settings:\n"
    "  survives node     all voters are at home: writes are fast, and stop while\n"
    "                    the region is lost\n"
    "  survives region   voters are in three regions: each write takes a round\n"
    "                    trip to the next one, and another region takes over\n"
    "  reads home        only the home answers linearizable reads from memory\n"
    "  reads everywhere  all regions do, and each write waits for all of them\n"
    "  election-timeout MS\n"
    "                    a leader that is silent for so long is replaced; at least\n"
    "                    four round trips between any two voters, each with a\n"
    "                    write to disk\n"
    "\n" COMMON_OPTIONS_TEXT "  --without NODE          add: this node is lost for good, and with it the\n"
    "                          keys of the group that only it has\n"
    "  --json                  afterwards print what `region status --json` does\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  the change is committed\n" EXIT_CHANGE_TEXT;

struct region_options {
    struct seeds seeds;
    uint32_t timeout_ms, wait_s;
    bool json, watch, yes, write_off;
    char *home, *without, *to;
};

/* Fills in `view` and `regions`, and returns 1. Otherwise sets `error`, and returns 0 if a retry may help, or -1 if the
 * cluster has no regions. */
static int regions_get(const struct region_options *o, struct cluster_view *view, struct regions *regions,
                       char error[CONNECTION_ERROR_MAX])
{
    if (!cluster_view_get(view, &o->seeds, o->timeout_ms, error)) {
        return 0;
    }
    regions_of(view, regions);
    if (regions->n > 0) {
        return 1;
    }
    const bool is_certain = view->leader != NULL; /* a node that starts does not know its groups yet */
    cluster_view_free(view);
    snprintf(error, CONNECTION_ERROR_MAX, "%s",
             is_certain ? "this cluster has no regions: `lockstep region name REGION` gives it the first one"
                        : "no node knows the regions of this cluster, and there is no leader");
    return is_certain ? -1 : 0;
}

/* --- Status ------------------------------------------------------------------------------------------------------- */

struct status_output {
    const struct region_options *options;
    json_t *json; /* NULL for text output */
};

/* With shards, the object is {"shards": [...]}, where each element has the format of an unsharded cluster. */
static int status_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    static struct regions regions; /* too large for the stack */
    const struct status_output *out = ctx;
    struct region_options o = *out->options;
    struct cluster_view view;
    char error[CONNECTION_ERROR_MAX];

    o.seeds = *seeds;
    const int found = regions_get(&o, &view, &regions, error);
    if (found != 1) {
        fprintf(stderr, "lockstep region: %s%s%s\n", shard != NULL ? shard : "", shard != NULL ? ": " : "", error);
        return shard != NULL && found == 0 ? EXIT_PARTLY : EXIT_FAILED;
    }
    if (out->json == NULL) {
        region_status_print(&regions);
    } else if (shard == NULL) {
        (void)json_object_update_new(out->json, region_status_json(&regions));
    } else {
        json_t *object = region_status_json(&regions);
        (void)json_object_set_new(object, "shard", json_string(shard));
        (void)json_object_update_missing_new(out->json, json_pack("{s:[]}", "shards"));
        (void)json_array_append_new(json_object_get(out->json, "shards"), object);
    }
    const int code = region_status_is_well(&regions) ? EXIT_OK : EXIT_PARTLY;
    cluster_view_free(&view);
    return code;
}

/* Returns the exit code. */
static int status_show(const struct region_options *o)
{
    const struct status_output out = {.options = o, .json = o->json ? json_object() : NULL};

    if (o->watch) {
        terminal_clear();
    }
    const int code = shard_list_visit(&(struct shard_visit){.command = "region",
                                                            .seeds = &o->seeds,
                                                            .timeout_ms = o->timeout_ms,
                                                            .is_quiet = o->json,
                                                            .goes_on = true,
                                                            .run = status_cb,
                                                            .ctx = &out});
    if (json_object_size(out.json) > 0) {
        json_print(json_incref(out.json));
    }
    json_decref(out.json);
    return code;
}

static int status(const struct region_options *o)
{
    int code = status_show(o);

    while (o->watch && fflush(stdout) == 0) {
        pause_ms(WATCH_MS);
        code = status_show(o);
    }
    return code;
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

struct setting {
    const char *group, *name, *value;
};

/* True if the voters and the leader are where the settings want them. */
static bool is_reached(const struct region_group *group)
{
    return !group->state->change_pending && group->leader != 0 && strcmp(group->state->move, "reached") == 0 &&
           group->state->move_waits[0] == '\0';
}

static bool is_timeout(const struct setting *s)
{
    return strcmp(s->name, "election-timeout") == 0;
}

static bool is_set(const struct region_group *group, const struct setting *s)
{
    const struct node_group *state = group->state;

    if (is_timeout(s)) {
        return state->election_timeout_ms == strtoul(s->value, NULL, 10) &&
               state->election_timeout_next_ms == state->election_timeout_ms;
    }
    if (strcmp(s->name, "home") == 0) {
        return strcmp(state->home, s->value) == 0;
    }
    if (strcmp(s->name, "survives") == 0) {
        return state->survives_region == (strcmp(s->value, "region") == 0);
    }
    return state->reads_everywhere == (strcmp(s->value, "everywhere") == 0);
}

/* True if the election timeout is too short for the round trips between voters, which the leader can't all measure. */
static bool is_too_short(const struct regions *regions, const struct region_group *group, const struct setting *s,
                         char text[LEADER_REPLY_MAX])
{
    const struct region_span span = regions_span(regions, group);

    if (!is_timeout(s) || strtoul(s->value, NULL, 10) >= span.timeout_ms) {
        return false;
    }
    snprintf(text, LEADER_REPLY_MAX,
             "elections need four round trips between any two voters, and one between %s and %s takes %" PRIu64
             " ms: choose at least %" PRIu64,
             regions->list[span.a].name, regions->list[span.b].name, regions->rtt_us[span.a][span.b] / 1000,
             span.timeout_ms);
    return true;
}

/* Sends the setting to the leader. Returns 0 if the caller should poll again, or -1 if the setting was refused. `text`
 * receives the reason. */
static int send_setting(const struct address *leader, const struct region_options *o, const char *group,
                        const struct setting *s, char text[LEADER_REPLY_MAX])
{
    const char *words[] = {"LOCKSTEP", "GROUP", group, s->name, s->value};
    char error[CONNECTION_ERROR_MAX];

    if (leader_ask(leader, o->timeout_ms, 5, words, error)) {
        snprintf(text, LEADER_REPLY_MAX, "the change was sent, but is not confirmed yet");
        return 0;
    }
    snprintf(text, LEADER_REPLY_MAX, "%.280s", leader_reason(error));
    return answer_is_transient(error) ? 0 : -1;
}

/* Takes one step towards the setting. Returns 1 if it is in effect, 0 if not yet, or -1 if it was refused. In the last
 * two cases, `text` receives the reason. */
static int change_step(const struct region_options *o, const struct setting *s, char text[LEADER_REPLY_MAX])
{
    static struct regions regions;
    struct cluster_view view;
    char error[CONNECTION_ERROR_MAX];
    int result = regions_get(o, &view, &regions, error);

    if (result != 1) {
        snprintf(text, LEADER_REPLY_MAX, "%.280s", error);
        return result;
    }
    result = 0;
    const struct region_group *group = regions_group(&regions, s->group);
    const struct address *leader = group != NULL ? regions_leader(&view, group) : NULL;
    if (group == NULL) {
        snprintf(text, LEADER_REPLY_MAX, "there is no group \"%.17s\": lockstep region status shows them", s->group);
        result = -1;
    } else if (is_set(group, s)) {
        snprintf(text, LEADER_REPLY_MAX, "the voters of %s are moving, one after the other%s%s", s->group,
                 group->state->move_waits[0] != '\0' ? ": " : "", group->state->move_waits);
        result = is_reached(group) || (is_timeout(s) && !group->state->change_pending) ? 1 : 0;
    } else if (is_too_short(&regions, group, s, text)) {
        result = -1;
    } else if (leader == NULL) {
        snprintf(text, LEADER_REPLY_MAX, "the group has no leader");
    } else {
        result = send_setting(leader, o, s->group, s, text);
    }
    cluster_view_free(&view);
    return result;
}

/* One step of changing the election timeout of a cluster without regions, whose only group has no name. */
static int timeout_step(const struct region_options *o, const struct setting *s, char text[LEADER_REPLY_MAX])
{
    struct cluster_view view;
    char error[CONNECTION_ERROR_MAX];
    int result = 0;

    if (!cluster_view_get(&view, &o->seeds, o->timeout_ms, error)) {
        snprintf(text, LEADER_REPLY_MAX, "%.280s", error);
        return 0;
    }
    const struct node_status *leader = view.leader != NULL ? &view.leader->status : NULL;
    if (leader == NULL) {
        snprintf(text, LEADER_REPLY_MAX, "no leader is known");
    } else if (leader->n_groups > 0) {
        snprintf(text, LEADER_REPLY_MAX, "this cluster has several groups: name one (lockstep region status)");
        result = -1;
    } else if (leader->election_timeout_ms == strtoul(s->value, NULL, 10) &&
               leader->election_timeout_next_ms == leader->election_timeout_ms) {
        result = leader->change_pending ? 0 : 1;
    } else {
        result = send_setting(&view.leader->member.address, o, "", s, text);
    }
    cluster_view_free(&view);
    return result;
}

static int change_shard(const struct region_options *o, const struct setting *s)
{
    const uint64_t began_ms = now_ms();
    char text[LEADER_REPLY_MAX] = "", told[LEADER_REPLY_MAX] = "";
    int result;

    while ((result = s->group[0] != '\0' ? change_step(o, s, text) : timeout_step(o, s, text)) == 0 &&
           (now_ms() - began_ms) / 1000 <= o->wait_s) {
        if (now_ms() > began_ms + 1000 && strcmp(text, told) != 0) {
            fprintf(stderr, "waiting: %s\n", text);
            memcpy(told, text, sizeof told);
        }
        pause_ms(POLL_MS);
    }
    if (result == 1) {
        printf("done: %s%s%s %s\n", s->group, s->group[0] != '\0' ? " " : "", s->name, s->value);
        return EXIT_OK;
    }
    fprintf(stderr, result == 0 ? "lockstep: not done yet: %s\n" : "lockstep: nothing was changed: %s\n", text);
    return EXIT_FAILED;
}

struct change {
    const struct region_options *options;
    const struct setting *setting;
};

static int change_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    const struct change *change = ctx;
    struct region_options o = *change->options;

    (void)shard;
    o.seeds = *seeds;
    return change_shard(&o, change->setting);
}

static int change(const char *command, const struct region_options *o, const struct setting *s)
{
    return shard_list_visit(&(struct shard_visit){.command = command,
                                                  .seeds = &o->seeds,
                                                  .timeout_ms = o->timeout_ms,
                                                  .run = change_cb,
                                                  .ctx = &(struct change){o, s}});
}

/* --- Jobs --------------------------------------------------------------------------------------------------------- */

static struct job_client job_client_of(const struct region_options *o, enum job_kind kind, const char *group,
                                       const char *region)
{
    struct job_client p = {
        .seeds = o->seeds, .wait_s = o->wait_s, .job = {.request.kind = kind, .timeout_ms = o->timeout_ms}};

    (void)snprintf(p.job.request.group, JOB_NAME_BYTES, "%s", group);
    (void)snprintf(p.job.request.region, JOB_NAME_BYTES, "%s", region);
    return p;
}

static bool run_job(struct job_client *p)
{
    const bool is_group = p->job.request.kind == JOB_GROUP_ADD || p->job.request.kind == JOB_GROUP_REPAIR;

    if (job_client_run(p)) {
        return true;
    }
    fprintf(stderr, "lockstep %s: %s: %s\n", is_group ? "group" : "region",
            is_group || p->job.phase > 0 || job_client_is_running(p) ? "not done yet" : "nothing was changed",
            p->job.text);
    (void)job_client_fail(p);
    return false;
}

static int region_add(const struct region_options *o, const char *region, uint64_t nodes)
{
    struct job_client p = job_client_of(o, JOB_REGION_ADD, "", region);

    p.job.request.number = nodes;
    const int code = job_client_exclude_node(&p, "region", o->without);
    if (code != EXIT_OK) {
        return code;
    }
    if (!run_job(&p)) {
        return EXIT_FAILED;
    }
    if (p.job.text[0] != '\0') {
        fprintf(stderr, "note: %s\n", p.job.text);
    }
    printf("done: %s is a region of the cluster\n", region);
    return EXIT_OK;
}

static int region_remove(const struct region_options *o, const char *region)
{
    struct job_client p = job_client_of(o, JOB_REGION_REMOVE, "", region);

    if (!run_job(&p)) {
        return EXIT_FAILED;
    }
    for (unsigned i = 0; i < p.n_shards && p.job.visit.n_lost > 0; i++) { /* a merge group takes two passes */
        job_client_print_heading(&p, i);
    }
    for (unsigned i = 0; i == 0 || i < p.n_shards; i++) {
        job_client_print_heading(&p, i);
        printf("done: the nodes of %s don't belong to the cluster any more. Stop those that still run\n", region);
    }
    return EXIT_OK;
}

static int group_add(const struct region_options *o, const char *group, const char *home)
{
    struct job_client p = job_client_of(o, JOB_GROUP_ADD, group, home);

    if (strchr(group, '+') != NULL) {
        fputs("lockstep group: only merge groups have a '+' in their names: `lockstep prefix merge` adds them\n",
              stderr);
        return EXIT_FAILED;
    }
    const int code = job_client_exclude_node(&p, "group", o->without);
    if (code != EXIT_OK) {
        return code;
    }
    if (!run_job(&p)) {
        return EXIT_FAILED;
    }
    printf("done: all nodes have the group %s. Give it prefixes: lockstep prefix give PREFIX %s\n", group, group);
    return EXIT_OK;
}

static int group_repair(const struct region_options *o, const char *group, uint64_t node)
{
    struct job_client p = job_client_of(o, JOB_GROUP_REPAIR, group, "");

    p.job.request.number = node;
    if (!run_job(&p)) {
        return EXIT_FAILED;
    }
    printf("done: node %s has a new copy of %s\n", NODE_NAME(node, p.shard), group);
    return EXIT_OK;
}

/* Parses a comma-separated list of nodes. On failure, prints why and returns false. */
static bool read_without(const char *text, struct node_set *without, struct node_name *name)
{
    char word[sizeof(struct node_name_text) + 1];

    for (const char *at = text; at != NULL; at = strchr(at, ',') != NULL ? strchr(at, ',') + 1 : NULL) {
        const struct node_name before = *name;
        (void)snprintf(word, sizeof word, "%.*s", (int)strcspn(at, ","), at);
        if (without->n == NODE_GROUP_MEMBERS_MAX) {
            fprintf(stderr, "lockstep: --without takes at most %u nodes\n", NODE_GROUP_MEMBERS_MAX);
            return false;
        }
        if (!node_name_parse("--without", word, name)) {
            return false;
        }
        if (without->n > 0 && strcmp(before.shard, name->shard) != 0) {
            fprintf(stderr, "lockstep: --without takes nodes of one shard: run the command once for each\n");
            return false;
        }
        node_set_add(without, name->id);
    }
    return true;
}

static int recover(const struct region_options *o)
{
    const struct node_search search = {
        .command = "region", .timeout_ms = o->timeout_ms, .wait_s = o->wait_s, .risk = o->yes ? NULL : "give up"};
    struct node_name name = {0};
    struct recover_options r = {.client = job_client_of(o, JOB_REGION_RECOVER, "", o->home != NULL ? o->home : ""),
                                .yes = o->yes};

    if (o->without == NULL) {
        return region_recover_shards(&r);
    }
    if (!read_without(o->without, &r.client.job.without, &name)) {
        return EXIT_USAGE;
    }
    return node_locate(&search, &name, &r.client.seeds) == EXIT_OK && recover_begin(&r) == EXIT_OK
               ? recover_finish(&r.client)
               : EXIT_FAILED;
}

/* --- The commands ------------------------------------------------------------------------------------------------- */

static int wrong(const char *command, const char *wants)
{
    fprintf(stderr, "lockstep %s: give %s (lockstep %s --help)\n", command, wants, command);
    return EXIT_USAGE;
}

static int changed(const struct region_options *o, int code)
{
    terminal_divert(false);
    if (o->json && code == EXIT_OK) {
        (void)status_show(o);
    }
    return code;
}

static int thaw(const struct region_options *o, const char *whose)
{
    if ((o->to != NULL) + o->write_off != (whose != NULL)) {
        return wrong("region", "thaw alone, thaw WHOSE --to REGION, or thaw WHOSE --write-off");
    }
    return region_thaw(&(struct thaw_options){.seeds = &o->seeds,
                                              .timeout_ms = o->timeout_ms,
                                              .wait_s = o->wait_s,
                                              .whose = whose,
                                              .to = o->to,
                                              .json = o->json,
                                              .yes = o->yes});
}

/* Adds a region of `nodes` nodes. If `nodes` is NULL, names the first region instead. */
static int grow(const struct region_options *o, const char *region, const char *nodes)
{
    uint64_t n = 0;

    if (!region_name_is_valid(region)) {
        return wrong("region", "a REGION of 1 to 16 lower-case letters, digits and '-', a letter first");
    }
    if (nodes != NULL && !option_u64("NODES", nodes, 1, NODE_GROUP_MEMBERS_MAX, &n)) {
        return EXIT_USAGE;
    }
    const struct naming_options naming = {
        .seeds = &o->seeds, .timeout_ms = o->timeout_ms, .wait_s = o->wait_s, .region = region};
    return changed(o, nodes != NULL ? region_add(o, region, n) : region_name(&naming));
}

int command_region(int argc, char **argv)
{
    struct region_options o = {.timeout_ms = TIMEOUT_MS_DEFAULT, .wait_s = 60};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &o.seeds},
                                        {.name = "timeout-ms", .u32 = &o.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "wait", .u32 = &o.wait_s, .min = 0, .max = 86400},
                                        {.name = "watch", .flag = &o.watch},
                                        {.name = "json", .flag = &o.json},
                                        {.name = "home", .text = &o.home},
                                        {.name = "without", .text = &o.without},
                                        {.name = "to", .text = &o.to},
                                        {.name = "write-off", .flag = &o.write_off},
                                        {.name = "yes", .flag = &o.yes},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = region_usage, .rules = rules, .operands = "ACTION", .operands_min = 1, .operands_max = 3};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (strcmp(argv[optind], "status") == 0 && argc - optind == 1) {
        return status(&o);
    }
    terminal_divert(o.json);
    if (strcmp(argv[optind], "name") == 0 && argc - optind == 2) {
        return grow(&o, argv[optind + 1], NULL);
    }
    if (strcmp(argv[optind], "add") == 0 && argc - optind == 3) {
        return grow(&o, argv[optind + 1], argv[optind + 2]);
    }
    if (strcmp(argv[optind], "move") == 0 && argc - optind == 3) {
        /* The nodes would accept any region, because `region remove` needs that. */
        if (store_is_merge_group(argv[optind + 1]) && !region_has_merge_group(argv[optind + 2], argv[optind + 1])) {
            fprintf(stderr,
                    "lockstep: nothing was changed: a merge group serves only its own region, and stays there\n");
            return EXIT_FAILED;
        }
        const struct setting s = {.group = argv[optind + 1], .name = "home", .value = argv[optind + 2]};
        return changed(&o, change("region", &o, &s));
    }
    if (strcmp(argv[optind], "recover") == 0 && argc - optind == 1) {
        return changed(&o, recover(&o));
    }
    if (strcmp(argv[optind], "remove") == 0 && argc - optind == 2) {
        return changed(&o, region_remove(&o, argv[optind + 1]));
    }
    if (strcmp(argv[optind], "thaw") == 0 && argc - optind <= 2) {
        return thaw(&o, argc - optind == 2 ? argv[optind + 1] : NULL);
    }
    return wrong("region",
                 "status, name REGION, add REGION NODES, move GROUP REGION, recover, remove REGION, or thaw [WHOSE]");
}

/* Sets the election timeout of a cluster without regions, which has no status of groups to print. */
static int timeout_set(const struct region_options *o, const struct setting *s)
{
    const int code = change("group", o, s);

    terminal_divert(false);
    if (o->json && code == EXIT_OK) {
        json_print(json_pack("{s:I}", "election_timeout_ms", (json_int_t)strtoll(s->value, NULL, 10)));
    }
    return code;
}

int command_group(int argc, char **argv)
{
    struct region_options o = {.timeout_ms = TIMEOUT_MS_DEFAULT, .wait_s = 60};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &o.seeds},
                                        {.name = "timeout-ms", .u32 = &o.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "wait", .u32 = &o.wait_s, .min = 0, .max = 86400},
                                        {.name = "without", .text = &o.without},
                                        {.name = "json", .flag = &o.json},
                                        {.name = NULL}};
    const struct command_line line = {.usage = group_usage,
                                      .rules = rules,
                                      .operands = "ACTION with its arguments",
                                      .operands_min = 3,
                                      .operands_max = 4};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    terminal_divert(o.json);
    if (strcmp(argv[optind], "repair") == 0 && argc - optind == 3) {
        const struct node_search search = {
            .command = "group", .timeout_ms = o.timeout_ms, .wait_s = o.wait_s, .risk = "repair"};
        struct node_name node;
        if (!node_name_parse("NODE", argv[optind + 2], &node)) {
            return EXIT_USAGE;
        }
        return node_locate(&search, &node, &o.seeds) == EXIT_OK
                   ? changed(&o, group_repair(&o, argv[optind + 1], node.id))
                   : EXIT_FAILED;
    }
    if (strcmp(argv[optind], "add") == 0 && argc - optind == 3) {
        return changed(&o, group_add(&o, argv[optind + 1], argv[optind + 2]));
    }
    const bool has_group = argc - optind == 4;
    if (strcmp(argv[optind], "set") != 0 || (!has_group && strcmp(argv[optind + 1], "election-timeout") != 0)) {
        return wrong("group", "set GROUP SETTING VALUE, add GROUP REGION, or repair GROUP NODE");
    }
    const struct setting s = {
        .group = has_group ? argv[optind + 1] : "", .name = argv[argc - 2], .value = argv[argc - 1]};
    const bool survives =
        strcmp(s.name, "survives") == 0 && (strcmp(s.value, "node") == 0 || strcmp(s.value, "region") == 0);
    const bool reads =
        strcmp(s.name, "reads") == 0 && (strcmp(s.value, "home") == 0 || strcmp(s.value, "everywhere") == 0);
    if (!survives && !reads && !is_timeout(&s)) {
        return wrong("group", "set GROUP survives node|region, set GROUP reads home|everywhere, or set GROUP "
                              "election-timeout MS");
    }
    if (is_timeout(&s) && !option_u64("MS", s.value, 20, 60000, &(uint64_t){0})) {
        return EXIT_USAGE;
    }
    return has_group ? changed(&o, change("group", &o, &s)) : timeout_set(&o, &s);
}
