/* The nodes of the new region wait as spares. They become members, and catch up. Then the region gets what it would
 * have in a new cluster: a group, its prefix, and a merge group if the others have one. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstep/cluster/regions/group_add.h"
#include "cmd/lockstep/cluster/regions/growth/growth.h"
#include "cmd/lockstep/cluster/regions/steps.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "consensus/members/region.h"
#include "store/merge.h"

/* A node answers when the new group has opened the prefix: after 10 s at most. */
#define GIVE_TIMEOUT_MS 15000
/* Each merge group makes a step every second. */
#define MERGE_LAG_MS_MAX 3000u

struct addition {
    struct growth_options options; /* with the seeds of one shard */
    struct cluster_view view;
    struct regions regions;
    uint64_t next_id; /* at least */
    bool has_merge_groups;
    char text[LEADER_REPLY_MAX];
};

/* What is done in each shard. */
struct stage {
    struct addition *addition;
    enum result (*step)(void *ctx);
    const char *failure;
};

/* DONE: the shard has regions, and a leader. */
static enum result look(struct addition *a)
{
    if (!steps_look(a->options.seeds, a->options.timeout_ms, &a->view, &a->regions, a->text)) {
        return WAITS;
    }
    if (a->view.leader == NULL) {
        snprintf(a->text, sizeof a->text, "no leader is known");
        return WAITS;
    }
    if (a->regions.n == 0 || a->regions.groups[0].state->home[0] == '\0') {
        snprintf(a->text, sizeof a->text, "first name the region of the present nodes: lockstep region name REGION");
        return REFUSED;
    }
    return DONE;
}

static unsigned count_missing(const struct addition *a)
{
    const unsigned i = regions_find(&a->regions, a->options.region);
    const unsigned members = i < a->regions.n ? a->regions.list[i].nodes : 0;

    return members < a->options.nodes ? a->options.nodes - members : 0;
}

/* The one with the lowest address, so that ids follow addresses. NULL: too few wait, and the text says so. */
static const struct node_spare *choose_spare(struct addition *a)
{
    const struct node_spares *spares = &a->view.leader->status.spares;
    const struct node_spare *chosen = NULL;
    unsigned n = 0;

    for (const struct node_spare *spare = spares->at; spare < spares->at + spares->n; spare++) {
        if (strcmp(spare->region, a->options.region) == 0) {
            chosen = chosen == NULL || strcmp(spare->address, chosen->address) < 0 ? spare : chosen;
            n++;
        }
    }
    snprintf(a->text, sizeof a->text,
             "%u of %u new nodes wait%s%s: start each with the options `join` and `spare HOST:PORT %s`", n,
             count_missing(a), a->view.shard[0] != '\0' ? " in shard " : "", a->view.shard, a->options.region);
    if (spares->refused.address[0] != '\0' && strcmp(spares->refused.region, a->options.region) == 0) {
        snprintf(a->text, sizeof a->text, "the spare at %.100s is not admitted: %s", spares->refused.address,
                 spares->refused_why);
    }
    return n >= count_missing(a) ? chosen : NULL;
}

static enum result check_step(void *ctx)
{
    struct addition *a = ctx;
    const enum result result = look(a);
    char merge_group[REGION_NAME_MAX + 1];

    if (result != DONE) {
        return result;
    }
    for (unsigned g = 0; g < a->regions.n_groups; g++) {
        a->has_merge_groups = a->has_merge_groups || store_is_merge_group(a->regions.groups[g].state->name);
    }
    region_merge_group(a->options.region, merge_group);
    const unsigned groups = a->regions.n_groups + (regions_group(&a->regions, a->options.region) == NULL) +
                            (a->has_merge_groups && regions_group(&a->regions, merge_group) == NULL);
    if (a->view.n + count_missing(a) > NODE_GROUP_MEMBERS_MAX || groups > NODE_GROUPS_MAX) {
        snprintf(a->text, sizeof a->text, "a shard has at most %u nodes and %u groups, and would have %u and %u",
                 NODE_GROUP_MEMBERS_MAX, NODE_GROUPS_MAX, a->view.n + count_missing(a), groups);
        return REFUSED;
    }
    return count_missing(a) == 0 || choose_spare(a) != NULL ? DONE : WAITS;
}

/* Only the leader knows the ids of removed nodes. If one of those is chosen, its error ends with the next free one. */
static enum result admit(struct addition *a, const struct node_spare *spare)
{
    char id[24], reply[LEADER_REPLY_MAX];
    const char *const words[] = {"LOCKSTEP", "MEMBER", "ADD", id, spare->address, a->options.region};

    for (unsigned i = 0; i < a->view.n; i++) {
        a->next_id = a->view.nodes[i].member.id >= a->next_id ? a->view.nodes[i].member.id + 1 : a->next_id;
    }
    snprintf(id, sizeof id, "%" PRIu64, a->next_id);
    snprintf(a->text, sizeof a->text, "%.200s becomes a member", spare->address);
    if (leader_ask(&a->view.leader->member.address, a->options.timeout_ms, 6, words, reply) ||
        leader_ask_again(reply)) {
        return WAITS;
    }
    if (strstr(reply, "never used again: give ") != NULL) {
        a->next_id = strtoull(strrchr(reply, ' '), NULL, 10);
        return WAITS;
    }
    snprintf(a->text, sizeof a->text, "%.280s", leader_reason(reply));
    return REFUSED;
}

