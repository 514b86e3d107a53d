/* Overlapping writes of the log (consensus/wal/submit.c). Whether a given write overlaps depends on the seed, so the
 * scenarios repeat their rounds until enough of them have reached the case that they are about. */
#include <string.h>

#include "consensus/repair/damage.h"
#include "consensus/wal/damage/checkpoint.h"
#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_damage.h"
#include "tests/sim/sim_file.h"
#include "tests/sim/sim_settings.h"

#define SYNC_US (8 * MS)
#define ROUNDS_MAX 40u

/* Small writes, several per sync. */
static void write_for(struct sim_cluster *cluster, unsigned node, uint64_t duration_us)
{
    for (uint64_t us = 0; us < duration_us && !cluster->world->violated; us += SYNC_US / 3) {
        sim_mixer_send(&cluster->mixer, node, "INCR overlap");
        sim_cluster_run(cluster, SYNC_US / 3);
    }
}

/* Write until the writes of all nodes overlap. False: a violation. */
static bool reach_overlap(struct sim_cluster *cluster)
{
    const uint64_t until_us = cluster->world->now_us + 30 * SECOND;
    bool all = false;

    while (!all && cluster->world->now_us < until_us && !cluster->world->violated) {
        uint64_t before[SIM_NODES_MAX] = {0};

        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            cluster->nodes[i].disk.latency_us = SYNC_US;
            before[i] = cluster->nodes[i].disk.overlapped;
        }
        write_for(cluster, step_leader(cluster), 3 * SYNC_US);
        all = true;
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            all = all && cluster->nodes[i].disk.overlapped > before[i];
        }
    }
    step_require(cluster, all, "writes overlap on all nodes");
    return !cluster->world->violated;
}

/* From now on only the scenario writes: no key expires any more. */
static void stop_clients(struct sim_cluster *cluster)
{
    sim_workload_stop(&cluster->workload);
    sim_cluster_run(cluster, 5 * SECOND);
}

/* Which writes of a disk don't end. */
struct hold {
    enum { HOLD_FIRST, HOLD_ALL, HOLD_LATER /* than those that were held so far */ } kind;
    const struct env_file *file;
    uint64_t offset;
    bool has_ended; /* HOLD_LATER: the write at `offset`. If it was not padded, the next one begins there too */
};

static bool holds_cb(void *ctx, const struct env_disk_req *req)
{
    struct hold *hold = ctx;

    if (hold->kind == HOLD_LATER) {
        if (req->file != hold->file || req->offset != hold->offset) {
            return req->file != hold->file || req->offset > hold->offset;
        }
        const bool is_later = hold->has_ended;
        hold->has_ended = true;
        return is_later;
    }
    if (hold->file == NULL || (hold->kind == HOLD_ALL && req->offset > hold->offset)) {
        hold->file = req->file;
        hold->offset = req->offset;
    }
    return hold->kind == HOLD_ALL || (req->file == hold->file && req->offset == hold->offset);
}

/* `hold` is borrowed until cut_power. */
static void hold_writes(struct sim_node *node, struct hold *hold)
{
    node->disk.holds_write = holds_cb;
    node->disk.holds_ctx = hold;
}

static void cut_power(struct sim_cluster *cluster, unsigned node)
{
    sim_node_crash(&cluster->nodes[node]);
    cluster->nodes[node].disk.holds_write = NULL;
    cluster->nodes[node].disk.holds_ctx = NULL;
    sim_cluster_restart_later(cluster, node, 10 * MS);
}

/* Is the held write missing from the disk, while the block after it has arrived? Only for files that are new. */
static bool has_hole(const struct hold *hold)
{
    static const uint8_t zeros[ENV_BLOCK];

    if (hold->file == NULL || hold->offset + 2 * ENV_BLOCK > hold->file->file->size) {
        return false;
    }
    const uint8_t *held = hold->file->file->data + hold->offset;
    return memcmp(held, zeros, ENV_BLOCK) == 0 && memcmp(held + ENV_BLOCK, zeros, ENV_BLOCK) != 0;
}

