/* Random writes and queries. A model that shares no code with the store scans all documents for each query. One store
 * has all keys; two more have half of them each, and their partial results are merged. */
#include <math.h>

#include "store/arg.h"
#include "store/keyspace/keyspace.h"
#include "tests/unit/search_probe.h"

#define KEYS 300u
#define STEPS 2500u
#define TEXT_BYTES 1024u

enum field { TAGS, NUMBER, SORTED, WORDS, POINT, VECTOR, FIELDS };
static const char field_names[] = "cnstgv";
static const char *const words[] = {"ab", "abc", "bc", "bcd", "cab", "dd"};
#define INVALID 99u /* as a NUMBER */

/* The value of a field follows from a number below 36. */
static struct document {
    unsigned values[FIELDS];
    uint64_t until_ms[FIELDS], key_until_ms; /* 0: absent */
} documents[KEYS];

static struct probe probes[3];
static uint64_t random_state;
static bool is_json;

static unsigned pick(unsigned n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(random_state >> 33) % n;
}

static bool has(const struct document *d, enum field field)
{
    return d->key_until_ms > probes[0].time_ms && d->until_ms[field] > probes[0].time_ms;
}

static bool exists(const struct document *d)
{
    bool does = is_json && d->key_until_ms > probes[0].time_ms;
    for (enum field field = 0; field < FIELDS; field++) {
        does = does || has(d, field);
    }
    return does;
}

/* The float whose bytes are 'A', 'A', 'A' + value and 'A'. Neighbours are 1/16 apart. */
static double component(unsigned value)
{
    return 8 * (1 + (0x414141 + value * 65536.0) / 8388608);
}

/* --- Writes ------------------------------------------------------------------------------------------------------- */

#define WRITE(key, ...) ((void)say(&probes[0], __VA_ARGS__), (void)say(&probes[1 + (key) % 2], __VA_ARGS__))

static void set_field(unsigned key, enum field field)
{
    struct document *d = &documents[key];
    const unsigned value = field == NUMBER && pick(10) == 0 ? INVALID : pick(36);
    const char *quote = is_json ? "\"" : "";
    char text[64] = "";

    if (value == INVALID) {
        append_text(text, sizeof text, "true");
    } else if (field == TAGS && is_json) {
        append_text(text, sizeof text, "[\"%s\",\"%s\"]", words[value / 6], words[value % 6]);
    } else if (field == TAGS || field == WORDS) {
        append_text(text, sizeof text, "%s%s,%s%s", quote, words[value / 6], words[value % 6], quote);
    } else if (field == POINT) {
        append_text(text, sizeof text, "%s%u,%u%s", quote, value / 6, value % 6, quote);
    } else if (field != VECTOR) {
        append_text(text, sizeof text, "%d", (int)value - 18);
    } else if (is_json) {
        append_text(text, sizeof text, "[%.17g]", component(value));
    } else {
        append_text(text, sizeof text, "AA%cA", 'A' + value);
    }
    if (!exists(d)) {
        *d = (struct document){.key_until_ms = UINT64_MAX};
        WRITE(key, is_json ? "JSON.SET k%03u $ {}" : "DEL k%03u", key);
    }
    WRITE(key, is_json ? "JSON.SET k%03u $.%c %s" : "HSET k%03u %c %s", key, field_names[field], text);
    d->values[field] = value;
    d->until_ms[field] = UINT64_MAX;
}

static void change_key(void)
{
    const unsigned key = pick(KEYS), other = (key + 2 + 2 * pick(9)) % KEYS, what = pick(12), ms = 1 + pick(50);
    const enum field field = pick(FIELDS);
    struct document *d = &documents[key];

    if (what < 6 || !exists(d)) {
        for (unsigned n = exists(d) ? 1 : 8; n > 0; n--) {
            set_field(key, pick(FIELDS));
        }
    } else if (what == 6) {
        WRITE(key, is_json ? "JSON.DEL k%03u $.%c" : "HDEL k%03u %c", key, field_names[field]);
        d->until_ms[field] = 0;
    } else if (what == 7) {
        WRITE(key, "PEXPIRE k%03u %u", key, ms);
        d->key_until_ms = probes[0].time_ms + ms;
    } else if (what == 8) {
        WRITE(key, ms % 2 ? "RENAME k%03u k%03u" : "COPY k%03u k%03u REPLACE", key, other);
        documents[other] = *d;
        d->key_until_ms = ms % 2 ? 0 : d->key_until_ms;
    } else if (what == 9) {
        WRITE(key, ms % 2 || is_json ? "DEL k%03u" : "SET k%03u text", key);
        d->key_until_ms = 0;
    } else if (!is_json && has(d, field)) {
        WRITE(key, "HPEXPIRE k%03u %u FIELDS 1 %c", key, ms, field_names[field]);
        d->until_ms[field] = probes[0].time_ms + ms;
    }
}

