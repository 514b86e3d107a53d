/* A client's session on a node with three groups: eu, ap and us. Keys that begin with "2:" belong to the second group,
 * those that begin with "3:" to the third, all others to the first. */
#include "cmd/lockstepd/session/scatter_gather/reducers.h"
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

static struct client a, b;

static void setup(void)
{
    fake_n_groups = 3;
    fake_setup();
    client_open(&a, 1);
    client_open(&b, 2);
}

static void teardown(void)
{
    if (a.session != NULL) {
        client_close(&a);
    }
    client_close(&b);
    while (fake_first < fake_last) {
        fake_end();
    }
    fake_teardown();
}

/* The loop turns: steps that wait are run. */
static void turn(void)
{
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
}

static unsigned waiting(void)
{
    return fake_last - fake_first;
}

/* --- Order across groups ------------------------------------------------------------------------------------------ */

START_TEST(keys_choose_the_group)
{
    (void)client_send(&a, "SET k 1");
    fake_assert_in_group(0, "SET k 1");
    fake_finish_status("OK");
    (void)client_send(&a, "MSET 2:a 1 2:b 2");
    fake_assert_in_group(1, "MSET 2:a 1 2:b 2");
    fake_finish_status("OK");
    (void)client_send(&a, "OBJECT ENCODING 3:a");
    fake_assert_in_group(2, "OBJECT ENCODING 3:a");
    fake_finish_status("int");
    ck_assert_str_eq(client_output(&a), "+OK\r\n+OK\r\n+int\r\n");
}
END_TEST

START_TEST(requests_to_one_group_do_not_wait)
{
    ck_assert(client_send(&a, "SET 2:a 1"));
    ck_assert(client_send(&a, "SET 2:b 2"));
    ck_assert(client_send(&a, "GET 2:a"));
    ck_assert_uint_eq(waiting(), 3);
}
END_TEST

START_TEST(another_group_waits_until_earlier_requests_have_ended)
{
    ck_assert(client_send(&a, "SET k 1"));
    ck_assert(client_send(&a, "SET l 1"));
    ck_assert(!client_send(&a, "SET 2:k 2")); /* and the connection is read no further */
    ck_assert_uint_eq(waiting(), 2);
    fake_finish_status("ONE");
    turn();
    ck_assert_uint_eq(waiting(), 1);
    fake_finish_status("TWO");
    ck_assert_uint_eq(waiting(), 0); /* not from inside the callback of a group */
    ck_assert_uint_eq(a.conn.resumed, 0);
    turn();
    fake_assert_in_group(1, "SET 2:k 2");
    ck_assert_uint_eq(a.conn.resumed, 1);
    ck_assert(client_send(&a, "SET 2:l 2"));
    fake_finish_status("THREE");
    fake_finish_status("FOUR");
    ck_assert_str_eq(client_output(&a), "+ONE\r\n+TWO\r\n+THREE\r\n+FOUR\r\n");
}
END_TEST

START_TEST(a_request_is_admitted_when_it_enters_its_group)
{
    (void)client_send(&a, "SET k 1");
    (void)client_send(&a, "IDMP p 1 EX 1 SET 2:k 2");
    fake_now_us += 600000;
    fake_finish_status("OK");
    turn();
    fake_assert_in_group(1, "IDMP p 1 EX 1 SET 2:k 2");
    (void)client_send(&a, "SET k 3");
    client_assert(&b, "CLIENT PAUSE 100000 WRITE", "+OK\r\n");
    fake_finish_status("OK");
    turn();
    ck_assert_uint_eq(waiting(), 0);
}
END_TEST

START_TEST(a_kept_request_counts_as_memory_of_its_client)
{
    char line[3000] = "SET 2:k ";
    const size_t before = fake_callbacks.memory(a.session);
    memset(line + 8, 'x', sizeof line - 9);
    (void)client_send(&a, "SET k 1");
    (void)client_send(&a, line);
    ck_assert_uint_gt(fake_callbacks.memory(a.session), before + sizeof line - 9);
    fake_finish_status("OK");
    turn();
    ck_assert_uint_eq(fake_callbacks.memory(a.session), before);
    ck_assert_uint_eq(waiting(), 1);
}
END_TEST

