/* Observers hear of every change, on every replica. */
#include "base/levels.h"
#include "store_probe.h"
#include "tests/unit/bytes.h"
#include "tests/unit/suite.h"

#define TEXT_MAX 4096u

/* Writes down what it hears: "event name revision", separated by blanks. */
struct listener {
    struct store_observer observer;
    char text[TEXT_MAX];
    size_t len;
};

static void listener_changed(void *ctx, const struct store_change *change)
{
    struct listener *l = ctx;
    int n = snprintf(l->text + l->len, TEXT_MAX - l->len, "%s%s %.*s %llu", l->len > 0 ? ", " : "",
                     store_event_name(change->event), (int)change->name.iov_len, (const char *)change->name.iov_base,
                     (unsigned long long)change->revision);
    ck_assert_int_gt(n, 0);
    l->len += (size_t)n;
    ck_assert_uint_lt(l->len, TEXT_MAX);
}

static void listen(struct listener *l, struct store *store)
{
    *l = (struct listener){.observer = {.changed = listener_changed, .ctx = l}};
    store_observe(store, &l->observer);
}

static const struct {
    const char *commands, *heard;
} rows[] = {
    {"set k v", "set k 1"},
    {"set k v; set k w ex 10; set k v keepttl", "set k 1, set k 2, set k 3"},
    {"mset a 1 b 2", "set a 1, set b 2"},
    {"append k x; append k y; setrange k 5 z", "append k 1, append k 2, setrange k 3"},
    {"setrange k 2 z", "setrange k 1"},
    {"incr n; decrby n 5; incrbyfloat n 0.5", "incrby n 1, incrby n 2, incrbyfloat n 3"},
    {"set k v; expire k 10; persist k", "set k 1, expire k 2, persist k 3"},
    {"set k v; expire k -1", "set k 1, del k 2"},
    {"set a 1; set b 2; del a b c", "set a 1, set b 2, del a 3, del b 4"},
    {"set a 1; rename a b", "set a 1, rename_from a 2, rename_to b 2"},
    {"set a 1; set b 2 ex 100; rename a b", "set a 1, set b 2, rename_from a 3, rename_to b 3"},
    {"set a 1; copy a b", "set a 1, copy_to b 2"},
    {"set a 1; flushall", "set a 1, flush  2"},
    {"set a 1; move a 1", "set a 1, move_from a 2, move_to a 3"},
    {"set a 1; swapdb 0 1", "set a 1, swapdb  2, swapdb  2"},
    {"get k; set k v nx; set k v nx; getdel nosuch", "set k 1"},
};

START_TEST(every_change_is_heard_with_its_revision)
{
    struct probe probe;
    struct listener listener;
    probe_init(&probe);
    listen(&listener, probe.store);
    (void)probe_script(&probe, rows[_i].commands);
    ck_assert_str_eq(listener.text, rows[_i].heard);
    store_unobserve(probe.store, &listener.observer);
    probe_fini(&probe);
}
END_TEST

START_TEST(expiry_is_heard_when_the_key_is_removed)
{
    struct probe probe;
    struct listener listener;
    probe_init(&probe);
    listen(&listener, probe.store);
    (void)probe_script(&probe, "set k v px 10");
    probe.time_ms += 10;
    (void)probe_script(&probe, "set other v");
    ck_assert_str_eq(listener.text, "set k 1, expired k 2, set other 3");
    probe_fini(&probe);
}
END_TEST

START_TEST(several_observers_hear_the_same_until_they_leave)
{
    struct probe probe;
    struct listener first, second;
    probe_init(&probe);
    listen(&first, probe.store);
    listen(&second, probe.store);
    (void)probe_script(&probe, "set a 1");
    store_unobserve(probe.store, &first.observer);
    (void)probe_script(&probe, "set b 2");
    ck_assert_str_eq(first.text, "set a 1");
    ck_assert_str_eq(second.text, "set a 1, set b 2");
    probe_fini(&probe);
}
END_TEST

/* A follower applies entries without hooks: nobody waits for their replies. */
START_TEST(a_follower_hears_the_same_as_its_leader)
{
    struct store *follower = store_new(&(struct store_config){.hash_seed = 7});
    struct listener listener;
    struct store_batch batch;
    const struct iovec set[] = {text("set"), text("k"), text("v")}, del[] = {text("del"), text("k")};
    void *data;
    size_t len;

    listen(&listener, follower);
    store_batch_init(&batch, 4096);
    ck_assert_int_eq(store_batch_add(&batch, set, 3), STORE_OK);
    ck_assert_int_eq(store_batch_add(&batch, del, 2), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &data, &len), STORE_OK);
    store_apply(follower, data, len, NULL);
    ck_assert_str_eq(listener.text, "set k 1, del k 2");
    free(data);
    store_batch_fini(&batch);
    store_free(follower);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("observer");
    TCase *tests = tcase_create("observer");
    tcase_add_loop_test(tests, every_change_is_heard_with_its_revision, 0, sizeof rows / sizeof rows[0]);
    tcase_add_test(tests, expiry_is_heard_when_the_key_is_removed);
    tcase_add_test(tests, several_observers_hear_the_same_until_they_leave);
    tcase_add_test(tests, a_follower_hears_the_same_as_its_leader);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
