/* IDMP, CHECK and the conditions of EXEC: what is executed, what is remembered, and for how long. */
#include "base/levels.h"
#include "store/eviction.h"
#include "store/idmp.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

#define USED "-" STORE_IDREUSED
#define TENANTS "lockstep.settings absent has-tenants number 1"
#define NO_COMMAND "-ERR IDMP and CHECK need a command on keys behind them"

static const struct probe_row rows[] = {
    /* Once */
    {"SET a 100; IDMP p 1 DECRBY a 5", ":95"},
    {"SET a 100; IDMP p 1 DECRBY a 5; IDMP p 1 DECRBY a 5", ":95"},
    {"SET a 100; IDMP p 1 DECRBY a 5; IDMP p 1 DECRBY a 5; GET a", "$95"},
    {"SET a 100; IDMP p 1 DECRBY a 5; IDMP p 2 DECRBY a 5", ":90"},
    {"SET a 100; IDMP p 1 DECRBY a 5; IDMP q 1 DECRBY a 5", ":90"},
    {"SET a 100; IDMP p 11 DECRBY a 5; IDMP p1 1 DECRBY a 5", ":90"},
    {"SET a 100; IDMP p 1 DECRBY a 5; idmp p 1 ex 9 decrby a 5", ":95"},
    {"SET a 100; IDMP p 1 DECRBY a 5; IDMP p 1 DECRBY a 6", USED},
    {"SET a 100; IDMP p 1 DECRBY a 5; IDMP p 1 INCRBY a 5", USED},
    {"SET a 100; IDMP p 1 DECRBY a 5; SELECT 1; IDMP p 1 DECRBY a 5", USED},
    /* With tenants, an id counts in its database. A retry finds its record whenever that was written */
    {TENANTS "; IDMP p 1 INCR a; SELECT 1; IDMP p 1 INCRBY a 5; IDMP p 1 INCRBY a 5", ":5"},
    {TENANTS "; IDMP p 1 INCR a; SELECT 1; IDMP p 1 INCRBY a 5; SELECT 0; IDMP p 1 INCR a", ":1"},
    {TENANTS "; SELECT 15; IDMP p 1 INCR a; IDMP p 1 DECR a", USED},
    {TENANTS "; SELECT 1; IDMP p 1 INCR a; SET b 1; FLUSHALL; IDMP p 1 INCR a; EXISTS a", ":0"},
    {"SELECT 1; IDMP p 1 INCR a; " TENANTS "; IDMP p 1 INCR a", ":1"},
    {TENANTS "; SELECT 1; IDMP p 1 INCR a; lockstep.settings remove has-tenants number 1; IDMP p 1 INCR a", ":1"},
    /* A command's own nil and errors are remembered */
    {"SET a 1; IDMP p 1 SET a 2 NX; DEL a; IDMP p 1 SET a 2 NX", "_"},
    {"SET a x; IDMP p 1 INCR a; SET a 1; IDMP p 1 INCR a", "-ERR value is not an integer or out of range"},
    {"RPUSH l a b; IDMP p 1 LPOP l 2; IDMP p 1 LPOP l 2", "*2 $a $b"},
    {"HSET h a 1; IDMP p 1 HGETALL h; DEL h; IDMP p 1 HGETALL h", "%1 $a $1"},
    /* What refuses before execution is not */
    {"IDMP p 1 GET; SET a 1; IDMP p 1 GET a", "$1"},
    {"SET a 1; IDMP p 1 CHECK NX a INCR a; DEL a; IDMP p 1 CHECK NX a INCR a", ":1"},
    {"SET a 1; IDMP p 1 CHECK FENCE a 2 INCR a; SET a 2; IDMP p 1 CHECK FENCE a 2 INCR a", ":3"},
    /* ... but the receipt comes before the conditions, wherever they stand */
    {"IDMP p 1 CHECK NX a INCR a; IDMP p 1 CHECK NX a INCR a", ":1"},
    {"CHECK NX a IDMP p 1 INCR a; CHECK NX a IDMP p 1 INCR a", ":1"},
    {"CHECK NX a IDMP p 1 INCR a; CHECK NX b IDMP p 1 INCR a", ":1"},
    /* Conditions */
    {"SET a 1; CHECK IFEQ a 1 INCR a", ":2"},
    {"SET a 1; CHECK IFEQ a 2 INCR a", "_"},
    {"CHECK IFEQ a '' INCR a", "_"},
    {"SET a 1; CHECK IFNE a 1 INCR a", "_"},
    {"SET a 1; CHECK IFNE a 2 INCR a", ":2"},
    {"CHECK IFNE a 2 INCR a", ":1"},
    {"CHECK NX a XX b INCR a", "_"},
    {"SET b 1; CHECK NX a XX b INCR a", ":1"},
    {"SET b 1; CHECK NX a CHECK XX b INCR a", ":1"},
    {"CHECK IFREV a 0 INCR a", ":1"},
    {"SET a 1; CHECK IFREV a 0 INCR a", "_"},
    {"SET a 1; CHECK IFREV a 1 INCR a", ":2"},
    {"SET a 1; EXPIRE a 100; CHECK IFREV a 1 INCR a", "_"},
    {"RPUSH a 1; CHECK IFREV a 1 RPUSH a 2", ":2"},
    {"RPUSH a 1; CHECK IFEQ a 1 RPUSH a 2",
     "-WRONGTYPE a condition compares a key that holds no string; nothing was executed"},
    {"SET l 42; CHECK FENCE l 41 SET a 1", "-FENCED l is held by 42, not by 41; nothing was executed"},
    {"CHECK FENCE l 41 SET a 1", "-FENCED l is held by nobody, not by 41; nothing was executed"},
    {"SET l 42; CHECK FENCE l 41 SET a 1; EXISTS a", ":0"},
    {"SET l 41; CHECK FENCE l 41 SET a 1", "+OK"},
    /* Revisions */
    {"OBJECT REVISION a", "_"},
    {"SET b 1; SET a 1; OBJECT REVISION a", ":2"},
    {"RPUSH a 1; RPUSH a 1; OBJECT REVISION a", ":2"},
    /* Reads behind CHECK run without the log */
    {"SET a 1; lockstep.check XX a GET a", "$1"},
    {"SET a 1; lockstep.check NX a GET a", "_"},
    {"RPUSH a 2 1; lockstep.check XX a SORT a", "*2 $1 $2"},
    {"SET a 1; lockstep.check XX a SET a 2", "-ERR syntax error"},
    {"SET a 1; lockstep.check XX a IDMP p 1 GET a", "-ERR syntax error"},
    {"SADD s a; IDMP p 1 SRANDMEMBER s -100000", "-ERR IDMP keeps replies of reads up to 64 KiB; read without IDMP"},
    /* What is malformed */
    {"IDMP p 1", NO_COMMAND},
    {"IDMP p 1 EX 5", NO_COMMAND},
    {"IDMP p 1 PING", "+PONG"},
    {"IDMP p 1 CONFIG GET a", NO_COMMAND},
    {"IDMP p 1 lockstep.settings always a text b", NO_COMMAND},
    {"IDMP p 1 lockstep.conditions NX a", NO_COMMAND},
    {"IDMP p 1 EX 0 GET a", "-ERR IDMP keeps replies for 1 to 2592000 seconds"},
    {"IDMP p 1 EX 2592001 GET a", "-ERR IDMP keeps replies for 1 to 2592000 seconds"},
    {"IDMP p 1 EX 9223372036854775807 GET a", "-ERR IDMP keeps replies for 1 to 2592000 seconds"},
    {"IDMP p 1 IDMP p 2 GET a", "-ERR there can be only one IDMP"},
    {"IDMP '' 1 GET a", "-ERR producer and id of IDMP have 1 to 128 bytes"},
    {"IDMP p '' GET a", "-ERR producer and id of IDMP have 1 to 128 bytes"},
    {"IDMP p 1 GET a b", "-ERR wrong number of arguments for 'get' command"},
    {"IDMP p 1 KEYS *", "-ERR IDMP can't keep the reply of this command"},
    {"IDMP p 1 OBJECT FREQ a", "-ERR IDMP can't keep the reply of this command"},
    {"IDMP p 1 FLUSHALL", "-ERR IDMP and CHECK need a command that names its keys"},
    {"CHECK GET a", "-ERR CHECK needs a condition: IFEQ, IFNE, NX, XX, IFREV or FENCE"},
    {"CHECK NX a", NO_COMMAND},
    {"CHECK NX a IFEQ a", "-ERR syntax error"},
    {"CHECK IFREV a x GET a", "-ERR the revision is not an integer or out of range"},
    {"CHECK IFREV a -1 GET a", "-ERR the revision is not an integer or out of range"},
    /* Receipts are no keys */
    {"IDMP p 1 GET a; DBSIZE", ":0"},
    {"IDMP p 1 GET a; KEYS *", "*0"},
    {"IDMP p 1 INCR a; FLUSHALL; IDMP p 1 INCR a", ":1"},
    {"IDMP p 1 INCR a; FLUSHALL; IDMP p 1 INCR a; EXISTS a", ":0"},
    {"IDMP p 1 INCR a; SELECT 3; SET b 1; FLUSHALL; EXISTS b", ":0"},
    {"IDMP p 1 INCR a; SWAPDB 0 1; IDMP p 1 INCR a", ":1"},
};