START_TEST(sessions_do_not_wait_for_each_other)
{
    ck_assert(client_send(&a, "SET k 1"));
    ck_assert(client_send(&b, "SET 2:k 1"));
    ck_assert_uint_eq(waiting(), 2);
}
END_TEST

START_TEST(commands_of_the_node_do_not_wait)
{
    ck_assert(client_send(&a, "SET 2:k 1"));
    ck_assert(client_send(&a, "PING"));
    ck_assert(client_send(&a, "SET 2:l 1"));
    ck_assert_uint_eq(waiting(), 2);
}
END_TEST

START_TEST(a_kept_request_goes_with_its_connection)
{
    ck_assert(client_send(&a, "SET k 1"));
    ck_assert(!client_send(&a, "SET 2:k 2"));
    client_close(&a);
    fake_end();
    turn();
    ck_assert_uint_eq(waiting(), 0);
}
END_TEST

START_TEST(a_connection_may_close_before_a_kept_request_is_routed)
{
    ck_assert(client_send(&a, "SET k 1"));
    ck_assert(!client_send(&a, "SET 2:k 2"));
    fake_finish_status("OK");
    client_close(&a);
    turn();
    ck_assert_uint_eq(waiting(), 0);
}
END_TEST

START_TEST(skip_mutes_a_kept_request)
{
    (void)client_send(&a, "SET k 1");
    (void)client_send(&a, "CLIENT REPLY SKIP");
    ck_assert(!client_send(&a, "SET 2:k 2"));
    fake_finish_status("ONE");
    turn();
    (void)client_send(&a, "SET 2:k 3");
    fake_finish_status("TWO");
    fake_finish_status("THREE");
    ck_assert_str_eq(client_output(&a), "+ONE\r\n+THREE\r\n");
}
END_TEST

START_TEST(a_congested_group_stops_only_its_clients)
{
    fake_congested_group = 1;
    ck_assert(client_send(&a, "SET k 1"));
    ck_assert(!client_send(&b, "SET 2:k 1"));
    fake_finish_status("OK"); /* in the other group */
    ck_assert_uint_eq(b.conn.resumed, 0);
    fake_finish_status("OK");
    ck_assert_uint_eq(b.conn.resumed, 1);
}
END_TEST

/* --- Keys of several groups --------------------------------------------------------------------------------------- */

#define CROSSSLOT "-CROSSSLOT the keys belong to different groups: not executed, use keys of one group at a time\r\n"

START_TEST(a_command_belongs_to_one_group)
{
    client_assert(&a, "MSET k 1 2:k 2", CROSSSLOT);
    client_assert(&a, "MGET 2:k 3:k", CROSSSLOT);
    client_assert(&a, "RENAME 2:k k", CROSSSLOT);
    ck_assert_uint_eq(waiting(), 0);
}
END_TEST

START_TEST(the_refusal_waits_for_earlier_replies)
{
    (void)client_send(&a, "SET 2:k 1");
    ck_assert(client_send(&a, "MGET k 2:k"));
    ck_assert_str_eq(client_output(&a), "");
    fake_finish_status("OK");
    ck_assert_str_eq(client_output(&a), "+OK\r\n" CROSSSLOT);
}
END_TEST

START_TEST(a_transaction_belongs_to_one_group)
{
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "PING", "+QUEUED\r\n");
    client_assert(&a, "SET 2:k 1", "+QUEUED\r\n");
    client_assert(&a, "SET k 1", CROSSSLOT);
    client_assert(&a, "SET 2:l 1", "+QUEUED\r\n");
    client_assert(&a, "EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n");
    client_assert(&a, "MULTI", "+OK\r\n"); /* the next one is free to choose */
    client_assert(&a, "SET k 1", "+QUEUED\r\n");
    client_assert(&a, "EXEC", "");
    fake_assert_in_group(0, "EXEC: [SET k 1]");
}
END_TEST

START_TEST(conditions_of_exec_belong_to_the_group_of_the_transaction)
{
    client_assert(&a, "EXEC NX k NX 2:k", "-ERR EXEC without MULTI\r\n");
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "SET 2:k 1", "+QUEUED\r\n");
    client_assert(&a, "EXEC NX k", CROSSSLOT);
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "SET 2:k 1", "+QUEUED\r\n");
    client_assert(&a, "EXEC NX 2:l", "");
    fake_assert_in_group(1, "EXEC: [lockstep.conditions NX 2:l] [SET 2:k 1]");
}
END_TEST

