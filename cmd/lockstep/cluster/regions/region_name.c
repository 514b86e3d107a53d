/* The leader of each shard records the name, and does the rest by itself (cmd/lockstepd/control/regions/naming.h). */
#include <stdio.h>

#include "cmd/lockstep/cluster/regions/region_name.h"
#include "base/levels.h"
#include "cmd/lockstep/cluster/regions/steps.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"

struct naming {
    struct naming_options options; /* with the seeds of one shard */
    bool only_checks;
    struct cluster_view view;
    struct regions regions;
    char text[LEADER_REPLY_MAX];
};

/* Returns DONE if the node does not block the naming. */
static enum plan_result check_node(struct naming *n, const struct cluster_node *node)
{
    const struct node_status *status = &node->status;

    if (!node->up) {
        snprintf(n->text, sizeof n->text, "node %s does not answer: start it, or remove it",
                 NODE_NAME(node->member.id, n->view.shard));
        return WAITS;
    }
    if (status->n_groups > 0 && strcmp(status->groups[0].name, n->options.region) != 0) {
        snprintf(n->text, sizeof n->text, "the first region is %s, and keeps that name", status->groups[0].name);
        return REFUSED;
    }
    if (node == n->view.leader && status->n_groups == 0 && status->feature_level < LEVEL_REGION_NAMES) {
        snprintf(n->text, sizeof n->text, "this needs feature level 9: upgrade all nodes, then run `lockstep upgrade`");
        return REFUSED;
    }
    return DONE;
}

static enum plan_result step(void *ctx)
{
    struct naming *n = ctx;
    const char *const words[] = {"LOCKSTEP", "GROUP", "", "NAME", n->options.region};
    char reply[LEADER_REPLY_MAX];
    bool is_named = true;

    if (!steps_refresh(n->options.seeds, n->options.timeout_ms, &n->view, &n->regions, n->text)) {
        return WAITS;
    }
    for (const struct cluster_node *node = n->view.nodes; node < n->view.nodes + n->view.n; node++) {
        const enum plan_result result = check_node(n, node);
        if (result != DONE) {
            return result;
        }
        is_named = is_named && node->status.n_groups > 0 && node->status.groups[0].home[0] != '\0';
    }
    const struct cluster_node *leader = n->view.leader;
    snprintf(n->text, sizeof n->text, leader != NULL ? "the nodes take the name" : "no leader is known");
    if (leader == NULL) {
        return WAITS;
    }
    if (n->only_checks || (is_named && !leader->status.change_pending)) {
        return DONE;
    }
    if (leader->status.n_groups > 0 || leader_ask(&leader->member.address, n->options.timeout_ms, 5, words, reply)) {
        return WAITS;
    }
    snprintf(n->text, sizeof n->text, "%.280s", leader_reason(reply));
    return answer_is_transient(reply) ? WAITS : REFUSED;
}

static int run_in_shard(const struct naming_options *options, const struct seeds *seeds, bool only_checks)
{
    static struct naming n; /* too large for the stack */

    n = (struct naming){.options = *options, .only_checks = only_checks};
    n.options.seeds = seeds;
    const enum plan_result result = steps_run(step, &n, n.text, options->wait_s);
    cluster_view_free(&n.view);
    if (result != DONE) {
        fprintf(stderr, "lockstep region: %s: %s\n", only_checks ? "nothing was changed" : "not done yet", n.text);
    }
    return result == DONE ? EXIT_OK : EXIT_FAILED;
}

static int check_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    (void)shard;
    return run_in_shard(ctx, seeds, true);
}

static int name_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    (void)shard;
    return run_in_shard(ctx, seeds, false);
}

int region_name(const struct naming_options *options)
{
    const struct shard_visit name = {.command = "region",
                                     .seeds = options->seeds,
                                     .timeout_ms = options->timeout_ms,
                                     .run = name_cb,
                                     .ctx = options};
    struct shard_visit check = name;

    check.run = check_cb;
    check.is_quiet = check.goes_on = true;
    if (shard_list_visit(&check) != EXIT_OK || shard_list_visit(&name) != EXIT_OK) {
        return EXIT_FAILED;
    }
    printf("done: the first region is %s\n", options->region);
    return EXIT_OK;
}
