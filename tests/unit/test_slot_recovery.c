/* Two stores agree on their slots after one of them, or both, began again with a copy. */

#include "base/levels.h"
#include "store/recovery.h"
#include "tests/unit/migration_probe.h"

#define SLOT_B 3300u /* of the key b */
#define INSTANTS_MAX 20u
#define BALLOT 7

/* Both shards at each step of some moves. */
struct history {
    struct probe shards[2];
    struct bytes copies[INSTANTS_MAX][2];
    unsigned values[INSTANTS_MAX][2]; /* of b, where the slot is complete; else 0. Later ones are higher */
    unsigned n;
};

static void note(struct history *h, unsigned source, unsigned at_source, unsigned at_target)
{
    for (unsigned i = 0; i < 2; i++) {
        h->copies[h->n][i] = snapshot_all(h->shards[i].store);
        h->values[h->n][i] = i == source ? at_source : at_target;
    }
    h->n++;
}

/* The owner afterwards writes the next value, before the other shard hears of the end. */
static void move(struct history *h, unsigned from, unsigned value, bool aborts)
{
    struct moving m = {.source = &h->shards[from], .target = &h->shards[1 - from], .batch_bytes = 4096};

    moving_begin(&m, "3300");
    moving_freeze(&m);
    moving_flush(&m);
    note(h, from, value, 0);
    expect_reply(moving_ready(&m), "+OK");
    note(h, from, value, value);
    if (aborts) {
        OK(m.source, "lockstep.slots abort %" PRIu64, m.epoch);
        OK(m.source, "set b %u", value + 1);
        note(h, from, value + 1, value);
        moving_abort(&m);
    } else {
        moving_give(&m);
        note(h, from, value, value);
        OK(m.target, "lockstep.slots open %u %" PRIu64 " 0 0 0", from, m.epoch);
        OK(m.target, "set b %u", value + 1);
        note(h, from, value, value + 1);
        moving_open(&m);
    }
    note(h, aborts ? from : 1 - from, value + 1, 0);
    drop_leftovers(aborts ? m.target : m.source);
}

static void begin_shards(struct probe shards[2])
{
    probe_init(&shards[0]);
    probe_init(&shards[1]);
    OK(&shards[0], "lockstep.slots first");
    OK(&shards[1], "lockstep.slots join 1");
    OK(&shards[0], "set b 1");
}

static void load(struct probe *probe, const struct bytes *copy)
{
    store_replace(probe->store, load_ok(copy, PROBE_SEED));
}

/* Through a snapshot, as the new group begins. */
static void lose(struct probe *probe)
{
    store_recovery_begin(probe->store, store_shard(probe->store));
    struct bytes copy = snapshot_all(probe->store);
    load(probe, &copy);
    bytes_fini(&copy);
    ck_assert(store_is_recovering(probe->store));
    ck_assert_int_ne(store_slot_state(probe->store, SLOT_B), STORE_SLOT_OPEN);
}

static struct store_recovery_plan *fence(struct probe shards[2], unsigned own, unsigned lost)
{
    static const char *const names[] = {"", "0", "1", "0,1"};
    struct store_recovery_plan *verdict = store_recovery_plan_new(&(struct store_recovery_round){BALLOT, own, 3, lost});

    for (unsigned i = 0; i < 2; i++) {
        struct probe *probe = &shards[own ^ i];
        (void)say(probe, "lockstep.slots fence %d %s", BALLOT, names[lost]);
        ck_assert(store_recovery_plan_add_report(verdict, own ^ i, (struct iovec){probe->text + 1, probe->len - 1}));
    }
    (void)store_recovery_plan_decide(verdict);
    return verdict;
}

static const char *conclude(struct probe shards[2], struct store_recovery_plan *verdict, unsigned shard)
{
    struct iovec argv[STORE_RECOVERY_PLAN_ARGS];

    return execute(&shards[shard], argv, store_recovery_plan_command(verdict, shard, argv));
}

