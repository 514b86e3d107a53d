/* Whatever clients send, the data stays within the limit: the leader refuses what could take it further. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/executor/admission/admission.h"
#include "tests/unit/admission_fixture.h"
#include "tests/unit/suite.h"

#define LIMIT (100 * MIB)

static void use_limit(uint64_t bytes)
{
    executor_set_maxmemory(ex, bytes, bytes / 4, STORE_NOEVICTION);
}

START_TEST(a_transaction_that_would_grow_past_the_limit_is_refused_as_a_whole)
{
    static const char *const ranges[] = {"SETRANGE a 50000000 x", "SETRANGE b 50000000 x", "SETRANGE c 50000000 x"};
    static const char *const copies[] = {"SETRANGE a 50000000 x", "COPY a b", "COPY b c"};
    use_limit(LIMIT);
    struct test_request *first = submit_transaction(ranges, 3);
    struct test_request *second = submit_transaction(copies, 3);
    settle_all();
    assert_reply(first, "-EXECABORT Transaction discarded because of: OOM");
    assert_reply(second, "-EXECABORT Transaction discarded because of: OOM");
    ck_assert_uint_eq(store_keys(store), 0);
    struct test_request *third = submit_transaction(copies, 1);
    settle_all();
    assert_reply(third, "*1\r\n:50000001");
}
END_TEST

START_TEST(above_the_limit_the_flags_of_the_call_decide)
{
    static const char *const adding[] = {"XGROUP CREATE s h 0"}, *const sorting[] = {"SORT none"};
    run("XGROUP CREATE s g 0 MKSTREAM", "+OK");
    run("SETRANGE a 1100000 x", ":1100001");
    use_limit(MIB);
    run("XGROUP CREATE s h 0", "-OOM");
    run("XGROUP CREATECONSUMER s g c", "-OOM");
    run("SETRANGE a -1 x", "-OOM");
    run("EVAL return(redis.call('INCR','')) 0", "-OOM");
    struct test_request *refused = submit_transaction(adding, 1);
    settle_all();
    assert_reply(refused, "-EXECABORT Transaction discarded because of: OOM");
    struct test_request *read = submit_transaction(sorting, 1);
    settle_all();
    assert_reply(read, "*1\r\n*0");
    run("XGROUP DESTROY s g", ":1");
}
END_TEST

START_TEST(writes_that_are_not_applied_yet_count)
{
    use_limit(LIMIT);
    struct test_request *made = submit("SETRANGE a 60000000 x");
    struct test_request *copied = submit("COPY a b");
    struct test_request *other = submit("SETRANGE c 60000000 x");
    struct test_request *small = submit("SET d 1");
    settle_all();
    assert_reply(made, ":60000001");
    assert_reply(copied, "-OOM");
    assert_reply(other, "-OOM");
    assert_reply(small, "+OK");
}
END_TEST

START_TEST(changing_a_large_value_needs_no_room_for_another_one)
{
    use_limit(LIMIT);
    run("SETRANGE a 80000000 x", ":80000001");
    struct test_request *changes[] = {submit("SETRANGE a 5 y"), submit("APPEND a z"), submit("SETRANGE a 80000001 w"),
                                      submit("RENAME a b"), submit("SETRANGE b 80000002 v")};
    settle_all();
    assert_reply(changes[0], ":80000001");
    assert_reply(changes[1], ":80000002");
    assert_reply(changes[2], ":80000002");
    assert_reply(changes[3], "+OK");
    assert_reply(changes[4], ":80000003");
}
END_TEST

START_TEST(what_was_refused_is_forgotten)
{
    static const char *const ranges[] = {"SETRANGE a 60000000 x", "SETRANGE b 60000000 x"};
    use_limit(LIMIT);
    struct test_request *refused = submit_transaction(ranges, 2);
    struct test_request *again = submit_transaction(ranges, 2);
    struct test_request *first = submit("SETRANGE b 60000000 x");
    struct test_request *second = submit("SETRANGE a 60000000 x");
    settle_all();
    assert_reply(refused, "-EXECABORT Transaction discarded because of: OOM");
    assert_reply(again, "-EXECABORT Transaction discarded because of: OOM");
    assert_reply(first, ":60000001");
    assert_reply(second, "-OOM");
}
END_TEST

START_TEST(a_name_that_was_renamed_away_has_no_value_to_change)
{
    use_limit(LIMIT);
    run("SETRANGE a 80000000 x", ":80000001");
    struct test_request *renamed = submit("RENAME a b");
    struct test_request *changed = submit("SETRANGE a 80000000 y");
    settle_all();
    assert_reply(renamed, "+OK");
    assert_reply(changed, "-OOM");
}
END_TEST

/* Writes to more keys than the bounds are remembered for. */
static struct test_request *submit_many(void)
{
    enum { COMMANDS = 1500 };
    static char names[COMMANDS][8];
    static struct iovec argv[COMMANDS][4];
    static struct store_queued queued[COMMANDS];
    struct test_request *many = request_new();

