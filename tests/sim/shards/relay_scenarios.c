/* Scenarios with a subscriber at TARGET, and messages that are published at SOURCE (docs/internals/SHARDS.md, section
 * Pub/sub). */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/session/shards/relay/source.h"
#include "tests/sim/shards/steps.h"

#define IDLE_SECONDS 12u
/* For each node of the other shard and second: the subscriber counts, and an ask with its mark every 3 s. */
#define IDLE_FRAMES_MAX 1.8
#define LARGE_BYTES 60000u

struct audience {
    struct sharded *sharded;
    struct process *node; /* of the subscriber */
    struct pipeline subscriber;
    unsigned n_published;
    /* Of the frames with messages that have reached the node */
    unsigned n_copies;
    struct process *speaker; /* has sent the last one */
};

static bool count_cb(void *ctx, struct process *from, struct process *to, struct iovec frame)
{
    struct audience *a = ctx;
    struct relay_head head;

    if (to == a->node && relay_head_read(frame.iov_base, frame.iov_len, &head) && head.channel == SHARD_CHANNEL_RELAY &&
        head.type == RELAY_MESSAGE) {
        a->n_copies++;
        a->speaker = from;
    }
    return false;
}

static struct sharded *subscribe(struct audience *a, struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    *a = (struct audience){.sharded = s, .node = shard_step_follower(s, TARGET)};
    s->network.intercept = count_cb;
    s->network.intercept_ctx = a;
    pipeline_connect(&a->subscriber, a->node, false);
    pipeline_send(&a->subscriber, "SUBSCRIBE channel");
    pipeline_wait(&a->subscriber);
    shard_step_run(s, 300 * MS);
    return s;
}

static void leave(struct audience *a)
{
    pipeline_finish(&a->subscriber);
    a->sharded->network.intercept = NULL;
}

static void publish_at(struct audience *a, struct process *process)
{
    struct pipeline p;
    char line[32];

    (void)snprintf(line, sizeof line, "PUBLISH channel %u", ++a->n_published);
    pipeline_expect_push(&a->subscriber);
    pipeline_ask(&p, process, true, line);
}

static void publish(struct audience *a)
{
    publish_at(a, shard_step_leader(a->sharded, SOURCE));
}

/* Waits for all messages so far. */
static void require_all(struct audience *a)
{
    char text[32];

    pipeline_wait(&a->subscriber);
    shard_step_require(a->sharded, a->subscriber.n_replies == 1 + a->n_published, "the subscriber stays connected");
    for (unsigned i = 1; i <= a->n_published && !a->sharded->world.violated; i++) {
        (void)snprintf(text, sizeof text, "message channel %u", i);
        pipeline_require(&a->subscriber, i, text);
    }
}

/* Holds the frames from a node of SOURCE to the subscriber's node, or lets them pass again. */
static void block(const struct audience *a, const struct process *from, bool blocked)
{
    struct sharded *s = a->sharded;

    network_block(&s->network, (unsigned)(from - s->processes), (unsigned)(a->node - s->processes), blocked);
}

/* Publishes a few messages, each of which must come from one node. Returns that node. */
static struct process *find_speaker(struct audience *a)
{
    shard_step_run(a->sharded, 1 * SECOND);
    a->n_copies = 0;
    for (unsigned i = 0; i < 4; i++) {
        publish(a);
        require_all(a);
    }
    struct process *speaker = a->speaker;
    shard_step_run(a->sharded, 1 * SECOND);
    /* An ask makes the standbys send what they hold. */
    shard_step_require(a->sharded, a->n_copies < 4 + a->sharded->n_nodes, "each message is sent once");
    return speaker != NULL ? speaker : a->sharded->processes;
}

