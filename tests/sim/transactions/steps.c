#include "tests/sim/transactions/steps.h"

#include <assert.h>
#include <string.h>

#include "tests/sim/sim_knobs.h"

#define LINE_BYTES 512u

static unsigned slot_of(const char *key)
{
    return key_slot(key, strlen(key));
}

bool cross_step_has_one_shots(void)
{
    return sim_knobs.server.one_shot_bytes > 1;
}

void cross_step_begin_move(struct sharded *s, const char *key, unsigned target)
{
    const unsigned source = s->owners.of[0][slot_of(key)];
    struct slot_set slots = {0};

    shard_step_require(s, source != NO_OWNER, "the slot that is to move has an owner");
    if (source != NO_OWNER) {
        slot_set_add(&slots, slot_of(key));
        operator_ask(s, shard_step_leader(s, source), source, target, &slots);
    }
}

struct arrival {
    unsigned slot, shard;
};

static bool has_moved(struct sharded *s, void *arg)
{
    const struct arrival *goal = arg;

    return s->owners.of[0][goal->slot] == goal->shard && sharded_is_settled(s, NULL);
}

void cross_step_await_move(struct sharded *s, const char *key, unsigned target)
{
    (void)sharded_until(s, has_moved, &(struct arrival){slot_of(key), target}, "the slot moves");
}

struct sharded *cross_step_begin(struct sim_cluster *first)
{
    static const char *const tags[][2] = {[SHARD_B] = {"b", "B"}, [SHARD_C] = {"c", "C"}};
    struct sharded *s = sharded_of(first);

    assert(s->n_shards == 3);
    (void)sharded_until(s, sharded_is_linked, NULL, "all nodes know all leaders");
    for (unsigned shard = SHARD_B; shard <= SHARD_C; shard++) {
        struct slot_set slots = {0};
        slot_set_add(&slots, slot_of(tags[shard][0]));
        slot_set_add(&slots, slot_of(tags[shard][1]));
        operator_ask(s, shard_step_leader(s, SHARD_A), SHARD_A, shard, &slots);
        cross_step_await_move(s, tags[shard][0], shard);
        shard_step_run(s, 100 * MS);
    }
    shard_step_run(s, 100 * MS);
    return s;
}

static void send_line(struct pipeline *p, const char *text, size_t len)
{
    struct iovec argv[SIM_ARGS_MAX];
    char line[LINE_BYTES] = "";

    assert(len < sizeof line);
    memcpy(line, text, len);
    const unsigned argc = sim_command_words(argv, line);
    for (char *tick = line; (tick = strchr(tick, '`')) != NULL;) {
        *tick = ' ';
    }
    pipeline_send_words(p, argv, argc);
}

void cross_step_send(struct pipeline *p, const char *lines)
{
    for (const char *end; (end = strstr(lines, " ; ")) != NULL; lines = end + strlen(" ; ")) {
        send_line(p, lines, (size_t)(end - lines));
    }
    send_line(p, lines, strlen(lines));
}

void cross_step_start(struct pipeline *p, struct process *process, const char *lines)
{
    sim_world_log(process->world, "node %u gets: %s", process->groups[0].node->label, lines);
    pipeline_connect(p, process, false);
    cross_step_send(p, lines);
}

void cross_step_finish(struct pipeline *p, const char *reply)
{
    pipeline_finish(p);
    pipeline_require(p, p->n_sent - 1, reply);
}

void cross_step_expect(struct sharded *s, unsigned shard, const char *lines, const char *reply)
{
    struct pipeline p;

    cross_step_start(&p, shard_step_leader(s, shard), lines);
    cross_step_finish(&p, reply);
}

struct version {
    const char *key;
    uint64_t revision;
};

static uint64_t revision_of(const struct sharded *s, const char *key)
{
    const struct store *store = sharded_store_of(s, key);

    return store != NULL ? store_key_revision(store, arg_of(key)) : 0;
}

static bool has_changed(struct sharded *s, void *arg)
{
    const struct version *old = arg;

    return revision_of(s, old->key) != old->revision;
}

void cross_step_await_change(struct sharded *s, const char *key)
{
    (void)sharded_until(s, has_changed, &(struct version){key, revision_of(s, key)}, "a write is executed");
}

void cross_step_hold_committed(struct sharded *s, struct pipeline *p, const char *lines)
{
    cross_step_start(p, shard_step_leader(s, SHARD_A), lines);
    cross_step_await_change(s, "{a}k");
    faults_cut(s, SHARD_A, SHARD_B, true);
    faults_cut(s, SHARD_A, SHARD_C, true);
}

void cross_step_slow_down(struct sharded *s, unsigned shard)
{
    static const char *const writes[] = {"INCR {A}slow", "INCR {B}slow", "INCR {C}slow"};

    for (unsigned i = 0; i < s->n_nodes; i++) {
        s->clusters[shard].nodes[i].disk.latency_us = 1000 * SECOND;
        s->clusters[shard].nodes[i].disk.latency_max_us = 40 * MS;
    }
    for (unsigned i = 0; i < 60; i++) {
        (void)shard_step_ask(s, shard, writes[shard]);
    }
}

struct executor_stats cross_step_stats(struct sharded *s, unsigned shard)
{
    struct executor_stats stats;

    executor_stats(shard_step_leader(s, shard)->groups[0].executor, &stats);
    return stats;
}

struct proposals {
    const struct executor *executor;
    uint64_t n;
};

static bool has_proposed(struct sharded *s, void *arg)
{
    const struct proposals *before = arg;
    struct executor_stats stats;

    (void)s;
    executor_stats(before->executor, &stats);
    return stats.batches > before->n;
}

void cross_step_await_proposal(struct sharded *s, unsigned shard)
{
    struct proposals before = {shard_step_leader(s, shard)->groups[0].executor, cross_step_stats(s, shard).batches};

    (void)sharded_until(s, has_proposed, &before, "the leader proposes an entry");
}

void cross_step_release(struct sharded *s)
{
    sim_world_log(&s->world, "the links between shards heal");
    network_heal(&s->network);
}
