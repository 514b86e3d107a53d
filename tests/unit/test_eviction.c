/* Which keys go when memory is short. */
#include <check.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/database_rules.h"
#include "store/eviction.h"
#include "store_probe.h"
#include "tests/unit/suite.h"

#define KEYS 3000u

static struct probe one;

static void setup(void)
{
    probe_init(&one);
}

static void teardown(void)
{
    probe_fini(&one);
}

__attribute__((format(printf, 1, 2))) static const char *ask(const char *format, ...)
{
    char line[128];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    return probe_ask(&one, line);
}

/* Evict a key as the leader does, and give its number. */
static unsigned evict(void)
{
    struct store_victim victim;
    char name[32];
    ck_assert(store_choose_victim(one.store, false, &victim));
    (void)snprintf(name, sizeof name, "%.*s", (int)victim.name.iov_len, (const char *)victim.name.iov_base);
    const uint64_t before = store_memory(one.store);
    one.database = victim.database;
    ck_assert_str_eq(ask("lockstep.evict %s %llu", name, (unsigned long long)victim.revision), ":1");
    one.database = 0;
    ck_assert_uint_eq(before - store_memory(one.store), victim.bytes);
    return (unsigned)strtoul(name + 1, NULL, 10);
}

/* A third of the keys is used later, or more often: nearly all victims must come from the others. */
static void check_choice(enum store_policy policy, const char *options)
{
    unsigned wrong = 0;
    store_set_policy(one.store, policy);
    for (unsigned i = 0; i < KEYS; i++) {
        one.database = i % 2;
        (void)ask("SET k%u value%s", i, options);
    }
    for (unsigned round = 0; round < 20; round++) {
        for (unsigned i = 0; i < KEYS; i += 3) {
            one.database = i % 2;
            (void)ask("GET k%u", i);
        }
    }
    for (unsigned i = 0; i < KEYS / 3; i++) {
        wrong += evict() % 3 == 0;
    }
    ck_assert_uint_le(wrong, KEYS / 3 / 50);
}

START_TEST(keys_that_are_used_stay)
{
    check_choice(STORE_ALLKEYS_LRU + (enum store_policy)_i, "");
}
END_TEST

/* More keys are read than one report holds. */
START_TEST(keys_that_another_replica_reads_stay)
{
    struct probe other;
    char line[64];
    unsigned wrong = 0;
    probe_init(&other);
    store_set_policy(one.store, STORE_ALLKEYS_LRU + (enum store_policy)_i);
    store_set_policy(other.store, STORE_ALLKEYS_LRU + (enum store_policy)_i);
    for (unsigned i = 0; i < 5 * KEYS; i++) {
        (void)snprintf(line, sizeof line, "SET k%u value", i);
        (void)probe_ask(&one, line);
        (void)probe_ask(&other, line);
    }
    ck_assert_uint_eq(store_take_uses(other.store).iov_len, 0);
    for (unsigned round = 0; round < 10; round++) {
        for (unsigned i = 0; i < 5 * KEYS; i += 3) {
            (void)snprintf(line, sizeof line, "GET k%u", i);
            (void)probe_ask(&other, line);
        }
        const struct iovec uses = store_take_uses(other.store);
        ck_assert_uint_le(uses.iov_len, 4096 * sizeof(uint64_t));
        store_add_uses(one.store, uses);
    }
    for (unsigned i = 0; i < KEYS; i++) {
        wrong += evict() % 3 == 0;
    }
    ck_assert_uint_le(wrong, KEYS / 20);
    probe_fini(&other);
}
END_TEST

START_TEST(of_keys_with_a_deadline_those_that_are_used_stay)
{
    (void)ask("SET k0000 stays");
    check_choice(STORE_VOLATILE_LRU + (enum store_policy)_i, " EX 1000");
}
END_TEST

START_TEST(volatile_policies_leave_other_keys_alone)
{
    struct store_victim victim;
    store_set_policy(one.store, STORE_VOLATILE_LRU + (enum store_policy)_i);
    (void)probe_script(&one, "SET k1 v; SET k2 v EX 10; HSETEX h1 EX 9 FIELDS 1 f v; SELECT 3; SET k3 v");
    one.database = 0;
    ck_assert_uint_eq(evict(), 2);
    ck_assert(!store_choose_victim(one.store, false, &victim));
}
END_TEST

START_TEST(the_key_that_expires_first_goes_first)
{
    store_set_policy(one.store, STORE_VOLATILE_TTL);
    (void)probe_script(&one, "SET k1 v EX 30; SET k2 v EX 10; SET k4 v; SELECT 3; SET k3 v EX 20");
    one.database = 0;
    ck_assert_uint_eq(evict(), 2);
    ck_assert_uint_eq(evict(), 3);
    ck_assert_uint_eq(evict(), 1);
}
END_TEST