START_TEST(exec_waits_for_requests_in_other_groups)
{
    (void)client_send(&a, "SET k 1");
    ck_assert(client_send(&a, "MULTI"));
    ck_assert(client_send(&a, "SET 2:k 1"));
    ck_assert(!client_send(&a, "EXEC"));
    ck_assert_uint_eq(waiting(), 1);
    fake_finish_status("OK");
    turn();
    fake_assert_in_group(1, "EXEC: [SET 2:k 1]");
    ck_assert_str_eq(client_output(&a), "+OK\r\n+OK\r\n+QUEUED\r\n");
}
END_TEST

START_TEST(watched_keys_belong_to_the_group_of_the_transaction)
{
    (void)client_send(&a, "WATCH 2:w");
    fake_assert_in_group(1, "lockstep.revision 2:w");
    fake_finish_elements("*1 :7");
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
    client_assert(&a, "WATCH w", CROSSSLOT);
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "SET 2:k 1", "+QUEUED\r\n");
    (void)client_send(&a, "EXEC");
    ck_assert_ptr_nonnull(strstr(client_output(&a), "a WATCH has failed"));

    (void)client_send(&a, "WATCH 2:w");
    fake_finish_elements("*1 :7");
    (void)client_output(&a);
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "SET 2:k 1", "+QUEUED\r\n");
    client_assert(&a, "EXEC", "");
    fake_assert_in_group(1, "EXEC 2:w=7: [SET 2:k 1]");
    fake_finish_elements("*1 +OK");
    (void)client_output(&a);

    (void)client_send(&a, "WATCH 2:w");
    fake_finish_elements("*1 :7");
    (void)client_output(&a);
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "SET k 1", CROSSSLOT);
    client_assert(&a, "EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n");
    client_assert(&a, "WATCH w x 3:y", CROSSSLOT);
}
END_TEST

START_TEST(clients_are_not_redirected)
{
    (void)client_send(&a, "CONFIG SET redirect yes");
    ck_assert_int_eq(strncmp(client_output(&a), "-ERR CONFIG SET failed", 22), 0);
    ck_assert(!fake_config.redirect);
}
END_TEST

START_TEST(lockstep_commands_name_a_group)
{
    client_assert(&a, "LOCKSTEP DIGEST 7 0 GROUP us", "*3\r\n:7\r\n$16\r\n0000000000abcdef\r\n:0\r\n");
    client_assert(&a, "LOCKSTEP DIGEST 7 0 GROUP mars",
                  "-ERR there is no group of this name: LOCKSTEP STATUS shows them\r\n");
    client_assert(&a, "LOCKSTEP STATUS GROUP us", "-ERR wrong number of arguments for 'lockstep|status' command\r\n");
}
END_TEST

/* --- Keys that are given to another group ------------------------------------------------------------------------- */

START_TEST(requests_that_come_back_go_to_their_group_in_order)
{
    (void)client_send(&a, "SET k 0");
    (void)client_send(&a, "SET m:1 1");
    (void)client_send(&a, "SET l 2");
    fake_finish_status("ZERO");
    fake_m_is_given = true;
    fake_give_back();
    ck_assert(!client_send(&a, "SET m:2 3"));
    turn();
    fake_assert_in_group(2, "SET m:1 1");
    ck_assert_uint_eq(waiting(), 1);
    fake_finish_status("ONE");
    turn();
    fake_assert_in_group(0, "SET l 2");
    fake_finish_status("TWO");
    turn();
    ck_assert(!client_send(&a, "SET n 4"));
    fake_assert_in_group(2, "SET m:2 3");
    fake_finish_status("THREE");
    turn();
    fake_assert_in_group(0, "SET n 4");
    fake_finish_status("FOUR");
    ck_assert_str_eq(client_output(&a), "+ZERO\r\n+ONE\r\n+TWO\r\n+THREE\r\n+FOUR\r\n");
}
END_TEST

START_TEST(a_request_that_comes_back_may_have_keys_of_two_groups_now)
{
    (void)client_send(&a, "MSET k 1 m:1 1");
    (void)client_send(&a, "SET m:2 2");
    fake_m_is_given = true;
    fake_give_back();
    turn();
    fake_assert_in_group(2, "SET m:2 2");
    fake_finish_status("OK");
    ck_assert_str_eq(client_output(&a), CROSSSLOT "+OK\r\n");
}
END_TEST

