/* The option --without of the commands that add groups or restart nodes. */
#include "cmd/lockstep/cluster/jobs/job_client.h"
#include "cmd/lockstep/cluster/view/node_name.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"

int job_client_exclude_node(struct job_client *p, const char *command, const char *node)
{
    struct node_name lost;

    if (node == NULL) {
        return EXIT_OK;
    }
    if (!node_name_parse("--without", node, &lost)) {
        return EXIT_USAGE;
    }
    if (lost.shard[0] == '\0' && !shard_of_seeds_name(command, &p->seeds, (unsigned)p->job.timeout_ms, lost.shard)) {
        return EXIT_FAILED;
    }
    node_set_add(&p->job.without, lost.id);
    memcpy(p->job.without_shard, lost.shard, sizeof lost.shard);
    return EXIT_OK;
}