/* With _i == 1, the hashes are enough to hide the other keys from a search. */
START_TEST(deadlines_of_fields_do_not_make_a_hash_go_sooner)
{
    enum { STRINGS = 1000 };
    const unsigned hashes = _i == 0 ? 1 : 500;
    store_set_policy(one.store, STORE_VOLATILE_TTL);
    for (unsigned i = STRINGS; i < STRINGS + hashes; i++) {
        ck_assert_str_eq(ask("HSET h%u f v g w", i), ":2");
        ck_assert_str_eq(ask("EXPIRE h%u 31536000", i), ":1");
        ck_assert_ptr_nonnull(strstr(ask("HEXPIRE h%u 60 FIELDS 1 f", i), ":1"));
    }
    for (unsigned i = 0; i < STRINGS; i++) {
        (void)ask("SET k%u v EX 300", i);
    }
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_uint_lt(evict(), STRINGS);
    }
}
END_TEST

START_TEST(a_hash_with_deadlines_of_fields_goes_by_its_own)
{
    store_set_policy(one.store, STORE_VOLATILE_TTL);
    (void)probe_script(&one, "HSETEX h1 EX 5 FIELDS 1 f v; EXPIRE h1 10; SET k2 v EX 20; "
                             "HSETEX h3 EX 1 FIELDS 1 f v; EXPIRE h3 30");
    ck_assert_uint_eq(evict(), 1);
    ck_assert_uint_eq(evict(), 2);
    ck_assert_uint_eq(evict(), 3);
}
END_TEST

/* Keys are written in the order of their deadlines, or scattered; with _i >= 2, every 20th is a lock that ends sooner.
 */
START_TEST(victims_that_wait_together_are_among_those_that_expire_first)
{
    enum { N = 20000, VICTIMS = 400 };
    static bool seen[N];
    uint64_t ranks = 0;
    memset(seen, 0, sizeof seen);
    store_set_policy(one.store, STORE_VOLATILE_TTL);
    for (unsigned i = 0; i < N; i++) {
        const unsigned rank = _i % 2 == 0 ? i : i * 7919 % N;
        (void)ask("SET k%u v EX %u", rank, 100 + rank);
        if (_i >= 2 && i % 20 == 0) {
            ck_assert_int_eq(ask("LOCK lock%u PX 1000", i)[0], ':');
        }
    }
    for (unsigned i = 0; i < VICTIMS; i++) {
        struct store_victim victim;
        char name[32];
        ck_assert(store_choose_victim(one.store, i > 0, &victim));
        (void)snprintf(name, sizeof name, "%.*s", (int)victim.name.iov_len, (const char *)victim.name.iov_base);
        const unsigned long rank = strtoul(name + 1, NULL, 10);
        ck_assert_int_eq(name[0], 'k');
        ck_assert(!seen[rank]);
        seen[rank] = true;
        ranks += rank;
    }
    ck_assert_uint_lt(ranks / VICTIMS, _i < 2 ? VICTIMS : N / 12); /* the best of 16 at random has N / 17 */
}
END_TEST

START_TEST(object_freq_tells_how_often)
{
    (void)ask("SET k1 v");
    ck_assert_str_eq(ask("OBJECT IDLETIME k1"), ":0");
    ck_assert_int_eq(ask("OBJECT FREQ k1")[0], '-');
    store_set_policy(one.store, STORE_ALLKEYS_LFU);
    (void)ask("SET k1 v");
    ck_assert_str_eq(ask("OBJECT FREQ k1"), ":5");
    for (unsigned i = 0; i < 1000; i++) {
        (void)ask("GET k1");
    }
    const long long count = strtoll(ask("OBJECT FREQ k1") + 1, NULL, 10);
    ck_assert_int_gt(count, 10);
    ck_assert_int_lt(count, 40);
    ck_assert_int_eq(ask("OBJECT IDLETIME k1")[0], '-');
}
END_TEST

START_TEST(without_a_policy_nothing_goes)
{
    struct store_victim victim;
    (void)ask("SET k1 v EX 10");
    ck_assert(!store_choose_victim(one.store, false, &victim));
}
END_TEST

START_TEST(a_key_that_has_changed_stays)
{
    struct store_victim victim;
    store_set_policy(one.store, STORE_ALLKEYS_RANDOM);
    (void)ask("SET k1 v");
    ck_assert(store_choose_victim(one.store, false, &victim));
    ck_assert(!store_choose_victim(one.store, true, &victim)); /* the first one is on its way */
    (void)ask("SET k1 w");
    ck_assert_str_eq(ask("lockstep.evict k1 %llu", (unsigned long long)victim.revision), ":0");
    ck_assert_str_eq(ask("GET k1"), "$w");
}
END_TEST

