/* The table of slots in one store: its commands, what an entry executes, and which keys are hidden. */

#include "store/arg.h"
#include "store/eviction.h"
#include "store/export.h"
#include "store/keyspace/keyspace.h"
#include "store/slots.h"
#include "store/slots/table.h"
#include "tests/unit/admitted.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/store_probe.h"
#include "store/prefixes.h"

/* Key a is in slot 15495, and b in 3300. The epoch of the first move is the time. */
#define SLOT_A 15495u
#define EPOCH "1700000000000"
#define SOON "1700000005000"
#define DO "lockstep.slots "
#define FIRST DO "first; "
#define SENDING FIRST DO "begin 1 15495; "
#define FREEZE DO "freeze " EPOCH " " SOON "; "
#define FROZEN SENDING FREEZE
#define GIVEN FROZEN DO "give " EPOCH "; "
#define ABORTED FROZEN DO "abort " EPOCH "; "
#define JOINED DO "join 1; "
#define EXPECT DO "expect 0 7 15495 0 0"
#define EXPECTED JOINED EXPECT "; "
#define NO_KEYS "5980453659938128651" /* the checksum */
#define READY EXPECTED DO "ready 0 7 0 " NO_KEYS "; "
#define OPEN DO "open 0 7 1000 1999999999999999 " EPOCH
#define OPENED READY OPEN "; "

#define FREEZE_PREFIX "lockstep.prefix freeze a: 99999999999999"
#define FOLLOW(revision, frozen) "lockstep.prefix follow " revision " 0 " frozen " us: us"

#define OUTDATED "-TRYAGAIN the shard has newer prefixes"
#define NO_MOVE "-ERR there is no such move, or it is in another stage"
#define BUSY "-ERR the shard takes part in another move"
#define ENDED "-ERR the move has ended, or its epoch is too low"
#define SYNTAX "-ERR syntax error"