START_TEST(reply_is_as_documented)
{
    probe_check_row(&rows[_i]);
}
END_TEST

/* --- Transactions ------------------------------------------------------------------------------------------------- */

/* Up to 8 commands, separated by "; ", become one transaction. */
static void add_transaction(struct store_batch *batch, const char *lines, const struct store_watch *watch)
{
    struct iovec words[64];
    struct store_queued queued[8];
    unsigned n = 0, used = 0;
    char *copy = strdup(lines);
    char *line_end, *word_end;
    for (char *line = strtok_r(copy, ";", &line_end); line != NULL; line = strtok_r(NULL, ";", &line_end)) {
        queued[n] = (struct store_queued){.argv = words + used};
        for (char *word = strtok_r(line, " ", &word_end); word != NULL; word = strtok_r(NULL, " ", &word_end)) {
            words[used++] = (struct iovec){.iov_base = word, .iov_len = strlen(word)};
            queued[n].argc++;
        }
        n++;
    }
    ck_assert_int_eq(store_batch_add_transaction(batch, watch, watch != NULL ? 1 : 0, queued, n), STORE_OK);
    free(copy);
}

static const char *transact(struct probe *probe, const char *lines, const struct store_watch *watch)
{
    struct store_batch batch;
    probe->len = 0;
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    add_transaction(&batch, lines, watch);
    probe_seal(probe, &batch, &probe->base);
    return probe->text;
}

