/* The pure parts of the balancer: plans, reports and goals. */
#include <check.h>
#include <string.h>

#include "cmd/lockstepd/control/balancer/elastic.h"
#include "cmd/lockstepd/control/balancer/goal.h"
#include "cmd/lockstepd/control/balancer/plan.h"
#include "cmd/lockstepd/control/balancer/report.h"
#include "store/arg.h"
#include "tests/unit/suite.h"

#define MIB ((uint64_t)1 << 20)

static struct balance_input input;
static struct plan plan;
static uint64_t random_state;

static uint64_t random_below(uint64_t n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (random_state >> 33) % n;
}

/* `n` shards, of which the first `owning` have equal ranges. */
static void make(unsigned n, unsigned owning, uint64_t slot_bytes)
{
    memset(&input, 0, sizeof input);
    for (unsigned shard = 0; shard < n; shard++) {
        input.shards[shard].is_present = true;
    }
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        input.owner[slot] = (uint8_t)(slot * owning / KEY_SLOTS);
        input.bytes[slot] = slot_bytes;
    }
}

/* What the plan gives a shard: slots if `of_slot` is NULL. */
static uint64_t planned(unsigned shard, const uint64_t *of_slot)
{
    uint64_t sum = 0;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        sum += plan.owner[slot] != shard ? 0 : of_slot != NULL ? of_slot[slot] : 1;
    }
    return sum;
}

static unsigned ranges(void)
{
    unsigned n = 1;

    for (unsigned slot = 1; slot < KEY_SLOTS; slot++) {
        n += plan.owner[slot] != plan.owner[slot - 1];
    }
    return n;
}

static void assert_near(uint64_t value, uint64_t expected, unsigned percent)
{
    ck_assert_uint_ge(value * 100, expected * (100 - percent));
    ck_assert_uint_le(value * 100, expected * (100 + percent));
}

/* Returns the number of moves. */
static unsigned carry_out(void)
{
    struct plan_move move;
    unsigned n = 0;

    for (; plan_next_move(&input, &plan, 0, &move); n++) {
        ck_assert_uint_gt(slot_set_count(&move.slots), 0);
        for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
            if (slot_set_has(&move.slots, slot)) {
                ck_assert(input.owner[slot] == move.source);
                input.owner[slot] = (uint8_t)move.target;
            }
        }
    }
    ck_assert_mem_eq(input.owner, plan.owner, KEY_SLOTS);
    return n;
}

START_TEST(an_empty_cluster_gets_one_range_and_one_move_for_each_shard)
{
    const unsigned n = (unsigned[]){2, 3, 7, 64}[_i];

    make(n, 1, 0);
    input.bytes[77] = MIB;
    ck_assert(plan_balance(&input, PLAN_BY_LOAD, &plan));
    ck_assert_int_eq(plan.measure, PLAN_BY_SLOTS);
    for (unsigned shard = 0; shard < n; shard++) {
        assert_near(planned(shard, NULL), KEY_SLOTS / n, KEY_SLOTS % n != 0);
    }
    ck_assert_uint_eq(ranges(), n);
    ck_assert_uint_eq(plan.owner[KEY_SLOTS - 1], n - 1);
    ck_assert_uint_eq(carry_out(), n - 1);
}
END_TEST

START_TEST(bytes_are_made_even_in_moves_of_a_sixteenth)
{
    make(2, 1, 0);
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        input.bytes[slot] = slot < KEY_SLOTS / 4 ? 300000 : 100000;
    }
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    assert_near(planned(0, input.bytes), planned(1, input.bytes), 2);
    ck_assert_uint_eq(ranges(), 2);
    ck_assert_uint_eq(plan_rest(&input, &plan).bytes, planned(1, input.bytes));
    ck_assert_uint_eq(carry_out(), 8);
}
END_TEST