    for (unsigned i = 0; i < COMMANDS; i++) {
        const int len = snprintf(names[i], sizeof names[i], "%u", i);
        const struct iovec words[] = {{"SETRANGE", 8}, {names[i], (size_t)len}, {"0", 1}, {"x", 1}};
        memcpy(argv[i], words, sizeof words);
        queued[i] = (struct store_queued){argv[i], 4, 0};
    }
    executor_submit_as(&session, &many->request, session.user, session.mode,
                       &(struct store_request){.commands = queued, .n_commands = COMMANDS});
    return many;
}

START_TEST(values_that_are_forgotten_are_taken_for_the_largest)
{
    use_limit(LIMIT);
    struct test_request *made = submit("SETRANGE a 60000000 x");
    struct test_request *many = submit_many();
    struct test_request *copied = submit("COPY a b");
    settle_all();
    assert_reply(made, ":60000001");
    assert_reply(many, "*1500");
    assert_reply(copied, "-OOM");
}
END_TEST

START_TEST(a_value_that_is_forgotten_counts_for_few_other_keys)
{
    unsigned refused = 0;
    char line[32];

    use_limit(LIMIT);
    struct test_request *made = submit("SETRANGE a 60000000 x");
    struct test_request *many = submit_many(), *copied[10];
    for (unsigned i = 0; i < 10; i++) {
        (void)snprintf(line, sizeof line, "COPY %u copy-%u", i, i);
        copied[i] = submit(line);
    }
    settle_all();
    assert_reply(made, ":60000001");
    assert_reply(many, "*1500");
    for (unsigned i = 0; i < 10; i++) {
        refused += copied[i]->out.len > 0 && copied[i]->out.data[0] == '-';
    }
    ck_assert_uint_le(refused, 1); /* a key may share its place in the table with the large one */
}
END_TEST

/* What is known of a value grows with each write that is not applied yet, but no faster than the value can. */
START_TEST(small_values_stay_small_however_many_writes_wait)
{
    static const char *const commands[] = {"ZUNIONSTORE z 1 z", "GEOSEARCHSTORE z z FROMLONLAT 1 1 BYRADIUS 9 km",
                                           "LMOVE z-list z-list LEFT RIGHT", "SORT none GET # STORE z-sorted"};
    enum { WAITING = 12 };
    struct test_request *t[WAITING + 1];

    use_limit(2 * MIB);
    run("GEOADD z 1 1 a", ":1");
    run("RPUSH z-list a b", ":2");
    for (unsigned i = 0; i < WAITING; i++) {
        t[i] = submit(commands[_i]);
    }
    t[WAITING] = submit(_i == 2 ? "COPY z-list copy" : "COPY z copy");
    settle_all();
    for (unsigned i = 0; i <= WAITING; i++) {
        ck_assert_msg(t[i]->out.data[0] != '-', "%u: %.*s", i, (int)t[i]->out.len, (const char *)t[i]->out.data);
    }
}
END_TEST

