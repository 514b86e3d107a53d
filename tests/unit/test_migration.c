/* Moves of slots between two stores: one rule in each test. test_migration_model.c has the random ones. */
#include "base/levels.h"
#include "store/keyspace/state.h"
#include "store/keyspace/watch/watch.h"
#include "store/search.h"
#include "tests/unit/admitted.h"
#include "tests/unit/golden.h"
#include "tests/unit/migration_probe.h"

#define SLOT_A "15495" /* of the tag a; b is in another one */
#define BATCH_BYTES ((size_t)64 * 1024)

static struct probe source, target;
static struct moving m;

static void setup(void)
{
    probe_init(&source);
    probe_init(&target);
    OK(&source, "lockstep.slots first");
    OK(&target, "lockstep.slots join 1");
    m = (struct moving){.source = &source, .target = &target, .batch_bytes = BATCH_BYTES};
}

static void teardown(void)
{
    probe_fini(&source);
    probe_fini(&target);
}

static void move(const char *slots)
{
    moving_begin(&m, slots);
    moving_complete(&m);
}

static uint64_t number_of(const char *reply)
{
    ck_assert_int_eq(reply[0], ':');
    return strtoull(reply + 1, NULL, 10);
}

/* --- What moves --------------------------------------------------------------------------------------------------- */

START_TEST(revisions_and_tokens_rise)
{
    source.time_ms += 50; /* so are its tokens ahead */
    const uint64_t token = number_of(say(&source, "lock b px 1000"));
    for (unsigned i = 0; i < 100; i++) {
        say(&source, "incr a");
    }
    const uint64_t revision = store_key_revision(source.store, arg_of("a"));
    moving_begin(&m, SLOT_A);
    moving_flush(&m);
    ck_assert_uint_gt(store_key_revision(target.store, arg_of("a")), revision);
    ck_assert_uint_ge(target.store->tokens.last, token);
    for (unsigned i = 0; i < 100; i++) {
        say(&source, "incr b2");
    }
    target.time_ms = source.time_ms;
    moving_complete(&m);
    ck_assert_uint_ge(store_revision(target.store), store_revision(source.store));
    ck_assert_uint_gt(number_of(say(&target, "lock {a}lock px 1000")), token);
}
END_TEST

START_TEST(a_watched_key_that_came_and_went_at_the_source_has_changed)
{
    struct store_watch watch = {.key = arg_of("a"), .revision = store_watch_revision(source.store, arg_of("a"))};

    probe_script(&source, "set a 1; del a");
    move(SLOT_A);
    ck_assert(!watch_is_unchanged(target.store, &watch, STORE_LEVEL_MAX));
    watch.revision = store_watch_revision(target.store, watch.key);
    ck_assert(watch_is_unchanged(target.store, &watch, STORE_LEVEL_MAX));
}
END_TEST

START_TEST(the_target_expires_nothing_before_it_opens)
{
    probe_script(&source, "hset a f 1 g 2; hpexpire a 10 fields 1 f; set {a}1 1 px 10; set {a}2 2 px 10");
    moving_begin(&m, SLOT_A);
    moving_flush(&m);
    probe_advance(&target, 50);
    ck_assert_uint_eq(store_next_deadline_ms(target.store), UINT64_MAX);
    expect_reply(say(&target, "keys *"), "*0");
    say(&source, "persist {a}1");
    moving_complete(&m);
    probe_advance(&target, 0);
    expect_reply(probe_script(&target, "mget {a}1 {a}2"), "*2 $1 _");
    ck_assert_uint_eq(store_keys(target.store), 2);
    ck_assert_uint_eq(store_keys_with_deadline(target.store), 0);
}
END_TEST

START_TEST(fills_end_with_the_move)
{
    uint64_t token, until_ms;

    say(&source, "getfill a px 1000");
    ck_assert(keyspace_filler(source.store, arg_of("a"), &token, &until_ms));
    move(SLOT_A);
    ck_assert(!keyspace_filler(source.store, arg_of("a"), &token, &until_ms));
}
END_TEST

