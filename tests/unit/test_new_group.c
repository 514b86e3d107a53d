/* New groups that begin with the data of an earlier one: no revision is given a second time. */
#include "cmd/files/new_group.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/members/feature_level.h"
#include "store/division.h"
#include "store/succession.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

#define DAY_MS UINT64_C(86400000)
/* More changes than any group makes in a day. */
#define DAY_CHANGES (DAY_MS * 100)

/* That of a group that was made in 2026, and so many days later. */
static void uuid_of_day(uint64_t day, uint8_t uuid[16])
{
    const uint64_t ms = UINT64_C(1770000000000) + day * DAY_MS;

    ck_assert(new_group_uuid(uuid));
    for (unsigned i = 0; i < 6; i++) {
        uuid[i] = (uint8_t)(ms >> (40 - 8 * i));
    }
}

/* The revision with which a group begins that is made of empty content. */
static uint64_t first_revision(const uint8_t uuid[16])
{
    const struct file_env_config config = {.dir = temp_dir, .mode = FILE_ENV_WRITE};
    const struct configuration_settings settings = {
        .election_timeout_ms = 300, .heartbeat_ms = 30, .rho_ppm = 10000, .feature_level = 1};
    const struct configuration_server server = {1, "a:2,a:1", true};
    struct new_group group = {.id = 1, .servers = &server, .n_servers = 1, .settings = &settings};
    struct dataset dataset;
    char error[NEW_GROUP_ERROR_MAX];

    memcpy(group.uuid, uuid, sizeof group.uuid);
    group.made_ms = new_group_made_ms(uuid);
    temp_dir_make();
    struct env *env = file_env_new(&config, error);
    ck_assert_msg(env != NULL, "%s", error);
    ck_assert(dataset_empty(&dataset));
    dataset.meta.index = 8;
    dataset.meta.term = 1;
    ck_assert_msg(new_group_write(&group, &dataset, env, error), "%s", error);
    const uint64_t revision = store_revision(dataset.store);
    ck_assert_uint_eq(dataset.meta.revision, 0);
    dataset_fini(&dataset);
    file_env_free(env);
    temp_dir_remove();
    return revision;
}

START_TEST(a_uuid_tells_when_it_was_made)
{
    uint8_t uuid[16], other[16];

    ck_assert(new_group_uuid(uuid));
    ck_assert(new_group_uuid(other));
    ck_assert_int_ne(memcmp(uuid, other, sizeof uuid), 0);
    ck_assert_uint_gt(new_group_made_ms(uuid), UINT64_C(1700000000000));
    ck_assert_uint_ge(new_group_made_ms(other), new_group_made_ms(uuid));
    uuid[6] = 0x40; /* a random one */
    ck_assert_uint_eq(new_group_made_ms(uuid), 0);
}
END_TEST

START_TEST(a_second_restore_counts_above_the_first)
{
    uint8_t first[16], second[16];

    uuid_of_day(0, first);
    uuid_of_day(1, second);
    ck_assert_uint_gt(first_revision(second), first_revision(first) + DAY_CHANGES);
}
END_TEST

START_TEST(all_nodes_begin_with_the_same_revision)
{
    uint8_t uuid[16];

    uuid_of_day(0, uuid);
    ck_assert_uint_eq(first_revision(uuid), first_revision(uuid));
}
END_TEST

START_TEST(an_operators_uuid_lifts_the_revision_too)
{
    static const uint8_t uuid[16] = "0123456789abcde";

    ck_assert_uint_gt(first_revision(uuid), UINT32_MAX);
}
END_TEST

#define MADE_MS UINT64_C(1770000000000)

START_TEST(a_restore_of_a_restored_group_stays_below_later_restores)
{
    const uint64_t first = store_succession_revision(100, MADE_MS - DAY_MS, MADE_MS);
    const uint64_t second = store_succession_revision(first + 100, MADE_MS + 10, MADE_MS + 20);

    ck_assert_uint_gt(second, first + 100);
    ck_assert_uint_gt(store_succession_revision(100, MADE_MS - DAY_MS, MADE_MS + 30), second + 100);
}
END_TEST