/* Adding the group waits until they have caught up. */
static enum result join_step(void *ctx)
{
    struct addition *a = ctx;
    const enum result result = look(a);

    if (result != DONE) {
        return result;
    }
    if (count_missing(a) > 0) {
        const struct node_spare *spare = choose_spare(a);
        return spare != NULL ? admit(a, spare) : WAITS;
    }
    for (const struct cluster_node *node = a->view.nodes; node < a->view.nodes + a->view.n; node++) {
        if (!node->up || node->status.n_groups == 0) {
            snprintf(a->text, sizeof a->text, "node %s does not answer yet", NODE_NAME(node->member.id, a->view.shard));
            return WAITS;
        }
    }
    return DONE;
}

/* Keys that have the prefix already stay where they are. */
static enum result give_step(void *ctx)
{
    struct addition *a = ctx;
    char prefix[REGION_NAME_MAX + 2], reply[LEADER_REPLY_MAX];
    const char *const words[] = {"LOCKSTEP", "PREFIX", "GIVE", prefix, a->options.region};
    struct address leader;

    if (look(a) != DONE) {
        return WAITS;
    }
    snprintf(prefix, sizeof prefix, "%s:", a->options.region);
    if (leader_ask(&a->view.leader->member.address, GIVE_TIMEOUT_MS, 5, words, reply) ||
        (leader_named(reply, &leader) && leader_ask(&leader, GIVE_TIMEOUT_MS, 5, words, reply))) {
        return DONE;
    }
    snprintf(a->text, sizeof a->text, "%.280s", leader_reason(reply));
    if (strncmp(reply, "-ERR", 4) != 0 || strstr(reply, "lockstep group add") != NULL) { /* news of it is on its way */
        return WAITS;
    }
    fprintf(stderr, "note: %s stays where it is: %s. To move its keys: lockstep prefix give %s %s --with-keys\n",
            prefix, a->text, prefix, a->options.region);
    return DONE;
}

/* A region that was never merged lags by the node's up-time. */
static bool has_merged(const struct node_status *status)
{
    bool has = status->merge.group[0] != '\0';

    for (const struct node_merge_peer *p = status->merge.peers; p < status->merge.peers + status->merge.n_peers; p++) {
        has = has && !p->is_compared && p->lag_ms < status->uptime_ms && p->lag_ms < MERGE_LAG_MS_MAX;
    }
    return has;
}

/* Until then the region's clients would miss keys of merge prefixes. */
static enum result merge_step(void *ctx)
{
    struct addition *a = ctx;

    if (look(a) != DONE) {
        return WAITS;
    }
    for (const struct cluster_node *node = a->view.nodes; node < a->view.nodes + a->view.n; node++) {
        if (strcmp(cluster_view_region(&a->view, node->member.id), a->options.region) == 0 &&
            (!node->up || !has_merged(&node->status))) {
            snprintf(a->text, sizeof a->text, "node %s merges the keys of the other regions: %" PRIu64 " MB of cells",
                     NODE_NAME(node->member.id, a->view.shard),
                     node->up ? node->status.merge.counts[NODE_MERGE_CELL_BYTES] / 1000000 : 0);
            return WAITS;
        }
    }
    return DONE;
}

static int run_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    const struct stage *stage = ctx;
    struct addition *a = stage->addition;

    (void)shard;
    a->options.seeds = seeds;
    a->next_id = 0;
    const enum result result = steps_run(stage->step, a, a->text, a->options.wait_s);
    cluster_view_free(&a->view);
    if (result != DONE) {
        fprintf(stderr, "lockstep region: %s: %s\n", stage->failure, a->text);
    }
    return result == DONE ? EXIT_OK : EXIT_FAILED;
}

static bool run_in_shards(const struct growth_options *o, const struct stage *stage)
{
    return shard_list_visit(&(struct shard_visit){.command = "region",
                                                  .seeds = o->seeds,
                                                  .timeout_ms = o->timeout_ms,
                                                  .is_quiet = true,
                                                  .goes_on = true,
                                                  .run = run_cb,
                                                  .ctx = stage}) == EXIT_OK;
}

/* Both at once, so that the present nodes restart only once. */
static bool add_groups(const struct growth_options *o, bool with_merge_group)
{
    return groups_add(&(struct group_add_options){.seeds = o->seeds,
                                                  .timeout_ms = o->timeout_ms,
                                                  .wait_s = o->wait_s,
                                                  .name = o->region,
                                                  .home = o->region,
                                                  .with_merge_groups = with_merge_group});
}

int region_add(const struct growth_options *o)
{
    static struct addition a; /* too large for the stack */

    a.options = *o;
    if (!run_in_shards(o, &(struct stage){&a, check_step, "nothing was changed"}) ||
        !run_in_shards(o, &(struct stage){&a, join_step, "not done yet"}) || !add_groups(o, a.has_merge_groups) ||
        (a.has_merge_groups && !run_in_shards(o, &(struct stage){&a, merge_step, "not done yet"})) ||
        run_cb(&(struct stage){&a, give_step, "not done yet"}, o->seeds, NULL) != EXIT_OK) {
        return EXIT_FAILED;
    }
    printf("done: %s is a region of the cluster\n", o->region);
    return EXIT_OK;
}
