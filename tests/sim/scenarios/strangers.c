#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_members.h"

/* The highest term that a frame can have. */
#define TERM_MAX (UINT64_MAX / 2 - 1)
#define TERM_LEAP (UINT64_C(1) << 32)

/* One message of each type that has no data, all of them with the highest term. */
static struct message of_last_term(enum message_type type, uint64_t from)
{
    struct message m = {.type = type, .term = TERM_MAX};

    switch (type) {
    case MESSAGE_VOTE:
        m.vote = (struct message_vote){.candidate = from, .last_index = 1u << 30, .last_term = TERM_MAX};
        break;
    case MESSAGE_PING:
        m.ping.send_time = 1;
        break;
    case MESSAGE_HEARTBEAT_ACK:
        m.heartbeat_ack = (struct message_heartbeat_ack){.send_time = 1, .formula = 1};
        break;
    case MESSAGE_REMOVED:
        m.removed.index = 1;
        break;
    case MESSAGE_DIGEST_RESULT:
        m.digest_result = (struct message_digest_result){.index = 1, .formula = 1};
        break;
    case MESSAGE_SNAPSHOT_ASK:
        m.snapshot_ask = (struct message_snapshot_ask){.file = {.index = 1, .term = 1}, .round = 1, .formula = 1};
        break;
    case MESSAGE_SNAPSHOT_REFUSED:
        m.snapshot_refused.why = MESSAGE_REFUSED_GONE;
        break;
    default:
        break;
    }
    return m;
}

/* After a frame with the highest term nobody could stand in a later one. */
static void last_term(struct sim_cluster *cluster)
{
    const uint64_t elections = cluster->check.elections;

    for (unsigned type = MESSAGE_APPEND; type <= MESSAGE_TIME && !cluster->world->violated; type++) {
        const unsigned from = step_follower(cluster);
        const struct message m = of_last_term((enum message_type)type, cluster->nodes[from].id);
        if (type == MESSAGE_SNAPSHOT_OFFER || type == MESSAGE_SNAPSHOT_CHUNK) {
            continue;
        }
        for (unsigned to = 0; to < cluster->n_nodes; to++) {
            if (to != from) {
                step_forge(cluster, from, to, &m);
            }
        }
        sim_cluster_run(cluster, 100 * MS);
    }
    step_require(cluster, cluster->check.elections == elections, "the leader stays");
    step_crash_leaders(cluster);
}

/* A request for a vote takes a node to a later term, although the vote is refused. */
static void raise_term(struct sim_cluster *cluster, unsigned from, unsigned to, uint64_t term)
{
    const struct message m = {
        .type = MESSAGE_VOTE, .term = term, .vote = {.candidate = cluster->nodes[from].id, .disrupt_leader = true}};

    step_forge(cluster, from, to, &m);
}

/* A node misses a million terms. */
static void many_terms(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster);
    const unsigned away = (leader + 1) % 3, other = (leader + 2) % 3;

    sim_cluster_isolate(cluster, away, true, true);
    raise_term(cluster, other, leader, replica_term(cluster->nodes[leader].replica) + 1000000);
    step_expect_write(cluster, 5 * SECOND, "the other nodes elect a leader");
    sim_cluster_isolate(cluster, away, false, false);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 5 * SECOND, "convergence", "the node catches up");
}

/* Frames that are each credible take the terms of two nodes so far up that nobody believes anybody. A majority finds
 * together again, and removes the node that stays apart. */
static void terms_apart(struct sim_cluster *cluster)
{
    const unsigned low = step_leader(cluster);
    const unsigned high = (low + 1) % 3, higher = (low + 2) % 3;
    const uint64_t term = replica_term(cluster->nodes[low].replica);

    for (uint64_t i = 1; i <= 8; i++) {
        raise_term(cluster, low, higher, term + i * TERM_LEAP);
        if (i <= 4) {
            raise_term(cluster, low, high, term + i * TERM_LEAP);
        }
    }
    sim_cluster_run(cluster, 1 * SECOND);
    step_expect_write(cluster, 5 * SECOND, "a majority elects a leader");
    sim_cluster_run(cluster, 1 * SECOND);
    const uint64_t leaders = replica_term(cluster->nodes[step_leader(cluster)].replica);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (replica_term(cluster->nodes[i].replica) > leaders + TERM_LEAP) {
            step_require(cluster, sim_members_change(cluster, REPLICA_REMOVE, i) == REPLICA_OK,
                         "the node that stays apart can be removed");
        }
    }
}

/* A single node says that a healthy member was removed. */
static void removed_by_one(struct sim_cluster *cluster)
{
    const struct message m = {
        .type = MESSAGE_REMOVED, .term = replica_term(cluster->nodes[0].replica), .removed = {.index = 1}};
    unsigned victim = step_follower(cluster);
    const unsigned liar = 3 - victim - step_leader(cluster);

    step_forge(cluster, liar, victim, &m);
    sim_cluster_run(cluster, 1 * SECOND);
    step_require(cluster, step_info(cluster, victim).role == REPLICA_FOLLOWER, "the member goes on");
    sim_node_transfer(&cluster->nodes[step_leader(cluster)], cluster->nodes[victim].id);
    sim_cluster_expect(cluster, step_leads, &victim, 2 * SECOND, "liveness", "the member can lead");
}

const struct sim_scenario sim_scenarios_strangers[] = {
    {"term-last", "frames with the highest possible term: they are ignored, and elections go on", 3, 0, last_term},
    {"term-missed", "a node misses a million terms, and comes back", 3, 0, many_terms},
    {"terms-apart", "forged frames drive the terms of all nodes far apart: a majority finds together", 3, 0,
     terms_apart},
    {"removed-by-one", "one node says that a healthy member was removed: the member goes on", 3, 0, removed_by_one},
    {0},
};
