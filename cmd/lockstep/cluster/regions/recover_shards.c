/* region_recover_shards: first replaces the lost groups of each shard. A merge group that has got a new origin in only
 * some shards is then replaced in the others, too. */
#include <stdio.h>

#include "cmd/lockstep/cluster/regions/recover.h"
#include "cmd/lockstep/cluster/regions/steps.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"

struct pass {
    struct recover_options options;
    struct origins *found; /* after the recovery of each shard */
};

static int note_origins(const struct pass *pass, const struct seeds *seeds, const char *shard)
{
    static struct regions regions; /* too large for the stack */
    struct cluster_view view = {0};
    char text[LEADER_REPLY_MAX];
    const bool is_seen = steps_look(seeds, pass->options.timeout_ms, &view, &regions, text);

    if (is_seen) {
        origins_note(pass->found, &regions);
    } else {
        fprintf(stderr, "lockstep region: shard %s: %s\n", shard, text);
    }
    cluster_view_free(&view);
    return is_seen ? EXIT_OK : EXIT_FAILED;
}

static int recover_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    const struct pass *pass = ctx;
    struct recover_options options = pass->options;

    options.shard = shard;
    options.seeds = seeds;
    const int code = region_recover(&options);
    return code == EXIT_OK && shard != NULL ? note_origins(pass, seeds, shard) : code;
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
    struct origins successors = {.n = 0}, recovered = {.n = 0}, aligned = {.n = 0};
    struct pass pass = {.options = *options, .found = &recovered};
    struct shard_visit visit = {.command = "region",
                                .seeds = options->seeds,
                                .timeout_ms = options->timeout_ms,
                                .goes_on = true,
                                .run = recover_cb,
                                .ctx = &pass};

    pass.options.successors = &successors;
    int code = shard_list_visit(&visit);
    if (code != EXIT_OK || !any_differs(&recovered)) {
        return code;
    }
    puts("\nSlots of merge prefixes can move only when a merge group has been replaced in all shards.");
    pass.options.living = &recovered;
    pass.found = &aligned;
    visit.goes_on = false;
    code = shard_list_visit(&visit);
    if (code == EXIT_OK && any_differs(&aligned)) {
        fputs("lockstep region: not done yet: the shards still differ. Run the command again\n", stderr);
        return EXIT_FAILED;
    }
    return code;
}
