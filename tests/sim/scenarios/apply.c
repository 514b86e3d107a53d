/* Entries that take long to apply, and the entries that wait in the log's tail meanwhile. */
#include <stdlib.h>

#include "consensus/replica/internal.h"
#include "tests/sim/scenarios/install_steps.h"

static void slow_down(struct sim_cluster *cluster, unsigned node, uint64_t us, uint32_t ppm)
{
    cluster->nodes[node].config.slow_apply_us = us;
    cluster->nodes[node].config.slow_apply_ppm = ppm;
}

static bool applies(struct sim_cluster *cluster, void *node)
{
    return cluster->nodes[*(const unsigned *)node].slow.busy;
}

static bool has_applied(struct sim_cluster *cluster, void *node)
{
    return !applies(cluster, node);
}

/* The leader works on one entry for several election timeouts. It stays the leader, and writes go on after that. */
static void apply_long(struct sim_cluster *cluster)
{
    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        unsigned leader = step_leader(cluster);
        const uint64_t elections = cluster->check.elections, begun_us = cluster->world->now_us;

        slow_down(cluster, leader, 10 * cluster->election_timeout_us, 1000000);
        sim_cluster_expect(cluster, applies, &leader, SECOND, "liveness", "the leader begins an entry");
        slow_down(cluster, leader, 0, 0);
        sim_cluster_expect(cluster, has_applied, &leader, 10 * SECOND, "liveness", "the leader ends it");
        sim_world_log(cluster->world, "node %u applied an entry for %u ms", leader + 1,
                      (unsigned)((cluster->world->now_us - begun_us) / MS));
        step_require(cluster, cluster->check.elections == elections, "the leader stays");
        step_expect_write(cluster, SECOND, "writes go on");
    }
}

/* All nodes take their time, one more than the others, and take turns at it. */
static void apply_slowly(struct sim_cluster *cluster)
{
    for (unsigned round = 0; round < 12 && !cluster->world->violated; round++) {
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            slow_down(cluster, i, i == round % cluster->n_nodes ? 60 * MS : 2 * MS, 300000);
        }
        sim_cluster_run(cluster, SECOND);
        step_expect_write(cluster, 2 * SECOND, "writes go on");
    }
}

/* Under its lease the leader's reads wait only for an entry that takes long. One follower is near, and the majority is
 * far away. The answers of the near one must not make the leader ask all of them again and again. */
static void apply_reads_wait(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster);

    for (unsigned i = 2; i < cluster->n_nodes; i++) {
        const unsigned far = (leader + i) % cluster->n_nodes;
        cluster->net.far_us[leader][far] = cluster->net.far_us[far][leader] = 25 * MS;
    }
    sim_cluster_run(cluster, SECOND);
    slow_down(cluster, leader, 200 * MS, 1000000);
    const uint64_t frames = step_info(cluster, leader).frames_sent;
    sim_cluster_run(cluster, 2 * SECOND);
    const uint64_t sent = step_info(cluster, leader).frames_sent - frames;
    sim_world_log(cluster->world, "the leader has sent %u frames", (unsigned)sent);
    step_require(cluster, sent < 1500, "the leader sends about one round of pings per round trip");
    slow_down(cluster, leader, 0, 0);
}

/* So many writes of install_fill take 800 KB, while a tail keeps 64 KiB. */
#define BACKLOG_WRITES 40u

/* Returns a follower that has applied all entries. From now on only the scenario writes, and no log is compacted. */
static unsigned idle_follower(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    sim_workload_stop(&cluster->workload);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 5 * SECOND, "convergence", "nodes are equal");
    return step_follower(cluster);
}

/* Waits until the node begins an entry, which it then does not finish before `release_entry`. */
static bool hold_entry(struct sim_cluster *cluster, unsigned node)
{
    struct env *env = &cluster->nodes[node].env.env;

    if (!sim_cluster_expect(cluster, applies, &node, 5 * SECOND, "liveness", "the follower begins an entry")) {
        return false;
    }
    slow_down(cluster, node, 0, 0);
    env->ops->timer_set(env, &cluster->nodes[node].slow.timer, env->ops->now_us(env) + UINT64_C(1000) * SECOND);
    return true;
}

static void release_entry(struct sim_cluster *cluster, unsigned node)
{
    struct env *env = &cluster->nodes[node].env.env;

    env->ops->timer_set(env, &cluster->nodes[node].slow.timer, env->ops->now_us(env));
}

