/* Half-broken nodes and links: what clients of the sound nodes see, whom the nodes blame, and who leads. */
#include <inttypes.h>

#include "consensus/health/health.h"
#include "consensus/health/stop.h"
#include "tests/sim/scenarios/steps.h"

#define SETTLE_S 30u
#define MEASURE_S 8u
#define NOBODY SIM_NODES_MAX

enum fault_kind { SLOW_DISK, SLOW_CPU, SLOW_LINKS, LOSSY_LINKS, HUNG_DISK, HUNG_CPU, DEAF, MUTE, FAULT_KINDS };
static const char *const fault_names[] = {"slow disk", "slow CPU", "slow links", "lossy links",
                                          "hung disk", "hung CPU", "deaf",       "mute"};

/* A fault of one node, or with `other` of one link. */
struct fault {
    struct sim_cluster *cluster;
    enum fault_kind kind;
    unsigned node, other;
    uint64_t us; /* how slow; a lossy link loses 2 % of its frames for each 10 ms */
    struct sim_task throttle;
};

/* As under a CPU quota, the node runs for a millisecond or two between pauses. */
static void throttle_cb(struct sim_task *task)
{
    struct fault *f = task->data;

    sim_node_pause(&f->cluster->nodes[f->node], f->us);
    sim_world_after(f->cluster->world, task, f->kind == HUNG_CPU ? f->us / 2 : f->us + 2 * MS);
}

static void set_link(struct fault *f, unsigned peer, bool on)
{
    struct sim_net *net = &f->cluster->net;

    if (f->kind == SLOW_LINKS) {
        net->far_us[f->node][peer] = net->far_us[peer][f->node] = on ? f->us / 2 : 0;
    } else if (f->kind == LOSSY_LINKS) {
        net->loss_ppm[f->node][peer] = net->loss_ppm[peer][f->node] = on ? (uint32_t)(2 * f->us) : 0;
    } else if (f->kind == DEAF) {
        sim_net_block(net, peer, f->node, on);
    } else if (f->kind == MUTE) {
        sim_net_block(net, f->node, peer, on);
    }
}

static void set_fault(struct fault *f, bool on)
{
    struct sim_node *node = &f->cluster->nodes[f->node];

    for (unsigned peer = 0; peer < f->cluster->n_nodes; peer++) {
        if (peer != f->node && (f->other == NOBODY || f->other == peer)) {
            set_link(f, peer, on);
        }
    }
    if (f->kind == SLOW_DISK || f->kind == HUNG_DISK) {
        node->disk.slow_factor = !on ? 1 : f->kind == HUNG_DISK ? 10000000 : (uint32_t)(f->us / node->disk.latency_us);
    } else if ((f->kind == SLOW_CPU || f->kind == HUNG_CPU) && on) {
        f->throttle = (struct sim_task){.data = f, .cb = throttle_cb};
        sim_world_after(f->cluster->world, &f->throttle, 0);
    } else if (f->kind == SLOW_CPU || f->kind == HUNG_CPU) {
        sim_world_cancel(f->cluster->world, &f->throttle);
    }
    if (f->kind == HUNG_DISK && !on) {
        sim_node_crash(node);
        sim_node_start(node);
    }
}

static uint64_t handovers(const struct sim_cluster *cluster)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        n += step_info(cluster, i).handovers;
    }
    return n;
}

/* How long a command takes; a failed one counts as ten seconds. */
static uint64_t probe(struct sim_cluster *cluster, enum sim_op_kind kind, unsigned node)
{
    const uint64_t began_us = cluster->world->now_us;
    const struct sim_op *op =
        sim_workload_probe(&cluster->workload, kind, "probe", kind == SIM_SET ? "value" : NULL, 0, node);

    while (op->state == SIM_OP_PENDING && sim_world_step(cluster->world, began_us + 60 * SECOND)) {
    }
    return op->state == SIM_OP_OK ? cluster->world->now_us - began_us : 10 * SECOND;
}

static bool is_sound(const struct fault *f, unsigned node)
{
    return node != f->node || f->other != NOBODY;
}

static bool is_blamed(enum health health)
{
    return health_is_slow(health) || health == HEALTH_HUNG_DISK;
}

/* No sound node may blame another one, or a link that the fault does not touch. */
static void check_innocent(const struct fault *f)
{
    struct sim_cluster *cluster = f->cluster;

    for (unsigned at = 0; at < cluster->n_nodes; at++) {
        struct replica *observer = is_sound(f, at) ? cluster->nodes[at].replica : NULL;
        for (unsigned a = 0; observer != NULL && a < cluster->n_nodes; a++) {
            step_require(cluster, !is_sound(f, a) || !is_blamed(replica_health(observer, cluster->nodes[a].id).health),
                         "no sound node is blamed");
            for (unsigned b = 0; b < cluster->n_nodes; b++) {
                const bool is_touched = (a == f->node && (f->other == NOBODY || b == f->other)) ||
                                        (b == f->node && (f->other == NOBODY || a == f->other));
                step_require(cluster,
                             is_touched ||
                                 replica_link_health(observer, cluster->nodes[a].id, cluster->nodes[b].id).health <=
                                     LINK_GOOD,
                             "no sound link is blamed");
            }
        }
    }
}