static const struct {
    const char *prepare, *transaction, *reply, *again;
} transactions[] = {
    {"SET a 9", "IDMP p 1; INCR a; GET a", "*3 +OK :10 $10", "*3 +OK :10 $10"},
    {"SET a 9", "IDMP p 1; CHECK NX b; INCR a; SET b 1", "*4 +OK +OK :10 +OK", "*4 +OK +OK :10 +OK"},
    {"SET a 9", "CHECK XX a IFEQ a 9; INCR a", "*2 +OK :10", "*_"},
    {"SET a 9", "CHECK NX a; INCR a", "*_", "*_"},
    {"SET a 9", "lockstep.conditions XX a; INCR a", "*1 :10", "*1 :11"},
    {"SET a 9", "lockstep.conditions XX a; IDMP p 1; INCR a", "*2 +OK :10", "*2 +OK :10"},
    {"SET a 9", "lockstep.conditions NX a", "*_", "*_"},
    {"SET a 9", "lockstep.conditions XX a", "*0", "*0"},
    {"SET a 9", "IDMP p 1; SRANDMEMBER s; INCR a", "*3 +OK _ :10", "*3 +OK _ :10"},
    {"SET a 9", "IDMP p 1; RANDOMKEY; INCR a", "-ERR IDMP can't keep the reply of this command",
     "-ERR IDMP can't keep the reply of this command"},
    {"SET a 9", "IDMP p 1; IDMP p 2; INCR a", "-ERR there can be only one IDMP", "-ERR there can be only one IDMP"},
    {"SET l 42", "CHECK FENCE l 41; INCR a",
     "-EXECABORT Transaction discarded because of: FENCED l is held by 42, not by 41; nothing was executed",
     "-EXECABORT Transaction discarded because of: FENCED l is held by 42, not by 41; nothing was executed"},
};

START_TEST(guards_are_for_the_whole_transaction)
{
    struct probe probe;
    probe_init(&probe);
    probe_script(&probe, transactions[_i].prepare);
    ck_assert_str_eq(transact(&probe, transactions[_i].transaction, NULL), transactions[_i].reply);
    ck_assert_str_eq(transact(&probe, transactions[_i].transaction, NULL), transactions[_i].again);
    probe_fini(&probe);
}
END_TEST

