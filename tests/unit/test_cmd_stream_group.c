/* Consumer groups of streams. */
#include "tests/unit/admitted.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

#define START_MS "1700000000000"
#define THREE "XADD s 1-1 a 1; XADD s 2-0 b 2; XADD s 3-0 c 3; XGROUP CREATE s g 0; "
#define ONE_READ "XREADGROUP GROUP g alice COUNT 1 STREAMS s >; "
#define ALL_READ "XREADGROUP GROUP g alice STREAMS s >; "
#define NO_GROUP "-NOGROUP No such key 's' or consumer group 'g'"

static const struct probe_row rows[] = {
    /* XGROUP */
    {"XGROUP CREATE s g 0", "-ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want "
                            "to use the MKSTREAM option to create an empty stream automatically."},
    {"XGROUP CREATE s g $ MKSTREAM; XLEN s", ":0"},
    {THREE "XGROUP CREATE s g 0", "-BUSYGROUP Consumer Group name already exists"},
    {"XADD s 1 a 1; XGROUP SETID s g 0", "-NOGROUP No such consumer group 'g' for key name 's'"},
    {THREE "XGROUP CREATE s g 0 ENTRIESREAD -2", "-ERR value for ENTRIESREAD must be positive or -1"},
    {THREE ONE_READ "XGROUP SETID s g -; XREADGROUP GROUP g bob COUNT 1 STREAMS s >", "=1 |2 $s *1 *2 $1-1 *2 $a $1"},
    {THREE ONE_READ "XGROUP SETID s g -; XREADGROUP GROUP g bob COUNT 1 STREAMS s >; XPENDING s g - + 9",
     "*1 *4 $1-1 $bob :0 :1"},
    {THREE "XGROUP CREATE s h -", "-ERR Invalid stream ID specified as stream command argument"},
    {THREE "XGROUP DESTROY s g", ":1"},
    {THREE "XGROUP DESTROY s nosuch", ":0"},
    {THREE "XGROUP CREATECONSUMER s g bob", ":1"},
    {THREE "XGROUP CREATECONSUMER s g bob; XGROUP CREATECONSUMER s g bob", ":0"},
    {THREE ALL_READ "XGROUP DELCONSUMER s g alice", ":3"},
    {THREE ALL_READ "XGROUP DELCONSUMER s g alice; XPENDING s g", "*4 :0 _ _ *_"},
    {"XGROUP nosuch", "-ERR unknown subcommand 'nosuch'. Try XGROUP HELP."},
    /* XREADGROUP */
    {THREE "XREADGROUP GROUP g alice COUNT 1 STREAMS s >", "=1 |2 $s *1 *2 $1-1 *2 $a $1"},
    {THREE ONE_READ "XREADGROUP GROUP g bob COUNT 1 STREAMS s >", "=1 |2 $s *1 *2 $2-0 *2 $b $2"},
    {THREE ALL_READ "XREADGROUP GROUP g bob STREAMS s >", "*_"},
    {THREE ALL_READ "XREADGROUP GROUP g alice STREAMS s 1-1", "=1 |2 $s *2 *2 $2-0 *2 $b $2 *2 $3-0 *2 $c $3"},
    {THREE ALL_READ "XREADGROUP GROUP g bob STREAMS s 0", "=1 |2 $s *0"},
    {THREE ALL_READ "XDEL s 2-0; XREADGROUP GROUP g alice COUNT 1 STREAMS s 1-1", "=1 |2 $s *1 *2 $2-0 *_"},
    {THREE "XREADGROUP GROUP g alice NOACK STREAMS s >; XPENDING s g", "*4 :0 _ _ *_"},
    {THREE "XREADGROUP GROUP g alice BLOCK 0 STREAMS s s > >",
     "=1 |2 $s *3 *2 $1-1 *2 $a $1 *2 $2-0 *2 $b $2 *2 $3-0 *2 $c $3"},
    {"XREADGROUP GROUP g alice STREAMS s >",
     "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option"},
    {"XADD s 1 a 1; XGROUP CREATE s BLOCK 0; XREADGROUP GROUP BLOCK alice STREAMS s >", "=1 |2 $s *1 *2 $1-0 *2 $a $1"},
    {"XREADGROUP COUNT 1 NOACK STREAMS s >", "-ERR Missing GROUP option for XREADGROUP"},
    /* XACK and XPENDING */
    {THREE ALL_READ "XACK s g 1-1 3 9", ":2"},
    {THREE ALL_READ "XACK s nosuch x", ":0"},
    {THREE ALL_READ "XACK s g x", "-ERR Invalid stream ID specified as stream command argument"},
    {THREE ALL_READ "XACK s g 1-1; XPENDING s g", "*4 :2 $2-0 $3-0 *1 *2 $alice $2"},
    {THREE ALL_READ "XPENDING s g (1-1 + 1", "*1 *4 $2-0 $alice :0 :1"},
    {THREE ALL_READ "XPENDING s g IDLE 1 - + 1", "*0"},
    {THREE ALL_READ "XPENDING s g - + 9 bob", "*0"},
    {"XPENDING s g", NO_GROUP},
    /* XCLAIM */
    {THREE ALL_READ "XCLAIM s g bob 0 2-0", "*1 *2 $2-0 *2 $b $2"},
    {THREE ALL_READ "XCLAIM s g bob 0 2-0; XPENDING s g - + 9 bob", "*1 *4 $2-0 $bob :0 :2"},
    {THREE ALL_READ "XCLAIM s g bob 0 2-0 JUSTID; XPENDING s g - + 9 bob", "*1 *4 $2-0 $bob :0 :1"},
    {THREE ALL_READ "XCLAIM s g bob 0 2-0 IDLE 5 RETRYCOUNT 9; XPENDING s g - + 9 bob", "*1 *4 $2-0 $bob :5 :9"},
    {THREE ALL_READ "XCLAIM s g bob 1 2-0", "*0"},
    {THREE "XCLAIM s g bob 0 2-0", "*0"},
    {THREE "XCLAIM s g bob 0 2-0 FORCE JUSTID", "*1 $2-0"},
    {THREE ALL_READ "XDEL s 2-0; XCLAIM s g bob 0 2-0; XPENDING s g", "*4 :2 $1-1 $3-0 *1 *2 $alice $2"},
    {THREE "XCLAIM s g bob 0 9 LASTID 2-0; XREADGROUP GROUP g bob STREAMS s >", "=1 |2 $s *1 *2 $3-0 *2 $c $3"},
    {"XCLAIM s g bob 0 1", NO_GROUP},
    /* XAUTOCLAIM */
    {THREE ALL_READ "XAUTOCLAIM s g bob 0 0 COUNT 2 JUSTID", "*3 $3-0 *2 $1-1 $2-0 *0"},
    {THREE ALL_READ "XDEL s 2-0; XAUTOCLAIM s g bob 0 - COUNT 3",
     "*3 $0-0 *2 *2 $1-1 *2 $a $1 *2 $3-0 *2 $c $3 *1 $2-0"},
    {THREE ALL_READ "XAUTOCLAIM s g bob 1 0", "*3 $0-0 *0 *0"},
    /* What a group remembers */
    {THREE ONE_READ "XINFO GROUPS s",
     "*1 %6 $name $g $consumers :1 $pending :1 $last-delivered-id $1-1 $entries-read :1 $lag :2"},
    {THREE ONE_READ "XINFO CONSUMERS s g", "*1 %4 $name $alice $pending :1 $idle :0 $inactive :0"},
    {THREE ONE_READ "XINFO STREAM s FULL COUNT 1",
     "%15 $length :3 $radix-tree-keys :1 $radix-tree-nodes :2 $last-generated-id $3-0 $max-deleted-entry-id $0-0 "
     "$entries-added :3 $recorded-first-entry-id $1-1 $idmp-duration :100 $idmp-maxsize :100 $pids-tracked :0 "
     "$iids-tracked :0 $iids-added :0 $iids-duplicates :0 $entries *1 *2 $1-1 *2 $a $1 $groups *1 %8 $name $g "
     "$last-delivered-id $1-1 $entries-read :1 $lag :2 $pel-count :1 $nacked-count :0 $pending *1 *4 $1-1 $alice "
     ":" START_MS " :1 $consumers *1 %5 $name $alice $seen-time :" START_MS " $active-time :" START_MS
     " $pel-count :1 $pending *1 *3 $1-1 :" START_MS " :1"},
    {THREE ALL_READ "COPY s t; XACK s g 1 2 3; XPENDING t g", "*4 :3 $1-1 $3-0 *1 *2 $alice $3"},
    /* XSETID */
    {THREE "XSETID s 9; XADD s 9-* a 1", "$9-1"},
    {THREE "XSETID s 2", "-ERR The ID specified in XSETID is smaller than the target stream top item"},
    {"XSETID s 2", "-ERR no such key"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

START_TEST(idle_times_follow_the_log)
{
    struct probe probe;
    probe_init(&probe);
    (void)probe_script(&probe, THREE ALL_READ "XLEN s");
    probe_advance(&probe, 100);
    (void)probe_ask(&probe, "SET other 1");
    ck_assert_str_eq(probe_ask(&probe, "XPENDING s g - + 1"), "*1 *4 $1-1 $alice :100 :1");
    ck_assert_str_eq(probe_ask(&probe, "XCLAIM s g bob 101 1-1"), "*0");
    ck_assert_str_eq(probe_ask(&probe, "XCLAIM s g bob 100 1-1 JUSTID"), "*1 $1-1");
    ck_assert_str_eq(probe_ask(&probe, "XPENDING s g - + 1"), "*1 *4 $1-1 $bob :0 :1");
    probe_fini(&probe);
}
END_TEST

/* The stream becomes a tree, and a short run again. */
START_TEST(many_pending_entries_are_as_few)
{
    struct probe probe;
    char line[100];
    probe_init(&probe);
    (void)probe_ask(&probe, "XGROUP CREATE s g 0 MKSTREAM");
    const uint64_t memory = store_memory(probe.store);
    for (unsigned i = 1; i <= 2000; i++) {
        (void)snprintf(line, sizeof line, "XADD s %u-1 a 1", i);
        (void)probe_ask(&probe, line);
        (void)snprintf(line, sizeof line, "XREADGROUP GROUP g c%u STREAMS s >", i % 7);
        (void)probe_ask(&probe, line);
    }
    ck_assert_str_eq(probe_ask(&probe, "XPENDING s g - + 1 c3"), "*1 *4 $3-1 $c3 :0 :1");
    ck_assert_str_eq(probe_ask(&probe, "XPENDING s g 1500 + 1"), "*1 *4 $1500-1 $c2 :0 :1");
    ck_assert_str_eq(probe_ask(&probe, "XGROUP DELCONSUMER s g c3"), ":286");
    ck_assert_str_eq(probe_ask(&probe, "XAUTOCLAIM s g c0 0 1998 JUSTID"), "*3 $0-0 *2 $1999-1 $2000-1 *0");
    ck_assert_str_eq(probe_ask(&probe, "XTRIM s MAXLEN 0"), ":2000");
    ck_assert_str_eq(probe_ask(&probe, "XGROUP DESTROY s g"), ":1");
    ck_assert_str_eq(probe_ask(&probe, "XGROUP CREATE s g 0"), "+OK");
    ck_assert_uint_eq(store_memory(probe.store), memory);
    (void)probe_ask(&probe, "DEL s");
    ck_assert_uint_eq(store_memory(probe.store), 0);
    probe_fini(&probe);
}
END_TEST

/* The leader must know it before the write goes into the log. */
static const struct {
    const char *before, *command;
} growing[] = {
    {NULL, "XADD s * a 1"},
    {NULL, "XGROUP CREATE s g 0 MKSTREAM"},
    {THREE "XLEN s", "XGROUP CREATE s a-longer-name 0"},
    {THREE "XLEN s", "XGROUP CREATECONSUMER s g a-longer-name"},
    {THREE "XLEN s", "XREADGROUP GROUP g a-longer-name STREAMS s >"},
    {THREE "XLEN s", "XREADGROUP GROUP g a-longer-name COUNT 1 STREAMS s >"},
    {THREE "XLEN s", "XCLAIM s g a-longer-name 0 1-1 2 3 FORCE"},
    {THREE ALL_READ "XLEN s", "XAUTOCLAIM s g a-longer-name 0 0"},
    {THREE ALL_READ "XLEN s", "XREADGROUP GROUP g alice CLAIM 0 STREAMS s >"},
    {THREE ALL_READ "XLEN s", "XREADGROUP GROUP g alice STREAMS s 0"},
    {THREE "XLEN s", "XNACK s g FAIL IDS 3 3 2 1-1 FORCE"},
    {THREE "XLEN s", "XCFGSET s IDMP-MAXSIZE 1"},
    {NULL, "XADD s IDMPAUTO p * a 1"},
    {NULL, "XADD s IDMP p an-idempotent-id-that-is-so-long-that-it-must-be-counted-twice * a 1"},
    {"XADD s 9000000000000 a 1", "XIDMPRECORD s p i 9000000000000"},
};

/* The group has read all of a stream, and another one takes its place. */
START_TEST(a_copy_has_everything_before_it)
{
    static const struct iovec copy[] = {{"COPY", 4}, {"t", 1}, {"s", 1}, {"REPLACE", 7}};
    static const struct iovec read[] = {{"XREADGROUP", 10}, {"GROUP", 5}, {"g", 1}, {"alice", 5},
                                        {"STREAMS", 7},     {"s", 1},     {">", 1}};
    const struct store_queued queued[] = {{.argv = copy, .argc = 4}, {.argv = read, .argc = 7}};
    const struct store_request both = {.commands = queued, .n_commands = 2},
                               first = {.command = store_command_find("copy", 4), .argv = copy, .argc = 4};
    struct probe probe;
    probe_init(&probe);
    for (unsigned i = 0; i < 1000; i++) {
        (void)probe_script(&probe, "XADD s * name value; XADD t * name value");
    }
    (void)probe_script(&probe, "XGROUP CREATE t g 0; XGROUP CREATE s g $");
    const uint64_t copied = admitted_bytes(probe.store, &first);
    ck_assert_uint_ge(admitted_bytes(probe.store, &both), copied + 1000 * 60);
    probe_fini(&probe);
}
END_TEST

START_TEST(growth_is_known_before)
{
    struct iovec argv[16];
    struct probe probe;
    char line[100];
    unsigned argc = 0;
    probe_init(&probe);
    if (growing[_i].before != NULL) {
        (void)probe_script(&probe, growing[_i].before);
    }
    (void)snprintf(line, sizeof line, "%s", growing[_i].command);
    for (char *at = strtok(line, " "); at != NULL; at = strtok(NULL, " ")) {
        argv[argc++] = (struct iovec){at, strlen(at)};
    }
    ck_assert_uint_gt(argc, 0);
    const struct store_request request = {
        .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = argc};
    const uint64_t bound = admitted_bytes(probe.store, &request);
    const uint64_t before = store_memory(probe.store);
    (void)probe_execute(&probe, argv, argc);
    ck_assert_uint_gt(store_memory(probe.store), before);
    ck_assert_uint_le(store_memory(probe.store) - before, bound);
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_stream_group");
    TCase *tcase = tcase_create("cmd_stream_group");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase, idle_times_follow_the_log);
    tcase_add_loop_test(tcase, growth_is_known_before, 0, (int)(sizeof growing / sizeof growing[0]));
    tcase_add_test(tcase, many_pending_entries_are_as_few);
    tcase_add_test(tcase, a_copy_has_everything_before_it);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