static const struct {
    const char *script, *reply;
    bool changes; /* the last command */
} rows[] = {
    {DO "first", "+OK", true},
    {FIRST DO "first", "+OK", false},
    {FIRST DO "join 1", "-ERR this is another shard already", false},
    {JOINED DO "join 1", "+OK", false},
    {DO "join 0", SYNTAX, false},
    {DO "join 64", SYNTAX, false},
    {"set a 1; " DO "join 1", "-ERR only a cluster without keys can become a further shard", false},
    /* Prefixes */
    {"lockstep.prefix first '' eu; " DO "first", "+OK", true},
    {"lockstep.prefix freeze a: 99999999999999; " DO "first", "-TRYAGAIN a prefix is being given away", false},
    {FIRST "lockstep.prefix first '' eu", "-" STORE_PREFIXES_SHARDED, false},
    {JOINED FREEZE_PREFIX, "-" STORE_PREFIXES_SHARDED, false},
    {JOINED "lockstep.prefix receive us: 1 1", "-" STORE_PREFIXES_SHARDED, false},
    {FIRST FOLLOW("9", "''"), "-" STORE_PREFIXES_SHARDED, false},
    {FIRST FREEZE_PREFIX "; lockstep.prefix freeze b: 99999999999999", "-" STORE_PREFIX_BUSY, false},
    {FIRST FREEZE_PREFIX "; " DO "begin 1 5", "-" STORE_PREFIX_BUSY, false},
    {FIRST DO "begin 1 5; " FREEZE_PREFIX, "-" STORE_PREFIX_SLOTS_MOVE, false},
    {FIRST FREEZE_PREFIX "; lockstep.prefix give a: 2 us", "-" STORE_PREFIXES_SHARDED, false},
    {FIRST FREEZE_PREFIX "; lockstep.prefix give a: 2 + 9 9", "+OK", true},
    {FIRST FREEZE_PREFIX "; lockstep.prefix give a: 2 us 9", SYNTAX, false},
    {FIRST FREEZE_PREFIX "; lockstep.prefix give a: 2 us 9 9", "+OK", true},
    {FOLLOW("9", "''") "; " DO "join 1", "+OK", true},
    {JOINED FOLLOW("0", "''"), OUTDATED, false},
    {JOINED FOLLOW("9", "''") "; " FOLLOW("8", "''"), OUTDATED, false},
    {JOINED FOLLOW("9", "a:") "; " FOLLOW("9", "a:"), "+OK", true},
    {JOINED FOLLOW("9", "a:") "; " FOLLOW("9", "''") "; " FOLLOW("9", "a:"), OUTDATED, false},
    {JOINED FOLLOW("9", "a:") "; " EXPECT, "-" STORE_PREFIX_BUSY, false},
    {EXPECTED FOLLOW("9", "a:"), "-" STORE_PREFIX_SLOTS_MOVE, false},
    {EXPECTED FOLLOW("9", "''") "; " DO "ready 0 7 0 " NO_KEYS, "-ERR the checksums of source and target differ",
     false},
    {JOINED "lockstep.prefix copy '' eu", "-" STORE_PREFIXES_SHARDED, false},
    {"lockstep.prefix first '' eu; " FIRST "lockstep.prefix receive us: 1 1", "+OK", true},
    {"lockstep.prefix copy '' eu us: ''", "+OK", true},
    {"lockstep.prefix copy '' eu; lockstep.prefix copy a: us", "-ERR this group has prefixes or keys already", false},
    {"set a 1; lockstep.prefix copy '' eu", "-ERR this group has prefixes or keys already", false},
    /* Others */
    {DO "begin 1 5", "-ERR the cluster is not sharded", false},
    {FIRST DO "only", "+OK", true},
    {DO "only", "+OK", false},
    {SENDING DO "only", BUSY, false},
    {JOINED DO "only", "-ERR other shards own slots", false},
    {FIRST DO "nothing", SYNTAX, false},
    /* Hints */
    {JOINED DO "learn 0 1 0-99 2 5 100", "+OK", true},
    {JOINED DO "learn 0 5 7; " DO "learn 2 5 7 3 4 7", "+OK", false},
    {JOINED DO "learn 1 5 7", "+OK", false},
    {FIRST DO "learn 1 5 7", "+OK", false},
    {JOINED DO "learn 0 1 7 0 1", SYNTAX, false},
    {JOINED DO "learn 0 1 7 64 1 8", SYNTAX, false},
    /* The source */
    {FIRST DO "begin 1 5", ":" EPOCH, true},
    {ABORTED DO "finish " EPOCH "; " DO "begin 1 5", ":1700000000001", true},
    {FIRST DO "begin 0 5", SYNTAX, false},
    {FIRST DO "begin 1 ''", SYNTAX, false},
    {SENDING DO "begin 1 15495", BUSY, false},
    {JOINED DO "begin 0 5", "-ERR the shard does not own all of these slots", false},
    {SENDING DO "freeze 5 " SOON, NO_MOVE, false},
    {SENDING DO "freeze " EPOCH " " EPOCH, "-ERR the deadline of the freeze has passed, or is out of range", false},
    {FROZEN DO "freeze " EPOCH " 1700000009000", "+OK", false},
    {ABORTED DO "freeze " EPOCH " " SOON, NO_MOVE, false},
    {SENDING DO "give " EPOCH, NO_MOVE, false},
    {ABORTED DO "give " EPOCH, NO_MOVE, false},
    {GIVEN DO "finish " EPOCH "; " DO "give " EPOCH, "+OK", false},
    {GIVEN DO "abort " EPOCH, NO_MOVE, false},
    {ABORTED DO "abort " EPOCH, "+OK", false},
    {FROZEN DO "finish " EPOCH, NO_MOVE, false},
    {GIVEN DO "finish " EPOCH "; " DO "finish " EPOCH, "+OK", false},
    /* The target */
    {JOINED EXPECT, "+OK", true},
    {EXPECTED EXPECT, "+OK", false},
    {EXPECTED DO "expect 2 8 5 0 0", BUSY, false},
    {JOINED DO "expect 1 8 5 0 0", SYNTAX, false},
    {FIRST DO "expect 1 8 5 0 0", "-ERR the shard owns some of these slots", false},
    {JOINED DO "cancel 0 7; " EXPECT, ENDED, false},
    {READY DO "cancel 0 7; " EXPECT, ENDED, false},
    {JOINED DO "learn 2 7 15495; " EXPECT, ENDED, false},
    {"set a 1; " GIVEN DO "finish " EPOCH "; " DO "expect 1 " SOON " 15495 0 0",
     "-TRYAGAIN keys of an earlier move of these slots are still being dropped", false},
    {"set a 1; " GIVEN DO "finish " EPOCH "; " DO "drop 0 a; " DO "expect 1 " SOON " 15495 0 0", "+OK", true},
    {EXPECTED DO "ready 0 7 1 " NO_KEYS, "-ERR the target has not applied exactly these batches", false},
    {EXPECTED DO "ready 0 7 0 1", "-ERR the checksums of source and target differ", false},
    {EXPECTED OPEN, NO_MOVE, false},
    {READY DO "open 0 7 0 0 " SOON, "-" STORE_SLOTS_EARLY, false},
    {READY DO "open 0 7 281474976710655 0 0", SYNTAX, false},
    {OPENED OPEN, "+OK", false},
    {OPENED DO "cancel 0 7", NO_MOVE, false},
    {EXPECTED "lockstep.arrive 0 7 2 x", "-ERR this is not the next batch", false},
    {EXPECTED "lockstep.arrive 0 8 1 x", "-ERR the shard expects no such move", false},
    {READY "lockstep.arrive 0 7 1 x", "-ERR this is not the next batch", false},
    {EXPECTED "lockstep.arrive 0 7 1 x", "-ERR the batch is malformed, and the move has ended: its header is not valid",
     true},
    /* What an entry executes */
    {SENDING "set a 1", "+OK", true},
    {FROZEN "set a 1", "not here", false},
    {FROZEN "set b 1", "+OK", true},
    {FROZEN "mset b 1 a 1", "not here", false},
    {FROZEN "check nx a set b 1", "not here", false},
    {ABORTED "set a 1", "+OK", true},
    {GIVEN "set a 1", "not here", false},
    {EXPECTED "set a 1", "not here", false},
    {READY "set a 1", "not here", false},
    {OPENED "set a 1", "+OK", true},
    {OPENED "set b 1", "not here", false},
    {OPENED "lock a PX 100", ":2000000000000000", true},
    {FIRST "swapdb 0 1", "-ERR SWAPDB is not allowed in cluster mode", false},
    {FIRST "sort a by w*", "-ERR BY option of SORT denied in cluster mode: read the pattern's keys with GET or HGET",
     false},
    /* Flushes */
    {FROZEN "flushall", "not here", false},
    {READY "flushdb", "not here", false},
    {SENDING "flushdb; " DO "freeze " EPOCH " " SOON, NO_MOVE, false},
    {EXPECTED "flushall; lockstep.arrive 0 7 1 x", "-ERR the shard expects no such move", false},
    {GIVEN "set b 1; flushall; set a 1", "not here", false},
    /* Hidden keys */
    {"mset a 1 b 2; " FROZEN "dbsize", ":2", false},
    {"mset a 1 b 2; " GIVEN "dbsize", ":1", false},
    {"mset a 1 b 2; " GIVEN "keys *", "*1 $b", false},
    {"mset a 1 b 2; " GIVEN "scan 0", "*2 $0 *1 $b", false},
    {"set a 1; " GIVEN "randomkey", "_", false},
    {"mset a 1 b 2; " GIVEN "flushdb; set b 1; dbsize", ":1", false},
    {"mset a 1 b 2; " GIVEN DO "drop 0 b c", "+OK", false},
    {"set a 1; " FROZEN DO "drop 0 a", "+OK", false},
};

