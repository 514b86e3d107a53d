/* Requests across shards: round trips, locks and failures. test_cross_model.c compares their results. */
#include "store/keyspace/keyspace.h"
#include "tests/unit/cross_cluster.h"
#include "tests/unit/store_probe.h"

#define EPOCH "1700000000000"
#define SLOT_A 15495u
#define WRITE_ALL "redis.call('mset','a',1,'b',1,'c',1)"

static struct text_request requests[3];
static struct probe shown;

static void teardown(void)
{
    cluster_fini();
    free(shown.text);
    shown = (struct probe){0};
}

static const char *show(const struct reply_record *replies)
{
    shown.base.ops = &probe_ops;
    shown.len = 0;
    for (struct reply_reader reader = {replies->data, replies->len}; reader.left > 0;) {
        reply_play(&reader, &shown.base);
    }
    return shown.text;
}

/* One trial. Gives the replies, or the error of a refusal, or "failed". */
static const char *run(const char *const *texts, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        (void)request_parse(&requests[i], texts[i], 0);
    }
    if (cluster_try(requests, n) > 0) {
        return show(&cluster.replies);
    }
    return cluster.failure.kind == STORE_FAILURE_REFUSED ? cluster.failure.error : "failed";
}
#define RUN(...) run((const char *const[]){__VA_ARGS__}, sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *))

static const char *at_shard(unsigned i, const char *text)
{
    struct shard *shard = &cluster.shards[i];
    reply_record_clear(&shard->reply);
    shard_apply(shard, request_parse(requests, text, 0), &shard->reply.reply);
    return show(&shard->reply);
}

static void freeze_a(void)
{
    at_shard(2, "lockstep.slots begin 1 15495");
    ck_assert_str_eq(at_shard(2, "lockstep.slots freeze " EPOCH " 1700000005000"), "+OK");
}

static void expect_failure(enum store_failure_kind kind, unsigned request)
{
    ck_assert_int_eq(cluster.failure.kind, kind);
    ck_assert_uint_eq(cluster.failure.request, request);
}

START_TEST(a_batch_of_plain_transactions_costs_one_round_trip)
{
    ck_assert_str_eq(RUN("mset a 1 b 2 c 3", "incr a ; incr b ; lpop c ; del c d ;", "mget c b a"),
                     "+OK *4 :2 :3 -WRONGTYPE Operation against a key holding the wrong kind of value :1 *3 _ $3 $2");
    ck_assert_uint_eq(cluster.n_exchanges, 1);
}
END_TEST

static const struct {
    const char *request, *reply;
    unsigned exchanges;
} costs[] = {
    {"set b 1", "+OK", 0},
    {"blpop b c a 0", "*2 $a $x", 2},
    {"lmove a c left left", "$x", 2},
    {"rename a c", "+OK", 2},
    {"check xx a nx c ; set c 1 ;", "*2 +OK +OK", 2},
    {"eval return{redis.call('llen','a'),redis.call('incr','b')} 0", "*2 :1 :1", 2},
};

START_TEST(an_awaited_reply_costs_one_more)
{
    at_shard(2, "rpush a x");
    ck_assert_str_eq(RUN(costs[_i].request), costs[_i].reply);
    ck_assert_uint_eq(cluster.n_exchanges, costs[_i].exchanges);
}
END_TEST

static const struct {
    const char *request;
    unsigned slots;
} locking[] = {{"mset a 1 b 1", 1},    {"get a ; get d ; set b 1 ;", 2}, {"check nx a set b 1", 1},
               {"blpop b a 0", 1},     {"sunionstore b a", 1},           {"idmp p 1 eval return(1) 1 a", 1},
               {"keys * ;", KEY_SLOTS}};

START_TEST(slots_that_were_read_are_locked_too)
{
    RUN(locking[_i].request);
    const struct slot_set *locks = store_speculation_locks(cluster.shards[2].scripts);
    ck_assert(slot_set_has(locks, SLOT_A));
    ck_assert_uint_eq(slot_set_count(locks), locking[_i].slots);
}
END_TEST

START_TEST(a_frozen_slot_fails_the_request_that_needs_it)
{
    freeze_a();
    RUN("mget b d", locking[_i].request, "mset b 2 c 2");
    expect_failure(STORE_FAILURE_BUSY, 1);
    ck_assert_uint_eq(cluster.failure.slot, locking[_i].slots == KEY_SLOTS ? STORE_NO_SLOT : SLOT_A);
}
END_TEST

