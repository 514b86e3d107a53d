/* What a joining node learns from a member. */
#include "cmd/lockstepd/node/join/join.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/util/small_file.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

static const struct config settings = {.election_timeout_ms = 300, .heartbeat_ms = 30, .clock_rate_error_ppm = 10000};

static void check_read_back(const struct config_group *groups, unsigned n, const char *begins)
{
    char text[JOIN_TEXT_MAX];
    struct config read = {.n_joined = 0};
    const size_t len = join_format(&settings, groups, n, text);
    ck_assert_uint_eq(len, strlen(text));
    ck_assert_mem_eq(text, begins, strlen(begins));
    ck_assert(join_parse(text, &read));
    ck_assert_uint_eq(read.n_joined, n);
    ck_assert_uint_eq(read.election_timeout_ms, 300);
    for (unsigned i = 0; i < n; i++) {
        ck_assert_str_eq(read.joined[i].name, groups[i].name);
        ck_assert_mem_eq(read.joined[i].uuid, groups[i].uuid, 16);
    }
    for (size_t cut = 0; cut < len - 1; cut++) { /* a part of it is no answer */
        char part[JOIN_TEXT_MAX];
        memcpy(part, text, cut);
        part[cut] = '\0';
        ck_assert_msg(!join_parse(part, &read) || cut >= len - 1, "%s", part);
    }
}

START_TEST(one_group_is_told_as_ever)
{
    const struct config_group group = {.name = "", .uuid = {0xab, 1, 2, 3}};
    check_read_back(&group, 1, "lockstep-join 1\ncluster ab010203000000000000000000000000\nelection-timeout-ms 300\n");
}
END_TEST

START_TEST(each_region_has_its_group)
{
    struct config_group groups[CONFIG_GROUPS_MAX];
    memset(groups, 0, sizeof groups);
    for (unsigned i = 0; i < CONFIG_GROUPS_MAX; i++) {
        memcpy(groups[i].name, "region-with-name", 17);
        groups[i].name[0] = (char)('a' + i);
        groups[i].uuid[15] = (unsigned char)i;
    }
    check_read_back(groups, CONFIG_GROUPS_MAX, "lockstep-join 2\n");
    check_read_back(groups, 2, "lockstep-join 2\n");
}
END_TEST

/* Can a node start that has joined a cluster with two regions? `names` are the groups of its directory. */
static bool can_start(const char *const *names, unsigned n, char *error)
{
    const struct config_group groups[] = {{.name = "eu", .uuid = {1}}, {.name = "us", .uuid = {2}}};
    char text[JOIN_TEXT_MAX], folder[80];
    struct config config = {.dir = temp_dir};
    struct node_dir *dir;

    temp_dir_make();
    (void)snprintf(folder, sizeof folder, "%s/group-1", temp_dir);
    ck_assert_int_eq(node_dir_open(temp_dir, NULL, &dir), START_OK);
    ck_assert_int_eq(node_dir_name_groups(dir, names, n), START_OK);
    (void)join_format(&settings, groups, 2, text);
    ck_assert(small_file_write(folder, "joined", text));
    node_dir_close(dir);
    ck_assert_int_eq(node_dir_open(temp_dir, NULL, &dir), START_OK);
    const bool can = join_prepare(&config, dir, 0, error);
    node_dir_close(dir);
    temp_dir_remove();
    return can;
}

START_TEST(the_directory_must_have_the_groups_of_the_cluster)
{
    static const char *const names[] = {"eu", "us", "asia"}, *const turned[] = {"us", "eu"};
    char error[CONFIG_ERROR_MAX] = "";

    ck_assert_msg(can_start(names, 2, error), "%s", error);
    ck_assert(!can_start(NULL, 0, error)); /* one group, which would take itself for the only one of the cluster */
    ck_assert_ptr_nonnull(strstr(error, "start with an empty directory"));
    ck_assert(!can_start(names, 3, error));
    ck_assert(!can_start(turned, 2, error));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("join");
    TCase *tc = tcase_create("join");

    suite_add_tcase(suite, tc);
    tcase_add_test(tc, one_group_is_told_as_ever);
    tcase_add_test(tc, each_region_has_its_group);
    tcase_add_test(tc, the_directory_must_have_the_groups_of_the_cluster);
    return suite_run(suite);
}
