#include "tests/sim/shards/faults.h"

#include <assert.h>
#include <stdlib.h>

#include "tests/sim/groups/knob_taps.h"
#include "tests/sim/sim_fault.h"

struct faults {
    struct sharded *s;
    struct sim_random random;
    struct sim_task next, heal, stage, lock, outage, squeeze;
    uint32_t stage_ppm;         /* so many stages of moves are followed by a fault at once */
    uint32_t lock_ppm;          /* likewise, of the entries that lock or unlock slots */
    uint64_t gap_us, length_us; /* means */
    uint64_t inflicted;
};

void faults_cut(struct sharded *s, unsigned from, unsigned to, bool blocked)
{
    sim_world_log(&s->world, "the way from shard %u to %u is %s", from, to, blocked ? "cut" : "open");
    for (unsigned i = 0; i < s->n_nodes * s->n_nodes; i++) {
        network_block(&s->network, from * s->n_nodes + i / s->n_nodes, to * s->n_nodes + i % s->n_nodes, blocked);
    }
}

/* Mostly a shard that takes part in a move. */
static unsigned choose_shard(struct faults *f)
{
    const unsigned first = (unsigned)sim_random_below(&f->random, f->s->n_clusters);

    for (unsigned i = 0; i < f->s->n_clusters; i++) {
        if (f->s->owners.shards[(first + i) % f->s->n_clusters].stage != STORE_MOVE_NONE) {
            return (first + i) % f->s->n_clusters;
        }
    }
    return first;
}

static void cut_node(struct faults *f, unsigned node, bool breaks)
{
    struct sharded *s = f->s;
    const uint64_t ways = sim_random_range(&f->random, 1, 3);

    sim_world_log(&s->world, "the links of node %u to other shards %s", s->processes[node].groups[0].node->label,
                  breaks ? "break" : "are cut");
    for (unsigned i = 0; i < 2 * s->network.n; i++) {
        const unsigned from = i % 2 == 0 ? node : i / 2, to = i % 2 == 0 ? i / 2 : node;
        if ((ways >> (i % 2) & 1) != 0 && breaks) {
            network_break(&s->network, from, to);
        } else if ((ways >> (i % 2) & 1) != 0) {
            network_block(&s->network, from, to, true);
        }
    }
}

static void inflict(struct faults *f)
{
    struct sharded *s = f->s;
    const unsigned shard = choose_shard(f), other = (unsigned)sim_random_below(&f->random, s->n_shards);
    const int leader = sim_random_chance(&f->random, 700000) ? sim_cluster_leader(&s->clusters[shard]) : -1;
    const unsigned node = leader >= 0 ? (unsigned)leader : (unsigned)sim_random_below(&f->random, s->n_nodes);

    switch (sim_random_below(&f->random, 10)) {
    case 0:
        faults_cut(s, shard % s->n_shards, other, true);
        break;
    case 1:
        faults_cut(s, shard % s->n_shards, other, true);
        faults_cut(s, other, shard % s->n_shards, true);
        break;
    case 2:
        cut_node(f, shard % s->n_shards * s->n_nodes + node, false);
        break;
    case 3:
        cut_node(f, shard % s->n_shards * s->n_nodes + node, true);
        break;
    case 4:
        s->network.spike_ppm = (uint32_t)sim_random_range(&f->random, 1000, 50000);
        break;
    case 5:
        s->network.break_ppm = (uint32_t)sim_random_range(&f->random, 1000, 50000);
        break;
    case 6:
        sim_node_crash(&s->clusters[shard].nodes[node]);
        sim_cluster_restart_later(&s->clusters[shard], node, sim_random_below(&f->random, f->length_us));
        break;
    case 7:
        sim_node_pause(&s->clusters[shard].nodes[node], sim_random_delay(&f->random, f->length_us, 2000000));
        break;
    case 8:
        for (unsigned i = 0; i < s->n_nodes; i++) {
            sim_net_break(&s->clusters[shard].net, node, i);
            sim_net_break(&s->clusters[shard].net, i, node);
        }
        break;
    default:
        sim_node_transfer(&s->clusters[shard].nodes[node], 0);
    }
}

