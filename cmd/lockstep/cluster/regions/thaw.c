#include "cmd/lockstep/cluster/regions/thaw.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/files/shard_text.h"
#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/question.h"
#include "cmd/lockstep/terminal.h"
#include "consensus/members/region.h"
#include "store/merge.h"

/* A line of LOCKSTEP FROZEN LIST. */
struct holder {
    uint32_t origin;
    uint64_t units;
    char region[NODE_GROUP_NAME_MAX], state[16];
};

struct holders {
    struct holder at[STORE_MERGE_ORIGINS_MAX];
    unsigned n;
};

struct thaw {
    const struct thaw_options *options;
    const struct seeds *seeds; /* of the shard that is being visited */
    struct holders sums;       /* the totals over all shards */
    struct cluster_view view;
    struct regions regions;
    struct address node;    /* the node that answered last */
    struct holders holders; /* that node's list */
    struct holders chosen;
    char text[LEADER_REPLY_MAX];
};

/* --- The list ----------------------------------------------------------------------------------------------------- */

static enum plan_result read_holders(struct thaw *t, struct reply_cursor cursor)
{
    struct reply_item item = {.type = 0};
    char line[LEADER_REPLY_MAX];

    if (!reply_read(&cursor, &item) || item.type != '*') {
        snprintf(line, sizeof line, "-%.*s", (int)item.len, item.text != NULL ? item.text : "");
        snprintf(t->text, sizeof t->text, "%s", leader_reason(line));
        return answer_is_transient(line) ? WAITS : REFUSED;
    }
    for (t->holders.n = 0; t->holders.n < STORE_MERGE_ORIGINS_MAX && reply_read(&cursor, &item); t->holders.n++) {
        struct holder *h = &t->holders.at[t->holders.n];
        snprintf(line, sizeof line, "%.*s", (int)item.len, item.text != NULL ? item.text : "");
        if (sscanf(line, "%" SCNu32 " %16s %" SCNu64 " %15s", &h->origin, h->region, &h->units, h->state) != 4) {
            snprintf(t->text, sizeof t->text, "the node's list of frozen shares is malformed");
            return REFUSED;
        }
    }
    return DONE;
}

/* The node visits all keys for this, so the answer may take as long as the whole command. */
static enum plan_result ask_holders(struct thaw *t, const struct address *node)
{
    struct ask ask = {.argc = 3,
                      .argv = (const char *[]){"LOCKSTEP", "FROZEN", "LIST"},
                      .timeout_ms = t->options->timeout_ms,
                      .answer_ms = t->options->timeout_ms + 1000 * t->options->wait_s};
    enum plan_result result = WAITS;

    if (ask_once(&ask, node)) {
        t->node = *node;
        result = read_holders(t, ask.reply);
    } else {
        snprintf(t->text, sizeof t->text, "%.280s", ask.error);
    }
    ask_fini(&ask);
    return result;
}

/* Asks the leader of a merge group: that of the receiving region, if there is one. */
static enum plan_result fetch_shares(void *ctx)
{
    struct thaw *t = ctx;
    const char *to = t->options->to;
    bool exists = false;

    if (!steps_refresh(t->seeds, t->options->timeout_ms, &t->view, &t->regions, t->text)) {
        return WAITS;
    }
    for (unsigned g = 0; g < t->regions.n_groups; g++) {
        const struct region_group *group = &t->regions.groups[g];
        const char *name = group->state->name;
        if (store_is_merge_group(name) && (to == NULL || region_has_merge_group(to, name))) {
            const struct address *leader = regions_leader(&t->view, group);
            exists = true;
            if (leader != NULL) {
                return ask_holders(t, leader);
            }
        }
    }
    snprintf(t->text, sizeof t->text, "%.16s has no merge group%s", to != NULL ? to : "the cluster",
             exists ? " with a leader" : ": lockstep region status shows the groups");
    return exists || t->view.leader == NULL ? WAITS : REFUSED;
}

static void print_holders(const struct holders *holders)
{
    printf("%-16s  %10s  %12s  %s\n", "REGION", "ORIGIN", "UNITS", "STATE");
    for (const struct holder *h = holders->at; h < holders->at + holders->n; h++) {
        printf("%-16s  %10" PRIu32 "  %12" PRIu64 "  %s\n", h->region, h->origin, h->units, h->state);
    }
}

static void print_holders_json(const struct holders *holders)
{
    json_t *rows = json_array();

    for (const struct holder *h = holders->at; h < holders->at + holders->n; h++) {
        json_array_append_new(rows, json_pack("{s:s, s:I, s:I, s:s}", "region", h->region, "origin",
                                              (json_int_t)h->origin, "units", (json_int_t)h->units, "state", h->state));
    }
    json_print(json_pack("{s:o}", "frozen", rows));
}

/* --- The decision ------------------------------------------------------------------------------------------------- */

/* Asks a node to record that the region `to` gets the shares of a retired origin. */
static enum plan_result decide(const struct address *node, unsigned timeout_ms, uint32_t origin, const char *to,
                               char text[LEADER_REPLY_MAX])
{
    char number[16], reply[LEADER_REPLY_MAX];
    const char *const words[] = {"LOCKSTEP", "FROZEN", to != NULL ? "GIVE" : "WRITE-OFF", number, to};

    snprintf(number, sizeof number, "%" PRIu32, origin);
    if (leader_ask(node, timeout_ms, to != NULL ? 5 : 4, words, reply)) {
        return DONE;
    }
    snprintf(text, LEADER_REPLY_MAX, "origin %s: %.260s", number, leader_reason(reply));
    return answer_is_transient(reply) ? WAITS : REFUSED;
}

