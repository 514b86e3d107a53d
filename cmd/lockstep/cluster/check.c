/* `lockstep check`: compares the data of all nodes at the same log entry, while the cluster serves clients. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/regions/merge_check.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "cmd/topology/report/object.h"

#define TIMEOUT_MS_DEFAULT 2000
#define WAIT_S_DEFAULT 2
#define ATTEMPTS 12u
#define TIMEOUTS_MAX 4u /* after this many times --timeout-ms, an incomplete result is accepted */
#define LEAD_MIN 2u
#define DIGEST_MAX 20
#define OWNERS_PAUSE_MS 50u

static const char usage_text[] =
    "Usage: lockstep check [OPTION]...\n"
    "Check that all nodes of a running cluster hold the same data.\n"
    "\n"
    "Compares the digests of all keys at the same log entry. In a cluster with\n"
    "regions it does so for one group after the other. In a sharded cluster it does so\n"
    "for each shard, and checks that each slot has one owner.\n"
    "\n"
    "With merge prefixes it also compares the regions with each other. That is possible\n"
    "only at a moment when each has all writes of the others. It reads all these keys,\n"
    "and their writes wait meanwhile, as for KEYS.\n"
    "\n" SEEDS_TEXT "  --timeout-ms T          time to connect, and for each node to reach that entry\n"
    "                          (default 2000)\n"
    "  --wait SECONDS          how long to wait for the regions to converge (default 2)\n"
    "  --json                  print one JSON object\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  all nodes hold the same data\n"
    "  1  a node or region differs, a slot has no owner or several, or no comparison\n"
    "     was possible\n"
    "  2  wrong command line\n"
    "  3  those that answered hold the same data, but not all answered, or the\n"
    "     regions have not converged\n";

enum outcome {
    OUTCOME_DOWN,
    OUTCOME_DIGEST,
    OUTCOME_PASSED, /* the node was past that entry */
    OUTCOME_BEHIND  /* it did not reach that entry in time */
};

struct replica_check {
    const struct cluster_node *node;
    struct connection *connection;
    enum outcome outcome;
    char digest[DIGEST_MAX];
    /* The digest's formula, which may differ between versions. Only digests of one formula can be compared. */
    int64_t formula;
    char error[CONNECTION_ERROR_MAX];
};

struct check {
    const char *group; /* the group that is being checked, or "" without regions */
    const char *shard; /* the shard that is being checked, or NULL if the cluster has only one */
    char groups[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX]; /* the names of all groups */
    unsigned n_groups;
    struct seeds seeds;
    uint32_t timeout_ms, wait_s;
    bool json;
    struct cluster_view view;
    struct replica_check *replicas;
    uint64_t index;
};

/* --- One attempt ------------------------------------------------------------------------------------------------- */

/* Chooses the log entry. It must lie ahead of all nodes, since they keep no digests of the past: the newest entry if
 * nothing is written, otherwise one that is ahead by `lead` times the entries of a short pause. */
static uint64_t pick_index(const struct check *c, const struct cluster_node *leader, unsigned lead)
{
    struct node_status *now = malloc(sizeof *now);
    char error[CONNECTION_ERROR_MAX];
    uint64_t index = leader->status.last;
    pause_ms(50);
    if (now != NULL && node_status_fetch(&leader->member.address, c->timeout_ms, now, error) &&
        node_status_choose(now, c->group)) {
        const uint64_t written = now->last > leader->status.last ? now->last - leader->status.last : 0;
        index = now->last + written * lead;
    }
    free(now);
    return index;
}

static void ask(struct check *c, struct replica_check *r)
{
    char words[2][24];
    const char *argv[6] = {"LOCKSTEP", "DIGEST", words[0], words[1]};
    snprintf(words[0], sizeof words[0], "%" PRIu64, c->index);
    snprintf(words[1], sizeof words[1], "%u", c->timeout_ms > 60000 ? 60000 : c->timeout_ms);
    r->outcome = OUTCOME_DOWN;
    r->digest[0] = '\0';
    if (!r->node->up) {
        snprintf(r->error, sizeof r->error, "%s", r->node->error);
        return;
    }
    r->connection = connection_open(&r->node->member.address, c->timeout_ms + 2000, true, r->error);
    if (r->connection != NULL && !connection_send(r->connection, group_append_args(argv, 4, c->group), argv, NULL)) {
        snprintf(r->error, sizeof r->error, "%s", connection_error(r->connection));
        connection_close(r->connection);
        r->connection = NULL;
    }
}