/* The store must be the same after a snapshot, with all that is derived. */
static void check_snapshot(struct store *store)
{
    struct bytes stream = snapshot_all(store);
    struct store *replaced = probe_store(PROBE_SEED);
    struct store_slot a, b;

    tell(replaced, DO "join 5");
    store_replace(replaced, load_ok(&stream, PROBE_SEED));
    ck_assert_same(store, replaced);
    ck_assert_uint_eq(store_slots_digest(replaced), store_slots_digest(store));
    if (store_is_sharded(store)) {
        store_slot(store, SLOT_A, &a);
        store_slot(replaced, SLOT_A, &b);
        ck_assert(a.state == b.state && a.owner == b.owner && a.epoch == b.epoch);
        ck_assert(a.keys == b.keys && a.bytes == b.bytes);
        ck_assert_int_eq(store_move(replaced)->stage, store_move(store)->stage);
    }
    store_free(replaced);
    bytes_fini(&stream);
}

START_TEST(a_command_is_executed_or_changes_nothing)
{
    struct probe p;
    char *script = strdup(rows[_i].script), *last = strrchr(script, ';');

    probe_init(&p);
    probe_advance(&p, 0);
    if (last != NULL) {
        *last = '\0';
        probe_script(&p, script);
    }
    const uint64_t before = store_digest(p.store);
    ck_assert_str_eq(probe_ask(&p, last != NULL ? last + 2 : script), rows[_i].reply);
    ck_assert_int_eq(store_digest(p.store) != before, rows[_i].changes);
    check_snapshot(p.store);
    probe_fini(&p);
    free(script);
}
END_TEST