/* Clients write and read at the sound nodes, and some read at the slow one. Gives the mean wait of the former. */
static uint64_t serve(const struct fault *f, unsigned seconds)
{
    struct sim_cluster *cluster = f->cluster;
    const uint64_t until_us = cluster->world->now_us + (uint64_t)seconds * SECOND;
    uint64_t sum_us = 0, n = 0;

    for (unsigned turn = 0; cluster->world->now_us < until_us && !cluster->world->violated; turn++) {
        const unsigned node = turn % cluster->n_nodes;
        if (cluster->nodes[node].replica != NULL && is_sound(f, node)) {
            sum_us += probe(cluster, SIM_SET, node) + probe(cluster, SIM_GET, node);
            n += 2;
        } else if (cluster->nodes[node].replica != NULL && f->kind < HUNG_DISK) {
            (void)probe(cluster, SIM_GET, node);
        }
        sim_cluster_run(cluster, 40 * MS);
        check_innocent(f);
    }
    return n > 0 ? sum_us / n : UINT64_MAX;
}

static void check_named(const struct fault *f)
{
    static const enum health expected[] = {HEALTH_SLOW_DISK,   HEALTH_SLOW_CPU,   HEALTH_SLOW_LINKS,
                                           HEALTH_SLOW_LINKS,  HEALTH_HUNG_DISK,  HEALTH_UNREACHABLE,
                                           HEALTH_UNREACHABLE, HEALTH_UNREACHABLE};
    struct sim_cluster *cluster = f->cluster;
    struct replica *observer = cluster->nodes[step_leader(cluster)].replica;
    const uint64_t id = cluster->nodes[f->node].id;
    const enum health health = replica_health(observer, id).health;

    if (f->other != NOBODY) {
        step_require(cluster,
                     replica_link_health(observer, id, cluster->nodes[f->other].id).health ==
                         (f->kind < HUNG_DISK ? LINK_SLOW : LINK_BROKEN),
                     "the link is named");
    } else if (health != expected[f->kind]) {
        sim_world_violation(cluster->world, "scenario", "the node is called %s", health_name(health));
    }
}

static struct fault draw_fault(struct sim_cluster *cluster, unsigned leader)
{
    struct sim_random *random = &cluster->random;
    struct fault f = {.cluster = cluster, .other = NOBODY, .us = sim_random_range(random, 60 * MS, 150 * MS)};

    f.kind = (enum fault_kind)sim_random_below(random, FAULT_KINDS);
    f.node = sim_random_chance(random, 500000) ? leader : (unsigned)sim_random_below(random, cluster->n_nodes);
    if ((f.kind == SLOW_LINKS || f.kind == LOSSY_LINKS || f.kind >= DEAF) && sim_random_chance(random, 500000)) {
        f.other = (f.node + 1 + (unsigned)sim_random_below(random, cluster->n_nodes - 1)) % cluster->n_nodes;
    }
    return f;
}

/* The usual delays have rare outliers that would decide a mean. */
static void prepare(struct sim_cluster *cluster)
{
    sim_workload_stop(&cluster->workload);
    cluster->net.delay_max_us = 1 * MS;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.latency_max_us = 1 * MS;
    }
    sim_cluster_run(cluster, 2 * SECOND); /* the workload's last operations end */
}

static void one_is_half_broken(struct sim_cluster *cluster)
{
    struct fault none = {.cluster = cluster, .node = NOBODY, .other = NOBODY};

    prepare(cluster);
    const unsigned stopped = step_follower(cluster);
    sim_node_stop(&cluster->nodes[stopped]);
    (void)serve(&none, 2);
    const uint64_t control_us = serve(&none, MEASURE_S);
    sim_node_start(&cluster->nodes[stopped]);
    sim_cluster_run(cluster, 2 * SECOND);

    struct fault f = draw_fault(cluster, step_leader(cluster));
    sim_world_log(cluster->world, "%s, %" PRIu64 " us: position %u and %u", fault_names[f.kind], f.us, f.node, f.other);
    set_fault(&f, true);
    (void)serve(&f, SETTLE_S);
    const uint64_t moves = handovers(cluster), wait_us = serve(&f, MEASURE_S);
    if (wait_us > 2 * control_us) {
        sim_world_violation(cluster->world, "scenario",
                            "%s: clients wait %" PRIu64 " us, and %" PRIu64 " us without it", fault_names[f.kind],
                            wait_us, control_us);
    }
    check_named(&f);
    step_require(cluster, moves <= 1 && handovers(cluster) == moves, "leadership moves at most once");
    set_fault(&f, false);
    sim_workload_start(&cluster->workload);
}

