#include "tests/sim/groups/process.h"
#include "tests/sim/scenarios/install_steps.h"
#include "tests/sim/sim_settings.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Shipping resumed at least `resumed` times. Only what was in flight when a connection broke may have been sent twice.
 */
static void require_resumed(struct sim_cluster *cluster, unsigned node, uint64_t resumed)
{
    const struct replica_info info = step_info(cluster, node);

    if (cluster->world->violated) {
        return;
    }
    sim_world_log(cluster->world,
                  "node %u: %" PRIu64 " bytes, %" PRIu64 " of them again, of %" PRIu64 "; resumed %" PRIu64, node + 1,
                  info.snapshot_bytes_received, info.snapshot_bytes_again, info.snapshot.file_bytes,
                  info.snapshot_resumed);
    step_require(cluster, info.snapshot_installs == 1, "one snapshot is installed");
    step_require(cluster, info.snapshot_resumed >= resumed, "shipping resumes after each break");
    step_require(cluster, info.snapshot_bytes_received <= info.snapshot.file_bytes, "no piece is stored twice");
    step_require(cluster, info.snapshot_bytes_again <= (resumed + 1) * 4 * INSTALL_PIECE_BYTES,
                 "received pieces are not sent again");
}

static void install_plain(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    for (unsigned round = 0; round < 3 && !cluster->world->violated; round++) {
        install_expect_installed(cluster, install_return_follower(cluster));
        sim_cluster_run(cluster, 1 * SECOND);
    }
}

static void install_resume(struct sim_cluster *cluster)
{
    install_configure(cluster, 400000);
    unsigned follower = install_return_follower(cluster);

    for (unsigned round = 0; round < 3 && !cluster->world->violated; round++) {
        unsigned leader = step_leader(cluster);

        install_expect_received(cluster, follower, (round + 1) * 200000);
        if (round == 2) { /* long enough for both ends to notice */
            sim_cluster_isolate(cluster, follower, true, true);
            sim_cluster_run(cluster, 5 * SECOND);
            sim_cluster_isolate(cluster, follower, false, false);
        } else {
            sim_net_break(&cluster->net, leader, follower);
            sim_net_break(&cluster->net, follower, leader);
        }
    }
    install_expect_installed(cluster, follower);
    require_resumed(cluster, follower, 3);
}

/* Leadership moves while a snapshot is shipped. The former leader goes on sending the snapshot. The new leader has a
 * snapshot of its own, and keeps its log from there on. */
static void install_leader(struct sim_cluster *cluster)
{
    install_configure(cluster, 400000);
    unsigned follower = install_return_follower(cluster);
    unsigned old = step_leader(cluster);

    install_expect_received(cluster, follower, 300000);
    sim_node_transfer(&cluster->nodes[old], 6 - (old + 1) - (follower + 1));
    sim_cluster_run(cluster, 2 * SECOND);
    step_require(cluster, step_leader(cluster) != old, "another node leads");
    install_fill(cluster, 20);
    step_take_snapshot(cluster, step_leader(cluster));
    install_expect_installed(cluster, follower);
    require_resumed(cluster, follower, 0);
}

/* The sending node is isolated for good: the receiver fetches another node's snapshot from its beginning. */
static void install_sender(struct sim_cluster *cluster)
{
    install_configure(cluster, 300000);
    unsigned follower = install_return_follower(cluster);
    unsigned old = step_leader(cluster);
    unsigned third = 3 - old - follower;

    install_expect_received(cluster, follower, 300000);
    sim_cluster_isolate(cluster, old, true, true);
    install_expect_installed(cluster, follower);
    sim_cluster_expect(cluster, step_leads, &third, 5 * SECOND, "liveness", "the other two nodes elect a leader");
    sim_cluster_isolate(cluster, old, false, false);
    sim_cluster_run(cluster, 2 * SECOND);
}

static void install_crash(struct sim_cluster *cluster)
{
    install_configure(cluster, 2000000);
    unsigned follower = install_return_follower(cluster);

    for (unsigned round = 0; round < 20 && !cluster->world->violated; round++) {
        struct sim_node *node = &cluster->nodes[follower];

        if (round % 4 == 3) {
            install_wait_received(cluster, follower, sim_random_below(&cluster->random, 400000), 2 * SECOND);
            sim_cluster_run(cluster, sim_random_below(&cluster->random, 30 * MS));
        } else {
            sim_cluster_run(cluster, sim_random_below(&cluster->random, 900 * MS));
        }
        if (node->state == SIM_NODE_UP && round % 2 == 0) {
            node->env.fuse = (uint32_t)sim_random_range(&cluster->random, 1, 60);
            sim_cluster_run(cluster, 40 * MS);
        }
        sim_node_crash(node);
        sim_cluster_restart_later(cluster, follower, 20 * MS);
        if (round % 8 == 7) {
            sim_cluster_run(cluster, 4 * SECOND);
            follower = install_return_follower(cluster);
        }
        sim_cluster_run(cluster, 100 * MS);
    }
}

