/* How merging fits into the rest of the store: observers, expiry, eviction, memory, scripts and pauses. The rules and
 * the merger have their tests in test_sim_merge_*.c. */
#include "store/effect.h"
#include "store/eviction.h"
#include "store/merge_alias.h"
#include "store/reply_record.h"
#include "store/script.h"
#include "store/shares.h"
#include "tests/unit/admitted.h"
#include "tests/unit/merge_probe.h"

START_TEST(concurrent_writes_converge)
{
    EXPECT(0, "SET s a; INCRBY n 5; HSET h f 1 g 2; SADD m x y; ZADD z 1 a 2 b; SET t v PX 9000", "+OK");
    converge();
    EXPECT(2, "MGET s n t", "*3 $a $5 $v");
    EXPECT(0, "DEL n; HINCRBY h f 2; SREM m x; ZINCRBY z 0.5 a; ZREMRANGEBYRANK z 1 1", ":1");
    EXPECT(1, "INCR n; HINCRBY h f 3; SADD m x; ZINCRBY z 0.25 a; SADD other 1", ":1");
    EXPECT(2, "DEL h; SET s c; HSET other f v", ":1");
    converge();
    for (unsigned r = 0; r < REGIONS; r++) {
        EXPECT(r, "MGET s n", "*2 $c $1");
        EXPECT(r, "HGETALL h", "%1 $f $5");
        EXPECT(r, "SMISMEMBER m x y", "*2 :1 :1");
        EXPECT(r, "ZMSCORE z a b", "*2 ,1.75 _");
        EXPECT(r, "TYPE other", "+hash");
    }
    converge();
    ck_assert_uint_eq(info_of(1).hidden_keys, 0);
    EXPECT(1, "FLUSHALL", "+OK");
    converge();
    ck_assert_uint_lt(store_memory(regions[2].store), 200);
    ck_assert_uint_eq(info_of(2).markers, 0);
}
END_TEST

/* --- Observers ---------------------------------------------------------------------------------------------------- */

/* An ordinary store that repeats the effects of region 0, as a reader of the feed does. */
static struct probe mirror;
static char events[4096];

static void mirror_cb(void *ctx, const struct store_change *change)
{
    struct iovec argv[STORE_EFFECT_ARGS + 256] = {{"DEL", 3}, change->name};
    struct store_effect effect;
    unsigned argc = 0;
    (void)ctx;
    if (strlen(events) < sizeof events / 2) {
        append_text(events, sizeof events, "%s:%.*s ", store_event_name(change->event), (int)change->name.iov_len,
                    (const char *)change->name.iov_base);
    }
    store_effect_of(change, 1024, (size_t)1 << 20, &effect);
    if (change->removed) {
        argc = 2;
    } else if (effect.kind == STORE_EFFECT_VALUE) {
        argv[0] = (struct iovec){"SET", 3};
        argv[2] = effect.value;
        argc = 3;
    } else {
        ck_assert_int_eq(effect.kind, STORE_EFFECT_COMMAND);
        ck_assert_uint_le(effect.n_tail, 256);
        for (; argc < effect.n_head + effect.n_tail; argc++) {
            argv[argc] = argc < effect.n_head ? effect.head[argc] : effect.tail[argc - effect.n_head];
        }
    }
    ck_assert_int_ne(probe_execute(&mirror, argv, argc)[0], '-');
    store_effect_fini(&effect);
}

static void expect_events(const char *wanted)
{
    pull(0);
    ck_assert_str_eq(events, wanted);
    events[0] = '\0';
}

static void expect_mirrored(const char *read)
{
    ck_assert_str_eq(probe_ask(&mirror, read), probe_ask(&regions[0], read));
}

