/* The store's part in giving a prefix with keys away: passes, batches, markers and hidden keys. */
#include "base/refusable.h"
#include "store/arg.h"
#include "store/conversion.h"
#include "store/merge.h"
#include "store/succession.h"
#include "tests/unit/store_probe.h"

#define ENTRY_BYTES ((size_t)64 * 1024)
#define RECORDS STORE_STAGE_RECORDS
#define REFUSED "ERR delete or rename the keys that can't be merged: "

static struct probe giver, target;
static struct store_pass *pass;
static uint64_t state;

static unsigned draw(unsigned n)
{
    state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(state >> 33) % n;
}

__attribute__((format(printf, 2, 3))) static const char *run(struct probe *probe, const char *format, ...)
{
    char line[512];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    return probe_script(probe, line);
}

static void setup(void)
{
    probe_init(&giver);
    probe_init(&target);
    ck_assert_int_eq(run(&target, "lockstep.prefix first p eu; lockstep.merge become 1; lockstep.convert mark p: 5")[0],
                     ':');
}

/* The receiver is an ordinary group. */
static void setup_group(void)
{
    probe_init(&giver);
    probe_init(&target);
    ck_assert_int_eq(run(&target, "lockstep.prefix first p eu; lockstep.convert mark p: 5 us")[0], ':');
}

static void teardown(void)
{
    store_pass_free(pass);
    pass = NULL;
    probe_fini(&giver);
    probe_fini(&target);
}

static void begin(enum store_pass_kind kind, const char *rules)
{
    store_pass_free(pass);
    pass = store_pass_new(&(struct store_pass_config){.kind = kind,
                                                      .store = kind == STORE_PASS_SWEEP ? target.store : giver.store,
                                                      .giver = giver.store,
                                                      .prefix = arg_of("p:"),
                                                      .rules = store_merge_rules_of(arg_of(rules)),
                                                      .entry_bytes_max = ENTRY_BYTES});
}

/* `word` is "drop", RECORDS, or the rules. */
static const char *apply(const char *word, struct iovec batch)
{
    const struct iovec argv[] = {arg_of(word[0] != 'd' ? STORE_STAGE_COMMAND : STORE_CONVERT_COMMAND), arg_of(word),
                                 arg_of("p:"), arg_of("5"), batch};

    return batch.iov_len > 0 ? probe_execute(&target, argv, 5) : ":0";
}

static void drain(const char *word)
{
    do {
        const char *reply = apply(word, store_pass_next(pass));
        ck_assert_msg(reply[0] == ':', "%s", reply);
        ck_assert_pstr_eq(store_pass_status(pass).error, NULL);
    } while (!store_pass_status(pass).is_drained);
}

static void open_prefix(const char *rules)
{
    ck_assert_str_eq(rules[0] == '+' ? run(&target, "lockstep.prefix merge p: 1 1 %s", rules)
                                     : run(&target, "lockstep.prefix receive p: 1 1"),
                     "+OK");
}

static void expect_alike(const char *command, unsigned n)
{
    ck_assert_str_eq(run(&target, "%s%u", command, n), run(&giver, "%s%u", command, n));
}

static void fill(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        (void)run(&giver, "hset p:h0 %u 1; sadd p:s0 %u; zadd p:z0 0.%u %u; setrange p:%u 400 x", i, i, i, i, i);
    }
}