/* Its client may have sent it before. Meanwhile the record of IDMP may have gone. */
START_TEST(a_request_that_comes_back_keeps_its_age)
{
    (void)client_send(&a, "IDMP p 1 EX 1 SET m:1 1");
    fake_m_is_given = true;
    fake_now_us += 600000;
    fake_give_back();
    turn();
    ck_assert_uint_eq(waiting(), 0);
    ck_assert_ptr_nonnull(strstr(client_output(&a), "-UNKNOWN"));
}
END_TEST

START_TEST(queued_commands_may_be_given_away_together)
{
    (void)client_send(&a, "MULTI");
    (void)client_send(&a, "SET m:k 1");
    fake_m_is_given = true;
    (void)client_send(&a, "SET m:l 1");
    (void)client_send(&a, "EXEC");
    fake_assert_in_group(2, "EXEC: [SET m:k 1] [SET m:l 1]");
}
END_TEST

START_TEST(a_connection_may_close_while_requests_are_back)
{
    (void)client_send(&a, "SET m:1 1");
    (void)client_send(&a, "SET m:2 2");
    (void)client_send(&a, "SET m:3 3");
    fake_m_is_given = true;
    fake_give_back();
    turn();
    client_close(&a);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert(fake_oldest()->session->detached);
        fake_end();
    }
    turn();
}
END_TEST

/* --- Commands over all groups ------------------------------------------------------------------------------------- */

/* The next group gets this command, and replies. */
static void answer_in(unsigned group, const char *text, const char *elements)
{
    turn();
    fake_assert_in_group(group, text);
    fake_finish_elements(elements);
}

static void refuse_in(unsigned group, const char *text, const char *error)
{
    turn();
    fake_assert_in_group(group, text);
    struct store_reply *reply = fake_begin();
    reply->ops->error(reply, error, strlen(error));
    fake_end();
}

START_TEST(keys_collects_the_names_of_all_groups)
{
    ck_assert(!client_send(&a, "KEYS *"));
    answer_in(0, "KEYS *", "*2 $a $b");
    answer_in(1, "KEYS *", "*0");
    ck_assert_str_eq(client_output(&a), "");
    answer_in(2, "KEYS *", "*1 $3:c");
    ck_assert_str_eq(client_output(&a), "*3\r\n$1\r\na\r\n$1\r\nb\r\n$3\r\n3:c\r\n");
    ck_assert_uint_eq(a.conn.resumed, 1);
}
END_TEST

static void give_names(struct store_reply *reply, unsigned n, const char *first)
{
    if (n > 0) {
        reply->ops->aggregate(reply, STORE_ARRAY, n);
    }
    reply->ops->bulk(reply, first, strlen(first));
}

/* Each group pauses by itself when a command takes long. */
START_TEST(two_groups_may_pause_in_the_middle_of_replies)
{
    (void)client_send(&a, "KEYS *");
    answer_in(0, "KEYS *", "*0");
    (void)client_send(&b, "KEYS *");
    turn();
    fake_assert_in_group(1, "KEYS *"); /* of the first client; that of the second one is in the first group */
    struct exec_request *us = fake_requests[fake_first].request, *eu = fake_requests[fake_first + 1].request;
    give_names(us->ops->begin(us), 2, "2:a");
    us->ops->pause(us);
    give_names(eu->ops->begin(eu), 2, "c");
    eu->ops->pause(eu);
    ck_assert(us->ops->go_on(us));
    give_names(us->ops->begin(us), 0, "2:b");
    fake_end();
    ck_assert(eu->ops->go_on(eu));
    give_names(eu->ops->begin(eu), 0, "d");
    fake_end();
    answer_in(2, "KEYS *", "*0");
    answer_in(1, "KEYS *", "*0");
    answer_in(2, "KEYS *", "*0");
    ck_assert_str_eq(client_output(&a), "*2\r\n$3\r\n2:a\r\n$3\r\n2:b\r\n");
    ck_assert_str_eq(client_output(&b), "*2\r\n$1\r\nc\r\n$1\r\nd\r\n");
}
END_TEST

