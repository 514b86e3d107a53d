/* Who may be down. A cluster is a word with a letter for each voter, and the question is about node 1. */
#include "cmd/topology/quorum.h"

#include <stdio.h>

#include "cmd/lockstepd/control/jobs/hold.h"
#include "tests/unit/suite.h"

/* L leads, and f follows. b lags behind, and k seems to but keeps up. r restarts. d is down, x is lost for good, and h
 * is hidden. */
static const struct {
    const char *nodes;
    enum quorum_result result;
    uint64_t awaited;
} cases[] = {
    {"fLf", QUORUM_KEPT, 0},    {"Lfk", QUORUM_KEPT, 0},   {"Lfb", QUORUM_NEEDS, 3},   {"Lrf", QUORUM_NEEDS, 2},
    {"Lfd", QUORUM_NEEDS, 3},   {"Lfx", QUORUM_PAUSES, 0}, {"Lf", QUORUM_PAUSES, 0},   {"fdd", QUORUM_PAUSES, 3},
    {"bLd", QUORUM_KEPT, 0},    {"dLd", QUORUM_KEPT, 0},   {"hLf", QUORUM_KEPT, 0},    {"hLd", QUORUM_UNKNOWN, 3},
    {"Lfh", QUORUM_UNKNOWN, 3}, {"Lfffd", QUORUM_KEPT, 0}, {"Lffxr", QUORUM_NEEDS, 5}, {"frd", QUORUM_UNKNOWN, 3},
};

static struct cluster_node nodes[5];

static void describe(struct node_status *s, const char *word, char letter, bool has_regions)
{
    struct node_group *g = s->groups;

    *s = (struct node_status){.n_groups = has_regions, .is_restarting = letter == 'r'};
    (void)snprintf(g->name, sizeof g->name, "eu");
    (void)snprintf(g->role, sizeof g->role, "%s", letter == 'L' ? "leader" : "follower");
    memcpy(s->role, g->role, sizeof s->role);
    s->leader = g->leader = strchr(word, 'L') != NULL ? strcspn(word, "L") + 1 : 0;
    s->commit = g->commit = s->last = g->last = letter == 'b' || letter == 'k' ? 8 : 9;
    s->election_timeout_ms = g->election_timeout_ms = 1000;
    s->age_ms = g->age_ms = letter == 'k' ? 1000 : 1001;
    s->n_members = g->n_members = (unsigned)strlen(word);
    for (unsigned i = 0; i < s->n_members; i++) {
        s->members[i] = (struct node_member){.id = i + 1, .voter = true};
        g->members[i] = (struct group_member){.id = i + 1, .voter = true};
    }
}

static bool may_return_cb(const void *word, const char *group, uint64_t id)
{
    (void)group;
    return ((const char *)word)[id - 1] != 'x';
}

START_TEST(a_node_is_needed_if_waiting_can_keep_the_majority)
{
    const char *word = cases[_i / 2].nodes;
    struct cluster_view view = {.nodes = nodes, .n = (unsigned)strlen(word)};
    struct quorum_question question = {.view = &view, .id = 1, .may_return = may_return_cb, .ctx = word};

    for (unsigned i = 0; i < view.n; i++) {
        nodes[i].member.id = i + 1;
        nodes[i].up = strchr("dxh", word[i]) == NULL;
        describe(&nodes[i].status, word, word[i], _i % 2 == 1);
        if (word[i] == 'h') {
            node_set_add(&question.hidden, i + 1);
        }
    }
    cluster_view_derive(&view);
    const struct quorum_answer answer = quorum_without(&question);
    ck_assert_msg(answer.result == cases[_i / 2].result, "%s: %d", word, (int)answer.result);
    ck_assert(answer.result == QUORUM_KEPT || answer.awaited == cases[_i / 2].awaited);
}
END_TEST

START_TEST(repeated_questions_delay_a_restart_only_once)
{
    struct hold hold = {0};
    uint64_t now_ms = 1;

    for (ck_assert(hold_promise(&hold, now_ms)); hold_defers_restart(&hold, now_ms); now_ms += 1000) {
        ck_assert(!hold_promise(&hold, now_ms));
    }
    ck_assert_uint_eq(now_ms, 1 + HOLD_MS);
}
END_TEST

START_TEST(a_job_that_stops_asking_loses_its_turn)
{
    struct hold hold = {0};

    ck_assert(hold_promise(&hold, 1));
    ck_assert(hold_defers_restart(&hold, 1));
    ck_assert(hold_promise(&hold, 1 + HOLD_RETRY_MS));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("quorum");
    TCase *tcase = tcase_create("quorum");

    tcase_add_loop_test(tcase, a_node_is_needed_if_waiting_can_keep_the_majority, 0, 2 * sizeof cases / sizeof *cases);
    tcase_add_test(tcase, repeated_questions_delay_a_restart_only_once);
    tcase_add_test(tcase, a_job_that_stops_asking_loses_its_turn);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
