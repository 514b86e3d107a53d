/* Compressed strings: no command, observer, snapshot or move may show a difference from plain ones. */
#include "base/levels.h"
#include "store/effect.h"
#include "store/value/compressed.h"
#include "tests/unit/admitted.h"
#include "tests/unit/golden.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/store_probe.h"

#define TEXT_MAX 300000u

struct watched {
    struct probe probe;
    struct store_observer observer;
    struct bytes effects;
};
static struct watched plain, packed;
static char text[TEXT_MAX + 1];

static void changed_cb(void *ctx, const struct store_change *change)
{
    struct store_effect effect;

    store_effect_of(change, 10000, 100000, &effect);
    bytes_add(ctx, &effect.kind, sizeof effect.kind);
    if (effect.kind == STORE_EFFECT_VALUE) {
        bytes_add(ctx, effect.value.iov_base, effect.value.iov_len);
    }
    for (unsigned i = 0; i < effect.n_head + effect.n_tail; i++) {
        const struct iovec word = i < effect.n_head ? effect.head[i] : effect.tail[i - effect.n_head];
        bytes_add(ctx, word.iov_base, word.iov_len);
    }
    store_effect_fini(&effect);
}

static void watch(struct watched *w, bool compresses)
{
    *w = (struct watched){.observer = {.changed = changed_cb, .ctx = &w->effects}};
    probe_init(&w->probe);
    w->probe.compresses = compresses;
    store_observe(w->probe.store, &w->observer);
}

static void setup(void)
{
    watch(&plain, false);
    watch(&packed, true);
}

static void teardown(void)
{
    probe_fini(&plain.probe);
    probe_fini(&packed.probe);
    bytes_fini(&plain.effects);
    bytes_fini(&packed.effects);
}

/* Digits. Each random run comes `times` times. */
static void make_text(size_t len, size_t times)
{
    uint64_t random = 1;

    for (size_t i = 0; i < len; i++) {
        random = random * UINT64_C(6364136223846793005) + 1;
        text[i] = (char)(i / 32 % times == 0 ? '0' + (int)(random >> 33) % (times > 1 ? 10 : 64) : text[i - 32]);
    }
    text[len] = '\0';
}

/* @ stands for the text. */
static const char *run(struct watched *w, const char *script)
{
    struct bytes line = {0};

    for (const char *c = script; c <= script + strlen(script); c++) {
        bytes_add(&line, *c == '@' ? text : c, *c == '@' ? strlen(text) : 1);
    }
    const char *reply = probe_script(&w->probe, (const char *)line.data);
    bytes_fini(&line);
    return reply;
}

static void run_both(const char *script)
{
    run(&plain, script);
    run(&packed, script);
    ck_assert_msg(plain.probe.len == packed.probe.len &&
                      memcmp(plain.probe.text, packed.probe.text, plain.probe.len) == 0,
                  "%s: %.60s, but plain %.60s", script, packed.probe.text, plain.probe.text);
}

static struct store_stats stats_of(const struct store *store)
{
    struct store_stats stats;

    store_stats(store, &stats);
    return stats;
}

