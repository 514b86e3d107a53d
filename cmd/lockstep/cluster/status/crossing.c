#include "cmd/lockstep/cluster/status/crossing.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/files/shard_text.h"

struct crossing {
    uint64_t routed, crossing;       /* summed over the nodes */
    uint64_t locked_slots, locked_s; /* the maximum over the nodes */
    const char *locked_by;           /* the shard for which the oldest lock waits */
};

/* Sums the cross-shard metrics of `shard`, or of all shards if it is NULL. */
static struct crossing sum_crossing(const struct cluster_status *cluster_status, const struct cluster_view *shard)
{
    struct crossing c = {.locked_by = SHARD_FIRST_NAME};

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct node_status *status = &at.node->status;
        if (at.node->up && (shard == NULL || at.view == shard)) {
            c.routed += status->routed;
            c.crossing += status->crossing;
            c.locked_slots = status->locked_slots > c.locked_slots ? status->locked_slots : c.locked_slots;
            c.locked_by =
                status->locked_s > c.locked_s && status->locked_by[0] != '\0' ? status->locked_by : c.locked_by;
            c.locked_s = status->locked_s > c.locked_s ? status->locked_s : c.locked_s;
        }
    }
    return c;
}

void crossing_print(const struct cluster_status *cluster_status)
{
    const struct crossing all = sum_crossing(cluster_status, NULL);

    if (all.crossing > 0 && all.routed > 0) {
        printf("%.1f %% of %" PRIu64 " requests of plain clients crossed shards in the last minute.\n",
               100 * (double)all.crossing / (double)all.routed, all.routed);
    }
    for (unsigned i = 0; i < cluster_status->n; i++) {
        const struct crossing c = sum_crossing(cluster_status, &cluster_status->shards[i].view);
        if (c.locked_slots == 0) {
            continue;
        }
        printf("Locked slots in shard %s: %" PRIu64, cluster_status->shards[i].view.shard, c.locked_slots);
        if (c.locked_s > 0) {
            printf(", waiting %" PRIu64 " s for shard %s", c.locked_s, c.locked_by);
        }
        puts(".");
    }
}

void crossing_add_json(const struct cluster_status *cluster_status, json_t *sharding)
{
    const struct crossing all = sum_crossing(cluster_status, NULL);

    (void)json_object_set_new(sharding, "routed", json_integer((json_int_t)all.routed));
    (void)json_object_set_new(sharding, "crossing", json_integer((json_int_t)all.crossing));
    for (unsigned i = 0; i < cluster_status->n; i++) {
        const struct crossing c = sum_crossing(cluster_status, &cluster_status->shards[i].view);
        json_t *shard = json_array_get(json_object_get(sharding, "shards"), i);
        (void)json_object_set_new(shard, "locked_slots", json_integer((json_int_t)c.locked_slots));
        (void)json_object_set_new(shard, "locked_s", json_integer((json_int_t)c.locked_s));
    }
}
