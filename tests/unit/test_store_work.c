/* A small command must not keep all nodes busy for long, whatever the keys hold. Work is counted by the times at which
 * the store asks whether it may go on: once for each megabyte, or for about 2000 elements that are looked up. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "store/eviction.h"
#include "tests/unit/admitted.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static struct probe probe;
static unsigned n_asked;
static bool evicts; /* whenever the store asks */

static bool ask_cb(void *ctx)
{
    struct store_victim victim;
    (void)ctx;
    n_asked++;
    if (evicts) {
        ck_assert(store_choose_victim(probe.store, false, &victim));
        ck_assert_uint_eq(victim.name.iov_len, 3);
        ck_assert_mem_eq(victim.name.iov_base, "key", 3);
    }
    return true;
}

static void setup(void)
{
    const struct store_pause pause = {.ask = ask_cb};
    probe_init(&probe);
    store_set_pause(probe.store, &pause);
    evicts = false;
}

static void teardown(void)
{
    probe_fini(&probe);
}

/* `command key [score] name...` with `n` names from number `first` on. */
static void add(const char *command, const char *key, unsigned first, unsigned n)
{
    const bool scored = strcmp(command, "ZADD") == 0;
    struct iovec *argv = calloc(2 + 2 * (size_t)n, sizeof *argv);
    char(*names)[24] = calloc(n, sizeof *names);
    unsigned argc = 2;
    ck_assert(argv != NULL && names != NULL);
    argv[0] = (struct iovec){(void *)(uintptr_t)command, strlen(command)};
    argv[1] = (struct iovec){(void *)(uintptr_t)key, strlen(key)};
    for (unsigned i = 0; i < n; i++) {
        if (scored) {
            argv[argc++] = (struct iovec){"1", 1};
        }
        argv[argc++] = (struct iovec){names[i], (size_t)snprintf(names[i], sizeof names[i], "name%016u", first + i)};
    }
    (void)probe_execute(&probe, argv, argc);
    free(names);
    free(argv);
}

/* `command`, and then `key` 40 times. */
static const char *repeat(const char *command, const char *key)
{
    char text[1024] = "";
    append_text(text, sizeof text, "%s", command);
    for (unsigned i = 0; i < 40; i++) {
        append_text(text, sizeof text, " %s", key);
    }
    return probe_ask(&probe, text);
}

START_TEST(a_large_key_is_not_read_again_and_again)
{
    static const struct {
        const char *command, *key;
    } rows[] = {{"SUNIONSTORE to", "set"}, {"SINTERSTORE to", "set"},  {"SDIFFSTORE to", "set"},
                {"SUNION", "set"},         {"ZUNIONSTORE to 40", "z"}, {"ZINTERSTORE to 40", "z"},
                {"ZDIFFSTORE to 40", "z"}, {"ZINTERCARD 40", "z"},     {"ZUNIONSTORE to 40", "set"},
                {"BITOP AND to", "bits"},  {"BITOP XOR to", "bits"}};
    add("SADD", "set", 0, 25000);
    add("ZADD", "z", 0, 25000);
    (void)probe_ask(&probe, "SETBIT bits 4000000 1");
    for (unsigned i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        n_asked = 0;
        const char *reply = repeat(rows[i].command, rows[i].key);
        ck_assert_msg(strstr(reply, "again and again") != NULL, "%s: %.80s", rows[i].command, reply);
        ck_assert_uint_le(n_asked, 2);
    }
    /* What is small may be repeated. */
    (void)probe_ask(&probe, "SADD small a b");
    ck_assert_str_eq(repeat("SUNIONSTORE to", "small"), ":2");
    ck_assert_str_eq(repeat("ZUNIONSTORE to 40", "small"), ":2");
    ck_assert_str_eq(probe_ask(&probe, "ZSCORE to a"), ",40");
}
END_TEST

