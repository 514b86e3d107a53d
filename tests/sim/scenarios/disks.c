#include "tests/sim/groups/process.h"
#include "consensus/repair/damage.h"
#include "tests/sim/sim_damage.h"
#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_settings.h"
#include "consensus/election/handover.h"

#include <inttypes.h>
#include <string.h>

static void slow_follower(struct sim_cluster *cluster)
{
    unsigned follower = step_follower(cluster);

    cluster->nodes[follower].disk.slow_factor = 400;
    for (unsigned i = 0; i < 6; i++) {
        step_expect_write(cluster, 2 * SECOND, "writes don't wait for a slow follower");
        sim_cluster_run(cluster, 500 * MS);
    }
}

static void slow_leader(struct sim_cluster *cluster)
{
    unsigned leader = step_leader(cluster);

    cluster->nodes[leader].disk.slow_factor = 400;
    for (unsigned i = 0; i < 6; i++) {
        step_expect_write(cluster, 4 * SECOND, "the followers' disks are enough for a quorum");
        sim_cluster_run(cluster, 500 * MS);
    }
}

/* How often leaders gave leadership away by themselves. */
static uint64_t handovers(const struct sim_cluster *cluster)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        n += step_info(cluster, i).handovers;
    }
    return n;
}

/* A few writes a second will do. */
static void write_slowly(struct sim_cluster *cluster, unsigned seconds)
{
    for (unsigned i = 0; i < 5 * seconds && !cluster->world->violated; i++) {
        step_set(cluster, "slow", "value", 5);
        sim_cluster_run(cluster, 200 * MS);
    }
}

static void slow_disk_is_left(struct sim_cluster *cluster)
{
    const unsigned slow = step_leader(cluster);

    sim_workload_stop(&cluster->workload);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.slow_factor = 400;
    }
    write_slowly(cluster, 14);
    step_require(cluster, handovers(cluster) == 0, "a leader stays while all disks are slow");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.slow_factor = i == slow ? 400 : 1;
    }
    write_slowly(cluster, 8);
    step_require(cluster, handovers(cluster) == 0, "a leader stays while its disk is slow for a short time");
    write_slowly(cluster, 6);
    step_require(cluster, step_leader(cluster) != slow, "another node leads");
    write_slowly(cluster, 14);
    step_require(cluster, handovers(cluster) == 1, "leadership moves once");
    sim_workload_start(&cluster->workload);
}

/* The disk of each new leader hangs, and clients write much. */
static void hung_disks_in_turn(struct sim_cluster *cluster)
{
    static char value[16 * KIB];
    const uint64_t inflight = 128 * KIB;

    sim_workload_stop(&cluster->workload);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].config.replica.inflight_bytes_max = inflight;
        cluster->nodes[i].config.replica.keeps_leading = true; /* although it is slow */
        sim_node_stop(&cluster->nodes[i]);
        sim_node_start(&cluster->nodes[i]);
    }
    for (unsigned round = 0; round < 5 && !cluster->world->violated; round++) {
        unsigned hung = step_leader(cluster);
        const uint64_t until_us = cluster->world->now_us + 4 * SECOND;
        cluster->nodes[hung].disk.slow_factor = 1000000;
        while (cluster->world->now_us < until_us && !cluster->world->violated) {
            step_set(cluster, "large", value, sizeof value);
            sim_cluster_run(cluster, 5 * MS);
            step_require(cluster, step_info(cluster, hung).tail_bytes < 10 * inflight, "little waits for the disk");
        }
        step_require(cluster, step_other_leads(cluster, &hung), "another node leads");
        cluster->nodes[hung].disk.slow_factor = 1;
        sim_node_crash(&cluster->nodes[hung]);
        sim_node_start(&cluster->nodes[hung]);
        sim_cluster_run(cluster, 2 * SECOND);
    }
    sim_workload_start(&cluster->workload);
}