/* The power fails right after an installation. Everything that the node acknowledged must still be there. */
static void install_synced(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    for (unsigned round = 0; round < 6 && !cluster->world->violated; round++) {
        unsigned follower = install_return_follower(cluster);

        install_expect_installed(cluster, follower);
        if (!cluster->world->violated) {
            sim_cluster_run(cluster, sim_random_below(&cluster->random, 20 * MS));
            sim_node_crash(&cluster->nodes[follower]);
            sim_node_start(&cluster->nodes[follower]);
        }
        sim_cluster_expect(cluster, sim_cluster_has_leader, NULL, 5 * SECOND, "liveness", "a leader is elected");
        sim_cluster_run(cluster, 2 * SECOND);
    }
}

/* The leader's newest snapshot is damaged on disk. The leader notices the damage when it sends the snapshot. */
static void install_damaged(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    unsigned follower = install_crash_follower(cluster);
    unsigned leader = step_leader(cluster);

    if (!step_damage_snapshot(cluster, leader)) {
        return;
    }
    sim_node_start(&cluster->nodes[follower]);
    install_expect_installed(cluster, follower);
    step_require(cluster, step_info(cluster, leader).snapshots_taken >= 2, "the leader takes another snapshot");
}

/* The same while nobody writes. The next snapshot is of the same entry, and has the same file name. */
static void install_damaged_idle(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    sim_workload_stop(&cluster->workload);
    sim_cluster_run(cluster, 3 * SECOND); /* all keys with a lifetime expire */
    unsigned follower = install_crash_follower(cluster);
    unsigned leader = step_leader(cluster);
    if (!step_damage_snapshot(cluster, leader)) {
        return;
    }
    sim_node_start(&cluster->nodes[follower]);
    install_expect_installed(cluster, follower);
    sim_workload_start(&cluster->workload);
}

static bool is_refused(const struct sim_cluster *cluster, unsigned node)
{
    const struct replica_info info = step_info(cluster, node);

    return info.snapshot_installs == 0 && info.snapshot_fetch != NULL && strcmp(info.snapshot_fetch, "none") == 0;
}

/* The receiver's disk has no room for the snapshot. The node stays up as a follower that is behind, and fetches the
 * snapshot once there is room. */
static void install_full(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    unsigned follower = install_crash_follower(cluster);
    struct sim_disk *disk = &cluster->nodes[follower].disk;

    cluster->nodes[follower].may_refuse = true;
    disk->capacity_bytes = disk->used_bytes + (1900u << 10); /* enough for the reserve of 1 MiB, but not for the file */
    sim_node_start(&cluster->nodes[follower]);
    sim_cluster_run(cluster, 3 * SECOND);
    step_require(cluster, is_refused(cluster, follower), "nothing is fetched into a full disk");
    step_require(cluster, cluster->nodes[follower].state == SIM_NODE_UP, "a node with a full disk stays up");
    disk->capacity_bytes = 64u << 20;
    install_expect_installed(cluster, follower);
}

/* The stopped follower starts again, and its disk has room for the leader's snapshot but for `less` bytes. */
static void start_crowded(struct sim_cluster *cluster, unsigned follower, uint64_t less)
{
    struct sim_node *node = &cluster->nodes[follower];
    const uint64_t needed = step_info(cluster, step_leader(cluster)).snapshot.file_bytes;

    step_require(cluster, needed > 2 * less, "the snapshot is large");
    node->may_refuse = true;
    node->disk.capacity_bytes = node->disk.used_bytes + node->config.replica.space_reserve_bytes + needed - less;
    sim_node_start(node);
    install_expect_installed(cluster, follower);
    node->disk.capacity_bytes = SIM_DISK_BYTES;
}

/* More than half of a snapshot of 120 keys has arrived when the process stops. */
static void stop_fetching(struct sim_cluster *cluster, unsigned follower)
{
    install_expect_received(cluster, follower, 1500 * KIB);
    sim_disk_settle(&cluster->nodes[follower].disk);
    sim_node_stop(&cluster->nodes[follower]);
}

/* The receiver stops during a transfer. Its disk has room for the rest of the file, but not for another one. */
static void install_full_rest(struct sim_cluster *cluster)
{
    install_configure(cluster, 400000);
    install_fill(cluster, 60);
    const unsigned follower = install_return_follower(cluster);

    stop_fetching(cluster, follower);
    start_crowded(cluster, follower, 1000 * KIB);
    require_resumed(cluster, follower, 1);
}