START_TEST(observers_hear_of_merges_as_of_ordinary_commands)
{
    struct store_observer observer = {.changed = mirror_cb};
    probe_init(&mirror);
    store_observe(regions[0].store, &observer);
    EXPECT(1, "SET s v; INCR n; HSET h a 1 b 2; ZADD z 0.1 a -0 b; SADD m x y; PEXPIRE m 900000", ":1");
    expect_events("set:s incrby:n hset:h zadd:z sadd:m expire:m ");
    EXPECT(1, "SADD m x; HDEL h a; ZINCRBY z 0.2 a; SREM m y; PERSIST m; DEL s; SET h text", "+OK");
    expect_events("hdel:h zadd:z srem:m persist:m del:s set:h ");
    expect_mirrored("ZRANGE z 0 -1 WITHSCORES");
    expect_mirrored("MGET s n h");
    add_many(1, "ZADD large", "1.5", 0, 1000);
    EXPECT(1, "ZUNIONSTORE z 1 large; ZREMRANGEBYRANK large 100 799", ":700");
    pull(0);
    EXPECT(0, "ZCARD z", ":1000");
    expect_mirrored("ZRANGE z 0 -1 WITHSCORES");
    expect_mirrored("ZRANGE large 0 -1 WITHSCORES");
    store_unobserve(regions[0].store, &observer);
    probe_fini(&mirror);
}
END_TEST

START_TEST(a_hidden_key_comes_back_with_its_whole_value)
{
    struct store_observer observer = {.changed = mirror_cb};
    probe_init(&mirror);
    add_many(1, "SADD back", NULL, 0, 500);
    EXPECT(1, "PEXPIRE back 50000; HSET anew f 1; PEXPIRE anew 50001", ":1");
    pull(0);
    store_observe(regions[0].store, &observer);
    probe_advance(&regions[0], 50000);
    expect_events("expired:back expired:anew ");
    ck_assert_uint_eq(info_of(0).hidden_keys, 2);
    ck_assert_uint_eq(store_keys(regions[0].store) + store_keys_with_deadline(regions[0].store), 0);
    ck_assert_uint_eq(store_next_deadline_ms(regions[0].store), UINT64_MAX);
    EXPECT(1, "SADD back new; DEL anew; HSET anew g 2", ":1");
    expect_events("hset:anew ");
    EXPECT(1, "PERSIST back", ":1");
    expect_events("restore:back ");
    EXPECT(0, "SCARD back", ":501");
    expect_mirrored("SMEMBERS back");
    ck_assert_uint_eq(info_of(0).hidden_keys, 0);
    store_unobserve(regions[0].store, &observer);
    probe_fini(&mirror);
}
END_TEST

/* --- Memory ------------------------------------------------------------------------------------------------------- */

static void evict_one(const char *name)
{
    struct store_victim victim;
    char line[100];
    const uint64_t before = store_memory(regions[0].store);
    ck_assert(store_choose_victim(regions[0].store, false, &victim));
    ck_assert_uint_eq(victim.name.iov_len, strlen(name));
    ck_assert_mem_eq(victim.name.iov_base, name, strlen(name));
    snprintf(line, sizeof line, "lockstep.evict %s %llu", name, (unsigned long long)victim.revision);
    (void)probe_ask(&regions[0], line);
    ck_assert_uint_eq(before - store_memory(regions[0].store), victim.bytes);
}

START_TEST(eviction_takes_hidden_keys_first_and_deletes_everywhere)
{
    struct store_victim victim;
    EXPECT(0, "HSET shown f v; SET hidden v PX 60000", "+OK");
    converge();
    probe_advance(&regions[0], 60000);
    ck_assert(!store_choose_victim(regions[0].store, false, &victim));
    store_set_policy(regions[0].store, STORE_ALLKEYS_LRU);
    EXPECT(0, "lockstep.evict hidden 1", ":0");
    ck_assert_uint_eq(info_of(0).hidden_keys, 1);
    evict_one("hidden");
    evict_one("shown");
    ck_assert(!store_choose_victim(regions[0].store, false, &victim));
    converge();
    EXPECT(2, "DBSIZE", ":0");
}
END_TEST

START_TEST(cells_are_small)
{
    EXPECT(0, "SET first v", "+OK");
    uint64_t before = info_of(0).cell_bytes;
    EXPECT(0, "SET k value EX 1000", "+OK");
    ck_assert_uint_le(info_of(0).cell_bytes - before, 1 + 52);
    EXPECT(0, "HSET h e value; HSET h f value", ":1");
    before = info_of(0).cell_bytes;
    EXPECT(0, "HSET h g value", ":1");
    ck_assert_uint_le(info_of(0).cell_bytes - before, 1 + 15);
}
END_TEST