/* One large key, or many members in all, and many small keys: the work is the sum of both, not the product. */
START_TEST(many_keys_are_not_multiplied_by_many_members)
{
    static const char *const commands[] = {"SDIFFSTORE to",     "SDIFF",        "SUNION",
                                           "ZDIFFSTORE to 51",  "ZDIFF 51",     "ZUNION 51",
                                           "ZUNIONSTORE to 51", "BITOP AND to", "BITOP OR to"};
    add("SADD", "set", 0, 20000);
    (void)probe_ask(&probe, "SETBIT bits 40000000 1");
    for (unsigned i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        char text[1024] = "";
        append_text(text, sizeof text, "%s %s", commands[i], commands[i][0] == 'B' ? "bits" : "set");
        for (unsigned k = 0; k < 50; k++) {
            append_text(text, sizeof text, " %c%u", commands[i][0], k);
            char key[64];
            (void)snprintf(key, sizeof key, "%s %c%u %s", commands[i][0] == 'B' ? "SET" : "SADD", commands[i][0], k,
                           "x");
            (void)probe_ask(&probe, key);
        }
        n_asked = 0;
        ck_assert_int_ne(probe_ask(&probe, text)[0], '-');
        ck_assert_msg(n_asked <= 45, "%s: asked %u times", commands[i], n_asked);
    }
}
END_TEST

START_TEST(a_range_costs_what_stays_if_that_is_less)
{
    add("RPUSH", "list", 0, 25000);
    add("ZADD", "z", 0, 25000);
    for (unsigned i = 0; i < 10000; i++) {
        (void)probe_ask(&probe, "XADD stream * name value");
    }
    n_asked = 0;
    ck_assert_str_eq(probe_ask(&probe, "XTRIM stream MAXLEN 2"), ":9998");
    ck_assert_uint_le(n_asked, 1);
    ck_assert_str_eq(probe_ask(&probe, "XLEN stream"), ":2");
    n_asked = 0;
    ck_assert_str_eq(probe_ask(&probe, "LTRIM list 20000 20002"), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "ZREMRANGEBYRANK z 1 -3"), ":24997");
    ck_assert_uint_le(n_asked, 3);
    add("SADD", "set", 0, 25000);
    add("RPUSH", "other", 0, 25000);
    add("ZADD", "popped", 0, 25000);
    n_asked = 0;
    ck_assert_int_eq(strncmp(probe_ask(&probe, "SPOP set 25000"), "~25000 $name", 12), 0);
    ck_assert_int_eq(strncmp(probe_ask(&probe, "LPOP other 24999"), "*24999 $name0000000000000000 ", 29), 0);
    ck_assert_int_eq(strncmp(probe_ask(&probe, "ZPOPMAX popped 24999"), "#24999 &2 $name0000000000024999 ", 32), 0);
    ck_assert_uint_le(n_asked, 6);
    ck_assert_str_eq(probe_ask(&probe, "EXISTS set"), ":0");
    ck_assert_str_eq(probe_ask(&probe, "LRANGE other 0 -1"), "*1 $name0000000000024999");
    ck_assert_str_eq(probe_ask(&probe, "ZRANGE popped 0 -1"), "*1 $name0000000000000000");
    ck_assert_str_eq(probe_ask(&probe, "LRANGE list 0 -1"),
                     "*3 $name0000000000020000 $name0000000000020001 $name0000000000020002");
    ck_assert_str_eq(probe_ask(&probe, "ZRANGE z 0 -1"),
                     "*3 $name0000000000000000 $name0000000000024998 $name0000000000024999");
    ck_assert_str_eq(probe_ask(&probe, "ZSCORE z name0000000000024999"), ",1");
}
END_TEST