/* Each begins with two compressed strings, a and b, and ends with `compressed` ones. */
static const struct {
    const char *script;
    unsigned compressed;
} rows[] = {
    {"GET a", 2},
    {"STRLEN a", 2},
    {"GETRANGE a 7 -9", 2},
    {"DUMP a", 2},
    {"TYPE a", 2},
    {"DIGEST a", 2},
    {"OBJECT ENCODING a", 2},
    {"GETBIT a 2003", 2},
    {"BITCOUNT a 3 -4", 2},
    {"BITPOS a 1 -20", 2},
    {"BITFIELD_RO a GET u32 2000", 2},
    {"LCS a b", 2},
    {"LCS a c", 2},
    {"BITOP XOR c a b", 2},
    {"BITOP NOT a a", 1},
    {"PFCOUNT a", 2},
    {"PFADD a x", 2},
    {"INCR a", 2},
    {"INCREX a", 2},
    {"LPUSH a x", 2},
    {"APPEND a x", 1},
    {"APPEND b @", 1},
    {"APPEND c @", 2},
    {"SETRANGE b 5 xy", 1},
    {"SETRANGE a 400000 x", 1},
    {"SETRANGE a 0 ''", 2},
    {"SETBIT a 0 1", 1},
    {"SETBIT a 0 0", 2},
    {"BITFIELD b GET u8 0 INCRBY u8 80 1 GET u32 80", 1},
    {"EXPIRE a 100", 2},
    {"PERSIST b", 2},
    {"GETEX a EX 5", 2},
    {"GETDEL a", 1},
    {"RENAME a b", 1},
    {"COPY b c", 3},
    {"MOVE a 1", 2},
    {"FLUSHALL", 0},
    {"SET a x GET", 1},
    {"SET b x@ KEEPTTL", 2},
    {"SET a x IFEQ @", 1},
    {"SET a x IFNE @", 2},
    {"DELIFEQ a @", 1},
    {"DELEX b IFEQ y@", 2},
    {"SETNX c @", 3},
    {"SETEX c 9 @", 3},
    {"PSETEX c 9 @", 3},
    {"GETSET a y@", 2},
    {"MSET c @ d x e y@", 4},
    {"MSETNX c @ d y@", 4},
    {"MSETEX 1 c @ EX 9", 3},
    {"SET @ x; GET @", 2},
    {"SET c HYLL@", 2},
    {"HSET h f @", 2},
    {"IDMP p 1 SET c @; IDMP p 1 SET c @", 3},
    {"CHECK IFEQ a @ SET c y@", 3},
    {"CHECK FENCE a 1 SET c x", 2},
    {"RPUSH l b c a d; SET d 9; SORT l BY * ALPHA GET * GET #", 2},
    {"RPUSH l a b; SORT l BY * ALPHA DESC GET * STORE m; LRANGE m 0 -1", 2},
};
static const size_t lengths[] = {300, 5000, 40000, TEXT_MAX};
#define LENGTHS ((int)(sizeof lengths / sizeof *lengths))

START_TEST(commands_observers_and_snapshots_see_no_difference)
{
    struct bytes stream = {0};

    make_text(lengths[_i % LENGTHS], 3);
    run_both("SET a @; SET b !@ EX 100");
    const uint64_t digest = store_digest(packed.probe.store);
    struct store_snapshot *running = begin(packed.probe.store);
    run_both(rows[_i / LENGTHS].script);
    run_both("MGET a b c d e");
    run_both("PTTL b");
    ck_assert_uint_eq(plain.effects.len, packed.effects.len);
    ck_assert_mem_eq(plain.effects.data, packed.effects.data, plain.effects.len);
    const struct store_stats stats = stats_of(packed.probe.store);
    ck_assert_uint_eq(stats.compressed_keys, rows[_i / LENGTHS].compressed);
    ck_assert_uint_eq(store_memory(packed.probe.store) + stats.saved_bytes, store_memory(plain.probe.store));

    finish_into(running, 4096, &stream);
    struct store *loaded = load_ok(&stream, 7);
    ck_assert_uint_eq(store_digest(loaded), digest);
    store_free(loaded);
    bytes_fini(&stream);
    stream = snapshot_all(packed.probe.store);
    loaded = load_ok(&stream, 7);
    ck_assert_same(loaded, packed.probe.store);
    ck_assert_uint_eq(stats_of(loaded).saved_bytes, stats.saved_bytes);
    store_free(loaded);
    bytes_fini(&stream);
    probe_advance(&packed.probe, 200000);
    probe_advance(&plain.probe, 200000);
    run_both("DBSIZE");
}
END_TEST

/* Flags are stored after the value, which may be compressed. */
START_TEST(commands_and_observers_see_no_flags)
{
    packed.probe.compresses = _i % 2;
    make_text(lengths[_i / 2 % LENGTHS], 3);
    run(&plain, "SET a @; SET b !@ EX 100");
    run(&packed, "memcached.set a @ FLAGS 1; memcached.set b !@ EXPTIME 100 FLAGS 825307441");
    run_both(rows[_i / 2 / LENGTHS].script);
    run_both("MGET a b c d e");
    ck_assert_uint_eq(plain.effects.len, packed.effects.len);
    ck_assert_mem_eq(plain.effects.data, packed.effects.data, plain.effects.len);
    struct bytes stream = snapshot_all(packed.probe.store);
    struct store *loaded = load_ok(&stream, 7);
    ck_assert_same(loaded, packed.probe.store);
    store_free(loaded);
    bytes_fini(&stream);
}
END_TEST

START_TEST(a_long_number_is_a_number)
{
    make_text(300, 3);
    run_both("MSET a 1.@ b 0.@; RPUSH l a b; SORT l BY *");
    ck_assert_uint_eq(stats_of(packed.probe.store).compressed_keys, 2);
    run_both("INCREX b BYFLOAT 1");
    run_both("INCRBYFLOAT a 1");
    ck_assert_mem_eq(packed.probe.text, "$2.", 3);
}
END_TEST

