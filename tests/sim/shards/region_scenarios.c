/* Scenarios of two shards with the regions a and b (docs/internals/SHARDS.md, section Regions). */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "store/conversion.h"
#include "store/prefixes.h"
#include "store/request_ids.h"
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

/* --- Prefixes ----------------------------------------------------------------------------------------------------- */

struct row_goal {
    unsigned shard;
    const char *prefix;
    enum store_prefix_state state; /* 0: there is no row */
};

static bool has_row(struct sharded *s, void *arg)
{
    const struct row_goal *goal = arg;
    struct store_prefix row;
    const bool has = store_prefix_of_key(sharded_store(s, goal->shard), arg_of(goal->prefix), &row) &&
                     row.prefix.iov_len == strlen(goal->prefix);

    return goal->state == (has ? row.state : 0);
}

static void await_row(struct sharded *s, unsigned shard, const char *prefix, enum store_prefix_state state)
{
    (void)sharded_until(s, has_row, &(struct row_goal){shard, prefix, state}, "the prefix reaches its next state");
}

/* As the command line does, it repeats the command after errors that pass. Returns the last reply. */
static const char *give(struct sharded *s, const char *prefix, const char *option)
{
    char line[64];

    (void)snprintf(line, sizeof line, "LOCKSTEP PREFIX GIVE %s b%s", prefix, option);
    for (unsigned i = 0; i < 100 && !s->world.violated; i++) {
        const bool is_given = has_row(s, &(struct row_goal){SOURCE, prefix, STORE_PREFIX_AWAY});
        const char *reply = shard_step_ask(s, is_given ? SOURCE_B : SOURCE, line);
        if (strncmp(reply, "OK", 2) == 0 || strncmp(reply, "ERR", 3) == 0) {
            break;
        }
        shard_step_run(s, 100 * MS);
    }
    return s->reply;
}

static void require_given(struct sharded *s, const char *prefix)
{
    shard_step_require(s, strncmp(give(s, prefix, ""), "OK", 2) == 0, "an empty prefix is given away");
    await_row(s, TARGET, prefix, STORE_PREFIX_AWAY);
    await_row(s, TARGET_B, prefix, STORE_PREFIX_OPEN);
}

/* The slot of "{m}" is in the second shard for the first group, and in the first shard for the group b. */
static struct sharded *begin_crossed(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    begin_move(s, SOURCE);
    require_owners(s, TARGET, SOURCE);
    return s;
}

static void shards_regions_prefix(struct sim_cluster *first)
{
    struct sharded *s = begin_crossed(first);
    struct pipeline giver, clients[4], transaction;

    expect_everywhere(s, "SET used:{m}key c", "OK");
    shard_step_require(s, strncmp(give(s, "used:", ""), "ERR there are keys", 18) == 0, "another shard's key counts");
    expect_everywhere(s, "GET used:{m}key", "c");
    expect_everywhere(s, "IDMP me 1 DEL once:{m}key", "0");
    shard_step_require(s, strncmp(give(s, "once:", ""), "ERR keys with", 13) == 0, "another shard's receipt counts");
    for (unsigned i = 0; i < 20; i++) { /* the second shard's revision is far ahead */
        expect_everywhere(s, "SET new:{m}key c", "OK");
    }
    const uint64_t revision = store_key_revision(sharded_store(s, TARGET), arg_of("new:{m}key"));
    shard_step_expect(s, TARGET, "DEL new:{m}key", "1");

    pipeline_connect(&giver, shard_step_leader(s, SOURCE), false);
    pipeline_send(&giver, "LOCKSTEP PREFIX GIVE new: b");
    await_row(s, TARGET, "new:", STORE_PREFIX_FROZEN);
    for (unsigned i = 0; i < 4; i++) {
        pipeline_connect(&clients[i], &s->processes[i * s->n_nodes / 2], false);
        for (unsigned k = 0; k < 3; k++) {
            char line[64];
            (void)snprintf(line, sizeof line, "APPEND new:{m}%u x", i);
            pipeline_send(&clients[i], line);
            pipeline_send(&clients[i], "GET {m}key");
        }
    }
    pipeline_connect(&transaction, shard_step_follower(s, SOURCE), false);
    pipeline_send(&transaction, "MULTI");
    pipeline_send(&transaction, "INCR new:{m}count");
    pipeline_send(&transaction, "EXEC");
    pipeline_finish(&transaction);
    pipeline_require(&transaction, 2, "1");
    pipeline_finish(&giver);
    pipeline_require(&giver, 0, "OK");
    for (unsigned i = 0; i < 4; i++) {
        static const char *const replies[] = {"1", "a", "2", "a", "3", "a"};
        pipeline_finish(&clients[i]);
        for (unsigned k = 0; k < 6; k++) {
            pipeline_require(&clients[i], k, replies[k]);
        }
    }
    expect_everywhere(s, "SET new:{m}key d", "OK");
    shard_step_require(s, store_key_revision(sharded_store(s, SOURCE_B), arg_of("new:{m}key")) > revision,
                       "the key is in the group b, and its revision has risen");
}

