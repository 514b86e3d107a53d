/* Prepared batches in the store: locks, outcomes, time, moves, snapshots and recovery. */

#include "base/levels.h"
#include "store/eviction.h"
#include "store/prepared.h"
#include "store/recovery.h"
#include "tests/unit/golden.h"
#include "tests/unit/migration_probe.h"

#define SLOT_A "15495"
#define SLOT_B "3300"
#define ALL "0-16383"
#define N_SHARDS 3u
#define EXPECT(probe, script, reply) ck_assert_str_eq(probe_script(probe, script), reply)

/* Shard 1 has the slots of a and b. */
static struct probe shards[N_SHARDS], *const p = &shards[1];

static void move(unsigned from, unsigned to, const char *slots)
{
    struct moving m = {.source = &shards[from], .target = &shards[to], .batch_bytes = 4096};

    moving_begin(&m, slots);
    moving_complete(&m);
}

static void setup(void)
{
    for (unsigned i = 0; i < N_SHARDS; i++) {
        probe_init(&shards[i]);
    }
    OK(&shards[0], "lockstep.slots first");
    OK(&shards[1], "lockstep.slots join 1");
    OK(&shards[2], "lockstep.slots join 2");
    move(0, 1, SLOT_A "," SLOT_B);
}

static void teardown(void)
{
    for (unsigned i = 0; i < N_SHARDS; i++) {
        probe_fini(&shards[i]);
    }
}

/* The numbers of the fast lanes of the shards 0 and 2 begin here. */
#define OF_FIRST (UINT64_C(1) << STORE_BATCH_SOURCE_SHIFT)
#define OF_THIRD (OF_FIRST * (2 * STORE_BATCH_LANES + 1))

static struct store_batch_id id(uint64_t number)
{
    return (struct store_batch_id){.term = 2, .number = number};
}

/* An entry with one command. */
static struct bytes effects_of(const char *line)
{
    struct iovec argv[PROBE_ARGS_MAX];
    unsigned argc = 0;

    for (const char *at = line; *at != '\0'; at += *at == ' ') {
        argv[argc] = (struct iovec){(void *)(uintptr_t)at, strcspn(at, " ")};
        at += argv[argc++].iov_len;
    }
    return entry_of(p->time_ms, argv, argc);
}

static void step_of(struct store_batch_op *step, uint64_t number, const char *slots, const struct bytes *effects)
{
    struct store_prepared batch = {.id = id(number), .growth = 100, .effects = {effects->data, effects->len}};

    ck_assert(slot_set_parse(&batch.locks, arg_of(slots)));
    store_batch_op_prepare(step, &batch);
}

static const char *run(struct probe *probe, const struct store_batch_op *step)
{
    return execute(probe, step->request.argv, step->request.argc);
}

static bool prepare(struct probe *probe, uint64_t number, const char *slots, const char *line)
{
    struct store_batch_op step;
    struct bytes effects = effects_of(line);

    step_of(&step, number, slots, &effects);
    const bool ok = strcmp(run(probe, &step), "+OK") == 0;
    bytes_fini(&effects);
    return ok;
}

static void finish(struct probe *probe, struct store_batch_id horizon, struct store_batch_id committed)
{
    struct store_batch_op step;

    store_batch_op_finish(&step, horizon, committed);
    expect_reply(run(probe, &step), "+OK");
}

static void commit(uint64_t number, uint64_t participants)
{
    struct store_batch_op step;

    store_batch_op_commit(&step, id(number), participants);
    expect_reply(run(&shards[0], &step), "+OK");
}

static void reload(struct probe *probe)
{
    const uint64_t digest = store_digest(probe->store);
    struct bytes stream = snapshot_all(probe->store);

    store_replace(probe->store, load_ok(&stream, PROBE_SEED));
    ck_assert_uint_eq(store_digest(probe->store), digest);
    bytes_fini(&stream);
}

static void count_cb(void *ctx, const struct store_change *change)
{
    (void)change;
    ++*(unsigned *)ctx;
}

START_TEST(only_a_higher_horizon_ends_a_batch_and_observers_hear_of_it_once)
{
    unsigned changes = 0;
    struct store_observer observer = {.changed = count_cb, .ctx = &changes};

    store_observe(p->store, &observer);
    ck_assert(prepare(p, 5, SLOT_A, "incr a"));
    ck_assert(!prepare(p, 6, SLOT_B, "incr b"));
    finish(p, id(5), id(4));
    ck_assert(store_prepared(p->store) != NULL && changes == 0);
    finish(p, id(6), id(5));
    ck_assert(!prepare(p, 5, SLOT_A, "incr a"));
    ck_assert(prepare(p, 6, SLOT_A, "incr a"));
    finish(p, id(6), id(5));
    finish(p, id(7), id(5));
    ck_assert(store_prepared(p->store) == NULL && changes == 1);
    EXPECT(p, "incr a", ":2");
    store_unobserve(p->store, &observer);
}
END_TEST

