#include "base/levels.h"
#include "store/eviction.h"
#include "store/prefixes.h"
#include "store/snapshot.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

/* 1,048,576 tokens belong to each second: the first and the second one at PROBE_START_MS. */
#define FIRST "1782579200000001"
#define SECOND "1782579200000002"

static const struct probe_row rows[] = {
    /* LOCK */
    {"LOCK k PX 100", ":" FIRST},
    {"LOCK k PX 100; GET k", "$" FIRST},
    {"LOCK k PX 100; PTTL k", ":100"},
    {"LOCK k PX 100; LOCK k PX 100", "_"},
    {"LOCK k PX 100; LOCK l PX 100", ":" SECOND},
    {"LOCK k PX 100; LOCK k PX 100; LOCK l PX 100", ":" SECOND},
    {"LOCK k PX 100; DEL k; LOCK k PX 100", ":" SECOND},
    {"LOCK k PX 100; DELEX k IFEQ " FIRST, ":1"},
    {"LOCK k PX 100; DELEX k IFEQ " SECOND, ":0"},
    {"LOCK k BLOCK 5 px 100", ":" FIRST},
    {"LOCK BLOCK PX 100", ":" FIRST},
    {"LOCK BLOCK PX 100; EXISTS BLOCK", ":1"},
    {"LPUSH k 1; LOCK k PX 100", "_"},
    {"LOCK k PX 0", "-ERR invalid expire time in 'lock' command"},
    {"LOCK k PX -1", "-ERR invalid expire time in 'lock' command"},
    {"LOCK k PX x", "-ERR value is not an integer or out of range"},
    {"LOCK k PX 9223372036854775807", "-ERR invalid expire time in 'lock' command"},
    {"LOCK k BLOCK 100", "-ERR syntax error"},
    {"LOCK k PX 100 BLOCK", "-ERR syntax error"},
    {"LOCK k PX 100 PX 100", "-ERR syntax error"},
    {"LOCK k PX 100 NX 1", "-ERR syntax error"},
    {"LOCK k PX 100 BLOCK -1", "-ERR timeout is negative"},
    {"LOCK k PX 100 BLOCK x", "-ERR timeout is not an integer or out of range"},
    {"LOCK k PX", "-ERR wrong number of arguments for 'lock' command"},
    /* GETFILL */
    {"SET k v; GETFILL k PX 100", "*2 $v :0"},
    {"GETFILL k PX 100", "*2 _ :" FIRST},
    {"GETFILL k PX 100; EXISTS k", ":0"},
    {"GETFILL k PX 100; GETFILL k PX 100", "*2 _ :0"},
    {"GETFILL k PX 100; GETFILL l PX 100", "*2 _ :" SECOND},
    {"GETFILL k PX 100; SET k v IFFILL " FIRST, "+OK"},
    {"GETFILL k PX 100; SET k v IFFILL " FIRST "; GETFILL k PX 100", "*2 $v :0"},
    {"GETFILL k PX 100; SET k v EX 5 IFFILL " FIRST "; TTL k", ":5"},
    {"GETFILL k PX 100; SET k v IFFILL " FIRST "; SET k w IFFILL " FIRST, "_"},
    {"GETFILL k PX 100; SET k v IFFILL " SECOND, "_"},
    {"GETFILL k PX 100; SELECT 1; CANCELFILLS; SELECT 0; SET k v IFFILL " FIRST, "_"},
    {"GETFILL k PX 100; CANCELFILLS; GETFILL k PX 100", "*2 _ :" SECOND},
    {"SET k v; CANCELFILLS; GET k", "$v"},
    {"GETFILL k PX 100; SET l v IFFILL " FIRST, "_"},
    {"GETFILL k PX 100; SELECT 1; SET k v IFFILL " FIRST, "_"},
    {"GETFILL k PX 100; SET k v GET IFFILL " FIRST, "_"},
    {"GETFILL k PX 100; SET k v GET IFFILL " FIRST "; GET k", "$v"},
    {"SET k v IFFILL 0", "-ERR syntax error"},
    {"SET k v IFFILL x", "-ERR syntax error"},
    {"SET k v IFFILL 1 NX", "-ERR syntax error"},
    {"SET k v NX IFFILL 1", "-ERR syntax error"},
    {"SET k v IFFILL 1", "_"},
    {"MSETEX 1 k v IFFILL 1", "-ERR syntax error"},
    {"LPUSH k 1; GETFILL k PX 100", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"GETFILL k PX 0", "-ERR a lease has 1 to 3600000 milliseconds"},
    {"GETFILL k PX 3600001", "-ERR a lease has 1 to 3600000 milliseconds"},
    {"GETFILL k PX x", "-ERR value is not an integer or out of range"},
    {"GETFILL k PX 100 EARLY x", "-ERR value is not an integer or out of range"},
    {"GETFILL k PX 100 EARLY -1", "-ERR value is not an integer or out of range"},
    {"GETFILL k EARLY 100", "-ERR syntax error"},
    {"GETFILL k PX 100 BLOCK -1", "-ERR timeout is negative"},
    /* EARLY: one client refreshes the value before it expires */
    {"SET k v PX 100; GETFILL k PX 50 EARLY 99", "*2 $v :0"},
    {"SET k v PX 100; GETFILL k PX 50 EARLY 100", "*2 $v :" FIRST},
    {"SET k v PX 100; GETFILL k PX 50 EARLY 100; GETFILL k PX 50 EARLY 100", "*2 $v :0"},
    {"SET k v PX 100; GETFILL k PX 50 EARLY 100; SET k w IFFILL " FIRST "; GET k", "$w"},
    {"SET k v; GETFILL k PX 50 EARLY 9223372036854775807", "*2 $v :0"},
    /* What a node asks before it executes a GETFILL */
    {"lockstep.getfill k PX 100", "*2 _ :-1"},
    {"GETFILL k PX 100; lockstep.getfill k PX 100", "*2 _ :100"},
    {"SET k v; lockstep.getfill k PX 100", "*2 $v :0"},
    {"SET k v PX 100; lockstep.getfill k PX 100 EARLY 100", "*2 $v :-1"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

/* --- What ends a fill --------------------------------------------------------------------------------------------- */

/* Between GETFILL and SET of an absent key. */
static const char *const ends[] = {
    "SET k 1",           "DEL k",
    "UNLINK l k",        "GETDEL k",
    "DELEX k",           "SET k 1; DEL k",
    "SET k 1 PXAT 1",    "MSETEX 1 k 1 PXAT 1",
    "INCREX k PXAT 1",   "FLUSHALL",
    "FLUSHDB",           "SET l 1; RENAME l k; DEL k",
    "SET l 1; COPY l k", "SELECT 1; SET l 1; SWAPDB 0 1; SELECT 0",
    "LPUSH k 1; DEL k",  "LOCK k PX 5",
};

START_TEST(a_change_ends_the_fill)
{
    struct probe probe;
    probe_init(&probe);
    ck_assert_str_eq(probe_ask(&probe, "GETFILL k PX 1000"), "*2 _ :" FIRST);
    probe_script(&probe, ends[_i]);
    ck_assert_msg(strcmp(probe_ask(&probe, "SET k v IFFILL " FIRST), "_") == 0, "%s does not end the fill", ends[_i]);
    probe_fini(&probe);
}
END_TEST

/* These would store something in the absent key, and find nothing to store. */
static const char *const nothings[] = {
    "BITOP AND k l m",      "SINTERSTORE k l m", "ZDIFFSTORE k 1 l",
    "ZRANGESTORE k l 0 -1", "SORT l STORE k",    "GEOSEARCHSTORE k l FROMLONLAT 1 1 BYRADIUS 1 km",
};

START_TEST(storing_nothing_ends_the_fill)
{
    for (unsigned i = 0; i < 2; i++) {
        struct probe probe;
        probe_init(&probe);
        probe.level = LEVEL_REFUSALS - i;
        ck_assert_str_eq(probe_ask(&probe, "GETFILL k PX 1000"), "*2 _ :" FIRST);
        ck_assert_str_eq(probe_ask(&probe, nothings[_i]), ":0");
        ck_assert_str_eq(probe_ask(&probe, "SET k v IFFILL " FIRST), i == 0 ? "_" : "+OK");
        probe_fini(&probe);
    }
}
END_TEST

static const char *const others[] = {"GET k",
                                     "EXISTS k",
                                     "SET l 1",
                                     "DEL l",
                                     "TTL k",
                                     "EXPIRE k 10",
                                     "DELIFEQ k 1",
                                     "DELEX k IFEQ 1",
                                     "SET k 1 XX",
                                     "PERSIST k",
                                     "SELECT 1; DEL k; SELECT 0"};

START_TEST(other_commands_leave_the_fill)
{
    struct probe probe;
    probe_init(&probe);
    ck_assert_str_eq(probe_ask(&probe, "GETFILL k PX 1000"), "*2 _ :" FIRST);
    probe_script(&probe, others[_i]);
    ck_assert_msg(strcmp(probe_ask(&probe, "SET k v IFFILL " FIRST), "+OK") == 0, "%s ends the fill", others[_i]);
    probe_fini(&probe);
}
END_TEST

/* A client refreshes a value that is about to expire, and is slower than that. */
static const char *const losses[] = {"GET k", "EXISTS k", "INCR l", "lockstep.evict k 1"};

START_TEST(a_fill_outlives_the_old_value)
{
    struct probe probe;
    probe_init(&probe);
    ck_assert_str_eq(probe_ask(&probe, "SET k old PX 100"), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "GETFILL k PX 5000 EARLY 1000"), "*2 $old :" FIRST);
    if (_i < 3) {
        probe_advance(&probe, 100);
    }
    probe_script(&probe, losses[_i]);
    ck_assert_str_eq(probe_ask(&probe, "EXISTS k"), ":0");
    ck_assert_str_eq(probe_ask(&probe, "SET k new IFFILL " FIRST), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "GET k"), "$new");
    probe_fini(&probe);
}
END_TEST

