/* Entries that are logged in parts. */
#include "base/levels.h"
#include "store/parts.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/suite.h"

#define PARTS 3u
#define VALUE_BYTES 12000u

static struct store *store, *expected;
static struct store_part parts[PARTS];

/* `expected` has applied the entry that `parts` hold. */
static void setup(void)
{
    static char value[VALUE_BYTES];

    for (size_t i = 0; i < sizeof value; i++) {
        value[i] = (char)(i % 251);
    }
    entry_level = LEVEL_PARTS;
    struct bytes whole = entry_of(1000, (struct iovec[]){{"SET", 3}, {"a", 1}, {value, sizeof value}}, 3);
    for (unsigned i = 0; i < PARTS; i++) {
        parts[i] = store_part_new((struct iovec){whole.data, whole.len}, i > 0 ? parts[i - 1].end : 0, 5000);
        ck_assert_int_eq(store_entry_check(parts[i].data, parts[i].len), STORE_OK);
    }
    ck_assert_uint_eq(parts[PARTS - 1].end, whole.len);
    store = probe_store(1);
    expected = probe_store(1);
    store_apply(expected, whole.data, whole.len, NULL);
    bytes_fini(&whole);
}

static void teardown(void)
{
    for (unsigned i = 0; i < PARTS; i++) {
        free(parts[i].data);
    }
    store_free(store);
    store_free(expected);
}

/* Digits are parts, `t` is a tick, and at `s` the store installs a snapshot of itself. */
static void play(const char *steps)
{
    for (; *steps != '\0'; steps++) {
        if (*steps == 't') {
            struct bytes tick = entry_of(1000, NULL, 0);
            store_apply(store, tick.data, tick.len, NULL);
            bytes_fini(&tick);
        } else if (*steps == 's') {
            struct bytes stream = snapshot_all(store);
            store_replace(store, load_ok(&stream, 1));
            bytes_fini(&stream);
        } else {
            store_apply(store, parts[*steps - '0'].data, parts[*steps - '0'].len, NULL);
        }
    }
}

static const char *const complete[] = {"012", "0s1s2", "01012", "01s012", "0t012", "0122"};
static const char *const incomplete[] = {"01", "02", "12", "01t2", "01st2", "0112"};

START_TEST(the_last_part_applies_the_entry_once)
{
    play(complete[_i]);
    ck_assert_uint_eq(store_revision(store), 1);
    ck_assert_uint_eq(store_digest(store), store_digest(expected));
}
END_TEST

START_TEST(interrupted_parts_change_nothing)
{
    play(incomplete[_i]);
    ck_assert_uint_eq(store_revision(store), 0);
    ck_assert_uint_eq(store_memory(store), 0);
}
END_TEST

START_TEST(a_whole_that_is_not_valid_is_ignored)
{
    ((uint8_t *)parts[0].data)[20 + 4] = 2; /* its count */
    play("012");
    ck_assert_uint_eq(store_revision(store), 0);
}
END_TEST

START_TEST(a_restore_to_a_revision_joins_parts)
{
    uint64_t before;

    for (unsigned i = 0; i < PARTS; i++) {
        ck_assert(store_apply_until(store, parts[i].data, parts[i].len, 1, &before));
    }
    ck_assert_uint_eq(store_digest(store), store_digest(expected));
}
END_TEST

static void no_key_cb(void *ctx, uint64_t hash)
{
    (void)ctx, (void)hash;
    ck_abort();
}

/* So followers make reads wait for it. */
START_TEST(the_last_part_may_touch_any_key)
{
    ck_assert(store_entry_keys(store, parts[1].data, parts[1].len, no_key_cb, NULL));
    ck_assert(!store_entry_keys(store, parts[2].data, parts[2].len, no_key_cb, NULL));
}
END_TEST

START_TEST(the_head_of_a_part_is_pinned_and_checked)
{
    static const uint8_t head[] = {1, 6, 8, 0, 0, 0, 0, 0, 0xe8, 3, 0, 0, 0, 0, 0, 0, 0xe8, 0x26, 0, 0};
    static const uint8_t damages[][2] = {{1, 7} /* stamps */, {2, 7} /* level */, {4, 1} /* count */, {19, 0x40}};
    uint8_t *part = parts[2].data;

    ck_assert_mem_eq(part, head, sizeof head);
    ck_assert_int_eq(store_entry_check(part, sizeof head), STORE_MALFORMED);
    for (size_t i = 0; i < sizeof damages / sizeof damages[0]; i++) {
        part[damages[i][0]] = damages[i][1];
        ck_assert_int_eq(store_entry_check(part, parts[2].len), STORE_MALFORMED);
        memcpy(part, head, sizeof head);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("parts");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, the_last_part_applies_the_entry_once, 0, sizeof complete / sizeof complete[0]);
    tcase_add_loop_test(tcase, interrupted_parts_change_nothing, 0, sizeof incomplete / sizeof incomplete[0]);
    tcase_add_test(tcase, a_whole_that_is_not_valid_is_ignored);
    tcase_add_test(tcase, a_restore_to_a_revision_joins_parts);
    tcase_add_test(tcase, the_last_part_may_touch_any_key);
    tcase_add_test(tcase, the_head_of_a_part_is_pinned_and_checked);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