START_TEST(the_margin_protects_where_the_clock_does_not)
{
    const uint64_t first = store_succession_revision(0, 0, MADE_MS), ahead = first + DAY_CHANGES;

    ck_assert_uint_gt(store_succession_revision(first, MADE_MS, MADE_MS - DAY_MS), first + UINT32_MAX);
    ck_assert_uint_gt(store_succession_revision(first, MADE_MS + 20, MADE_MS + 10), first + UINT32_MAX);
    /* The group had outrun the clock, which has only just caught up with its copy. */
    ck_assert_uint_gt(store_succession_revision(ahead, MADE_MS, MADE_MS + DAY_MS), ahead + UINT32_MAX);
}
END_TEST

/* Also if the store is not the first source of a new shard. Its time stays, so that no key expires by a tool's clock.
 */
START_TEST(a_lifted_store_without_writes_is_not_ahead_of_the_clock)
{
    static const struct slot_set none;
    struct dataset first, second, shard;

    ck_assert(dataset_empty(&first) && dataset_empty(&second) && dataset_empty(&shard));
    store_set_time(second.store, MADE_MS - DAY_MS);
    store_succession_raise_revision(second.store, MADE_MS);
    ck_assert(store_division_take(shard.store, first.store, &none, true));
    ck_assert(store_division_take(shard.store, second.store, &none, false));
    for (uint64_t now_ms = MADE_MS + 1; now_ms <= MADE_MS + 2; now_ms++) {
        store_succession_raise_revision(shard.store, now_ms);
        ck_assert_uint_eq(store_revision(shard.store), store_succession_revision(0, 0, now_ms));
    }
    ck_assert_uint_eq(store_time_ms(shard.store), MADE_MS - DAY_MS);
    dataset_fini(&first);
    dataset_fini(&second);
    dataset_fini(&shard);
}
END_TEST

START_TEST(data_of_a_newer_version_is_refused)
{
    struct configuration_settings settings = {
        .election_timeout_ms = 300, .heartbeat_ms = 30, .rho_ppm = 10000, .feature_level = feature_level_max};
    const struct configuration_server server = {1, "a:2,a:1", true};
    uint8_t bytes[1024] = {0};
    struct dataset dataset = {
        .meta = {.configuration = bytes, .configuration_len = (uint32_t)configuration_bytes(&server, 1, &settings)}};
    char error[NEW_GROUP_ERROR_MAX];

    configuration_encode(&server, 1, &settings, bytes);
    ck_assert(new_group_check(&dataset, error));
    dataset.meta.configuration_len += 8; /* settings with a further field */
    ck_assert(!new_group_check(&dataset, error));
    dataset.meta.configuration_len -= 8;
    settings.feature_level++;
    configuration_encode(&server, 1, &settings, bytes);
    ck_assert(!new_group_check(&dataset, error));
    ck_assert_ptr_nonnull(strstr(error, "newer version"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("new_group");
    TCase *cases = tcase_create("new_group");
    tcase_add_test(cases, a_uuid_tells_when_it_was_made);
    tcase_add_test(cases, a_second_restore_counts_above_the_first);
    tcase_add_test(cases, all_nodes_begin_with_the_same_revision);
    tcase_add_test(cases, an_operators_uuid_lifts_the_revision_too);
    tcase_add_test(cases, a_restore_of_a_restored_group_stays_below_later_restores);
    tcase_add_test(cases, the_margin_protects_where_the_clock_does_not);
    tcase_add_test(cases, a_lifted_store_without_writes_is_not_ahead_of_the_clock);
    tcase_add_test(cases, data_of_a_newer_version_is_refused);
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