/* Names whose hashes are equal if these have no seed: the first 8 bytes cancel what the others add. */
START_TEST(nobody_can_choose_members_with_equal_hashes)
{
    struct iovec argv[] = {{"ZADD", 4}, {"z", 1}, {"1", 1}, {NULL, 32}};
    uint8_t name[32];
    uint64_t first = 0;
    memset(name, 'x', sizeof name);
    memcpy(name, XXH3_kSecret, 8);
    argv[3].iov_base = name;
    for (uint64_t i = 0; i < 2000; i++) {
        memcpy(name + 8, &i, sizeof i);
        first = i == 0 ? XXH3_64bits(name, sizeof name) : first;
        ck_assert_uint_eq(XXH3_64bits(name, sizeof name), first);
        (void)probe_execute(&probe, argv, 4);
    }
    /* A scan never stops between equal hashes. */
    ck_assert_int_ne(strncmp(probe_ask(&probe, "ZSCAN z 0 COUNT 10"), "*2 $0 ", 6), 0);
}
END_TEST

/* The first 8 bytes cancel the secret of the hash and the store's seed. So they cancel what the next 8 would add. */
static void name_with_equal_hash(uint8_t name[32], uint64_t i)
{
    uint64_t first;
    memcpy(&first, XXH3_kSecret, sizeof first);
    first += 42;
    memset(name, 'x', 32);
    memcpy(name, &first, sizeof first);
    memcpy(name + 8, &i, sizeof i);
}

static const char *ask_member(const char *command, const char *key, const char *score, uint64_t i)
{
    uint8_t name[32];
    struct iovec argv[] = {
        {(void *)(uintptr_t)command, strlen(command)}, {(void *)(uintptr_t)key, strlen(key)}, {0}, {0}};
    unsigned argc = 2;
    if (score != NULL) {
        argv[argc++] = (struct iovec){(void *)(uintptr_t)score, strlen(score)};
    }
    name_with_equal_hash(name, i);
    argv[argc++] = (struct iovec){name, sizeof name};
    return probe_execute(&probe, argv, argc);
}

/* Whoever knows the seed can make any number of them. Each must be found without looking at the others. */
START_TEST(members_with_equal_hashes_are_found)
{
    enum { MEMBERS = 50000 };
    char score[16];
    for (uint64_t i = 0; i < MEMBERS; i++) {
        (void)snprintf(score, sizeof score, "%d", (int)(i * 7 % MEMBERS) - 100);
        (void)ask_member("ZADD", "z", score, i);
    }
    ck_assert_str_eq(probe_ask(&probe, "ZCARD z"), ":50000");
    ck_assert_str_eq(ask_member("ZSCORE", "z", NULL, MEMBERS), "_");
    for (uint64_t i = 0; i < MEMBERS; i++) {
        (void)snprintf(score, sizeof score, ",%d", (int)(i * 7 % MEMBERS) - 100);
        ck_assert_str_eq(ask_member("ZSCORE", "z", NULL, i), score);
        ck_assert_str_eq(ask_member("ZREM", "z", NULL, i), ":1");
    }
    ck_assert_str_eq(probe_ask(&probe, "EXISTS z"), ":0");
}
END_TEST

/* What the index has for a member depends on who was there before: random changes against a plain array. */
START_TEST(few_and_many_equal_hashes_can_be_mixed)
{
    enum { MEMBERS = 60, STEPS = 30000 };
    int scores[MEMBERS];
    char text[16], want[16];
    uint64_t random = 1;
    add("ZADD", "z", 0, 400); /* large enough for an index */
    memset(scores, -1, sizeof scores);
    for (unsigned step = 0; step < STEPS; step++) {
        random = random * UINT64_C(6364136223846793005) + 1442695040888963407u;
        const unsigned i = (unsigned)(random >> 33) % MEMBERS, score = (unsigned)(random >> 40) % 5;
        const bool grows = step / 1000 % 2 == 0;
        if ((random >> 50) % 8 < (grows ? 6 : 2)) {
            (void)snprintf(text, sizeof text, "%u", score);
            (void)ask_member("ZADD", "z", text, i);
            scores[i] = (int)score;
        } else {
            ck_assert_str_eq(ask_member("ZREM", "z", NULL, i), scores[i] >= 0 ? ":1" : ":0");
            scores[i] = -1;
        }
        const unsigned other = (unsigned)(random >> 20) % MEMBERS;
        (void)snprintf(want, sizeof want, scores[other] >= 0 ? ",%d" : "_", scores[other]);
        ck_assert_str_eq(ask_member("ZSCORE", "z", NULL, other), want);
    }
    /* A scan shows each of them once. */
    unsigned n = 400;
    for (unsigned i = 0; i < MEMBERS; i++) {
        n += scores[i] >= 0;
    }
    (void)snprintf(text, sizeof text, "*%u ", 2 * n);
    const char *reply = probe_ask(&probe, "ZSCAN z 0 COUNT 1000");
    ck_assert_msg(strncmp(reply, "*2 $0 ", 6) == 0 && strncmp(reply + 6, text, strlen(text)) == 0, "%.40s", reply);
}
END_TEST