START_TEST(receipts_and_loaded_scripts_are_copied)
{
    struct store_stats stats;
    char late_tag[160];

    (void)snprintf(late_tag, sizeof late_tag, "%0140d{a}", 0);
    probe_script(&source, "idmp p 1 incr a; idmp p 2 incr b; lockstep.script load one; lockstep.script eval two");
    say(&source, "idmp p 3 incr %s", late_tag);
    moving_begin(&m, SLOT_A);
    moving_flush(&m);
    say(&source, "idmp p 4 incr a");
    moving_complete(&m);
    expect_reply(say(&target, "idmp p 1 incr a"), ":1");
    expect_reply(say(&target, "idmp p 3 incr %s", late_tag), ":1");
    expect_reply(say(&target, "idmp p 4 incr a"), ":2");
    ck_assert_uint_eq(database_table(target.store, DATABASE_IDMP)->n_keys, 3);
    store_stats(target.store, &stats);
    ck_assert_uint_eq(stats.scripts, 1);
}
END_TEST

START_TEST(indexes_are_copied_to_all_shards_but_the_first)
{
    probe_script(&source, "hset a n 1; ft.create i schema n numeric; ft.create dropped schema n tag");
    OK(&target, "ft.create i schema outdated tag");
    moving_begin(&m, SLOT_A);
    moving_flush(&m);
    expect_reply(say(&target, "ft.search dropped *"), "*1 :0");
    OK(&source, "ft.dropindex dropped");
    moving_complete(&m);
    expect_reply(say(&target, "ft.search i @n>0 nocontent"), "*2 :1 $a");
    expect_reply(say(&target, "ft.search dropped *"), "-Unknown index name: dropped: no such index");

    OK(&source, "ft.dropindex i");
    drop_leftovers(&source);
    m = (struct moving){.source = &target, .target = &source, .batch_bytes = BATCH_BYTES};
    move(SLOT_A);
    ck_assert(!store_has_indexes(source.store));
}
END_TEST

/* With _i, the next move begins before the target has caught up. */
START_TEST(a_large_document_is_not_indexed_after_each_piece)
{
    OK(&source, "json.set a $ []");
    for (unsigned i = 0; i < 1000; i++) {
        say(&source, "json.arrappend a $ {\"n\":%u,\"pad\":\"%0900d\"}", i, 0);
    }
    OK(&source, "ft.create i on json schema $[*].n as n numeric");
    moving_begin(&m, SLOT_A);
    while (moving_step(&m)) {
        (void)store_search_step(target.store);
        store_search_verify(target.store);
    }
    ck_assert_ptr_null(store_search_take_warning(target.store));
    const uint64_t postings = store_charged_memory(target.store) - store_memory(target.store);
    moving_complete(&m);
    if (_i == 1) {
        moving_begin(&m, "0");
    }
    expect_reply(say(&target, "ft.search i @n==999 nocontent"), "*2 :1 $a");
    ck_assert_uint_gt(store_charged_memory(target.store) - store_memory(target.store), 3 * postings);
    if (_i == 1) {
        moving_abort(&m);
    }
}
END_TEST

START_TEST(a_ledger_is_protected_only_where_it_is_owned)
{
    probe_script(&source, "ledger.open a bank nofloor; ledger.open a ann; ledger.transfer a t bank ann 5; set b 1");
    move(SLOT_A);
    ck_assert_ptr_eq(strstr(say(&target, "flushall"), "-INUSE"), target.text);
    OK(&source, "flushall");
    ck_assert_uint_eq(store_memory(source.store), 0);
    ck_assert_uint_eq(store_leftover_keys(source.store), 0);
}
END_TEST

START_TEST(many_keys_move_and_their_leftovers_go)
{
    for (unsigned i = 0; i < 6000; i++) {
        source.database = i % 2 * 15;
        say(&source, "set key%u %u", i, i);
    }
    m.batch_bytes = 2048;
    moving_begin(&m, "0-12000");
    (void)moving_step(&m);
    const uint32_t n_segments = target.store->table.n_segments;
    moving_complete(&m);
    ck_assert_uint_gt(n_segments, 1);
    ck_assert_uint_eq(target.store->table.n_segments, n_segments); /* it had its size from the first batch on */
    ck_assert_uint_lt(m.longest, 2100);
    ck_assert_uint_eq(store_keys(source.store) + store_keys(target.store), 6000);
    ck_assert_uint_eq(store_leftover_keys(source.store), store_keys(target.store));
    const uint64_t kept = store_keys(source.store);
    drop_leftovers(&source);
    ck_assert_uint_eq(database_sums(source.store).n_keys, kept);
}
END_TEST