START_TEST(the_next_client_wins_after_the_lease)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "GETFILL k PX 100");
    probe_advance(&probe, 99);
    ck_assert_str_eq(probe_ask(&probe, "GETFILL k PX 100"), "*2 _ :0");
    probe_advance(&probe, 1);
    ck_assert_str_ne(probe_ask(&probe, "GETFILL k PX 100"), "*2 _ :0");
    ck_assert_str_eq(probe_ask(&probe, "SET k v IFFILL " FIRST), "_");
    probe_fini(&probe);
}
END_TEST

/* Better a late value than none. */
START_TEST(a_late_client_fills_unless_another_one_does)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "GETFILL k PX 100");
    probe_ask(&probe, "GETFILL l PX 100");
    probe_advance(&probe, 100 + 59999);
    ck_assert_str_eq(probe_ask(&probe, "SET k v IFFILL " FIRST), "+OK");
    probe_advance(&probe, 1);
    ck_assert_str_eq(probe_ask(&probe, "SET l v IFFILL " SECOND), "_");
    probe_fini(&probe);
}
END_TEST

/* Without a bound a client could fill the memory of all nodes. What is forgotten depends on the content only. */
START_TEST(fills_are_bounded)
{
    struct probe probe;
    char line[64];
    unsigned kept = 0;
    probe_init(&probe);
    for (unsigned i = 0; i < 40000; i++) {
        (void)snprintf(line, sizeof line, "GETFILL k%u PX %u", i, 1000 + i);
        probe_ask(&probe, line);
    }
    for (unsigned i = 0; i < 40000; i++) {
        (void)snprintf(line, sizeof line, "SET k%u v IFFILL %llu", i, 1782579200000001ull + i);
        kept += strcmp(probe_ask(&probe, line), "+OK") == 0;
    }
    ck_assert_uint_gt(kept, 20000);
    ck_assert_uint_le(kept, 32768);
    probe_fini(&probe);
}
END_TEST