static const char *const growing[] = {"SET a-key-with-a-rather-long-name-that-cells-repeat v EX 100",
                                      "MSET a 1 b 2 c 3 d 4",
                                      "INCRBYFLOAT number 1e100",
                                      "HINCRBYFLOAT h f 0.1",
                                      "SADD m a b c d e f g h i j k l m n o p q r s t u v w x y z",
                                      "ZADD z 1 a 2 b 3 c",
                                      "SUNIONSTORE copy many",
                                      "COPY many copy REPLACE",
                                      "ZUNIONSTORE copy 1 many",
                                      "PEXPIRE many 100000"};

START_TEST(the_bound_of_growth_counts_cells)
{
    char *words = strdup(growing[_i]);
    struct iovec argv[32];
    struct store_request request = {.argv = argv};
    add_many(0, "SADD many", NULL, 0, 2000);
    EXPECT(0, "SET number 1e200", "+OK");
    for (char *word = strtok(words, " "); word != NULL; word = strtok(NULL, " ")) {
        argv[request.argc++] = (struct iovec){word, strlen(word)};
    }
    request.command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    const uint64_t before = store_memory(regions[0].store), bound = admitted_bytes(regions[0].store, &request);
    ck_assert_int_ne(probe_ask(&regions[0], growing[_i])[0], '-');
    ck_assert_uint_gt(store_memory(regions[0].store), before);
    ck_assert_uint_le(store_memory(regions[0].store), before + bound);
    free(words);
}
END_TEST

/* --- Scripts ------------------------------------------------------------------------------------------------------ */

static const char *go_on_cb(void *ctx)
{
    (void)ctx;
    return NULL;
}

/* As the leader of region 0 does it, in one entry with so many other writes before. */
static const char *eval_after(unsigned n_writes, const char *script)
{
    const struct iovec set[] = {{"SET", 3}, {"k", 1}, {"v", 1}};
    const struct store_request write = {.command = store_command_find("SET", 3), .argv = set, .argc = 3};
    struct probe *probe = &regions[0];
    struct store_scripts *scripts = store_scripts_new(probe->store, &(struct store_script_host){.ask = go_on_cb});
    const struct iovec argv[] = {{"EVAL", 4}, {(void *)script, strlen(script)}, {"0", 1}};
    const struct store_request request = {.command = store_command_find("EVAL", 4), .argv = argv, .argc = 3};
    struct reply_record replies;
    struct store_batch effects;
    reply_record_init(&replies);
    store_batch_init(&effects, PROBE_BATCH_BYTES_MAX);
    store_speculation_begin(scripts, &(struct store_speculation){.time_ms = probe->time_ms,
                                                                 .level = probe->level,
                                                                 .memory_left = UINT64_MAX,
                                                                 .memory_max = UINT64_MAX});
    for (unsigned i = 0; i < n_writes; i++) {
        ck_assert_int_eq(store_speculation_run(scripts, &write, &effects, &replies), STORE_SPECULATION_LOGGED);
    }
    ck_assert_int_eq(store_speculation_run(scripts, &request, &effects, &replies), STORE_SPECULATION_ANSWERED);
    store_speculation_end(scripts);
    probe_seal(probe, &effects, NULL);
    probe->len = 0;
    reply_play_bytes(replies.data, replies.len, &probe->base);
    reply_record_fini(&replies);
    store_scripts_free(scripts);
    return probe->text;
}

static const char *eval(const char *script)
{
    return eval_after(0, script);
}

static void open_prefixes(void)
{
    for (unsigned r = 0; r < REGIONS; r++) {
        EXPECT(r, "lockstep.prefix first '' home; lockstep.prefix merge stock: 1 0 +b; lockstep.prefix merge k 1 0 +",
               "+OK");
    }
}

START_TEST(a_script_logs_writes_that_change_only_cells)
{
    EXPECT(0, "SADD m x y; SET session v PX 60000", "+OK");
    converge();
    EXPECT(1, "SREM m x; PERSIST session", ":1");
    probe_advance(&regions[0], 60000);
    ck_assert_str_eq(eval("return redis.call('SADD', 'm', 'x') + redis.call('DEL', 'session')"), ":0");
    converge();
    EXPECT(1, "SISMEMBER m x", ":1");
    EXPECT(1, "EXISTS session", ":0");
}
END_TEST