static void shards_relay_cost(struct sim_cluster *first)
{
    struct audience a;
    struct sharded *s = subscribe(&a, first);
    const uint64_t before = s->network.frames[SHARD_CHANNEL_RELAY];

    shard_step_run(s, IDLE_SECONDS * SECOND);
    const double idle =
        (double)(s->network.frames[SHARD_CHANNEL_RELAY] - before) / IDLE_SECONDS / (s->network.n - s->n_nodes);
    while (a.n_published < 100 && !s->world.violated) {
        publish(&a);
        shard_step_run(s, 10 * MS);
    }
    require_all(&a);
    shard_step_run(s, 1 * SECOND);
    printf("%2u shards, one subscriber: %.2f frames for each other node and idle second, %.2f copies of a message\n",
           s->n_shards, idle, (double)a.n_copies / a.n_published);
    shard_step_require(s, idle <= IDLE_FRAMES_MAX, "an idle subscriber costs few frames");
    shard_step_require(s, a.n_copies <= a.n_published + 2 * s->n_nodes, "each message is sent once");
    leave(&a);
}

enum fault { FAULT_MUTE, FAULT_CRASH, FAULT_PAUSE, FAULT_ISOLATE, FAULTS };

static void begin_fault(struct audience *a, struct process *speaker, enum fault fault)
{
    struct sharded *s = a->sharded;

    block(a, speaker, fault == FAULT_MUTE || fault == FAULT_CRASH);
    if (fault == FAULT_CRASH) {
        publish(a); /* is lost with the node */
        shard_step_crash(s, speaker);
    } else if (fault == FAULT_PAUSE) {
        sim_node_pause(speaker->groups[0].node, 3 * SECOND);
    } else if (fault == FAULT_ISOLATE) {
        sim_cluster_isolate(&s->clusters[SOURCE], speaker->position, true, true);
    }
}

/* The speaker fails in each way, right after a message that is yet to be confirmed. */
static void shards_relay_failover(struct sim_cluster *first)
{
    struct audience a;
    struct sharded *s = subscribe(&a, first);

    for (enum fault fault = 0; fault < FAULTS && !s->world.violated; fault++) {
        struct process *speaker = find_speaker(&a);
        struct process *other = &s->processes[(speaker->position + 1) % s->n_nodes];
        step_transfer(first, other->position);
        publish(&a);
        require_all(&a);
        begin_fault(&a, speaker, fault);
        const uint64_t began_us = s->world.now_us;
        publish_at(&a, other);
        publish_at(&a, other);
        require_all(&a);
        shard_step_require(s, s->world.now_us - began_us < 1500 * MS, "a standby sends the messages soon");
        shard_step_require(s, find_speaker(&a) != speaker || fault == FAULT_CRASH, "another node speaks");
        sim_net_unblock_all(&first->net);
        network_heal(&s->network);
        shard_step_run(s, 3 * SECOND);
    }
    publish(&a);
    require_all(&a);
    leave(&a);
}

/* All nodes restart in turn, while the log grows by other commands than messages. */
static void shards_relay_restarts(struct sim_cluster *first)
{
    struct audience a;
    struct sharded *s = subscribe(&a, first);

    for (unsigned i = 0; i < 2 * s->n_nodes && !s->world.violated; i++) {
        shard_step_expect(s, SOURCE, "SET {s}key a", "OK");
        shard_step_crash(s, &s->processes[i % s->n_nodes]);
        shard_step_run(s, 400 * MS);
        (void)sharded_until(s, sharded_is_linked, NULL, "the node is back");
        shard_step_run(s, 1200 * MS);
    }
    publish(&a);
    require_all(&a);
    leave(&a);
}

/* The speaker is mute, and more is published at once than a standby holds. */
static void shards_relay_overflow(struct sim_cluster *first)
{
    const unsigned n = 10 + RELAY_HELD_BYTES_MAX / LARGE_BYTES;
    struct audience a;
    struct sharded *s = subscribe(&a, first);
    char *text = calloc(1, LARGE_BYTES);
    struct pipeline p;

    assert(text != NULL);
    s->network.queue_bytes_max = 4 * RELAY_HELD_BYTES_MAX;
    block(&a, find_speaker(&a), true);
    a.n_copies = 0;
    const uint64_t began_us = s->world.now_us;
    pipeline_connect(&p, shard_step_leader(s, SOURCE), true);
    for (unsigned i = 0; i < n; i++) {
        pipeline_send_words(&p, (struct iovec[]){arg_of("PUBLISH"), arg_of("channel"), {text, LARGE_BYTES}}, 3);
        pipeline_expect_push(&a.subscriber);
    }
    pipeline_finish(&p);
    free(text);
    shard_step_run(s, 20 * MS);
    shard_step_require(s, a.n_copies > 0 && s->world.now_us - began_us < 400 * MS, "a full standby does not wait");
    leave(&a);
    shard_step_require(s, a.subscriber.n_replies == a.subscriber.n_sent, "the subscriber gets all messages");
}

