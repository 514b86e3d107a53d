#include "tests/sim/scenarios/steps.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void configure(struct sim_cluster *cluster, uint64_t log_bytes, uint64_t rate, uint64_t keep_bytes)
{
    const struct replica_snapshot_config config = {
        .log_bytes = log_bytes, .rate = rate, .keep_bytes = keep_bytes, .slice_bytes = 512};

    step_configure_snapshots(cluster, &config);
}

static uint64_t installs(const struct sim_cluster *cluster)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        n += cluster->nodes[i].installs;
    }
    return n;
}

static void crash_all(struct sim_cluster *cluster, uint64_t spread_us)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (sim_random_chance(&cluster->random, 700000)) {
            sim_node_crash(&cluster->nodes[i]);
        } else {
            sim_node_stop(&cluster->nodes[i]);
        }
        sim_cluster_restart_later(cluster, i, sim_random_below(&cluster->random, spread_us));
    }
}

static void restart_rounds(struct sim_cluster *cluster, unsigned rounds)
{
    for (unsigned round = 0; round < rounds && !cluster->world->violated; round++) {
        sim_cluster_run(cluster, sim_random_range(&cluster->random, 100 * MS, 700 * MS));
        crash_all(cluster, 100 * MS);
        step_expect_write(cluster, 6 * SECOND, "writes go on after a restart from snapshots");
    }
}

static void snapshot_restart(struct sim_cluster *cluster)
{
    configure(cluster, 16 * KIB, 0, 64 * KIB);
    sim_cluster_expect(cluster, step_dropped_logs, NULL, 60 * SECOND, "snapshots",
                       "every node drops a part of its log");
    restart_rounds(cluster, 6);
    step_require(cluster, installs(cluster) >= 12, "nodes started from snapshots");
}

static void snapshot_one(struct sim_cluster *cluster)
{
    configure(cluster, 8 * KIB, 0, 0);
    sim_cluster_expect(cluster, step_dropped_logs, NULL, 60 * SECOND, "snapshots", "the node drops a part of its log");
    restart_rounds(cluster, 12);
    step_require(cluster, installs(cluster) >= 8, "the node started from snapshots");
}

static bool has_started(struct sim_cluster *cluster, void *node)
{
    const struct sim_node *n = &cluster->nodes[*(const unsigned *)node];

    return n->state == SIM_NODE_UP && !replica_is_loading(n->replica);
}

/* Write content that takes many slices to save. It differs from that of every other `version`. */
static void write_content(struct sim_cluster *cluster, unsigned version)
{
    char value[80];

    memset(value, (int)('a' + version), sizeof value);
    for (unsigned i = 0; i < 40 && !cluster->world->violated; i++) {
        char key[24];
        snprintf(key, sizeof key, "content:%u", i);
        step_set(cluster, key, value, sizeof value);
    }
}

struct written {
    unsigned node;
    uint64_t bytes; /* the highest number seen */
};

static bool writes_no_more(struct sim_cluster *cluster, void *written)
{
    struct written *w = written;
    const struct replica_info info = step_info(cluster, w->node);
    w->bytes = info.snapshot_bytes_written > w->bytes ? info.snapshot_bytes_written : w->bytes;
    return !info.snapshot_taking;
}

/* Each node takes a snapshot, so slowly that every key changes before most of the content is in the file. The snapshot
 * must hold the content of its index nevertheless: when the node starts from it, its digests must equal those of the
 * others. */
