#include "tests/sim/sim_fault.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "tests/sim/sim_damage.h"

/* Of one node: it refuses to repair its files again and again. */
#define DAMAGES_MAX 8u

static void next_fire_cb(struct sim_task *task);
static void end_fire_cb(struct sim_task *task);

void sim_faults_init(struct sim_faults *faults, struct sim_cluster *cluster)
{
    struct sim_random *random = &faults->random;

    memset(faults, 0, sizeof *faults);
    faults->cluster = cluster;
    *random = sim_random_fork(&cluster->random, 3);
    faults->next = (struct sim_task){.data = faults, .cb = next_fire_cb};
    for (unsigned i = 0; i < SIM_FAULTS_AT_ONCE; i++) {
        faults->active[i].faults = faults;
        faults->active[i].end = (struct sim_task){.data = &faults->active[i], .cb = end_fire_cb};
    }
    for (unsigned i = 0; i < SIM_FAULT_KINDS; i++) {
        faults->weights[i] = sim_random_chance(random, 500000) ? (uint32_t)sim_random_range(random, 1, 10) : 0;
    }
    faults->weights[SIM_FAULT_DAMAGE] = sim_random_chance(random, 300000) ? faults->weights[SIM_FAULT_DAMAGE] + 2 : 0;
    faults->weights[SIM_FAULT_CRASH] += 1; /* so that no run is without faults */
    faults->gap_us = sim_random_range(random, 150000, 2000000);
    faults->length_us = sim_random_range(random, 100000, 2500000);
    if (sim_random_chance(random, 150000)) {
        cluster->net.chaos = true;
        cluster->net.lose_ppm = (uint32_t)sim_random_below(random, 50000);
        cluster->net.double_ppm = (uint32_t)sim_random_below(random, 50000);
        cluster->net.chaos_delay_us = sim_random_range(random, 100, 20000);
    }
    cluster->net.late = sim_random_chance(random, 250000);
    if (sim_random_chance(random, 200000)) {
        cluster->net.queue_bytes_max = sim_random_range(random, 16384, 131072);
    }
    cluster->net.delay_us = sim_random_range(random, 50, 3000);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.latency_us = sim_random_range(random, 30, 4000);
    }
}

void sim_faults_damage_all(struct sim_faults *faults)
{
    faults->damages_all = true;
    faults->weights[SIM_FAULT_DAMAGE] = (uint32_t)sim_random_range(&faults->random, 10, 60);
    faults->gap_us = sim_random_range(&faults->random, 200000, 1200000);
    faults->length_us = sim_random_range(&faults->random, 50000, 600000);
}

void sim_faults_start(struct sim_faults *faults)
{
    for (unsigned i = 0; i < faults->cluster->n_nodes && faults->weights[SIM_FAULT_DAMAGE] > 0; i++) {
        sim_disk_remember(&faults->cluster->nodes[i].disk);
    }
    sim_scratch_faults_start(&faults->scratch, faults->cluster, faults->gap_us);
    sim_world_after(faults->cluster->world, &faults->next, sim_random_below(&faults->random, 2 * faults->gap_us + 1));
}

static unsigned random_node(struct sim_faults *faults)
{
    int leader = sim_cluster_leader(faults->cluster);

    if (leader >= 0 && sim_random_chance(&faults->random, 400000)) {
        return (unsigned)leader;
    }
    return (unsigned)sim_random_below(&faults->random, faults->cluster->n_nodes);
}

static void partition(struct sim_faults *faults)
{
    struct sim_cluster *cluster = faults->cluster;
    unsigned n = cluster->n_nodes;
    unsigned kind = (unsigned)sim_random_below(&faults->random, 5);
    uint64_t side = sim_random_below(&faults->random, UINT64_C(1) << n);

    if (kind < 3) {
        sim_cluster_isolate(cluster, random_node(faults), kind != 1, kind != 2);
        return;
    }
    sim_world_log(cluster->world, "partition %s, sides %" PRIx64, kind == 3 ? "in two" : "of single links", side);
    for (unsigned from = 0; from < n; from++) {
        for (unsigned to = 0; to < n; to++) {
            bool apart =
                kind == 3 ? ((side >> from) & 1u) != ((side >> to) & 1u) : sim_random_chance(&faults->random, 350000);

            if (from != to && apart) {
                sim_net_block(&cluster->net, from, to, true);
            }
        }
    }
}

/* The node goes on running, or it was just stopped, or has crashed. */
static void damage_node(struct sim_faults *faults, unsigned position)
{
    struct sim_node *node = &faults->cluster->nodes[position];
    const uint64_t how = sim_random_below(&faults->random, 3);

    if (node->damages == DAMAGES_MAX) {
        return;
    }
    if (how == 1) {
        sim_node_stop(node);
    } else if (how == 2) {
        sim_node_crash(node);
    }
    node->damages += sim_damage_node(node, &faults->random);
}

