/* Which group owns a key: how the log changes the table of prefixes, and that a group executes only what is its own. */
#include "base/levels.h"
#include "store/conversion.h"
#include "store/succession.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

#define START PROBE_START_MS
#define SOON "1700000005000" /* START + 5 s */

/* All rows as text: "prefix state @revision", separated by commas. */
static const char *listed(const struct store *store)
{
    static char text[4096];
    struct store_prefix row;
    text[0] = '\0';
    for (unsigned i = 0; store_prefix_at(store, i, &row); i++) {
        const char *state = row.state == STORE_PREFIX_OPEN ? "open" : row.state == STORE_PREFIX_FROZEN ? "frozen" : "";
        append_text(text, sizeof text, "%s%.*s %s%.*s @%d", i > 0 ? ", " : "", (int)row.prefix.iov_len,
                    (const char *)row.prefix.iov_base, state, (int)row.group.iov_len, (const char *)row.group.iov_base,
                    (int)row.revision);
    }
    return text;
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

#define FROZEN "lockstep.prefix freeze p: " SOON "; " /* revision 1 */

static const struct {
    const char *commands, *reply, *rows;
} changes[] = {
    {"lockstep.prefix freeze p: " SOON, ":1", "p: frozen @1"},
    {"set p:k v; lockstep.convert claim p: 0; lockstep.prefix freeze p: " SOON " eu+; lockstep.prefix give p: 3 +",
     "+OK", "p: + @4"},
    {"lockstep.prefix freeze p: " SOON " eu+", "-" STORE_CONVERSION_BUSY, ""},
    {"lockstep.convert claim p:q 0; lockstep.prefix freeze p: " SOON, "-" STORE_CONVERSION_BUSY, ""},
    {"set k v; lockstep.prefix all; lockstep.prefix all", "+OK", " open @2"},
    {FROZEN "lockstep.prefix reopen p: 1", "+OK", ""},
    {FROZEN "lockstep.prefix give p: 1 us", "+OK", "p: us @2"},
    {FROZEN "lockstep.prefix give p: 1 us; flushall", "+OK", "p: us @2"},
    {"set p k; " FROZEN "lockstep.prefix give p: 2 us", "+OK", "p: us @3"},
    {"set p:1 v PX 1; " FROZEN "set k v; lockstep.prefix give p: 2 us",
     "-ERR there are keys with this prefix: only an empty prefix can be given away", "p: frozen @2"},
    /* A prefix is given once. */
    {FROZEN "lockstep.prefix give p: 1 us; lockstep.prefix freeze p: " SOON, "-ERR a prefix is given away only once",
     "p: us @2"},
    {FROZEN "lockstep.prefix freeze p: " SOON, "-ERR the prefix is being given away", "p: frozen @1"},
    {"lockstep.prefix freeze '' " SOON, "-ERR the empty prefix can't be given away", ""},
    {"lockstep.prefix first '' eu; lockstep.prefix freeze p: " SOON,
     "-ERR keys with this prefix don't belong to this group", " eu @1"},
    /* Nested prefixes: not both at the same time. */
    {FROZEN "lockstep.prefix freeze p:q: " SOON, "-ERR keys with this prefix don't belong to this group",
     "p: frozen @1"},
    {FROZEN "lockstep.prefix freeze p " SOON, "-ERR a part of the prefix is being given away", "p: frozen @1"},
    {FROZEN "lockstep.prefix give p: 1 us; lockstep.prefix freeze p " SOON, ":3", "p frozen @3, p: us @2"},
    /* Whoever gives or reopens names the freeze that it means. */
    {FROZEN "lockstep.prefix reopen p: 1; lockstep.prefix freeze p: " SOON "; lockstep.prefix give p: 1 us",
     "-ERR the prefix is not frozen any more", "p: frozen @3"},
    {"lockstep.prefix reopen p: 0", "-ERR the prefix is not frozen any more", ""},
    {"lockstep.prefix give p: 0 us", "-ERR the prefix is not frozen any more", ""},
    /* Merge prefixes. */
    {FROZEN "lockstep.prefix give p: 1 +dr", "+OK", "p: +dr @2"},
    {FROZEN "lockstep.prefix give p: 1 +db", "-ERR not a valid prefix, time or group", "p: frozen @1"},
    {FROZEN "lockstep.prefix give p: 1 u+s", "-ERR not a valid prefix, time or group", "p: frozen @1"},
    {"lockstep.prefix empty p:", "+OK", ""},
    {"set p:1 v; lockstep.prefix empty p:",
     "-ERR there are keys with this prefix: only an empty prefix can be given away", ""},
    {"lockstep.prefix first '' eu; lockstep.prefix merge p: 0 0 +b p:a ap p:b +", "+OK",
     " eu @1, p: open+b @2, p:a ap @2, p:b open+ @2"},
    {"lockstep.prefix first '' eu; lockstep.prefix receive p: 0 0 p:b +", "+OK", " eu @1, p: open @2, p:b + @2"},
    {"lockstep.prefix first '' eu; lockstep.prefix merge p: 0 0 us", "-ERR syntax error", " eu @1"},
    {"lockstep.prefix first '' eu; lockstep.prefix merge p: 0 0 +; lockstep.prefix freeze p:a " SOON,
     "-" STORE_PREFIX_MERGES, " eu @1, p: open+ @2"},
    /* The receiver. */
    {"lockstep.prefix first '' eu; lockstep.prefix open p:", "+OK", " eu @1, p: open @2"},
    {"lockstep.prefix first '' eu; lockstep.prefix open p: p:a ap p:b ''", "+OK",
     " eu @1, p: open @2, p:a ap @2, p:b open @2"},
    {"lockstep.prefix first '' eu; lockstep.prefix open p:a; lockstep.prefix open p: p:a ap", "+OK",
     " eu @1, p: open @3, p:a open @2"},
    {"lockstep.prefix first '' eu; lockstep.prefix open p:; lockstep.prefix open p:",
     "-ERR the prefix was not given to this group, or is open already", " eu @1, p: open @2"},
    {"lockstep.prefix first '' eu; lockstep.prefix open p:; lockstep.prefix open p:a",
     "-ERR the prefix was not given to this group, or is open already", " eu @1, p: open @2"},
    {"lockstep.prefix open p:", "-ERR the prefix was not given to this group, or is open already", ""},
    {"lockstep.prefix first '' eu; lockstep.prefix open p: q ap",
     "-ERR a prefix is not a part of the one that is opened", " eu @1"},
    /* What is written from now on has a higher revision than anything that the giver had under the prefix. */
    {"lockstep.prefix first '' eu; lockstep.prefix open p: 70; set p:x v", "+OK", " eu @1, p: open @71"},
    {"lockstep.prefix first '' eu; lockstep.prefix open p: 70 p:q ap; lockstep.prefix open r: 7", "+OK",
     " eu @1, p: open @71, p:q ap @71, r: open @72"},
    {"lockstep.prefix first '' eu; lockstep.prefix open p: 1000000000000000000",
     "-ERR value is not an integer or out of range", " eu @1"},
    /* Taken back from a group that does not exist. */
    {"lockstep.prefix first p: mars; lockstep.prefix take p: mars; set p:x v", "+OK", ""},
    {"lockstep.prefix first '' mars; lockstep.prefix take '' mars", "+OK", ""},
    {"lockstep.prefix first p: mars; lockstep.prefix take p: mar", "-ERR the prefix does not belong to that group",
     "p: mars @1"},
    {"lockstep.prefix take p: mars", "-ERR the prefix does not belong to that group", ""},
    /* The first rows. */
    {"lockstep.prefix first us: us ap: ap", "+OK", "ap: ap @1, us: us @1"},
    {"set ap:x v; lockstep.prefix first us: us ap: ap", "+OK", "us: us @2"},
    {"lockstep.prefix first us: us; lockstep.prefix first ap: ap", "-ERR this group has prefixes already", "us: us @1"},
    {"lockstep.prefix first us: us; lockstep.prefix only; set us:x v", "+OK", ""},
    /* Not valid. */
    {"lockstep.prefix freeze p: 1700000000000", "-ERR the time has passed until which the prefix was to be frozen", ""},
    {"lockstep.prefix freeze p: soon", "-ERR value is not an integer or out of range", ""},
    {FROZEN "lockstep.prefix give p: 1 US", "-ERR not a valid prefix, time or group", "p: frozen @1"},
    {"lockstep.prefix first p: 1us", "-ERR not a valid prefix, time or group", ""},
    {"lockstep.prefix first p: abcdefghijklmnopq", "-ERR not a valid prefix, time or group", ""},
    {"lockstep.prefix first p: ''", "-ERR not a valid prefix, time or group", ""},
    {"lockstep.prefix first p: us q:", "-ERR syntax error", ""},
    {"lockstep.prefix take p:", "-ERR syntax error", ""},
};

START_TEST(a_change_is_made_or_refused_as_a_whole)
{
    struct probe probe;
    probe_init(&probe);
    ck_assert_str_eq(probe_script(&probe, changes[_i].commands), changes[_i].reply);
    ck_assert_str_eq(listed(probe.store), changes[_i].rows);
    probe_fini(&probe);
}
END_TEST

START_TEST(a_freeze_ends_by_itself)
{
    struct probe probe;
    probe_init(&probe);
    (void)probe_ask(&probe, "lockstep.prefix freeze p: " SOON);
    ck_assert_uint_eq(store_next_deadline_ms(probe.store), START + 5000);
    probe_advance(&probe, 4999);
    ck_assert_str_eq(listed(probe.store), "p: frozen @1");
    probe_advance(&probe, 1);
    ck_assert_str_eq(listed(probe.store), "");
    ck_assert_uint_eq(store_next_deadline_ms(probe.store), UINT64_MAX);
    ck_assert_str_eq(probe_ask(&probe, "lockstep.prefix give p: 1 us"), "-ERR the prefix is not frozen any more");
    probe_fini(&probe);
}
END_TEST

START_TEST(a_group_has_a_bounded_number_of_prefixes)
{
    struct probe probe;
    char line[100];
    probe_init(&probe);
    for (unsigned i = 0; i < STORE_PREFIXES_MAX; i++) {
        (void)snprintf(line, sizeof line, "lockstep.prefix freeze p%04u " SOON, i);
        ck_assert_int_eq(probe_ask(&probe, line)[0], ':');
    }
    ck_assert_str_eq(probe_ask(&probe, "lockstep.prefix freeze q " SOON),
                     "-ERR a group has at most 1024 prefixes: give a shorter one instead of many");
    probe_fini(&probe);
}
END_TEST

static struct iovec text_of(const char *text)
{
    return (struct iovec){(void *)(uintptr_t)text, strlen(text)};
}

/* What is given away never comes back. So it must not be given to a group that can't open it. */
START_TEST(a_full_group_gets_no_prefix)
{
    const struct iovec prefix = {.iov_base = (void *)(uintptr_t) "p", .iov_len = 1};
    struct probe giver, receiver;
    char line[100];
    probe_init(&giver);
    probe_init(&receiver);
    (void)probe_ask(&receiver, "lockstep.prefix first '' eu");
    ck_assert(store_prefix_has_capacity(giver.store, receiver.store, prefix));
    for (unsigned i = 1; i < STORE_PREFIXES_MAX - STORE_PREFIXES_FREE - 1; i++) {
        (void)snprintf(line, sizeof line, "lockstep.prefix open q%04u", i);
        ck_assert_str_eq(probe_ask(&receiver, line), "+OK");
    }
    ck_assert(store_prefix_has_capacity(giver.store, receiver.store, prefix));
    (void)probe_ask(&giver, "lockstep.prefix first pa us"); /* a part of the prefix needs a row, too */
    ck_assert(!store_prefix_has_capacity(giver.store, receiver.store, prefix));
    for (unsigned i = 0; i <= STORE_PREFIXES_FREE; i++) {
        (void)snprintf(line, sizeof line, "lockstep.prefix open r%04u", i);
        ck_assert_str_eq(probe_ask(&receiver, line), "+OK");
    }
    ck_assert_str_eq(probe_ask(&receiver, "lockstep.prefix open p"), "-ERR a group has at most 1024 prefixes");
    probe_fini(&giver);
    probe_fini(&receiver);
}
END_TEST

/* The receiver takes those that a retry may still need. The others would end at once, and be found again. */
START_TEST(receipts_that_have_ended_stay_with_the_giver)
{
    static struct store_prefix_idmp_records found;
    struct probe giver, receiver;
    uint64_t cursor = 0;
    probe_init(&giver);
    probe_init(&receiver);
    (void)probe_ask(&giver, "idmp shop 1 getdel p:a");
    (void)probe_ask(&giver, "lockstep.prefix first p: us");
    const struct store_prefix_opening opening = {
        .giver = giver.store, .receiver = receiver.store, .giver_name = text_of("eu"), .receiver_name = text_of("us")};
    store_prefix_idmp_records_next(&opening, text_of("p:"), &cursor, &found);
    ck_assert_uint_eq(found.argc, 4);
    (void)probe_ask(&receiver, "set k v");
    probe_advance(&receiver, 3600000);
    cursor = 0;
    store_prefix_idmp_records_next(&opening, text_of("p:"), &cursor, &found);
    ck_assert_uint_eq(found.argc, 0);
    probe_fini(&giver);
    probe_fini(&receiver);
}
END_TEST

/* So that replicas with different rows notice it. */
START_TEST(prefixes_are_part_of_the_digest)
{
    struct probe a, b;
    probe_init(&a);
    probe_init(&b);
    ck_assert_uint_eq(store_prefixes_digest(a.store), 0);
    (void)probe_ask(&a, "lockstep.prefix first p: us");
    (void)probe_ask(&b, "lockstep.prefix first p: ap");
    ck_assert_uint_ne(store_digest(a.store), store_digest(b.store));
    ck_assert_uint_ne(store_prefixes_digest(a.store), store_prefixes_digest(b.store));
    probe_fini(&a);
    probe_fini(&b);
}
END_TEST

/* --- Executing ---------------------------------------------------------------------------------------------------- */

#define OUTCOMES_BYTES 200u

/* What becomes of the commands of one entry: "+" executed, "-PREFIX" not here. */
struct outcomes {
    char text[OUTCOMES_BYTES];
};

static struct store_reply *begin_cb(void *ctx, unsigned i)
{
    (void)i;
    append_text(((struct outcomes *)ctx)->text, OUTCOMES_BYTES, "+");
    return NULL;
}

static void not_here_cb(void *ctx, unsigned i, const struct store_prefix *row)
{
    (void)i;
    append_text(((struct outcomes *)ctx)->text, OUTCOMES_BYTES, "-%.*s", (int)row->prefix.iov_len,
                (const char *)row->prefix.iov_base);
}

static void add(struct store_batch *batch, const char *words[], unsigned n)
{
    struct iovec argv[8];
    for (unsigned i = 0; i < n; i++) {
        argv[i] = (struct iovec){(void *)(uintptr_t)words[i], strlen(words[i])};
    }
    ck_assert_int_eq(store_batch_add(batch, argv, n), STORE_OK);
}

static void apply(struct store *store, struct store_batch *batch, struct outcomes *outcomes)
{
    const struct store_apply_hooks hooks = {.ctx = outcomes, .begin = begin_cb, .not_here = not_here_cb};
    void *data;
    size_t len;
    ck_assert_int_eq(store_batch_seal(batch, START, STORE_LEVEL_MAX, &data, &len), STORE_OK);
    store_apply(store, data, len, &hooks);
    free(data);
    store_batch_fini(batch);
}

START_TEST(an_entry_executes_only_commands_whose_keys_are_here)
{
    struct probe probe;
    struct store_batch batch;
    struct outcomes outcomes = {""};
    probe_init(&probe);
    (void)probe_script(&probe, "lockstep.prefix first away: us; lockstep.prefix freeze frozen: " SOON);
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    add(&batch, (const char *[]){"SET", "away", "1"}, 3);
    add(&batch, (const char *[]){"SET", "away:x", "1"}, 3);
    add(&batch, (const char *[]){"MSET", "x", "1", "frozen:x", "1"}, 5);
    add(&batch, (const char *[]){"RENAME", "away", "away:x"}, 3);
    add(&batch, (const char *[]){"lockstep.prefix", "freeze", "late:", SOON}, 4);
    add(&batch, (const char *[]){"SET", "late:x", "1"}, 3);
    add(&batch, (const char *[]){"SET", "y", "1"}, 3);
    apply(probe.store, &batch, &outcomes);
    ck_assert_str_eq(outcomes.text, "+-away:-frozen:-away:+-late:+");
    ck_assert_str_eq(probe_ask(&probe, "EXISTS away away:x x frozen:x late:x y"), ":2");
    probe_fini(&probe);
}
END_TEST

START_TEST(a_transaction_needs_all_its_keys_here)
{
    const struct iovec own = {(void *)"own", 3}, away = {(void *)"p:x", 3}, get = {(void *)"GET", 3};
    const struct iovec get_own[] = {get, own}, get_away[] = {get, away};
    const struct store_queued both[] = {{get_own, 2, 0}, {get_away, 2, 0}};
    const struct store_watch watch = {.key = away};
    struct probe probe;
    struct store_batch batch;
    struct outcomes outcomes = {""};
    probe_init(&probe);
    (void)probe_ask(&probe, "lockstep.prefix first p: us");
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    ck_assert_int_eq(store_batch_add_transaction(&batch, NULL, 0, both, 1), STORE_OK);
    ck_assert_int_eq(store_batch_add_transaction(&batch, NULL, 0, both, 2), STORE_OK);
    ck_assert_int_eq(store_batch_add_transaction(&batch, &watch, 1, both, 1), STORE_OK);
    apply(probe.store, &batch, &outcomes);
    ck_assert_str_eq(outcomes.text, "+-p:-p:");
    probe_fini(&probe);
}
END_TEST

/* --- The table, compared with a naive one ------------------------------------------------------------------------- */

#define MODEL_ROWS 400u

struct model {
    char prefixes[MODEL_ROWS][8];
    unsigned n;
};

static unsigned random_below(unsigned *state, unsigned n)
{
    *state = *state * 1664525u + 1013904223u;
    return (*state >> 8) % n;
}

static void random_text(unsigned *state, char text[8])
{
    const unsigned len = random_below(state, 6);
    for (unsigned i = 0; i < len; i++) {
        text[i] = "ab\xff"[random_below(state, 3)];
    }
    text[len] = '\0';
}

static const char *model_longest(const struct model *model, const char *key)
{
    const char *longest = NULL;
    for (unsigned i = 0; i < model->n; i++) {
        const char *prefix = model->prefixes[i];
        if (strncmp(key, prefix, strlen(prefix)) == 0 && (longest == NULL || strlen(prefix) > strlen(longest))) {
            longest = prefix;
        }
    }
    return longest;
}

static void check_key(const struct store *store, const struct model *model, const char *key)
{
    const char *want = model_longest(model, key);
    struct store_prefix row;
    const bool found = store_prefix_of_key(store, (struct iovec){(void *)(uintptr_t)key, strlen(key)}, &row);
    ck_assert_msg(found == (want != NULL), "%s", key);
    if (found) {
        ck_assert_uint_eq(row.prefix.iov_len, strlen(want));
        ck_assert(row.prefix.iov_len == 0 || memcmp(row.prefix.iov_base, want, row.prefix.iov_len) == 0);
    }
}

START_TEST(the_longest_prefix_decides)
{
    unsigned state = (unsigned)_i + 1;
    struct model model = {.n = 0};
    struct probe probe;
    char key[8];
    probe_init(&probe);
    const unsigned rows = 1 + random_below(&state, 60);
    struct iovec argv[2 + 2 * 60] = {{(void *)"lockstep.prefix", 15}, {(void *)"first", 5}};
    for (; model.n < rows; model.n++) {
        char *prefix = model.prefixes[model.n];
        random_text(&state, prefix);
        argv[2 + 2 * model.n] = (struct iovec){prefix, strlen(prefix)};
        argv[3 + 2 * model.n] = (struct iovec){(void *)"us", 2};
    }
    ck_assert_str_eq(probe_execute(&probe, argv, 2 + 2 * rows), "+OK");
    for (unsigned i = 0; i < 1000; i++) {
        random_text(&state, key);
        check_key(probe.store, &model, key);
    }
    probe_fini(&probe);
}
END_TEST

START_TEST(a_key_of_any_database_keeps_its_prefix)
{
    struct probe probe;
    probe_init(&probe);
    probe.database = 3;
    ck_assert_str_eq(probe_ask(&probe, "set p:1 v"), "+OK");
    probe.database = 0;
    ck_assert_str_eq(probe_ask(&probe, "lockstep.prefix freeze p: " SOON), ":2");
    ck_assert_str_eq(probe_ask(&probe, "lockstep.prefix give p: 2 us"),
                     "-ERR there are keys with this prefix: only an empty prefix can be given away");
    probe_fini(&probe);
}
END_TEST

/* --- A new group instead of a lost one --- */

START_TEST(a_new_group_drops_what_others_have_opened)
{
    struct probe probe;
    probe_init(&probe);
    for (unsigned i = 0; i < 1000; i++) {
        char line[64];
        probe.database = i % 3;
        (void)snprintf(line, sizeof line, "mset p:%u v p:q:%u v k%u v", i, i, i);
        ck_assert_str_eq(probe_ask(&probe, line), "+OK");
    }
    ck_assert(store_succession_away(probe.store, text_of("p:"), text_of("us")));
    ck_assert(!store_succession_away(probe.store, text_of("r:"), text_of("")));
    ck_assert_uint_eq(store_succession_drop(probe.store), 2000);
    ck_assert_uint_eq(store_keys(probe.store), 1000);
    ck_assert_str_eq(listed(probe.store), "p: us @3001");
    probe_fini(&probe);
}
END_TEST

/* The lost group had given the prefix away, and nobody has opened it yet. */
START_TEST(a_new_group_keeps_receipts_for_who_opens_the_prefix)
{
    static struct store_prefix_idmp_records found;
    struct probe giver, receiver;
    uint64_t cursor = 0;
    probe_init(&giver);
    probe_init(&receiver);
    (void)probe_ask(&giver, "idmp shop 1 getdel p:a");
    (void)probe_ask(&giver, "lockstep.prefix first p: us");
    (void)store_succession_drop(giver.store);
    const struct store_prefix_opening opening = {
        .giver = giver.store, .receiver = receiver.store, .giver_name = text_of("eu"), .receiver_name = text_of("us")};
    store_prefix_idmp_records_next(&opening, text_of("p:"), &cursor, &found);
    ck_assert_uint_eq(found.argc, 4);
    probe_fini(&giver);
    probe_fini(&receiver);
}
END_TEST

START_TEST(a_new_group_gives_no_revision_again)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "set k v");
    store_succession_raise_revision(probe.store, 0);
    ck_assert_uint_gt(store_revision(probe.store), UINT32_MAX);
    ck_assert_str_eq(probe_ask(&probe, "get k"), "$v");
    ck_assert_str_eq(probe_ask(&probe, "set k w"), "+OK");
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("prefixes");
    TCase *tests = tcase_create("prefixes");
    tcase_add_loop_test(tests, a_change_is_made_or_refused_as_a_whole, 0, sizeof changes / sizeof changes[0]);
    tcase_add_test(tests, a_freeze_ends_by_itself);
    tcase_add_test(tests, a_group_has_a_bounded_number_of_prefixes);
    tcase_add_test(tests, a_full_group_gets_no_prefix);
    tcase_add_test(tests, receipts_that_have_ended_stay_with_the_giver);
    tcase_add_test(tests, prefixes_are_part_of_the_digest);
    tcase_add_test(tests, an_entry_executes_only_commands_whose_keys_are_here);
    tcase_add_test(tests, a_transaction_needs_all_its_keys_here);
    tcase_add_loop_test(tests, the_longest_prefix_decides, 0, 100);
    tcase_add_test(tests, a_key_of_any_database_keeps_its_prefix);
    tcase_add_test(tests, a_new_group_drops_what_others_have_opened);
    tcase_add_test(tests, a_new_group_keeps_receipts_for_who_opens_the_prefix);
    tcase_add_test(tests, a_new_group_gives_no_revision_again);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