static void next_fire_cb(struct sim_task *task)
{
    struct faults *f = task->data;

    f->inflicted++;
    inflict(f);
    if (!sim_task_is_queued(&f->heal)) {
        sim_world_after(&f->s->world, &f->heal, sim_random_delay(&f->random, f->length_us, 5000000));
    }
    sim_world_after(&f->s->world, task, sim_random_below(&f->random, 2 * f->gap_us));
}

static void stage_fire_cb(struct sim_task *task)
{
    struct faults *f = task->data;

    if (sim_random_chance(&f->random, task == &f->lock ? f->lock_ppm : f->stage_ppm)) {
        sim_world_after(&f->s->world, &f->next, sim_random_below(&f->random, 2 * f->s->network.delay_us));
    }
}

static void heal_fire_cb(struct sim_task *task)
{
    struct sharded *s = ((struct faults *)task->data)->s;

    sim_world_log(&s->world, "the links between shards heal");
    network_heal(&s->network);
}

static void outage_fire_cb(struct sim_task *task)
{
    struct faults *f = task->data;
    struct sim_cluster *cluster = &f->s->clusters[choose_shard(f)];
    const uint64_t length_us = sim_random_range(&f->random, 500000, 6000000);

    f->inflicted++;
    sim_world_log(&f->s->world, "all nodes of shard %u crash", cluster->options.shard);
    for (unsigned i = 0; i < f->s->n_nodes; i++) {
        sim_node_crash(&cluster->nodes[i]);
        sim_cluster_restart_later(cluster, i, length_us + sim_random_below(&f->random, 300000));
    }
}

/* 0: no limit. */
static void set_maxmemory(struct sim_cluster *cluster, uint64_t bytes)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (cluster->nodes[i].state == SIM_NODE_UP) {
            knob_pin_maxmemory(cluster->nodes[i].group->executor, bytes, bytes / 4, STORE_NOEVICTION);
        }
    }
}

/* A shard gets a limit near the size of its dataset, or loses it. */
static void squeeze_fire_cb(struct sim_task *task)
{
    struct faults *f = task->data;
    const unsigned shard = choose_shard(f);
    const uint64_t bytes = store_memory(sharded_store(f->s, shard)) + sim_random_below(&f->random, 30000);

    f->inflicted++;
    set_maxmemory(&f->s->clusters[shard], sim_random_chance(&f->random, 500000) ? bytes : 0);
    sim_world_after(&f->s->world, task, sim_random_below(&f->random, 1000000));
}

/* Holds the node's frames within its group until it has given up its writes. Then they arrive. */
static void hold_node(struct sim_cluster *cluster, unsigned node, bool both_ways)
{
    const uint64_t timeout_us = cluster->election_timeout_us > 200000 ? cluster->election_timeout_us : 200000;
    const uint64_t patience_us = cluster->net.patience_us;

    sim_world_log(cluster->world, "the frames of node %u are held for long", cluster->nodes[node].label);
    cluster->net.patience_us = 10000 * timeout_us;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (i != node) {
            sim_net_block(&cluster->net, node, i, true);
            sim_net_block(&cluster->net, i, node, both_ways);
        }
    }
    sim_cluster_run(cluster, 45 * timeout_us);
    sim_net_unblock_all(&cluster->net);
    cluster->net.patience_us = patience_us;
}

/* An election or a move would make the held frames harmless. So nothing else happens meanwhile. */
static uint64_t run_long_cut(struct sharded *s, struct sim_random *random)
{
    const uint64_t think_us = s->workload.think_us;

    sim_cluster_run(&s->clusters[0], 1500000);
    operator_stop(s);
    sim_cluster_run(&s->clusters[0], 300000);
    const struct tag *tag = &s->tags.of[sim_random_below(random, s->tags.n)];
    const unsigned owner = s->owners.of[tag->group][tag->slot], node = (unsigned)sim_random_below(random, s->n_nodes);
    s->workload.think_us *= 15;
    hold_node(&s->clusters[tag->group * s->n_shards + (owner != NO_OWNER ? owner : 0)], node,
              sim_random_chance(random, 600000));
    s->workload.think_us = think_us;
    return 1;
}