/* Whoever leads has a slow disk. */
static void slow_disks_in_turn(struct sim_cluster *cluster)
{
    sim_workload_stop(&cluster->workload);
    for (unsigned round = 0; round < 7 && !cluster->world->violated; round++) {
        const unsigned slow = step_leader(cluster);
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            cluster->nodes[i].disk.slow_factor = i == slow ? 400 : 1;
        }
        write_slowly(cluster, 14);
    }
    sim_workload_start(&cluster->workload);
    step_require(cluster, handovers(cluster) >= 2, "slow leaders hand over");
    step_require(cluster, handovers(cluster) <= (uint64_t)HANDOVERS_SLOW_MAX * cluster->n_nodes,
                 "leadership does not wander for ever");
}

/* Does the node know its leader, now and for so long? */
static bool keeps_leader(struct sim_cluster *cluster, unsigned node, uint64_t duration_us)
{
    const uint64_t until_us = cluster->world->now_us + duration_us;
    bool keeps = true;

    while (keeps && cluster->world->now_us < until_us && sim_cluster_run(cluster, 10 * MS)) {
        keeps = replica_leader(cluster->nodes[node].replica) != 0;
    }
    return keeps;
}

static bool has_all(struct sim_cluster *cluster, void *node)
{
    const uint64_t last = step_info(cluster, step_leader(cluster)).last;

    return step_info(cluster, *(const unsigned *)node).applied == last;
}

/* Write `bytes`, all to one key. Some writes may be refused. */
static void write_much(struct sim_cluster *cluster, uint64_t bytes)
{
    static char value[16 * KIB];

    for (uint64_t i = 0; i < bytes / sizeof value && !cluster->world->violated; i++) {
        memset(value, 'a' + (int)(i % 26), sizeof value);
        step_set(cluster, "large", value, sizeof value);
    }
}

/* A follower stops, and misses entries that have left the leader's memory. */
static unsigned miss_entries(struct sim_cluster *cluster)
{
    const unsigned follower = step_follower(cluster);

    sim_workload_stop(&cluster->workload);
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.keep_bytes = 1u << 30});
    sim_node_stop(&cluster->nodes[follower]);
    write_much(cluster, 640 * KIB);
    return follower;
}

/* The leader's disk takes seconds to read old entries. */
static void slow_log_read(struct sim_cluster *cluster)
{
    unsigned follower = miss_entries(cluster);
    struct sim_disk *disk = &cluster->nodes[step_leader(cluster)].disk;

    sim_disk_stall(disk, "wal-00000001");
    sim_node_start(&cluster->nodes[follower]);
    sim_cluster_run(cluster, 500 * MS);
    step_require(cluster, sim_disk_stalled(disk) > 0, "the leader reads its log");
    step_require(cluster, keeps_leader(cluster, follower, 5 * SECOND), "the follower knows its leader");
    sim_disk_stall(disk, NULL);
    sim_cluster_expect(cluster, has_all, &follower, 5 * SECOND, "liveness", "the follower catches up");
    sim_workload_start(&cluster->workload);
}

/* The leader's disk can't read old entries. So the follower gets a snapshot. */
static void failed_log_reads(struct sim_cluster *cluster)
{
    unsigned follower = miss_entries(cluster);
    struct sim_disk *disk = &cluster->nodes[step_leader(cluster)].disk;

    disk->unreadable = "wal-00000001";
    sim_cluster_run(cluster, 3 * cluster->election_timeout_us); /* the leader only probes for the follower now */
    sim_node_start(&cluster->nodes[follower]);
    sim_cluster_expect(cluster, has_all, &follower, 10 * SECOND, "liveness", "the follower catches up");
    step_require(cluster, step_info(cluster, follower).snapshot_installs == 1, "it has installed a snapshot");
    disk->unreadable = NULL;
    sim_workload_start(&cluster->workload);
}

/* The same with a link that takes more than a few bytes only while nothing is on its way. */
static void short_queue(struct sim_cluster *cluster)
{
    unsigned follower = step_follower(cluster);

    sim_workload_stop(&cluster->workload);
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.keep_bytes = 1u << 30});
    sim_node_stop(&cluster->nodes[follower]);
    write_much(cluster, 640 * KIB);
    cluster->net.queue_bytes_max = 8 * KIB;
    cluster->net.delay_us = 10 * MS;
    sim_node_start(&cluster->nodes[follower]);
    sim_cluster_expect(cluster, has_all, &follower, 10 * SECOND, "liveness", "the follower catches up");
    sim_workload_start(&cluster->workload);
}