START_TEST(short_and_random_strings_and_older_levels_stay_plain)
{
    make_text(COMPRESSED_PLAIN_MIN - 1, 8);
    run_both("SET a @");
    make_text(5000, 1);
    run_both("SET b @");
    make_text(5000, 3);
    plain.probe.level = packed.probe.level = LEVEL_COMPRESSION - 1;
    run_both("SET c @");
    ck_assert_same(plain.probe.store, packed.probe.store);
}
END_TEST

static uint64_t bound_of(struct store *store, const char *script)
{
    struct iovec argv[8];
    struct store_request request = {.argv = argv};

    for (const char *at = script; *at != '\0'; at += strspn(at, " ")) {
        argv[request.argc++] = (struct iovec){(void *)(uintptr_t)at, strcspn(at, " ")};
        at += strcspn(at, " ");
    }
    request.command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    return admitted_bytes(store, &request);
}

START_TEST(admission_counts_the_expansion_of_an_edit)
{
    static const char *const edits[] = {"APPEND b x", "SETRANGE b 0 x", "SETBIT b 0 1", "BITFIELD b SET u8 0 1"};

    make_text(TEXT_MAX, 100);
    run(&packed, "SET a @");
    const uint64_t before = store_memory(packed.probe.store), moved = bound_of(packed.probe.store, "RENAME a b");
    const uint64_t edited = bound_of(packed.probe.store, edits[_i]);
    run(&packed, "RENAME a b");
    run(&packed, edits[_i]);
    ck_assert_uint_gt(store_memory(packed.probe.store), TEXT_MAX);
    ck_assert_uint_le(store_memory(packed.probe.store), before + moved + edited);
}
END_TEST

START_TEST(the_bytes_of_an_entry_are_pinned)
{
    uint8_t entry[64];
    const size_t len = golden_read("entry-compressed.hex", entry, sizeof entry);

    ck_assert_int_eq(store_entry_check(entry, len), STORE_OK);
    store_apply(plain.probe.store, entry, len, NULL);
    ck_assert_str_eq(run(&plain, "GETRANGE k 290 -1"), "$ababavwxyz");
    ck_assert_uint_eq(stats_of(plain.probe.store).saved_bytes, 300 - 17);
    ck_assert_uint_eq(store_digest(plain.probe.store), UINT64_C(11781260970211965000));
    ck_assert_int_eq(store_record_check(entry + 16, len - 16), STORE_MALFORMED);
    entry[2] = LEVEL_COMPRESSION - 1;
    ck_assert_int_eq(store_entry_check(entry, len), STORE_VERSION);
    entry[1] = 0;
    ck_assert_int_eq(store_entry_check(entry, len), STORE_MALFORMED);
}
END_TEST

/* compressed_expand asserts that the library agrees. */
START_TEST(a_damaged_block_is_refused_or_expands_to_its_length)
{
    static uint8_t block[600], out[COMPRESSED_PLAIN_MAX];
    unsigned valid = 0;

    make_text(sizeof block, 3);
    const struct iovec bytes = {block, compressed_write(block, (struct iovec){text, sizeof block})};
    for (size_t at = 0; at < bytes.iov_len; at++) {
        ck_assert(!compressed_is_valid((struct iovec){block, at}));
        for (unsigned i = 0; i <= UINT8_MAX; i++, block[at]++) {
            if (compressed_is_valid(bytes)) {
                compressed_expand(out, bytes);
                valid++;
            }
        }
    }
    ck_assert_uint_gt(valid, bytes.iov_len);
    ck_assert_uint_lt(valid, bytes.iov_len * UINT8_MAX);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("compression");
    TCase *tests = tcase_create("compression");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_loop_test(tests, commands_observers_and_snapshots_see_no_difference, 0,
                        LENGTHS * (int)(sizeof rows / sizeof *rows));
    tcase_add_loop_test(tests, commands_and_observers_see_no_flags, 0, 2 * LENGTHS * (int)(sizeof rows / sizeof *rows));
    tcase_add_test(tests, a_long_number_is_a_number);
    tcase_add_test(tests, short_and_random_strings_and_older_levels_stay_plain);
    tcase_add_loop_test(tests, admission_counts_the_expansion_of_an_edit, 0, 4);
    tcase_add_test(tests, the_bytes_of_an_entry_are_pinned);
    tcase_add_test(tests, a_damaged_block_is_refused_or_expands_to_its_length);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