static void damage(struct sim_faults *faults, struct sim_fault *fault)
{
    struct sim_cluster *cluster = faults->cluster;

    if (faults->damages_all) {
        const bool is_wide = sim_random_chance(&faults->random, 300000);
        for (unsigned i = 0; i < cluster->n_nodes && is_wide; i++) {
            damage_node(faults, i);
            sim_cluster_restart_later(cluster, i, sim_random_below(&faults->random, 400000));
        }
        if (!is_wide) {
            damage_node(faults, fault->node);
        }
    } else if (cluster->n_members >= 3) { /* the others are a majority */
        faults->victim = faults->victim == 0 ? fault->node + 1 : faults->victim;
        fault->node = faults->victim - 1;
        damage_node(faults, fault->node);
    }
}

static void jump_clock(struct sim_faults *faults, struct sim_fault *fault)
{
    static const int64_t jumps_ms[] = {3600000, -3600000, 86400000, -86400000, 5000, -5000, INT64_C(31536000000)};
    struct sim_cluster *cluster = faults->cluster;

    if (cluster->n_nodes < 3 || cluster->n_members < cluster->n_nodes || cluster->regions.of[0] != 0) {
        return; /* only voters outvote a wrong wall clock, and only if there are at least three */
    }
    if (faults->broken_clock == 0) {
        faults->broken_clock = fault->node + 1;
    }
    fault->node = faults->broken_clock - 1;
    faults->wall_jumps++;
    cluster->world->time_may_lag = true;
    cluster->nodes[fault->node].clock.wall_off_ms = jumps_ms[sim_random_below(&faults->random, 7)];
    sim_world_log(cluster->world, "node %u: wall clock wrong by %" PRId64 " ms", cluster->nodes[fault->node].label,
                  cluster->nodes[fault->node].clock.wall_off_ms);
}

static void crash_all(struct sim_faults *faults)
{
    struct sim_cluster *cluster = faults->cluster;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        sim_node_crash(&cluster->nodes[i]);
        sim_cluster_restart_later(cluster, i, sim_random_below(&faults->random, 400000));
    }
}

void sim_fault_stall_followers(struct sim_cluster *cluster, uint64_t length_us)
{
    const int leader = sim_cluster_leader(cluster);

    for (unsigned i = 0; i < cluster->n_nodes && leader >= 0; i++) {
        if ((int)i != leader) {
            sim_node_pause(&cluster->nodes[i], length_us);
        }
    }
}

static void break_links(struct sim_faults *faults)
{
    struct sim_cluster *cluster = faults->cluster;

    sim_world_log(cluster->world, "connections break");
    for (unsigned from = 0; from < cluster->n_nodes; from++) {
        for (unsigned to = 0; to < cluster->n_nodes; to++) {
            if (from != to && sim_random_chance(&faults->random, 500000)) {
                sim_net_break(&cluster->net, from, to);
            }
        }
    }
}

static void disk_fault(struct sim_faults *faults, const struct sim_fault *fault, struct sim_node *node)
{
    struct sim_random *random = &faults->random;

    switch (fault->kind) {
    case SIM_FAULT_SLOW_DISK:
        node->disk.slow_factor = (uint32_t)sim_random_range(random, 5, 300);
        faults->slow++;
        sim_world_log(node->world, "node %u: disk slower by a factor of %u", node->label, node->disk.slow_factor);
        return;
    case SIM_FAULT_DISK_ERRORS:
        node->may_stop = true;
        node->disk.write_error_ppm = (uint32_t)sim_random_range(random, 1000, 100000);
        node->disk.read_error_ppm = sim_random_chance(random, 300000) ? node->disk.write_error_ppm : 0;
        sim_world_log(node->world, "node %u: disk errors", node->label);
        return;
    case SIM_FAULT_FULL_DISK:
        node->disk.capacity_bytes = node->disk.used_bytes + sim_random_below(random, 2u << 20);
        faults->full++;
        sim_world_log(node->world, "node %u: disk nearly full", node->label);
        return;
    default:
        assert(false);
    }
}

