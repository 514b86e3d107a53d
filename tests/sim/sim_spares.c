#include "tests/sim/sim_spares.h"

#include <string.h>

#include "tests/sim/sim_events.h"
#include "tests/sim/sim_regions.h"

#define TICK_US 50000u

static void observe(struct sim_spares *spares, struct replica *replica, const struct replica_info *info)
{
    struct replacement_status status;

    if (!info->ready || !info->configuration_committed || info->configuration_index <= spares->last_index) {
        return;
    }
    replacement_status(replica, &status);
    spares->last = status.last;
    spares->last_index = info->configuration_index;
    if (status.last.stage != REPLACEMENT_DONE || status.last.new_id == spares->done_id) {
        return;
    }
    spares->done++;
    spares->done_id = status.last.new_id;
    for (unsigned i = 0; i < info->n_servers; i++) {
        if (info->servers[i].id == status.last.old_id) {
            sim_world_violation(spares->cluster->world, "membership", "a replaced node is still a member");
        }
    }
}

/* Simulated nodes have fixed ids, so the spare is the node that has the next one. */
static void tick(struct sim_spares *spares, struct sim_node *node)
{
    char address[REPLICA_ADDRESS_MAX + 1];
    const struct spare_offer offer = {
        .address = spares->address != NULL ? spares->address : address, .after_us = spares->after_us, .was_met = true};
    struct replacement_status status;
    struct replica_info info;
    const char *why;

    replica_info(node->replica, &info);
    observe(spares, node->replica, &info);
    replacement_status(node->replica, &status);
    const bool has_spare = info.next_id >= 1 && info.next_id <= spares->cluster->n_nodes;
    if (status.waits[0] != '\0' && status.waits != spares->waits) {
        spares->waits = status.waits;
        sim_world_log(node->world, "node %u: the replacement waits: %s", node->label, status.waits);
    }
    node->in_event = true;
    if (has_spare) {
        sim_regions_address(spares->cluster, (unsigned)info.next_id - 1, false, address);
        (void)replacement_offer(node->replica, &offer, &why);
    }
    const bool has_cause = has_spare && info.ready && status.last.stage != REPLACEMENT_RUNNING &&
                           sim_random_chance(&spares->random, spares->cause_ppm);
    const uint64_t id = has_cause ? info.servers[sim_random_below(&spares->random, info.n_servers)].id : 0;
    const bool dies = has_cause && sim_random_chance(&spares->random, 600000);
    if (has_cause && !dies) {
        (void)!replacement_begin(node->replica, id, address, &why);
    }
    sim_events_done(node);
    if (dies && spares->cluster->nodes[id - 1].state == SIM_NODE_UP) {
        sim_node_crash(&spares->cluster->nodes[id - 1]);
        sim_cluster_restart_later(spares->cluster, (unsigned)id - 1,
                                  sim_random_range(&spares->random, 500000, 3000000));
    }
}

static void next_fire_cb(struct sim_task *task)
{
    struct sim_spares *spares = task->data;

    for (unsigned i = 0; i < spares->cluster->n_nodes; i++) {
        struct sim_node *node = &spares->cluster->nodes[i];
        if (node->state == SIM_NODE_UP && !sim_node_is_paused(node)) {
            tick(spares, node);
        }
    }
    sim_world_after(spares->cluster->world, task, TICK_US);
}

void sim_spares_start(struct sim_spares *spares, struct sim_cluster *cluster, uint64_t after_us)
{
    *spares =
        (struct sim_spares){.cluster = cluster, .after_us = after_us, .next = {.data = spares, .cb = next_fire_cb}};
    sim_world_after(cluster->world, &spares->next, TICK_US);
}

bool sim_spares_draw(struct sim_spares *spares, struct sim_cluster *cluster)
{
    struct sim_random random = sim_random_fork(&cluster->random, 71);

    *spares = (struct sim_spares){.cluster = cluster};
    if (cluster->n_members < 3 || cluster->n_members == cluster->n_nodes || !sim_random_chance(&random, 500000)) {
        return false;
    }
    sim_spares_start(spares, cluster, sim_random_range(&random, TICK_US, 6 * TICK_US));
    spares->random = random;
    spares->cause_ppm = 50000;
    return true;
}

void sim_spares_stop(struct sim_spares *spares)
{
    sim_world_cancel(spares->cluster->world, &spares->next);
}