START_TEST(a_condition_on_another_type_aborts_the_transaction)
{
    static const char condition[] = "lockstep.conditions IFEQ l 1; INCR a";
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "LPUSH l 1");
    ck_assert_str_eq(transact(&probe, condition, NULL), "-EXECABORT Transaction discarded because of: WRONGTYPE "
                                                        "Operation against a key holding the wrong kind of value");
    probe.level = LEVEL_REFUSALS - 1;
    ck_assert_str_eq(transact(&probe, condition, NULL),
                     "-WRONGTYPE a condition compares a key that holds no string; nothing was executed");
    ck_assert_str_eq(probe_ask(&probe, "EXISTS a"), ":0");
    probe_fini(&probe);
}
END_TEST

static void note_executes(void *ctx, const struct store_command *command)
{
    strcat(strcat(ctx, command->name), ">");
}

static void note_executed(void *ctx, const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    ck_assert_ptr_eq(command, store_command_find(argv[0].iov_base, argv[0].iov_len));
    strcat(strcat(ctx, command->name), " ");
}

/* For those who measure commands. */
START_TEST(hooks_hear_of_each_command_behind_guards)
{
    char heard[200] = "";
    const struct store_apply_hooks hooks = {.ctx = heard, .executes = note_executes, .executed = note_executed};
    struct iovec set[] = {{"IDMP", 4}, {"p", 1}, {"2", 1}, {"SET", 3}, {"c", 1}, {"1", 1}};
    struct probe probe;
    struct store_batch batch;
    void *data;
    size_t len;
    probe_init(&probe);
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    ck_assert_int_eq(store_batch_add(&batch, set, 6), STORE_OK);
    add_transaction(&batch, "IDMP p 1; CHECK NX a; INCR a; DEL b", NULL);
    add_transaction(&batch, "CHECK NX a; INCR a", NULL); /* refused */
    ck_assert_int_eq(store_batch_seal(&batch, probe.time_ms, probe.level, &data, &len), STORE_OK);
    store_apply(probe.store, data, len, &hooks);
    ck_assert_str_eq(heard, "set>idmp idmp>idmp incr>incr del>del check>check ");
    free(data);
    store_batch_fini(&batch);
    probe_fini(&probe);
}
END_TEST

/* A retry finds the watched key changed by the first run. */
START_TEST(a_receipt_comes_before_watched_keys)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "SET a 1");
    const struct store_watch old = {.key = {.iov_base = "a", .iov_len = 1}, .revision = 7}, now = {old.key, 1, 0};
    ck_assert_str_eq(transact(&probe, "IDMP p 1; INCR a", &old), "*_"); /* and is not remembered */
    ck_assert_str_eq(transact(&probe, "IDMP p 1; INCR a", &now), "*2 +OK :2");
    ck_assert_str_eq(transact(&probe, "IDMP p 1; INCR a", &now), "*2 +OK :2");
    ck_assert_str_eq(transact(&probe, "IDMP p 1; DECR a", &now), USED);
    ck_assert_str_eq(probe_ask(&probe, "GET a"), "$2");
    probe_fini(&probe);
}
END_TEST

/* What a retry gets has the form that its client waits for. */
START_TEST(a_retry_gets_a_reply_of_its_own_form)
{
    struct probe probe;
    struct store_idmp_lookup recall;
    probe_init(&probe);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 1 INCR a"), ":1");
    ck_assert_str_eq(transact(&probe, "IDMP p 1; INCR a", NULL), USED);
    ck_assert_str_eq(transact(&probe, "IDMP p 2; INCR a", NULL), "*2 +OK :2");
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 2 INCR a"), USED);
    ck_assert_str_eq(transact(&probe, "IDMP p 2; CHECK NX b; INCR a", NULL), "*3 +OK +OK :2");
    ck_assert_str_eq(transact(&probe, "lockstep.conditions NX b; IDMP p 2; INCR a", NULL), "*2 +OK :2");
    ck_assert_str_eq(transact(&probe, "CHECK NX b; IDMP p 3; MGET a b; INCR a", NULL), "*4 +OK +OK *2 $2 _ :3");
    ck_assert_str_eq(transact(&probe, "IDMP p 3; MGET a b; INCR a", NULL), "*3 +OK *2 $2 _ :3");
    /* Also if it would be refused */
    const struct iovec idmp[] = {{"IDMP", 4}, {"p", 1}, {"3", 1}}, mget[] = {{"MGET", 4}, {"a", 1}, {"b", 1}},
                       incr[] = {{"INCR", 4}, {"a", 1}};
    const struct store_queued queued[] = {
        {.argv = idmp, .argc = 3}, {.argv = mget, .argc = 3}, {.argv = incr, .argc = 2}};
    const struct store_request refused = {.commands = queued, .n_commands = 3};
    ck_assert(store_idmp_lookup_init(&recall, &refused, "OOM no memory"));
    ck_assert_str_eq(probe_execute(&probe, recall.request.argv, recall.request.argc), "*3 +OK *2 $2 _ :3");
    probe_fini(&probe);
}
END_TEST