static void snapshot_cut(struct sim_cluster *cluster)
{
    static struct step_snapshot snapshot;

    configure(cluster, 0, 2 * KIB, 0);
    write_content(cluster, 0);
    for (unsigned node = 0; node < cluster->n_nodes && !cluster->world->violated; node++) {
        struct written written = {.node = node};

        step_begin_snapshot(cluster, node, &snapshot);
        write_content(cluster, node + 1);
        const struct replica_info before = step_info(cluster, node);
        step_require(cluster, before.snapshot_taking && before.snapshot_bytes_written > 0,
                     "every key changes while the snapshot is written");
        sim_cluster_expect(cluster, writes_no_more, &written, 60 * SECOND, "liveness", "all content is written");
        step_require(cluster, written.bytes > before.snapshot_bytes_written + 2 * KIB,
                     "most of the content is written after it has changed");
        step_expect_snapshot(cluster, &snapshot);
        const uint64_t index = step_info(cluster, node).snapshot.index;
        sim_node_crash(&cluster->nodes[node]);
        sim_node_start(&cluster->nodes[node]);
        sim_cluster_expect(cluster, has_started, &node, 10 * SECOND, "liveness", "a node starts");
        step_require(cluster, step_info(cluster, node).snapshot.index == index,
                     "the node starts from the snapshot that it took");
        step_expect_write(cluster, 6 * SECOND, "writes go on");
    }
}

static bool someone_takes(struct sim_cluster *cluster, void *node)
{
    unsigned *found = node;

    for (unsigned k = 0; k < cluster->n_nodes; k++) {
        const unsigned i = (*found + k) % cluster->n_nodes;
        const struct replica_info info = step_info(cluster, i);
        if (info.snapshot_taking) {
            *found = i;
            return true;
        }
    }
    return false;
}

static bool all_have_one(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        const struct replica_info info = step_info(cluster, i);
        if (info.snapshot.index == 0) {
            return false;
        }
    }
    return true;
}

static void snapshot_crash(struct sim_cluster *cluster)
{
    const unsigned n_nodes = cluster->n_nodes;
    unsigned crashed = 0;

    assert(n_nodes > 0);
    configure(cluster, 4 * KIB, 64 * KIB, UINT64_MAX);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.latency_us = 3 * MS;
    }
    sim_cluster_expect(cluster, all_have_one, NULL, 60 * SECOND, "snapshots", "every node takes a snapshot");
    for (unsigned round = 0; round < 16 && !cluster->world->violated; round++) {
        unsigned node = round % n_nodes;

        if (!sim_cluster_run_until(cluster, someone_takes, &node, 3 * SECOND)) {
            continue;
        }
        /* anywhere between the first byte and the rename */
        sim_cluster_run(cluster, sim_random_below(&cluster->random, 40 * MS));
        crashed++;
        sim_node_crash(&cluster->nodes[node]);
        sim_cluster_restart_later(cluster, node, sim_random_below(&cluster->random, 300 * MS));
        step_expect_write(cluster, 6 * SECOND, "writes go on after a crash in the middle of a snapshot");
    }
    step_require(cluster, crashed > 8, "nodes crashed while they took snapshots");
    step_require(cluster, installs(cluster) > 4, "nodes started from snapshots");
}

static bool all_have_two(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        const struct replica_info info = step_info(cluster, i);
        if (info.snapshots_taken < 2) {
            return false;
        }
    }
    return true;
}

/* Crash a follower, damage its newest snapshot, and start it again. Gives its position. */
static unsigned damage_one(struct sim_cluster *cluster)
{
    const int leader = sim_cluster_leader(cluster);
    const unsigned node = ((unsigned)(leader < 0 ? 0 : leader) + 1) % cluster->n_nodes;

    sim_node_crash(&cluster->nodes[node]);
    step_damage_snapshot(cluster, node);
    sim_node_start(&cluster->nodes[node]);
    return node;
}

static void snapshot_damaged(struct sim_cluster *cluster)
{
    configure(cluster, 8 * KIB, 0, UINT64_MAX);
    for (unsigned round = 0; round < 3 && !cluster->world->violated; round++) {
        sim_cluster_expect(cluster, all_have_two, NULL, 30 * SECOND, "snapshots", "every node takes snapshots");
        const unsigned node = damage_one(cluster);
        sim_cluster_run(cluster, 2 * SECOND);
        step_require(cluster, cluster->nodes[node].state == SIM_NODE_UP, "a node whose log reaches back runs");
        step_require(cluster, !replica_is_loading(cluster->nodes[node].replica), "the node has loaded its content");
        cluster->nodes[node].damaged = false; /* the node has skipped the damaged file, and everything else is intact */
    }
}