START_TEST(memory_that_a_later_write_relies_on_goes_to_nobody_else)
{
    use_limit(LIMIT);
    run("SETRANGE a 80000000 x", ":80000001");
    (void)submit("DEL a");
    turn(); /* an entry of its own */
    mem_env_advance(mem, 1000);
    (void)submit("SETRANGE a 80000000 x");
    turn();
    fake_commit(ex);
    ck_assert_uint_eq(store_keys(store), 0);
    struct test_request *other = submit("SETRANGE b 80000000 x");
    settle_all();
    assert_reply(other, "-OOM");
    ck_assert_uint_eq(store_keys(store), 1);
}
END_TEST

START_TEST(what_redis_allows_above_the_limit_ends_a_quarter_above_it)
{
    char command[64];
    unsigned refused = 0;
    use_limit(40000);
    for (unsigned i = 0; i < 1600; i++) {
        n_requests = 0; /* their places are used again */
        (void)snprintf(command, sizeof command, "SET %u x", i);
        struct test_request *t = submit(command);
        settle_all();
        refused += t->out.data[0] == '-';
        resp_buffer_fini(&t->out);
    }
    ck_assert_uint_gt(refused, 0);
    ck_assert_uint_gt(store_memory(store), 39800);
    refused = 0;
    for (unsigned i = 0; i < 1600; i++) {
        n_requests = 0;
        (void)snprintf(command, sizeof command, "EXPIRE %u 1000", i);
        struct test_request *t = submit(command);
        settle_all();
        refused += t->out.data[0] == '-';
        resp_buffer_fini(&t->out);
    }
    ck_assert_uint_gt(refused, 0);
    ck_assert_uint_gt(store_memory(store), 49800);
    ck_assert_uint_le(store_memory(store), 50000);
    n_requests = 0;
    run("DEL 1", ":1");
    run("FLUSHALL", "+OK");
    run("SET a 1", "+OK");
}
END_TEST

/* --- Random writes ------------------------------------------------------------------------------------------------ */

static uint64_t random_state = 1;

static unsigned below(unsigned n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(random_state >> 33) % n;
}

static const char *random_command(void)
{
    static char text[128];
    const unsigned key = below(12), other = below(12), bytes = below(4) == 0 ? below(60000) : below(2000);
    switch (below(9)) {
    case 0:
    case 1:
        (void)snprintf(text, sizeof text, "SETRANGE %u %u x", key, bytes);
        break;
    case 2:
        (void)snprintf(text, sizeof text, "APPEND %u yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy", key);
        break;
    case 3:
        (void)snprintf(text, sizeof text, "COPY %u %u REPLACE", key, other);
        break;
    case 4:
        (void)snprintf(text, sizeof text, "RENAME %u %u", key, other);
        break;
    case 5:
        (void)snprintf(text, sizeof text, "DEL %u", key);
        break;
    case 6:
        (void)snprintf(text, sizeof text, "MSET %u a %u b", key, other);
        break;
    case 7:
        (void)snprintf(text, sizeof text, "SET %u z PX 1", key);
        break;
    default:
        (void)snprintf(text, sizeof text, "INCRBYFLOAT f%u 1e4900", key);
    }
    return text;
}

START_TEST(random_writes_stay_within_the_limit)
{
    const uint64_t limit = 100000;
    unsigned executed = 0, refused = 0;
    use_limit(limit);
    for (unsigned round = 0; round < 1000; round++) {
        n_requests = 0;
        struct test_request *t[REQUESTS_MAX];
        const unsigned n = 1 + below(REQUESTS_MAX - 1);
        for (unsigned i = 0; i < n; i++) {
            t[i] = submit(random_command());
            if (below(3) == 0) {
                mem_env_advance(mem, 1000);
                turn();
            }
            if (below(3) == 0 && fake.first < fake.n) {
                fake_commit(ex);
                ck_assert_uint_le(store_memory(store), limit + limit / 4);
            }
        }
        settle_all();
        ck_assert_uint_le(store_memory(store), limit + limit / 4);
        for (unsigned i = 0; i < n; i++) {
            const bool oom = t[i]->out.len > 4 && memcmp(t[i]->out.data, "-OOM", 4) == 0;
            refused += oom;
            executed += !oom;
            resp_buffer_fini(&t[i]->out);
        }
    }
    n_requests = 0;
    ck_assert_uint_gt(refused, 300);
    ck_assert_uint_gt(executed, refused);
}
END_TEST