static void choose(struct thaw *t)
{
    const char *whose = t->options->whose;
    char number[16];

    for (const struct holder *h = t->sums.at; h < t->sums.at + t->sums.n; h++) {
        snprintf(number, sizeof number, "%" PRIu32, h->origin);
        if (strcmp(whose, "all") == 0 || strcmp(whose, h->region) == 0 || strcmp(whose, number) == 0) {
            t->chosen.at[t->chosen.n++] = *h;
        }
    }
}

static bool confirm(const struct thaw *t)
{
    text_print(t->options->to != NULL
                   ? "The last sales of a lost region may have reached no other region. Those units are among these, "
                     "and would be sold a second time. The decision is final."
                   : "The counters drop by these units. The decision is final.");
    printf("Type yes to continue: ");
    return question_is_confirmed(stdout);
}

static bool has_units(const struct holders *holders, uint32_t origin)
{
    bool found = false;

    for (unsigned i = 0; i < holders->n; i++) {
        found = found || holders->at[i].origin == origin;
    }
    return found;
}

static enum plan_result step(void *ctx)
{
    struct thaw *t = ctx;
    enum plan_result result = fetch_shares(t);

    for (unsigned i = 0; i < t->chosen.n && result == DONE; i++) {
        if (has_units(&t->holders, t->chosen.at[i].origin)) { /* another shard may not know the origin */
            result = decide(&t->node, t->options->timeout_ms, t->chosen.at[i].origin, t->options->to, t->text);
        }
    }
    for (unsigned i = 0; i < t->chosen.n && result == DONE; i++) {
        if (has_units(&t->holders, t->chosen.at[i].origin)) {
            snprintf(t->text, sizeof t->text,
                     "the decision is recorded, and takes effect when all regions have compared their keys");
            result = WAITS;
        }
    }
    return result;
}

/* --- All shards --------------------------------------------------------------------------------------------------- */

static void add_holders(struct holders *sums, const struct holders *holders)
{
    for (const struct holder *h = holders->at; h < holders->at + holders->n; h++) {
        unsigned i = 0;
        while (i < sums->n && sums->at[i].origin != h->origin) {
            i++;
        }
        if (i < sums->n) {
            sums->at[i].units += h->units;
        } else if (sums->n < STORE_MERGE_ORIGINS_MAX) {
            sums->at[sums->n++] = *h;
        }
    }
}

/* Lists the shard's frozen shares, and decides about those that are chosen. */
static int shard_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    struct thaw *t = *(struct thaw *const *)ctx;

    t->seeds = seeds;
    const enum plan_result result = steps_run(step, t, t->text, t->options->wait_s);
    if (result != DONE) {
        const char *outcome = t->chosen.n == 0 ? "" : result == WAITS ? "not done yet: " : "refused: ";
        fprintf(stderr, "lockstep region: %s%s%s%s\n", outcome, shard != NULL ? shard : "", shard != NULL ? ": " : "",
                t->text);
        return EXIT_FAILED;
    }
    if (shard == NULL || strcmp(shard, SHARD_FIRST_NAME) == 0) {
        t->sums.n = 0; /* a visit begins, perhaps again */
    }
    add_holders(&t->sums, &t->holders);
    return EXIT_OK;
}

static int run(struct thaw *t)
{
    const struct thaw_options *o = t->options;
    const struct shard_visit visit = {.command = "region",
                                      .seeds = o->seeds,
                                      .timeout_ms = o->timeout_ms,
                                      .is_quiet = true,
                                      .run = shard_cb,
                                      .ctx = (const void *)&t};

    if (shard_list_visit(&visit) != EXIT_OK) {
        return EXIT_FAILED;
    }
    if (t->sums.n == 0 && (o->whose == NULL || strcmp(o->whose, "all") == 0)) {
        printf("no shares are frozen\n");
        return EXIT_OK;
    }
    if (o->whose == NULL) {
        print_holders(&t->sums);
        return EXIT_OK;
    }
    choose(t);
    if (t->chosen.n == 0) {
        fprintf(stderr, "lockstep region: nothing was changed: \"%.16s\" has no frozen shares (lockstep region thaw)\n",
                o->whose);
        return EXIT_FAILED;
    }
    print_holders(&t->chosen);
    if (!o->yes && !confirm(t)) {
        fprintf(stderr, "lockstep region: nothing was changed\n");
        return EXIT_FAILED;
    }
    if (shard_list_visit(&visit) != EXIT_OK) {
        return EXIT_FAILED;
    }
    printf("done: the shares %s%s\n", o->to != NULL ? "belong to " : "are written off", o->to != NULL ? o->to : "");
    return EXIT_OK;
}

int region_thaw(const struct thaw_options *options)
{
    static struct thaw t; /* too large for the stack */

    t = (struct thaw){.options = options};
    const int code = run(&t);
    terminal_divert(false);
    if (options->json && code == EXIT_OK) {
        print_holders_json(&t.sums);
    }
    cluster_view_free(&t.view);
    return code;
}