START_TEST(a_script_is_refused_what_the_entry_would_be)
{
    open_prefixes();
    EXPECT(0, "INCRBY stock:1 2", ":2");
    EXPECT(1, "INCRBY stock:1 5", ":5");
    converge();
    ck_assert_str_eq(eval("return redis.pcall('LPUSH', 'k', 'x')"), "-" STORE_NOMERGE);
    ck_assert_str_eq(eval("return redis.pcall('SETNX', 'k', 'x')"), "-" STORE_REGIONAL);
    ck_assert_str_eq(eval("redis.call('DECR', 'stock:1') return {redis.pcall('DECRBY', 'stock:1', 2)}"),
                     "*1 -" STORE_SHARE_SHORT);
    EXPECT(0, "GET stock:1", "$6");
    ck_assert_str_eq(eval("redis.call('DEL', 'stock:1') return redis.pcall('DECR', 'stock:1')"), "-" STORE_SUM_SHORT);
    converge();
    EXPECT(1, "DBSIZE", ":0");
}
END_TEST

/* Each region gets 100 units. */
static void divide_stock(void)
{
    open_prefixes();
    converge();
    EXPECT(0, "INCRBY stock:1 300", ":300");
    converge();
    ck_assert_uint_eq(store_shares_of(regions[0].store, 0, (struct iovec){"stock:1", 7}, 0).own, 100);
}

/* The script's demand decides how much of the increment the group keeps. In the second case another region's demand is
 * of the same millisecond, with a stamp between those that the overlay and the entry give to the script's. */
START_TEST(a_sale_that_a_script_reports_is_counted)
{
    char reported[32];
    divide_stock();
    if (_i == 1) {
        for (unsigned i = 0; i < 10; i++) {
            EXPECT(1, "SET k v", "+OK");
        }
        EXPECT(1, "DECRBY stock:1 300", "-" STORE_SHARE_SHORT);
        merger_run(0);
    }
    snprintf(reported, sizeof reported, "%s",
             eval_after(20, _i == 0 ? "redis.pcall('DECRBY', 'stock:1', 300) redis.call('INCRBY', 'stock:1', 900) "
                                      "redis.call('DECRBY', 'stock:1', 600) return redis.call('GET', 'stock:1')"
                                    : "redis.pcall('DECRBY', 'stock:1', 300) redis.call('INCRBY', 'stock:1', 100) "
                                      "redis.pcall('DECRBY', 'stock:1', 100) return redis.call('GET', 'stock:1')"));
    EXPECT(0, "GET stock:1", reported);
}
END_TEST

/* Clients repeat a command after -TRYAGAIN, some by themselves. */
START_TEST(a_script_that_has_written_does_not_say_try_again)
{
    divide_stock();
    ck_assert_ptr_nonnull(strstr(eval("redis.call('DECRBY', 'stock:1', 200)"), "-" STORE_SHARE_SHORT));
    ck_assert_mem_eq(eval("redis.call('DECR', 'stock:1') redis.call('DECRBY', 'stock:1', 200)"), "-ERR other", 10);
    EXPECT(0, "GET stock:1", "$299");
}
END_TEST

/* --- Refused commands --------------------------------------------------------------------------------------------- */

START_TEST(the_merger_backs_off_after_a_refusal)
{
    struct store_merger_view view = {.leads = 1};
    struct store_merger_command command;
    unsigned n = 0;
    converge();
    EXPECT(1, "SET k v", "+OK");
    for (view.now_ms = regions[0].time_ms; view.now_ms < regions[0].time_ms + 1000; view.now_ms++) {
        if (store_merger_next(mergers[0], &view, &command) == STORE_MERGER_PROPOSE) {
            store_merger_ended(mergers[0], false);
            n++;
        }
    }
    ck_assert_uint_ge(n, 2);
    ck_assert_uint_le(n, 20);
    regions[0].time_ms = view.now_ms;
    pull(0);
    EXPECT(0, "GET k", "$v");
}
END_TEST

/* --- Large keys --------------------------------------------------------------------------------------------------- */

static unsigned n_pauses, n_staged;