static void init(struct faults *f, bool is_dense)
{
    struct sharded *s = f->s;

    f->next = (struct sim_task){.data = f, .cb = next_fire_cb};
    f->heal = (struct sim_task){.data = f, .cb = heal_fire_cb};
    f->stage = (struct sim_task){.data = f, .cb = stage_fire_cb};
    f->outage = (struct sim_task){.data = f, .cb = outage_fire_cb};
    f->squeeze = (struct sim_task){.data = f, .cb = squeeze_fire_cb};
    f->stage_ppm = (uint32_t)sim_random_below(&f->random, 100000);
    s->owners.on_stage = &f->stage;
    f->gap_us = sim_random_range(&f->random, 200000, 2000000);
    f->length_us = sim_random_range(&f->random, 30000, 800000);
    f->lock = f->stage;
    f->lock_ppm = f->stage_ppm / (is_dense ? 4 : 10);
    s->owners.on_lock = &f->lock;
    if (is_dense) {
        f->gap_us /= 3;
        f->length_us /= 3;
    }
}

uint64_t faults_run_many(struct sharded *s, uint64_t duration_us)
{
    struct sim_faults *inner = calloc(s->n_clusters, sizeof *inner);
    struct faults f = {.s = s, .random = sim_random_fork(&s->world.random, 503)};
    const uint64_t queue_bytes_max = s->network.queue_bytes_max, inner_bytes_max = s->clusters[0].net.queue_bytes_max;
    const bool is_dense = s->clusters[0].options.transactions;

    assert(inner != NULL);
    init(&f, is_dense);
    s->network.delay_us = sim_random_range(&f.random, 50, 3000);
    if (sim_random_chance(&f.random, 200000)) {
        s->network.queue_bytes_max = sim_random_range(&f.random, 16384, 131072);
    }
    for (unsigned i = 0; i < s->n_clusters; i++) {
        sim_faults_init(&inner[i], &s->clusters[i]);
        inner[i].gap_us *= is_dense ? 2 : s->n_clusters;
        if (s->losses.have_begun) {
            inner[i].weights[SIM_FAULT_CLOCK] = 0; /* a founder votes alone, so nobody outvotes its wall clock */
        }
        sim_faults_start(&inner[i]);
    }
    sim_world_after(&s->world, &f.next, sim_random_below(&f.random, 2 * f.gap_us));
    if (sim_random_chance(&f.random, is_dense ? 50000 : 250000)) {
        sim_world_after(&s->world, &f.outage, sim_random_below(&f.random, duration_us));
    }
    if (sim_random_chance(&f.random, 200000)) {
        sim_world_after(&s->world, &f.squeeze, sim_random_below(&f.random, duration_us));
    }
    sim_cluster_run(&s->clusters[0], duration_us);
    sim_world_cancel(&s->world, &f.outage);
    sim_world_cancel(&s->world, &f.squeeze);
    sim_world_cancel(&s->world, &f.next);
    sim_world_cancel(&s->world, &f.heal);
    sim_world_cancel(&s->world, &f.stage);
    sim_world_cancel(&s->world, &f.lock);
    s->owners.on_stage = s->owners.on_lock = NULL;
    s->network.queue_bytes_max = queue_bytes_max; /* a removal must be able to end */
    for (unsigned i = 0; i < s->n_clusters; i++) {
        sim_faults_stop(&inner[i]);
        s->clusters[i].net.queue_bytes_max = inner_bytes_max; /* the replies of hoarders must fit */
        set_maxmemory(&s->clusters[i], 0);
        f.inflicted += inner[i].inflicted;
    }
    free(inner);
    return f.inflicted;
}

uint64_t faults_run(struct sharded *s, uint64_t duration_us)
{
    struct sim_random random = sim_random_fork(&s->world.random, 521);

    return sim_random_chance(&random, 120000) ? run_long_cut(s, &random) : faults_run_many(s, duration_us);
}
