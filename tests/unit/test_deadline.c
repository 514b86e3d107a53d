/* The queue of deadlines against a model: a plain array that is searched. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/keyspace/databases/deadline.h"
#include "tests/unit/suite.h"

#define KEYS_MAX 270000u /* four tiers begin above 64 * 64 * 64 */

static struct memory *memory;
static struct deadlines queue;
static struct deadline model[KEYS_MAX];
static unsigned n_model, n_names;
static uint64_t random_state;

static unsigned below(unsigned n)
{
    random_state = random_state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(random_state >> 33) % n;
}

static void setup(void)
{
    memory = memory_new();
    deadlines_init(&queue, memory);
    n_model = n_names = 0;
    random_state = 1;
}

static void teardown(void)
{
    while (n_model > 0) {
        free(model[--n_model].key);
    }
    deadlines_fini(&queue);
    memory_free(memory);
}

/* Names differ in length, begin with each other, and have the bytes 0 and 255. Some share a long beginning. */
static struct key *key_new(void)
{
    static const unsigned shared[] = {0, 0, 0, 5, 13, 300, 760, 800};
    uint8_t name[900];
    size_t len = shared[below(8)];
    memset(name, 'p', len);
    for (unsigned rest = n_names++; rest > 0; rest = (rest - 1) / 3) {
        name[len++] = (uint8_t) "\0a\xff"[(rest - 1) % 3];
    }
    struct key *key = malloc(key_header_bytes(KEYSPACE_STRING, len, 0, true) + len);
    key_header_write(key, KEYSPACE_STRING, len, 0, true);
    memcpy(key_name(key).iov_base, name, len);
    return key;
}

/* The old block is overwritten and freed, so that the queue can't use it unnoticed. */
static void key_drop(struct key *key)
{
    struct key_view view;
    key_view(key, &view);
    memset(view.name, 0x55, view.name_len);
    free(key);
}

static struct key *key_move(struct key *key)
{
    struct key_view view;
    key_view(key, &view);
    struct key *moved = memcpy(malloc(view.bytes), key, view.bytes);
    key_drop(key);
    return moved;
}

static int compare(const void *x, const void *y)
{
    const struct deadline *a = x, *b = y;
    if (a->at_ms != b->at_ms) {
        return a->at_ms < b->at_ms ? -1 : 1;
    }
    const struct iovec p = key_name(a->key), q = key_name(b->key);
    const int order = memcmp(p.iov_base, q.iov_base, p.iov_len < q.iov_len ? p.iov_len : q.iov_len);
    return order != 0 ? order : (p.iov_len > q.iov_len) - (p.iov_len < q.iov_len);
}

static unsigned model_first(void)
{
    unsigned first = 0;
    for (unsigned i = 1; i < n_model; i++) {
        first = compare(&model[i], &model[first]) < 0 ? i : first;
    }
    return first;
}

static void add(uint64_t at_ms)
{
    model[n_model] = (struct deadline){.at_ms = at_ms, .key = key_new()};
    deadlines_add(&queue, model[n_model++].key, at_ms);
}

static void take(unsigned i)
{
    const uint32_t place = key_queue_index_get(model[i].key);
    ck_assert(deadlines_at(&queue, place) == model[i].key);
    if (deadlines_first(&queue)->key == model[i].key && below(4) > 0) {
        deadlines_remove_first(&queue);
        key_drop(model[i].key);
        deadlines_prefetch(&queue);
    } else {
        key_drop(model[i].key);
        deadlines_remove(&queue, place);
    }
    model[i] = model[--n_model];
}

static void change(unsigned i, uint64_t at_ms)
{
    const uint32_t place = key_queue_index_get(model[i].key);
    const unsigned how = below(3);
    model[i].key = how > 0 ? key_move(model[i].key) : model[i].key;
    if (how == 1) {
        deadlines_moved(&queue, model[i].key);
    } else {
        model[i].at_ms = at_ms;
        deadlines_change(&queue, place, model[i].key, at_ms);
    }
}

static unsigned visits_left;

static bool count_cb(void *ctx, struct key *key)
{
    ((uint8_t *)ctx)[key_queue_index_get(key)]++;
    return --visits_left > 0;
}

static void check_due(uint64_t time_ms, unsigned max)
{
    uint8_t *visits = calloc(n_model + 1, 1);
    unsigned due = 0, visited = 0, wrong = 0;
    visits_left = max;
    deadlines_each_due(&queue, time_ms, count_cb, visits);
    for (unsigned i = 0; i < n_model; i++) {
        const unsigned n = visits[key_queue_index_get(model[i].key)];
        due += model[i].at_ms <= time_ms;
        visited += n;
        wrong += n > (model[i].at_ms <= time_ms);
    }
    ck_assert_uint_eq(wrong, 0);
    ck_assert_uint_eq(visited, due < max ? due : max);
    free(visits);
}

/* The size goes to and fro across the limits of one and of two tiers. _i: all deadlines are equal, many are, few are.
 */
START_TEST(random_changes_keep_the_order)
{
    static const unsigned sizes[] = {3, 0, 70, 0, 200, 50, 4300, 3800, 4200, 0}, instants[] = {1, 7, 100000};
    unsigned first = 0;
    for (unsigned i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        while (n_model != sizes[i]) {
            const unsigned what = below(8), at_ms = below(instants[_i]);
            const unsigned which = n_model == 0 ? 0 : below(2) ? first % n_model : below(n_model);
            if (n_model > 0 && what < 2) {
                change(which, at_ms);
            } else if (n_model > 0 && (what == 2) == (n_model < sizes[i])) {
                take(which);
            } else {
                add(at_ms);
            }
            if (n_model < 300 || below(40) == 0) {
                first = model_first();
                ck_assert_uint_eq(queue.n, n_model);
                ck_assert(n_model > 0 ? memcmp(deadlines_first(&queue), &model[first], sizeof *model) == 0
                                      : deadlines_first(&queue) == NULL);
                check_due(at_ms, below(2) ? 1 + below(100) : UINT32_MAX);
            }
        }
    }
}
END_TEST

static int compare_reversed(const void *x, const void *y)
{
    return compare(y, x);
}

START_TEST(many_keys_leave_in_order_and_give_their_memory_back)
{
    unsigned wrong = 0;
    while (n_model < KEYS_MAX) {
        add(below(3));
    }
    ck_assert_uint_lt(deadlines_bytes(&queue), KEYS_MAX * 20);
    for (unsigned i = 0; i < KEYS_MAX / 4; i++) { /* a wrong margin shows only when its winner leaves */
        change(below(n_model), below(3));
        take(below(n_model));
        add(below(3));
    }
    check_due(UINT64_MAX, UINT32_MAX);
    qsort(model, n_model, sizeof *model, compare_reversed);
    while (n_model > 0) {
        struct key *key = model[--n_model].key;
        wrong += deadlines_first(&queue)->key != key;
        deadlines_remove_first(&queue);
        free(key);
        if (n_model % DEADLINE_PREFETCH == 0) {
            deadlines_prefetch(&queue);
        }
    }
    ck_assert_uint_eq(wrong, 0);
    ck_assert_uint_lt(deadlines_bytes(&queue), KEYS_MAX / 3);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("deadline");
    TCase *tests = tcase_create("deadline");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_loop_test(tests, random_changes_keep_the_order, 0, 3);
    tcase_add_test(tests, many_keys_leave_in_order_and_give_their_memory_back);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
