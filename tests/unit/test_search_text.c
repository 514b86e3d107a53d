/* Random texts and queries for words. A model that shares no code with the store scans all documents, and computes the
 * matches and their scores by the formulas of docs/reference/search.md. */
#include <math.h>

#include "store/arg.h"
#include "tests/unit/search_probe.h"

#define KEYS 5000u /* more than one window */
#define FIELDS 2u
#define WORDS_MAX 9u
#define LETTERS_MAX 7u
#define ROWS 12u
#define STOP_WORD 5

enum scorer { BM25STD, TFIDF, DOCNORM, DISMAX, SCORERS };
static const char *const scorer_names[] = {"BM25STD", "TFIDF", "TFIDF.DOCNORM", "DISMAX"};
static const double weights[FIELDS] = {3, 1};

/* Words are numbers. The first ones are English; the others are spelled by their digits to the base 4, after a 1. */
static const char *const english[] = {"run", "runs", "running", "walked", "walks", "the"};
static const int stems[] = {0, 0, 0, -1, -1, STOP_WORD}; /* no document has the stem "walk" */
enum { ENGLISH = sizeof english / sizeof *english };

static struct document {
    bool exists;
    unsigned n[FIELDS];
    int words[FIELDS][WORDS_MAX];
} documents[KEYS];

static struct probe probe;
static uint64_t random_state;

static unsigned pick(unsigned n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(random_state >> 33) % n;
}

/* Some are common, and many are unique. */
static int pick_word(void)
{
    const unsigned what = pick(60);
    return (int)(what < 2 ? pick(STOP_WORD) : STOP_WORD + pick(what < 20 ? 12 : 4u << pick(12)));
}

/* One byte for each letter. */
static unsigned letters_of(int word, char letters[LETTERS_MAX + 2])
{
    unsigned n = 1;

    if (word < ENGLISH) {
        return (unsigned)snprintf(letters, LETTERS_MAX + 2, "%s", english[word]);
    }
    letters[0] = '1';
    for (; word > 0; word /= 4) {
        letters[n++] = "0a9Z"[word % 4];
    }
    letters[n] = '\0';
    return n;
}

static void append_word(char *text, size_t size, int word)
{
    char letters[LETTERS_MAX + 2];

    for (unsigned i = 0, n = letters_of(word, letters); i < n; i++) {
        append_text(text, size, letters[i] == 'Z' ? "\xc3\xa9" : "%c", letters[i]);
    }
}

static void change_key(unsigned key)
{
    struct document *d = &documents[key];
    const unsigned field = pick(FIELDS);
    char text[200] = "";

    if (d->exists && pick(3) == 0) {
        say(&probe, "DEL k%04u", key);
        *d = (struct document){0};
        return;
    }
    d->exists = true;
    d->n[field] = 1 + pick(WORDS_MAX);
    for (unsigned i = 0; i < d->n[field]; i++) {
        const unsigned other = pick(FIELDS), n = other == field ? i : d->n[other];
        d->words[field][i] = n > 0 && pick(6) == 0 ? d->words[other][pick(n)] : pick_word();
        append_word(text, sizeof text, d->words[field][i]);
        append_text(text, sizeof text, ",");
    }
    say(&probe, "HSET k%04u f%u %s", key, field, text);
}

/* --- The model ---------------------------------------------------------------------------------------------------- */

enum kind { EXACT, STEM, PREFIX, FUZZY };

struct term {
    enum kind kind;
    int word;
    unsigned fields, edits;
};

static unsigned distance(const char *a, const char *b)
{
    unsigned d[LETTERS_MAX + 2][LETTERS_MAX + 2] = {{0}};
    const unsigned n = (unsigned)strlen(a), m = (unsigned)strlen(b);

    for (unsigned i = 0; i <= n; i++) {
        for (unsigned j = 0; j <= m; j++) {
            d[i][j] = i == 0 || j == 0 ? i + j
                                       : (unsigned)fmin(d[i - 1][j - 1] + (a[i - 1] != b[j - 1]),
                                                        fmin(d[i - 1][j], d[i][j - 1]) + 1);
        }
    }
    return d[n][m];
}

static bool accepts(const struct term *t, int word)
{
    char a[LETTERS_MAX + 2], b[LETTERS_MAX + 2];

    if (word == STOP_WORD || t->kind == EXACT) {
        return word == t->word && word != STOP_WORD;
    }
    if (t->kind == STEM) {
        return word < ENGLISH && t->word < ENGLISH && stems[word] == stems[t->word] && stems[word] != word;
    }
    const unsigned n = letters_of(t->word, a);
    (void)letters_of(word, b);
    return t->kind == PREFIX ? strncmp(a, b, n) == 0 : distance(a, b) <= t->edits;
}