static bool pause_cb(void *ctx)
{
    struct store_victim victim;
    struct store_merge_info info;
    store_merge_info(ctx, &info);
    (void)store_choose_victim(ctx, true, &victim);
    n_pauses++;
    return true;
}

static void count_staged_cb(unsigned r, const struct store_merger_command *command)
{
    (void)r;
    n_staged += command->argv[1].iov_len == strlen("staged");
    ck_assert_uint_le(command->argv[command->argc - 1].iov_len, 4096);
}

/* Clients write between any two calls of the merger, also to the key in the middle of which it is. */
START_TEST(large_keys_are_compared_in_slices_and_joined_with_pauses)
{
    struct store_merger_view view = {.leads = 1};
    struct store_merger_command command;
    struct store_merger_stats stats = {0};
    unsigned n_added = 0;
    add_many(0, "SADD large", NULL, 0, 9000);
    converge();
    add_many(0, "SREM large", NULL, 0, 3000);
    add_many(0, "SADD large", NULL, 10000, 3000);
    add_many(2, "SREM large", NULL, 2000, 2000);
    merger_start(2, 4096);
    store_set_policy(regions[2].store, STORE_ALLKEYS_RANDOM);
    store_set_pause(regions[2].store, &(struct store_pause){.ask = pause_cb, .ctx = regions[2].store});
    for (unsigned i = 0; stats.comparisons == 0; i++) {
        ck_assert_uint_lt(i, 1000);
        view.now_ms = regions[2].time_ms += 100;
        if (store_merger_next(mergers[2], &view, &command) == STORE_MERGER_PROPOSE) {
            count_staged_cb(2, &command);
            ck_assert_str_eq(probe_execute(&regions[2], command.argv, command.argc), "+OK");
            store_merger_ended(mergers[2], true);
        }
        add_many(2, "SADD large", NULL, 20000 + n_added, 30);
        n_added += 30;
        (void)store_tidy(regions[0].store);
        store_merger_stats(mergers[2], &stats);
    }
    ck_assert_uint_eq(n_staged, 1);
    ck_assert_uint_gt(n_pauses, 3);
    converge();
    ck_assert_uint_eq(strtoul(probe_ask(&regions[2], "SCARD large") + 1, NULL, 10), 9000 - 4000 + 3000 + n_added);
}
END_TEST

START_TEST(a_comparison_leaves_out_what_only_the_own_group_has_written)
{
    struct store_merger_stats stats;
    EXPECT(0, "MSET a 1 b 1 c 1; HSET h f 1 g 1; SADD m x", ":1");
    converge();
    EXPECT(2, "SET a 2; DEL b; SET new 1; HSET h f 2; SADD other x; SREM m x", ":1");
    EXPECT(0, "HDEL h g", ":1");
    merger_start(2, 4096);
    pull(2);
    store_merger_stats(mergers[2], &stats);
    ck_assert_uint_eq(stats.compared_keys, 1);
    EXPECT(2, "HGETALL h", "%1 $f $2");
}
END_TEST

/* --- Beginning and end -------------------------------------------------------------------------------------------- */

START_TEST(keys_from_before_the_origin_are_merged_too)
{
    store_merger_free(mergers[0]);
    store_merger_free(mergers[1]);
    store_merger_free(mergers[2]);
    memset(mergers, 0, sizeof mergers);
    probe_fini(&regions[1]);
    probe_init(&regions[1]);
    EXPECT(1, "SET s v EX 1000; SELECT 3; ZADD z 1 a; lockstep.merge become 2", "+OK");
    for (unsigned r = 0; r < REGIONS; r++) {
        merger_start(r, 4096);
    }
    converge();
    EXPECT(0, "EXPIRETIME s", ":1700001000");
    EXPECT(0, "SELECT 3; ZSCORE z a", ",1");
}
END_TEST

START_TEST(dissolving_keeps_only_what_clients_see)
{
    struct probe plain;
    probe_init(&plain);
    (void)probe_script(&plain, "HSET h f 1; SET n 2");
    EXPECT(0, "HSET h f 1; INCRBY n 2; SET hidden v PX 1", "+OK");
    probe_advance(&regions[0], 1);
    store_merge_dissolve(regions[0].store);
    ck_assert_uint_eq(store_merge_origin(regions[0].store), 0);
    ck_assert_uint_eq(store_memory(regions[0].store), store_memory(plain.store));
    EXPECT(0, "LPUSH l x; INCR n", ":3");
    probe_fini(&plain);
}
END_TEST

