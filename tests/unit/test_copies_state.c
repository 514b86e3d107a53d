/* What shards share: from one store into a reply, and from there into another store. */
#include "cmd/lockstepd/control/copies/state.h"
#include "store/arg.h"
#include "store/libraries.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static struct probe first, further;

static void setup(void)
{
    probe_init(&first);
    probe_init(&further);
}

static void teardown(void)
{
    probe_fini(&first);
    probe_fini(&further);
}

static struct copies_state *state_of(const struct reply_record *record)
{
    struct reply_reader reader;
    ck_assert(reply_check(record->data, record->len));
    reply_reader_init(&reader, record->data, record->len);
    return copies_state_new(&reader);
}

/* Gives the number of commands. */
static unsigned copy(uint64_t version)
{
    struct reply_record record;
    struct copies_command command;
    unsigned n = 0;
    reply_record_init(&record);
    copies_state_write(first.store, version, &record.reply);
    struct copies_state *state = state_of(&record);
    reply_record_fini(&record);
    ck_assert_ptr_nonnull(state);
    while (copies_state_next(state, further.store, &command)) {
        ck_assert_uint_lt(copies_state_version(further.store), version);
        ck_assert_str_eq(probe_execute(&further, command.argv, command.argc), "+OK");
        ck_assert_uint_lt(++n, 100);
    }
    copies_state_free(state);
    return n;
}

static const char *listed(const struct store *store)
{
    static char text[1024];
    struct store_setting s;
    struct store_library library;
    text[0] = '\0';
    for (unsigned i = 0; store_setting_at(store, i, &s); i++) {
        append_text(text, sizeof text, "%.*s=%.*s ", (int)s.name.iov_len, (const char *)s.name.iov_base,
                    (int)s.value.iov_len, (const char *)s.value.iov_base);
    }
    for (unsigned cursor = 0; store_library_next(store, &cursor, &library);) {
        append_text(text, sizeof text, "%.*s:%.*s ", (int)library.name.iov_len, (const char *)library.name.iov_base,
                    (int)library.text.iov_len, (const char *)library.text.iov_base);
    }
    return text;
}

START_TEST(only_what_is_shared_is_copied_and_only_differences)
{
    (void)probe_script(&first, "lockstep.settings always maxmemory number 5 shard-1 text x balance-goal text y; "
                               "lockstep.users ann 0 on bob 0 off; lockstep.script library a A; "
                               "lockstep.script library b B; lockstep.script load script");
    (void)probe_script(&further, "lockstep.settings always maxmemory number 6 shard-1 text own; "
                                 "lockstep.users bob 0 on eve 0 on; lockstep.script library b old; "
                                 "lockstep.script library c C");
    ck_assert_uint_eq(copy(7), 6);
    ck_assert_str_eq(listed(further.store),
                     "maxmemory=5 shard-1=own shared-version=7 user-ann=on user-bob=off a:A b:B ");
    ck_assert_uint_eq(copy(8), 1);
    (void)probe_script(&first, "lockstep.script forget");
    ck_assert_uint_eq(copy(8), 0);
    ck_assert_uint_eq(copy(3), 0);
    ck_assert_uint_eq(copy(9), 3);
}
END_TEST

START_TEST(many_users_take_several_commands)
{
    char line[64];
    struct store_setting setting;
    for (unsigned i = 0; i < 2 * COPIES_ITEMS_PER_COMMAND + 1; i++) {
        (void)snprintf(line, sizeof line, "lockstep.users u%u 0 on", i);
        ck_assert_str_eq(probe_ask(&first, line), "+OK");
    }
    ck_assert_uint_eq(copy(1), 4);
    ck_assert_uint_eq(copies_state_mark(further.store).n, 2 * COPIES_ITEMS_PER_COMMAND + 1);
    ck_assert(copies_find_user(further.store, arg_of("u256"), &setting));
}
END_TEST

static const struct {
    const char *command;
    bool changes;
} changes[] = {
    {"set k v", false},
    {"lockstep.settings always shard-1 text x", false},
    {"lockstep.script load script", false},
    {"lockstep.settings always maxmemory number 1", true},
    {"lockstep.users ann 1 ''", true},
    {"lockstep.users ann 1 '' eve 0 on", true},
    {"lockstep.script library a B", true},
    {"lockstep.script forget a", true},
};

START_TEST(the_mark_changes_with_the_state)
{
    (void)probe_script(&first, "lockstep.users ann 0 on; lockstep.script library a A; lockstep.users bob 0 on");
    const struct copies_mark before = copies_state_mark(first.store);
    ck_assert_str_eq(probe_ask(&first, changes[_i].command), "+OK");
    const struct copies_mark after = copies_state_mark(first.store);
    ck_assert_int_eq(before.newest != after.newest || before.n != after.n, changes[_i].changes);
}
END_TEST

/* A state has this item twice, or once. */
static const struct {
    int64_t version, kind;
    const char *name, *value;
    unsigned times;
    bool is_valid;
} states[] = {
    {1, 1, "ann", "on", 1, true},  {0, 1, "ann", "on", 1, false}, {1, 0, "ann", "on", 1, false},
    {1, 5, "ann", "on", 1, false}, {1, 1, "", "on", 1, false},    {1, 1, "ann", "", 1, false},
    {1, 1, "ann", "on", 2, false},
};

START_TEST(a_malformed_state_is_refused)
{
    struct reply_record record;
    struct store_reply *reply = &record.reply;
    reply_record_init(&record);
    reply->ops->aggregate(reply, STORE_ARRAY, 1 + 3 * states[_i].times);
    reply->ops->integer(reply, states[_i].version);
    for (unsigned i = 0; i < states[_i].times; i++) {
        reply->ops->integer(reply, states[_i].kind);
        reply->ops->bulk(reply, states[_i].name, strlen(states[_i].name));
        reply->ops->bulk(reply, states[_i].value, strlen(states[_i].value));
    }
    struct copies_state *state = state_of(&record);
    ck_assert_int_eq(state != NULL, states[_i].is_valid);
    copies_state_free(state);
    reply_record_fini(&record);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("copies_state");
    TCase *tests = tcase_create("copies_state");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, only_what_is_shared_is_copied_and_only_differences);
    tcase_add_test(tests, many_users_take_several_commands);
    tcase_add_loop_test(tests, the_mark_changes_with_the_state, 0, sizeof changes / sizeof changes[0]);
    tcase_add_loop_test(tests, a_malformed_state_is_refused, 0, sizeof states / sizeof states[0]);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