/* A restarted follower works on an entry that it has read from disk. The entries that arrive meanwhile wait on disk. */
static void tail_replay(struct sim_cluster *cluster)
{
    const unsigned follower = idle_follower(cluster);
    struct sim_node *node = &cluster->nodes[follower];

    sim_node_crash(node);
    slow_down(cluster, follower, SECOND, 1000000);
    sim_node_start(node);
    if (!hold_entry(cluster, follower)) {
        return;
    }
    step_require(cluster, node->slow.entry.index < log_tail_first(&node->replica->log.tail), "the entry is from disk");
    install_fill(cluster, BACKLOG_WRITES);
    sim_cluster_run(cluster, SECOND);
    const struct replica_info info = step_info(cluster, follower);
    step_require(cluster, info.stored == step_info(cluster, step_leader(cluster)).last, "the follower has all entries");
    step_require(cluster, info.tail_bytes <= node->config.replica.tail_bytes_max, "its tail is within the limit");
    release_entry(cluster, follower);
    sim_workload_start(&cluster->workload);
}

/* A restarted leader needs a lagging follower for its first commit. So that follower receives its whole backlog before
 * it may apply any of it. */
static void tail_uncommitted(struct sim_cluster *cluster)
{
    const unsigned follower = idle_follower(cluster), leader = step_leader(cluster);
    struct sim_node *node = &cluster->nodes[follower];
    struct replica_config *config = &node->config.replica;
    uint64_t durable_bytes_max = 0;

    sim_node_crash(node);
    install_fill(cluster, BACKLOG_WRITES);
    const uint64_t last = step_info(cluster, leader).last;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        sim_node_crash(&cluster->nodes[i]);
    }
    config->inflight_bytes_max = UINT64_C(64) * KIB;
    sim_node_start(node);
    sim_node_start(&cluster->nodes[leader]);
    for (unsigned i = 0; i < 100000 && step_info(cluster, follower).applied < last; i++) {
        const struct replica_info info = step_info(cluster, follower);
        if (info.stored == info.last && info.tail_bytes > durable_bytes_max) {
            durable_bytes_max = info.tail_bytes;
        }
        sim_cluster_run(cluster, MS / 20);
    }
    step_require(cluster, step_info(cluster, follower).applied >= last, "the follower catches up");
    step_require(cluster, durable_bytes_max <= config->tail_bytes_max + config->inflight_bytes_max,
                 "its tail keeps no more durable entries than a leader may have in flight");
    sim_workload_start(&cluster->workload);
}

static bool is_held_cb(void *unused)
{
    (void)unused;
    return true;
}

/* There was no memory to copy an unfinished entry, so the state machine borrows it from the tail. It must stay there,
 * even if applying is paused. */
static void tail_borrowed(struct sim_cluster *cluster)
{
    const unsigned follower = idle_follower(cluster);
    struct replica *r = cluster->nodes[follower].replica;

    slow_down(cluster, follower, UINT64_C(1000) * SECOND, 1000000);
    install_fill(cluster, 1);
    if (!hold_entry(cluster, follower)) {
        return;
    }
    /* The simulator's allocations never fail, so undo the copy. */
    struct log_tail_entry *entry = log_tail_at(&r->log.tail, r->apply.entry.index);
    free(entry->data);
    entry->data = r->apply.data;
    r->apply.data = NULL;
    replica_pause_apply(r, is_held_cb, NULL);
    install_fill(cluster, BACKLOG_WRITES);
    step_require(cluster, log_tail_at(&r->log.tail, r->apply.entry.index) != NULL, "the tail keeps the entry");
    replica_pause_apply(r, NULL, NULL);
    release_entry(cluster, follower);
    sim_workload_start(&cluster->workload);
}

const struct sim_scenario sim_scenarios_apply[] = {
    {"apply-long", "the leader applies an entry for longer than the election timeout", 3, 0, apply_long},
    {"apply-slowly", "entries take several turns to apply, on one node longer than on others", 3, 0, apply_slowly},
    {"apply-reads-wait", "reads wait for a slow entry under a lease, and cause no flood of pings", 5, 0,
     apply_reads_wait},
    {"tail-replay", "a follower's tail stays bounded while it applies a long entry from disk", 3, 0, tail_replay},
    {"tail-uncommitted", "a follower's tail stays bounded while its backlog is uncommitted", 3, 0, tail_uncommitted},
    {"tail-borrowed", "a follower's tail keeps an unfinished entry that could not be copied", 3, 0, tail_borrowed},
    {0},
};