static void snapshot_lost(struct sim_cluster *cluster)
{
    configure(cluster, 64 * KIB, 0, 4 * KIB);
    sim_cluster_expect(cluster, step_dropped_logs, NULL, 60 * SECOND, "snapshots",
                       "every node drops a part of its log");
    sim_cluster_run(cluster, SECOND); /* wait until the part of the log that memory has dropped is gone from the disk
                                       * as well */
    const unsigned node = damage_one(cluster);
    sim_cluster_run(cluster, 2 * SECOND);
    step_require(cluster, cluster->nodes[node].state == SIM_NODE_UP, "the node runs");
    step_expect_write(cluster, 6 * SECOND, "the other nodes accept writes");
}

static void snapshot_full(struct sim_cluster *cluster)
{
    uint64_t failed = 0;

    configure(cluster, 8 * KIB, 0, UINT64_MAX);
    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        const unsigned node = round % cluster->n_nodes;
        struct sim_disk *disk = &cluster->nodes[node].disk;

        sim_cluster_run(cluster, 500 * MS);
        const uint64_t capacity = disk->capacity_bytes;
        /* A bit less than what the older snapshot takes, which is removed to make room. */
        disk->capacity_bytes = disk->used_bytes - 16 * KIB + sim_random_below(&cluster->random, 12 * KIB);
        sim_cluster_run(cluster, 1500 * MS);
        failed += step_info(cluster, node).snapshots_failed;
        disk->capacity_bytes = capacity;
        step_expect_write(cluster, 6 * SECOND, "writes go on after a full disk");
    }
    step_require(cluster, failed > 0, "a snapshot failed for lack of space");
}

static void snapshot_members(struct sim_cluster *cluster)
{
    static const enum replica_change_kind kinds[] = {REPLICA_READDRESS, REPLICA_DEMOTE, REPLICA_READDRESS,
                                                     REPLICA_PROMOTE};
    unsigned accepted = 0;

    configure(cluster, 4 * KIB, 256 * KIB, UINT64_MAX);
    for (unsigned round = 0; round < 24 && !cluster->world->violated; round++) {
        const int leader = sim_cluster_leader(cluster);
        char address[32];

        if (leader >= 0) {
            const unsigned node = ((unsigned)leader + 1) % 3;
            snprintf(address, sizeof address, "node%u.%u", node + 1, round);
            accepted += sim_node_change(&cluster->nodes[leader], kinds[round % 4], node + 1, address) == REPLICA_OK;
        }
        sim_cluster_run(cluster, sim_random_below(&cluster->random, 300 * MS));
        if (round % 3 == 0) {
            const unsigned node = (unsigned)sim_random_below(&cluster->random, cluster->n_nodes);
            sim_node_crash(&cluster->nodes[node]);
            sim_cluster_restart_later(cluster, node, sim_random_below(&cluster->random, 200 * MS));
        }
        if (round % 8 == 7) {
            crash_all(cluster, 100 * MS);
            step_expect_write(cluster, 6 * SECOND, "writes go on after a restart");
        }
    }
    step_require(cluster, accepted > 3, "configurations changed");
    step_require(cluster, installs(cluster) > 6, "nodes started from snapshots");
}

/* Stands between a replica and the snapshots of its node, which has no memory for old values. */
static struct scarce {
    struct replica_fsm_snapshots real;
    const struct sim_node *node;
    const struct sim_world *world;
    void *cut;                   /* the running snapshot, or NULL */
    uint64_t began_us, revision; /* when it began */
    bool is_sudden;              /* any entry takes too much at once */
} scarce[3];