static void hear(struct replica_check *r)
{
    struct reply_cursor cursor;
    struct reply_item item, digest;
    if (r->connection == NULL) {
        return;
    }
    if (!connection_read(r->connection, &cursor)) {
        snprintf(r->error, sizeof r->error, "%s", connection_error(r->connection));
    } else {
        bool ok = reply_read(&cursor, &item);
        if (ok && item.type == '*' && reply_read(&cursor, &digest) && reply_read(&cursor, &digest) &&
            digest.type == '$' && digest.len < DIGEST_MAX) {
            r->outcome = OUTCOME_DIGEST;
            snprintf(r->digest, sizeof r->digest, "%.*s", (int)digest.len, digest.text);
            r->formula = reply_read(&cursor, &item) && item.type == ':' ? item.integer : 1;
            r->error[0] = '\0';
        } else if (ok && item.type == '-') {
            r->outcome = reply_has_code(&item, "PASSED")     ? OUTCOME_PASSED
                         : reply_has_code(&item, "TRYAGAIN") ? OUTCOME_BEHIND
                                                             : OUTCOME_DOWN;
            snprintf(r->error, sizeof r->error, "%.*s", item.len < 250 ? (int)item.len : 250, item.text);
        }
    }
    connection_close(r->connection);
    r->connection = NULL;
}

/* Makes one attempt to get the digests of all nodes. Returns false if no leader was found. */
static bool attempt(struct check *c, unsigned lead, char error[CONNECTION_ERROR_MAX])
{
    free(c->replicas);
    cluster_view_free(&c->view);
    c->replicas = NULL;
    if (!cluster_view_get(&c->view, &c->seeds, c->timeout_ms, error) ||
        !cluster_view_choose(&c->view, c->group, error)) {
        return false;
    }
    c->replicas = calloc(c->view.n, sizeof *c->replicas);
    if (c->replicas == NULL || c->view.leader == NULL) {
        snprintf(error, CONNECTION_ERROR_MAX, "there is no leader: the nodes can't be compared now");
        return false;
    }
    c->index = pick_index(c, c->view.leader, lead);
    for (unsigned i = 0; i < c->view.n; i++) {
        c->replicas[i].node = &c->view.nodes[i];
        ask(c, &c->replicas[i]);
    }
    for (unsigned i = 0; i < c->view.n; i++) {
        hear(&c->replicas[i]);
    }
    return true;
}

static unsigned count(const struct check *c, enum outcome outcome)
{
    unsigned n = 0;
    for (unsigned i = 0; i < c->view.n; i++) {
        n += c->replicas[i].outcome == outcome;
    }
    return n;
}

/* Retries until all nodes report a digest for the chosen entry. `lead` grows if a node was past the entry already, and
 * drops to 0 if none reached it. Returns false and sets `error` if no node was asked. */
static bool attempts_run(struct check *c, char error[CONNECTION_ERROR_MAX])
{
    const uint64_t until_ms = now_ms() + (uint64_t)TIMEOUTS_MAX * c->timeout_ms;
    unsigned lead = LEAD_MIN;
    bool asked = false;
    for (unsigned i = 1; i <= ATTEMPTS; i++) {
        asked = attempt(c, lead, error);
        const bool passed = asked && count(c, OUTCOME_PASSED) > 0, behind = asked && count(c, OUTCOME_BEHIND) > 0;
        const bool all_missed = (passed || behind) && count(c, OUTCOME_DIGEST) == 0;
        if ((asked && !passed && !behind) || (now_ms() >= until_ms && !all_missed)) {
            break;
        }
        if (!c->json) {
            progress_wait("check", asked ? "not all nodes have reached the same log entry" : error);
        }
        lead = passed ? LEAD_MIN + i : all_missed ? 0 : lead;
    }
    return asked;
}

/* --- Telling ----------------------------------------------------------------------------------------------------- */

/* True if all digests have the same formula, so that they can be compared. */
static bool have_one_formula(const struct check *c)
{
    int64_t formula = 0;
    for (unsigned i = 0; i < c->view.n; i++) {
        const struct replica_check *r = &c->replicas[i];
        if (r->outcome == OUTCOME_DIGEST && formula != 0 && r->formula != formula) {
            return false;
        }
        formula = r->outcome == OUTCOME_DIGEST ? r->formula : formula;
    }
    return true;
}

/* True if the two replicas can be compared, and differ. */
static bool differ(const struct replica_check *a, const struct replica_check *b)
{
    return a->outcome == OUTCOME_DIGEST && b->outcome == OUTCOME_DIGEST && a->formula == b->formula &&
           strcmp(a->digest, b->digest) != 0;
}