START_TEST(a_new_shard_gets_its_share_and_nothing_else_moves)
{
    make(5, 4, 10000);
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    assert_near(planned(4, NULL), KEY_SLOTS / 5, 1);
    ck_assert_uint_eq(plan_rest(&input, &plan).slots, planned(4, NULL));
    ck_assert_uint_le(ranges(), 8);
}
END_TEST

START_TEST(a_boundary_is_shifted_rather_than_a_range_cut)
{
    make(2, 2, 10000);
    for (unsigned slot = 0; slot < KEY_SLOTS / 2; slot++) {
        input.bytes[(unsigned)_i * KEY_SLOTS / 2 + slot] *= 2;
    }
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    assert_near(planned(0, input.bytes), planned(1, input.bytes), 2);
    ck_assert_uint_eq(ranges(), 2);
    assert_near(plan.imbalance_percent, 33, 5);
}
END_TEST

START_TEST(small_differences_are_left_alone)
{
    make(2, 2, 10000);
    input.bytes[5] += (uint64_t)10000 * 200;
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    ck_assert_uint_eq(plan_rest(&input, &plan).slots, 0);
}
END_TEST

START_TEST(a_hot_slot_stays_and_its_neighbours_go)
{
    make(3, 3, 1000);
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        input.load[slot] = slot == 100 ? 1000000 : 10;
    }
    ck_assert(plan_balance(&input, PLAN_BY_LOAD, &plan));
    ck_assert_uint_eq(plan.owner[100], 0);
    ck_assert_uint_le(planned(0, NULL), 3);
    assert_near(planned(1, input.load), planned(2, input.load), 1);
    carry_out();
    ck_assert(plan_balance(&input, PLAN_BY_LOAD, &plan));
    ck_assert_uint_eq(plan.imbalance_percent, 0);
}
END_TEST

START_TEST(two_hot_slots_are_separated)
{
    make(2, 2, 1000);
    input.load[100] = 50000;
    input.load[101] = 60000;
    ck_assert(plan_balance(&input, PLAN_BY_LOAD, &plan));
    ck_assert_uint_eq(plan.owner[101], 0);
    ck_assert_uint_eq(plan.owner[100], 1);
}
END_TEST

START_TEST(load_is_made_even_only_as_far_as_memory_allows)
{
    make(2, 2, 10000);
    for (unsigned slot = 0; slot < KEY_SLOTS / 2; slot++) {
        input.load[slot] = 100;
    }
    input.shards[1].maxmemory = 100000000;
    input.shards[1].evicts = true;
    ck_assert(plan_balance(&input, PLAN_BY_LOAD, &plan));
    ck_assert_uint_eq(planned(1, input.bytes), 90000000);
}
END_TEST

static void pin_all(void)
{
    memset(&input.pinned, 0xff, sizeof input.pinned);
}

START_TEST(a_draining_shard_is_emptied_into_those_with_room)
{
    make(4, 4, 10000);
    pin_all();
    input.shards[2].is_draining = true;
    input.shards[0].maxmemory = 50000000;
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    ck_assert_uint_eq(planned(2, NULL), 0);
    ck_assert_uint_eq(plan_rest(&input, &plan).slots, KEY_SLOTS / 4);
    ck_assert_uint_le(planned(0, input.bytes), 45000000);

    input.shards[1].maxmemory = input.shards[3].maxmemory = 50000000;
    ck_assert(!plan_balance(&input, PLAN_BY_MEMORY, &plan));
    input.shards[3].evicts = true;
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
}
END_TEST

START_TEST(pinned_slots_stay)
{
    make(2, 1, 10000);
    for (unsigned slot = KEY_SLOTS / 4; slot < KEY_SLOTS; slot++) {
        slot_set_add(&input.pinned, slot);
    }
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    ck_assert_uint_eq(planned(1, NULL), KEY_SLOTS / 4);
    ck_assert_uint_eq(plan.owner[0], 1);
}
END_TEST

