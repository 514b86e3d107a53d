/* Collections whose elements change one by one: the digest is always that of the content. */
#include "snapshot_probe.h"
#include "tests/unit/suite.h"

/* What is loaded from a snapshot has a digest of its own. */
static void check(struct store *store)
{
    struct bytes stream = snapshot_all(store);
    struct store *loaded = load_ok(&stream, 1);
    ck_assert_same(store, loaded);
    bytes_fini(&stream);
    store_free(loaded);
}

START_TEST(digest_follows_small_collections)
{
    static const char *const lines[] = {
        "HSET h a 1 b 2 c 3", "HSET h b 4 d 5", "HDEL h a",          "HPEXPIRE h 1000 FIELDS 1 b",
        "SADD s a 1 2",       "SREM s 1",       "RPUSH l a b",       "LSET l 0 c",
        "ZADD z 1 a 2 b 3 c", "ZADD z 9 a",     "ZINCRBY z -5 b",    "ZREM z c",
        "HDEL h b c d",       "SREM s a 2",     "ZADD z 1 d 2 d 3 d"};
    struct store *store = probe_store(1);
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        tell(store, lines[i]);
        check(store);
    }
    store_free(store);
}
END_TEST

START_TEST(digest_follows_hashes_that_become_large_and_small_in_one_command)
{
    char line[8000];
    struct store *store = probe_store(1);
    tell(store, "HSET h a 1 b 2");
    snprintf(line, sizeof line, "HSET h c %01400d a %01400d d %01400d e %01400d", 1, 2, 3, 4);
    tell(store, line);
    check(store);
    tell(store, "HDEL h c a d b");
    check(store);
    tell(store, line);
    tell(store, "HDEL h a b c d e");
    ck_assert_uint_eq(store_keys(store), 0);
    check(store);
    store_free(store);
}
END_TEST

START_TEST(members_of_large_sorted_sets_move)
{
    char line[64];
    struct store *store = probe_store(1);
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(line, sizeof line, "ZADD z %u m%u", i * 7919 % 70000, i * 31 % 1000);
        tell(store, line);
    }
    check(store);
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(line, sizeof line, "ZREM z m%u", i); /* finds each by its score */
        tell(store, line);
    }
    ck_assert_uint_eq(store_keys(store), 0);
    check(store);
    store_free(store);
}
END_TEST

/* --- Ranges, beside an array -------------------------------------------------------------------------------------- */

#define ITEMS_MAX 40000u

/* A list or a sorted set of numbers, in their order. */
struct items {
    struct store *store;
    const char *key;
    uint32_t at[ITEMS_MAX];
    unsigned n;
    uint64_t random;
};

static unsigned draw(struct items *items, unsigned n)
{
    items->random = items->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(items->random >> 33) % n;
}

/* `n` new elements from the array's index `at` on, in one command: a list's end, or the end of a sorted set. */
static void push(struct items *items, unsigned at, unsigned n)
{
    static char words[2 * ITEMS_MAX][12];
    static struct iovec argv[2 * ITEMS_MAX + 2];
    const bool list = items->key[0] == 'l', head = list && at == 0;
    unsigned argc = 2;
    argv[0] = list ? (struct iovec){(void *)(head ? "LPUSH" : "RPUSH"), 5} : (struct iovec){(void *)"ZADD", 4};
    argv[1] = (struct iovec){(void *)items->key, strlen(items->key)};
    memmove(&items->at[at + n], &items->at[at], (items->n - at) * sizeof items->at[0]);
    for (unsigned i = 0; i < n; i++) {
        const uint32_t last = items->n + i > 0 && !list ? items->at[items->n + i - 1] : 0;
        const uint32_t item = list ? draw(items, 1000) : last + 1;
        items->at[head ? n - 1 - i : at + i] = item;
        for (unsigned word = list ? 1 : 0; word < 2; word++, argc++) {
            argv[argc] = (struct iovec){words[argc], (size_t)snprintf(words[argc], sizeof words[0], "%u", item)};
        }
    }
    items->n += n;
    struct bytes entry = entry_of(1000, argv, argc);
    store_apply(items->store, entry.data, entry.len, NULL);
    bytes_fini(&entry);
}