/* The same, but meanwhile the leader has forgotten that transfer, and offers a newer snapshot. */
static void install_full_other(struct sim_cluster *cluster)
{
    install_configure(cluster, 400000);
    install_fill(cluster, 60);
    const unsigned follower = install_return_follower(cluster);

    stop_fetching(cluster, follower);
    sim_cluster_run(cluster, 12 * SECOND);
    install_fill(cluster, 20);
    step_take_snapshot(cluster, step_leader(cluster));
    start_crowded(cluster, follower, 1000 * KIB);
}

/* Two older snapshots of the receiver itself take the room. One is enough. */
static void install_full_own(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    install_fill(cluster, 60);
    for (unsigned i = 0; i < 2; i++) {
        install_fill(cluster, 1);
        step_take_snapshot(cluster, step_follower(cluster));
    }
    start_crowded(cluster, install_crash_follower(cluster), 800 * KIB);
}

/* The receiver has too little memory for the content. The snapshot is transferred once, and not again and again, and
 * the leader takes no further ones for that node. */
static void install_too_large(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    const unsigned follower = install_crash_follower(cluster);
    struct sim_node *node = &cluster->nodes[follower];
    const unsigned leader = step_leader(cluster);
    const uint64_t taken = step_info(cluster, leader).snapshots_taken;

    node->group->process->memory_bytes = 500 * KIB;
    sim_node_start(node);
    install_expect_received(cluster, follower, 1000 * KIB);
    sim_cluster_run(cluster, 10 * SECOND);
    const uint64_t received = step_info(cluster, follower).snapshot_bytes_received;
    step_require(cluster, step_info(cluster, leader).snapshots_taken == taken, "the leader takes no other snapshot");
    install_fill(cluster, 20);
    step_take_snapshot(cluster, leader);
    sim_cluster_run(cluster, 20 * SECOND);
    step_require(cluster, step_info(cluster, follower).snapshot_installs == 0, "the snapshot is too large");
    step_require(cluster, step_info(cluster, follower).snapshot_bytes_received == received,
                 "a larger snapshot is not transferred");
    sim_node_crash(node);
    node->group->process->memory_bytes = 500 * 1024 * KIB;
    sim_node_start(node);
    install_expect_installed(cluster, follower);
}

/* Too few keys are deleted for a snapshot to be due, but enough for the receiver's memory. */
static void install_shrunk(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    const unsigned follower = install_crash_follower(cluster);

    cluster->nodes[follower].group->process->memory_bytes = 500 * KIB;
    sim_node_start(&cluster->nodes[follower]);
    install_expect_received(cluster, follower, 1000 * KIB);
    for (unsigned i = 0; i < 50; i++) {
        char key[24];
        (void)snprintf(key, sizeof key, "fill:%u", i);
        step_require(cluster, step_try_del(cluster, key), "a key is deleted");
    }
    install_expect_installed(cluster, follower);
}

/* The receiver's disk is much slower than the network. The sender must send no piece that the receiver has no room
 * for. */
static void install_slow(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    install_fill(cluster, 140); /* more than the receiver's buffers hold */
    unsigned follower = install_crash_follower(cluster);

    cluster->nodes[follower].disk.bytes_per_us = 1;
    sim_node_start(&cluster->nodes[follower]);
    install_expect_installed(cluster, follower);
    step_require(cluster, cluster->world->violated || step_info(cluster, follower).snapshot.file_bytes > (7u << 19),
                 "the file is larger than the receiver's buffers");
    step_require(cluster, cluster->world->violated || step_info(cluster, follower).snapshot_bytes_again == 0,
                 "no piece is sent twice");
    cluster->nodes[follower].disk.bytes_per_us = 500;
}

struct newer {
    unsigned follower;
    unsigned taken; /* snapshots of the leader meanwhile */
};

/* Write, and let the leader take one snapshot after the other, until the follower has installed one. */
static bool installs_despite_newer_ones(struct sim_cluster *cluster, struct newer *newer)
{
    const uint64_t end_us = cluster->world->now_us + 40 * SECOND;

    while (!cluster->world->violated && cluster->world->now_us < end_us) {
        if (step_info(cluster, newer->follower).snapshot_installs > 0) {
            return true;
        }
        install_fill(cluster, 2);
        step_take_snapshot(cluster, step_leader(cluster));
        newer->taken++;
        sim_cluster_run(cluster, 500 * MS);
    }
    return false;
}

/* A transfer takes longer than the leader needs for its next snapshot, and no log is kept before snapshots. What was
 * begun is finished nevertheless: the leader holds its log from there on. */