/* Within four seeds, each of the four leaders is lost at each step of a gift. */
static void shards_regions_prefix_crash(struct sim_cluster *first)
{
    static const struct row_goal steps[] = {{SOURCE, NULL, STORE_PREFIX_FROZEN},
                                            {TARGET, NULL, STORE_PREFIX_FROZEN},
                                            {SOURCE, NULL, STORE_PREFIX_AWAY},
                                            {SOURCE_B, NULL, STORE_PREFIX_OPEN}};
    struct sharded *s = begin_crossed(first);

    workload_start(s);
    for (unsigned i = 0; i < 4 && !s->world.violated; i++) {
        char prefix[8], line[64];
        struct pipeline giver;
        (void)snprintf(prefix, sizeof prefix, "p%u:", i);
        (void)snprintf(line, sizeof line, "LOCKSTEP PREFIX GIVE %s b", prefix);
        struct process *victim = shard_step_leader(s, (unsigned)((s->world.seed + i) % 4));
        pipeline_connect(&giver, shard_step_leader(s, SOURCE), false);
        pipeline_send(&giver, line);
        await_row(s, steps[i].shard, prefix, steps[i].state);
        shard_step_crash(s, victim);
        pipeline_finish(&giver);
        require_given(s, prefix);
        shard_step_run(s, 500 * MS);
        settle(s);
        (void)snprintf(line, sizeof line, "SET %s{m}key %u", prefix, i);
        expect_everywhere(s, line, "OK");
    }
}

static bool has_no_marker(struct sharded *s, void *unused)
{
    bool has_none = true;

    (void)unused;
    for (unsigned shard = SOURCE; shard <= TARGET_B; shard++) {
        has_none = has_none && !store_marker_next(sharded_store(s, shard), &(unsigned){0}, &(struct store_marker){0});
    }
    return has_none;
}

/* Pushes exactly once, whatever fails, until the giver's row has this state, and then crashes a leader. Returns the
 * list's new length. */
static unsigned push_until(struct sharded *s, unsigned length, enum store_prefix_state state,
                           const struct pipeline *giver)
{
    struct pipeline p;
    char line[64], reply[16];

    for (bool is_last = false; !is_last && !s->world.violated; length++) {
        (void)snprintf(line, sizeof line, "IDMP pusher %u RPUSH p:{m}list x", length);
        (void)snprintf(reply, sizeof reply, "%u", length + 1);
        pipeline_connect(&p, &s->processes[length % (s->n_shards * s->n_nodes)], false);
        pipeline_send(&p, line);
        while (p.n_replies == 0 && !is_last && !s->world.violated) {
            struct store_prefix row;
            shard_step_run(s, MS);
            is_last = giver->n_replies > 0 || (store_prefix_of_key(sharded_store(s, SOURCE), arg_of("p:"), &row) &&
                                               row.state == state && row.group.iov_len > 0);
        }
        if (is_last) {
            shard_step_crash(s, shard_step_leader(s, (unsigned)(s->world.seed % 4)));
        }
        pipeline_finish(&p);
        for (unsigned i = 0; is_last && i < 100 && (p.n_replies == 0 || p.replies[0][0] > '9'); i++) {
            shard_step_run(s, 100 * MS);
            pipeline_ask(&p, shard_step_leader(s, SOURCE), false, line);
        }
        pipeline_require(&p, 0, reply);
    }
    return length;
}

/* Within eight seeds, each of the four leaders is lost before and after the commit point. */
static void shards_regions_prefix_keys(struct sim_cluster *first)
{
    struct sharded *s = begin_crossed(first);
    struct pipeline giver;
    char length[16];

    shard_step_expect(s, TARGET, "SET p:{m}deleted 1", "OK");
    shard_step_expect(s, TARGET, "SET p:{m}timed 1 PXAT 7258118400000", "OK");
    pipeline_connect(&giver, shard_step_leader(s, SOURCE), false);
    pipeline_send(&giver, "LOCKSTEP PREFIX GIVE p: b WITHKEYS");
    (void)snprintf(length, sizeof length, "%u",
                   push_until(s, 0,
                              (s->world.seed + s->world.seed / 4) % 2 == 0 ? STORE_PREFIX_FROZEN : STORE_PREFIX_AWAY,
                              &giver));
    pipeline_finish(&giver);
    shard_step_run(s, 500 * MS);
    settle(s);
    expect_everywhere(s, "IDMP me 1 DEL p:{m}deleted", "1");
    shard_step_require(s, strncmp(give(s, "p:", " WITHKEYS"), "OK", 2) == 0, "a prefix is given with its keys");
    (void)sharded_until(s, has_no_marker, NULL, "no marker is left");
    shard_step_require(s, store_key_revision(sharded_store(s, SOURCE_B), arg_of("p:{m}list")) != 0, "b has the list");
    expect_everywhere(s, "IDMP pusher 0 RPUSH p:{m}list x", "1");
    expect_everywhere(s, "LLEN p:{m}list", length);
    expect_everywhere(s, "PEXPIRETIME p:{m}timed", "7258118400000");
    expect_everywhere(s, "DBSIZE", "4");
}

