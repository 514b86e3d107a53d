/* Prefixes that stay together, in the table of slots of one store. */

#include <inttypes.h>

#include "base/levels.h"
#include "store/slots.h"
#include "store/together.h"
#include "tests/unit/store_probe.h"

START_TEST(the_list_needs_its_level_and_never_changes)
{
    struct probe p;

    probe_init(&p);
    p.level = LEVEL_TOGETHER - 1;
    ck_assert_str_eq(probe_ask(&p, "lockstep.slots first a:"), "-" TOGETHER_NEEDS_LEVEL);
    p.level = LEVEL_TOGETHER;
    ck_assert_str_eq(probe_ask(&p, "lockstep.slots first a:,a"), "-ERR syntax error");
    ck_assert(!store_is_sharded(p.store));
    ck_assert_str_eq(probe_ask(&p, "lockstep.slots first b:,a:"), "+OK");
    ck_assert_str_eq(probe_ask(&p, "lockstep.slots first a:,b:"), "+OK");
    ck_assert_str_ne(probe_ask(&p, "lockstep.slots first a:"), "+OK");
    ck_assert_uint_eq(store_together(p.store)->n, 2);
    probe_fini(&p);
}
END_TEST

START_TEST(a_move_needs_equal_lists)
{
    static const char *const joins[] = {
        "lockstep.slots join 1 a:", "lockstep.slots join 1 b:", "lockstep.slots join 1"};
    struct probe source, target;
    char ready[80];

    probe_init(&source);
    probe_init(&target);
    probe_ask(&source, "lockstep.slots first a:");
    probe_ask(&source, "lockstep.slots begin 1 5");
    ck_assert_str_eq(probe_ask(&source, "lockstep.slots freeze 1700000000000 1700000005000"), "+OK");
    probe_ask(&target, joins[_i]);
    probe_ask(&target, "lockstep.slots expect 0 7 5 0 0");
    (void)snprintf(ready, sizeof ready, "lockstep.slots ready 0 7 0 %" PRIu64, store_move(source.store)->checksum);
    ck_assert_str_eq(probe_ask(&target, ready), _i == 0 ? "+OK" : "-ERR the checksums of source and target differ");
    probe_fini(&source);
    probe_fini(&target);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("together");
    TCase *tests = tcase_create("together");
    tcase_add_test(tests, the_list_needs_its_level_and_never_changes);
    tcase_add_loop_test(tests, a_move_needs_equal_lists, 0, 3);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