START_TEST(given_slots_need_room_and_pairs_move_in_parallel)
{
    struct slot_set slots;
    struct plan_move move;

    make(4, 2, 1000);
    ck_assert(slot_set_parse(&slots, arg_of("8000-8999")));
    input.shards[3].maxmemory = 1000000;
    ck_assert(!plan_give(&input, &slots, 3, &plan));
    ck_assert(plan_give(&input, &slots, 2, &plan));
    ck_assert_uint_eq(planned(2, NULL), 1000);
    ck_assert(!plan_next_move(&input, &plan, 1u << 2, &move));

    input.shards[3].maxmemory = 0;
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    ck_assert(plan_next_move(&input, &plan, 0, &move));
    const uint64_t busy = 1u << move.source | 1u << move.target;
    ck_assert(plan_next_move(&input, &plan, busy, &move));
    ck_assert_uint_eq(busy | 1u << move.source | 1u << move.target, 15);
}
END_TEST

/* Owners in random runs, and some slots that are far larger than the others. */
START_TEST(random_clusters_become_even_and_then_stay)
{
    random_state = (uint64_t)_i;
    const unsigned n = 3 + (unsigned)random_below(_i % 4 == 0 ? 62 : 8),
                   draining = (unsigned)random_below((uint64_t)2 * n);
    uint64_t total = 0, largest = 0;

    make(n, 1, 0);
    for (unsigned slot = 0, owner = 0; slot < KEY_SLOTS; slot++) {
        owner = random_below(1000) == 0 ? (unsigned)random_below(n) : owner;
        input.owner[slot] = (uint8_t)owner;
        input.bytes[slot] = random_below(random_below(2000) == 0 ? 40000000 : 20000);
        total += input.bytes[slot];
        largest = input.bytes[slot] > largest ? input.bytes[slot] : largest;
    }
    if (draining < n) {
        input.shards[draining].is_draining = true;
    }
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    const uint64_t mean = total / (n - (draining < n));
    for (unsigned shard = 0; shard < n; shard++) {
        ck_assert_uint_le(planned(shard, input.bytes),
                          shard == draining ? 0 : (largest > mean ? largest : mean) * 5 / 4);
    }
    carry_out();
    ck_assert(plan_balance(&input, PLAN_BY_MEMORY, &plan));
    ck_assert_uint_lt(plan.imbalance_percent, PLAN_AUTO_PERCENT);
}
END_TEST

START_TEST(failing_moves_are_retried_for_ten_minutes_unless_memory_is_lacking)
{
    ck_assert_int_eq(plan_retry(5, 700000, PLAN_NO_MEMORY), PLAN_RETRY);
    ck_assert_int_eq(plan_retry(6, 6000, PLAN_NO_MEMORY), PLAN_GIVE_UP);
    ck_assert_int_eq(plan_retry(90, 599999, PLAN_OTHER_CAUSE), PLAN_PAUSE);
    ck_assert_int_eq(plan_retry(90, 600000, PLAN_OTHER_CAUSE), PLAN_GIVE_UP);
    ck_assert_int_eq(plan_retry(900, 6000000, PLAN_CLOCKS_APART), PLAN_PAUSE);
    ck_assert_uint_eq(plan_backoff_ms(1), 200);
    ck_assert_uint_eq(plan_backoff_ms(90), 6400);
}
END_TEST

START_TEST(auto_acts_after_five_minutes_of_imbalance)
{
    uint64_t since_ms = 0;

    ck_assert(!plan_has_lasted(true, 1000, PLAN_AUTO_AFTER_MS, &since_ms));
    ck_assert(!plan_has_lasted(true, 300999, PLAN_AUTO_AFTER_MS, &since_ms));
    ck_assert(plan_has_lasted(true, 301000, PLAN_AUTO_AFTER_MS, &since_ms));
    ck_assert(!plan_has_lasted(false, 302000, PLAN_AUTO_AFTER_MS, &since_ms));
    ck_assert(!plan_has_lasted(true, 303000, PLAN_AUTO_AFTER_MS, &since_ms));

    ck_assert(plan_slot_rests(5000, 3604999));
    ck_assert(!plan_slot_rests(5000, 3605000));
    ck_assert(!plan_slot_rests(1, 2));
}
END_TEST