/* --- Large values ------------------------------------------------------------------------------------------------- */

static const struct {
    const char *fill, *change; /* formats for a number */
} large[] = {
    {"setrange a %u0000 #10000", "setrange a %u0000 x"},
    {"append a #10%03u", "append a %u"},
    {"hset a %u #10000", "hset a %u-new x"},
    {"rpush a %u #10000", "lpush a %u"},
};

#pragma GCC diagnostic ignored "-Wformat-nonliteral"
START_TEST(a_busy_large_value_is_sent_once)
{
    struct store_migration_progress progress = {0};
    uint64_t seed = 0;

    for (unsigned i = 100; i < 500; i++) {
        say(&source, large[_i].fill, i);
    }
    moving_begin(&m, SLOT_A);
    while (!progress.has_walked) {
        ck_assert_uint_lt(progress.backlog_bytes, 100); /* the first pass must not slow writers */
        say(&source, large[_i].change, below(&seed, 500));
        say(&source, "pexpire a %u", 1000 + below(&seed, 500));
        (void)moving_step(&m);
        store_migration_progress(m.migration, &progress);
    }
    moving_flush(&m);
    const uint64_t bytes = m.bytes;
    say(&source, large[_i].change, 7);
    moving_complete(&m);
    ck_assert_uint_lt(m.bytes - bytes, 5000);
    ck_assert_uint_lt(m.bytes, store_memory(target.store) * 11 / 10);
    ck_assert_uint_lt(m.longest, BATCH_BYTES * 3 / 2 + 100);
}
END_TEST

/* Sends a string or a hash of 16 MB, and overwrites `bytes` of it before each step. Gives the backlog after the walk.
 */
static uint64_t walk_while_overwriting(bool is_string, unsigned bytes)
{
    struct store_migration_progress progress = {0};
    const char *format = is_string ? "setrange a %u #%u" : "hset a %u #%u";
    const unsigned n = 16000000 / bytes;

    for (unsigned i = 0; i < n; i++) {
        say(&source, format, i * bytes, bytes);
    }
    moving_begin(&m, SLOT_A);
    for (unsigned step = 0; !progress.has_walked; step++) {
        ck_assert_uint_lt(progress.backlog_bytes, 100);
        say(&source, format, step * 7 % n * bytes, bytes - 1);
        (void)moving_step(&m);
        store_migration_progress(m.migration, &progress);
    }
    return progress.backlog_bytes;
}

START_TEST(what_changes_while_a_large_value_is_sent_is_part_of_the_walk)
{
    ck_assert_uint_lt(walk_while_overwriting(_i == 0, 4096), 2 * BATCH_BYTES + 100);
    moving_complete(&m);
}
END_TEST

START_TEST(writers_that_outrun_the_walk_leave_a_backlog)
{
    ck_assert_uint_gt(walk_while_overwriting(_i == 0, 65536), 4000000);
    ck_assert_uint_lt(m.bytes, 2 * 16000000);
    moving_complete(&m);
}
END_TEST

/* --- What goes wrong ---------------------------------------------------------------------------------------------- */

START_TEST(a_lost_change_is_noticed)
{
    static const char *const changes[] = {"set a 2",  "del a",         "pexpire a 5",
                                          "move a 1", "rename a {a}2", "sadd {a}s y"};

    probe_script(&source, "set a 1; sadd {a}s x; sadd {a}s z; srem {a}s z");
    moving_begin(&m, SLOT_A);
    moving_flush(&m);
    probe_ask(&source, changes[_i]);
    moving_freeze(&m);
    expect_reply(moving_ready(&m), "-ERR the checksums of source and target differ");
    moving_flush(&m);
    expect_reply(moving_ready(&m), "+OK");
    moving_abort(&m);
}
END_TEST

