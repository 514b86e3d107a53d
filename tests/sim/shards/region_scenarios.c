/* Scenarios of two shards with the regions a and b (docs/internals/SHARDS.md, section Regions). */
#include <string.h>

#include "store/prefixes.h"
#include "store/stamps.h"
#include "tests/sim/shards/steps.h"

/* The clusters of the second group follow those of the first. */
enum { SOURCE_B = 2, TARGET_B };

static void settle(struct sharded *s)
{
    (void)sharded_until(s, sharded_is_settled, NULL, "the move ends");
    (void)sharded_until(s, sharded_is_linked, NULL, "all nodes know all leaders");
}

/* Of the slot of "{m}", and the group's slots of the random clients. */
static void begin_move(struct sharded *s, unsigned from)
{
    struct slot_set slots = {0};

    slot_set_add(&slots, key_slot("m", 1));
    for (unsigned i = from / 2; i < s->tags.n; i += 2) {
        slot_set_add(&slots, s->tags.of[i].slot);
    }
    operator_ask(s, shard_step_leader(s, from), from, 1 - from % 2, &slots);
    shard_step_await(s, from, STORE_MOVE_SENDING);
}

static void require_owners(struct sharded *s, unsigned of_a, unsigned of_b)
{
    settle(s);
    shard_step_require(s, s->owners.of[0][key_slot("m", 1)] == of_a && s->owners.of[1][key_slot("m", 1)] == of_b,
                       "each group's slot ends up in the expected shard");
}

/* Plain clients of both shards and both regions get this reply. */
static void expect_everywhere(struct sharded *s, const char *line, const char *reply)
{
    for (unsigned i = 0; i < s->n_shards * s->n_nodes; i += s->n_nodes / 2) {
        struct pipeline p;
        pipeline_connect(&p, &s->processes[i], false);
        pipeline_send(&p, line);
        pipeline_finish(&p);
        pipeline_require(&p, 0, reply);
    }
}

static struct sharded *begin(struct sim_cluster *first)
{
    struct sharded *s = sharded_of(first);

    settle(s);
    shard_step_run(s, 500 * MS);
    expect_everywhere(s, "SET {m}key a", "OK");
    expect_everywhere(s, "SET b:{m}key b", "OK");
    return s;
}

static void read_keys(struct sharded *s)
{
    expect_everywhere(s, "GET {m}key", "a");
    expect_everywhere(s, "GET b:{m}key", "b");
}

static void shards_regions_pairs(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    begin_move(s, SOURCE_B);
    require_owners(s, SOURCE, TARGET);
    expect_everywhere(s, "DBSIZE", "2");
    expect_everywhere(s, "MGET {m}key b:{m}key", "CROSSSLOT");
    listeners_start(s);
    workload_start(s);
    for (unsigned i = 0; i < 4 && !s->world.violated; i++) {
        shard_step_run(s, 100 * MS);
        begin_move(s, i % 2);
        begin_move(s, TARGET_B - i % 2);
        require_owners(s, 1 - i % 2, i % 2);
        read_keys(s);
    }
}

/* A slot of the two groups is in different shards, so a prefix that one shard gave could be written in both. */
static void shards_regions_prefix(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    begin_move(s, SOURCE_B);
    for (unsigned shard = SOURCE; shard <= TARGET; shard++) {
        shard_step_expect(s, shard, "LOCKSTEP PREFIX GIVE new: b", "ERR");
        shard_step_require(s, !shard_step_inject(s, shard, NULL, "lockstep.prefix freeze new: 99999999999999"),
                           "the log of a shard refuses a late freeze");
    }
    require_owners(s, SOURCE, TARGET);
    expect_everywhere(s, "SET new:{m}key c", "OK");
    shard_step_require(s, store_key_revision(sharded_store(s, SOURCE), arg_of("new:{m}key")) != 0,
                       "the prefix stays in the first group");
}

static void shards_regions_crash(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    workload_start(s);
    begin_move(s, SOURCE_B);
    shard_step_await(s, SOURCE_B, STORE_MOVE_GIVEN);
    shard_step_crash(s, shard_step_leader(s, TARGET_B));
    begin_move(s, SOURCE);
    require_owners(s, TARGET, TARGET);
    read_keys(s);
}