static void recover(struct history *h, unsigned lost, const unsigned instants[2])
{
    const unsigned a = h->values[instants[0]][0], b = h->values[instants[1]][1];
    struct probe *shards = h->shards;

    for (unsigned i = 0; i < 2; i++) {
        load(&shards[i], &h->copies[instants[i]][i]);
        if ((lost >> i & 1) != 0) {
            lose(&shards[i]);
            drop_leftovers(&shards[i]);
        }
    }
    for (unsigned i = 0; i < 2; lost &= ~(1u << i++)) {
        if ((lost >> i & 1) != 0) {
            struct store_recovery_plan *verdict = fence(shards, i, lost);
            expect_reply(conclude(shards, verdict, 1 - i), "+OK");
            expect_reply(conclude(shards, verdict, i), "+OK");
            free(verdict);
        }
    }
    const unsigned owner = store_slot_state(shards[1].store, SLOT_B) == STORE_SLOT_OPEN;
    ck_assert_int_eq(store_slot_state(shards[owner].store, SLOT_B), STORE_SLOT_OPEN);
    ck_assert_int_eq(store_slot_state(shards[1 - owner].store, SLOT_B), STORE_SLOT_AWAY);
    ck_assert_int_eq(store_slot_state(shards[0].store, 0), STORE_SLOT_OPEN);
    ck_assert_uint_eq(strtoul(say(&shards[owner], "get b") + 1, NULL, 10), a > b ? a : b);
}

/* _i has a bit for each lost shard. The other one is at least as far as the copy. */
START_TEST(a_slot_goes_to_its_newest_complete_copy)
{
    struct history h = {.n = 0};

    begin_shards(h.shards);
    note(&h, 0, 1, 0);
    move(&h, 0, 1, true);
    move(&h, 0, 2, false);
    move(&h, 1, 3, false);
    for (unsigned a = 0; a < h.n; a++) {
        for (unsigned b = _i == 1 ? a : 0; b < (_i == 2 ? a + 1 : h.n); b++) {
            recover(&h, (unsigned)_i, (unsigned[]){a, b});
        }
    }
    for (unsigned i = 0; i < 2; i++) {
        for (unsigned k = 0; k < h.n; k++) {
            bytes_fini(&h.copies[k][i]);
        }
        probe_fini(&h.shards[i]);
    }
}
END_TEST

START_TEST(a_round_ends_when_another_one_has_fenced)
{
    struct probe shards[2];

    begin_shards(shards);
    lose(&shards[0]);
    expect_reply(say(&shards[0], "lockstep.slots expect 1 9 5 0 0"), "-TRYAGAIN the shard is being recovered");
    struct store_recovery_plan *verdict = fence(shards, 0, 1);
    ck_assert(!store_recovery_plan_add_report(verdict, 1, arg_of("no report, but long enough for its head")));
    expect_reply(say(&shards[0], "lockstep.slots resume %d 1 1 1 x", BALLOT), "-ERR syntax error");
    ck_assert_int_eq(say(&shards[1], "lockstep.slots settle %d 9 1 1 8 5", BALLOT)[0], '-');
    for (unsigned i = 0; i < 2; i++) {
        (void)say(&shards[i], "lockstep.slots fence %d 0", BALLOT + 1);
        expect_reply(conclude(shards, verdict, i), "-TRYAGAIN a later attempt to recover has fenced the shard");
        shards[i].level = LEVEL_RECOVERY - 1;
        ck_assert_int_eq(say(&shards[i], "lockstep.slots fence %d 0", BALLOT)[0], '-');
        probe_fini(&shards[i]);
    }
    free(verdict);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_recovery");
    TCase *tests = tcase_create("slot_recovery");
    tcase_add_loop_test(tests, a_slot_goes_to_its_newest_complete_copy, 1, 4);
    tcase_add_test(tests, a_round_ends_when_another_one_has_fenced);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