START_TEST(a_flush_or_a_snapshot_breaks_the_migration)
{
    struct store_migration_progress progress;

    say(&source, "rpush a #100000 #100001 #100002");
    source.database = 1;
    say(&source, "set a 1");
    moving_begin(&m, SLOT_A);
    (void)moving_step(&m);
    if (_i < 2) {
        OK(&source, _i == 0 ? "flushall" : "flushdb");
    } else {
        struct bytes stream = snapshot_all(source.store);
        store_replace(source.store, load_ok(&stream, PROBE_SEED));
        bytes_fini(&stream);
    }
    store_migration_step(m.migration, BATCH_BYTES);
    store_migration_progress(m.migration, &progress);
    ck_assert(progress.is_broken);
    ck_assert_uint_eq(store_migration_batch(m.migration).iov_len, 0);
    moving_abort(&m);
    drop_leftovers(&target);
    ck_assert_uint_eq(store_memory(target.store), 0);
    move(SLOT_A); /* the counters are right */
}
END_TEST

/* A flush of a small database removes its keys one by one. */
START_TEST(a_long_string_may_be_flushed_and_come_back_short)
{
    struct store_migration_progress progress;

    source.database = 1;
    say(&source, "set a 1");
    source.database = 0;
    say(&source, "setrange a 1000000 x");
    moving_begin(&m, SLOT_A);
    do {
        (void)moving_step(&m);
        store_migration_progress(m.migration, &progress);
    } while (!progress.has_walked);
    OK(&source, "flushdb");
    say(&source, "setbit a 0 1");
    store_migration_progress(m.migration, &progress);
    ck_assert(progress.is_broken);
    moving_abort(&m);
}
END_TEST

/* Whole or in pieces, and changed after the first step or the last. The target checks the slot's checksum. */
START_TEST(a_compressed_string_moves_as_it_is)
{
    static const char *const changes[] = {"get a", "expire a 100", "setrange a 5 x", "append a x", "set a 1"};
    static char value[900000];
    const size_t len = _i % 3 == 0 ? 1000 : sizeof value;
    uint64_t random = 1;
    struct store_stats stats;

    for (size_t i = 0; i < len; i++) {
        value[i] = (char)(i % 64 < 32 ? 'a' + below(&random, 26) : '.');
    }
    source.compresses = true;
    expect_reply(execute(&source, (struct iovec[]){{"setex", 5}, {"a", 1}, {"50", 2}, {value, len}}, 4), "+OK");
    moving_begin(&m, SLOT_A);
    while (moving_step(&m) && (_i % 3 != 1 || m.bytes < 1000)) {
    }
    say(&source, "%s", changes[_i / 3]);
    char *digest = strdup(say(&source, "digest a"));
    moving_complete(&m);
    expect_reply(say(&target, "digest a"), digest);
    store_stats(target.store, &stats);
    ck_assert_uint_eq(stats.compressed_keys, _i / 3 < 2);
    ck_assert_uint_lt(m.longest, sizeof value / 4);
    free(digest);
}
END_TEST

#define BATCHES_MAX 32u
static struct bytes batches[BATCHES_MAX];
static unsigned n_batches;

static void keep_batch(struct iovec batch)
{
    ck_assert_uint_lt(n_batches, BATCHES_MAX);
    bytes_add(&batches[n_batches++], batch.iov_base, batch.iov_len);
}

static void forget_batches(void)
{
    while (n_batches > 0) {
        bytes_fini(&batches[--n_batches]);
    }
}

/* Batches with records of all kinds and types, and few bytes of plain strings. */
static void make_batches(void)
{
    probe_script(&source, "set a 1 px 5000; lock {a}k px 9000; rpush {a}l 1 2; sadd {a}s 1; zadd {a}z 1 m; "
                          "hset {a}h f 1 g 2; hpexpire {a}h 5000 fields 1 f; xadd {a}x 1-1 f v; "
                          "xgroup create {a}x g 0; xreadgroup group g c streams {a}x >; ledger.open {a}m bank nofloor; "
                          "ledger.open {a}m ann; ledger.transfer {a}m t bank ann 5; idmp p 1 incr {a}n; "
                          "lockstep.script load text; setrange {a}long 1100 x; SELECT 3; set a 3");
    for (unsigned i = 0; i < 130; i++) {
        say(&source, "hset {a}large %u 1", i);
    }
    m.batch_bytes = 512;
    m.sent = keep_batch;
    moving_begin(&m, SLOT_A);
    moving_flush(&m);
    probe_script(&source, "del a; hpexpire {a}large 5000 fields 1 7; pexpire {a}large 6000");
    moving_complete(&m);
}

