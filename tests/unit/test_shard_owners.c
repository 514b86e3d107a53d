/* The owners of slots in a reply to LOCKSTEP SHARD STATUS. */
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "tests/unit/suite.h"

static bool has_wrong_owners(const char *ranges_of_us)
{
    json_t *status = json_pack("{s:s, s:[{s:s, s:s, s:[{s:s, s:s}, {s:s, s:s}]}]}", "state", "idle", "shards", "state",
                               "up", "ranges", "0-16383", "groups", "name", "eu", "ranges", "0-16383", "name", "us",
                               "ranges", ranges_of_us);
    const bool has = shard_list_has_wrong_owners(status);

    json_decref(status);
    return has;
}

START_TEST(each_group_needs_all_slots)
{
    ck_assert(!has_wrong_owners("0-16383"));
    ck_assert(has_wrong_owners("0-8191"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard_owners");
    TCase *tests = tcase_create("shard_owners");

    tcase_add_test(tests, each_group_needs_all_slots);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