START_TEST(a_lock_stops_writes_and_evictions_of_its_slots_only)
{
    const uint64_t digest = store_slots_digest(p->store);
    struct store_victim victim;

    store_set_policy(p->store, STORE_ALLKEYS_LRU);
    OK(p, "set a 1");
    ck_assert(prepare(p, 1, SLOT_A ",0", "incr a"));
    ck_assert_uint_eq(store_locked_slots(p->store), 1);
    ck_assert_uint_eq(store_slots_digest(p->store), digest);
    ck_assert(!store_choose_victim(p->store, false, &victim));
    EXPECT(p, "set {a}other 1", "not here");
    EXPECT(p, "mset b 1 a 1", "not here");
    EXPECT(p, "flushall", "not here");
    OK(p, "set b 1");
}
END_TEST

static const struct {
    const char *before, *effect, *read, *reply;
} timed[] = {
    {"del a", "set a 1 px 5000", "pttl a", ":4000"},
    {"set a 1 px 10", "persist a", "get a", "$1"},
    {"set a 1 px 10", "incr a", "dbsize", ":0"},
    {"set {a}other 1 px 10", "incr a", "dbsize", ":1"},
    {"hset a f 1; hpexpire a 10 fields 1 f", "hpersist a fields 1 f", "hget a f", "$1"},
    {"del a", "xadd a * f 1", "xrange a - +", "*1 *2 $1700000000000-0 *2 $f $1"},
};

START_TEST(effects_are_applied_at_the_time_of_the_trial)
{
    (void)probe_script(p, timed[_i / 2].before);
    ck_assert(prepare(p, 1, SLOT_A, timed[_i / 2].effect));
    probe_advance(p, 1000);
    ck_assert_uint_eq(store_next_deadline_ms(p->store), UINT64_MAX);
    if (_i % 2 == 1) {
        reload(p);
    }
    finish(p, id(2), id(1));
    ck_assert_uint_eq(store_time_ms(p->store), p->time_ms);
    probe_advance(p, 0);
    EXPECT(p, timed[_i / 2].read, timed[_i / 2].reply);
}
END_TEST

START_TEST(a_frozen_move_takes_the_effects_along)
{
    struct moving m = {.source = p, .target = &shards[2], .batch_bytes = 4096};

    ck_assert(prepare(p, 1, SLOT_A, "set a 1"));
    moving_begin(&m, SLOT_A);
    moving_freeze(&m);
    moving_flush(&m);
    ck_assert_int_eq(say(p, "lockstep.slots give %" PRIu64, m.epoch)[0], '-');
    finish(p, id(2), id(1));
    moving_complete(&m);
    EXPECT(&shards[2], "get a", "$1");
}
END_TEST

START_TEST(no_slot_comes_or_goes_before_a_prepared_flush)
{
    struct moving in = {.source = &shards[0], .target = p, .batch_bytes = 4096};
    struct moving out = {.source = p, .target = &shards[0], .batch_bytes = 4096};

    ck_assert(prepare(p, 1, ALL, "flushall"));
    reload(p);
    moving_begin(&in, "0");
    moving_freeze(&in);
    moving_flush(&in);
    ck_assert_ptr_nonnull(strstr(moving_ready(&in), "locked"));
    moving_abort(&in);
    moving_begin(&out, SLOT_A);
    ck_assert_ptr_nonnull(strstr(say(p, "lockstep.slots freeze %" PRIu64 " 1800000000000", out.epoch), "locked"));
    moving_abort(&out);
}
END_TEST

START_TEST(a_prefix_with_a_prepared_key_is_not_empty)
{
    ck_assert(prepare(p, 1, SLOT_A, "set eu:{a} 1"));
    ck_assert_ptr_nonnull(strstr(say(p, "lockstep.prefix follow 5 0 eu: us: us"), "there are keys"));
    finish(p, id(2), id(0));
    ck_assert_int_ne(say(p, "lockstep.prefix follow 5 0 eu: us: us")[0], '-');
}
END_TEST

START_TEST(large_effects_pass_through_parts_and_snapshots)
{
    static char value[100000];
    struct bytes effects = entry_of(p->time_ms, (struct iovec[]){arg_of("set"), arg_of("a"), {value, sizeof value}}, 3);
    struct store_batch_op step;

    step_of(&step, 1, ALL, &effects);
    struct bytes whole = entry_of(p->time_ms, step.request.argv, step.request.argc);
    for (struct store_part part = {0}; part.end < whole.len; free(part.data)) {
        ck_assert_ptr_null(store_prepared(p->store));
        part = store_part_new((struct iovec){whole.data, whole.len}, part.end, 30000);
        store_apply(p->store, part.data, part.len, NULL);
        reload(p);
    }
    store_prepared_resolve(p->store, 0, true);
    EXPECT(p, "strlen a", ":100000");
    bytes_fini(&whole);
    bytes_fini(&effects);
}
END_TEST