static void write_at_random(void)
{
    /* A number goes between the two parts. */
    static const char *const writes[][2] = {{"hincrby p:h0 ", " 3"},
                                            {"hincrbyfloat p:h0 ", " 0.1"},
                                            {"hdel p:h0 ", ""},
                                            {"hsetnx p:h0 ", " x"},
                                            {"hgetdel p:h0 fields 1 ", ""},
                                            {"sadd p:s0 ", ""},
                                            {"smove p:s0 p:s1 ", ""},
                                            {"spop p:s0; del p:", ""},
                                            {"zincrby p:z0 0.3 ", ""},
                                            {"zadd p:z0 nx 7 ", ""},
                                            {"zpopmin p:z0; incr p:", ""},
                                            {"zremrangebyrank p:z0 1 1; append p:", " y"},
                                            {"expire p:z0 1000", ""},
                                            {"persist p:z0; pexpire p:", " 20"},
                                            {"rename p:", " other"},
                                            {"copy p:z0 p:z1 replace; set p:", " 1"},
                                            {"zadd p:z1 1 ", ""}};
    const char *const *write = writes[draw(sizeof writes / sizeof *writes)];

    (void)run(&giver, "%s%u%s", write[0], draw(400), write[1]);
    target.time_ms = ++giver.time_ms;
}

START_TEST(a_copy_under_writes_is_exact)
{
    const char *rules = store_merge_origin(target.store) == 0 ? RECORDS : _i % 2 == 0 ? "+" : "+d";

    state = (uint64_t)_i;
    fill(300);
    begin(STORE_PASS_COPY, rules);
    for (unsigned i = 0; i < 1500; i++) {
        write_at_random();
        const char *reply = draw(30) == 0 ? apply(rules, store_pass_next(pass)) : ":0";
        ck_assert_msg(reply[0] == ':', "%s", reply);
    }
    (void)run(&giver, "del other");
    drain(rules);
    open_prefix(rules);
    for (unsigned i = 0; i < 400; i++) {
        static const char *const reads[] = {
            "strlen p:",       "getex p:",        "pexpiretime p:", "pexpiretime p:z", "hget p:h0 ",
            "sismember p:s0 ", "sismember p:s1 ", "zscore p:z0 ",   "zscore p:z1 "};
        for (size_t k = 0; k < sizeof reads / sizeof *reads; k++) {
            expect_alike(reads[k], i);
        }
    }
}
END_TEST

START_TEST(a_large_collection_is_sent_once)
{
    static const char expected[] = "\0\1\4\0\7hincrby\4p:h0\0017\0012";

    fill(200);
    begin(STORE_PASS_COPY, "+");
    drain("+");
    (void)run(&giver, "hincrby p:h0 7 2");
    const struct iovec batch = store_pass_next(pass);
    ck_assert_uint_eq(batch.iov_len, sizeof expected - 1);
    ck_assert_mem_eq(batch.iov_base, expected, sizeof expected - 1);
}
END_TEST

START_TEST(a_change_of_an_expired_copy_is_refused)
{
    fill(200);
    (void)run(&giver, "pexpire p:h0 10");
    begin(STORE_PASS_COPY, "+");
    drain("+");
    (void)run(&giver, "persist p:h0");
    target.time_ms += 20;
    ck_assert_ptr_nonnull(strstr(apply("+", store_pass_next(pass)), "has expired"));
}
END_TEST

START_TEST(units_exist_once_however_often_they_are_copied)
{
    (void)run(&giver, "mset p:tea 5 p:none 0");
    begin(STORE_PASS_COPY, "+b");
    drain("+b");
    (void)run(&giver, "decr p:tea");
    drain("+b");
    open_prefix("+b");
    ck_assert_str_eq(run(&target, "decrby p:tea 5"), "-" STORE_SUM_SHORT);
    ck_assert_str_eq(run(&target, "decrby p:tea 4; mget p:tea p:none"), "*2 $0 $0");
}
END_TEST