static void cut(struct items *items, unsigned at, unsigned n)
{
    items->n -= n;
    memmove(&items->at[at], &items->at[at + n], (items->n - at) * sizeof items->at[0]);
}

/* A random range goes, often one that begins or ends the value. */
static void cut_range(struct items *items)
{
    static const char *const lines[] = {"LTRIM l %u %u",           "LPOP l %u",    "RPOP l %u",
                                        "ZREMRANGEBYRANK z %u %u", "ZPOPMIN z %u", "ZPOPMAX z %u"};
    char line[100];
    const unsigned kind = draw(items, 3), n = draw(items, draw(items, 3) == 0 ? items->n : items->n / 8 + 1) + 1;
    const unsigned first = kind == 1 ? 0 : kind == 2 ? items->n - n : draw(items, items->n - n + 1);
    const bool trims = items->key[0] == 'l' && kind == 0; /* the range stays */
    snprintf(line, sizeof line, lines[(items->key[0] == 'l' ? 0 : 3) + kind], kind == 0 ? first : n, first + n - 1);
    tell(items->store, line);
    if (trims) {
        cut(items, first + n, items->n - first - n);
    }
    cut(items, trims ? 0 : first, trims ? first : n);
}

static void check_items(const struct items *items, const char *name)
{
    struct value value;
    struct cursor cursor;
    unsigned i = 0;
    const struct key *key = keyspace_find(items->store, (struct iovec){(void *)name, strlen(name)});
    value_open(&value, key, items->key[0] == 'l' ? KEYSPACE_LIST : KEYSPACE_ZSET);
    ck_assert_uint_eq(value.count, items->n);
    for (bool more = value_at(&value, 0, &cursor); more; more = cursor_next(&cursor), i++) {
        char digits[12];
        const size_t len = (size_t)snprintf(digits, sizeof digits, "%u", items->at[i]);
        const struct iovec element = cursor.element; /* a sorted set's member is at its end */
        if (element.iov_len < len || memcmp((char *)element.iov_base + element.iov_len - len, digits, len) != 0) {
            ck_abort_msg("%s: element %u is not %u", name, i, items->at[i]);
        }
    }
}

/* A copy and a snapshot share the value while it changes. Both stay as they were. */
START_TEST(ranges_go_as_from_an_array)
{
    static struct items items, copy;
    char line[32];
    items = (struct items){.store = probe_store(1), .key = _i % 2 == 0 ? "l" : "z", .random = (uint64_t)_i};
    snprintf(line, sizeof line, "COPY %s copy REPLACE", items.key);
    for (unsigned round = 0; round < 40; round++) {
        struct bytes stream = {0};
        push(&items, items.key[0] == 'l' && draw(&items, 2) == 0 ? 0 : items.n, 1 + draw(&items, 4000));
        copy = items;
        tell(items.store, line);
        struct store_snapshot *snapshot = begin(items.store);
        for (unsigned i = draw(&items, 5) + 1; i > 0 && items.n > 0; i--) {
            (void)step_into(snapshot, 1000, &stream);
            cut_range(&items);
        }
        finish_into(snapshot, 65536, &stream);
        check_items(&items, items.key);
        check_items(&copy, "copy");
        struct store *loaded = load_ok(&stream, 1);
        copy.store = loaded;
        check_items(&copy, items.key);
        store_free(loaded);
        bytes_fini(&stream);
        check(items.store);
    }
    store_free(items.store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("value");
    TCase *tests = tcase_create("value");
    tcase_set_timeout(tests, 100);
    tcase_add_test(tests, digest_follows_small_collections);
    tcase_add_test(tests, digest_follows_hashes_that_become_large_and_small_in_one_command);
    tcase_add_test(tests, members_of_large_sorted_sets_move);
    tcase_add_loop_test(tests, ranges_go_as_from_an_array, 0, 6);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