START_TEST(a_malformed_step_changes_nothing)
{
    const uint64_t digest = store_digest(p->store);
    struct bytes effects = effects_of("set a 1");
    struct store_batch_op step;

    for (unsigned i = 1; i < 5; i++) {
        step_of(&step, 1, SLOT_A, &effects);
        step.argv[i].iov_len--;
        expect_reply(run(p, &step), "-ERR syntax error");
    }
    EXPECT(p, "lockstep.batch commit x", "-ERR syntax error");
    EXPECT(p, "lockstep.batch finish x", "-ERR syntax error");
    ck_assert_uint_eq(store_digest(p->store), digest);
    bytes_fini(&effects);
}
END_TEST

START_TEST(batches_of_several_sources_have_disjoint_slots_and_horizons_of_their_own)
{
    ck_assert(prepare(p, OF_FIRST + 1, SLOT_A, "incr a"));
    ck_assert(!prepare(p, OF_THIRD + 1, SLOT_A "," SLOT_B, "incr b"));
    ck_assert(!prepare(p, OF_FIRST + 2, SLOT_B, "incr b"));
    ck_assert(prepare(p, OF_THIRD + 1, SLOT_B, "incr b"));
    reload(p);
    ck_assert(store_locked_slots(p->store) == 2 && store_prepared_growth(p->store) == 200);
    finish(p, id(OF_THIRD + 9), id(OF_THIRD + 1));
    finish(p, id(9), id(1));
    EXPECT(p, "incr b", ":2");
    EXPECT(p, "incr a", "not here");
    reload(p);
    ck_assert(!prepare(p, OF_THIRD + 1, SLOT_B, "incr b"));
    finish(p, id(OF_FIRST + 2), id(0));
    EXPECT(p, "incr a", ":1");
}
END_TEST

START_TEST(a_shard_with_the_number_of_a_removed_one_has_a_higher_era)
{
    const uint64_t era = store_one_shot_era(p->store);

    move(1, 0, SLOT_A "," SLOT_B);
    probe_fini(p);
    probe_init(p);
    OK(p, "lockstep.slots join 1");
    move(0, 1, SLOT_A);
    ck_assert_uint_gt(store_one_shot_era(p->store), era);
}
END_TEST

/* --- Recovery ----------------------------------------------------------------------------------------------------- */

static void recover(unsigned lost)
{
    struct store_recovery_plan *verdict =
        store_recovery_plan_new(&(struct store_recovery_round){7, lost, 7, 1u << lost});
    struct iovec argv[STORE_RECOVERY_PLAN_ARGS];

    store_recovery_begin(shards[lost].store, lost);
    reload(&shards[lost]);
    for (unsigned i = 0; i < N_SHARDS; i++) {
        (void)say(&shards[i], "lockstep.slots fence 7 %u", lost);
        ck_assert(store_recovery_plan_add_report(verdict, i, (struct iovec){shards[i].text + 1, shards[i].len - 1}));
    }
    (void)store_recovery_plan_decide(verdict);
    for (unsigned i = 0; i < N_SHARDS; i++) {
        expect_reply(execute(&shards[i], argv, store_recovery_plan_command(verdict, i, argv)), "+OK");
    }
    free(verdict);
}

enum { NOBODY_KNOWS, COPY_KNOWS, PARTICIPANT_KNOWS, PARTICIPANT_DISCARDED, WITNESSES };

START_TEST(a_recovered_coordinator_commits_what_any_shard_knows_as_committed)
{
    ck_assert(prepare(p, 1, SLOT_A, "set a 1") && prepare(&shards[2], 1, "0", "publish c m"));
    if (_i == COPY_KNOWS) {
        commit(1, 6);
    } else if (_i != NOBODY_KNOWS) {
        finish(&shards[2], id(2), id(_i == PARTICIPANT_KNOWS));
    }
    recover(0);
    const struct store_batch_id first = {.era = store_batch_era(shards[0].store), .term = 1, .number = 1};
    finish(p, first, store_committed(shards[0].store, 0, 1).id);
    ck_assert(store_may_prepare(p->store, first));
    EXPECT(p, "get a", _i == COPY_KNOWS || _i == PARTICIPANT_KNOWS ? "$1" : "_");
}
END_TEST