static double frequency(const struct document *d, const struct term *t, unsigned fields)
{
    double f = 0;

    for (unsigned field = 0; field < FIELDS; field++) {
        for (unsigned i = 0; (fields >> field & 1) != 0 && i < d->n[field]; i++) {
            f += t == NULL ? weights[field] * (d->words[field][i] != STOP_WORD)
                           : weights[field] * accepts(t, d->words[field][i]);
        }
    }
    return f;
}

static double top_frequency(const struct document *d)
{
    double top = 0;

    for (unsigned field = 0; field < FIELDS; field++) {
        for (unsigned i = 0; i < d->n[field]; i++) {
            top = fmax(top, frequency(d, &(struct term){.word = d->words[field][i]}, 3));
        }
    }
    return top;
}

/* By key. Below 0: no match. */
struct scores {
    double of[KEYS];
};

static void score_term(struct scores *s, const struct term *t, enum scorer scorer)
{
    double all = 0, n = 0, length = 0;

    for (const struct document *d = documents; d < documents + KEYS; d++) {
        all += d->exists;
        n += t->kind <= STEM && frequency(d, t, 3) > 0;
        length += frequency(d, NULL, 3);
    }
    const double idf = floor(log2(1 + (all + 1) / n));
    for (unsigned key = 0; key < KEYS; key++) {
        const struct document *d = &documents[key];
        const double f = frequency(d, t, t->fields);
        s->of[key] = f == 0              ? -1
                     : scorer == DISMAX  ? f
                     : scorer == TFIDF   ? idf * f / top_frequency(d)
                     : scorer == DOCNORM ? idf * f / frequency(d, NULL, 3)
                                         : log(1 + (all - n + 0.5) / (n + 0.5)) * 2.2 * f /
                                               (f + 0.3 + 0.9 * frequency(d, NULL, 3) * all / length);
    }
}

static void join(struct scores *to, const struct scores *other, bool is_and, double weight, enum scorer scorer)
{
    for (unsigned key = 0; key < KEYS; key++) {
        const double a = to->of[key], b = other->of[key] * weight;
        to->of[key] = is_and && (a < 0 || b < 0)                        ? -1
                      : a < 0 || b < 0 || (scorer == DISMAX && !is_and) ? fmax(a, b)
                                                                        : a + b;
    }
}

static bool has_phrase(const struct document *d, unsigned field, int first, int second)
{
    int previous = -1;

    for (unsigned i = 0; i < d->n[field]; i++) {
        if (previous == first && d->words[field][i] == second) {
            return true;
        }
        previous = d->words[field][i] != STOP_WORD ? d->words[field][i] : previous;
    }
    return false;
}

/* Mostly a word that a document has. `*next` is the one after it. */
static int find_word(int *next)
{
    for (;;) {
        const struct document *d = &documents[pick(KEYS)];
        const unsigned field = pick(FIELDS), i = pick(WORDS_MAX);
        const int word = pick(8) == 0 ? (int)pick(STOP_WORD) : d->words[field][i];
        *next = d->words[field][(i + 1) % WORDS_MAX];
        if (i < d->n[field] && word != STOP_WORD && *next != STOP_WORD) {
            return word;
        }
    }
}

/* Patterns are only scored by DISMAX, which needs no rarity. */
static void make_operand(struct scores *s, char *text, size_t size, enum scorer scorer)
{
    static const char *const fields[] = {"", "@f0:", "@f1:", ""};
    static struct scores forms, other;
    const unsigned what = pick(6);
    int next;
    struct term t = {.word = find_word(&next), .fields = what == 0 ? 1 + pick(2) : 1 + pick(3), .edits = 1 + pick(2)};

    t.kind = scorer != DISMAX || what < 1 || what > 3 ? EXACT : what == 1 ? PREFIX : FUZZY;
    append_text(text, size, "(%s%.*s", fields[t.fields], t.kind == FUZZY ? (int)t.edits : what == 0,
                what == 0 ? "\"" : "%%");
    append_word(text, size, t.word);
    score_term(s, &t, scorer);
    if (what == 0) {
        append_text(text, size, " ");
        append_word(text, size, next);
        score_term(&other, &(struct term){.word = next, .fields = t.fields}, scorer);
        join(s, &other, true, 1, scorer);
        for (unsigned key = 0; key < KEYS; key++) {
            s->of[key] = has_phrase(&documents[key], t.fields - 1, t.word, next) ? s->of[key] : -1;
        }
    } else if (t.kind == EXACT && t.word < ENGLISH) {
        score_term(&forms, &(struct term){STEM, t.word, t.fields, 0}, scorer);
        if (stems[t.word] != t.word) {
            score_term(&other, &(struct term){EXACT, stems[t.word], t.fields, 0}, scorer);
            join(&forms, &other, false, 1, scorer);
        }
        join(s, &forms, false, 0.5, scorer);
    }
    append_text(text, size, "%.*s)", t.kind == FUZZY ? (int)t.edits : what == 0 || t.kind == PREFIX,
                what == 0          ? "\""
                : t.kind == PREFIX ? "*"
                                   : "%%");
}

