#include "tests/sim/sim_cluster.h"

#include <inttypes.h>

#include "tests/sim/sim_knobs.h"
#include "tests/sim/sim_settings.h"

/* Generous bounds: they catch a cluster that is stuck. Recovery times are measured elsewhere. */
#define WRITE_AGAIN_US 15000000u
#define CONVERGE_US 20000000u
/* A tick takes one commit, which is 100 ms between regions. So the backlog that tiny budgets have left must fit into
 * this many ticks. */
#define BACKLOG_TICKS 20u

static bool wrote_since(struct sim_cluster *cluster, void *since_us)
{
    return cluster->workload.last_write_us > *(const uint64_t *)since_us &&
           cluster->workload.last_read_us > *(const uint64_t *)since_us;
}

static bool is_idle(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    return sim_workload_is_idle(&cluster->workload);
}

static bool has_read_all(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    return sim_workload_has_read_all(&cluster->workload);
}

/* Every key whose deadline is not after `*until_ms` has been removed. */
static bool lifetimes_are_over(struct sim_cluster *cluster, void *until_ms)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (sim_cluster_is_member(cluster, i) && cluster->nodes[i].state == SIM_NODE_UP &&
            store_next_deadline_ms(cluster->nodes[i].store) <= *(const uint64_t *)until_ms) {
            return false;
        }
    }
    return true;
}

static bool sends_no_snapshot(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct replica_info info;

        if (cluster->nodes[i].state == SIM_NODE_UP) {
            replica_info(cluster->nodes[i].replica, &info);
            if (info.snapshot_sends > 0 || info.snapshot_taking) {
                return false;
            }
        }
    }
    return true;
}

void sim_cluster_check_logs(struct sim_cluster *cluster)
{
    sim_cluster_expect(cluster, sends_no_snapshot, NULL, CONVERGE_US, "liveness", "all shipping of snapshots ends");
    sim_cluster_run(cluster, 10000); /* long enough for a turn of each event loop */
    for (unsigned i = 0; i < cluster->n_nodes && !cluster->world->violated; i++) {
        const struct sim_node *node = &cluster->nodes[i];
        struct replica_info info;

        if (node->state == SIM_NODE_UP) {
            replica_info(node->replica, &info);
            sim_check_log_kept(&cluster->check, i, &info, node->config.replica.snapshots.keep_bytes);
        }
    }
}

static void describe_state(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_node *node = &cluster->nodes[i];
        struct replica_info info;

        if (node->state != SIM_NODE_UP) {
            sim_world_log(cluster->world, "node %u is %s %s", i + 1,
                          node->state == SIM_NODE_DOWN ? "down" : "stopped:", node->reason);
            continue;
        }
        replica_info(node->replica, &info);
        sim_world_log(cluster->world,
                      "node %u is %s of term %" PRIu64 ", leader %" PRIu64 ", commit %" PRIu64 ", applied %" PRIu64
                      ", last %" PRIu64 ", stored %" PRIu64 ", digest %016" PRIx64,
                      i + 1, replica_role_name(info.role), info.term, info.leader, info.commit, info.applied, info.last,
                      info.stored, store_digest(node->store));
    }
}

static void fit_ticks_to_backlog(const struct sim_cluster *cluster)
{
    if (!cluster->options.plain) {
        const uint64_t keys = store_keys_with_deadline(cluster->witness.store);
        sim_knobs_raise_ticks(cluster->check.highest_applied, (unsigned)((keys + BACKLOG_TICKS - 1) / BACKLOG_TICKS));
    }
}

void sim_cluster_finish(struct sim_cluster *cluster)
{
    struct sim_workload *workload = &cluster->workload;
    const uint64_t ahead_ms = cluster->options.wild_clocks ? SIM_WILD_AHEAD_MS : 0;
    const struct sim_history_limits limits = {.clock_spread_ms = cluster->clock_spread_ms + ahead_ms,
                                              .rate_ppm = 50000};
    uint64_t healed_us = cluster->world->now_us;

    if (cluster->stays_down && !cluster->world->violated) {
        sim_history_check(&cluster->history, cluster->world, &limits);
        return;
    }
    if (!cluster->world->violated) {
        sim_cluster_heal(cluster);
        if (workload->stopped) {
            sim_workload_start(workload);
        }
        sim_cluster_expect(cluster, wrote_since, &healed_us, WRITE_AGAIN_US, "liveness",
                           "the healed cluster answers writes and reads");
        cluster->recovery_us = workload->last_write_us - healed_us;
        sim_workload_stop(workload);
        sim_cluster_expect(cluster, is_idle, NULL, 5000000, "liveness", "all calls end");
        fit_ticks_to_backlog(cluster);
    }
    healed_us = cluster->world->now_us;
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, CONVERGE_US, "convergence",
                       "all nodes reach the same index and content");
    cluster->convergence_us = cluster->world->now_us - healed_us;
    if (!cluster->world->violated) {
        sim_workload_read_all(workload);
        sim_cluster_expect(cluster, has_read_all, NULL, CONVERGE_US, "liveness", "all keys can be read");
        uint64_t until_ms = store_time_ms(cluster->witness.store) + SIM_TTL_MAX_MS;
        sim_cluster_expect(cluster, lifetimes_are_over, &until_ms,
                           (SIM_TTL_MAX_MS + ahead_ms) * UINT64_C(1000) + 5000000, "lifetime",
                           "keys with a lifetime expire");
        sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, CONVERGE_US, "convergence", "all nodes stay equal");
        if (!cluster->options.plain) { /* scenarios change how much log is kept while the cluster runs */
            sim_cluster_check_logs(cluster);
        }
    }
    if (!cluster->world->violated) {
        sim_history_check(&cluster->history, cluster->world, &limits);
    } else {
        describe_state(cluster);
    }
}