/* Replicas that have restarted have another history. What a scan replies may be kept behind IDMP. */
START_TEST(a_scan_depends_on_the_content_alone)
{
    enum { MEMBERS = 24, GONE = 10 };
    char score[16], line[64], reply[4096];
    for (unsigned k = 0; k < 2; k++) {
        const char *key = k == 0 ? "x" : "y";
        for (unsigned i = 0; i < 2000; i++) {
            (void)snprintf(line, sizeof line, "ZADD %s %u m%u", key, i, i);
            (void)probe_ask(&probe, line);
        }
        for (uint64_t i = 0; i < MEMBERS; i++) {
            (void)snprintf(score, sizeof score, "-%d", (int)i + 1);
            if (k == 0 || i >= GONE) {
                (void)ask_member("ZADD", key, score, i);
            }
        }
    }
    for (uint64_t i = 0; i < GONE; i++) {
        (void)ask_member("ZREM", "x", NULL, i);
    }
    for (unsigned count = 1; count < 5; count++) {
        unsigned long long cursor = 0;
        do {
            (void)snprintf(line, sizeof line, "ZSCAN x %llu COUNT %u", cursor, count);
            (void)snprintf(reply, sizeof reply, "%s", probe_ask(&probe, line));
            line[6] = 'y';
            ck_assert_str_eq(probe_ask(&probe, line), reply);
            ck_assert_int_eq(sscanf(reply, "*2 $%llu ", &cursor), 1);
        } while (cursor != 0);
    }
}
END_TEST

/* A ledger must not walk through all ids of one hash at each transfer: that would take minutes here. */
START_TEST(ids_of_transfers_can_not_be_made_to_collide)
{
    enum { TRANSFERS = 30000 };
    uint8_t id[32];
    (void)probe_ask(&probe, "LEDGER.OPEN l a NOFLOOR");
    (void)probe_ask(&probe, "LEDGER.OPEN l b NOFLOOR");
    for (uint64_t i = 0; i < TRANSFERS; i++) {
        const struct iovec argv[] = {{"LEDGER.TRANSFER", 15}, {"l", 1}, {id, sizeof id}, {"a", 1}, {"b", 1}, {"1", 1}};
        name_with_equal_hash(id, i);
        ck_assert_int_eq(probe_execute(&probe, argv, 6)[0], '$');
    }
    ck_assert_str_eq(probe_ask(&probe, "LEDGER.BALANCE l b"), "*1 *2 :30000 :0");
}
END_TEST

START_TEST(random_fields_are_found_among_many_that_have_expired)
{
    (void)probe_ask(&probe, "HSET h stays 1");
    for (unsigned i = 0; i < 800; i++) {
        char text[1024] = "HSETEX h PX 10 FIELDS 28";
        for (unsigned k = 0; k < 28; k++) {
            append_text(text, sizeof text, " f%u v", 28 * i + k);
        }
        (void)probe_ask(&probe, text);
    }
    /* The next entry removes only some of them. */
    probe.time_ms += 20;
    (void)probe_ask(&probe, "SET key value");
    ck_assert_str_eq(probe_ask(&probe, "HLEN h"), ":1");
    n_asked = 0;
    const char *reply = probe_ask(&probe, "HRANDFIELD h -2000");
    ck_assert_int_eq(strncmp(reply, "*2000 $stays $stays ", 20), 0);
    ck_assert_uint_le(n_asked, 2);
}
END_TEST