START_TEST(many_victims_may_be_on_their_way)
{
    static bool is_chosen[KEYS];
    struct store_victim victim;
    char name[32];
    store_set_policy(one.store, STORE_ALLKEYS_LRU);
    for (unsigned i = 0; i < KEYS; i++) {
        (void)ask("SET k%u v", i);
    }
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert(store_choose_victim(one.store, i > 0, &victim));
        (void)snprintf(name, sizeof name, "%.*s", (int)victim.name.iov_len, (const char *)victim.name.iov_base);
        const unsigned long number = strtoul(name + 1, NULL, 10);
        ck_assert(!is_chosen[number]);
        is_chosen[number] = true;
    }
    ck_assert(!store_choose_victim(one.store, true, &victim));
}
END_TEST

/* Ledgers and locks are never evicted, and must not hide the keys that may go. */
START_TEST(few_keys_among_many_that_stay_are_found)
{
    store_set_policy(one.store, _i == 0 ? STORE_ALLKEYS_RANDOM : STORE_VOLATILE_LRU);
    for (unsigned i = 0; i < KEYS; i++) {
        (void)ask(_i == 0 ? "LEDGER.OPEN b%u a" : "LOCK b%u PX 100000", i);
    }
    for (unsigned i = 0; i < 20; i++) {
        (void)ask("SET k7 v EX 10");
        ck_assert_uint_eq(evict(), 7);
    }
}
END_TEST

/* Database 0 and most keys are protected. They are older, and expire sooner. */
START_TEST(victims_come_only_from_evictable_databases)
{
    struct store_victim victim;
    store_set_policy(one.store, (enum store_policy)_i);
    store_set_database_rules(one.store, &(struct store_database_rules){.protected_databases = 0x3});
    for (unsigned i = 0; i < KEYS; i++) {
        one.database = i < KEYS - 10 ? i % 2 : 2 + i % 2;
        (void)ask("SET k%u v EX %u", i, 100 + i);
    }
    one.database = 0;
    ck_assert(!store_choose_victim_in(one.store, 0x3, false, &victim));
    ck_assert(store_choose_victim_in(one.store, 0x9, false, &victim));
    ck_assert_uint_eq(victim.database, 3);
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_uint_ge(evict(), KEYS - 10);
    }
    ck_assert(!store_choose_victim(one.store, false, &victim));
}
END_TEST

/* The leader chose the victim before it had applied the setting. */
START_TEST(a_victim_stays_if_its_database_is_protected_meanwhile)
{
    struct store_victim victim;
    store_set_policy(one.store, STORE_ALLKEYS_RANDOM);
    (void)ask("SET k v");
    ck_assert(store_choose_victim(one.store, false, &victim));
    ck_assert_str_eq(ask("lockstep.settings always evict-databases text 1,2"), "+OK");
    one.level = LEVEL_DATABASE_RULES - (unsigned)_i;
    ck_assert_str_eq(ask("lockstep.evict k %llu", (unsigned long long)victim.revision), _i == 0 ? ":0" : ":1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("eviction");
    TCase *tests = tcase_create("eviction");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_loop_test(tests, keys_that_are_used_stay, 0, 2);
    tcase_add_loop_test(tests, keys_that_another_replica_reads_stay, 0, 2);
    tcase_add_loop_test(tests, of_keys_with_a_deadline_those_that_are_used_stay, 0, 2);
    tcase_add_loop_test(tests, volatile_policies_leave_other_keys_alone, 0, 4);
    tcase_add_test(tests, the_key_that_expires_first_goes_first);
    tcase_add_loop_test(tests, deadlines_of_fields_do_not_make_a_hash_go_sooner, 0, 2);
    tcase_add_test(tests, a_hash_with_deadlines_of_fields_goes_by_its_own);
    tcase_add_loop_test(tests, victims_that_wait_together_are_among_those_that_expire_first, 0, 4);
    tcase_add_test(tests, object_freq_tells_how_often);
    tcase_add_test(tests, without_a_policy_nothing_goes);
    tcase_add_test(tests, a_key_that_has_changed_stays);
    tcase_add_test(tests, many_victims_may_be_on_their_way);
    tcase_add_loop_test(tests, few_keys_among_many_that_stay_are_found, 0, 2);
    tcase_add_loop_test(tests, victims_come_only_from_evictable_databases, STORE_VOLATILE_LRU,
                        STORE_ALLKEYS_RANDOM + 1);
    tcase_add_loop_test(tests, a_victim_stays_if_its_database_is_protected_meanwhile, 0, 2);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