/* The speaker is mute, and a channel's slot moves between two messages. */
static void shards_relay_move(struct sim_cluster *first)
{
    struct audience a;
    struct sharded *s = subscribe(&a, first);

    pipeline_send(&a.subscriber, "SSUBSCRIBE {m}channel");
    pipeline_wait(&a.subscriber);
    shard_step_run(s, 1 * SECOND);
    const unsigned n_replies = a.subscriber.n_replies;
    pipeline_expect_push(&a.subscriber);
    shard_step_expect(s, SOURCE, "SPUBLISH {m}channel first", "1");
    pipeline_wait(&a.subscriber);

    block(&a, a.speaker != NULL ? a.speaker : s->processes, true);
    pipeline_expect_push(&a.subscriber);
    pipeline_expect_push(&a.subscriber);
    shard_step_expect(s, SOURCE, "SPUBLISH {m}channel before", "1");
    (void)shard_step_begin_move(s, SOURCE);
    shard_step_await(s, SOURCE, STORE_MOVE_GIVEN);
    shard_step_await(s, TARGET, STORE_MOVE_NONE);
    shard_step_expect(s, TARGET, "SPUBLISH {m}channel after", "1");
    pipeline_wait(&a.subscriber);
    pipeline_require(&a.subscriber, n_replies + 1, "smessage {m}channel before");
    pipeline_require(&a.subscriber, n_replies + 2, "smessage {m}channel after");
    leave(&a);
    network_heal(&s->network);
}

static bool has_fetched(struct sharded *s, void *node)
{
    (void)s;
    return sim_node_tally(node).fetched > 0;
}

/* The only node that the subscriber's node hears gets a snapshot in place of a message. */
static void shards_relay_snapshot(struct sim_cluster *first)
{
    struct audience a;
    struct sharded *s = subscribe(&a, first);
    struct process *lagging = shard_step_follower(s, SOURCE);

    step_configure_snapshots(first, &(struct replica_snapshot_config){0});
    for (struct process *other = s->processes; other < s->processes + s->n_nodes; other++) {
        block(&a, other, other != lagging);
    }
    sim_cluster_isolate(first, lagging->position, true, true);
    publish(&a);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        shard_step_expect(s, SOURCE, "SET {s}key a", "OK");
        if (i != lagging->position) {
            step_take_snapshot(first, i);
            sim_net_break(&first->net, i, lagging->position);
        }
    }
    sim_net_unblock_all(&first->net);
    (void)sharded_until(s, has_fetched, lagging->groups[0].node, "the follower installs a snapshot");
    shard_step_run(s, 500 * MS);
    publish(&a);
    shard_step_run(s, 3 * SECOND);
    shard_step_require(s, a.subscriber.n_replies == 1, "a subscriber gets no message after a gap");
    leave(&a);
    network_heal(&s->network);
}

const struct sim_scenario sim_scenarios_shard_relay[] = {
    {"shards-relay-cost", "prints the frames that a subscriber costs", 3, 3, shards_relay_cost},
    {"shards-relay-failover", "the replica that a subscriber's node listens to fails", 3, 3, shards_relay_failover},
    {"shards-relay-restarts", "a subscriber stays while all nodes of another shard restart in turn", 3, 3,
     shards_relay_restarts},
    {"shards-relay-overflow", "standbys get more messages than they hold", 3, 3, shards_relay_overflow},
    {"shards-relay-move", "a slot moves while standbys hold one of its messages", 3, 3, shards_relay_move},
    {"shards-relay-snapshot", "a snapshot replaces a message at a standby", 3, 3, shards_relay_snapshot},
    {0},
};
