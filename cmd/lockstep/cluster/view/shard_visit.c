/* shard_list_visit: runs a command on each shard of a cluster status. */
#include <stdio.h>

#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"

static int visit_shards(const struct shard_visit *v, struct cluster_status *cluster_status)
{
    int worst = EXIT_OK;

    cluster_status_get_others(cluster_status, v->timeout_ms, 0);
    if (!cluster_status_confirm(cluster_status, v->timeout_ms)) {
        fprintf(stderr, "lockstep %s: %s%s\n", v->command, cluster_status->is_complete ? "note: " : "",
                cluster_status->error);
    }
    if (!cluster_status->is_complete) {
        return EXIT_FAILED;
    }
    for (unsigned i = 0; i < cluster_status->n && (worst == EXIT_OK || v->goes_on); i++) {
        const char *name = cluster_status->shards[i].view.shard;
        if (!v->is_quiet) {
            printf("%sshard %s:\n", i > 0 ? "\n" : "", name);
            (void)fflush(stdout);
        }
        const int code = v->run(v->ctx, &cluster_status->shards[i].seeds, name);
        worst = code == EXIT_FAILED || worst == EXIT_OK ? code : worst;
        if (code != EXIT_OK && !v->goes_on && i > 0) {
            fprintf(stderr, "lockstep %s: that is shard %s. The shards before it are done: run the command again\n",
                    v->command, name);
        }
    }
    return worst;
}

static bool names_shard(const struct shard_visit *v, struct cluster_status *cluster_status)
{
    cluster_status_free(cluster_status);
    return cluster_status_get_own(cluster_status, v->seeds, v->timeout_ms) &&
           cluster_status->own->view.shard[0] != '\0';
}

/* Nodes that are down or starting can't report shards. Then the command runs as if there were none, and, if shards turn
 * up afterwards, again for each of them. */
int shard_list_visit(const struct shard_visit *visit)
{
    struct cluster_status cluster_status = {0};
    bool has_shards = names_shard(visit, &cluster_status);
    int code = EXIT_OK;

    if (!has_shards) {
        const bool is_sure = cluster_status_confirm(&cluster_status, visit->timeout_ms);
        has_shards = !is_sure && cluster_status.is_complete && cluster_status.own->view.leader != NULL &&
                     names_shard(visit, &cluster_status);
        if (!has_shards) {
            code = visit->run(visit->ctx, visit->seeds, NULL);
            has_shards = code == EXIT_OK && !is_sure && names_shard(visit, &cluster_status);
        }
    }
    code = has_shards ? visit_shards(visit, &cluster_status) : code;
    cluster_status_free(&cluster_status);
    return code;
}