/* --- The comparison ----------------------------------------------------------------------------------------------- */

/* Each row must have its own score, and none that is left out a higher one. Returns the number of matches. */
static unsigned expect_rows(struct scores *s, const char *query, const char *reply)
{
    unsigned total = 0, n = 0, previous_key = 0;
    double previous = INFINITY;

    for (unsigned key = 0; key < KEYS; key++) {
        total += s->of[key] >= 0;
    }
    ck_assert_msg(reply[0] == '*' && strtoul(strchr(reply, ':') + 1, NULL, 10) == total, "%s: <%s>, want %u", query,
                  reply, total);
    for (const char *row = reply; (row = strstr(row, "$k")) != NULL; row++, n++) {
        const unsigned key = (unsigned)strtoul(row + 2, NULL, 10);
        const double score = strtod(strchr(row, ',') + 1, NULL);
        ck_assert_msg(fabs(score - s->of[key]) < 1e-9, "%s: <%s>, want %f for %u", query, reply, s->of[key], key);
        ck_assert(score < previous || (score == previous && key > previous_key));
        previous = score;
        previous_key = key;
        s->of[key] = -1;
    }
    ck_assert_uint_eq(n, total < ROWS ? total : ROWS);
    for (unsigned key = 0; key < KEYS; key++) {
        if (s->of[key] > previous + 1e-9) {
            ck_abort_msg("%s: <%s> lacks %u", query, reply, key);
        }
    }
    return total;
}

/* The scorers with a penalty for slop get one operand. */
static unsigned check_query(void)
{
    static struct scores scores, operand;
    const enum scorer scorer = pick(3) == 0 ? DISMAX : pick(2) == 0 ? BM25STD : (enum scorer)pick(SCORERS);
    const unsigned n = scorer == TFIDF || scorer == DOCNORM ? 0 : pick(4);
    char text[400] = "", limit[8] = "";

    append_text(text, sizeof text, "%.*s", (int)n, "(((");
    make_operand(&scores, text, sizeof text, scorer);
    for (unsigned i = 0; i < n; i++) {
        const bool is_and = pick(3) == 0;
        const unsigned weight = pick(3) == 0 ? 2 : 1;
        append_text(text, sizeof text, is_and ? " (" : "|(");
        make_operand(&operand, text, sizeof text, scorer);
        append_text(text, sizeof text, ")=>{$weight:%u})", weight);
        join(&scores, &operand, is_and, weight, scorer);
    }
    append_text(limit, sizeof limit, "%u", ROWS);
    const struct iovec argv[] = {arg_of("FT.SEARCH"), arg_of("i"),          arg_of(text),
                                 arg_of("NOCONTENT"), arg_of("WITHSCORES"), arg_of("DIALECT"),
                                 arg_of("2"),         arg_of("LIMIT"),      arg_of("0"),
                                 arg_of(limit),       arg_of("SCORER"),     arg_of(scorer_names[scorer])};
    probe_execute(&probe, argv, sizeof argv / sizeof *argv);
    return expect_rows(&scores, text, probe.text);
}

START_TEST(matches_and_scores_equal_a_scan)
{
    const unsigned n_keys = _i == 0 ? KEYS : 40; /* among few documents, most words are unique */
    const unsigned n_steps = _i == 0 ? 120 : 300;
    unsigned n_found = 0;

    random_state = (uint64_t)_i;
    memset(documents, 0, sizeof documents);
    probe_init(&probe);
    ck_assert_str_eq(say(&probe, "FT.CREATE i SCHEMA f0 TEXT WEIGHT 3 f1 TEXT"), "+OK");
    for (unsigned key = 0; key < 2 * n_keys; key++) {
        change_key(key / 2);
    }
    for (unsigned step = 0; step < n_steps; step++) {
        for (unsigned i = 0; i < 10; i++) {
            change_key(pick(n_keys));
        }
        if (pick(4) == 0) {
            store_search_verify(probe.store);
            ck_assert_pstr_eq(store_search_take_warning(probe.store), NULL);
        }
        n_found += check_query() > 0;
    }
    ck_assert_uint_gt(n_found, n_steps / 2);
    const uint64_t charged = store_charged_memory(probe.store) - store_memory(probe.store);
    reload(&probe);
    (void)check_query();
    ck_assert_uint_le(store_charged_memory(probe.store) - store_memory(probe.store), charged); /* so it fits again */
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("search_text");
    TCase *tcase = tcase_create("search_text");
    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, matches_and_scores_equal_a_scan, 0, 3);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