START_TEST(dbsize_adds_up)
{
    (void)client_send(&a, "SET 2:k 1");
    ck_assert(!client_send(&a, "DBSIZE"));
    turn();
    ck_assert_uint_eq(waiting(), 1);
    fake_finish_status("OK");
    answer_in(0, "DBSIZE", ":5");
    answer_in(1, "DBSIZE", ":0");
    answer_in(2, "DBSIZE", ":2");
    ck_assert_str_eq(client_output(&a), "+OK\r\n:7\r\n");
}
END_TEST

START_TEST(flush_empties_all_groups)
{
    (void)client_send(&a, "FLUSHALL");
    for (unsigned i = 0; i < 3; i++) {
        answer_in(i, "lockstep.flushable FLUSHALL", "+OK");
    }
    answer_in(0, "FLUSHALL", "+OK");
    answer_in(1, "FLUSHALL", "+OK");
    answer_in(2, "FLUSHALL", "+OK");
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
}
END_TEST

START_TEST(an_error_of_flush_says_what_was_emptied)
{
    (void)client_send(&a, "FLUSHDB");
    for (unsigned i = 0; i < 3; i++) {
        answer_in(i, "lockstep.flushable FLUSHDB", "+OK");
    }
    answer_in(0, "FLUSHDB", "+OK");
    answer_in(1, "FLUSHDB", "-CLUSTERDOWN");
    ck_assert_str_eq(client_output(&a), "-CLUSTERDOWN (group ap; 1 of 3 groups were emptied before)\r\n");
    ck_assert_uint_eq(a.conn.resumed, 1);
}
END_TEST

START_TEST(an_error_of_cancelfills_claims_no_emptied_group)
{
    (void)client_send(&a, "CANCELFILLS");
    answer_in(0, "CANCELFILLS", "+OK");
    answer_in(1, "CANCELFILLS", "-CLUSTERDOWN");
    ck_assert_str_eq(client_output(&a), "-CLUSTERDOWN\r\n");
}
END_TEST

START_TEST(no_group_is_emptied_when_one_refuses)
{
    (void)client_send(&a, "FLUSHDB");
    answer_in(0, "lockstep.flushable FLUSHDB", "+OK");
    answer_in(1, "lockstep.flushable FLUSHDB", "-INUSE");
    ck_assert_str_eq(client_output(&a), "-INUSE (group ap; 0 of 3 groups were emptied before)\r\n");
    ck_assert_uint_eq(a.conn.resumed, 1);
    fake_loading_group = 2;
    (void)client_send(&a, "FLUSHDB");
    answer_in(0, "lockstep.flushable FLUSHDB", "+OK");
    answer_in(1, "lockstep.flushable FLUSHDB", "+OK");
    turn();
    ck_assert_ptr_nonnull(strstr(client_output(&a), "-LOADING"));
}
END_TEST

/* Only one group runs the script. */
START_TEST(kill_finds_the_group_of_the_script)
{
    static const char *const rows[][4] = {
        {"+OK", "-NOTBUSY x", "-NOTBUSY x", "+OK\r\n"},
        {"-NOTBUSY x", "-CLUSTERDOWN x", "+OK", "+OK\r\n"},
        {"-NOTBUSY x", "-CLUSTERDOWN x", "-NOTBUSY x", "-CLUSTERDOWN x\r\n"},
        {"-NOTBUSY x", "-NOTBUSY x", "-NOTBUSY x", "-NOTBUSY x\r\n"},
    };
    const char *command = _i % 2 == 0 ? "SCRIPT KILL" : "FUNCTION KILL";

    (void)client_send(&a, command);
    for (unsigned i = 0; i < 3; i++) {
        if (rows[_i][i][0] == '-') {
            refuse_in(i, command, rows[_i][i] + 1);
        } else {
            answer_in(i, command, rows[_i][i]);
        }
    }
    ck_assert_str_eq(client_output(&a), rows[_i][3]);
}
END_TEST

/* `_i`: the group that loads. The client has used the first one. */
START_TEST(kill_ends_a_script_while_another_group_loads)
{
    fake_loading_group = (unsigned)_i;
    const unsigned runs = _i == 2 ? 1 : 2;
    (void)client_send(&a, "SCRIPT KILL");
    for (unsigned i = 0; i < 3; i++) {
        turn();
        if (i == runs) {
            answer_in(i, "SCRIPT KILL", "+OK");
        } else if (i != (unsigned)_i) {
            refuse_in(i, "SCRIPT KILL", "NOTBUSY x");
        }
    }
    turn();
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
    (void)client_send(&a, "FUNCTION KILL");
    for (unsigned i = 0; i < 3; i++) {
        turn();
        if (i != (unsigned)_i) {
            refuse_in(i, "FUNCTION KILL", "NOTBUSY x");
        }
    }
    turn();
    ck_assert_str_eq(client_output(&a), "-LOADING Redis is loading the dataset in memory\r\n");
}
END_TEST