static void *scarce_begin(void *ctx, struct replica_view *cut)
{
    struct scarce *s = scarce;

    while (s->real.ctx != ctx) {
        s++;
    }
    s->revision = store_revision(s->node->store);
    s->began_us = s->world->now_us;
    s->cut = s->real.view_begin(ctx, cut);
    return s;
}

static bool scarce_has_changed(const struct scarce *s)
{
    return store_revision(s->node->store) != s->revision;
}

/* Each snapshot takes three seconds. */
static enum replica_view_state scarce_step(void *cut, size_t bytes_max,
                                           void (*emit)(void *ctx, const void *data, size_t len), void *ctx)
{
    const struct scarce *s = cut;

    if (s->is_sudden && scarce_has_changed(s)) {
        return REPLICA_VIEW_OVERFLOW;
    }
    return s->world->now_us < s->began_us + UINT64_C(3) * SECOND ? REPLICA_VIEW_WAITS
                                                                 : s->real.view_step(s->cut, bytes_max, emit, ctx);
}

static size_t scarce_pending(const void *cut)
{
    (void)cut;
    return 0;
}

static enum replica_view_memory scarce_memory(void *cut)
{
    const struct scarce *s = cut;

    return !s->is_sudden && scarce_has_changed(s) ? REPLICA_VIEW_KEEPS_TOO_MUCH : REPLICA_VIEW_KEEPS_LITTLE;
}

static void scarce_end(void *cut)
{
    struct scarce *s = cut;

    s->real.view_end(s->cut);
    s->cut = NULL;
}

/* Other attempts end sooner. */
static bool scarce_holds(const struct scarce *s)
{
    return s->cut != NULL && s->world->now_us > s->began_us + SECOND / 2;
}

static bool all_have_snapshots(struct sim_cluster *cluster, void *unused)
{
    unsigned lacking = 0, holding = 0;

    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        const struct replica_info info = step_info(cluster, i);
        const bool holds = scarce_holds(&scarce[i]);
        lacking += cluster->nodes[i].state == SIM_NODE_UP && info.snapshots_taken == 0;
        holding += holds;
        step_require(cluster,
                     !holds || info.role != REPLICA_LEADER || cluster->n_nodes == 1 ||
                         cluster->world->now_us < scarce[i].began_us + UINT64_C(2) * SECOND,
                     "a leader does not hold entries for long");
    }
    step_require(cluster, holding <= 1, "the nodes hold entries one after the other");
    return lacking == 0;
}

static void begin_scarce(struct sim_cluster *cluster, bool is_sudden)
{
    write_content(cluster, 0);
    configure(cluster, 0, 0, 0);
    sim_cluster_run(cluster, SECOND);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_node *node = &cluster->nodes[i];
        scarce[i] = (struct scarce){node->fsm_snapshots, node, cluster->world, .is_sudden = is_sudden};
        node->fsm_snapshots.view_begin = scarce_begin;
        node->fsm_snapshots.view_step = scarce_step;
        node->fsm_snapshots.view_pending = scarce_pending;
        node->fsm_snapshots.view_memory = scarce_memory;
        node->fsm_snapshots.view_end = scarce_end;
    }
    configure(cluster, 16 * KIB, 0, UINT64_MAX);
}

static void expect_scarce_snapshots(struct sim_cluster *cluster)
{
    uint64_t handovers = 0;

    sim_cluster_expect(cluster, all_have_snapshots, NULL, 60 * SECOND, "snapshots", "snapshots end under load");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        handovers +=
            cluster->nodes[i].state == SIM_NODE_UP ? replica_last_handover(cluster->nodes[i].replica)->count : 0;
    }
    step_require(cluster, (handovers > 0) == (cluster->n_nodes > 1), "a leader hands over instead of holding writes");
    configure(cluster, 0, 0, UINT64_MAX);
    step_expect_write(cluster, 6 * SECOND, "writes go on");
}

