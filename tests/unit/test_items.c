/* Memcached's items in the store: their commands, and their flags wherever a value goes. */
#include "store/keyspace/plain.h"
#include "store/keyspace/relocate.h"
#include "tests/unit/golden.h"
#include "tests/unit/migration_probe.h"
#include "tests/unit/snapshot_probe.h"

#define NOT_FOUND ":3"
#define EXISTS ":4"
#define NOT_STORED ":5"
#define NOT_NUMERIC ":6"
#define SET "memcached.set k v FLAGS 7; "
#define GET "; memcached.get k"

/* A reply has the result, flags, CAS value, TTL, size and value. */
static const struct probe_row rows[] = {
    {"memcached.set k value FLAGS 4294967295 EXPTIME 9" GET, "*6 :0 :4294967295 :1 :9 :5 $value"},
    {"memcached.set k '' FLAGS 1" GET, "*6 :0 :1 :1 :-1 :0 $"},
    {"memcached.set k v EXPTIME 2592000" GET, "*6 :0 :0 :1 :2592000 :1 $v"},
    {"memcached.set k v EXPTIME 2592001" GET, NOT_FOUND},
    {"memcached.set k v EXPTIME 1700000050" GET, "*6 :0 :0 :1 :50 :1 $v"},
    {SET "memcached.set k w EXPTIME -1" GET, NOT_FOUND},
    {SET "memcached.set k w NX", NOT_STORED},
    {"memcached.set k w XX", NOT_STORED},
    {SET "memcached.set k w CAS 2", EXISTS},
    {SET "memcached.set k w CAS 0", EXISTS},
    {SET "memcached.set k w CAS 1" GET, "*6 :0 :0 :2 :-1 :1 $w"},
    {"memcached.set k w CAS 1", NOT_FOUND},
    {SET "memcached.delete k CAS 2", EXISTS},
    {SET "memcached.delete k CAS 1" GET, NOT_FOUND},
    {SET "memcached.touch k EXPTIME 5" GET, "*6 :0 :7 :1 :5 :1 $v"},
    {SET "memcached.touch k EXPTIME 5; memcached.gat k EXPTIME 0", "*6 :0 :7 :1 :-1 :1 $v"},
    {SET "memcached.gat k EXPTIME -1", "*6 :0 :7 :1 :0 :1 $v"},
    {SET "memcached.gat k EXPTIME -1" GET, NOT_FOUND},
    {SET "EXPIRE k 5; memcached.append k a; memcached.append k b PREPEND FLAGS 1" GET, "*6 :0 :7 :4 :5 :3 $bva"},
    {SET "memcached.append k ab MAXLEN 6", NOT_STORED},
    {SET "memcached.append k ab MAXLEN 7; GET k", "$vab"},
    {"memcached.append k a", NOT_STORED},
    {"SET k v EX 5; memcached.append k ab", "*6 :0 :0 :2 :5 :3 $"},
    {"SET k v EX 5; memcached.append k ab" GET, "*6 :0 :0 :2 :5 :3 $vab"},
    {"memcached.append k a VIVIFY 4 FLAGS 2" GET, "*6 :0 :2 :1 :4 :1 $a"},
    {"memcached.set k 18446744073709551615 FLAGS 1 EXPTIME 3; memcached.incr k 2", "*6 :0 :1 :2 :3 :1 $1"},
    {"SET k \\_+05\\_x; memcached.decr k 9", "*6 :0 :0 :2 :-1 :1 $0"},
    {"SET k 18446744073709551616; memcached.incr k 1", NOT_NUMERIC},
    {"SET k -1; memcached.incr k 1", NOT_NUMERIC},
    {"memcached.incr k 1", NOT_FOUND},
    {"memcached.incr k 1 VIVIFY 8 INITIAL 40", "*6 :0 :0 :1 :8 :2 $40"},
    /* Another type is no item, and only a plain set replaces it. */
    {"RPUSH k x" GET, NOT_FOUND},
    {"RPUSH k x; memcached.delete k; memcached.touch k EXPTIME -1; memcached.incr k 1 VIVIFY 0; "
     "memcached.append k a VIVIFY 0; memcached.set k v NX; memcached.set k v XX; memcached.set k v CAS 1; LLEN k",
     ":1"},
    /* Redis's commands */
    {SET "EXPIRE k 5; RENAME k a; COPY a k" GET, "*6 :0 :7 :4 :5 :1 $v"},
    {SET "SET k w" GET, "*6 :0 :0 :2 :-1 :1 $w"},
    {SET "APPEND k w" GET, "*6 :0 :0 :2 :-1 :2 $vw"},
    {"memcached.set k 41 FLAGS 1; INCR k", ":42"},
    {"memcached.set k 41 FLAGS 1; OBJECT ENCODING k", "$int"},
    {"memcached.set k 41 FLAGS 1; INCREX k", "*2 :42 :1"},
    {"CHECK NX k memcached.set k v", "-ERR IDMP and CHECK need a command on keys behind them"},
    /* Malformed calls */
    {"memcached.set k v FLAGS 4294967296", "-ERR syntax error"},
    {"memcached.set k v FLAGS", "-ERR syntax error"},
    {"memcached.set k v EXPTIME 9223372036854775807", "-ERR syntax error"},
    {"memcached.delete k NX", "-ERR syntax error"},
};