static void expect_all(const char *script, const char *reply)
{
    for (unsigned r = 0; r < REGIONS; r++) {
        EXPECT(r, script, reply);
    }
}

/* The copies are of different ages, as after the loss of a shard. The aliases reverse the order of the origins. */
START_TEST(origins_go_on_while_their_aliases_retire)
{
    const struct store_merge_aliases aliases = {.at = {{1, 13}, {2, 12}, {3, 11}}, .n = REGIONS};
    char line[80];

    expect_all("lockstep.prefix first '' home; lockstep.prefix merge stock 1 0 +b; lockstep.prefix merge k 1 0 +",
               "+OK");
    EXPECT(0, "SET kgone 1; INCRBY kreset 5; INCRBY stock 90", ":90");
    add_many(1, "SADD kset", NULL, 0, 300);
    for (unsigned i = 0; i < 12; i++) {
        (void)probe_script(&regions[i % REGIONS],
                           "INCR kn; INCRBYFLOAT kf 0.1; ZINCRBY kz 0.1 m; HINCRBYFLOAT kh f 1e-3");
        converge();
    }
    EXPECT(0, "INCRBY kreset 2; INCRBYFLOAT kf 0.7; DECRBY stock 10", ":80");
    EXPECT(1, "DEL kgone kreset; SREM kset 7; ZINCRBY kz 0.7 m; INCR kn", ":13");
    for (unsigned r = REGIONS; r-- > 0;) {
        store_merge_alias(regions[r].store, &aliases);
        (void)snprintf(line, sizeof line, "lockstep.merge become %u; lockstep.merge retire 11 12 13", r + 1);
        EXPECT(r, line, "+OK");
    }
    for (unsigned r = REGIONS; r-- > 0;) {
        merger_start(r, 65536);
    }
    EXPECT(2, "INCR kn", ":13");
    converge();
    expect_all("MGET kn kreset stock", "*3 $14 $2 $80");
    expect_all("EXISTS kgone", ":0");
    expect_all("SCARD kset", ":299");
    ck_assert_int_eq(probe_script(&regions[0], "DECR stock")[0], '-');
    expect_all("lockstep.merge heir 11 1; lockstep.merge heir 12 1; lockstep.merge heir 13 1", "+OK");
    converge();
    EXPECT(0, "DECR stock", ":79");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("merge_store");
    TCase *tcase = tcase_create("merge_store");
    tcase_add_checked_fixture(tcase, regions_setup, regions_teardown);
    tcase_add_test(tcase, concurrent_writes_converge);
    tcase_set_timeout(tcase, 30);
    tcase_add_test(tcase, observers_hear_of_merges_as_of_ordinary_commands);
    tcase_add_test(tcase, a_hidden_key_comes_back_with_its_whole_value);
    tcase_add_test(tcase, eviction_takes_hidden_keys_first_and_deletes_everywhere);
    tcase_add_test(tcase, cells_are_small);
    tcase_add_test(tcase, a_script_logs_writes_that_change_only_cells);
    tcase_add_test(tcase, a_script_is_refused_what_the_entry_would_be);
    tcase_add_loop_test(tcase, a_sale_that_a_script_reports_is_counted, 0, 2);
    tcase_add_test(tcase, a_script_that_has_written_does_not_say_try_again);
    tcase_add_test(tcase, the_merger_backs_off_after_a_refusal);
    tcase_add_test(tcase, large_keys_are_compared_in_slices_and_joined_with_pauses);
    tcase_add_test(tcase, a_comparison_leaves_out_what_only_the_own_group_has_written);
    tcase_add_test(tcase, keys_from_before_the_origin_are_merged_too);
    tcase_add_test(tcase, origins_go_on_while_their_aliases_retire);
    tcase_add_test(tcase, dissolving_keeps_only_what_clients_see);
    tcase_add_loop_test(tcase, the_bound_of_growth_counts_cells, 0, sizeof growing / sizeof *growing);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