/* Executes the plan that `elastic` chooses, as if all earlier moves were long ago. Returns its aim, or -1. */
static int elastic_step(void)
{
    static struct plan plans[GOAL_AIMS];
    struct elastic_findings findings = {0};
    uint64_t memory[STORE_SHARDS_MAX] = {0};
    enum goal_aim aim;

    for (unsigned i = 0; i < GOAL_AIMS; i++) {
        input.is_auto_load = i == AIM_LOAD;
        ck_assert(plan_balance(&input, i == AIM_LOAD ? PLAN_BY_LOAD : PLAN_BY_MEMORY, &plans[i]));
    }
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        memory[input.owner[slot]] += input.bytes[slot];
    }
    elastic_examine(&findings, &input, plans, memory);
    if (!elastic_choose(&findings, &aim)) {
        return -1;
    }
    plan = plans[aim];
    memcpy(input.owner, plan.owner, sizeof input.owner);
    return (int)aim;
}

static void heat(unsigned first, unsigned n, uint64_t total)
{
    for (unsigned slot = first; slot < first + n; slot++) {
        input.load[slot] += total / n;
    }
}

START_TEST(elastic_prefers_even_load_to_even_memory_while_the_load_lasts)
{
    make(2, 2, 1024);
    heat(0, 4096, ELASTIC_LITTLE_LOAD / 2);
    ck_assert_int_eq(elastic_step(), -1);
    heat(0, 4096, 8 * ELASTIC_LITTLE_LOAD);
    ck_assert_int_eq(elastic_step(), AIM_LOAD);
    assert_near(planned(0, input.load), planned(1, input.load), 5);
    ck_assert_int_eq(elastic_step(), -1);
    memset(input.load, 0, sizeof input.load);
    ck_assert_int_eq(elastic_step(), AIM_MEMORY);
    ck_assert_int_eq(elastic_step(), -1);
}
END_TEST

START_TEST(elastic_relieves_a_full_shard_first_and_fills_none_for_load)
{
    make(2, 2, 1024);
    input.shards[0].maxmemory = input.shards[1].maxmemory = 16 * MIB;
    memset(input.owner, 1, KEY_SLOTS);
    memset(input.owner, 0, 2048);
    heat(0, 2048, 8 * ELASTIC_LITTLE_LOAD);
    ck_assert_int_eq(elastic_step(), AIM_SPACE);
    while (elastic_step() == AIM_LOAD) {
    }
    ck_assert_uint_le(planned(1, input.bytes), 16 * MIB / 3 * 2);
    ck_assert_int_eq(elastic_step(), -1);
}
END_TEST

START_TEST(elastic_leaves_idle_slots_where_they_are_when_it_evens_out_load)
{
    make(2, 2, 1024);
    for (unsigned i = 0; i < 9; i++) {
        heat(100 + 900 * i, 1, ELASTIC_LITTLE_LOAD);
    }
    ck_assert_int_eq(elastic_step(), AIM_LOAD);
    assert_near(planned(0, input.load), planned(1, input.load), 25);
    assert_near(planned(0, NULL), KEY_SLOTS / 2, 1);
}
END_TEST

START_TEST(elastic_gives_slots_to_a_new_shard_although_one_slot_has_all_data)
{
    const unsigned n = (unsigned[]){2, 3, 8}[_i];

    make(n, n - 1, 0);
    input.bytes[77] = 14 * MIB;
    ck_assert_int_eq(elastic_step(), AIM_SPACE);
    ck_assert_uint_ge(planned(n - 1, NULL), KEY_SLOTS / n);
    ck_assert_int_eq(elastic_step(), -1);
}
END_TEST