/* --- Eviction ----------------------------------------------------------------------------------------------------- */

/* Counts keys that eviction would take, one after the other. */
static unsigned count_victims(struct probe *probe)
{
    struct store_victim victim;
    unsigned n = 0;
    store_set_policy(probe->store, STORE_ALLKEYS_RANDOM);
    for (bool again = false; n < 100 && store_choose_victim(probe->store, again, &victim); again = true) {
        n++;
    }
    return n;
}

/* What keeps a key from eviction is that LOCK has made it, and not what its value looks like. */
static const struct {
    const char *lines;
    bool evicted;
} marks[] = {
    {"LOCK a PX 1000", false},
    {"LOCK a PX 1000; PEXPIRE a 9000", false},
    {"LOCK a PX 1000; PERSIST a", false},
    {"LOCK a PX 1000; RENAME a b", false},
    {"LOCK a PX 1000; APPEND a 0", true},
    {"LOCK a PX 1000; SET a 1782579200000000", true},
    {"GETFILL b PX 1000; SET a 1782579200000000", true},
    {"GETFILL b PX 1000; SET a 1782579200000000 EX 9", true},
};

START_TEST(only_locks_are_kept_from_eviction)
{
    struct probe probe;
    probe_init(&probe);
    probe_script(&probe, marks[_i].lines);
    ck_assert_msg((count_victims(&probe) > 0) == marks[_i].evicted, "%s", marks[_i].lines);
    probe_fini(&probe);
}
END_TEST