/* Every other cut holds no write, and so keeps a random subset of the sectors in flight. */
static void later_write_durable(struct sim_cluster *cluster)
{
    unsigned reached = 0;

    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.keep_bytes = 1u << 30});
    for (unsigned round = 0; round < 2 * ROUNDS_MAX && reached < 3 && reach_overlap(cluster); round++) {
        struct hold holds[SIM_NODES_MAX] = {0};
        const unsigned leader = step_leader(cluster);
        unsigned holes = 0;

        for (unsigned i = 0; i < cluster->n_nodes && round % 2 == 0; i++) {
            hold_writes(&cluster->nodes[i], &holds[i]);
        }
        write_for(cluster, leader, 6 * SYNC_US);
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            holes += !cluster->world->violated && has_hole(&holds[i]);
            cut_power(cluster, i);
        }
        reached += holes == cluster->n_nodes;
        step_expect_write(cluster, 6 * SECOND, "writes go on after the power cut");
    }
    step_require(cluster, reached == 3, "all disks kept a later write without the one before it");
}

/* A leader is cut off while it writes. The writes end after its successor has replaced their entries. */
static bool truncate_once(struct sim_cluster *cluster)
{
    unsigned old = step_leader(cluster);
    struct sim_node *node = &cluster->nodes[old];
    struct hold hold = {.kind = HOLD_ALL};

    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 5 * SECOND, "convergence", "all writes end");
    sim_cluster_run(cluster, 5 * SYNC_US);
    const uint64_t common = step_info(cluster, old).last, before = node->disk.overlapped;
    sim_cluster_isolate(cluster, old, true, true);
    hold_writes(node, &hold);
    write_for(cluster, old, SYNC_US);
    const bool overlapped = node->disk.overlapped > before;
    sim_cluster_expect(cluster, step_other_leads, &old, 5 * SECOND, "liveness", "the others elect a leader");
    write_for(cluster, step_leader(cluster), 8 * SYNC_US);
    struct hold later = {.kind = HOLD_LATER, .file = hold.file, .offset = hold.offset};
    const uint64_t own_last = step_info(cluster, old).last;
    sim_net_unblock_all(&cluster->net);
    sim_cluster_run(cluster, 2 * SECOND);
    const bool replaced = own_last > common && step_info(cluster, old).last > own_last;
    hold_writes(node, &later);
    sim_cluster_run(cluster, 10 * SYNC_US);
    step_require(cluster, !replaced || step_info(cluster, old).stored <= common, "no unwritten entry counts as stored");
    cut_power(cluster, old);
    return overlapped && replaced;
}

static void truncation(struct sim_cluster *cluster)
{
    unsigned reached = 0;

    stop_clients(cluster);
    for (unsigned round = 0; round < ROUNDS_MAX && reached < 2 && reach_overlap(cluster); round++) {
        reached += truncate_once(cluster);
    }
    step_require(cluster, reached == 2, "entries of overlapping writes were replaced");
    sim_workload_start(&cluster->workload);
}

static bool has_old_bytes(const struct hold *hold)
{
    static const uint8_t zeros[ENV_BLOCK];

    return hold->file != NULL && memcmp(hold->file->file->data + hold->offset + ENV_BLOCK - 8, zeros, 8) != 0;
}

/* A write to a recycled file hangs, later ones pass it, and the log goes on into the next segment. */
static void recycling(struct sim_cluster *cluster)
{
    static char value[60 * KIB];
    unsigned reached = 0;

    memset(value, 'r', sizeof value);
    stop_clients(cluster);
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.log_bytes = 256 * KIB});
    for (unsigned round = 0; round < 2 * ROUNDS_MAX && reached < 8 && reach_overlap(cluster); round++) {
        struct sim_node *node = &cluster->nodes[step_follower(cluster)];
        struct hold hold = {.kind = HOLD_FIRST};

        sim_cluster_run(cluster, 8 * SYNC_US);
        const uint64_t before = node->disk.overtaking;
        hold_writes(node, &hold);
        for (unsigned i = 0; i < 5; i++) { /* more than a segment */
            step_set(cluster, "large", value, sizeof value);
        }
        reached += !cluster->world->violated && node->disk.overtaking > before && has_old_bytes(&hold);
        cut_power(cluster, node->position);
    }
    step_require(cluster, reached == 8, "writes were reordered in recycled files");
    sim_workload_start(&cluster->workload);
}