/* Even without the hour for which a moved slot stays, and with 2 % of noise in each measurement. */
START_TEST(elastic_moves_end_under_a_steady_load)
{
    static uint64_t steady[KEY_SLOTS];
    unsigned n_plans = 0;

    random_state = (uint64_t)_i;
    const unsigned n = 2 + (unsigned)random_below(7);
    make(n, n - (unsigned)random_below(2), 1024);
    for (unsigned i = 0; i < 6; i++) {
        const unsigned width = 1u << random_below(13), first = (unsigned)random_below(KEY_SLOTS - width);
        heat(first, width, random_below(10 * ELASTIC_LITTLE_LOAD));
    }
    const uint64_t maxmemory = _i % 3 == 0 ? 0 : 16 * MIB / n * (120 + random_below(150)) / 100;
    for (unsigned shard = 0; shard < n; shard++) {
        input.shards[shard].maxmemory = maxmemory;
    }
    memcpy(steady, input.load, sizeof steady);
    for (unsigned round = 0; round < 30; round++) {
        for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
            input.load[slot] = steady[slot] * (98 + random_below(5)) / 100;
        }
        n_plans += elastic_step() >= 0;
    }
    ck_assert_uint_le(n_plans, 6);
}
END_TEST

static bool are_crowded(uint64_t maxmemory, const uint64_t memory[2], const uint64_t busy_percent[2])
{
    struct elastic_usage usage = {0};

    for (unsigned i = 0; i < 2; i++) {
        elastic_add_usage(&usage, &(struct shard_report){.numbers = {[REPORT_MEMORY] = memory[i],
                                                                     [REPORT_MAXMEMORY] = maxmemory,
                                                                     [REPORT_BUSY_PERCENT] = busy_percent[i]}});
    }
    return elastic_is_crowded(&usage);
}

START_TEST(a_shard_is_wanted_only_if_moves_would_not_help)
{
    const uint64_t none[] = {0, 0}, one[] = {100, 20}, both[] = {85, 80};

    ck_assert(are_crowded(100, both, none));
    ck_assert(are_crowded(0, none, both));
    ck_assert(!are_crowded(100, one, one));
    ck_assert(!are_crowded(0, both, none));
}
END_TEST

START_TEST(a_cache_that_evicts_wants_a_shard_only_if_it_is_busy)
{
    struct shard_report report = {.numbers = {[REPORT_MEMORY] = 100, [REPORT_MAXMEMORY] = 100, [REPORT_EVICTS] = 1}};
    struct elastic_usage usage = {0};

    report.numbers[REPORT_BUSY_PERCENT] = _i == 0 ? 10 : 90;
    elastic_add_usage(&usage, &report);
    ck_assert(elastic_is_crowded(&usage) == (_i == 1));
    report.numbers[REPORT_EVICTS] = 2; /* keys without a TTL can fill it */
    usage = (struct elastic_usage){0};
    elastic_add_usage(&usage, &report);
    ck_assert(elastic_is_crowded(&usage));
}
END_TEST

START_TEST(a_report_is_read_as_it_was_written_and_never_beyond_its_end)
{
    const struct shard_report sent = {.numbers = {[REPORT_MEMORY] = UINT64_MAX, [REPORT_ABORTED_EPOCH] = 300},
                                      .aborted_why = "no\nroom"};
    struct shard_report got;
    struct report_row row;
    struct resp_buffer out;
    struct report_writer writer = {.out = &out};
    unsigned n_whole = 0;

    resp_buffer_init(&out);
    report_write_head(&writer, &sent);
    report_write_row(&writer, &(struct report_row){.slot = 3, .bytes = 128, .load = 5});
    report_write_row(&writer, &(struct report_row){.slot = KEY_SLOTS - 1, .bytes = UINT64_MAX});
    struct report_reader reader = {.rest = {out.data, out.len}};
    ck_assert(report_read_head(&reader, &got));
    ck_assert_mem_eq(got.numbers, sent.numbers, sizeof got.numbers);
    ck_assert_str_eq(got.aborted_why, "no?room");
    ck_assert(report_read_row(&reader, &row) && row.slot == 3 && row.bytes == 128 && row.load == 5);
    ck_assert(report_read_row(&reader, &row) && row.slot == KEY_SLOTS - 1 && row.bytes == ((uint64_t)1 << 40) - 1);
    ck_assert(!report_read_row(&reader, &row) && !reader.is_malformed);

    resp_buffer_append(&out, "\0\0\0", 3); /* a row after the last slot */
    for (size_t len = 0; len <= out.len; len++) {
        reader = (struct report_reader){.rest = {out.data, len}};
        n_whole += report_read_head(&reader, &got) && report_check_rows(reader);
    }
    ck_assert_uint_eq(n_whole, 3);
    resp_buffer_fini(&out);
}
END_TEST