START_TEST(commands_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

START_TEST(one_client_wins_a_lease_and_stores_with_its_token)
{
    struct probe p;
    char *end;

    probe_init(&p);
    ck_assert_mem_eq(say(&p, "memcached.gat k VIVIFY 30"), "*6 :1 :0 :", 10);
    const unsigned long long token = strtoull(p.text + 10, &end, 10);
    ck_assert_str_eq(end, " :30 :0 $");
    ck_assert_mem_eq(say(&p, "memcached.gat k VIVIFY 30"), "*6 :2", 5);
    expect_reply(say(&p, "GETFILL k PX 100"), "*2 _ :0");
    expect_reply(say(&p, "memcached.set k v CAS %llu", token + 1), NOT_FOUND);
    ck_assert_mem_eq(say(&p, "memcached.set k v EXPTIME 20 CAS %llu", token), "*6 :0", 5);
    ck_assert_mem_eq(say(&p, "memcached.gat k RECACHE 10"), "*6 :0", 5);
    probe_advance(&p, 15000);
    expect_reply(say(&p, "memcached.gat k RECACHE 10"), "*6 :1 :0 :2 :5 :1 $v");
    expect_reply(say(&p, "memcached.gat k RECACHE 10 EXPTIME 4"), "*6 :2 :0 :2 :4 :1 $v");
    probe_advance(&p, 5000);
    ck_assert_mem_eq(say(&p, "memcached.gat k VIVIFY 30"), "*6 :1", 5);
    const unsigned long long next = strtoull(p.text + 10, NULL, 10);
    expect_reply(say(&p, "memcached.delete k"), NOT_FOUND);
    expect_reply(say(&p, "memcached.set k stale CAS %llu", next), NOT_FOUND);
    probe_fini(&p);
}
END_TEST

/* A value of one letter, so that it can be compressed. */
static void set_item(struct probe *p, const char *name, size_t len, const char *flags)
{
    char *value = memset(malloc(len), 'x', len);
    const struct iovec argv[] = {arg_of("memcached.set"), arg_of(name), {value, len}, arg_of("FLAGS"), arg_of(flags)};

    if (len < PROBE_BATCH_BYTES_MAX) {
        ck_assert_mem_eq(execute(p, argv, 5), "*6 :0", 5);
    } else {
        struct bytes entry = entry_of(p->time_ms, argv, 5);
        store_apply(p->store, entry.data, entry.len, NULL);
        bytes_fini(&entry);
    }
    free(value);
}

static void expect_item(const struct store *store, const char *name, size_t len, uint32_t flags)
{
    const struct key *key = keyspace_find(store, arg_of(name));

    ck_assert_ptr_nonnull(key);
    ck_assert_uint_eq(key_flags(key), flags);
    const struct plain plain = plain_open(NULL, key);
    ck_assert_uint_eq(plain.bytes.iov_len, len);
    ck_assert_uint_eq(key_value_bytes(key), len);
    ck_assert_ptr_null(memchr(plain.bytes.iov_base, '\0', len));
    plain_close(&plain);
}

static const size_t lengths[] = {1, 300, 9000, 300000, RELOCATE_BYTES_MIN + 1};
#define CASES (2 * (int)(sizeof lengths / sizeof *lengths))

/* A touched key keeps its revision, by which a snapshot usually tells the keys that have changed. */
START_TEST(a_running_snapshot_has_items_as_they_were_before_a_touch)
{
    struct probe p;
    struct bytes stream = {0};
    const size_t len = lengths[_i / 2];

    probe_init(&p);
    p.compresses = _i % 2;
    set_item(&p, "flagged", len, "7");
    set_item(&p, "plain", len, "0");
    for (unsigned steps = 0; steps < 4; steps++) {
        const uint64_t digest = store_digest(p.store);
        struct store_snapshot *snapshot = begin(p.store);
        bool is_done = false;
        for (unsigned i = 0; i < steps && !is_done; i++) {
            is_done = step_into(snapshot, len * 2 / 3 + 1, &stream) != STORE_SNAPSHOT_MORE;
        }
        for (unsigned time = 0; time < 3; time++) {
            say(&p, "memcached.touch flagged EXPTIME %u", time == 1 ? 0 : 100 + steps);
            say(&p, "memcached.touch plain EXPTIME %u", time == 1 ? 0 : 100 + steps);
        }
        if (is_done) {
            store_snapshot_end(snapshot);
        } else {
            finish_into(snapshot, 65536, &stream);
        }
        struct store *loaded = load_ok(&stream, 7);
        ck_assert_uint_eq(store_digest(loaded), digest);
        expect_item(loaded, "flagged", len, 7);
        expect_item(loaded, "plain", len, 0);
        store_free(loaded);
        bytes_fini(&stream);
        stream = (struct bytes){0};
    }
    probe_fini(&p);
}
END_TEST

START_TEST(a_snapshot_outlasts_the_touches_of_many_items)
{
    enum { ITEMS = 70000 };
    struct probe p;
    struct bytes stream = {0};

    probe_init(&p);
    for (unsigned i = 0; i < ITEMS; i++) {
        say(&p, "memcached.set %u v", i);
    }
    const uint64_t digest = store_digest(p.store);
    struct store_snapshot *snapshot = begin(p.store);
    for (unsigned i = 0; i < ITEMS; i++) {
        say(&p, "memcached.touch %u EXPTIME 100", i);
    }
    finish_into(snapshot, 65536, &stream);
    struct store *loaded = load_ok(&stream, 7);
    ck_assert_uint_eq(store_digest(loaded), digest);
    store_free(loaded);
    bytes_fini(&stream);
    probe_fini(&p);
}
END_TEST

/* The items change between the steps of the move, also while their ranges are being sent. */
START_TEST(flags_move_with_their_slot)
{
    struct probe source, target;
    struct moving m = {.source = &source, .target = &target, .batch_bytes = 16384};
    const size_t len = lengths[_i / 2];

    probe_init(&source);
    probe_init(&target);
    source.compresses = _i % 2;
    OK(&source, "lockstep.slots first");
    OK(&target, "lockstep.slots join 1");
    set_item(&source, "kept", len, "7");
    set_item(&source, "cleared", len, "8");
    set_item(&source, "given", len, "0");
    moving_begin(&m, "0-16383");
    (void)moving_step(&m);
    say(&source, "memcached.touch kept EXPTIME 100");
    (void)moving_step(&m);
    say(&source, "SETRANGE cleared 0 y");
    set_item(&source, "given", len, "9");
    moving_complete(&m);
    expect_item(target.store, "kept", len, 7);
    expect_item(target.store, "cleared", len, 0);
    expect_item(target.store, "given", len, 9);
    expect_reply(say(&target, "TTL kept"), ":100");
    probe_fini(&source);
    probe_fini(&target);
}
END_TEST

START_TEST(flags_count_in_digests_and_only_for_their_key)
{
    struct probe p[3];

    for (unsigned i = 0; i < 3; i++) {
        probe_init(&p[i]);
    }
    say(&p[0], "SET k v");
    say(&p[1], "memcached.set k v FLAGS 0");
    say(&p[2], "memcached.set k v FLAGS 1");
    ck_assert_same(p[0].store, p[1].store);
    ck_assert_uint_ne(store_digest(p[2].store), store_digest(p[0].store));
    ck_assert_uint_eq(store_memory(p[2].store), store_memory(p[0].store) + 4);
    for (unsigned i = 0; i < 3; i++) {
        probe_fini(&p[i]);
    }
}
END_TEST

START_TEST(the_bytes_of_a_snapshot_are_pinned)
{
    uint8_t bytes[4096];
    const struct bytes stream = {.data = bytes, .len = golden_read("snapshot-flags.hex", bytes, sizeof bytes)};
    struct store *loaded = load_ok(&stream, 7);

    expect_item(loaded, "plain", 3, 0x01020304);
    expect_item(loaded, "compressed", 300, 5);
    store_free(loaded);
}
END_TEST

START_TEST(a_malformed_encoding_is_refused)
{
    ck_assert(plain_is_valid_encoding(KEY_FLAGGED, (struct iovec){"\1\0\0\0", 4}));
    ck_assert(!plain_is_valid_encoding(KEY_FLAGGED, (struct iovec){"\1\0\0", 3}));
    ck_assert(!plain_is_valid_encoding(KEY_FLAGGED, (struct iovec){"v\0\0\0\0", 5}));
    ck_assert(!plain_is_valid_encoding(KEY_COMPRESSED_FLAGGED, (struct iovec){"value\1\0\0\0", 9}));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("items");
    TCase *tests = tcase_create("items");
    tcase_add_loop_test(tests, commands_reply, 0, (int)(sizeof rows / sizeof *rows));
    tcase_add_test(tests, one_client_wins_a_lease_and_stores_with_its_token);
    tcase_add_loop_test(tests, a_running_snapshot_has_items_as_they_were_before_a_touch, 0, CASES);
    tcase_add_test(tests, a_snapshot_outlasts_the_touches_of_many_items);
    tcase_add_loop_test(tests, flags_move_with_their_slot, 0, CASES);
    tcase_add_test(tests, flags_count_in_digests_and_only_for_their_key);
    tcase_add_test(tests, the_bytes_of_a_snapshot_are_pinned);
    tcase_add_test(tests, a_malformed_encoding_is_refused);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