static bool differs_from_any(const struct check *c, const struct replica_check *r)
{
    bool found = false;
    for (unsigned i = 0; i < c->view.n; i++) {
        found = found || differ(r, &c->replicas[i]);
    }
    return found;
}

/* Returns a node whose dataset more than half of all nodes share, or NULL if there is none. Nodes that are down count
 * towards the total, since they may have the same data as any other. */
static const struct replica_check *find_majority(const struct check *c)
{
    for (unsigned i = 0; i < c->view.n; i++) {
        const struct replica_check *r = &c->replicas[i];
        unsigned n = 0;
        for (unsigned k = 0; k < c->view.n; k++) {
            n += r->outcome == OUTCOME_DIGEST && c->replicas[k].outcome == OUTCOME_DIGEST &&
                 r->formula == c->replicas[k].formula && strcmp(r->digest, c->replicas[k].digest) == 0;
        }
        if (2 * n > c->view.n) {
            return r;
        }
    }
    return NULL;
}

static bool all_equal(const struct check *c)
{
    bool equal = true;
    for (unsigned i = 0; i < c->view.n; i++) {
        equal = equal && !differs_from_any(c, &c->replicas[i]);
    }
    return equal;
}

static const char *result_text(const struct check *c, const struct replica_check *r, bool equal)
{
    const struct replica_check *majority = find_majority(c);
    if (r->outcome != OUTCOME_DIGEST) {
        return r->error;
    }
    if (equal) {
        return "equal";
    }
    if (majority != NULL && majority->formula == r->formula) {
        return differ(majority, r) ? "DIFFERS" : "as most";
    }
    return differs_from_any(c, r) ? "differs from others" : "not compared";
}

static void advice_print(const struct check *c)
{
    if (find_majority(c) != NULL) {
        puts("The nodes hold different data. Replace the one that differs: lockstep member remove, then add a new node "
             "under a\nnew id. Keep its data directory for analysis.");
        return;
    }
    puts("The nodes hold different data. No majority has the same, so nobody can tell which node is right. Remove "
         "none.");
    if (count(c, OUTCOME_DIGEST) < c->view.n) {
        puts("Start the nodes that are down, and check again.");
    } else {
        puts("Keep copies of all data directories, and choose the data to keep yourself.");
    }
}

static json_t *result_json(const struct check *c, bool equal, bool complete)
{
    json_t *nodes = json_array();
    for (unsigned i = 0; i < c->view.n; i++) {
        const struct replica_check *r = &c->replicas[i];
        char address[ADDRESS_TEXT_MAX];
        address_format(address, &r->node->member.address);
        json_array_append_new(nodes, json_pack("{s:I, s:s, s:s, s:o, s:o}", "id", (json_int_t)r->node->member.id,
                                               "name", NODE_NAME(r->node->member.id, c->shard), "address", address,
                                               "digest", r->digest[0] != '\0' ? json_string(r->digest) : json_null(),
                                               "error", r->error[0] != '\0' ? json_string(r->error) : json_null()));
    }
    return json_pack("{s:b, s:b, s:I, s:o}", "equal", equal, "complete", complete, "index", (json_int_t)c->index,
                     "nodes", nodes);
}

static void table_print(const struct check *c, bool equal)
{
    const int width = c->shard != NULL ? 4 + (int)strlen(c->shard) : 6;

    if (c->shard != NULL) {
        printf("shard %s ", c->shard);
    }
    printf("%s%sat entry %" PRIu64 ":\n%-*s %-24s %-9s %-17s\n", c->group, c->group[0] != '\0' ? " " : "", c->index,
           width, "node", "address", "role", "digest");
    for (unsigned i = 0; i < c->view.n; i++) {
        const struct replica_check *r = &c->replicas[i];
        char address[ADDRESS_TEXT_MAX];
        address_format(address, &r->node->member.address);
        printf("%-*s %-24s %-9s %-17s %s\n", width, NODE_NAME(r->node->member.id, c->shard), address,
               r->node->up ? r->node->status.role : "down", r->digest[0] != '\0' ? r->digest : "-",
               result_text(c, r, equal));
    }
    if (!have_one_formula(c)) {
        puts("The nodes run versions that compute digests in different ways. Only nodes of one version were compared: "
             "check\n"
             "again after the upgrade.");
    }
    if (!equal) {
        advice_print(c);
    }
}