/* --- Full disks --------------------------------------------------------------------------------------------------- */

#define ALL_NODES 0xffu

static uint64_t refused(const struct sim_cluster *cluster)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        n += cluster->nodes[i].refused_space;
    }
    return n;
}

/* For so long somebody else takes all but `left` bytes on the disks of these nodes (a bit each), also what they free.
 */
static void fill_disks(struct sim_cluster *cluster, unsigned nodes, uint64_t left, uint64_t duration_us)
{
    const uint64_t until_us = cluster->world->now_us + duration_us;

    do {
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            struct sim_disk *disk = &cluster->nodes[i].disk;
            disk->capacity_bytes = (nodes >> i & 1) != 0 ? disk->used_bytes + left : SIM_DISK_BYTES;
        }
    } while (cluster->world->now_us < until_us && sim_cluster_run(cluster, 10 * MS));
}

static void full_disks(struct sim_cluster *cluster)
{
    step_set(cluster, "large", "value", 5);
    fill_disks(cluster, ALL_NODES, 600 * KIB, 2 * SECOND);
    step_require(cluster, refused(cluster) > 3, "writes are refused for lack of space");
    step_require(cluster, !step_try_set(cluster, "other", "value", 5), "a command that adds data is refused");
    step_require(cluster, step_try_del(cluster, "large"), "a command that frees memory is accepted");
    step_expect_read(cluster, 2 * SECOND, "reads go on with a full disk");
    /* Leadership can still move: some space is reserved for the entry that a new leader writes. */
    sim_node_pause(&cluster->nodes[step_leader(cluster)], 1500 * MS);
    fill_disks(cluster, ALL_NODES, 600 * KIB, 1 * SECOND);
    step_expect_read(cluster, 4 * SECOND, "a new leader reads with a full disk");
}

/* One key is overwritten again and again, on disks with room for a few MB of log. A snapshot is not due yet by what was
 * configured, but only a snapshot lets the nodes drop their logs. */
static void full_of_log(struct sim_cluster *cluster)
{
    static const struct replica_snapshot_config config = {.log_bytes = 1u << 30, .keep_bytes = 1u << 30};

    step_configure_snapshots(cluster, &config);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.capacity_bytes = cluster->nodes[i].disk.used_bytes + 4096 * KIB;
    }
    write_much(cluster, 16384 * KIB);
    step_require(cluster, refused(cluster) == 0, "no write is refused for lack of space");
}

/* The disk of the leader alone is full: another node leads from then on, also after that one has crashed. */
static void full_disk_of_leader(struct sim_cluster *cluster)
{
    unsigned full = step_leader(cluster);

    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        const uint64_t elections = cluster->check.elections;
        fill_disks(cluster, 1u << full, 600 * KIB, 0);
        write_much(cluster, 2560 * KIB); /* as much as the spare files of the log may hold */
        fill_disks(cluster, 1u << full, 600 * KIB, 1 * SECOND);
        const unsigned next = step_leader(cluster);
        step_require(cluster, next != full, "a node whose disk has room leads");
        step_require(cluster, cluster->check.elections <= elections + 1, "leadership moves once");
        step_expect_write(cluster, 1 * SECOND, "writes go on");
        sim_node_crash(&cluster->nodes[next]);
        fill_disks(cluster, 1u << full, 600 * KIB, 3 * SECOND);
        step_require(cluster, step_leader(cluster) == 3 - full - next, "the other node with room is elected");
        sim_node_start(&cluster->nodes[next]);
        fill_disks(cluster, 0, 0, 4 * SECOND); /* for a while the disk still counts as full */
        full = step_leader(cluster);
    }
}

/* The leader has room, but its followers have not: without them nothing is committed. */
static void full_disks_of_followers(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster);

    fill_disks(cluster, ALL_NODES & ~(1u << leader), 600 * KIB, 3 * SECOND);
    step_require(cluster, !step_try_set(cluster, "other", "value", 5), "a command that adds data is refused");
    step_require(cluster, step_try_del(cluster, "other"), "a command that frees memory is accepted");
    step_require(cluster, cluster->workload.unknown == 0, "no write is left without an outcome");
    fill_disks(cluster, 0, 0, 4 * SECOND);
    step_expect_write(cluster, 1 * SECOND, "writes are accepted when there is room again");
}