static void create_index(struct probe *probe)
{
    const char *p = is_json ? "$." : "";
    ck_assert_str_eq(
        say(probe,
            "FT.DROPINDEX i; FT.CREATE i ON %s PREFIX 1 k SCHEMA %sc AS c TAG %sn AS n NUMERIC %ss AS s NUMERIC "
            "SORTABLE %st AS t TEXT %sg AS g GEO %sv AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2",
            is_json ? "JSON" : "HASH", p, p, p, p, p, p),
        "+OK");
}

/* --- Queries ------------------------------------------------------------------------------------------------------ */

struct condition {
    char text[TEXT_BYTES];
    bool holds[KEYS];
};

/* Bit 0 of `stars`: anything may come before the pattern. Bit 1: after it. */
static bool word_matches(const char *word, const char *pattern, unsigned stars)
{
    const char *at = strstr(word, pattern);
    return at != NULL && (at == word || stars & 1) && (strlen(at) == strlen(pattern) || stars & 2);
}

static bool value_matches(enum field field, unsigned value, unsigned a, unsigned b)
{
    const int east = (int)(value / 6) - (int)(a / 6), north = (int)(value % 6) - (int)(a % 6);
    if (field == WORDS && b > 30) {
        return value == a;
    }
    if (field == TAGS || field == WORDS) {
        return word_matches(words[value / 6], words[a % 6], b) || word_matches(words[value % 6], words[a % 6], b);
    }
    if (field == POINT) {
        return hypot(east, north) * 111 < 280;
    }
    return field == VECTOR ? value <= a : value >= a && value < a + b;
}

static void make_leaf(struct condition *c)
{
    const enum field field = pick(FIELDS + 1);
    const unsigned a = pick(36), b = pick(36);

    c->text[0] = '\0';
    if (field == WORDS && b > 30) {
        append_text(c->text, TEXT_BYTES, "@t:\"%s %s\"", words[a / 6], words[a % 6]);
    } else if (field == TAGS || field == WORDS) {
        append_text(c->text, TEXT_BYTES, field == TAGS ? "@c:{%s%s%s}" : "%s%s%s", b & 1 ? "*" : "", words[a % 6],
                    b & 2 ? "*" : "");
    } else if (field == POINT) {
        append_text(c->text, TEXT_BYTES, "@g:[%u %u 280 km]", a / 6, a % 6);
    } else if (field == VECTOR) {
        append_text(c->text, TEXT_BYTES, "@v:[VECTOR_RANGE %.17g $v]", a * a / 256.0);
    } else if (field == FIELDS) {
        append_text(c->text, TEXT_BYTES, "*");
    } else {
        append_text(c->text, TEXT_BYTES, "@%c:[%d (%d]", field_names[field], (int)a - 18, (int)(a + b) - 18);
    }
    if (field == WORDS) { /* scores depend on the group */
        append_text(c->text, TEXT_BYTES, "=>{$weight: 0}");
    }
    for (unsigned i = 0; i < KEYS; i++) {
        c->holds[i] =
            field == FIELDS || (has(&documents[i], field) && value_matches(field, documents[i].values[field], a, b));
    }
}

/* Joins random pairs of up to five leaves. */
static struct condition make_condition(void)
{
    struct condition all[5];
    unsigned n = pick(3) == 0 ? 1 : 1 + pick(5);

    for (unsigned i = 0; i < n; i++) {
        make_leaf(&all[i]);
    }
    for (; n > 1; n--) {
        struct condition *left = &all[pick(n - 1)], *right = &all[n - 1], joined = {.text = ""};
        const bool is_or = pick(2), negates = pick(5) == 0;
        append_text(joined.text, TEXT_BYTES, "(%s %s (%s%s))", left->text, is_or ? "|" : "", negates ? "-" : "",
                    right->text);
        for (unsigned i = 0; i < KEYS; i++) {
            joined.holds[i] = left->holds[i] + (right->holds[i] != negates) >= (is_or ? 1 : 2);
        }
        *left = joined;
    }
    return all[0];
}

static int by_number(const void *a, const void *b)
{
    return *(const int *)a - *(const int *)b;
}

/* The values of all fields that are sorted by have the order of their numbers. */
static void sort_keys(unsigned *keys, unsigned n, enum field field, bool is_descending)
{
    for (unsigned i = 0; i < n; i++) {
        const struct document *d = &documents[keys[i]];
        keys[i] += KEYS * (!has(d, field) ? 100 : is_descending ? 36 - d->values[field] : d->values[field]);
    }
    qsort(keys, n, sizeof *keys, by_number);
    for (unsigned i = 0; i < n; i++) {
        keys[i] %= KEYS;
    }
}

