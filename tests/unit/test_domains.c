/* Which losses a group survives, and the warnings of them. A group is two words with a letter for each voter: its host,
 * and its zone or a blank. */
#include "cmd/topology/domains.h"

#include "cmd/lockstepd/console/finder.h"
#include "tests/unit/suite.h"

static const struct {
    const char *hosts, *zones, *survived, *warning;
} cases[] = {
    {"abc", "xyz", "nhz", ""},
    {"ab", "xy", "", ""},
    {"aaa", "   ", "nz", ""},
    {"abc", "xxx", "nh", ""},
    {"abc", "xx ", "nh", ""},
    {"aabbc", "xxyyz", "nhz", ""},
    {"aab", "xxy", "n", "host-majority"},
    {"aabc", "    ", "nz", "host-majority"},
    {"abc", "xxy", "nh", "zone-majority"},
};

START_TEST(a_group_should_not_depend_on_one_host_or_zone_of_several)
{
    static struct cluster_state facts;
    static struct warnings found;
    struct place voters[STATE_NODES_MAX] = {0};

    facts = (struct cluster_state){.n_nodes = (unsigned)strlen(cases[_i].hosts), .groups = {{.name = ""}}};
    found = (struct warnings){0};
    for (unsigned i = 0; i < facts.n_nodes; i++) {
        voters[i].host[0] = cases[_i].hosts[i];
        if (cases[_i].zones[i] != ' ') {
            voters[i].zone[0] = cases[_i].zones[i];
        }
        facts.nodes[i].place = voters[i];
        facts.groups[0].votes[i] = true;
    }
    for (enum domain domain = DOMAIN_NODE; domain < DOMAINS; domain++) {
        ck_assert_int_eq(domains_worst_loss(voters, facts.n_nodes, domain).is_survived,
                         strchr(cases[_i].survived, "nhz"[domain]) != NULL);
    }
    finder_check_domains(&(struct finder){.facts = &facts, .found = &found}, &facts.groups[0]);
    ck_assert_uint_le(found.n, 1);
    ck_assert_str_eq(found.at[0].code, cases[_i].warning);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("domains");
    TCase *tcase = tcase_create("domains");

    tcase_add_loop_test(tcase, a_group_should_not_depend_on_one_host_or_zone_of_several, 0,
                        sizeof cases / sizeof cases[0]);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