/* The disk of a follower takes no entries any more, and the leader drops those that wait for it. Then nobody writes. */
static void leave_behind(struct sim_cluster *cluster, unsigned follower)
{
    fill_disks(cluster, 1u << follower, 0, 0);
    write_much(cluster, 1280 * KIB); /* more than the spare files of the log hold */
    fill_disks(cluster, 1u << follower, 0, sim_random_below(&cluster->random, 100 * MS));
    step_take_snapshot(cluster, step_leader(cluster));
    fill_disks(cluster, 1u << follower, 0, 1 * SECOND);
    for (unsigned i = 0; i < 10 && !cluster->world->violated; i++) {
        fill_disks(cluster, 1u << follower, 0, 100 * MS);
        step_require(cluster, replica_leader(cluster->nodes[follower].replica) != 0, "the follower knows its leader");
    }
    fill_disks(cluster, 0, 0, 0);
    sim_cluster_expect(cluster, has_all, &follower, 20 * SECOND, "liveness", "the follower catches up");
}

static void full_disk_left_behind(struct sim_cluster *cluster)
{
    sim_workload_stop(&cluster->workload);
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){0});
    for (unsigned i = 0; i < cluster->n_nodes; i++) { /* so that entries have to wait */
        cluster->nodes[i].config.replica.inflight_bytes_max = 128 * KIB;
        sim_node_stop(&cluster->nodes[i]);
        sim_node_start(&cluster->nodes[i]);
    }
    for (unsigned round = 0; round < 20 && !cluster->world->violated; round++) {
        leave_behind(cluster, step_follower(cluster));
    }
    sim_workload_start(&cluster->workload);
}

/* The disk of a follower takes no entries any more, and many wait for it. Nobody writes, so the network is quiet. */
static void full_disk_quiet(struct sim_cluster *cluster)
{
    unsigned follower = step_follower(cluster);

    sim_workload_stop(&cluster->workload);
    fill_disks(cluster, 1u << follower, 0, 0);
    write_much(cluster, 2560 * KIB);
    fill_disks(cluster, 1u << follower, 0, 3 * SECOND);
    const uint64_t before = cluster->net.bytes;
    fill_disks(cluster, 1u << follower, 0, 3 * SECOND);
    step_require(cluster, cluster->net.bytes - before < 1500 * KIB, "the leader tries a few entries now and then");
    step_require(cluster, !has_all(cluster, &follower), "entries wait for the follower");
    fill_disks(cluster, 0, 0, 0);
    sim_cluster_expect(cluster, has_all, &follower, 10 * SECOND, "liveness", "the follower catches up soon");
    sim_workload_start(&cluster->workload);
}

/* The disk of a follower drops the last write, which the follower has confirmed, just before a crash. So the follower
 * can't know. The leader has another follower, and stays. */
static void lost_tail(struct sim_cluster *cluster)
{
    static char value[2 * KIB];
    unsigned follower = step_follower(cluster);
    struct sim_node *node = &cluster->nodes[follower];
    struct sim_place place;

    sim_workload_stop(&cluster->workload);
    memset(value, 'Q', sizeof value);
    step_set(cluster, "last", value, sizeof value);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 5 * SECOND, "convergence", "nodes are equal");
    sim_disk_settle(&node->disk);
    sim_node_crash(node);
    if (!sim_damage_find(node, 'Q', sizeof value, &place)) {
        step_require(cluster, false, "there is an entry to damage");
        return;
    }
    sim_damage_zero(node, place.file, place.offset / SIM_SECTOR * SIM_SECTOR, SIM_SECTOR);
    sim_node_start(node);
    sim_cluster_expect(cluster, has_all, &follower, 5 * SECOND, "liveness", "the follower gets the entry again");
    sim_workload_start(&cluster->workload);
}

/* --- Errors and damage -------------------------------------------------------------------------------------------- */

static bool is_stopped(struct sim_cluster *cluster, void *node)
{
    return cluster->nodes[*(const unsigned *)node].state == SIM_NODE_STOPPED;
}