/* The change feed of a prefix begins at the revision of its row. */
START_TEST(later_tables_keep_the_revision_at_which_a_prefix_came)
{
    struct probe p;
    struct store_prefix row;

    probe_init(&p);
    probe_script(&p, JOINED "lockstep.prefix follow 10 0 '' '' eu a: ''; "
                            "lockstep.prefix follow 20 0 '' '' eu a: '' b: ''; "
                            "lockstep.prefix follow 30 0 '' '' eu a: '' b: ''");
    ck_assert(store_prefix_at(p.store, 1, &row));
    ck_assert_uint_eq(row.revision, 1);
    ck_assert(store_prefix_at(p.store, 2, &row));
    ck_assert_uint_eq(row.revision, 20);
    ck_assert_str_eq(probe_ask(&p, "lockstep.prefix follow 29 0 '' '' eu a: ''"), OUTDATED);
    check_snapshot(p.store);
    probe_fini(&p);
}
END_TEST

/* A replica that has loaded a snapshot has parked no key yet. */
START_TEST(a_count_does_not_depend_on_parking)
{
    struct probe p;

    probe_init(&p);
    probe_script(&p, "set a 1 px 10; set b 1; " FROZEN "dbsize");
    probe_advance(&p, 15);
    const uint64_t while_parked = keyspace_size_live(p.store);
    slots_unpark(p.store);
    ck_assert_uint_eq(store_next_deadline_ms(p.store), PROBE_START_MS + 10);
    ck_assert_uint_eq(keyspace_size_live(p.store), while_parked);
    probe_fini(&p);
}
END_TEST

START_TEST(time_stands_still_for_frozen_keys_until_the_deadline)
{
    struct probe p;
    struct store_slot slot;

    probe_init(&p);
    probe_script(&p, "set a 1 px 10; set b 1 px 20; hset {a}h f 1 g 2; hpexpire {a}h 10 fields 1 f; " FROZEN "dbsize");
    const uint64_t memory = store_memory(p.store);
    probe_advance(&p, 15);
    ck_assert_uint_eq(store_memory(p.store), memory);
    ck_assert_uint_eq(store_next_deadline_ms(p.store), PROBE_START_MS + 20);
    probe_advance(&p, 4984);
    ck_assert_uint_eq(store_keys(p.store), 2);
    ck_assert_uint_eq(store_next_deadline_ms(p.store), PROBE_START_MS + 5000);
    ck_assert_int_eq(store_move(p.store)->stage, STORE_MOVE_FROZEN);

    p.time_ms++;
    ck_assert_str_eq(probe_ask(&p, DO "give " EPOCH), NO_MOVE);
    ck_assert_int_eq(store_move(p.store)->stage, STORE_MOVE_ABORTED);
    probe_advance(&p, 0);
    store_slot(p.store, SLOT_A, &slot);
    ck_assert(slot.state == STORE_SLOT_OPEN && slot.keys == 1 && slot.bytes == store_memory(p.store));
    ck_assert_uint_eq(store_next_deadline_ms(p.store), UINT64_MAX);
    probe_fini(&p);
}
END_TEST

static void log_cb(void *ctx, const struct store_change *change)
{
    append_text(ctx, 256, "%s ", store_event_name(change->event));
}

START_TEST(observers_hear_of_states_and_not_of_hidden_keys)
{
    struct probe p;
    char log[256] = "";
    struct store_observer observer = {.changed = log_cb, .ctx = log};

    probe_init(&p);
    store_observe(p.store, &observer);
    probe_script(&p, "set a 1; " GIVEN DO "learn 2 " SOON " 15495; " DO "finish " EPOCH "; " DO "drop 0 a");
    ck_assert_str_eq(log, "set slots slots slots ");
    ck_assert_uint_eq(store_memory(p.store), 0);
    probe_fini(&p);
}
END_TEST

