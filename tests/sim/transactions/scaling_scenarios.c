/* What transactions cost the busiest node, with 4, 16 and 64 shards of one node. Each node has the same number of
 * clients, which send MSETs of two random keys. The scenarios print their counts. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "cmd/lockstepd/executor/transactions/frames.h"
#include "tests/sim/transactions/steps.h"

#define CLIENTS_PER_NODE 2u
#define MEASURED_US (100 * MS)
/* Of the busiest node, per transaction and times the number of shards. An even spread without batching gives 3 entries,
 * and 10 frames: two ends of request, reply, frame, vote and outcome. The busiest of many nodes is above that by
 * chance. */
#define ENTRIES_MAX 4.0
#define FRAMES_MAX 18.0
#define HOT_KEY_WAIT_US_MAX (100 * MS)

struct load {
    struct sharded *sharded;
    bool has_hot_key;
    uint64_t answered, longest_us;
    uint64_t frames[STORE_SHARDS_MAX]; /* sent and received */
};

struct writer {
    struct load *load;
    struct conn *conn;
    struct sim_random random;
    uint64_t sent_us;
};

static void send_next(struct writer *c)
{
    const unsigned first = (unsigned)sim_random_below(&c->random, 1000000);
    char line[64];

    (void)snprintf(line, sizeof line, "MSET k%u 1 k%u 1", first,
                   c->load->has_hot_key ? 0 : (unsigned)sim_random_below(&c->random, 1000000));
    c->sent_us = c->load->sharded->world.now_us;
    conn_send_line(c->conn, line);
}

static void note_wait(const struct writer *c)
{
    c->load->longest_us = max_u64(c->load->longest_us, c->load->sharded->world.now_us - c->sent_us);
}

static size_t received_cb(void *ctx, const char *bytes, size_t len)
{
    struct writer *c = ctx;

    shard_step_require(c->load->sharded, bytes[0] == '+', "MSET succeeds");
    c->load->answered++;
    note_wait(c);
    send_next(c);
    return len;
}

static void broken_cb(void *ctx)
{
    struct writer *c = ctx;

    c->conn = NULL;
    shard_step_require(c->load->sharded, false, "connections last");
}

static bool count_cb(void *ctx, struct process *from, struct process *to, struct iovec frame)
{
    struct load *load = ctx;

    (void)frame;
    load->frames[from - load->sharded->processes]++;
    load->frames[to - load->sharded->processes]++;
    return false;
}

static bool has_opened(struct sharded *s, void *n)
{
    return s->owners.opened == *(const unsigned *)n && sharded_is_settled(s, NULL);
}

static void spread_slots(struct sharded *s)
{
    (void)sharded_until(s, sharded_is_linked, NULL, "all nodes know all leaders");
    for (unsigned shard = 1; shard < s->n_shards && !s->world.violated; shard++) {
        struct slot_set slots = {0};
        (void)slot_set_put(&slots, shard * KEY_SLOTS / s->n_shards, (shard + 1) * KEY_SLOTS / s->n_shards, true);
        operator_ask(s, shard_step_leader(s, 0), 0, shard, &slots);
        (void)sharded_until(s, has_opened, &shard, "each shard gets its slots");
        shard_step_run(s, 1 * MS);
    }
    shard_step_run(s, 2 * SECOND);
}

/* Counts during MEASURED_US, after the clients have opened their tunnels. */
static void measure(struct sharded *s, struct load *load)
{
    uint64_t before[STORE_SHARDS_MAX], entries = 0, frames = 0;

    shard_step_run(s, MEASURED_US);
    for (unsigned i = 0; i < s->n_shards; i++) {
        before[i] = cross_step_stats(s, i).batches;
    }
    load->answered = 0;
    s->network.intercept = count_cb;
    s->network.intercept_ctx = load;
    shard_step_run(s, MEASURED_US);
    s->network.intercept = NULL;
    s->network.intercept_ctx = NULL;
    for (unsigned i = 0; i < s->n_shards; i++) {
        entries = max_u64(entries, cross_step_stats(s, i).batches - before[i]);
        frames = max_u64(frames, load->frames[i]);
    }
    const double n = (double)load->answered;
    printf("%2u shards, %s: %5.0f transactions; for each, the busiest node has %.3f entries and %.3f frames; the "
           "longest takes %.1f ms\n",
           s->n_shards, load->has_hot_key ? "one hot key" : "random keys", n, (double)entries / n, (double)frames / n,
           (double)load->longest_us / MS);
    shard_step_require(s,
                       load->has_hot_key || ((double)entries * s->n_shards <= ENTRIES_MAX * n &&
                                             (double)frames * s->n_shards <= FRAMES_MAX * n),
                       "the busiest node's share falls with the number of shards");
}

static void run_load(struct sharded *s, bool has_hot_key)
{
    const unsigned n = s->n_shards * CLIENTS_PER_NODE;
    struct writer *clients = calloc(n, sizeof *clients);
    struct load load = {.sharded = s, .has_hot_key = has_hot_key};

    assert(clients != NULL);
    for (unsigned i = 0; i < n && !s->world.violated; i++) {
        struct process *node = shard_step_leader(s, i % s->n_shards);
        clients[i] = (struct writer){.load = &load, .random = sim_random_fork(&node->random, n + i)};
        clients[i].conn = conn_open(node, &(struct conn_client){&clients[i], received_cb, broken_cb, false},
                                    sim_random_fork(&node->random, i));
        send_next(&clients[i]);
    }
    measure(s, &load);
    for (struct writer *c = clients; c < clients + n; c++) {
        if (c->conn != NULL) {
            note_wait(c);
            conn_hang_up(c->conn);
        }
    }
    shard_step_require(s, load.longest_us <= HOT_KEY_WAIT_US_MAX, "each transaction ends within a bound");
    shard_step_run(s, 100 * MS);
    free(clients);
}

static void cross_scaling(struct sim_cluster *first)
{
    struct sharded *s = sharded_of(first);

    spread_slots(s);
    run_load(s, false);
    run_load(s, true);
}

const struct sim_scenario sim_scenarios_cross_scaling[] = {
    {"cross-scaling-4", "prints the busiest node's entries and frames per transaction", 1, 3, cross_scaling},
    {"cross-scaling-16", "the same with 16 shards", 1, 15, cross_scaling},
    {"cross-scaling-64", "the same with 64 shards", 1, 63, cross_scaling},
    {0},
};