static void expect_everywhere(const struct iovec *argv, unsigned argc, const char *wanted)
{
    const struct store_command *command =
        store_command_find(STORE_SEARCH_PART_COMMAND, strlen(STORE_SEARCH_PART_COMMAND));
    struct reply_record records[2];
    struct reply_reader parts[2];

    probe_execute(&probes[0], argv, argc);
    ck_assert_msg(strcmp(probes[0].text, wanted) == 0, "%s: got <%s>, want <%s>", (char *)argv[2].iov_base,
                  probes[0].text, wanted);
    for (unsigned i = 0; i < 2; i++) {
        reply_record_init(&records[i]);
        store_read(probes[1 + i].store, command, argv, argc, &records[i].reply);
        reply_reader_init(&parts[i], records[i].data, records[i].len);
    }
    probes[0].len = 0;
    store_search_merge(parts, 2, &probes[0].base);
    ck_assert_str_eq(probes[0].text, wanted);
    reply_record_fini(&records[0]);
    reply_record_fini(&records[1]);
}

/* Returns the number of matches. */
static unsigned check_query(void)
{
    struct condition c = make_condition();
    const unsigned k = pick(4) == 0 ? 1 + pick(20) : 0, offset = pick(3), limit = pick(2) ? pick(3) : pick(40);
    const enum field order = pick(WORDS + 1); /* TAGS: none */
    const bool is_descending = pick(2);
    unsigned keys[KEYS], n = 0;
    char from[8] = "", count[8] = "", wanted[TEXT_BYTES] = "";

    for (unsigned i = 0; i < KEYS; i++) {
        const struct document *d = &documents[i];
        if (c.holds[i] && exists(d) && !(has(d, NUMBER) && d->values[NUMBER] == INVALID) &&
            (k == 0 || has(d, VECTOR))) {
            keys[n++] = i;
        }
    }
    if (k > 0) {
        append_text(c.text, TEXT_BYTES, "=>[KNN %u @v $v]", k);
        sort_keys(keys, n, VECTOR, false);
        n = n < k ? n : k;
    }
    if (order != TAGS) {
        sort_keys(keys, n, order, is_descending);
    }
    const unsigned shown = n <= offset ? 0 : n - offset < limit ? n - offset : limit;
    append_text(wanted, sizeof wanted, "*%u :%u", 1 + shown, n);
    for (unsigned i = 0; i < shown; i++) {
        append_text(wanted, sizeof wanted, " $k%03u", keys[offset + i]);
    }
    append_text(from, sizeof from, "%u", offset);
    append_text(count, sizeof count, "%u", limit);
    const struct iovec argv[] = {arg_of("FT.SEARCH"),
                                 arg_of("i"),
                                 arg_of(c.text),
                                 arg_of("NOCONTENT"),
                                 arg_of("LIMIT"),
                                 arg_of(from),
                                 arg_of(count),
                                 arg_of("PARAMS"),
                                 arg_of("2"),
                                 arg_of("v"),
                                 arg_of("AAAA"),
                                 arg_of("DIALECT"),
                                 arg_of(pick(2) ? "1" : "2"),
                                 arg_of("SORTBY"),
                                 {(void *)&field_names[order], 1},
                                 arg_of(is_descending ? "DESC" : "ASC")};
    expect_everywhere(argv, order != TAGS ? 16 : 13, wanted);
    return n;
}

START_TEST(queries_equal_scans)
{
    unsigned n_found = 0;
    random_state = (uint64_t)_i;
    is_json = _i % 2;
    memset(documents, 0, sizeof documents);
    for (unsigned i = 0; i < 3; i++) {
        probe_init(&probes[i]);
        create_index(&probes[i]);
    }
    for (unsigned step = 0; step < STEPS; step++) {
        struct probe *probe = &probes[pick(3)];
        const unsigned what = pick(200);
        if (what < 110) {
            change_key();
        } else if (what < 190) {
            for (unsigned i = 0; what < 120 && i < 3; i++) { /* what expires is not reclaimed */
                keyspace_advance(probes[i].store, probes[i].time_ms += 10, 0);
            }
            n_found += check_query() > 0;
        } else if (what < 192) {
            create_index(probe);
            say(probe, "FT.INFO i"); /* begins the backfill */
        } else if (what == 192) {
            reload(probe);
        } else {
            store_search_verify(probe->store);
            ck_assert_pstr_eq(store_search_take_warning(probe->store), NULL);
        }
    }
    ck_assert_uint_gt(n_found, STEPS / 5);
    for (unsigned i = 0; i < 3; i++) {
        probe_fini(&probes[i]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("search_random");
    TCase *tcase = tcase_create("search_random");
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, queries_equal_scans, 0, 4);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