/* Each script removes a little and adds more. */
START_TEST(scripts_that_have_written_end_a_quarter_above_the_limit)
{
    use_limit(4 * MIB);
    run("SETRANGE large 4000000 x", ":4000001");
    run("EVAL redis.call('DEL','a')return(redis.call('SETRANGE','b',1000000,'x')) 0", ":1000001");
    run("EVAL return(redis.call('SET','a',1)) 0", "-OOM");
    run("EVAL redis.call('DEL','a')return(redis.call('SETRANGE','c',1000000,'x')) 0", ":1000001");
    run("EVAL redis.call('DEL','c')return(redis.call('SETRANGE','d',2000000,'x')) 0", "-OOM");
    run("EXISTS b c d", ":2");
    fake.disk_full = true;
    run("EVAL redis.call('DEL','c')return(redis.call('SETRANGE','d',1000100,'x')) 0", "-NOSPACE");
    run("EVAL redis.call('DEL','c')return(redis.call('SET','d',1)) 0", "+OK");
}
END_TEST

static bool is_there(unsigned number)
{
    char name[16];
    const int len = snprintf(name, sizeof name, "key-%05u", number);
    return store_key_revision(store, (struct iovec){name, (size_t)len}) != 0;
}

/* Three times as much as there is room for: the newest keys are there, and one that is read. */
START_TEST(with_a_policy_old_keys_make_room)
{
    char line[64];
    unsigned kept = 0;
    executor_set_maxmemory(ex, MIB, MIB / 4, STORE_ALLKEYS_LRU);
    for (unsigned i = 0; i < 30000;) {
        n_requests = 0;
        for (unsigned n = 0; n < REQUESTS_MAX - 1; n++) {
            (void)snprintf(line, sizeof line, "SET key-%05u 0123456789012345678901234567890123456789", i++);
            (void)submit(line);
        }
        (void)submit("GET key-00001");
        settle_all();
        ck_assert_uint_le(store_memory(store), MIB);
        for (unsigned n = 0; n < REQUESTS_MAX; n++) {
            ck_assert_int_ne(requests[n].out.data[0], '-');
            resp_buffer_fini(&requests[n].out);
        }
    }
    n_requests = 0;
    ck_assert_uint_gt(store_memory(store), MIB * 9 / 10);
    for (unsigned i = 29000; i < 30000; i++) {
        kept += is_there(i);
    }
    ck_assert_uint_gt(kept, 950);
    ck_assert(is_there(1));
    ck_assert(!is_there(2));
}
END_TEST

START_TEST(reads_are_reported_to_all_voters)
{
    fake.n_servers = 4; /* the last is a learner */
    executor_set_maxmemory(ex, MIB, MIB / 4, STORE_ALLKEYS_LFU);
    apply("SET a 1");
    apply("SET b 1");
    set_leader(2, 6);
    fake.local = true;
    fake.feature_level = 7;
    ck_assert(read_local("GET b"));
    turn();
    ck_assert_uint_eq(n_frames, 0);
    fake.feature_level = 8;
    ck_assert(read_local("GET a"));
    turn();
    ck_assert_uint_eq(n_frames, 0);
    mem_env_advance(mem, 100000);
    turn();
    ck_assert_uint_eq(n_frames, 2);
    ck_assert_uint_eq(frames[0].peer, 2);
    ck_assert_uint_eq(frames[1].peer, 3);
    ck_assert_uint_eq(frames[0].bytes[2], WIRE_USES);
    ck_assert_uint_eq(frames[0].len, 24);
    frames[0].bytes[16] = 77; /* the counter */
    set_leader(1, 7);
    ck_assert(executor_receive(ex, 2, frames[0].bytes, frames[0].len));
    run("OBJECT FREQ a", ":77");
}
END_TEST