static void install_newer(struct sim_cluster *cluster)
{
    struct newer newer = {0};

    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.ship_rate = 200000});
    newer.follower = install_return_follower(cluster);
    step_require(cluster, installs_despite_newer_ones(cluster, &newer), "the first snapshot is installed");
    step_require(cluster, newer.taken > 4, "the leader takes snapshots meanwhile");
    require_resumed(cluster, newer.follower, 0);
    sim_cluster_run(cluster, 2 * SECOND);
    step_require(cluster, cluster->world->violated || step_info(cluster, newer.follower).snapshot_installs == 1,
                 "the log leads on from that snapshot");
}

/* A transfer takes for ever, and the disks have room for a part of what is written meanwhile. Then the log is not held
 * for the follower any more: clients matter more. */
static void install_crowded(struct sim_cluster *cluster)
{
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.ship_rate = 5000});
    const unsigned follower = install_return_follower(cluster);

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_disk *disk = &cluster->nodes[i].disk;
        disk->capacity_bytes = disk->used_bytes + (12u << 20);
    }
    for (unsigned round = 0; round < 60 && !cluster->world->violated; round++) {
        install_fill(cluster, 20);
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            if (i != follower) {
                step_take_snapshot(cluster, i);
            }
        }
        step_require(cluster, step_try_set(cluster, "crowded", "x", 1), "there is room for writes");
    }
    step_require(cluster, step_info(cluster, follower).snapshot_installs == 0, "the transfer is under way");
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.ship_rate = 0});
    install_expect_installed(cluster, follower);
}

static bool is_promoted(struct sim_cluster *cluster, void *unused)
{
    const int leader = sim_cluster_leader(cluster);

    (void)unused;
    return leader >= 0 &&
           sim_node_change(&cluster->nodes[leader], REPLICA_PROMOTE, cluster->n_nodes, NULL) == REPLICA_OK;
}

/* A new node joins a cluster whose log no longer has its first entries. */
static void install_join(struct sim_cluster *cluster)
{
    unsigned node = cluster->n_nodes - 1;

    install_configure(cluster, 1000000);
    install_fill(cluster, 60);
    for (unsigned i = 0; i < node; i++) {
        step_take_snapshot(cluster, i);
    }
    step_require(cluster,
                 sim_node_change(&cluster->nodes[step_leader(cluster)], REPLICA_ADD_LEARNER, node + 1, "node4") ==
                     REPLICA_OK,
                 "a learner is added");
    install_expect_installed(cluster, node);
    sim_cluster_expect(cluster, is_promoted, NULL, 20 * SECOND, "membership",
                       "a learner that has caught up is promoted");
    sim_cluster_run(cluster, 2 * SECOND);
}

const struct sim_scenario sim_scenarios_install[] = {
    {"install", "a follower was down for longer than the log reaches back: it installs a snapshot", 3, 0,
     install_plain},
    {"install-resume", "connections break while a snapshot is shipped: shipping resumes where it stopped", 3, 0,
     install_resume},
    {"install-leader", "leadership moves while a snapshot is shipped: shipping goes on", 3, 0, install_leader},
    {"install-sender", "the sender of a snapshot is isolated: another node sends its own snapshot", 3, 0,
     install_sender},
    {"install-crash", "a node crashes at any point while it fetches and installs a snapshot", 3, 0, install_crash},
    {"install-synced", "the power fails right after an installation", 3, 0, install_synced},
    {"install-damaged", "the snapshot to be sent is damaged: the leader takes another one", 3, 0, install_damaged},
    {"install-damaged-idle", "the same while nobody writes", 3, 0, install_damaged_idle},
    {"install-slow", "the receiver's disk is slow: the sender waits for it, and sends nothing twice", 3, 0,
     install_slow},
    {"install-newer", "the leader takes snapshots faster than it can send one: what was begun is finished", 3, 0,
     install_newer},
    {"install-crowded", "a transfer takes for ever: the log that is held for it does not fill the disk", 3, 0,
     install_crowded},
    {"install-full", "the receiver's disk is full: it fetches the snapshot once there is room", 3, 0, install_full},
    {"install-full-rest", "the receiver stops during a transfer: what it has needs no room again", 3, 0,
     install_full_rest},
    {"install-full-other", "the same, but it is offered another snapshot: what it has gives way", 3, 0,
     install_full_other},
    {"install-full-own", "two snapshots of the receiver itself take the room: the older one gives way", 3, 0,
     install_full_own},
    {"install-too-large", "the receiver has too little memory: the snapshot is transferred once", 3, 0,
     install_too_large},
    {"install-shrunk", "the same, but keys are deleted: the leader takes a smaller snapshot", 3, 0, install_shrunk},
    {"install-join", "a new node joins, far behind the log", 3, 1, install_join},
    {0},
};
