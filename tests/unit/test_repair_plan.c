/* Which entries a node fetches next, given its own log and what others can supply. */
#include "tests/unit/suite.h"

#include "consensus/repair/plan.h"

#define RANGES_MAX 3u

/* Ranges are {term, first, last, prev_term}. A list ends at term 0. */
static const struct {
    const char *name;
    struct log_range own[RANGES_MAX], offers[RANGES_MAX];
    struct log_position target; /* term 0: there is no step */
    struct log_range wanted;
} plans[] = {
    {"two peers complete each other", {{1, 1, 4, 0}}, {{1, 8, 9, 0}, {1, 3, 7, 0}}, {1, 9}, {1, 5, 9, 1}},
    {"a hole is not skipped", {{1, 1, 4, 0}}, {{1, 5, 6, 0}, {1, 8, 9, 0}}, {1, 6}, {1, 5, 6, 1}},
    {"nothing continues the log", {{1, 1, 4, 0}}, {{1, 6, 9, 0}}, {0, 0}, {0, 0, 0, 0}},
    {"a later term replaces the tail", {{1, 1, 9, 0}}, {{2, 5, 6, 1}}, {2, 6}, {2, 5, 6, 1}},
    {"a longer log of an earlier term is no better",
     {{1, 1, 4, 0}, {3, 5, 5, 1}},
     {{2, 5, 20, 1}},
     {0, 0},
     {0, 0, 0, 0}},
    {"the old term only as far as the new one follows it",
     {{1, 1, 2, 0}},
     {{1, 3, 9, 0}, {2, 6, 7, 1}},
     {2, 7},
     {1, 3, 5, 1}},
    {"a term of unknown beginning follows nothing", {{1, 1, 4, 0}}, {{2, 5, 9, 0}}, {0, 0}, {0, 0, 0, 0}},
    {"an empty range tells the beginning", {{1, 1, 4, 0}}, {{2, 5, 9, 0}, {2, 5, 4, 1}}, {2, 9}, {2, 5, 9, 1}},
    {"a term follows only its own predecessor", {{1, 1, 4, 0}}, {{3, 5, 9, 2}}, {0, 0}, {0, 0, 0, 0}},
    {"the first own entry stays", {{1, 5, 9, 0}}, {{2, 5, 9, 1}}, {0, 0}, {0, 0, 0, 0}},
    {"an empty log begins with entry 1", {{0, 0, 0, 0}}, {{1, 1, 3, 0}}, {1, 3}, {1, 1, 3, 0}},
};

static size_t count(const struct log_range *ranges)
{
    size_t n = 0;

    while (n < RANGES_MAX && ranges[n].term != 0) {
        n++;
    }
    return n;
}

START_TEST(the_next_step_leads_to_the_best_log)
{
    const struct repair_log own = {plans[_i].own, count(plans[_i].own)};
    const size_t n = count(plans[_i].offers);
    struct repair_source sources[RANGES_MAX];
    struct repair_step step = {.target = {0, 0}};

    for (size_t i = 0; i < n; i++) {
        sources[i] = (struct repair_source){&plans[_i].offers[i], 1};
    }
    ck_assert_msg(repair_next_step(&own, sources, n, &step) == (plans[_i].target.term != 0), "%s", plans[_i].name);
    ck_assert_mem_eq(&step.target, &plans[_i].target, sizeof step.target);
    ck_assert_mem_eq(&step.wanted, &plans[_i].wanted, sizeof step.wanted);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("plan");
    Suite *suite = suite_create("repair_plan");

    tcase_add_loop_test(cases, the_next_step_leads_to_the_best_log, 0, sizeof plans / sizeof plans[0]);
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