START_TEST(a_recovered_participant_keeps_its_batch_unless_a_locked_slot_has_left)
{
    ck_assert(prepare(p, 1, SLOT_A, "set a 1"));
    struct bytes copy = snapshot_all(p->store);
    finish(p, id(2), id(1));
    move(1, 2, _i == 0 ? SLOT_A : SLOT_B);
    store_replace(p->store, load_ok(&copy, PROBE_SEED));
    recover(1);
    ck_assert((store_prepared(p->store) == NULL) == (_i == 0));
    bytes_fini(&copy);
}
END_TEST

/* The first shard is the other participant. Both kinds of recovery hear of the commit from it. */
START_TEST(a_recovery_commits_the_one_shot_batches_that_another_participant_has_applied)
{
    const bool is_committed = _i % 2 == 0;
    const unsigned lost = 1 + (unsigned)_i / 2;

    ck_assert(prepare(p, OF_THIRD + 1, SLOT_A, "set a 1") && prepare(&shards[0], OF_THIRD + 1, "0", "publish c m"));
    finish(&shards[0], id(OF_THIRD + 2), id(is_committed ? OF_THIRD + 1 : 0));
    recover(lost);
    const struct store_batch_id next = {store_batch_era(shards[2].store), 3, OF_THIRD + 1};
    finish(p, next, store_committed(shards[2].store, store_batch_source(next), 1).id);
    EXPECT(p, "get a", is_committed ? "$1" : "_");
}
END_TEST

/* --- Formats ------------------------------------------------------------------------------------------------------ */

/* Takes the bytes. */
static void check_golden(const char *name, struct bytes bytes)
{
    static uint8_t golden[16384];

    ck_assert_uint_eq(golden_read(name, golden, sizeof golden), bytes.len);
    ck_assert_mem_eq(golden, bytes.data, bytes.len);
    bytes_fini(&bytes);
}

START_TEST(the_bytes_of_the_steps_and_of_the_state_are_pinned)
{
    struct store_batch_op steps[3];
    struct store_batch batch;
    void *data;
    size_t len;

    entry_level = LEVEL_PREPARED;
    struct bytes effects = effects_of("set a 1");
    store_batch_op_commit(&steps[0], id(3), 6);
    store_batch_op_finish(&steps[1], id(4), id(3));
    step_of(&steps[2], 4, SLOT_A "," SLOT_B, &effects);
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(store_batch_add_request(&batch, &steps[i].request), STORE_OK);
    }
    ck_assert_int_eq(store_batch_seal(&batch, p->time_ms, entry_level, &data, &len), STORE_OK);
    store_apply(shards[2].store, data, len, NULL);
    check_golden("entry-prepared.hex", (struct bytes){.data = data, .len = len});
    check_golden("snapshot-prepared-v7.hex", snapshot_all(shards[2].store));
    store_batch_fini(&batch);
    bytes_fini(&effects);
}
END_TEST

START_TEST(the_bytes_of_one_shot_batches_and_marks_are_pinned)
{
    struct store_batch_op step;

    ck_assert(prepare(&shards[2], OF_FIRST + 4, SLOT_A, "set a 1"));
    store_batch_op_commit(&step, id(OF_THIRD + 3), 3);
    expect_reply(run(&shards[2], &step), "+OK");
    check_golden("snapshot-one-shot-v8.hex", snapshot_all(shards[2].store));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("prepared");
    TCase *tests = tcase_create("prepared");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, only_a_higher_horizon_ends_a_batch_and_observers_hear_of_it_once);
    tcase_add_test(tests, a_lock_stops_writes_and_evictions_of_its_slots_only);
    tcase_add_loop_test(tests, effects_are_applied_at_the_time_of_the_trial, 0, 2 * (sizeof timed / sizeof timed[0]));
    tcase_add_test(tests, a_frozen_move_takes_the_effects_along);
    tcase_add_test(tests, no_slot_comes_or_goes_before_a_prepared_flush);
    tcase_add_test(tests, a_prefix_with_a_prepared_key_is_not_empty);
    tcase_add_test(tests, large_effects_pass_through_parts_and_snapshots);
    tcase_add_test(tests, a_malformed_step_changes_nothing);
    tcase_add_loop_test(tests, a_recovered_coordinator_commits_what_any_shard_knows_as_committed, 0, WITNESSES);
    tcase_add_loop_test(tests, a_recovered_participant_keeps_its_batch_unless_a_locked_slot_has_left, 0, 2);
    tcase_add_test(tests, batches_of_several_sources_have_disjoint_slots_and_horizons_of_their_own);
    tcase_add_test(tests, a_shard_with_the_number_of_a_removed_one_has_a_higher_era);
    tcase_add_loop_test(tests, a_recovery_commits_the_one_shot_batches_that_another_participant_has_applied, 0, 4);
    tcase_add_test(tests, the_bytes_of_one_shot_batches_and_marks_are_pinned);
    tcase_add_test(tests, the_bytes_of_the_steps_and_of_the_state_are_pinned);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