/* Gives the digest. `*n_refused` counts. */
static uint64_t apply_damaged(uint64_t hash_seed, unsigned damaged, const struct bytes *instead, unsigned *n_refused)
{
    struct probe p;
    bool is_refused = false;

    probe_init(&p);
    store_free(p.store);
    p.store = probe_store(hash_seed);
    probe_script(&p, "lockstep.slots join 1; lockstep.slots expect 0 7 " SLOT_A " 0 0");
    for (unsigned i = 0; i < n_batches && !is_refused; i++) {
        const struct bytes *batch = i == damaged ? instead : &batches[i];
        is_refused = arrive(&p, 0, 7, i + 1, (struct iovec){batch->data, batch->len})[0] == '-';
    }
    ck_assert_int_eq(store_move(p.store)->stage, is_refused ? STORE_MOVE_NONE : STORE_MOVE_EXPECTED);
    *n_refused += is_refused;
    probe_advance(&p, 10000);
    const uint64_t digest = store_digest(p.store);
    struct bytes stream = snapshot_all(p.store);
    store_free(load_ok(&stream, hash_seed));
    bytes_fini(&stream);
    OK(&p, "lockstep.slots cancel 0 7");
    drop_leftovers(&p);
    ck_assert_uint_eq(store_memory(p.store), p.store->databases[DATABASE_IDMP].logical_bytes);
    probe_fini(&p);
    return digest;
}

START_TEST(a_damaged_batch_leaves_replicas_equal)
{
    uint64_t seed = (uint64_t)_i;
    unsigned n_refused = 0;

    make_batches();
    for (unsigned trial = 0; trial < 150; trial++) {
        const unsigned damaged = below(&seed, n_batches);
        struct bytes copy = {0};
        bytes_add(&copy, batches[damaged].data, batches[damaged].len);
        const unsigned at = below(&seed, below(&seed, 2) == 0 && copy.len > 64 ? 64 : (unsigned)copy.len);
        copy.data[at] = (uint8_t)(trial % 3 == 0 ? below(&seed, 9) : copy.data[at] ^ 1u << below(&seed, 8));
        copy.len = trial % 10 == 0 ? at : copy.len;
        ck_assert_uint_eq(apply_damaged(1, damaged, &copy, &n_refused), apply_damaged(2, damaged, &copy, &n_refused));
        bytes_fini(&copy);
    }
    ck_assert(n_refused > 30 && n_refused < 270);
    forget_batches();
}
END_TEST

START_TEST(a_batch_is_applied_once_and_within_its_bound)
{
    struct probe p;

    make_batches();
    probe_init(&p);
    probe_script(&p, "lockstep.slots join 1; lockstep.slots expect 0 7 " SLOT_A " 0 0");
    for (unsigned i = 0; i < n_batches; i++) {
        const struct iovec argv[5] = {[4] = {batches[i].data, batches[i].len}};
        const struct store_request request = {
            .command = store_command_find(STORE_ARRIVE_COMMAND, strlen(STORE_ARRIVE_COMMAND)), .argv = argv, .argc = 5};
        const uint64_t most = store_memory(p.store) + admitted_bytes(p.store, &request);
        expect_reply(arrive(&p, 0, 7, i + 1, argv[4]), "+OK");
        ck_assert_uint_le(store_memory(p.store), most);
        const uint64_t digest = store_digest(p.store);
        expect_reply(arrive(&p, 0, 7, 1, (struct iovec){batches[0].data, batches[0].len}), "+OK");
        ck_assert_uint_eq(store_digest(p.store), digest);
    }
    probe_fini(&p);
    forget_batches();
}
END_TEST