static const struct {
    const char *request, *error;
} refusals[] = {
    {"set c 1 ; swapdb 0 1 ;", STORE_CROSS_SWAPDB},
    {"lock b px 100 ; set c 1 ;", STORE_CROSS_TOKENS},
    {"set c 1 ; set b 1 iffill 7 ;", STORE_CROSS_TOKENS},
    {"eval " WRITE_ALL "redis.pcall('getfill','a','px',9) 0", STORE_CROSS_TOKENS},
    {"setrange a 1100 x ; rename a c ;", STORE_CROSS_COPY},
    {"setrange b 99000 x ; copy b c ;", STORE_CROSS_COPY},
    {"setrange a 9000 x ; get a ;", STORE_CROSS_LARGE},
    {"eval redis.call('set','a',string.rep('x',2000)) 0", STORE_CROSS_LARGE},
    {"eval while(true)do\tpcall(function()" WRITE_ALL "end)end 0", "ERR killed"},
};

START_TEST(a_refusal_is_of_the_whole_request)
{
    cluster.bytes_max = 1024;
    cluster.kills_after = 5;
    ck_assert_str_eq(RUN(refusals[_i].request), refusals[_i].error);
    ck_assert_str_eq(RUN("exists a b c"), ":0");
}
END_TEST

START_TEST(what_does_not_fit_waits_for_the_next_batch)
{
    static const char large[] = "eval redis.call('set','a',string.rep('x',600)) 0";
    cluster.bytes_max = 1024;
    RUN(large, large, "set a 1");
    expect_failure(STORE_FAILURE_LATER, 1);
    RUN("set a 1", "check ifrev a 999999 set b 1");
    expect_failure(STORE_FAILURE_LATER, 1);
}
END_TEST

START_TEST(memory_is_judged_at_the_shard_of_the_key)
{
    ck_assert_str_eq(RUN("idmp p 1 mset a 1 c 1"), "+OK");
    cluster.shards[0].memory_left = cluster.shards[2].memory_left = 0;
    ck_assert_str_eq(RUN("set c 1", "mset c 2 a 2", "set c 3"), "OOM there");
    expect_failure(STORE_FAILURE_REFUSED, 1);
    ck_assert_str_eq(RUN("mset c 2 b 2"), "OOM here");
    ck_assert_str_eq(RUN("idmp p 1 mset a 1 c 1", "eval return(redis.call('incr','c')) 0", "rename a c"), "+OK :2 +OK");
}
END_TEST

START_TEST(a_retry_within_one_shard_finds_the_idempotency_record)
{
    ck_assert_str_eq(RUN("idmp p 1 check nx c incr a"), ":1");
    ck_assert_str_eq(at_shard(2, "idmp p 1 incr a"), ":1");
}
END_TEST

START_TEST(a_renamed_lock_stays_a_lock)
{
    at_shard(2, "lock a px 500");
    ck_assert_str_eq(RUN("rename a c", "pttl c"), "+OK :500");
    ck_assert(keyspace_is_lock(keyspace_find(cluster.shards[1].store, arg_of("c"))));
}
END_TEST

START_TEST(a_script_transfers_in_the_ledgers_of_two_shards)
{
    static const char script[] = "eval for\ti=1,2\tdo\tredis.call('ledger.transfer',KEYS[i],'t','u','v',5)end 2 a c";
    RUN("ledger.open a u nofloor ; ledger.open a v ; ledger.open c u nofloor ; ledger.open c v ; set b 1 ;");
    cluster.shards[1].memory_left = 0;
    ck_assert_str_eq(RUN(script), "OOM there");
    ck_assert_str_eq(RUN("xlen a", "xlen c"), ":0 :0");
    cluster.shards[1].memory_left = UINT64_MAX;
    ck_assert_str_eq(RUN(script, "xlen a", "xlen c"), "_ :1 :1");

    RUN("del b a");
    expect_failure(STORE_FAILURE_AGAIN, 0);
    ck_assert_ptr_nonnull(strstr(RUN("del b a"), "-INUSE"));
    ck_assert_ptr_nonnull(strstr(RUN("flushall ;"), "-INUSE"));
    ck_assert_str_eq(RUN("del b d"), ":1");
    ck_assert_uint_eq(cluster.n_exchanges, 1);
}
END_TEST

START_TEST(a_transfer_between_shards_makes_both_halves_or_none)
{
    RUN("ledger.open a u nofloor ; ledger.open c v ; ledger.open c w ; ledger.state c w frozen ;");
    for (unsigned i = 1; i < 3; i++) {
        cluster.shards[i].memory_left = 0;
        ck_assert_ptr_nonnull(strstr(RUN("ledger.send a c t u v 5"), "OOM"));
        cluster.shards[i].memory_left = UINT64_MAX;
    }
    ck_assert_ptr_nonnull(strstr(RUN("ledger.send a c r u w 5"), "-FROZEN"));
    ck_assert_str_eq(RUN("xlen a", "xlen c"), ":0 :0");
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_str_eq(RUN("ledger.send a c t u v 5", "xlen a", "xlen c"), "$" EPOCH "-0 :1 :1");
        cluster.shards[1].memory_left = cluster.shards[2].memory_left = 0;
    }
}
END_TEST