START_TEST(keys_of_slots_that_are_not_open_are_no_victims)
{
    struct probe p;
    struct store_victim victim;
    struct store_database figures;

    probe_init(&p);
    store_set_policy(p.store, _i == 0 ? STORE_ALLKEYS_LRU : STORE_VOLATILE_TTL);
    probe_script(&p, "set a 1 px 100; " SENDING "dbsize");
    ck_assert(store_choose_victim(p.store, false, &victim));
    probe_script(&p, FREEZE "dbsize");
    ck_assert(!store_choose_victim(p.store, false, &victim));
    probe_script(&p, DO "give " EPOCH "; set b 1 px 200");
    ck_assert(store_choose_victim(p.store, false, &victim));
    ck_assert(arg_equal(victim.name, arg_of("b")));
    store_database(p.store, 0, &figures);
    ck_assert(figures.keys == 1 && figures.with_deadline == 1);
    ck_assert(store_keys(p.store) == 1 && store_keys_with_deadline(p.store) == 1);
    probe_fini(&p);
}
END_TEST

START_TEST(an_export_leaves_hidden_keys_out)
{
    struct probe p;
    struct bytes file = {0};
    struct store_export figures = {.put = bytes_add, .ctx = &file};

    probe_init(&p);
    probe_script(&p, "mset a 1 b 2; " GIVEN "dbsize");
    store_export_rdb(p.store, &figures);
    ck_assert_uint_eq(figures.keys, 1);
    bytes_fini(&file);
    probe_fini(&p);
}
END_TEST

struct pausing {
    struct store *store;
    uint64_t digest, keys;
    unsigned n;
};

static bool pause_cb(void *ctx)
{
    struct pausing *pausing = ctx;

    ck_assert_uint_eq(store_digest(pausing->store), pausing->digest);
    ck_assert_uint_eq(store_keys(pausing->store), pausing->keys);
    pausing->n++;
    return true;
}

/* Counting stops in database 0, before key a. */
static struct store *new_counting_store(void)
{
    struct store *store = probe_store(PROBE_SEED);

    set_filled(store, "a", 10, 0);
    tell(store, "move a 3");
    for (unsigned i = 0; i < 8; i++) {
        set_filled(store, (char[]){(char)('0' + i), '\0'}, (size_t)1 << 20, 0);
    }
    tell(store, DO "first");
    ck_assert(!store_slots_are_counted(store));
    return store;
}

START_TEST(a_move_counts_the_rest_with_pauses_that_show_the_figures_from_before)
{
    struct store *store = new_counting_store();
    struct pausing pausing = {.store = store, .digest = store_digest(store), .keys = 9};
    struct store_slot slot;

    store_set_pause(store, &(struct store_pause){.ask = pause_cb, .ctx = &pausing});
    tell(store, DO "begin 1 15495");
    ck_assert_uint_ge(pausing.n, 3);
    ck_assert(store_slots_are_counted(store));
    store_slot(store, SLOT_A, &slot);
    ck_assert_uint_eq(slot.keys, 1);
    store_free(store);
}
END_TEST

START_TEST(a_flush_ends_the_counting)
{
    struct store *store = new_counting_store();
    struct store_slot slot;

    tell(store, "flushall");
    tell(store, "set a 1");
    ck_assert(store_slots_are_counted(store));
    store_slot(store, SLOT_A, &slot);
    ck_assert(slot.keys == 1 && slot.bytes == store_memory(store));
    store_free(store);
}
END_TEST

static struct store_request request_of(const char *line, struct iovec argv[16])
{
    unsigned argc = 0;
    for (const char *at = line; *at != '\0'; at += *at == ' ') {
        argv[argc++] = (struct iovec){.iov_base = (void *)at, .iov_len = strcspn(at, " ")};
        at += argv[argc - 1].iov_len;
    }
    return (struct store_request){
        .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = argc};
}

static void ignore_cb(void *ctx, uint64_t hash)
{
    (void)ctx;
    (void)hash;
}

