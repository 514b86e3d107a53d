#include "cmd/topology/answer.h"
#include "cmd/topology/plan.h"
#include "cmd/topology/record.h"
#include "tests/unit/suite.h"

/* Stored records have this form: never change it. */
static const char stored[] =
    "{\"id\":7,\"version\":3,\"cluster\":\"0123456789abcdef0123456789abcdef\",\"kind\":\"prefix "
    "merge\",\"group\":\"g\",\"region\":\"eu\",\"number\":2,\"prefix\":\"%ff%25:\",\"rule\":\"bounded\",\"second_"
    "rule\":\"regional\",\"token\":\"0123456789abcdef0123456789abcdef\",\"timeout_ms\":1000,\"without\":[4],\"without_"
    "shard\":\"blue\",\"state\":\"running\",\"phase\":1,\"shard\":2,\"committed\":true,\"reason\":\"quorum\",\"text\":"
    "\"why\",\"advice\":\"how\",\"created_s\":5,\"progress_s\":6,\"restarting\":1,\"up\":[1,2],\"silent\":[3],\"next_"
    "id\":8,\"copy\":2,\"term\":9,\"refused_term\":9,\"had_vote\":true,\"repaired\":"
    "\"0123456789abcdef0123456789abcdef\",\"restarted\":[2],\"asked\":1,\"asked_process\":5,"
    "\"attempt_state\":1,\"attempt_process\":2,\"attempts\":3,\"has_region\":true,"
    "\"has_merge_groups\":true,\"lacks_merge_group\":true,\"lost\":[{\"group\":\"us+\",\"uuid\":"
    "\"0123456789abcdef0123456789abcdef\",\"next\":\"0123456789abcdef0123456789abcdef\",\"home\":\"eu\",\"given_up\":"
    "true,\"ends\":true,\"ended\":true,\"outdated\":true,\"alive\":true}],\"origins\":[{\"group\":\"eu+\",\"origin\":"
    "\"89abcdef\"}]}";

static struct job job;
static char record[JOB_RECORD_BYTES];

START_TEST(a_stored_record_keeps_all_fields)
{
    ck_assert(job_record_read(&job, stored, strlen(stored)));
    ck_assert_str_eq(job.request.prefix, "\xff%:");
    ck_assert_str_eq(plan_phase_name(&job), "add");
    ck_assert(job_record_write(&job, record));
    ck_assert_str_eq(record, stored);
}
END_TEST

START_TEST(the_text_makes_room_for_the_choices)
{
    ck_assert(job_record_read(&job, stored, strlen(stored)));
    for (; job.visit.n_lost < NODE_GROUPS_MAX - 1; job.visit.n_lost++) {
        job.visit.lost[job.visit.n_lost] = job.visit.lost[0];
    }
    memset(job.text, 'x', sizeof job.text - 1);
    ck_assert(job_record_write(&job, record));
    ck_assert(job_record_read(&job, record, strlen(record)));
    ck_assert_uint_eq(job.visit.n_lost, NODE_GROUPS_MAX - 1);
    ck_assert_uint_lt(strlen(job.text), sizeof job.text - 1);
}
END_TEST

START_TEST(released_replies_have_their_types)
{
    ck_assert_int_eq(answer_of("+OK nothing to do yet: this node restarts already").kind, ANSWER_RESTARTS_ALREADY);
    ck_assert_int_eq(answer_of("+OK not yet").kind, ANSWER_NOT_YET);
    ck_assert_int_eq(answer_of("-ERR the prefix is being given away").kind, ANSWER_RETRY);
    ck_assert_int_eq(answer_of("!timed out").kind, ANSWER_UNKNOWN);
    ck_assert_uint_eq(answer_of("-NOTLEADER node 2 leads: ask ::1:7380").address.port, 7380);
    ck_assert_uint_eq(
        answer_of("-ERR the id, or a larger one, is or was in use, and an id is never used again: give 12").node, 12);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("job_record");
    TCase *tc = tcase_create("all");
    tcase_add_test(tc, a_stored_record_keeps_all_fields);
    tcase_add_test(tc, the_text_makes_room_for_the_choices);
    tcase_add_test(tc, released_replies_have_their_types);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