static const struct {
    const char *rules, *commands, *error;
} obstacles[] = {
    {"+", "rpush q 1; set p:k v", NULL},
    {"+", "SELECT 2; rpush p:\r\n 1", REFUSED "\"p:\\x0d\\x0a\" (list, db 2)"},
    {"+", "xadd p:k * a b", REFUSED "\"p:k\" (stream)"},
    {"+", "pfadd p:k a", REFUSED "\"p:k\" (HyperLogLog)"},
    {"+", "hset p:k a b; hexpire p:k 9 fields 1 a", REFUSED "\"p:k\" (field TTLs)"},
    {"+", "setrange p:k 70000 x", REFUSED "\"p:k\" (too large)"},
    {"+b", "set p:k -1", REFUSED "\"p:k\" (not 0 to 10^17)"},
    {"+b", "sadd p:k 1; SELECT 1; sadd p:k 1; SELECT 2; sadd p:k 1; SELECT 3; sadd p:k 1",
     REFUSED "\"p:k\" (set), \"p:k\" (set, db 1), \"p:k\" (set, db 2) and 1 more"},
};

START_TEST(keys_that_prevent_it_are_named)
{
    begin(STORE_PASS_COPY, obstacles[_i].rules);
    drain(obstacles[_i].rules);
    (void)probe_script(&giver, obstacles[_i].commands);
    (void)store_pass_next(pass);
    ck_assert_pstr_eq(store_pass_status(pass).error, obstacles[_i].error);
    begin(STORE_PASS_CHECK, obstacles[_i].rules);
    ck_assert_uint_eq(store_pass_next(pass).iov_len, 0);
    ck_assert_pstr_eq(store_pass_status(pass).error, obstacles[_i].error);
}
END_TEST

START_TEST(a_flush_ends_the_copy)
{
    begin(STORE_PASS_COPY, "+");
    (void)run(&giver, "set p:k v; flushall");
    ck_assert_ptr_nonnull(store_pass_status(pass).error);
}
END_TEST

static bool lacks_memory;

bool heap_has_capacity(size_t queued, size_t bytes)
{
    (void)bytes;
    return !lacks_memory || queued == 0;
}

START_TEST(a_backlog_for_which_memory_lacks_ends_the_copy)
{
    static char name[4096];
    const struct iovec set[] = {arg_of("set"), {name, sizeof name}, arg_of("v")};

    begin(STORE_PASS_COPY, _i == 0 ? "+" : RECORDS);
    drain(_i == 0 ? "+" : RECORDS);
    for (unsigned i = 0; i < 2048; i++) {
        ck_assert_ptr_null(i <= 1024 ? store_pass_status(pass).error : NULL);
        lacks_memory = i >= 1024;
        (void)snprintf(name, sizeof name, "p:%u", i);
        (void)probe_execute(&giver, set, 3);
    }
    lacks_memory = false;
    ck_assert_ptr_nonnull(store_pass_status(pass).error);
}
END_TEST

static void count_cb(void *ctx, const struct store_change *change)
{
    *(unsigned *)ctx += change->name.iov_len > 0;
}

START_TEST(staged_keys_are_hidden_until_they_are_dropped)
{
    unsigned events = 0;
    struct store_observer observer = {.changed = count_cb, .ctx = &events};

    store_observe(target.store, &observer);
    fill(3);
    begin(STORE_PASS_COPY, "+");
    drain("+");
    ck_assert_uint_eq(store_keys(target.store), 6);
    ck_assert_str_eq(run(&target, "keys *"), "*0");
    begin(STORE_PASS_SWEEP, "+");
    drain("drop");
    ck_assert_uint_eq(store_keys(target.store), 0);
    ck_assert_uint_eq(events, 0);
    store_unobserve(target.store, &observer);
}
END_TEST

static const char *const fences[] = {"lockstep.convert mark p: 6; lockstep.convert mark p: 5",
                                     "lockstep.convert end p: 5", "lockstep.prefix merge p: 1 1 +"};

START_TEST(a_late_batch_changes_nothing)
{
    fill(1);
    begin(STORE_PASS_COPY, "+");
    drain("+");
    begin(STORE_PASS_SWEEP, "+");
    const struct iovec batch = store_pass_next(pass);
    (void)probe_script(&target, fences[_i]);
    ck_assert_mem_eq(apply("drop", batch), "-TRYAGAIN", 9);
    ck_assert_mem_eq(apply("+", batch), "-TRYAGAIN", 9);
    ck_assert_uint_eq(store_keys(target.store), 4);
}
END_TEST