/* --- Receipts ----------------------------------------------------------------------------------------------------- */

START_TEST(a_missing_ledger_is_not_remembered)
{
    static const char transfer[] = "IDMP p 1 LEDGER.TRANSFER b 1 x y 5";
    for (unsigned i = 0; i < 2; i++) {
        struct probe probe;
        probe_init(&probe);
        probe.level = LEVEL_REFUSALS - i;
        ck_assert_int_eq(strncmp(probe_ask(&probe, transfer), "-NOLEDGER ", 10), 0);
        probe_script(&probe, "LEDGER.OPEN b x NOFLOOR; LEDGER.OPEN b y");
        ck_assert_int_eq(probe_ask(&probe, transfer)[0], i == 0 ? '$' : '-');
        ck_assert_str_eq(probe_ask(&probe, "LEDGER.BALANCE b y"), i == 0 ? "*1 *2 :5 :0" : "*1 *2 :0 :0");
        probe_fini(&probe);
    }
}
END_TEST

/* Other commands of the transaction may have changed something. */
START_TEST(a_transaction_is_remembered_without_its_ledger)
{
    static const char pay[] = "IDMP p 1; INCR n; LEDGER.TRANSFER b 1 x y 5";
    struct probe probe;
    probe_init(&probe);
    ck_assert_int_eq(strncmp(transact(&probe, pay, NULL), "*3 +OK :1 -NOLEDGER ", 20), 0);
    probe_script(&probe, "LEDGER.OPEN b x NOFLOOR; LEDGER.OPEN b y");
    ck_assert_int_eq(strncmp(transact(&probe, pay, NULL), "*3 +OK :1 -NOLEDGER ", 20), 0);
    probe_fini(&probe);
}
END_TEST

START_TEST(a_receipt_is_kept_for_its_time)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "IDMP p 1 INCR a");
    probe_ask(&probe, "IDMP p 2 EX 1 INCR a");
    ck_assert_uint_eq(store_next_deadline_ms(probe.store), PROBE_START_MS + 1000);
    probe_advance(&probe, 999);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 2 EX 1 INCR a"), ":2");
    probe_advance(&probe, 1);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 2 EX 1 INCR a"), ":3");
    probe_advance(&probe, 598999);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 1 INCR a"), ":1");
    probe_advance(&probe, 1);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 1 INCR a"), ":4");
    probe_advance(&probe, 600000);
    probe_ask(&probe, "DEL a");
    ck_assert_uint_eq(store_memory(probe.store), 0);
    probe_fini(&probe);
}
END_TEST

/* The first reply is complete; there is no second one. */
START_TEST(a_large_reply_is_not_kept)
{
    struct probe probe;
    char *value = malloc(70001);
    memset(value, 'x', 70000);
    value[70000] = '\0';
    const struct iovec set[] = {{"SET", 3}, {"a", 1}, {value, 65000}},
                       append[] = {{"APPEND", 6}, {"a", 1}, {value, 5000}};
    probe_init(&probe);
    (void)probe_execute(&probe, set, 3);
    for (unsigned i = 0; i < 2; i++) {
        (void)probe_ask(&probe, "IDMP p 1 GET a");
        ck_assert_uint_eq(probe.len, 65001);
    }
    (void)probe_execute(&probe, append, 3);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 2 GETDEL a") + 1, value);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 2 GETDEL a"), "-" STORE_IDMPDONE);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 2 GETDEL b"), USED);
    probe_fini(&probe);
    free(value);
}
END_TEST

static bool count_cb(void *ctx)
{
    ++*(unsigned *)ctx;
    return true;
}

