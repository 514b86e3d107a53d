/* region_recover_shards: first replaces the lost groups of each shard. A merge group that has got a new origin in only
 * some shards is then replaced in the others, too. */
#include <stdio.h>

#include "cmd/lockstep/cluster/regions/recover.h"
#include "cmd/lockstep/cluster/regions/steps.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "store/slots.h"

/* The jobs are submitted together, once all shards are surveyed and confirmed. So an interruption leaves all or none,
 * unless it comes within those few commits. */
struct pass {
    struct recover_options options;
    struct origins *found; /* after the recovery of each shard */
    struct job_client begun[STORE_SHARDS_MAX + 1];
    unsigned n_begun;
};

static int note_origins(const struct pass *pass, const struct seeds *seeds, const char *shard)
{
    static struct regions regions; /* too large for the stack */
    struct cluster_view view = {0};
    char text[LEADER_REPLY_MAX];
    const bool is_seen = steps_refresh(seeds, (unsigned)pass->options.client.job.timeout_ms, &view, &regions, text);

    if (is_seen) {
        origins_note(pass->found, &regions);
    } else {
        fprintf(stderr, "lockstep region: shard %s: %s\n", shard, text);
    }
    cluster_view_free(&view);
    return is_seen ? EXIT_OK : EXIT_FAILED;
}

/* A shard without a name, as when its first group is lost, is recovered at once; the others are submitted later. */
static int begin_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    struct pass *pass = *(struct pass *const *)ctx;
    struct recover_options options = pass->options;

    options.client.seeds = *seeds;
    (void)snprintf(options.client.shard, sizeof options.client.shard, "%s", shard != NULL ? shard : "");
    int code = shard != NULL ? recover_choose(&options) : recover_begin(&options);
    if (code == EXIT_OK && shard != NULL && recover_has_work(&options.client.job)) {
        pass->begun[pass->n_begun++] = options.client;
        return EXIT_OK;
    }
    code = code == EXIT_OK ? recover_finish(&options.client) : code;
    return code == EXIT_OK && shard != NULL ? note_origins(pass, seeds, shard) : code;
}

static int run_pass(struct pass *pass, bool goes_on)
{
    const struct job_client *given = &pass->options.client;

    pass->n_begun = 0;
    int code = shard_list_visit(&(struct shard_visit){.command = "region",
                                                      .seeds = &given->seeds,
                                                      .timeout_ms = (unsigned)given->job.timeout_ms,
                                                      .goes_on = goes_on,
                                                      .run = begin_cb,
                                                      .ctx = (const void *)&pass});
    unsigned n_submitted = 0;
    for (unsigned i = 0; i < pass->n_begun; i++) {
        if (recover_submit(&pass->begun[i]) == EXIT_OK) {
            pass->begun[n_submitted++] = pass->begun[i];
        } else {
            code = EXIT_FAILED;
        }
    }
    for (struct job_client *one = pass->begun; one < pass->begun + n_submitted; one++) {
        printf("\nshard %s:\n", one->shard);
        (void)fflush(stdout);
        if (recover_finish(one) != EXIT_OK || note_origins(pass, &one->seeds, one->shard) != EXIT_OK) {
            code = EXIT_FAILED;
        }
    }
    return code;
}

static bool any_differs(const struct origins *origins)
{
    bool differs = false;

    for (unsigned i = 0; i < origins->n; i++) {
        differs = differs || origins->at[i].differs;
    }
    return differs;
}

int region_recover_shards(const struct recover_options *options)
{
    static struct origins successors, recovered, aligned;
    static struct pass pass; /* too large for the stack */

    pass.options = *options;
    pass.options.origins.successors = &successors;
    pass.found = &recovered;
    int code = run_pass(&pass, true);
    if (code != EXIT_OK || !any_differs(&recovered)) {
        return code;
    }
    puts("\nSlots of merge prefixes can move only when a merge group has been replaced in all shards.");
    pass.options.origins.living = &recovered;
    pass.found = &aligned;
    code = run_pass(&pass, false);
    if (code == EXIT_OK && any_differs(&aligned)) {
        fputs("lockstep region: not done yet: the shards still differ. Run the command again\n", stderr);
        return EXIT_FAILED;
    }
    return code;
}