START_TEST(a_damaged_batch_writes_only_hidden_keys)
{
    uint8_t bytes[256];

    (void)run(&giver, "zadd p:z 1 a inf b; hset p:h a b; set p:k v ex 9");
    begin(STORE_PASS_COPY, "+");
    const struct iovec batch = store_pass_next(pass);
    ck_assert_uint_le(batch.iov_len, sizeof bytes);
    for (unsigned i = 0; i < 5000; i++) {
        memcpy(bytes, batch.iov_base, batch.iov_len);
        bytes[draw((unsigned)batch.iov_len)] = (uint8_t)draw(256);
        (void)apply("+", (struct iovec){bytes, batch.iov_len - draw(4)});
    }
    ck_assert_str_eq(run(&target, "keys *"), "*0");
}
END_TEST

static void set_long_field(const char *key, unsigned field, size_t len)
{
    static char value[ENTRY_BYTES];
    char name[16];

    (void)snprintf(name, sizeof name, "%u", field);
    const struct iovec argv[] = {arg_of("hset"), arg_of(key), arg_of(name), {value, len}};
    ck_assert_str_eq(probe_execute(&giver, argv, 4), ":1");
}

START_TEST(a_collection_is_sent_in_parts_while_it_changes)
{
    for (unsigned i = 0; i < 200; i++) {
        set_long_field("p:h", i, 3000);
    }
    begin(STORE_PASS_COPY, "+");
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_int_eq(apply("+", store_pass_next(pass))[0], ':');
        (void)run(&giver, "hincrby p:h 200 10; hdel p:h %u", 20 * i);
    }
    ck_assert(!store_pass_status(pass).has_caught_up);
    drain("+");
    open_prefix("+");
    ck_assert_str_eq(run(&target, "hget p:h 200"), "$100");
    for (unsigned i = 0; i < 200; i++) {
        expect_alike("hstrlen p:h ", i);
    }
}
END_TEST

START_TEST(only_an_element_can_be_too_large)
{
    set_long_field("p:h", 0, ENTRY_BYTES);
    begin(STORE_PASS_CHECK, "+");
    while (store_pass_status(pass).error == NULL && !store_pass_status(pass).is_drained) {
        ck_assert_uint_eq(store_pass_next(pass).iov_len, 0);
    }
    ck_assert_pstr_eq(store_pass_status(pass).error, REFUSED "\"p:h\" (too large)");
}
END_TEST

START_TEST(keys_that_expire_do_not_delay_a_sealed_copy)
{
    const char *rules = store_merge_origin(target.store) == 0 ? RECORDS : "+";

    (void)run(&giver, "set p:k v px 10");
    begin(STORE_PASS_COPY, rules);
    drain(rules);
    store_pass_seal(pass);
    probe_advance(&giver, 20);
    ck_assert_uint_eq(store_keys(giver.store), 0);
    ck_assert(store_pass_status(pass).is_drained);
}
END_TEST

static void copy_all_types(void)
{
    ck_assert_int_ne(
        run(&giver,
            "rpush p:l a b; xadd p:x 1-1 a b; setrange p:s 200000 x; set other 1; set p:t 1 px 10; "
            "ledger.open p:b bank unit EUR nofloor; ledger.open p:b 1 unit EUR; ledger.transfer p:b t bank 1 5")[0],
        '-');
    set_long_field("p:h", 0, ENTRY_BYTES / 2);
    (void)run(&giver, "hset p:h 1 x; hpexpire p:h 10 fields 1 1");
    begin(STORE_PASS_COPY, RECORDS);
    drain(RECORDS);
    probe_advance(&target, 20);
    ck_assert_uint_eq(store_keys(target.store), 6);
    ck_assert_str_eq(run(&target, "keys *"), "*0");
}