/* Each of these would reply 16 million elements, which takes seconds on every replica. */
static const char *const long_reads[] = {"IDMP p 1 SRANDMEMBER s -16777216", "CHECK XX s SRANDMEMBER s -16777216",
                                         "IDMP p 1 HRANDFIELD h -16777216", "CHECK XX s ZRANDMEMBER z -16777216"};

START_TEST(a_guarded_read_does_not_stall_the_log)
{
    struct probe probe;
    struct store_batch batch;
    struct iovec argv[8];
    unsigned argc = 0, asked = 0;
    char line[64], *rest;
    probe_init(&probe);
    probe_script(&probe, "SADD s a b; HSET h a 1 b 2; ZADD z 1 a");
    store_set_pause(probe.store, &(struct store_pause){.ask = count_cb, .ctx = &asked});
    (void)snprintf(line, sizeof line, "%s", long_reads[_i]);
    for (char *word = strtok_r(line, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        argv[argc++] = (struct iovec){.iov_base = word, .iov_len = strlen(word)};
    }
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    ck_assert_int_eq(store_batch_add(&batch, argv, argc), STORE_OK);
    probe_seal(&probe, &batch, NULL); /* the client has gone */
    ck_assert_uint_lt(asked, 10);     /* 0.1 ms each */
    ck_assert_str_eq(probe_ask(&probe, "INCR a"), ":1");
    probe_fini(&probe);
}
END_TEST

START_TEST(a_read_behind_check_needs_no_log)
{
    static const struct {
        const char *words[8];
        bool reads;
    } calls[] = {{{"CHECK", "XX", "a", "GET", "a"}, true},
                 {{"CHECK", "XX", "a", "CHECK", "NX", "b", "SORT", "a"}, true},
                 {{"CHECK", "XX", "a", "SORT", "a", "STORE", "b"}, false},
                 {{"CHECK", "XX", "a", "SET", "a", "b"}, false},
                 {{"CHECK", "XX", "a", "PUBLISH", "a", "b"}, false},
                 {{"CHECK", "XX", "a", "EVAL", "return 1", "0"}, false},
                 {{"CHECK", "XX", "a", "IDMP", "p", "1", "GET", "a"}, false},
                 {{"CHECK", "XX", "a"}, false}};
    const struct store_command *check = store_command_find("CHECK", 5);
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        struct iovec argv[8];
        unsigned argc = 0;
        for (; argc < 8 && calls[i].words[argc] != NULL; argc++) {
            argv[argc] = (struct iovec){(void *)(uintptr_t)calls[i].words[argc], strlen(calls[i].words[argc])};
        }
        const struct store_command *command = store_command_as_read(check, argv, argc);
        ck_assert_msg((command != check) == calls[i].reads, "call %zu", i);
        ck_assert((command->flags & COMMAND_READ) != 0 || !calls[i].reads);
    }
}
END_TEST

/* One receipt must not make a flush go through all keys. */
START_TEST(a_flush_takes_no_longer_with_receipts)
{
    static const char *const flushes[] = {"FLUSHALL", "FLUSHDB", "SELECT 1; SET b 1; SELECT 0; FLUSHALL"};
    struct probe probe;
    unsigned asked = 0;
    probe_init(&probe);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 1 EX 9 SETRANGE a 99 x"), ":100");
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 2 EX 5 INCR n"), ":1");
    for (unsigned i = 0; i < 50000; i++) {
        char line[32];
        (void)snprintf(line, sizeof line, "SET k%u 1", i);
        probe_ask(&probe, line);
    }
    store_set_pause(probe.store, &(struct store_pause){.ask = count_cb, .ctx = &asked});
    const uint64_t revision = store_revision(probe.store);
    probe_script(&probe, flushes[_i]);
    ck_assert_uint_lt(asked, 3);
    ck_assert_uint_eq(store_revision(probe.store), revision + (_i == 2 ? 2 : 1));
    ck_assert_uint_eq(store_keys(probe.store), 0);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 1 SETRANGE a 99 x"), ":100");
    ck_assert_str_eq(probe_ask(&probe, "EXISTS a"), ":0");
    probe_advance(&probe, 5000);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 1 SETRANGE a 99 x"), ":100");
    ck_assert_str_eq(probe_ask(&probe, "EXISTS a"), ":0");
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 2 INCR n"), ":1");
    ck_assert_str_eq(probe_ask(&probe, "EXISTS n"), ":1");
    probe_fini(&probe);
}
END_TEST