START_TEST(a_transaction_changes_the_scripts_of_all_shards)
{
    struct store_stats stats;
    RUN("script load return(1) ; function load #!lua\tname=x\nredis.register_function('f',function()" WRITE_ALL
        "end) ;");
    store_stats(cluster.shards[2].store, &stats);
    ck_assert(stats.scripts == 1 && stats.libraries == 1);
    ck_assert_str_eq(RUN("fcall f 0", "eval_ro return(redis.call('exists','a','b','c')) 0"), "_ :3");
    RUN("script flush ; function delete x ;");
    store_stats(cluster.shards[2].store, &stats);
    ck_assert(stats.scripts == 0 && stats.libraries == 0);
}
END_TEST

/* The dump has the libraries x and y, and the restore fails at the one that exists. */
START_TEST(a_failed_restore_changes_no_shard)
{
    struct reply_element dump;
    struct store_stats stats;
    char payload[512];
    RUN("function load #!lua\tname=x\nredis.register_function('f',function()end) ; "
        "function load #!lua\tname=y\nredis.register_function('g',function()end) ;");
    RUN("function dump");
    reply_next(&(struct reply_reader){cluster.replies.data, cluster.replies.len}, &dump);
    ck_assert_uint_le(dump.text.iov_len, sizeof payload);
    const struct iovec word = {memcpy(payload, dump.text.iov_base, dump.text.iov_len), dump.text.iov_len};
    RUN(_i == 0 ? "function delete x ;" : _i == 1 ? "function delete y ;" : "function flush ;");
    (void)request_parse(requests, "function restore payload ;", 0);
    requests[0].words[2] = word;
    ck_assert_uint_eq(cluster_try(requests, 1), 1);
    ck_assert_ptr_nonnull(strstr(show(&cluster.replies), _i < 2 ? "already exists" : "+OK"));
    for (unsigned i = 0; i < SHARDS; i++) {
        store_stats(cluster.shards[i].store, &stats);
        ck_assert_uint_eq(stats.libraries, _i < 2 ? 1 : 2);
    }
}
END_TEST

static const struct {
    const char *request;
    enum store_failure_kind kind;
} confined[] = {
    {"eval redis.call('mset','d',1,'e',1) 0", STORE_FAILURE_NONE},
    {"eval redis.call('set','d',1)pcall(redis.pcall,'get','b')return(1) 1 d", STORE_FAILURE_FOREIGN},
    {"set d 1 ; eval redis.pcall('keys','*') 0 ;", STORE_FAILURE_FOREIGN},
    {"eval redis.pcall('get','a') 1 d", STORE_FAILURE_BUSY},
};

START_TEST(a_script_at_another_shard_uses_only_its_open_slots)
{
    struct shard *shard = &cluster.shards[2];
    const bool fails = confined[_i].kind != STORE_FAILURE_NONE;
    freeze_a();
    shard_begin(shard);
    store_speculation_reach(shard->scripts, STORE_REACH_SHARD);
    ck_assert_int_eq(store_speculation_run(shard->scripts, request_parse(requests, confined[_i].request, 0),
                                           &shard->effects, &cluster.replies),
                     fails ? STORE_SPECULATION_FAILED : STORE_SPECULATION_ANSWERED);
    ck_assert_int_eq(store_speculation_failure(shard->scripts)->kind, confined[_i].kind);
    shard_end(shard, true, false);
    ck_assert_uint_eq(store_keys(shard->store), fails ? 0 : 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cross");
    TCase *tests = tcase_create("cross");
    tcase_add_checked_fixture(tests, cluster_init, teardown);
    tcase_add_test(tests, a_batch_of_plain_transactions_costs_one_round_trip);
    tcase_add_loop_test(tests, an_awaited_reply_costs_one_more, 0, sizeof costs / sizeof costs[0]);
    tcase_add_loop_test(tests, slots_that_were_read_are_locked_too, 0, sizeof locking / sizeof locking[0]);
    tcase_add_loop_test(tests, a_frozen_slot_fails_the_request_that_needs_it, 0, sizeof locking / sizeof locking[0]);
    tcase_add_loop_test(tests, a_refusal_is_of_the_whole_request, 0, sizeof refusals / sizeof refusals[0]);
    tcase_add_test(tests, what_does_not_fit_waits_for_the_next_batch);
    tcase_add_test(tests, memory_is_judged_at_the_shard_of_the_key);
    tcase_add_test(tests, a_retry_within_one_shard_finds_the_idempotency_record);
    tcase_add_test(tests, a_renamed_lock_stays_a_lock);
    tcase_add_test(tests, a_transfer_between_shards_makes_both_halves_or_none);
    tcase_add_test(tests, a_script_transfers_in_the_ledgers_of_two_shards);
    tcase_add_test(tests, a_transaction_changes_the_scripts_of_all_shards);
    tcase_add_loop_test(tests, a_failed_restore_changes_no_shard, 0, 3);
    tcase_add_loop_test(tests, a_script_at_another_shard_uses_only_its_open_slots, 0,
                        sizeof confined / sizeof confined[0]);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