START_TEST(a_script_exists_if_all_groups_have_it)
{
    (void)client_send(&a, "SCRIPT EXISTS a b c");
    answer_in(0, "SCRIPT EXISTS a b c", "*3 :1 :1 :0");
    answer_in(1, "SCRIPT EXISTS a b c", "*3 :1 :0 :0");
    answer_in(2, "SCRIPT EXISTS a b c", "*3 :1 :1 :1");
    ck_assert_str_eq(client_output(&a), "*3\r\n:1\r\n:0\r\n:0\r\n");
}
END_TEST

/* The first try has failed behind the first group. */
START_TEST(changes_of_libraries_can_be_tried_again)
{
    (void)client_send(&a, "FUNCTION DELETE lib");
    refuse_in(0, "FUNCTION DELETE lib", "ERR Library not found");
    answer_in(1, "FUNCTION DELETE lib", "+OK");
    answer_in(2, "FUNCTION DELETE lib", "+OK");
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
    (void)client_send(&a, "FUNCTION DELETE lib");
    for (unsigned i = 0; i < 3; i++) {
        refuse_in(i, "FUNCTION DELETE lib", "ERR Library not found");
    }
    ck_assert_str_eq(client_output(&a), "-ERR Library not found\r\n");
}
END_TEST

static void put_library(const char *text)
{
    const struct iovec argv[] = {
        {"lockstep.script", 15}, {"library", 7}, {"lib", 3}, {(void *)(uintptr_t)text, strlen(text)}};

    fake_apply(argv, 4);
}

/* If the first group has another library of this name, the others must not get this one. */
START_TEST(a_library_is_loaded_where_it_is_missing)
{
    static const char exists[] = "ERR Library 'lib' already exists";
    put_library(_i == 0 ? "#!lua" : "#!other");
    (void)client_send(&a, "FUNCTION LOAD #!lua");
    refuse_in(0, "FUNCTION LOAD #!lua", exists);
    if (_i == 0) {
        answer_in(1, "FUNCTION LOAD #!lua", "$lib");
        refuse_in(2, "FUNCTION LOAD #!lua", exists);
        ck_assert_str_eq(client_output(&a), "$3\r\nlib\r\n");
    } else {
        ck_assert_str_eq(client_output(&a), "-ERR Library 'lib' already exists\r\n");
    }
}
END_TEST

START_TEST(a_group_that_is_loading_is_not_read)
{
    fake_loading_group = 1;
    (void)client_send(&a, "DBSIZE");
    answer_in(0, "DBSIZE", ":5");
    turn();
    ck_assert_str_eq(client_output(&a), "-LOADING Redis is loading the dataset in memory\r\n");
    (void)client_send(&a, "SET m:1 1");
    fake_m_is_given = true;
    fake_loading_group = 2;
    fake_give_back();
    turn();
    ck_assert_str_eq(client_output(&a), "-LOADING Redis is loading the dataset in memory\r\n");
    client_assert(&a, "GET m:1", "-LOADING Redis is loading the dataset in memory\r\n");
}
END_TEST

START_TEST(commands_over_all_groups_are_refused_in_transactions)
{
    static const char *const commands[] = {"KEYS *", "SCAN 0", "DBSIZE", "RANDOMKEY", "FLUSHALL", "FLUSHDB"};

    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        client_assert(&a, "MULTI", "+OK\r\n");
        client_assert(&a, commands[i],
                      "-CROSSSLOT this command is about the keys of all groups: send it on its own\r\n");
        client_assert(&a, "EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n");
    }
}
END_TEST

START_TEST(a_random_key_comes_from_a_group_that_has_one)
{
    (void)client_send(&a, "RANDOMKEY");
    answer_in(0, "RANDOMKEY", "_");
    answer_in(1, "RANDOMKEY", "$2:k");
    ck_assert_str_eq(client_output(&a), "$3\r\n2:k\r\n");
    (void)client_send(&a, "RANDOMKEY");
    answer_in(0, "RANDOMKEY", "_");
    answer_in(1, "RANDOMKEY", "_");
    answer_in(2, "RANDOMKEY", "_");
    ck_assert_str_eq(client_output(&a), "$-1\r\n");
}
END_TEST