/* Replicas differ in what nobody sees: whether somebody listens, and the state of their random numbers. */
START_TEST(receipts_are_the_same_on_all_replicas)
{
    static const char *const lines[] = {"SADD s a b c d e f g h", "IDMP p 1 SRANDMEMBER s 3", "IDMP p 2 SPOP s",
                                        "HSET h a 1 b 2 c 3",     "IDMP p 3 HRANDFIELD h 2",  "IDMP p 4 TTL s"};
    struct probe a, b;
    probe_init(&a);
    probe_init(&b);
    store_seed_reads(b.store, 12345);
    for (unsigned i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct iovec argv[16];
        unsigned argc = 0;
        struct store_batch batch;
        char line[64], *rest;
        (void)probe_ask(&a, lines[i]);
        (void)snprintf(line, sizeof line, "%s", lines[i]);
        for (char *word = strtok_r(line, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
            argv[argc++] = (struct iovec){.iov_base = word, .iov_len = strlen(word)};
        }
        store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
        ck_assert_int_eq(store_batch_add(&batch, argv, argc), STORE_OK);
        probe_seal(&b, &batch, NULL); /* nobody listens */
        ck_assert_uint_eq(store_digest(a.store), store_digest(b.store));
    }
    probe_fini(&a);
    probe_fini(&b);
}
END_TEST

static bool choose_cb(void *ctx)
{
    struct probe *probe = ctx;
    struct store_victim victim;
    return store_choose_victim(probe->store, true, &victim) || true;
}

/* While the leader has paused in the middle of a transaction, it admits writes and chooses keys to be evicted. */
START_TEST(receipts_do_not_depend_on_eviction)
{
    struct probe leader, follower;
    struct probe *const replicas[] = {&leader, &follower};
    for (unsigned i = 0; i < 2; i++) {
        struct probe *replica = replicas[i];
        probe_init(replica);
        probe_script(replica, "SADD s a b c d e f g h i j k l m n o p q r s t u v w x y z; HSET h a 1 b 2 c 3 d 4 e 5");
        probe_script(replica, "ZADD z 1 a 2 b 3 c 4 d 5 e 6 f; SETRANGE large 4000000 x");
        store_set_policy(replica->store, STORE_ALLKEYS_LRU);
    }
    store_set_pause(leader.store, &(struct store_pause){.ask = choose_cb, .ctx = &leader});
    for (unsigned i = 0; i < 2; i++) {
        (void)transact(replicas[i],
                       "IDMP p 1; APPEND large y; SRANDMEMBER s 3; APPEND large y; HRANDFIELD h 2; APPEND large y; "
                       "ZRANDMEMBER z 2",
                       NULL);
    }
    ck_assert_str_eq(leader.text, follower.text);
    ck_assert_uint_eq(store_digest(leader.store), store_digest(follower.store));
    probe_fini(&leader);
    probe_fini(&follower);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("guards");
    TCase *tcase = tcase_create("guards");
    tcase_add_loop_test(tcase, reply_is_as_documented, 0, sizeof rows / sizeof rows[0]);
    tcase_add_loop_test(tcase, guards_are_for_the_whole_transaction, 0, sizeof transactions / sizeof transactions[0]);
    tcase_add_test(tcase, a_condition_on_another_type_aborts_the_transaction);
    tcase_add_test(tcase, hooks_hear_of_each_command_behind_guards);
    tcase_add_test(tcase, a_receipt_comes_before_watched_keys);
    tcase_add_test(tcase, a_retry_gets_a_reply_of_its_own_form);
    tcase_add_test(tcase, a_missing_ledger_is_not_remembered);
    tcase_add_test(tcase, a_transaction_is_remembered_without_its_ledger);
    tcase_add_test(tcase, a_receipt_is_kept_for_its_time);
    tcase_add_test(tcase, a_large_reply_is_not_kept);
    tcase_add_loop_test(tcase, a_guarded_read_does_not_stall_the_log, 0, sizeof long_reads / sizeof long_reads[0]);
    tcase_add_test(tcase, a_read_behind_check_needs_no_log);
    tcase_add_loop_test(tcase, a_flush_takes_no_longer_with_receipts, 0, 3);
    tcase_add_test(tcase, receipts_are_the_same_on_all_replicas);
    tcase_add_test(tcase, receipts_do_not_depend_on_eviction);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