/* Keys with deadlines are in a queue, which must never point to a block that was given back. */
START_TEST(a_key_with_a_deadline_may_move_during_a_pause)
{
    store_set_policy(probe.store, STORE_VOLATILE_LRU);
    (void)probe_ask(&probe, "SET key value EX 100");
    evicts = true;
    n_asked = 0;
    (void)probe_ask(&probe, "SETRANGE key 20000000 x");
    ck_assert_uint_ge(n_asked, 15);
}
END_TEST

/* --- Bounds of growth --------------------------------------------------------------------------------------------- */

static uint64_t random_state;

static unsigned below(unsigned n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(random_state >> 33) % n;
}

/* For each @ the number of a key, for # any number, and for ~ a text. Most keys hold one type, some any. */
static const char *const forms[] = {
    "COPY @ @",
    "RENAMENX @ @",
    "MSETNX @ ~ @ ~",
    "SET @ ~ NX",
    "SET @ ~ XX",
    "SETRANGE @ # x",
    "BITOP NOT @ @",
    "BITOP OR @ @ @",
    "SETBIT @ # 1",
    "PFADD @ # ~",
    "BF.INSERT f@ CAPACITY 9000 ITEMS # ~",
    "PFMERGE @ @",
    "SADD s@ # ~ #~",
    "SADD s@ 1# 2# 3# 4# 5#",
    "SMOVE s@ s@ #",
    "SPOP s@ #",
    "SUNIONSTORE s@ s@ s@",
    "SDIFFSTORE @ s@ s@",
    "SINTERSTORE s@ s@",
    "ZADD z@ # ~ # #",
    "ZUNIONSTORE z@ 2 z@ s@",
    "ZRANGESTORE z@ z@ 0 -1",
    "ZPOPMIN z@ #",
    "RPUSH l@ ~ # #~",
    "LMOVE l@ l@ LEFT RIGHT",
    "SORT l@ ALPHA STORE l@",
    "SORT s@ BY x GET @ STORE l@",
    "LTRIM l@ 1 #",
    "HSET h@ # ~",
    "HEXPIRE h@ # FIELDS 1 #",
    "HINCRBYFLOAT h@ f 1.5",
    "XADD x@ * f ~",
    "XADD x@ * f #",
    "XADD x@ * f #",
    "XGROUP CREATE x@ g 0 MKSTREAM",
    "XGROUP SETID x@ g 0",
    "XREADGROUP GROUP g c# STREAMS x@ >",
    "XREADGROUP GROUP g c COUNT 2 STREAMS x@ >",
    "XREADGROUP GROUP g c STREAMS x@ x@ > >",
    "XAUTOCLAIM x@ g d# 0 0",
    "XCLAIM x@ g ~ 0 1 2 FORCE",
    "XTRIM x@ MAXLEN #",
    "XADD x@ IDMP ~ ~ * f #",
    "XADD x@ IDMPAUTO p# * f #",
    "XCFGSET x@ IDMP-MAXSIZE #",
    "XNACK x@ g FAIL IDS 2 1700000000000-1 1700000000000-0 FORCE",
    "XREADGROUP GROUP g c CLAIM 0 STREAMS x@ >",
    "XREADGROUP GROUP g c STREAMS x@ 0",
    "COPY x@ x@ REPLACE",
    "RENAME x@ x@",
    "COPY s@ @ REPLACE",
    "COPY z@ z@",
    "COPY l@ l@ REPLACE",
    "RENAMENX h@ h@",
    "MOVE @ 1",
    "SWAPDB 0 1",
    "EXPIRE @ 1",
    "DEL @ s@ z@ l@",
    "DEL x@ h@ @ s@",
    "LEDGER.OPEN b@ a# NOFLOOR",
    "LEDGER.OPEN b@ ~ UNIT EUR",
    "LEDGER.TRANSFER b@ t# a# a# #",
    "LEDGER.TRANSFER b@ ~ a# a# # AND a# a# 9223372036854770000 DATA ~",
    "LEDGER.TRANSFER b@ t# a# a# # PENDING 1",
    "LEDGER.TRANSFER b@ t# a# a# # AND a# a# 1# PENDING 1",
    "LEDGER.POST b@ t#",
    "LEDGER.POST b@ t# #",
    "LEDGER.VOID b@ t#",
};
/* At the end. Ledgers with money hold up SWAPDB, so only one of the runs has some. */
#define LEDGER_FORMS 9u
static unsigned n_forms;