START_TEST(cursors_lead_through_all_groups)
{
    (void)client_send(&a, "SCAN 0 COUNT 2");
    answer_in(0, "SCAN 0 COUNT 2", "*2 $77 *1 $a");
    ck_assert_str_eq(client_output(&a), "*2\r\n$2\r\n77\r\n*1\r\n$1\r\na\r\n");
    (void)client_send(&a, "SCAN 77");
    answer_in(0, "SCAN 77", "*2 $0 *0");
    ck_assert_str_eq(client_output(&a), "*2\r\n$15\r\n281474976710656\r\n*0\r\n");
    (void)client_send(&a, "SCAN 281474976710656");
    answer_in(1, "SCAN 0", "*2 $5 *0");
    ck_assert_str_eq(client_output(&a), "*2\r\n$15\r\n281474976710661\r\n*0\r\n");
    (void)client_send(&a, "SCAN 562949953421312");
    answer_in(2, "SCAN 0", "*2 $0 *0");
    ck_assert_str_eq(client_output(&a), "*2\r\n$1\r\n0\r\n*0\r\n");
}
END_TEST

/* The regions stand in another order in the configuration of another node. */
START_TEST(cursors_mean_the_same_on_all_nodes)
{
    fake_groups[1].name = "us";
    fake_groups[2].name = "ap";
    (void)client_send(&a, "SCAN 281474976710661");
    answer_in(2, "SCAN 5", "*2 $0 *0");
    ck_assert_str_eq(client_output(&a), "*2\r\n$15\r\n562949953421312\r\n*0\r\n");
    (void)client_send(&a, "SCAN 562949953421312");
    answer_in(1, "SCAN 0", "*2 $0 *0");
    ck_assert_str_eq(client_output(&a), "*2\r\n$1\r\n0\r\n*0\r\n");
}
END_TEST

START_TEST(a_strange_cursor_is_left_to_the_first_group)
{
    (void)client_send(&a, "SCAN x");
    answer_in(0, "SCAN x", "-ERR");
    ck_assert_str_eq(client_output(&a), "-ERR\r\n");
    (void)client_send(&a, "SCAN 844424930131968");
    answer_in(0, "SCAN 844424930131968", "*2 $0 *0");
}
END_TEST

START_TEST(a_connection_may_close_between_two_groups)
{
    (void)client_send(&a, "KEYS *");
    answer_in(0, "KEYS *", "*0");
    client_close(&a);
    turn();
    ck_assert_uint_eq(waiting(), 0);
    (void)client_send(&b, "KEYS *");
    turn();
}
END_TEST

START_TEST(skip_mutes_a_command_over_all_groups)
{
    (void)client_send(&a, "CLIENT REPLY SKIP");
    (void)client_send(&a, "DBSIZE");
    for (unsigned i = 0; i < 3; i++) {
        answer_in(i, "DBSIZE", ":1");
    }
    client_assert(&a, "PING", "+PONG\r\n");
}
END_TEST

/* A command over all keys without a rule for several groups is refused there. */
START_TEST(every_command_over_all_keys_is_known)
{
    /* session/search/search.c has stages for exactly these. */
    static const char *const of_search[] = {"ft.create",   "ft.dropindex",   "ft._list",    "ft.info",
                                            "ft.search",   "ft.aggregate",   "ft.tagvals",  "ft.alter",
                                            "ft.aliasadd", "ft.aliasupdate", "ft.aliasdel", "ft.cursor"};
    const struct store_command *command;

    client_assert(&a, "SWAPDB 0 1", "-CROSSSLOT this command needs a cluster with one group: not executed\r\n");
    for (unsigned i = 0; (command = store_command_at(i)) != NULL; i++) {
        const bool of_clients = (command->flags & COMMAND_ALL_KEYS) != 0 && (command->flags & COMMAND_INTERNAL) == 0;
        const bool refused = strcmp(command->name, "swapdb") == 0;
        const bool has_rule = reducer_find(command, arg_of("")) != NULL ||
                              arg_is_one_of(arg_of(command->name), of_search, sizeof of_search / sizeof of_search[0]);
        ck_assert_msg(!of_clients || has_rule != refused, "%s", command->name);
    }
}
END_TEST