static void all_are_slow(struct sim_cluster *cluster)
{
    const struct fault none = {.cluster = cluster, .node = NOBODY, .other = NOBODY};
    const enum fault_kind kind = (enum fault_kind)sim_random_below(&cluster->random, HUNG_DISK);
    const uint64_t us = sim_random_range(&cluster->random, kind == LOSSY_LINKS ? 40 * MS : 10 * MS, 70 * MS);
    struct fault all[SIM_NODES_MAX];

    prepare(cluster);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        all[i] = (struct fault){.cluster = cluster, .kind = kind, .node = i, .other = NOBODY, .us = us};
        set_fault(&all[i], true);
        sim_cluster_run(cluster, sim_random_below(&cluster->random, 100 * MS));
    }
    sim_world_log(cluster->world, "%s everywhere, %" PRIu64 " us", fault_names[kind], us);
    (void)serve(&none, 2 * SETTLE_S);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        set_fault(&all[i], false);
    }
    (void)serve(&none, MEASURE_S);
    step_require(cluster, handovers(cluster) == 0, "no leader hands over");
    sim_workload_start(&cluster->workload);
}

/* Saving a vote takes two writes, and so about an election timeout. */
static void election_on_slow_disks(struct sim_cluster *cluster)
{
    unsigned leader = step_leader(cluster);

    prepare(cluster);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_disk *disk = &cluster->nodes[i].disk;
        disk->latency_max_us = disk->latency_us;
        disk->slow_factor = (uint32_t)(170 * MS / disk->latency_us);
    }
    sim_node_crash(&cluster->nodes[leader]);
    (void)sim_cluster_expect(cluster, step_other_leads, &leader, 15 * SECOND, "liveness", "a leader is elected");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.slow_factor = 1;
    }
    sim_node_start(&cluster->nodes[leader]);
    sim_workload_start(&cluster->workload);
}

/* The host of a slow disk has the fewest leaders, and writes come in bursts. */
static void idle_slow_disk(struct sim_cluster *cluster)
{
    prepare(cluster);
    struct fault f = {
        .cluster = cluster, .kind = SLOW_DISK, .node = step_follower(cluster), .other = NOBODY, .us = 100 * MS};

    set_fault(&f, true);
    (void)serve(&f, 10);
    for (unsigned second = 0; second < SETTLE_S; second++) {
        for (unsigned at = 0; at < cluster->n_nodes; at++) {
            for (unsigned i = 0; i < cluster->n_nodes; i++) {
                replica_set_host_leaders(cluster->nodes[at].replica, 0, cluster->nodes[i].id, i != f.node);
            }
        }
        sim_cluster_run(cluster, SECOND);
        step_require(cluster, step_leader(cluster) != f.node, "leadership keeps away from the slow disk");
    }
    set_fault(&f, false);
    sim_workload_start(&cluster->workload);
}

static void hung_leader_without_successors(struct sim_cluster *cluster)
{
    prepare(cluster);
    const unsigned stopped = step_follower(cluster);
    struct fault f = {.cluster = cluster, .kind = HUNG_DISK, .node = step_leader(cluster), .other = NOBODY};

    set_fault(&f, true);
    (void)probe(cluster, SIM_SET, f.node);
    sim_node_stop(&cluster->nodes[stopped]);
    sim_cluster_run(cluster, 15 * SECOND);
    step_require(cluster, handovers(cluster) == 0, "no handover is tried that can't win an election");
    sim_node_start(&cluster->nodes[stopped]);
    (void)sim_cluster_expect(cluster, step_other_leads, &f.node, 10 * SECOND, "liveness", "another node leads");
    set_fault(&f, false);
    sim_workload_start(&cluster->workload);
}

static void choose_as_operator(struct sim_cluster *cluster, unsigned node)
{
    step_require(cluster,
                 replica_transfer_by_operator(cluster->nodes[step_leader(cluster)].replica, cluster->nodes[node].id) ==
                     REPLICA_OK,
                 "the transfer begins");
    (void)sim_cluster_expect(cluster, step_leads, &node, 5 * SECOND, "liveness", "leadership is transferred");
}

