/* When an empty node may found a cluster, how histories compare, and which of two clusters is the twin. */
#include "cmd/lockstepd/node/bootstrap/bootstrap.h"

#include <check.h>
#include <string.h>

#include "cmd/lockstepd/node/bootstrap/twin.h"
#include "cmd/lockstepd/node/groups/history_file.h"
#include "cmd/lockstepd/util/small_file.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

#define START_MS 1000u
#define OLDER UINT64_C(0x6a00000000000003)
#define NEWER UINT64_C(0x6b35a73a03a71a01)

static const struct bootstrap_links linked = {0}, silent = {.is_silent = 2, .is_unlinked = 2};
static const struct config_member claimant = {.id = 4, .host = "host-4"};
static uint64_t now_ms;

static struct bootstrap_state founder(bool waits_for_init, bool has_spare)
{
    static char address[] = "host-1:7379";
    const struct config config = {.wait_for_init = waits_for_init, .spare = has_spare ? address : NULL};
    struct bootstrap_state f;

    now_ms = START_MS;
    bootstrap_init(&f, &config, true, now_ms);
    return f;
}

static void run_for(struct bootstrap_state *f, unsigned ms)
{
    for (unsigned i = 0; i < ms; i++) {
        bootstrap_tick(f, ++now_ms);
    }
}

START_TEST(a_released_configuration_waits_only_for_silent_founders)
{
    struct bootstrap_state f = founder(false, false);

    ck_assert_int_eq(bootstrap_stage(&f, &linked), BOOTSTRAP_ELECTING);
    run_for(&f, BOOTSTRAP_SILENCE_MS - 1);
    ck_assert_int_eq(bootstrap_stage(&f, &silent), BOOTSTRAP_LISTENING);
    run_for(&f, 1);
    ck_assert_int_eq(bootstrap_stage(&f, &silent), BOOTSTRAP_ELECTING);
}
END_TEST

START_TEST(a_node_that_could_rejoin_listens_first)
{
    struct bootstrap_state f = founder(false, true);

    run_for(&f, BOOTSTRAP_LISTEN_MS - 1);
    ck_assert_int_eq(bootstrap_rule(bootstrap_stage(&f, &linked)), REPLICA_ABSTAINS);
    run_for(&f, 1);
    ck_assert_int_eq(bootstrap_rule(bootstrap_stage(&f, &linked)), REPLICA_FOUNDS);
}
END_TEST

START_TEST(a_pause_ends_neither_the_listening_nor_a_claim)
{
    struct bootstrap_state f = founder(false, true);

    bootstrap_tick(&f, START_MS + 60000);
    ck_assert_int_eq(bootstrap_stage(&f, &linked), BOOTSTRAP_LISTENING);
    bootstrap_record_claim(&f, CLAIM_CERTAIN, &claimant);
    bootstrap_tick(&f, START_MS + 120000);
    ck_assert_int_eq(bootstrap_stage(&f, &linked), BOOTSTRAP_REFUSED);
}
END_TEST

START_TEST(only_a_permit_ends_the_wait_for_init)
{
    struct bootstrap_state f = founder(true, false);

    run_for(&f, 100 * BOOTSTRAP_LISTEN_MS);
    ck_assert_int_eq(bootstrap_stage(&f, &silent), BOOTSTRAP_INCOMPLETE);
    ck_assert_int_eq(bootstrap_stage(&f, &linked), BOOTSTRAP_READY);
    ck_assert_int_eq(bootstrap_rule(BOOTSTRAP_READY), REPLICA_FOLLOWS);
    bootstrap_permit(&f);
    ck_assert_int_eq(bootstrap_stage(&f, &linked), BOOTSTRAP_ELECTING);
    ck_assert_int_eq(bootstrap_stage(&f, &(struct bootstrap_links){.objects = 3}), BOOTSTRAP_REFUSED);
}
END_TEST

START_TEST(data_in_one_group_stands_for_the_permit)
{
    struct bootstrap_state f = founder(true, false);

    f.has_data = true;
    bootstrap_record_claim(&f, CLAIM_CERTAIN, &claimant);
    ck_assert_int_eq(bootstrap_stage(&f, &linked), BOOTSTRAP_ELECTING);
}
END_TEST