static bool has_one_shard(struct sharded *s, void *unused)
{
    (void)unused;
    return !store_is_sharded(sharded_store(s, SOURCE)) && !store_is_sharded(sharded_store(s, SOURCE_B));
}

static bool has_all(struct sharded *s, void *unused)
{
    (void)unused;
    return s->owners.of[0][0] == TARGET && s->owners.of[1][0] == TARGET;
}

static bool has_first_group_back(struct sharded *s, void *unused)
{
    (void)unused;
    return memchr(s->owners.of[0], TARGET, KEY_SLOTS) == NULL && s->owners.shards[TARGET].stage == STORE_MOVE_NONE;
}

static void hold_cb(void *executor)
{
    executor_hold_writes(executor, 60000);
}

static void release_cb(void *executor)
{
    executor_hold_writes(executor, 0);
}

/* The second group of the shard that is being removed proposes nothing until long after the first one is empty. After a
 * partition its cluster time might lag instead, and its moves be refused for minutes. */
static void stall_second_group(struct sharded *s)
{
    struct node *leader = shard_step_leader(s, TARGET_B);

    process_event(leader, hold_cb, leader->groups[1].executor);
    (void)sharded_until(s, has_first_group_back, NULL, "the first group is emptied");
    workload_stop(&s->workload);
    shard_step_run(s, 8 * s->clusters[SOURCE].election_timeout_us);
    shard_step_require(s, shards_get(shard_step_leader(s, SOURCE)->shards, TARGET) != NULL,
                       "a shard stays while one of its groups has slots");
    process_event(leader, release_cb, leader->groups[1].executor);
    workload_start(s);
}

static void shards_regions_remove(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    workload_start(s);
    shard_step_expect(s, SOURCE, "LOCKSTEP SHARD MOVE 0-16383 shard1", "OK");
    (void)sharded_until(s, has_all, NULL, "the second shard gets the slots of both groups");
    for (unsigned i = 0; strcmp(shard_step_ask(s, SOURCE, "LOCKSTEP SHARD REMOVE shard1"), "OK") != 0 && i < 100; i++) {
        shard_step_run(s, 100 * MS); /* until the goal has ended */
    }
    stall_second_group(s);
    (void)sharded_until(s, has_one_shard, NULL, "the second shard is retired");
    shard_step_run(s, 200 * MS);
    shard_step_expect(s, SOURCE, "GET b:{m}key", "b");
    shard_step_expect(s, SOURCE, "LOCKSTEP PREFIX GIVE new: b", "OK");
}

/* The fence must go to the group of the write. */
static void shards_regions_tunnel(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    const unsigned own = TARGET * s->n_nodes;
    struct pipeline p;

    pipeline_connect(&p, &s->processes[own], false);
    pipeline_send(&p, "INCR {m}n");
    pipeline_wait(&p);
    faults_cut(s, SOURCE, TARGET, true);
    pipeline_send(&p, "INCRBY b:{m}n 5");
    pipeline_send(&p, "INCR {m}n");
    shard_step_run(s, 500 * MS);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        network_break(&s->network, i, own);
    }
    faults_cut(s, SOURCE, TARGET, false);
    pipeline_finish(&p);
    pipeline_require(&p, 1, "5");
    pipeline_require(&p, 2, "2");
    expect_everywhere(s, "GET b:{m}n", "5");
    shard_step_require(s, store_fences(sharded_store(s, SOURCE_B))->n == 1, "the second group has the fence");
}

const struct sim_scenario sim_scenarios_shard_regions[] = {
    {"shards-regions-tunnel", "a link between shards loses the reply to a write of the second group", 6, 6,
     shards_regions_tunnel},
    {"shards-regions-pairs", "the slots of two groups move in opposite directions, under load", 6, 6,
     shards_regions_pairs},
    {"shards-regions-prefix", "a prefix is to be given while slots move", 6, 6, shards_regions_prefix},
    {"shards-regions-crash", "a leader of one group crashes in a move, and the other group moves on", 6, 6,
     shards_regions_crash},
    {"shards-regions-remove", "the balancer fills and retires a shard with two groups, under load", 6, 6,
     shards_regions_remove},
    {0},
};