static TCase *over_all_groups(void)
{
    TCase *all = tcase_create("all");

    tcase_add_checked_fixture(all, setup, teardown);
    tcase_add_test(all, keys_collects_the_names_of_all_groups);
    tcase_add_test(all, two_groups_may_pause_in_the_middle_of_replies);
    tcase_add_test(all, dbsize_adds_up);
    tcase_add_test(all, flush_empties_all_groups);
    tcase_add_test(all, an_error_of_flush_says_what_was_emptied);
    tcase_add_test(all, an_error_of_cancelfills_claims_no_emptied_group);
    tcase_add_test(all, no_group_is_emptied_when_one_refuses);
    tcase_add_loop_test(all, kill_finds_the_group_of_the_script, 0, 4);
    tcase_add_loop_test(all, kill_ends_a_script_while_another_group_loads, 0, 3);
    tcase_add_test(all, a_script_exists_if_all_groups_have_it);
    tcase_add_test(all, changes_of_libraries_can_be_tried_again);
    tcase_add_loop_test(all, a_library_is_loaded_where_it_is_missing, 0, 2);
    tcase_add_test(all, a_group_that_is_loading_is_not_read);
    tcase_add_test(all, commands_over_all_groups_are_refused_in_transactions);
    tcase_add_test(all, a_random_key_comes_from_a_group_that_has_one);
    tcase_add_test(all, cursors_lead_through_all_groups);
    tcase_add_test(all, cursors_mean_the_same_on_all_nodes);
    tcase_add_test(all, a_strange_cursor_is_left_to_the_first_group);
    tcase_add_test(all, a_connection_may_close_between_two_groups);
    tcase_add_test(all, skip_mutes_a_command_over_all_groups);
    tcase_add_test(all, every_command_over_all_keys_is_known);
    return all;
}

int main(void)
{
    Suite *suite = suite_create("groups");
    TCase *order = tcase_create("order"), *keys = tcase_create("keys"), *given = tcase_create("given");

    tcase_add_checked_fixture(order, setup, teardown);
    tcase_add_test(order, keys_choose_the_group);
    tcase_add_test(order, requests_to_one_group_do_not_wait);
    tcase_add_test(order, a_request_is_admitted_when_it_enters_its_group);
    tcase_add_test(order, another_group_waits_until_earlier_requests_have_ended);
    tcase_add_test(order, a_kept_request_counts_as_memory_of_its_client);
    tcase_add_test(order, sessions_do_not_wait_for_each_other);
    tcase_add_test(order, commands_of_the_node_do_not_wait);
    tcase_add_test(order, a_kept_request_goes_with_its_connection);
    tcase_add_test(order, a_connection_may_close_before_a_kept_request_is_routed);
    tcase_add_test(order, skip_mutes_a_kept_request);
    tcase_add_test(order, a_congested_group_stops_only_its_clients);
    suite_add_tcase(suite, order);

    tcase_add_checked_fixture(keys, setup, teardown);
    tcase_add_test(keys, a_command_belongs_to_one_group);
    tcase_add_test(keys, the_refusal_waits_for_earlier_replies);
    tcase_add_test(keys, a_transaction_belongs_to_one_group);
    tcase_add_test(keys, conditions_of_exec_belong_to_the_group_of_the_transaction);
    tcase_add_test(keys, exec_waits_for_requests_in_other_groups);
    tcase_add_test(keys, clients_are_not_redirected);
    tcase_add_test(keys, lockstep_commands_name_a_group);
    tcase_add_test(keys, watched_keys_belong_to_the_group_of_the_transaction);
    suite_add_tcase(suite, keys);

    tcase_add_checked_fixture(given, setup, teardown);
    tcase_add_test(given, requests_that_come_back_go_to_their_group_in_order);
    tcase_add_test(given, a_request_that_comes_back_may_have_keys_of_two_groups_now);
    tcase_add_test(given, a_request_that_comes_back_keeps_its_age);
    tcase_add_test(given, queued_commands_may_be_given_away_together);
    tcase_add_test(given, a_connection_may_close_while_requests_are_back);
    suite_add_tcase(suite, given);

    suite_add_tcase(suite, over_all_groups());
    return suite_run(suite);
}