/* --- Tokens over the life of a cluster ---------------------------------------------------------------------------- */

static void append_cb(void *ctx, const void *data, size_t len)
{
    struct iovec *to = ctx;
    to->iov_base = realloc(to->iov_base, to->iov_len + len);
    ck_assert_ptr_nonnull(to->iov_base);
    memcpy((char *)to->iov_base + to->iov_len, data, len);
    to->iov_len += len;
}

/* A backup of the store; free it with free(). */
static struct iovec back_up(struct probe *probe)
{
    struct iovec stream = {0};
    struct store_snapshot *snapshot = store_snapshot_begin(probe->store, STORE_SNAPSHOT_SIDE_BYTES);
    ck_assert_ptr_nonnull(snapshot);
    while (store_snapshot_step(snapshot, 100, append_cb, &stream) == STORE_SNAPSHOT_MORE) {
    }
    store_snapshot_end(snapshot);
    return stream;
}

static void restore(struct probe *probe, struct iovec backup, uint64_t time_ms)
{
    probe_init(probe);
    probe->time_ms = time_ms;
    struct store_loader *loader = store_loader_new(probe->store, backup.iov_len);
    ck_assert_ptr_nonnull(loader);
    const enum store_status fed = store_loader_feed(loader, backup.iov_base, backup.iov_len);
    ck_assert_msg(fed == STORE_OK && store_loader_finish(loader) == STORE_OK, "%s", store_loader_error(loader));
    store_loader_free(loader);
}

static uint64_t lock(struct probe *probe, const char *name)
{
    char line[64];
    (void)snprintf(line, sizeof line, "LOCK %s PX 10", name);
    const char *reply = probe_ask(probe, line);
    ck_assert_msg(reply[0] == ':', "%s", reply);
    return strtoull(reply + 1, NULL, 10);
}

START_TEST(a_snapshot_holds_tokens_and_fills)
{
    struct probe probe, copy;
    probe_init(&probe);
    probe_script(&probe, "LOCK a PX 1000; GETFILL k PX 1000; GETFILL l PX 500; SELECT 3; GETFILL k PX 700; SELECT 0");
    const struct iovec backup = back_up(&probe);
    restore(&copy, backup, probe.time_ms);
    ck_assert_uint_eq(store_digest(copy.store), store_digest(probe.store));
    ck_assert_uint_eq(count_victims(&copy), 0); /* a lock is there */
    ck_assert_str_eq(probe_ask(&copy, "SET k v IFFILL " SECOND), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "SET k v IFFILL " SECOND), "+OK");
    ck_assert_uint_eq(lock(&copy, "b"), lock(&probe, "b"));
    probe_advance(&copy, 1000000);
    probe_advance(&probe, 1000000);
    ck_assert_uint_eq(store_digest(copy.store), store_digest(probe.store));
    free(backup.iov_base);
    probe_fini(&copy);
    probe_fini(&probe);
}
END_TEST

START_TEST(tokens_rise_after_each_restore_of_a_backup)
{
    struct probe probe, first, second;
    uint64_t last = 0;
    probe_init(&probe);
    lock(&probe, "a");
    const struct iovec backup = back_up(&probe);
    for (unsigned i = 0; i < 100; i++) {
        char name[8];
        (void)snprintf(name, sizeof name, "k%u", i);
        last = lock(&probe, name);
    }
    restore(&first, backup, probe.time_ms + 1000);
    const uint64_t after_first = lock(&first, "b");
    ck_assert_uint_gt(after_first, last);
    restore(&second, backup, probe.time_ms + 2000);
    ck_assert_uint_gt(lock(&second, "b"), after_first);
    free(backup.iov_base);
    probe_fini(&second);
    probe_fini(&first);
    probe_fini(&probe);
}
END_TEST