/* Checks one group. Returns the exit code; `*json` gets what is to be printed, if that was asked for. */
static int check_run(struct check *c, json_t **json)
{
    char error[CONNECTION_ERROR_MAX] = "";
    const bool asked = attempts_run(c, error);
    if (!asked || count(c, OUTCOME_DIGEST) == 0) {
        if (c->shard != NULL) {
            fprintf(stderr, "lockstep check: shard %s: ", c->shard);
        }
        fprintf(stderr, "%s%s%s%s\n", c->shard != NULL ? "" : "lockstep check: ", c->group,
                c->group[0] != '\0' ? ": " : "", asked ? "no node answered with its digest" : error);
        return EXIT_FAILED;
    }
    const bool equal = all_equal(c);
    const bool complete = count(c, OUTCOME_DIGEST) == c->view.n && have_one_formula(c);
    if (c->json) {
        *json = result_json(c, equal, complete);
    } else {
        table_print(c, equal);
        (void)fflush(stdout);
    }
    return !equal ? EXIT_FAILED : complete ? EXIT_OK : EXIT_PARTLY;
}

static int worse(int code, int other)
{
    return other == EXIT_FAILED || code == EXIT_OK ? other : code;
}

/* Checks each group, and appends to `results`. Returns the exit code of the worst result. */
static int each_group_run(struct check *c, json_t *results)
{
    int worst = EXIT_OK;
    for (unsigned i = 0; i < c->n_groups; i++) {
        json_t *result = NULL;
        c->group = c->groups[i];
        const int code = check_run(c, &result);
        worst = worse(worst, code);
        if (result != NULL) {
            json_object_update_new(
                result, json_pack("{s:s*, s:s*}", "shard", c->shard, "group", c->group[0] != '\0' ? c->group : NULL));
            json_array_append_new(results, result);
        }
    }
    return worst;
}

static int groups_run(struct check *c, const struct cluster_view *view)
{
    static struct merge_check merged; /* too large for the stack */
    json_t *results = json_array();

    /* Regions are compared first, since a node that resyncs delays the merging of another region. */
    merge_check_run(&merged, view, c->timeout_ms, 1000 * (uint64_t)c->wait_s);
    const int nodes = each_group_run(c, results), regions = merge_check_code(&merged);
    const int worst = worse(nodes, regions);
    if (c->json) {
        json_print(json_pack("{s:b, s:b, s:O, s:o*}", "equal", worst != EXIT_FAILED, "complete", worst == EXIT_OK,
                             "groups", results, "regions", merged.n > 0 ? merge_check_json(&merged) : NULL));
    } else if (merged.n > 0) {
        merge_check_print(&merged);
    }
    json_decref(results);
    return worst;
}

/* --- Shards ------------------------------------------------------------------------------------------------------- */

/* True if the leader of each shard has reported its slots. Otherwise the list has only hints. */
static bool all_have_reported(const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    bool all = !object_is(status, "state", "unknown");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        all = all && !object_is(json_array_get(shards, i), "state", "down");
    }
    return all;
}

static bool covers_slots(const struct check *c, const json_t *status)
{
    bool covers = true;
    for (unsigned i = 0; i < c->n_groups && covers; i++) {
        json_t *own = shard_list_narrow(status, c->groups[i]);
        covers = shard_list_covers_slots(own);
        json_decref(own);
    }
    return covers;
}

/* Polls the cluster status until each slot has one owner, or time runs out. The leaders answer at different times, so a
 * migration can make a slot briefly seem to have no owner, or two. */
static void await_cluster_status(const struct check *c, struct cluster_status *cluster_status)
{
    const uint64_t until_ms = now_ms() + (uint64_t)TIMEOUTS_MAX * c->timeout_ms;

    while ((cluster_status->list == NULL ||
            (all_have_reported(cluster_status->list) && !covers_slots(c, cluster_status->list))) &&
           now_ms() < until_ms) {
        pause_ms(OWNERS_PAUSE_MS);
        cluster_status_free(cluster_status);
        (void)cluster_status_get(cluster_status, &c->seeds, c->timeout_ms);
    }
}

static int owners_run(const struct check *c, const json_t *status)
{
    const int code = !all_have_reported(status) ? EXIT_PARTLY : covers_slots(c, status) ? EXIT_OK : EXIT_FAILED;
    if (!c->json) {
        puts(code == EXIT_OK       ? "Each slot has one owner."
             : code == EXIT_PARTLY ? "The owners of slots were not checked: not all shards have a leader that answers."
                                   : "Some slots have NO OWNER, OR SEVERAL: see lockstep shard status.");
    }
    return code;
}