START_TEST(a_claim_holds_for_a_while)
{
    struct bootstrap_state f = founder(false, false);
    char text[BOOTSTRAP_TEXT_BYTES];

    bootstrap_record_claim(&f, CLAIM_CERTAIN, &claimant);
    run_for(&f, BOOTSTRAP_CLAIM_MS - 1);
    ck_assert_int_eq(bootstrap_stage(&f, &linked), BOOTSTRAP_REFUSED);
    bootstrap_explain(&f, &linked, text);
    ck_assert_ptr_nonnull(strstr(text, "node 4 at host-4"));
    run_for(&f, 1);
    ck_assert_int_eq(bootstrap_stage(&f, &linked), BOOTSTRAP_ELECTING);
}
END_TEST

START_TEST(histories_compare_in_four_ways)
{
    const struct history_id first = {.id = OLDER}, unknown = {0};
    struct history_id fork = history_id_fork(&first, 9);

    ck_assert_int_eq(history_id_compare(&first, OLDER), HISTORY_SAME);
    ck_assert_int_eq(history_id_compare(&first, NEWER), HISTORY_DIFFERENT);
    ck_assert_int_eq(history_id_compare(&first, 0), HISTORY_UNKNOWN);
    ck_assert_int_eq(history_id_compare(&unknown, OLDER), HISTORY_UNKNOWN);
    ck_assert_int_eq(history_id_compare(&unknown, 0), HISTORY_UNKNOWN);
    fork = history_id_fork(&fork, 12); /* before it had a leader */
    ck_assert_uint_eq(fork.index, 9);
    fork.id = NEWER;
    ck_assert_int_eq(history_id_compare(&fork, OLDER), HISTORY_DESCENDANT);
}
END_TEST

START_TEST(only_whole_ids_are_read)
{
    static const char *const bad[] = {NULL, "", "6a0000000000000", "6a000000000000030", "6a0000000000000g"};
    char text[HISTORY_TEXT_BYTES];

    history_id_format(OLDER, text);
    ck_assert_uint_eq(history_id_parse(text), OLDER);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        ck_assert_uint_eq(history_id_parse(bad[i]), 0);
    }
}
END_TEST

START_TEST(a_damaged_history_file_names_no_history)
{
    const struct history_id history = {NEWER, OLDER, 258, 0x1ce54149, true};
    char text[128];

    temp_dir_make();
    ck_assert(history_file_write(temp_dir, &history));
    const struct history_id read = history_file_read(temp_dir);
    ck_assert(read.id == NEWER && read.parent == OLDER && read.index == 258 && read.founders == 0x1ce54149);
    ck_assert(read.is_implicit);
    ck_assert(small_file_read(temp_dir, "history", text, sizeof text));
    text[3] = '6';
    ck_assert(small_file_write(temp_dir, "history", text));
    ck_assert_uint_eq(history_file_read(temp_dir).id, 0);
    temp_dir_remove();
}
END_TEST

START_TEST(a_twin_is_shown_only_by_all_of_the_evidence)
{
    const struct history_id own = {.id = NEWER, .is_implicit = true};
    const struct twin_witness older = {.history = OLDER, .has_same_initial_members = true, .claims_this_node = true};
    struct twin_witness weaker[] = {older, older, older, older, older, older};

    ck_assert(twin_is_detected(&own, &older));
    ck_assert(!twin_is_detected(&(struct history_id){.id = NEWER}, &older));
    weaker[0].history = 0;
    weaker[1].history = NEWER;
    weaker[2].history = NEWER + (UINT64_C(1) << 32);
    weaker[3].has_same_initial_members = false;
    weaker[4].claims_this_node = false;
    weaker[5].was_met = true;
    for (size_t i = 0; i < sizeof weaker / sizeof weaker[0]; i++) {
        ck_assert_msg(!twin_is_detected(&own, &weaker[i]), "witness %zu", i);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("founding");
    TCase *cases = tcase_create("founding");

    suite_add_tcase(suite, cases);
    tcase_add_test(cases, a_released_configuration_waits_only_for_silent_founders);
    tcase_add_test(cases, a_node_that_could_rejoin_listens_first);
    tcase_add_test(cases, a_pause_ends_neither_the_listening_nor_a_claim);
    tcase_add_test(cases, only_a_permit_ends_the_wait_for_init);
    tcase_add_test(cases, data_in_one_group_stands_for_the_permit);
    tcase_add_test(cases, a_claim_holds_for_a_while);
    tcase_add_test(cases, histories_compare_in_four_ways);
    tcase_add_test(cases, only_whole_ids_are_read);
    tcase_add_test(cases, a_damaged_history_file_names_no_history);
    tcase_add_test(cases, a_twin_is_shown_only_by_all_of_the_evidence);
    return suite_run(suite);
}