#define TEXT_BYTES 1024u

static void random_form(char *text)
{
    const char *form = forms[below(n_forms)];
    const unsigned bytes = 1 + (below(6) == 0 ? below(200) : below(20));
    size_t len = 0;
    for (; *form != '\0'; form++) {
        if (*form == '~') {
            memset(text + len, 'v', bytes);
            len += bytes;
        } else if (*form == '@' || *form == '#') {
            const unsigned most = *form == '@' ? 3 : below(4) == 0 ? 30000 : 100;
            len += (size_t)snprintf(text + len, TEXT_BYTES - len, "%u", below(most));
        } else {
            text[len++] = *form;
        }
    }
    text[len] = '\0';
}

#define TOGETHER 6u

/* Apply a transaction of random writes. */
static void write_some(unsigned n)
{
    static char texts[TOGETHER][TEXT_BYTES];
    struct iovec argv[TOGETHER][16];
    struct store_queued queued[TOGETHER];
    struct store_batch batch;
    char shown[2048] = "";
    void *data;
    size_t len;
    for (unsigned i = 0; i < n; i++) {
        random_form(texts[i]);
        append_text(shown, sizeof shown, "%.300s; ", texts[i]);
        unsigned argc = 0;
        for (char *word = strtok(texts[i], " "); word != NULL; word = strtok(NULL, " ")) {
            argv[i][argc++] = (struct iovec){word, strlen(word)};
        }
        queued[i] = (struct store_queued){.argv = argv[i], .argc = argc};
    }
    const struct store_request request = {.commands = queued, .n_commands = n};
    const uint64_t most = store_memory(probe.store) + admitted_bytes(probe.store, &request);
    store_batch_init(&batch, 1u << 20);
    ck_assert_int_eq(store_batch_add_request(&batch, &request), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, probe.time_ms++, STORE_LEVEL_MAX, &data, &len), STORE_OK);
    store_apply(probe.store, data, len, NULL);
    ck_assert_msg(store_memory(probe.store) <= most, "%llu, not at most %llu: %s",
                  (unsigned long long)store_memory(probe.store), (unsigned long long)most, shown);
    free(data);
    store_batch_fini(&batch);
}

START_TEST(random_writes_stay_within_their_bounds)
{
    random_state = (uint64_t)_i;
    n_forms = sizeof forms / sizeof forms[0] - (_i > 0 ? LEDGER_FORMS : 0);
    for (unsigned i = 0; i < 10000; i++) {
        write_some(1 + below(TOGETHER));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("store_work");
    TCase *tc = tcase_create("all");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_large_key_is_not_read_again_and_again);
    tcase_add_test(tc, many_keys_are_not_multiplied_by_many_members);
    tcase_add_test(tc, a_range_costs_what_stays_if_that_is_less);
    tcase_add_test(tc, nobody_can_choose_members_with_equal_hashes);
    tcase_add_test(tc, members_with_equal_hashes_are_found);
    tcase_add_test(tc, few_and_many_equal_hashes_can_be_mixed);
    tcase_add_test(tc, a_scan_depends_on_the_content_alone);
    tcase_add_test(tc, ids_of_transfers_can_not_be_made_to_collide);
    tcase_add_test(tc, random_fields_are_found_among_many_that_have_expired);
    tcase_add_test(tc, a_key_with_a_deadline_may_move_during_a_pause);
    tcase_add_loop_test(tc, random_writes_stay_within_their_bounds, 0, 3);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