static void full_disk(struct sim_cluster *cluster)
{
    uint64_t padding[SIM_NODES_MAX] = {0};

    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.keep_bytes = 1u << 30});
    step_set(cluster, "old", "value", 5);
    (void)reach_overlap(cluster);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        padding[i] = step_info(cluster, i).wal_padding_bytes;
    }
    for (unsigned round = 0; round < 100; round++) { /* another program also takes the space that the nodes free */
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            cluster->nodes[i].disk.capacity_bytes = cluster->nodes[i].disk.used_bytes + 300 * KIB;
        }
        sim_mixer_send(&cluster->mixer, step_leader(cluster), "DEL overlap");
        sim_cluster_run(cluster, SYNC_US / 3);
    }
    step_require(cluster, step_try_del(cluster, "old"), "a command that frees memory is accepted");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        step_require(cluster, step_info(cluster, i).wal_padding_bytes == padding[i], "padding spares the reserve");
        cluster->nodes[i].disk.capacity_bytes = SIM_DISK_BYTES;
    }
    (void)reach_overlap(cluster);
}

/* The entries alone are far too small to make a snapshot due. */
static void padding_is_compacted(struct sim_cluster *cluster)
{
    stop_clients(cluster);
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.log_bytes = 1024 * KIB});
    while (step_info(cluster, 0).wal_padding_bytes < 6144 * KIB && reach_overlap(cluster)) {
        step_require(cluster, step_info(cluster, 0).wal_disk_bytes < 4096 * KIB, "snapshots bound the log's files");
    }
    sim_workload_start(&cluster->workload);
}

/* Until the next checkpoint, only the idle mark tells a lost block of the last write from a torn tail. */
static void idle_mark(struct sim_cluster *cluster)
{
    struct sim_node *node = &cluster->nodes[step_follower(cluster)];
    uint8_t checkpoints[CHECKPOINT_FILES][ENV_BLOCK];
    struct replica_damage_info damage;
    struct sim_place place;
    char value[64] = "";
    bool reached = false;

    stop_clients(cluster);
    for (unsigned round = 0; round < ROUNDS_MAX && !reached && reach_overlap(cluster); round++) {
        sim_cluster_run(cluster, 300 * MS);
        for (unsigned i = 0; i < CHECKPOINT_FILES; i++) {
            memcpy(checkpoints[i], sim_file_find(&node->disk, checkpoint_name(i))->data, ENV_BLOCK);
        }
        const struct replica_info before = step_info(cluster, node->position);
        memset(value, 'A' + (int)round, sizeof value);
        step_set(cluster, "last", value, sizeof value);
        reached = step_info(cluster, node->position).wal_padding_bytes > before.wal_padding_bytes;
        sim_cluster_run(cluster, 200 * MS);
        reached = reached && step_info(cluster, node->position).last == before.last + 1;
    }
    step_require(cluster, reached, "the write of the last entry was padded");
    sim_node_crash(node);
    if (!reached || !sim_damage_find(node, (uint8_t)value[0], sizeof value, &place)) {
        step_require(cluster, false, "there is an entry to damage");
        return;
    }
    for (unsigned i = 0; i < CHECKPOINT_FILES; i++) {
        memcpy(sim_file_find(&node->disk, checkpoint_name(i))->data, checkpoints[i], ENV_BLOCK);
    }
    sim_damage_zero(node, place.file, place.offset / ENV_BLOCK * ENV_BLOCK, ENV_BLOCK);
    sim_cluster_isolate(cluster, node->position, true, true); /* or the leader would report the loss */
    sim_node_start(node);
    sim_cluster_run(cluster, 1 * SECOND);
    replica_damage_info(node->replica, &damage);
    step_require(cluster, damage.found == 1, "a node does not cut off an entry that it has confirmed");
    sim_cluster_end_faults(cluster);
    sim_workload_start(&cluster->workload);
}

const struct sim_scenario sim_scenarios_overlap[] = {
    {"overlap-power-cut", "all nodes lose power, and keep later log writes without earlier ones", 3, 0,
     later_write_durable},
    {"overlap-truncation", "entries are replaced while several writes of them are in flight", 3, 0, truncation},
    {"overlap-recycling", "power cuts while writes overlap at the end of recycled segments", 3, 0, recycling},
    {"overlap-full-disk", "disks fill up while writes overlap: padding stops until there is space", 3, 0, full_disk},
    {"overlap-compaction", "a log that is mostly padding is compacted in time", 3, 0, padding_is_compacted},
    {"overlap-idle-mark", "the block of the last, padded write is lost: the node notices it", 3, 0, idle_mark},
    {0},
};
