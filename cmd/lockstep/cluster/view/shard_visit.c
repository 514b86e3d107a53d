/* shard_list_visit: runs a command on each shard of a cluster status. */
#include <stdio.h>

#include "cmd/lockstep/cluster/view/census.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"

static int visit_shards(const struct shard_visit *v, struct census *census)
{
    int worst = EXIT_OK;

    census_take_others(census, v->timeout_ms, 0);
    if (!census_confirm(census, v->timeout_ms)) {
        fprintf(stderr, "lockstep %s: %s%s\n", v->command, census->is_complete ? "note: " : "", census->error);
    }
    if (!census->is_complete) {
        return EXIT_FAILED;
    }
    for (unsigned i = 0; i < census->n && (worst == EXIT_OK || v->goes_on); i++) {
        const char *name = census->shards[i].view.shard;
        if (!v->is_quiet) {
            printf("%sshard %s:\n", i > 0 ? "\n" : "", name);
            (void)fflush(stdout);
        }
        const int code = v->run(v->ctx, &census->shards[i].seeds, name);
        worst = code == EXIT_FAILED || worst == EXIT_OK ? code : worst;
        if (code != EXIT_OK && !v->goes_on && i > 0) {
            fprintf(stderr, "lockstep %s: that is shard %s. The shards before it are done: run the command again\n",
                    v->command, name);
        }
    }
    return worst;
}

static bool names_shard(const struct shard_visit *v, struct census *census)
{
    census_free(census);
    return census_take_own(census, v->seeds, v->timeout_ms) && census->own->view.shard[0] != '\0';
}

/* A node that is down or starting does not tell whether there are shards, and a run may wait for it. */
int shard_list_visit(const struct shard_visit *visit)
{
    struct census census = {0};
    bool has_shards = names_shard(visit, &census);
    int code = EXIT_OK;

    if (!has_shards) {
        const bool is_sure = census_confirm(&census, visit->timeout_ms);
        has_shards = !is_sure && census.is_complete && census.own->view.leader != NULL && names_shard(visit, &census);
        if (!has_shards) {
            code = visit->run(visit->ctx, visit->seeds, NULL);
            has_shards = code == EXIT_OK && !is_sure && names_shard(visit, &census);
        }
    }
    code = has_shards ? visit_shards(visit, &census) : code;
    census_free(&census);
    return code;
}