START_TEST(without_keys_that_may_go_memory_is_full)
{
    fill_with_small_keys(STORE_VOLATILE_LRU);
    run("SETRANGE a 1000 x", "-OOM");
    run("EVAL return(redis.call('SET','a',('x'):rep(1000))) 0", "-OOM");
    ck_assert_uint_le(store_memory(store), MIB);
}
END_TEST

/* A write that never fits, whatever is evicted. */
START_TEST(a_new_leader_with_too_much_data_takes_deletes)
{
    fill_key_a(2 * MIB);
    executor_set_maxmemory(ex, MIB, MIB / 4, STORE_NOEVICTION);
    fake.unready = true;
    set_leader(1, fake.term + 1);
    struct test_request *del = submit("DEL a");
    turn();
    fake.unready = false;
    turn();
    fake_commit(ex);
    assert_reply(del, ":1");
}
END_TEST

START_TEST(nothing_is_evicted_in_vain)
{
    executor_set_maxmemory(ex, MIB, MIB / 4, STORE_ALLKEYS_LRU);
    run("SET a 1", "+OK");
    run("SET b 2", "+OK");
    run("SETRANGE c 2000000 x", "-OOM");
    ck_assert_uint_eq(store_keys(store), 2);
}
END_TEST

/* Each would be applied with more memory than there is, if its bound counted what a refused write has not made. */
START_TEST(refused_writes_make_no_room)
{
    use_limit(LIMIT);
    run("SET small x", "+OK");
    run("SETRANGE large 60000000 x", ":60000001");
    struct test_request *renamed = submit("RENAMENX large small");
    struct test_request *changed = submit("SETRANGE small 60000000 x");
    struct test_request *copied = submit("COPY large other");
    settle_all();
    assert_reply(renamed, ":0");
    assert_reply(changed, "-OOM");
    assert_reply(copied, "-OOM");
}
END_TEST

static void assert_same_reply(const struct test_request *t, const char *before, const struct test_request *first)
{
    const size_t len = strlen(before);
    ck_assert_uint_eq(t->out.len, len + first->out.len);
    ck_assert_mem_eq(t->out.data, before, len);
    ck_assert_mem_eq(t->out.data + len, first->out.data, first->out.len);
}

/* Otherwise a client would believe that it has not paid. */
START_TEST(a_transfer_that_was_made_is_never_refused)
{
    static const char *const alone[] = {"LEDGER.TRANSFER b p x y 1"};
    static const char *const with_others[] = {"SET k 1", "LEDGER.TRANSFER b p x y 1"};
    static const char *const other[] = {"SET k 1", "LEDGER.TRANSFER b q x y 1"};
    run("LEDGER.OPEN b x NOFLOOR", ":1");
    run("LEDGER.OPEN b y", ":1");
    struct test_request *first = submit(alone[0]);
    turn();
    use_limit(_i == 0 ? 1 : LIMIT);
    fake.disk_full = _i == 1;
    struct test_request *at_once = submit(alone[0]);
    settle_all();
    assert_reply(first, "$");
    assert_same_reply(at_once, "", first);
    struct test_request *checked = submit("CHECK XX b LEDGER.TRANSFER b p x y 1");
    struct test_request *changed = submit("LEDGER.TRANSFER b p x y 2");
    struct test_request *in_transaction = submit_transaction(alone, 1);
    struct test_request *in_another = submit_transaction(with_others, 2);
    struct test_request *refused = submit("LEDGER.TRANSFER b q x y 1");
    struct test_request *refused_too = submit_transaction(other, 2);
    settle_all();
    assert_same_reply(checked, "", first);
    assert_reply(changed, "-IDREUSED");
    assert_same_reply(in_transaction, "*1\r\n", first);
    assert_reply(in_another, "-TRANSFERDONE");
    assert_reply(refused, _i == 0 ? "-OOM" : "-NOSPACE");
    assert_reply(refused_too, _i == 0 ? "-EXECABORT" : "-NOSPACE");
    run("LEDGER.BALANCE b y", "*1\r\n*2\r\n:1\r\n");
}
END_TEST

