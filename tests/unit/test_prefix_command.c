/* LOCKSTEP PREFIX: what an operator is told while a prefix changes hands. All groups of the fake node share one store.
 */
#include "cmd/lockstepd/control/regions/inheritance.h"
#include "cmd/lockstepd/control/prefixes/opening.h"
#include "store/prefixes.h"
#include "store/snapshot.h"
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

/* Five election timeouts after the cluster time of the fake replica. */
#define FREEZE "lockstep.prefix freeze p: 2500"

static struct client a;

static void setup(void)
{
    fake_n_groups = 3;
    fake_setup();
    client_open(&a, 1);
}

static void teardown(void)
{
    if (a.session != NULL) {
        client_close(&a);
    }
    fake_teardown();
}

static void apply(const char *words[], unsigned n)
{
    struct iovec argv[8];
    for (unsigned i = 0; i < n; i++) {
        argv[i] = (struct iovec){(void *)(uintptr_t)words[i], strlen(words[i])};
    }
    fake_apply(argv, n);
}

static void look_again(void)
{
    ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0); /* until the timer fires */
}

START_TEST(a_prefix_is_frozen_and_given)
{
    (void)client_send(&a, "LOCKSTEP PREFIX GIVE p: us");
    fake_end_change(FREEZE, NULL, 17);
    fake_end_change("lockstep.prefix give p: 17 us", NULL, 0);
    look_again();
    ck_assert_str_eq(client_output(&a), ""); /* until the other group has opened it */
    apply((const char *[]){"lockstep.prefix", "first", "", "eu"}, 4);
    apply((const char *[]){"lockstep.prefix", "open", "p:"}, 3);
    look_again();
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
}
END_TEST

START_TEST(a_prefix_with_keys_is_opened_again)
{
    (void)client_send(&a, "LOCKSTEP PREFIX GIVE p: us");
    fake_end_change(FREEZE, NULL, 17);
    fake_end_change("lockstep.prefix give p: 17 us", "ERR there are keys", 0);
    fake_end_change("lockstep.prefix reopen p: 17", NULL, 0);
    look_again();
    ck_assert_str_eq(client_output(&a), "-ERR there are keys\r\n");
}
END_TEST

START_TEST(a_refused_freeze_ends_it)
{
    (void)client_send(&a, "LOCKSTEP PREFIX GIVE p: us");
    fake_end_change(FREEZE, "ERR a prefix is given away only once", 0);
    look_again();
    ck_assert_str_eq(fake_change, "");
    ck_assert_str_eq(client_output(&a), "-ERR a prefix is given away only once\r\n");
}
END_TEST

START_TEST(the_operator_may_go_meanwhile)
{
    (void)client_send(&a, "LOCKSTEP PREFIX GIVE p: us");
    client_close(&a);
    fake_end_change(FREEZE, NULL, 17);
    fake_end_change("lockstep.prefix give p: 17 us", NULL, 0);
}
END_TEST

static void assert_listed(const char *group_and_state)
{
    (void)client_send(&a, "LOCKSTEP PREFIX LIST");
    ck_assert_ptr_nonnull(strstr(client_output(&a), group_and_state));
}

/* The cluster was made from a backup of one with other regions. */
START_TEST(a_prefix_of_a_missing_group_is_taken_back)
{
    apply((const char *[]){"lockstep.prefix", "first", "p:", "mars"}, 4);
    fake_is_outdated = true;
    client_assert(&a, "LOCKSTEP PREFIX GIVE p: us", "-CLUSTERDOWN no leader is ready: try again\r\n");
    fake_fresh_us = 0;
    assert_listed("$4\r\nmars\r\n$7\r\nunknown\r\n");
    fake_fresh_us = fake_now_us;
    fake_is_outdated = false; /* now it is certain that no such group was added */
    assert_listed("$4\r\nmars\r\n$7\r\nmissing\r\n");
    client_assert(
        &a, "LOCKSTEP PREFIX GIVE p:q eu",
        "-ERR the prefix is a part of \"p:\", which belongs to a group that this cluster does not have: give that "
        "one first\r\n");
    fake_now_us++;
    fake_received = fake_applied; /* the read barrier is passed */
    (void)client_send(&a, "LOCKSTEP PREFIX GIVE p: us");
    look_again();
    ck_assert_str_eq(fake_change, ""); /* mars may have been added a moment ago */
    fake_fresh_us = fake_now_us;
    look_again();
    fake_end_change("lockstep.prefix take p: mars", NULL, 0);
    fake_end_change(FREEZE, "ERR a reason", 0);
    look_again();
    ck_assert_str_eq(client_output(&a), "-ERR a reason\r\n");
    (void)client_send(&a, "LOCKSTEP PREFIX GIVE p: eu"); /* the group that has given it to the missing one */
    fake_end_change("lockstep.prefix take p: mars", NULL, 0);
    look_again();
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
}
END_TEST

