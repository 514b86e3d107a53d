#include "cmd/lockstep/cluster/status/advice.h"

#include <inttypes.h>

#include "cmd/lockstep/format.h"

/* These thresholds apply to one minute, summed over all nodes. A few long waits have another cause than the order of
 * pipelines. */
#define LOST_US_MIN 1000000u
#define PIPELINE_WAITS_MIN 100u

/* Creates a piece of advice, and takes ownership of `title`. `setting` is the argument for CONFIG SET. */
static json_t *advice_new(const struct cluster_status *cluster_status, const char *code, json_t *title,
                          const char *text, const char *setting)
{
    const struct cluster_node *speaker = cluster_view_best_node(&cluster_status->own->view);
    char address[ADDRESS_TEXT_MAX] = "HOST:PORT";

    if (speaker != NULL) {
        address_format(address, &speaker->member.address);
    }
    return json_pack("{s:s, s:s, s:o, s:s, s:[{s:s, s:s, s:o}]}", "severity", "advice", "code", code, "title", title,
                     "text", text, "steps", "text", "", "host", "", "command",
                     json_sprintf("lockstep cli --addr %s CONFIG SET %s", address, setting));
}

static json_t *about_pipelines(const struct cluster_status *cluster_status, const struct node_stalls *all)
{
    return advice_new(cluster_status, "pipeline-order",
                      json_sprintf("Pipelines have waited %.1f s at %" PRIu64 " changes of shard in the last minute.",
                                   (double)all->pipeline_us / 1e6, all->pipeline_waits),
                      "If a client needs its commands in order only for each key or hash tag, let it send `CLIENT "
                      "PIPELINE-ORDER SLOT`. If that holds for all clients:",
                      "pipeline-order slot");
}

static json_t *about_scripts(const struct cluster_status *cluster_status, const struct node_stalls *all)
{
    return advice_new(
        cluster_status, "cross-shard-script",
        json_sprintf("Long scripts across shards have blocked other writes for %.1f s in the last minute.",
                     (double)all->script_us / 1e6),
        "Find them with `lockstep trace`, and give the keys of each script one hash tag, as in {user1}:cart. "
        "To abort such scripts earlier, lower their time limit, for example:",
        "cross-shard-script-timeout-ms 500");
}

json_t *advice_find(const struct cluster_status *cluster_status)
{
    struct node_stalls all = {0};
    json_t *advice = json_array();

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        if (at.node->up) {
            all.pipeline_waits += at.node->status.stalls.pipeline_waits;
            all.pipeline_us += at.node->status.stalls.pipeline_us;
            all.script_us += at.node->status.stalls.script_us;
        }
    }
    if (all.pipeline_us >= LOST_US_MIN && all.pipeline_waits >= PIPELINE_WAITS_MIN) {
        (void)json_array_append_new(advice, about_pipelines(cluster_status, &all));
    }
    if (all.script_us >= LOST_US_MIN) {
        (void)json_array_append_new(advice, about_scripts(cluster_status, &all));
    }
    return advice;
}