/* The groups have clocks of their own: that of the receiver may be behind. */
START_TEST(tokens_rise_when_a_prefix_changes_its_group)
{
    static struct iovec argv[STORE_PREFIX_OPENING_MAX];
    char numbers[2][STORE_PREFIX_NUMBER_BYTES];
    struct probe giver, receiver;
    probe_init(&giver);
    probe_init(&receiver);
    receiver.time_ms -= 5000;
    probe_ask(&giver, "lockstep.prefix first p: b");
    probe_ask(&receiver, "lockstep.prefix first '' a");
    const uint64_t last = lock(&giver, "k");
    const struct store_prefix_opening opening = {
        .giver = giver.store, .receiver = receiver.store, .giver_name = {"a", 1}, .receiver_name = {"b", 1}};
    const unsigned argc = store_prefix_open_next(&opening, argv, numbers);
    ck_assert_uint_gt(argc, 0);
    ck_assert_str_eq(probe_execute(&receiver, argv, argc), "+OK");
    ck_assert_uint_gt(lock(&receiver, "p:k"), last);
    probe_fini(&receiver);
    probe_fini(&giver);
}
END_TEST

START_TEST(tokens_rise_when_time_stands_still)
{
    struct probe probe;
    probe_init(&probe);
    probe.time_ms = INT64_MAX / 2; /* no clock shows such a time */
    const uint64_t first = lock(&probe, "a");
    ck_assert_uint_gt(lock(&probe, "b"), first);
    ck_assert_uint_lt(first, INT64_MAX / 2);
    probe_fini(&probe);
}
END_TEST

START_TEST(locks_are_never_evicted)
{
    struct probe probe;
    struct store_victim victim;
    probe_init(&probe);
    for (unsigned i = 0; i < 300; i++) {
        char name[8];
        (void)snprintf(name, sizeof name, "k%u", i);
        lock(&probe, name);
    }
    store_set_policy(probe.store, (enum store_policy)_i);
    ck_assert(!store_choose_victim(probe.store, false, &victim));
    for (unsigned i = 0; i < 300; i++) {
        char line[64];
        (void)snprintf(line, sizeof line, "SET v%u 1782579200 EX 100", i);
        probe_ask(&probe, line);
    }
    ck_assert(store_choose_victim(probe.store, false, &victim));
    ck_assert_int_eq(((const char *)victim.name.iov_base)[0], 'v');
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_lock");
    TCase *tcase = tcase_create("cmd_lock");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_loop_test(tcase, a_change_ends_the_fill, 0, (int)(sizeof ends / sizeof ends[0]));
    tcase_add_loop_test(tcase, storing_nothing_ends_the_fill, 0, (int)(sizeof nothings / sizeof nothings[0]));
    tcase_add_loop_test(tcase, other_commands_leave_the_fill, 0, (int)(sizeof others / sizeof others[0]));
    tcase_add_loop_test(tcase, a_fill_outlives_the_old_value, 0, (int)(sizeof losses / sizeof losses[0]));
    tcase_add_test(tcase, the_next_client_wins_after_the_lease);
    tcase_add_test(tcase, a_late_client_fills_unless_another_one_does);
    tcase_add_test(tcase, fills_are_bounded);
    tcase_add_loop_test(tcase, only_locks_are_kept_from_eviction, 0, (int)(sizeof marks / sizeof marks[0]));
    tcase_add_test(tcase, a_snapshot_holds_tokens_and_fills);
    tcase_add_test(tcase, tokens_rise_after_each_restore_of_a_backup);
    tcase_add_test(tcase, tokens_rise_when_a_prefix_changes_its_group);
    tcase_add_test(tcase, tokens_rise_when_time_stands_still);
    tcase_add_loop_test(tcase, locks_are_never_evicted, STORE_VOLATILE_LRU, STORE_ALLKEYS_RANDOM + 1);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