START_TEST(a_leader_that_may_be_deposed_decides_nothing)
{
    fake_is_led = true;
    fake_received = 0;
    fake_now_us++;
    client_assert(&a, "LOCKSTEP PREFIX GIVE p: eu", "");
    fake_leader = 2;
    for (unsigned i = 0; i < 3; i++) {
        (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    }
    ck_assert_str_eq(client_output(&a), "-NOTLEADER node 2 leads: ask 10.0.0.2:7372\r\n");
    fake_fresh_us = fake_now_us;
}
END_TEST

START_TEST(only_a_leader_knows_who_has_a_prefix)
{
    fake_leader = 2;
    (void)client_send(&a, "LOCKSTEP PREFIX GIVE p: eu");
    ck_assert_str_eq(client_output(&a), "-NOTLEADER node 2 leads: ask 10.0.0.2:7372\r\n");
}
END_TEST

static const struct {
    const char *command, *reply;
} refusals[] = {
    {"LOCKSTEP PREFIX GIVE p: mars", "-ERR there is no group of this name: LOCKSTEP STATUS shows them\r\n"},
    {"LOCKSTEP PREFIX GIVE p: eu", "+OK\r\n"}, /* it has the prefix already */
    {"LOCKSTEP PREFIX TAKE p: eu",
     "-ERR LOCKSTEP PREFIX GIVE prefix group [WITHKEYS] | MERGE prefix [DELETE-WINS | BOUNDED] [REGIONAL] | LIST\r\n"},
    {"LOCKSTEP PREFIX LIST", "*1\r\n*3\r\n$0\r\n\r\n$2\r\neu\r\n$4\r\nopen\r\n"},
};

START_TEST(other_commands_are_answered_at_once)
{
    client_assert(&a, refusals[_i].command, refusals[_i].reply);
    ck_assert_str_eq(fake_change, "");
}
END_TEST

/* The group us is replaced by an empty one. It had "p:", and has given "p:q:" to another group. */
START_TEST(a_replaced_group_leaves_what_it_has_given_away)
{
    const struct store_config config = {.hash_seed = 1};
    struct store *copy = store_new(&config);
    struct store_prefix row;
    char *text = NULL;
    size_t len = 0;
    FILE *order = open_memstream(&text, &len);

    apply((const char *[]){"lockstep.prefix", "first", "", "eu", "p:", "us"}, 6);
    inheritance_write_parts(order, NULL, "us");
    (void)fflush(order);
    ck_assert_uint_eq(len, 0);
    apply((const char *[]){"lockstep.prefix", "open", "p:q:"}, 3);
    inheritance_write_parts(order, NULL, "us");
    (void)fprintf(order, "end\n");
    (void)fclose(order);
    order = fmemopen(text, len, "r");
    ck_assert(inheritance_take(order, "us", copy));
    ck_assert(store_prefix_of_key(copy, (struct iovec){(void *)(uintptr_t) "p:q:x", 5}, &row));
    ck_assert_uint_eq(row.prefix.iov_len, 4);
    ck_assert_int_eq(row.state, STORE_PREFIX_AWAY);
    ck_assert(store_prefix_of_key(copy, (struct iovec){(void *)(uintptr_t) "p:x", 3}, &row));
    ck_assert_uint_eq(row.prefix.iov_len, 0); /* "p:" can be opened */
    (void)fclose(order);
    free(text);
    store_free(copy);
}
END_TEST

/* --- A node with one group --- */

#define UUID "00112233445566778899aabbccddeeff"

static struct openings prefixes;

static void setup_lone(void)
{
    fake_n_groups = 1;
    fake_has_regions = true;
    fake_setup();
    client_open(&a, 1);
    openings_init(&prefixes, NULL);
}

/* The group orders was added, and runs, while this node was down. */
static void add_orders(void)
{
    static const char where[] = UUID " eu 2", followers[] = "followers-of-" UUID;

    apply((const char *[]){"lockstep.settings", "absent", "group-orders", "text", where}, 5);
    apply((const char *[]){"lockstep.settings", "absent", followers, "text", "yes"}, 5);
}

START_TEST(the_only_group_forgets_prefixes)
{
    openings_tick(&prefixes);
    ck_assert_str_eq(fake_change, "");
    apply((const char *[]){"lockstep.prefix", "first", "order:", "orders"}, 4);
    openings_tick(&prefixes);
    fake_end_change("lockstep.prefix only", NULL, 0);
}
END_TEST

/* It leads the first group, and must not take back what others have. */
START_TEST(a_node_that_lacks_an_added_group_keeps_prefixes)
{
    add_orders();
    apply((const char *[]){"lockstep.prefix", "first", "order:", "orders"}, 4);
    openings_tick(&prefixes);
    ck_assert_str_eq(fake_change, "");
    assert_listed("$6\r\norders\r\n$7\r\nunknown\r\n");
    client_assert(&a, "LOCKSTEP PREFIX GIVE order: eu",
                  "-ERR this node does not have the group orders yet: run `lockstep group add orders eu` again\r\n");
    client_assert(&a, "LOCKSTEP PREFIX GIVE x: orders",
                  "-ERR this node does not have the group orders yet: run `lockstep group add orders eu` again\r\n");
}
END_TEST

/* Nodes that have both groups hold all commands until the first one has prefixes. */
START_TEST(a_node_that_lacks_an_added_group_prepares_the_first_one)
{
    add_orders();
    openings_tick(&prefixes);
    fake_end_change("lockstep.prefix first orders: orders", NULL, 0);
}
END_TEST

/* A backup of a cluster with regions, in a new cluster without them. */
START_TEST(settings_of_another_cluster_keep_no_prefixes)
{
    fake_has_regions = false;
    add_orders();
    apply((const char *[]){"lockstep.prefix", "first", "order:", "orders"}, 4);
    openings_tick(&prefixes);
    fake_end_change("lockstep.prefix only", NULL, 0);
}
END_TEST

/* --- A node that installs a snapshot --- */

static struct store *new_giver(void)
{
    struct store *own = fake_store, *giver = store_new(&(struct store_config){.hash_seed = 1});

    fake_store = giver;
    apply((const char *[]){"idmp", "shop", "1", "getdel", "p:a"}, 5);
    apply((const char *[]){"lockstep.prefix", "first", "p:", "ap"}, 4);
    fake_store = own;
    return giver;
}

START_TEST(a_prefix_is_not_opened_from_a_copy_that_has_dropped_its_receipts)
{
    struct store *giver = new_giver(), *loaded = new_giver();

    fake_n_groups = 2;
    fake_groups[0].store = giver;
    apply((const char *[]){"lockstep.prefix", "first", "", "eu"}, 4);
    openings_init(&prefixes, NULL);
    store_displace(giver, loaded);
    fake_groups[0].lacks_content = true;
    openings_iteration_end(&prefixes);
    ck_assert_str_eq(fake_change, "");
    store_replace(giver, loaded);
    fake_groups[0].lacks_content = false;
    openings_iteration_end(&prefixes);
    ck_assert_mem_eq(fake_change, "lockstep.receipts ", 18);

    prefixes.at[1].cursor = 7; /* as in a large table, while those receipts are on their way */
    fake_groups[0].lacks_content = true;
    openings_iteration_end(&prefixes);
    ck_assert_uint_eq(prefixes.at[1].cursor, 0);
    fake_groups[0].lacks_content = false;
    fake_groups[0].store = NULL;
    store_free(giver);
}
END_TEST

START_TEST(a_group_that_has_dropped_its_keys_is_not_new)
{
    fake_groups[0].lacks_content = true;
    add_orders();
    openings_tick(&prefixes);
    ck_assert_str_eq(fake_change, "");
    fake_groups[0].lacks_content = false;
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("prefix_command");
    TCase *tests = tcase_create("prefix");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, a_prefix_is_frozen_and_given);
    tcase_add_test(tests, a_prefix_with_keys_is_opened_again);
    tcase_add_test(tests, a_refused_freeze_ends_it);
    tcase_add_test(tests, the_operator_may_go_meanwhile);
    tcase_add_test(tests, a_prefix_of_a_missing_group_is_taken_back);
    tcase_add_test(tests, only_a_leader_knows_who_has_a_prefix);
    tcase_add_test(tests, a_leader_that_may_be_deposed_decides_nothing);
    tcase_add_test(tests, a_replaced_group_leaves_what_it_has_given_away);
    tcase_add_test(tests, a_prefix_is_not_opened_from_a_copy_that_has_dropped_its_receipts);
    tcase_add_loop_test(tests, other_commands_are_answered_at_once, 0, sizeof refusals / sizeof refusals[0]);
    suite_add_tcase(suite, tests);
    TCase *lone = tcase_create("lone");
    tcase_add_checked_fixture(lone, setup_lone, teardown);
    tcase_add_test(lone, the_only_group_forgets_prefixes);
    tcase_add_test(lone, a_node_that_lacks_an_added_group_keeps_prefixes);
    tcase_add_test(lone, a_node_that_lacks_an_added_group_prepares_the_first_one);
    tcase_add_test(lone, settings_of_another_cluster_keep_no_prefixes);
    tcase_add_test(lone, a_group_that_has_dropped_its_keys_is_not_new);
    suite_add_tcase(suite, lone);
    return suite_run(suite);
}