/* The keys of a prefix could pass from a shard that is yet to be checked to one that has been. */
static void shards_regions_prefix_move(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    const unsigned slot = key_slot("m", 1);

    shard_step_cut(s, true);
    begin_move(s, SOURCE);
    shard_step_require(s, !shard_step_inject(s, SOURCE, NULL, "lockstep.prefix freeze new: 99999999999999"),
                       "a shard freezes no prefix during a move");
    shard_step_cut(s, false);
    settle(s);

    const uint64_t until_ms = store_time_ms(sharded_store(s, SOURCE)) + 3000;
    shard_step_require(s, shard_step_inject(s, SOURCE, NULL, "lockstep.prefix freeze new: %" PRIu64, until_ms),
                       "the prefix is frozen");
    await_row(s, TARGET, "new:", STORE_PREFIX_FROZEN);
    const unsigned owner = s->owners.of[0][slot];
    shard_step_require(s, !shard_step_inject(s, owner, NULL, "lockstep.slots begin %u %u", 1 - owner, slot),
                       "a shard with a frozen prefix begins no move");
    shard_step_require(
        s, !shard_step_inject(s, 1 - owner, NULL, "lockstep.slots expect %u %" PRIu64 " %u 0 0", owner, until_ms, slot),
        "a shard with a frozen prefix expects no move");
    await_row(s, TARGET, "new:", 0);
    begin_move(s, SOURCE_B);
    require_given(s, "new:");
    settle(s);
    read_keys(s);
}

/* The empty word says that nothing is frozen. */
static bool follow_without_gifts(struct sharded *s, uint64_t revision)
{
    return shard_step_inject(s, TARGET, NULL, "lockstep.prefix follow %" PRIu64 " 0  b: b", revision);
}

static void shards_regions_prefix_late(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    const uint64_t before = store_revision(sharded_store(s, SOURCE));
    const unsigned owner = s->owners.of[0][key_slot("m", 1)];

    require_given(s, "new:");
    shard_step_require(s, !follow_without_gifts(s, before), "a late table is refused");

    /* As if the second shard had never heard of the gift. */
    shard_step_require(s, follow_without_gifts(s, store_revision(sharded_store(s, SOURCE))), "the gift is undone");
    s->owners.expects_difference = true;
    begin_move(s, owner);
    require_owners(s, owner, SOURCE);
    shard_step_crash(s, shard_step_leader(s, TARGET));
    await_row(s, TARGET, "new:", STORE_PREFIX_AWAY);
    settle(s);
    read_keys(s);
}

/* --- Removing a shard --------------------------------------------------------------------------------------------- */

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
    executor_pause_writes(executor, 60000);
}

static void release_cb(void *executor)
{
    executor_pause_writes(executor, 0);
}

/* The second group of the shard that is being removed proposes nothing until long after the first one is empty. After a
 * partition its cluster time might lag instead, and its moves be refused for minutes. */
static void stall_second_group(struct sharded *s)
{
    struct process *leader = shard_step_leader(s, TARGET_B);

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

    /* As in a further shard that was restored alone during a gift. */
    const bool is_held = shard_step_inject(s, SOURCE, NULL, "lockstep.prefix follow %" PRIu64 " 0 held: b: b new: b",
                                           store_revision(sharded_store(s, SOURCE)) + 1000);
    shard_step_require(s, is_held, "the prefix is frozen without a deadline");
    shard_step_run(s, 300 * MS);
    await_row(s, SOURCE, "held:", 0);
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
    shard_step_require(s, store_barriers(sharded_store(s, SOURCE_B))->n == 1, "the second group has the fence");
}

const struct sim_scenario sim_scenarios_shard_regions[] = {
    {"shards-regions-tunnel", "a link between shards loses the reply to a write of the second group", 6, 6,
     shards_regions_tunnel},
    {"shards-regions-pairs", "the slots of two groups move in opposite directions, under load", 6, 6,
     shards_regions_pairs},
    {"shards-regions-prefix", "a prefix is given while clients use it, and a slot is in two shards", 6, 6,
     shards_regions_prefix},
    {"shards-regions-prefix-crash", "leaders crash at each step of a gift, under load", 6, 6,
     shards_regions_prefix_crash},
    {"shards-regions-prefix-keys", "a prefix is given with its keys and IDMP records, and a leader crashes", 6, 6,
     shards_regions_prefix_keys},
    {"shards-regions-prefix-move", "a gift and a move of slots exclude each other", 6, 6, shards_regions_prefix_move},
    {"shards-regions-prefix-late", "a shard gets an outdated table of prefixes, and misses a gift", 6, 6,
     shards_regions_prefix_late},
    {"shards-regions-crash", "a leader of one group crashes in a move, and the other group moves on", 6, 6,
     shards_regions_crash},
    {"shards-regions-remove", "the balancer fills and retires a shard with two groups, under load", 6, 6,
     shards_regions_remove},
    {0},
};
