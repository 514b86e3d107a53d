/* Which group a key belongs to, by what the groups' copies on one node say. */
#include "cmd/lockstepd/node/groups/routing.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

#define GROUPS 3u

struct group {
    const char *name;
    struct probe probe;
};
static struct group groups[GROUPS] = {{.name = "eu"}, {.name = "us"}, {.name = "ap"}};

unsigned node_groups(const struct node *node)
{
    (void)node;
    return GROUPS;
}
struct group *node_group(struct node *node, unsigned i)
{
    (void)node;
    return &groups[i];
}
bool group_is_current(struct group *group)
{
    (void)group;
    return true;
}
struct group *node_first_group(struct node *node)
{
    return node_group(node, 0);
}
struct group *merge_group_own(struct node *node)
{
    (void)node;
    return NULL;
}
bool merge_group_has_region(struct node *node, struct group *group)
{
    (void)node, (void)group;
    return false;
}
bool merge_group_is_foreign(const struct node *node, struct group *group)
{
    (void)node, (void)group;
    return false;
}
const char *group_name(const struct group *group)
{
    return group->name;
}
struct store *group_store(struct group *group)
{
    return group->probe.store;
}

static void setup(void)
{
    for (unsigned i = 0; i < GROUPS; i++) {
        probe_init(&groups[i].probe);
    }
}

static void teardown(void)
{
    for (unsigned i = 0; i < GROUPS; i++) {
        probe_fini(&groups[i].probe);
    }
}

static void tell(unsigned group, const char *command)
{
    ck_assert_int_ne(probe_ask(&groups[group].probe, command)[0], '-');
}

static const char *owner(const char *key)
{
    return groups[routing_find(NULL, (struct iovec){(void *)(uintptr_t)key, strlen(key)})].name;
}

/* All prefixes as text: "prefix group", with "?" if it is not open, and "!" if there is no such group. */
static void add_cb(void *ctx, const struct routing_row *row)
{
    static const char *const marks[] = {[ROUTING_OPEN] = "", [ROUTING_WAITS] = "?", [ROUTING_MISSING] = "!"};
    append_text(ctx, 1000, "%.*s %s%s, ", (int)row->prefix.iov_len, (const char *)row->prefix.iov_base, row->group,
                marks[row->state]);
}

static const char *listed(void)
{
    static char text[1000];
    text[0] = '\0';
    routing_each(NULL, add_cb, text);
    return text;
}

START_TEST(without_prefixes_all_keys_are_in_the_first_group)
{
    ck_assert_str_eq(owner(""), "eu");
    ck_assert_str_eq(owner("us:k"), "eu");
    ck_assert_str_eq(listed(), " eu, ");
}
END_TEST

START_TEST(the_longest_prefix_in_any_group_decides)
{
    tell(0, "lockstep.prefix first us: us ap: ap");
    ck_assert_str_eq(owner("us:k"), "us"); /* which has not opened it */
    ck_assert_str_eq(listed(), " eu, ap: ap?, us: us?, ");
    tell(1, "lockstep.prefix first '' eu");
    tell(1, "lockstep.prefix open us:");
    tell(2, "lockstep.prefix first '' eu");
    tell(1, "lockstep.prefix freeze us:x 1700000005000");
    ck_assert_str_eq(owner("us:x"), "us");
    tell(1, "lockstep.prefix give us:x 3 ap");
    ck_assert_str_eq(owner("us:x"), "ap");
    ck_assert_str_eq(owner("us:k"), "us");
    ck_assert_str_eq(owner("k"), "eu");
    ck_assert_str_eq(listed(), " eu, ap: ap?, us: us, us:x ap?, ");
}
END_TEST

/* The copy of the giver is behind that of the receiver. */
START_TEST(an_open_prefix_is_newer_than_a_frozen_one)
{
    tell(0, "lockstep.prefix freeze p: 1700000005000");
    tell(1, "lockstep.prefix first '' eu");
    tell(1, "lockstep.prefix open p:");
    tell(2, "lockstep.prefix first '' eu");
    ck_assert_str_eq(owner("p:k"), "us");
}
END_TEST

/* As in a new cluster that was made from the backup of a group. */
START_TEST(keys_of_an_unknown_group_are_nowhere_else)
{
    const struct iovec key = {(void *)"p:k", 3}, other = {(void *)"k", 1};
    tell(1, "lockstep.prefix first p: mars");
    ck_assert_str_eq(owner("p:k"), "us");
    ck_assert_int_eq(routing_locate(NULL, &groups[1], key), EXECUTOR_NOWHERE);
    ck_assert_int_eq(routing_locate(NULL, &groups[0], key), EXECUTOR_ELSEWHERE);
    ck_assert_int_eq(routing_locate(NULL, &groups[0], other), EXECUTOR_HERE);
    ck_assert_str_eq(listed(), " eu, p: mars!, ");
}
END_TEST

/* The backup was not one of the first group. */
START_TEST(all_other_keys_may_belong_to_an_unknown_group)
{
    tell(0, "lockstep.prefix first '' mars");
    tell(0, "lockstep.prefix open p:");
    ck_assert_str_eq(listed(), " mars!, p: eu, ");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("routing");
    TCase *tests = tcase_create("routing");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, without_prefixes_all_keys_are_in_the_first_group);
    tcase_add_test(tests, the_longest_prefix_in_any_group_decides);
    tcase_add_test(tests, an_open_prefix_is_newer_than_a_frozen_one);
    tcase_add_test(tests, keys_of_an_unknown_group_are_nowhere_else);
    tcase_add_test(tests, all_other_keys_may_belong_to_an_unknown_group);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