/* IDMP was added for the retry, or has forgotten the first run. */
START_TEST(idmp_does_not_hide_a_transfer_that_was_made)
{
    static const char *const made[] = {"IDMP a 2", "LEDGER.TRANSFER b p x y 1"};
    static const char *const other[] = {"IDMP a 3", "LEDGER.TRANSFER b q x y 1"};
    run("LEDGER.OPEN b x NOFLOOR", ":1");
    run("LEDGER.OPEN b y", ":1");
    run("IDMP a 0 SET k 1", "+OK");
    struct test_request *first = submit("LEDGER.TRANSFER b p x y 1");
    settle_all();
    use_limit(_i == 0 ? 1 : LIMIT);
    fake.disk_full = _i == 1;
    struct test_request *again = submit("IDMP a 1 LEDGER.TRANSFER b p x y 1");
    struct test_request *in_transaction = submit_transaction(made, 2);
    struct test_request *refused = submit("IDMP a 4 LEDGER.TRANSFER b q x y 1");
    struct test_request *refused_too = submit_transaction(other, 2);
    struct test_request *other_command = submit("IDMP a 0 LEDGER.TRANSFER b p x y 1");
    settle_all();
    assert_same_reply(again, "", first);
    assert_reply(in_transaction, "-TRANSFERDONE");
    assert_reply(refused, _i == 0 ? "-OOM" : "-NOSPACE");
    assert_reply(refused_too, _i == 0 ? "-EXECABORT" : "-NOSPACE");
    assert_reply(other_command, "-IDREUSED");
}
END_TEST

/* The replica takes no entry at all, so nobody can look whether the request was executed before. */
START_TEST(without_a_log_the_outcome_of_a_request_with_an_id_is_unknown)
{
    static const char *const transfer[] = {"SET k 1", "LEDGER.TRANSFER b p x y 1"};
    static const char *const script[] = {"SET k 1", "EVAL return(1) 0"};
    static const char *const plain[] = {"SET k 1", "SET l 1"};
    run("LEDGER.OPEN b x NOFLOOR", ":1");
    run("LEDGER.OPEN b y", ":1");
    fake.disk_full = _i == 1;
    fake.propose = REPLICA_NO_SPACE;
    struct test_request *unknown[] = {submit("LEDGER.TRANSFER b p x y 1"),
                                      submit("CHECK XX b LEDGER.TRANSFER b p x y 1"),
                                      submit("IDMP a 1 SET k 1"),
                                      submit("LEDGER.POST b p"),
                                      submit("LEDGER.VOID b p"),
                                      submit_transaction(transfer, 2),
                                      submit("EVAL return(redis.call('LEDGER.TRANSFER','b','p','x','y',1)) 1 b"),
                                      submit_transaction(script, 2)};
    struct test_request *refused[] = {submit("SET k 1"), submit("CHECK NX k SET k 1"), submit_transaction(plain, 2)};
    settle_all();
    for (unsigned i = 0; i < sizeof unknown / sizeof unknown[0]; i++) {
        assert_reply(unknown[i], "-UNKNOWN");
    }
    for (unsigned i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        assert_reply(refused[i], "-NOSPACE");
    }
}
END_TEST

/* A node puts such an IDMP before the writes of its clients, who know nothing of it. */
/* Replies of up to 64 KiB are kept. These are short. */
START_TEST(a_short_reply_behind_idmp_needs_little_room)
{
    static const char *const commands[] = {"IDMP p 1", "SET a 1", "INCR a", "GETSET a 3"};
    static char size[64];
    use_limit(LIMIT);
    (void)snprintf(size, sizeof size, "SETRANGE large %u x", (unsigned)(LIMIT - 20000));
    struct test_request *large = submit(size);
    settle_all();
    ck_assert_int_eq(large->out.data[0], ':');
    struct test_request *transaction = submit_transaction(commands, 4);
    settle_all();
    assert_reply(transaction, "*4\r\n+OK\r\n+OK\r\n:2\r\n$1\r\n2");
    run("IDMP p 2 GETSET a 4", "$1\r\n3");
    run("IDMP p 3 GETRANGE large 0 50000", "-OOM");
}
END_TEST