/* True if all merge groups of the shard had the same slots, in both lists. Regions move slots one by one. */
static bool had_same_slots(const struct merge_check *merged, const char *shard, const json_t *before,
                           const json_t *after)
{
    json_t *model = shard_list_narrow(before, merged->groups[0].name);
    const char *ranges = object_text(shard_find(model, shard), "ranges");
    bool same = after != NULL;

    for (unsigned i = 0; i < 2 * merged->n && same; i++) {
        json_t *own = shard_list_narrow(i % 2 == 0 ? before : after, merged->groups[i / 2].name);
        same = object_is(shard_find(own, shard), "ranges", ranges);
        json_decref(own);
    }
    json_decref(model);
    return same;
}

/* Compares the regions of one shard, and adds to `results`. */
static int regions_run(const struct check *c, const struct cluster_view *view, const json_t *list, json_t *results)
{
    static struct merge_check merged; /* too large for the stack */
    char error[CONNECTION_ERROR_MAX];

    merge_check_run(&merged, view, c->timeout_ms, 1000 * (uint64_t)c->wait_s);
    if (merged.n == 0) {
        return EXIT_OK;
    }
    json_t *after = shard_list_get(view, c->timeout_ms, error);
    if (merged.why[0] == '\0' && !had_same_slots(&merged, c->shard, list, after)) {
        (void)snprintf(merged.why, sizeof merged.why, "slots are being moved");
    }
    json_decref(after);
    json_t *result = merge_check_json(&merged);
    json_object_set_new(result, "shard", json_string(c->shard));
    json_array_append_new(results, result);
    if (!c->json) {
        printf("shard %s:\n", c->shard);
        merge_check_print(&merged);
    }
    return merge_check_code(&merged);
}

static int shards_run(struct check *c, struct cluster_status *cluster_status)
{
    await_cluster_status(c, cluster_status);
    if (cluster_status->list == NULL) {
        fprintf(stderr, "lockstep check: %s\n",
                cluster_status->is_complete ? "the shards are changing: check again" : cluster_status->error);
        return EXIT_FAILED;
    }
    json_t *results = json_array(), *regions = json_array();
    int worst = EXIT_OK;
    for (unsigned i = 0; i < cluster_status->n; i++) {
        c->shard = cluster_status->shards[i].view.shard;
        c->seeds = cluster_status->shards[i].seeds;
        worst = worse(worst, regions_run(c, &cluster_status->shards[i].view, cluster_status->list, regions));
        worst = worse(worst, each_group_run(c, results));
    }
    const int owners = owners_run(c, cluster_status->list);
    worst = worse(worst, owners);
    if (c->json) {
        json_print(json_pack("{s:b, s:b, s:o, s:O, s:O*}", "equal", worst != EXIT_FAILED, "complete", worst == EXIT_OK,
                             "slots_owned_once", owners == EXIT_PARTLY ? json_null() : json_boolean(owners == EXIT_OK),
                             "shards", results, "shard_regions", json_array_size(regions) > 0 ? regions : NULL));
    }
    json_decref(regions);
    json_decref(results);
    return worst;
}

static int cluster_run(struct check *c, struct cluster_status *cluster_status)
{
    json_t *result = NULL;
    if (!cluster_status_get(cluster_status, &c->seeds, c->timeout_ms)) {
        fprintf(stderr, "lockstep check: %s\n", cluster_status->error);
        return EXIT_FAILED;
    }
    c->n_groups = cluster_view_groups(&cluster_status->own->view, c->groups);
    c->group = "";
    if (cluster_view_is_sharded(&cluster_status->own->view)) {
        return shards_run(c, cluster_status);
    }
    const int code = c->groups[0][0] != '\0' ? groups_run(c, &cluster_status->own->view) : check_run(c, &result);
    if (result != NULL) {
        json_print(result);
    }
    if (cluster_view_shard(&c->view) != NULL) { /* the nodes were still starting when first asked */
        fprintf(stderr, "lockstep check: the cluster has turned out to be sharded: run the command again\n");
        return EXIT_FAILED;
    }
    return code;
}

int command_check(int argc, char **argv)
{
    struct check c = {.timeout_ms = TIMEOUT_MS_DEFAULT, .wait_s = WAIT_S_DEFAULT};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &c.seeds},
                                        {.name = "timeout-ms", .u32 = &c.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "wait", .u32 = &c.wait_s, .min = 0, .max = 86400},
                                        {.name = "json", .flag = &c.json},
                                        {.name = NULL}};
    const struct command_line line = {.usage = usage_text, .rules = rules};
    int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    struct cluster_status cluster_status;
    code = cluster_run(&c, &cluster_status);
    cluster_status_free(&cluster_status);
    free(c.replicas);
    cluster_view_free(&c.view);
    return code;
}