static void fault_begin(struct sim_faults *faults, struct sim_fault *fault)
{
    struct sim_cluster *cluster = faults->cluster;
    struct sim_node *node = &cluster->nodes[fault->node];

    switch (fault->kind) {
    case SIM_FAULT_PARTITION:
        partition(faults);
        break;
    case SIM_FAULT_CRASH:
        sim_node_crash(node);
        break;
    case SIM_FAULT_CRASH_INSIDE:
        node->env.fuse = node->state == SIM_NODE_UP ? (uint32_t)sim_random_range(&faults->random, 1, 40) : 0;
        break;
    case SIM_FAULT_CRASH_ALL:
        crash_all(faults);
        break;
    case SIM_FAULT_STOP:
        sim_node_stop(node);
        break;
    case SIM_FAULT_STALL:
        faults->stalls += node->state == SIM_NODE_UP ? 1 : 0;
        sim_node_pause(node, sim_random_delay(&faults->random, faults->length_us, 4000000));
        break;
    case SIM_FAULT_SLOW_DISK:
    case SIM_FAULT_DISK_ERRORS:
    case SIM_FAULT_FULL_DISK:
        disk_fault(faults, fault, node);
        break;
    case SIM_FAULT_CLOCK:
        jump_clock(faults, fault);
        break;
    case SIM_FAULT_BREAK_LINKS:
        break_links(faults);
        break;
    case SIM_FAULT_SPIKES:
        cluster->net.spike_ppm = (uint32_t)sim_random_range(&faults->random, 1000, 100000);
        cluster->net.spike_us = sim_random_range(&faults->random, 10000, 800000);
        break;
    case SIM_FAULT_DAMAGE:
        damage(faults, fault);
        break;
    case SIM_FAULT_TRANSFER:
        sim_node_transfer(node, 0);
        break;
    case SIM_FAULT_OUTAGE:
        sim_fault_stall_followers(cluster, sim_random_range(&faults->random, 1000000, 4000000));
        break;
    case SIM_FAULT_KINDS:
        assert(false);
        break;
    }
}

static void fault_end(struct sim_fault *fault)
{
    struct sim_faults *faults = fault->faults;
    struct sim_cluster *cluster = faults->cluster;
    struct sim_node *node = &cluster->nodes[fault->node];

    fault->active = false;
    sim_world_cancel(cluster->world, &fault->end);
    switch (fault->kind) {
    case SIM_FAULT_PARTITION:
        sim_world_log(cluster->world, "partition ends");
        sim_net_unblock_all(&cluster->net);
        break;
    case SIM_FAULT_CLOCK:
        node->clock.wall_off_ms = 0;
        break;
    case SIM_FAULT_SPIKES:
        cluster->net.spike_ppm = 0;
        break;
    case SIM_FAULT_SLOW_DISK:
        node->disk.slow_factor = 1;
        break;
    case SIM_FAULT_DISK_ERRORS:
        node->disk.write_error_ppm = 0;
        node->disk.read_error_ppm = 0;
        break;
    case SIM_FAULT_FULL_DISK:
        node->disk.capacity_bytes = 64u << 20;
        break;
    case SIM_FAULT_CRASH:
    case SIM_FAULT_CRASH_INSIDE:
    case SIM_FAULT_CRASH_ALL:
    case SIM_FAULT_STOP:
    case SIM_FAULT_STALL:
    case SIM_FAULT_BREAK_LINKS:
    case SIM_FAULT_DAMAGE:
    case SIM_FAULT_TRANSFER:
    case SIM_FAULT_OUTAGE:
    case SIM_FAULT_KINDS:
        break;
    }
    if (node->state != SIM_NODE_UP) {
        sim_cluster_restart_later(cluster, fault->node, 0);
    }
}

static void end_fire_cb(struct sim_task *task)
{
    fault_end(task->data);
}

static enum sim_fault_kind random_kind(struct sim_faults *faults)
{
    uint32_t sum = 0;
    uint64_t draw;
    unsigned i = 0;

    for (unsigned k = 0; k < SIM_FAULT_KINDS; k++) {
        sum += faults->weights[k];
    }
    draw = sim_random_below(&faults->random, sum);
    while (draw >= faults->weights[i]) {
        draw -= faults->weights[i++];
    }
    return (enum sim_fault_kind)i;
}

static void next_fire_cb(struct sim_task *task)
{
    struct sim_faults *faults = task->data;
    enum sim_fault_kind kind = random_kind(faults);
    unsigned node = random_node(faults);
    uint64_t length_us = sim_random_delay(&faults->random, faults->length_us, 5000000);

    for (unsigned i = 0; i < SIM_FAULTS_AT_ONCE; i++) {
        struct sim_fault *fault = &faults->active[i];

        if (!fault->active) {
            fault->active = true;
            fault->kind = kind;
            fault->node = node;
            faults->inflicted++;
            fault_begin(faults, fault);
            sim_world_after(faults->cluster->world, &fault->end, length_us);
            break;
        }
    }
    sim_world_after(faults->cluster->world, &faults->next, sim_random_below(&faults->random, 2 * faults->gap_us + 1));
}

void sim_faults_stop(struct sim_faults *faults)
{
    sim_world_cancel(faults->cluster->world, &faults->next);
    sim_scratch_faults_stop(&faults->scratch);
    for (unsigned i = 0; i < SIM_FAULTS_AT_ONCE; i++) {
        if (faults->active[i].active) {
            fault_end(&faults->active[i]);
        }
        assert(!sim_task_is_queued(&faults->active[i].end));
    }
}