static void failed_writes(struct sim_cluster *cluster)
{
    for (unsigned round = 0; round < 3 && !cluster->world->violated; round++) {
        unsigned node = round % 2 == 0 ? step_follower(cluster) : step_leader(cluster);

        cluster->nodes[node].may_stop = true;
        cluster->nodes[node].disk.write_error_ppm = 1000000;
        sim_cluster_expect(cluster, is_stopped, &node, 2 * SECOND, "scenario", "a failed write stops the node");
        cluster->nodes[node].disk.write_error_ppm = 0;
        step_expect_write(cluster, 5 * SECOND, "the other nodes accept writes");
        sim_node_start(&cluster->nodes[node]);
        sim_cluster_run(cluster, 500 * MS);
    }
}

/* A bit flips in an entry long before the newest durable mark. No crash can cause that, so the node repairs its log. */
static void flip_in_log(struct sim_cluster *cluster)
{
    struct replica_damage_info damage = {0};
    struct sim_place place;
    char value[64]; /* of a kind that no old segment has */

    sim_cluster_run(cluster, 4 * SECOND);
    sim_workload_stop(&cluster->workload);
    memset(value, '!', sizeof value);
    step_set(cluster, "flipped", value, sizeof value);
    sim_cluster_run(cluster, 300 * MS);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 5 * SECOND, "convergence",
                       "nodes are equal before the damage");
    struct sim_node *node = &cluster->nodes[step_follower(cluster)];
    sim_node_crash(node);
    if (!sim_damage_find(node, '!', sizeof value, &place)) {
        step_require(cluster, false, "there is an entry to damage");
        return;
    }
    sim_damage_flip(node, &place);
    sim_node_start(node);
    sim_workload_start(&cluster->workload);
    sim_cluster_run(cluster, 3 * SECOND);
    if (node->state == SIM_NODE_UP) {
        replica_damage_info(node->replica, &damage);
    }
    step_require(cluster, damage.found == 1 && damage.state == REPAIR_NONE, "the node has repaired its log");
}

const struct sim_scenario sim_scenarios_disks[] = {
    {"slow-follower", "a follower's disk is 400 times slower", 3, 0, slow_follower},
    {"slow-leader", "the leader's disk is 400 times slower", 3, 0, slow_leader},
    {"slow-disk-left", "a leader whose disk stays slower than the others' hands over, once", 3, 0, slow_disk_is_left},
    {"slow-disks-in-turn", "the disk of each new leader becomes slow: leadership moves only so often", 3, 0,
     slow_disks_in_turn},
    {"slow-log-read", "the leader reads old entries for a follower, which takes seconds: it stays the leader", 3, 0,
     slow_log_read},
    {"hung-disks-in-turn", "the disk of each new leader hangs: it hands over before it keeps much in memory", 3, 0,
     hung_disks_in_turn},
    {"failed-log-reads", "the leader can't read old entries for a follower: the follower gets a snapshot", 3, 0,
     failed_log_reads},
    {"short-queue", "old entries reach a follower although the queue of its link is shorter", 3, 0, short_queue},
    {"full-disk", "all disks fill up: commands that add data are refused, all else goes on, leadership can move", 3, 0,
     full_disks},
    {"full-disk-log", "only the log fills the disks: snapshots are taken in time to drop it", 3, 0, full_of_log},
    {"full-disk-leader", "the leader's disk alone fills up: another node takes over, and stays", 3, 0,
     full_disk_of_leader},
    {"full-disk-followers", "the followers' disks fill up: commands that add data are refused, not left hanging", 3, 0,
     full_disks_of_followers},
    {"full-disk-left-behind", "a follower's disk is full, and the leader drops its log: the follower knows its leader",
     3, 0, full_disk_left_behind},
    {"full-disk-quiet", "a follower's disk is full: the leader does not send its entries again and again", 3, 0,
     full_disk_quiet},
    {"lost-tail", "a follower's disk loses an entry that it has confirmed: it gets the entry again", 3, 0, lost_tail},
    {"disk-errors", "a failed write stops a node; the node recovers when it is started again", 3, 0, failed_writes},
    {"log-flip", "a bit flips in an old entry of the log: the node repairs it", 3, 0, flip_in_log},
    {0},
};