START_TEST(time_changes_a_copy_only_once_it_is_open)
{
    copy_all_types();
    (void)run(&giver, "hpersist p:h fields 1 1; setrange p:s 1 y");
    drain(RECORDS);
    open_prefix(RECORDS);
    probe_advance(&target, 1);
    ck_assert_uint_eq(store_keys(target.store), 5);
    expect_alike("hget p:h ", 1);
    expect_alike("lrange p:l 0 ", 1);
    expect_alike("xrange p:x - ", 1);
    expect_alike("bitcount p:s 0 ", 200000);
    expect_alike("ledger.balance p:b ", 1);
}
END_TEST

START_TEST(a_sweep_drops_ledgers_and_dead_keys_but_a_flush_nothing)
{
    copy_all_types();
    ck_assert_str_eq(run(&target, "flushall"), "-" STORE_PREFIX_BUSY);
    begin(STORE_PASS_SWEEP, RECORDS);
    drain("drop");
    ck_assert_uint_eq(store_keys(target.store), 0);
}
END_TEST

START_TEST(a_recovery_keeps_only_a_complete_copy)
{
    copy_all_types();
    (void)run(&target, "lockstep.convert complete p: 5; lockstep.convert mark p: 5 us");
    ck_assert_uint_eq(store_succession_drop(target.store), 0);
    (void)run(&giver, "rpush p:l c");
    drain(RECORDS);
    ck_assert_uint_eq(store_succession_drop(target.store), 6);
}
END_TEST

START_TEST(an_element_that_fits_no_entry_is_refused)
{
    set_long_field("p:h", 0, ENTRY_BYTES);
    begin(STORE_PASS_COPY, RECORDS);
    (void)store_pass_next(pass);
    ck_assert_ptr_nonnull(strstr(apply(RECORDS, store_pass_next(pass)), "raise max-entry-size"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("conversion");
    TCase *tests = tcase_create("conversion");

    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_loop_test(tests, a_copy_under_writes_is_exact, 0, 4);
    tcase_add_test(tests, a_large_collection_is_sent_once);
    tcase_add_test(tests, a_change_of_an_expired_copy_is_refused);
    tcase_add_test(tests, units_exist_once_however_often_they_are_copied);
    tcase_add_loop_test(tests, keys_that_prevent_it_are_named, 0, sizeof obstacles / sizeof *obstacles);
    tcase_add_test(tests, a_flush_ends_the_copy);
    tcase_add_loop_test(tests, a_backlog_for_which_memory_lacks_ends_the_copy, 0, 1);
    tcase_add_test(tests, staged_keys_are_hidden_until_they_are_dropped);
    tcase_add_loop_test(tests, a_late_batch_changes_nothing, 0, sizeof fences / sizeof *fences);
    tcase_add_test(tests, a_damaged_batch_writes_only_hidden_keys);
    tcase_add_test(tests, a_collection_is_sent_in_parts_while_it_changes);
    tcase_add_test(tests, only_an_element_can_be_too_large);
    tcase_add_test(tests, keys_that_expire_do_not_delay_a_sealed_copy);
    suite_add_tcase(suite, tests);
    tests = tcase_create("to a group");
    tcase_add_checked_fixture(tests, setup_group, teardown);
    tcase_add_loop_test(tests, a_copy_under_writes_is_exact, 0, 2);
    tcase_add_test(tests, keys_that_expire_do_not_delay_a_sealed_copy);
    tcase_add_test(tests, time_changes_a_copy_only_once_it_is_open);
    tcase_add_test(tests, a_sweep_drops_ledgers_and_dead_keys_but_a_flush_nothing);
    tcase_add_loop_test(tests, a_backlog_for_which_memory_lacks_ends_the_copy, 1, 2);
    tcase_add_test(tests, a_recovery_keeps_only_a_complete_copy);
    tcase_add_test(tests, an_element_that_fits_no_entry_is_refused);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