START_TEST(a_receipt_that_soon_goes_needs_no_room)
{
    run("SET k 1", "+OK");
    run("SETRANGE large 1000000 x", ":1000001");
    use_limit(store_memory(store));
    run("SET m 1", "-OOM");
    run("IDMP p 1 EX 30 SET m 1", "-OOM command"); /* not: the replies */
    run("IDMP p 2 EX 31 DEL k", "-OOM");
    run("IDMP p 3 EX 30 DEL k", ":1");
}
END_TEST

/* A list with one element of 60,000 bytes. */
static void push(const char *key)
{
    static char element[60000];
    const struct iovec argv[] = {{"RPUSH", 5}, {(void *)(uintptr_t)key, 1}, {element, sizeof element}};
    struct test_request *t = request_new();
    executor_submit(ex, &session, &t->request, store_command_find("RPUSH", 5), argv, 3);
    settle_all();
    assert_reply(t, ":1");
}

/* A full queue must be drained. The receipt has no more than the queue has lost. */
START_TEST(what_is_taken_behind_idmp_needs_no_room)
{
    push("a");
    push("b");
    const uint64_t most = store_memory(store) + 2000;
    use_limit(most * 4 / 5); /* such commands may take the data a quarter above it */
    run("IDMP p 1 EX 24 BLPOP none a 0", "*2\r\n$1\r\na\r\n$60000");
    run("IDMP p 2 EX 24 RPOP b", "$60000");
    ck_assert_uint_le(store_memory(store), most);
}
END_TEST

/* The element is still in memory, so the string can't have its place. */
START_TEST(nothing_relies_on_the_memory_of_what_was_taken)
{
    push("a");
    use_limit(store_memory(store) + 5000);
    struct test_request *pop = submit("IDMP p 1 EX 24 LPOP a"), *set = submit("SETRANGE a 59000 x");
    settle_all();
    assert_reply(pop, "$60000");
    assert_reply(set, "-OOM");
}
END_TEST

/* --- Rough bounds ------------------------------------------------------------------------------------------------- */

/* The array j, of `n` zeros and a one. */
static void make_document(unsigned n)
{
    char line[128];
    (void)snprintf(line, sizeof line, "EVAL return(redis.call('JSON.SET','j','$','['..('0,'):rep(%u)..'1]')) 0", n);
    run(line, "+OK");
}

START_TEST(a_worst_case_neither_refuses_nor_evicts)
{
    static const char *const both[] = {"JSON.NUMINCRBY j $[?@>0] 1", "COPY j copy"};
    struct test_request *updates[10];
    make_document(20000);
    run("SETRANGE other 400000 x", ":400001");
    executor_set_maxmemory(ex, MIB, MIB / 4, _i == 0 ? STORE_NOEVICTION : STORE_ALLKEYS_LRU);
    for (unsigned i = 0; i < 10; i++) {
        updates[i] = submit("JSON.NUMINCRBY j $[-1] 1");
    }
    struct test_request *once = submit("IDMP me 1 JSON.NUMINCRBY j $[?@>0] 1");
    struct test_request *transaction = submit_transaction(both, 2);
    settle_all();
    assert_reply(updates[9], "$4\r\n[11]");
    assert_reply(once, "$4\r\n[12]");
    assert_reply(transaction, "*2\r\n$4\r\n[13]\r\n:1");
    run("IDMP me 1 JSON.NUMINCRBY j $[?@>0] 1", "$4\r\n[12]");
    run("EXISTS j copy other", ":3");
}
END_TEST