static const struct {
    const char *line;
    unsigned slot;
    bool names_its_keys;
    uint64_t growth;
} requests[] = {
    {"del a {a}b", SLOT_A, true, 0},
    {"del a b", STORE_SEVERAL_SLOTS, true, 0},
    {"spublish a m", SLOT_A, true, 0},
    {"publish a m", STORE_NO_SLOT, true, 0},
    {DO "freeze 1 2", STORE_NO_SLOT, false, 0},
    {DO "give 1", STORE_NO_SLOT, false, 0},
    {DO "open 0 1 1 1 1", STORE_NO_SLOT, false, 0},
    {DO "expect 0 1 5 10 1000", STORE_NO_SLOT, false, 1000},
    {DO "drop 0 a", STORE_NO_SLOT, true, 0},
    {DO "learn 0 1 5", STORE_NO_SLOT, true, 0},
    {"lockstep.arrive 0 1 1 x", STORE_NO_SLOT, true, 0},
};

START_TEST(what_is_known_of_a_request_before_it_is_applied)
{
    struct iovec argv[16];
    const struct store_request request = request_of(requests[_i].line, argv);
    struct store *store = probe_store(PROBE_SEED);
    struct bytes entry = entry_of(1, argv, request.argc);

    ck_assert_uint_eq(store_request_slot(NULL, &request), requests[_i].slot);
    ck_assert_int_eq(store_entry_keys(store, entry.data, entry.len, ignore_cb, NULL), requests[_i].names_its_keys);
    ck_assert_uint_eq(admitted_bytes(store, &request), requests[_i].growth);
    bytes_fini(&entry);
    store_free(store);
}
END_TEST

START_TEST(watches_and_idempotency_records_have_slots)
{
    struct iovec argv[16];
    struct store_request one = request_of("idmp p 1 publish c m", argv);
    ck_assert_uint_eq(store_request_slot(NULL, &one), 0);

    one = request_of("del a", argv);
    const struct store_queued queued = {.argv = argv, .argc = one.argc};
    const struct store_watch watch = {.key = arg_of("b")};
    struct store_request transaction = {.commands = &queued, .n_commands = 1, .watches = &watch};
    ck_assert_uint_eq(store_request_slot(NULL, &transaction), SLOT_A);
    transaction.n_watches = 1;
    ck_assert_uint_eq(store_request_slot(NULL, &transaction), STORE_SEVERAL_SLOTS);
}
END_TEST

START_TEST(a_table_of_any_size_survives_a_snapshot)
{
    static char text[SLOT_SET_TEXT_MAX];
    struct slot_set set = {0};
    struct probe p;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot += 2) {
        slot_set_add(&set, slot);
    }
    (void)slot_set_format(&set, text);
    probe_init(&p);
    probe_ask(&p, DO "join 1");
    const struct iovec argv[] = {arg_of(STORE_SLOTS_COMMAND), arg_of("learn"), arg_of("2"), arg_of("9"), arg_of(text)};
    ck_assert_str_eq(probe_execute(&p, argv, 5), "+OK");
    check_snapshot(p.store);
    probe_fini(&p);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_table");
    TCase *tests = tcase_create("slot_table");
    tcase_add_loop_test(tests, a_command_is_executed_or_changes_nothing, 0, sizeof rows / sizeof rows[0]);
    tcase_add_test(tests, later_tables_keep_the_revision_at_which_a_prefix_came);
    tcase_add_test(tests, a_count_does_not_depend_on_parking);
    tcase_add_test(tests, time_stands_still_for_frozen_keys_until_the_deadline);
    tcase_add_test(tests, observers_hear_of_states_and_not_of_hidden_keys);
    tcase_add_loop_test(tests, keys_of_slots_that_are_not_open_are_no_victims, 0, 2);
    tcase_add_loop_test(tests, what_is_known_of_a_request_before_it_is_applied, 0,
                        sizeof requests / sizeof requests[0]);
    tcase_add_test(tests, an_export_leaves_hidden_keys_out);
    tcase_add_test(tests, a_move_counts_the_rest_with_pauses_that_show_the_figures_from_before);
    tcase_add_test(tests, a_flush_ends_the_counting);
    tcase_add_test(tests, watches_and_idempotency_records_have_slots);
    tcase_add_test(tests, a_table_of_any_size_survives_a_snapshot);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
