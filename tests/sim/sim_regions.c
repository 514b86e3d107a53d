#include "tests/sim/sim_regions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/sim_settings.h"

static void set_distances(struct sim_cluster *cluster, uint64_t apart_us)
{
    const struct sim_regions *r = &cluster->regions;

    for (unsigned from = 0; from < cluster->n_nodes; from++) {
        for (unsigned to = 0; to < cluster->n_nodes; to++) {
            cluster->net.far_us[from][to] = r->of[from] != r->of[to] ? apart_us : 0;
        }
    }
}

void sim_regions_lay(struct sim_cluster *cluster, const char *layout, uint64_t apart_us)
{
    snprintf(cluster->regions.of, sizeof cluster->regions.of, "%s", layout);
    set_distances(cluster, apart_us);
}

void sim_regions_address(const struct sim_cluster *cluster, unsigned node, bool unique,
                         char address[REPLICA_ADDRESS_MAX + 1])
{
    const char region[] = {' ', cluster->regions.of[node], 0};
    char host[32];

    if (unique) {
        snprintf(host, sizeof host, "node%u.%" PRIu64, node + 1, cluster->world->now_us);
    } else {
        snprintf(host, sizeof host, "10.0.%u.%u", cluster->options.shard, node + 1);
    }
    snprintf(address, REPLICA_ADDRESS_MAX + 1, "%s:17379,%s:7379%s", host, host, region[1] != 0 ? region : "");
}

void sim_regions_draw(struct sim_cluster *cluster)
{
    /* At least three nodes in each region that may become the home. */
    static const char *const layouts[] = {"aaabbb", "aaabbbc", "aaabbbccc", "aaabbbccc"};
    struct sim_random random = sim_random_fork(&cluster->random, 8);
    const struct sim_options *options = &cluster->options;

    if (options->layout != NULL) {
        snprintf(cluster->regions.of, sizeof cluster->regions.of, "%s", options->layout);
        cluster->n_nodes = (unsigned)strlen(options->layout);
        cluster->n_members = options->n_members != 0 ? options->n_members : cluster->n_nodes;
        return;
    }
    if (options->plain || options->wild_clocks || options->n_nodes != 0 ||
        (!options->regions && !sim_random_chance(&random, 250000))) {
        return;
    }
    snprintf(cluster->regions.of, sizeof cluster->regions.of, "%s", layouts[sim_random_below(&random, 4)]);
    cluster->n_nodes = cluster->n_members = (unsigned)strlen(cluster->regions.of);
    if (sim_random_chance(&random, 300000)) {
        cluster->n_members -= (unsigned)sim_random_range(&random, 1, 2); /* these wait to be added (sim_members.h) */
    }
    cluster->regions.reads_everywhere = sim_random_chance(&random, 300000);
}

void sim_regions_configure(struct sim_cluster *cluster, struct replica_config *config)
{
    struct sim_random random = sim_random_fork(&cluster->random, 9);

    if (cluster->regions.of[0] == 0) {
        return;
    }
    /* An election timeout is at least four round trips. */
    set_distances(cluster, sim_random_range(&random, 100, cluster->election_timeout_us / 8));
    const unsigned group = cluster->options.group; /* merge groups come after a first group */
    const char home = (char)(cluster->regions.of[0] + (char)(cluster->options.merge && group > 0 ? group - 1 : group));
    snprintf(config->home, sizeof config->home, "%c", home);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->servers[i].voter = cluster->regions.of[i] == home;
    }
}

void sim_regions_cut(struct sim_cluster *cluster, char region, bool in, bool out)
{
    const char *of = cluster->regions.of;

    sim_world_log(cluster->world, "region %c is cut off%s%s", region, in ? " in" : "", out ? " out" : "");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        for (unsigned k = 0; k < cluster->n_nodes; k++) {
            if (of[i] == region && of[k] != region) {
                sim_net_block(&cluster->net, k, i, in);
                sim_net_block(&cluster->net, i, k, out);
            }
        }
    }
}

void sim_regions_crash(struct sim_cluster *cluster, char region)
{
    sim_world_log(cluster->world, "region %c goes down", region);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (cluster->regions.of[i] == region) {
            sim_world_cancel(cluster->world, &cluster->restarts[i]);
            sim_node_crash(&cluster->nodes[i]);
        }
    }
}

void sim_regions_start(struct sim_cluster *cluster, char region)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (cluster->regions.of[i] == region && cluster->nodes[i].state != SIM_NODE_UP) {
            sim_node_start(&cluster->nodes[i]);
        }
    }
}

enum replica_status sim_regions_set_home(struct sim_cluster *cluster, char home, bool survives_region,
                                         bool reads_everywhere)
{
    const int leader = sim_cluster_leader(cluster);
    const char name[] = {home, 0};

    return leader < 0 ? REPLICA_NOT_LEADER
                      : sim_node_set_home(&cluster->nodes[leader], name, survives_region, reads_everywhere);
}