static bool follower_holds(struct sim_cluster *cluster, void *node)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (scarce_holds(&scarce[i]) && sim_cluster_leader(cluster) >= 0 && sim_cluster_leader(cluster) != (int)i) {
            *(unsigned *)node = i;
            return true;
        }
    }
    return false;
}

static void snapshot_elected(struct sim_cluster *cluster)
{
    unsigned node = 0;

    begin_scarce(cluster, true);
    if (!sim_cluster_expect(cluster, follower_holds, &node, 60 * SECOND, "scenario", "a follower holds entries")) {
        return;
    }
    step_require(cluster, replica_transfer(cluster->nodes[step_leader(cluster)].replica, node + 1) == REPLICA_OK,
                 "the transfer begins");
    sim_cluster_expect(cluster, step_leads, &node, 2 * SECOND, "liveness", "the node leads before its snapshot ends");
    step_expect_write(cluster, SECOND / 2, "the new leader serves");
    step_require(cluster, step_info(cluster, node).snapshots_taken == 0, "it has given up its attempt");
    configure(cluster, 0, 0, UINT64_MAX);
}

static void snapshot_hold(struct sim_cluster *cluster)
{
    begin_scarce(cluster, false);
    expect_scarce_snapshots(cluster);
}

static void snapshot_outrun(struct sim_cluster *cluster)
{
    begin_scarce(cluster, true);
    expect_scarce_snapshots(cluster);
}

/* The leader's retry comes while the follower pauses before its own. */
static void snapshot_hold_two(struct sim_cluster *cluster)
{
    begin_scarce(cluster, false);
    const unsigned leader = step_leader(cluster), late = (leader + 1) % 3, down = (leader + 2) % 3;

    sim_node_crash(&cluster->nodes[down]);
    step_configure_snapshots_of(cluster, late, &(struct replica_snapshot_config){0});
    sim_cluster_run(cluster, UINT64_C(2) * SECOND);
    configure(cluster, 16 * KIB, 0, UINT64_MAX);
    expect_scarce_snapshots(cluster);
    sim_node_start(&cluster->nodes[down]);
}

const struct sim_scenario sim_scenarios_snapshots[] = {
    {"snapshot-restart", "all nodes restart from snapshots, again and again; the log before them is dropped", 3, 0,
     snapshot_restart},
    {"snapshot-crash", "nodes crash while they take snapshots", 3, 0, snapshot_crash},
    {"snapshot-cut", "every key changes while a snapshot is written: it still holds the content of its index", 3, 0,
     snapshot_cut},
    {"snapshot-one", "a single node restarts from snapshots, and keeps none of the log before them", 1, 0,
     snapshot_one},
    {"snapshot-damaged", "the newest snapshot is damaged: the node starts from the one before it and the log", 3, 0,
     snapshot_damaged},
    {"snapshot-lost", "the newest snapshot is damaged and the log doesn't reach back: the node gets another one", 3, 0,
     snapshot_lost},
    {"snapshot-full", "the disk fills up while a snapshot is written", 3, 0, snapshot_full},
    {"snapshot-members", "nodes restart from snapshots that were taken between changes of the configuration", 4, 0,
     snapshot_members},
    {"snapshot-hold", "entries wait for snapshots, at one node at a time; a leader hands over first", 3, 0,
     snapshot_hold},
    {"snapshot-hold-two", "the same for two voters, which must not just swap leadership", 3, 0, snapshot_hold_two},
    {"snapshot-outrun", "any entry ends a snapshot: an overdue one lets them all wait", 3, 0, snapshot_outrun},
    {"snapshot-elected", "a follower is elected while entries wait for its snapshot", 3, 0, snapshot_elected},
    {"snapshot-outrun-one", "any entry ends the snapshot of a single node, which can't hand over", 1, 0,
     snapshot_outrun},
    {0},
};