/* --- Formats ------------------------------------------------------------------------------------------------------ */

static void check_golden(const char *name, const struct bytes *bytes)
{
    static uint8_t golden[16384];

    ck_assert_uint_eq(golden_read(name, golden, sizeof golden), bytes->len);
    ck_assert_mem_eq(golden, bytes->data, bytes->len);
}

START_TEST(the_bytes_of_a_batch_and_of_the_table_are_pinned)
{
    probe_script(&source,
                 "lockstep.script load text; set a 1 px 5000; SELECT 1; rpush a x; SELECT 2; setrange a 1100 x");
    m.batch_bytes = 2048;
    m.sent = keep_batch;
    moving_begin(&m, SLOT_A);
    moving_flush(&m);
    say(&source, "del a");
    moving_freeze(&m);
    moving_flush(&m);
    ck_assert_uint_eq(n_batches, 2);
    bytes_add(&batches[0], batches[1].data, batches[1].len);
    check_golden("batches-v1.hex", &batches[0]);
    struct bytes stream = snapshot_all(source.store);
    check_golden("snapshot-slots-v6.hex", &stream);
    bytes_fini(&stream);
    moving_abort(&m);
    forget_batches();
}
END_TEST

/* Some of its replicas may not know the type. */
START_TEST(a_target_of_a_lower_level_refuses_newer_types)
{
    say(&source, "bf.insert a capacity %u items 1 2 3 4 5", _i == 0 ? 100 : 1000000);
    target.level = LEVEL_DOCUMENTS - 1;
    moving_begin(&m, SLOT_A);
    const char *reply = "+OK";
    for (unsigned i = 0; i < 10 && reply[0] == '+'; i++) {
        store_migration_step(m.migration, m.batch_bytes);
        if (store_migration_batch(m.migration).iov_len > 0) {
            reply = arrive(&target, m.from, m.epoch, ++m.batches, store_migration_batch(m.migration));
            store_migration_clear(m.migration);
        }
    }
    ck_assert_ptr_nonnull(strstr(reply, "value"));
    store_migration_end(m.migration);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("migration");
    TCase *tests = tcase_create("migration");
    tcase_set_timeout(tests, 30);
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, revisions_and_tokens_rise);
    tcase_add_test(tests, a_watched_key_that_came_and_went_at_the_source_has_changed);
    tcase_add_test(tests, the_target_expires_nothing_before_it_opens);
    tcase_add_loop_test(tests, a_target_of_a_lower_level_refuses_newer_types, 0, 2);
    tcase_add_test(tests, fills_end_with_the_move);
    tcase_add_test(tests, receipts_and_loaded_scripts_are_copied);
    tcase_add_test(tests, indexes_are_copied_to_all_shards_but_the_first);
    tcase_add_loop_test(tests, a_large_document_is_not_indexed_after_each_piece, 0, 2);
    tcase_add_test(tests, a_ledger_is_protected_only_where_it_is_owned);
    tcase_add_test(tests, many_keys_move_and_their_leftovers_go);
    tcase_add_loop_test(tests, a_busy_large_value_is_sent_once, 0, sizeof large / sizeof large[0]);
    tcase_add_loop_test(tests, what_changes_while_a_large_value_is_sent_is_part_of_the_walk, 0, 2);
    tcase_add_loop_test(tests, writers_that_outrun_the_walk_leave_a_backlog, 0, 2);
    tcase_add_loop_test(tests, a_lost_change_is_noticed, 0, 6);
    tcase_add_loop_test(tests, a_flush_or_a_snapshot_breaks_the_migration, 0, 3);
    tcase_add_test(tests, a_long_string_may_be_flushed_and_come_back_short);
    tcase_add_loop_test(tests, a_compressed_string_moves_as_it_is, 0, 15);
    tcase_add_loop_test(tests, a_damaged_batch_leaves_replicas_equal, 0, 3);
    tcase_add_test(tests, a_batch_is_applied_once_and_within_its_bound);
    tcase_add_test(tests, the_bytes_of_a_batch_and_of_the_table_are_pinned);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