START_TEST(goals_keep_their_texts)
{
    static const char *const good[] = {
        "done",       "stopped",          "failed no room at all",     "memory", "load", "auto", "auto load",
        "auto space", "move 63 0-99,512", "remove 9223372036854775810"};
    static const char *const bad[] = {"",          "shuffle",      "memory 1", "auto 1",
                                      "move 64 1", "move 1 16384", "remove 3", "remove"};
    char text[GOAL_TEXT_BYTES];
    struct goal goal;

    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        goal_parse(&goal, arg_of(good[i]));
        ck_assert(goal_format(&goal, text));
        ck_assert_str_eq(text, good[i]);
        ck_assert(goal_is_active(&goal) == (i >= 3));
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        goal_parse(&goal, arg_of(bad[i]));
        ck_assert_int_eq(goal.kind, GOAL_NONE);
        ck_assert_uint_eq(goal.leaving, 0);
    }
    goal.kind = GOAL_MOVE;
    memset(&goal.slots, 0x55, sizeof goal.slots);
    ck_assert(!goal_format(&goal, text));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("balancer");
    TCase *tcase = tcase_create("balancer");

    tcase_add_loop_test(tcase, an_empty_cluster_gets_one_range_and_one_move_for_each_shard, 0, 4);
    tcase_add_test(tcase, bytes_are_made_even_in_moves_of_a_sixteenth);
    tcase_add_test(tcase, a_new_shard_gets_its_share_and_nothing_else_moves);
    tcase_add_loop_test(tcase, a_boundary_is_shifted_rather_than_a_range_cut, 0, 2);
    tcase_add_test(tcase, small_differences_are_left_alone);
    tcase_add_test(tcase, a_hot_slot_stays_and_its_neighbours_go);
    tcase_add_test(tcase, two_hot_slots_are_separated);
    tcase_add_test(tcase, load_is_made_even_only_as_far_as_memory_allows);
    tcase_add_test(tcase, a_draining_shard_is_emptied_into_those_with_room);
    tcase_add_test(tcase, pinned_slots_stay);
    tcase_add_test(tcase, given_slots_need_room_and_pairs_move_in_parallel);
    tcase_add_loop_test(tcase, random_clusters_become_even_and_then_stay, 0, 40);
    tcase_add_test(tcase, failing_moves_are_retried_for_ten_minutes_unless_memory_is_lacking);
    tcase_add_test(tcase, auto_acts_after_five_minutes_of_imbalance);
    tcase_add_test(tcase, elastic_prefers_even_load_to_even_memory_while_the_load_lasts);
    tcase_add_test(tcase, elastic_relieves_a_full_shard_first_and_fills_none_for_load);
    tcase_add_test(tcase, elastic_leaves_idle_slots_where_they_are_when_it_evens_out_load);
    tcase_add_loop_test(tcase, elastic_gives_slots_to_a_new_shard_although_one_slot_has_all_data, 0, 3);
    tcase_add_loop_test(tcase, elastic_moves_end_under_a_steady_load, 0, 40);
    tcase_add_test(tcase, a_shard_is_wanted_only_if_moves_would_not_help);
    tcase_add_loop_test(tcase, a_cache_that_evicts_wants_a_shard_only_if_it_is_busy, 0, 2);
    tcase_add_test(tcase, a_report_is_read_as_it_was_written_and_never_beyond_its_end);
    tcase_add_test(tcase, goals_keep_their_texts);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