static void operator_decides(struct sim_cluster *cluster)
{
    prepare(cluster);
    struct fault f = {.cluster = cluster,
                      .kind = (enum fault_kind)sim_random_below(&cluster->random, LOSSY_LINKS),
                      .node = step_follower(cluster),
                      .other = NOBODY,
                      .us = 60 * MS};

    set_fault(&f, true);
    (void)serve(&f, 10);
    choose_as_operator(cluster, f.node);
    (void)serve(&f, SETTLE_S);
    step_require(cluster, step_leader(cluster) == f.node, "a node that was chosen although it is slow stays");
    set_fault(&f, false);
    (void)serve(&f, SETTLE_S);
    set_fault(&f, true);
    (void)serve(&f, 20);
    step_require(cluster, step_leader(cluster) != f.node, "the choice does not cover a later fault");

    set_fault(&f, false);

    f.node = step_leader(cluster);
    replica_handover_configure(cluster->nodes[f.node].replica, false);
    set_fault(&f, true);
    sim_cluster_run(cluster, SETTLE_S * SECOND);
    step_require(cluster, step_leader(cluster) == f.node, "with hand-over-when-slow no, a slow leader stays");
    set_fault(&f, false);
    sim_workload_start(&cluster->workload);
}

static void chosen_leader_loses_link(struct sim_cluster *cluster)
{
    prepare(cluster);
    const unsigned cut = step_leader(cluster);
    struct fault f = {
        .cluster = cluster, .kind = SLOW_DISK, .node = step_follower(cluster), .other = NOBODY, .us = 60 * MS};

    set_fault(&f, true);
    (void)serve(&f, 10);
    choose_as_operator(cluster, f.node);
    step_block_pair(cluster, f.node, cut, true);
    (void)sim_cluster_expect(cluster, step_other_leads, &f.node, 15 * SECOND, "liveness", "the third node leads");
    step_block_pair(cluster, f.node, cut, false);
    set_fault(&f, false);
    sim_workload_start(&cluster->workload);
}

/* Nodes ask within a millisecond or two, and give up when another goes first. Gives how many get a permit. */
static unsigned ask_to_stop(struct sim_cluster *cluster)
{
    enum stop_result results[SIM_NODES_MAX];
    unsigned permits = 0;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        results[i] = sim_random_chance(&cluster->random, 700000) ? STOP_PENDING : STOP_YIELD;
        replica_stop_flag(cluster->nodes[i].replica, results[i] == STOP_PENDING);
        sim_cluster_run(cluster, sim_random_below(&cluster->random, MS));
    }
    for (unsigned step = 0; step < 2000; step++) {
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            results[i] = results[i] == STOP_PENDING ? replica_stop_result(cluster->nodes[i].replica) : results[i];
            replica_stop_flag(cluster->nodes[i].replica, results[i] != STOP_YIELD);
        }
        sim_cluster_run(cluster, 200);
    }
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        permits += results[i] == STOP_CLEAR;
        replica_stop_flag(cluster->nodes[i].replica, false);
    }
    sim_cluster_run(cluster, 500 * MS);
    return permits;
}

static void stop_together(struct sim_cluster *cluster)
{
    unsigned permits = 0;

    prepare(cluster);
    for (unsigned round = 0; round < 16 && !cluster->world->violated; round++) {
        if (round == 8) {
            const unsigned leader = step_leader(cluster), n = cluster->n_nodes;
            step_block_pair(cluster, (leader + 1) % n, (leader + 2) % n, true);
            sim_cluster_run(cluster, 10 * SECOND);
        }
        const unsigned granted = ask_to_stop(cluster);
        step_require(cluster, granted <= cluster->n_nodes / 2, "those without a permit are a majority");
        permits += granted;
    }
    step_require(cluster, permits >= 8, "most rounds give a permit");
    sim_workload_start(&cluster->workload);
}

const struct sim_scenario sim_scenarios_health[] = {
    {"stop-together", "nodes ask for a permit to stop at once, also with a cut link", 3, 0, stop_together},
    {"stop-together-five", "the same with five nodes", 5, 0, stop_together},
    {"half-broken", "a disk, CPU or link is slow, hung, lossy or one-way: it is named, and harms no more than a stop",
     3, 0, one_is_half_broken},
    {"half-broken-five", "the same with five nodes", 5, 0, one_is_half_broken},
    {"all-slow", "all disks, CPUs or links are equally slow: nobody is blamed, and leadership stays", 3, 0,
     all_are_slow},
    {"slow-votes", "all disks take half an election timeout for a write: a leader is elected", 3, 0,
     election_on_slow_disks},
    {"idle-slow-disk", "while nobody writes, leadership does not go to a disk that was slow", 3, 0, idle_slow_disk},
    {"hung-leader-alone", "the leader's disk hangs while a follower is down: it hands over when that is back", 3, 0,
     hung_leader_without_successors},
    {"chosen-loses-link", "a slow leader that an operator has chosen hands over when a link breaks", 3, 0,
     chosen_leader_loses_link},
    {"operator-decides", "a slow leader stays if an operator wants it to", 3, 0, operator_decides},
    {0},
};