START_TEST(a_measured_write_that_does_not_fit_changes_nothing)
{
    make_document(20000);
    use_limit(MIB / 2);
    const struct iovec queued[] = {{"JSON.SET", 8}, {"j", 1}, {"$[*]", 4}, {"1", 1}};
    ck_assert(!executor_is_full_for(ex, store_command_find("json.set", 8), queued, 4));
    struct test_request *before = submit("JSON.SET j $[*] 10");
    struct test_request *large = submit("JSON.SET j $[*] \"thirty-bytes-for-every-item\"");
    struct test_request *after = submit("JSON.NUMINCRBY j $[:1] 1");
    settle_all();
    assert_reply(before, "+OK");
    assert_reply(large, "-OOM");
    assert_reply(after, "$4\r\n[11]");
}
END_TEST

START_TEST(a_removal_needs_room_only_for_a_long_plan)
{
    make_document(120000);
    executor_set_capacity(ex, &(struct executor_capacity){.resident_bytes = MIB, .peak_bytes = MIB});
    use_limit(MIB / 2);
    run("JSON.DEL j $[*]", "-OOM");
    run("JSON.DEL j $[:1000]", ":1000");
    run("JSON.CLEAR j $", ":1");
}
END_TEST

START_TEST(a_pending_write_may_bring_any_filter)
{
    run("BF.RESERVE f 1e-200 100000", "+OK");
    use_limit(MIB / 2);
    (void)submit(_i == 0 ? "RENAME f g" : "COPY f g");
    struct test_request *many = submit("BF.MADD g a b c d e f"), *one = submit("BF.ADD g a");
    settle_all();
    assert_reply(many, "-OOM");
    assert_reply(one, ":1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("admission");
    TCase *tc = tcase_create("all");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_transaction_that_would_grow_past_the_limit_is_refused_as_a_whole);
    tcase_add_test(tc, above_the_limit_the_flags_of_the_call_decide);
    tcase_add_test(tc, writes_that_are_not_applied_yet_count);
    tcase_add_test(tc, changing_a_large_value_needs_no_room_for_another_one);
    tcase_add_test(tc, what_was_refused_is_forgotten);
    tcase_add_test(tc, a_name_that_was_renamed_away_has_no_value_to_change);
    tcase_add_test(tc, values_that_are_forgotten_are_taken_for_the_largest);
    tcase_add_test(tc, a_value_that_is_forgotten_counts_for_few_other_keys);
    tcase_add_loop_test(tc, small_values_stay_small_however_many_writes_wait, 0, 4);
    tcase_add_test(tc, memory_that_a_later_write_relies_on_goes_to_nobody_else);
    tcase_add_test(tc, what_redis_allows_above_the_limit_ends_a_quarter_above_it);
    tcase_add_test(tc, random_writes_stay_within_the_limit);
    tcase_add_test(tc, scripts_that_have_written_end_a_quarter_above_the_limit);
    tcase_add_test(tc, with_a_policy_old_keys_make_room);
    tcase_add_test(tc, reads_are_reported_to_all_voters);
    tcase_add_test(tc, without_keys_that_may_go_memory_is_full);
    tcase_add_test(tc, nothing_is_evicted_in_vain);
    tcase_add_test(tc, a_new_leader_with_too_much_data_takes_deletes);
    tcase_add_test(tc, refused_writes_make_no_room);
    tcase_add_loop_test(tc, a_transfer_that_was_made_is_never_refused, 0, 2);
    tcase_add_loop_test(tc, idmp_does_not_hide_a_transfer_that_was_made, 0, 2);
    tcase_add_loop_test(tc, without_a_log_the_outcome_of_a_request_with_an_id_is_unknown, 0, 2);
    tcase_add_test(tc, a_short_reply_behind_idmp_needs_little_room);
    tcase_add_test(tc, a_receipt_that_soon_goes_needs_no_room);
    tcase_add_test(tc, what_is_taken_behind_idmp_needs_no_room);
    tcase_add_test(tc, nothing_relies_on_the_memory_of_what_was_taken);
    tcase_add_loop_test(tc, a_worst_case_neither_refuses_nor_evicts, 0, 2);
    tcase_add_test(tc, a_measured_write_that_does_not_fit_changes_nothing);
    tcase_add_test(tc, a_removal_needs_room_only_for_a_long_plan);
    tcase_add_loop_test(tc, a_pending_write_may_bring_any_filter, 0, 2);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
