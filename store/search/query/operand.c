#include "store/search/query/operand.h"

#include <math.h>

#include "base/text.h"
#include "store/search/query/clause.h"

#define EDITS_MAX 3u

/* --- Words and tags ----------------------------------------------------------------------------------------------- */

static enum clause_kind affix_kind(bool has_star_before, bool has_star_after)
{
    if (has_star_before) {
        return has_star_after ? CLAUSE_INFIX : CLAUSE_SUFFIX;
    }
    return has_star_after ? CLAUSE_RANGE : CLAUSE_TERM;
}

/* Reads `w'pattern'` or `w'$parameter'`. Returns false if something else comes next. */
static bool take_wildcard(struct scanner *s, unsigned fold, struct clause_string *pattern)
{
    if (!scanner_take(s, "w'") && !scanner_take(s, "w\"")) {
        return false;
    }
    if (s->query->dialect == 1) {
        scanner_fail(s, "wildcard patterns need DIALECT 2");
    }
    const char quote[] = {s->at[-1], '\0'};
    struct iovec raw;
    if (scanner_take_adjacent(s, '$')) {
        raw = scanner_parameter(s);
        scanner_expect(s, quote);
    } else {
        s->at--;
        raw = scanner_quoted(s);
    }
    *pattern = (struct clause_string){.kind = CLAUSE_WILDCARD, .text = analyzer_normalize(&s->query->word, raw, fold)};
    return true;
}

static struct iovec take_word(struct scanner *s)
{
    const struct iovec number = arg_span(s->at, scanner_negative_bytes(s));
    if (number.iov_len > 0) {
        s->at += number.iov_len;
        return analyzer_normalize(&s->query->word, number, ANALYZER_FOLD);
    }
    const bool is_parameter = scanner_take_adjacent(s, '$');
    const struct iovec raw = is_parameter ? scanner_parameter(s) : scanner_word(s);
    return analyzer_normalize(&s->query->word, raw,
                              ANALYZER_FOLD | (is_parameter ? ANALYZER_UNESCAPE_MARKS : ANALYZER_UNESCAPE));
}

static struct clause *parse_fuzzy(struct scanner *s, uint64_t fields)
{
    struct clause_string word = {.kind = CLAUSE_FUZZY};
    while (word.edits < EDITS_MAX && scanner_take(s, "%")) {
        word.edits++;
    }
    word.text = take_word(s);
    if (word.text.iov_len == 0 || word.text.iov_len > ANALYZER_FUZZY_BYTES_MAX) {
        scanner_fail(s, "fuzzy matching takes one word of up to 128 bytes, in up to three pairs of `%`");
    }
    for (unsigned i = 0; i < word.edits; i++) {
        scanner_expect(s, "%");
    }
    return clause_word(s->query, fields, &word);
}

/* Parses a word or a compound, with its `*` wildcards. */
static struct clause *parse_words(struct scanner *s, uint64_t fields)
{
    struct query *q = s->query;
    struct clause_phrase compound = {.has_stop_words = true, .has_star_before = scanner_take(s, "*")};
    const char *begin = s->at;

    compound.text = scanner_compound(s);
    if (compound.text.iov_len > 0) {
        const bool ends_in_word = analyzer_word_bytes(arg_span(s->at - 1, 1)) > 0 || s->at[-2] == '\\';
        compound.has_star_after = scanner_take_adjacent(s, '*') && ends_in_word;
        return clause_phrase(q, fields, &compound);
    }
    struct clause_string word = {.text = take_word(s)};
    if (s->at == begin) {
        if (!compound.has_star_before || scanner_take_adjacent(s, '"')) {
            scanner_fail(s, "expected a word");
        }
        return clause_all(q);
    }
    word.kind = affix_kind(compound.has_star_before, scanner_take_adjacent(s, '*'));
    return clause_word(q, fields, &word);
}

struct clause *operand_text(struct scanner *s, uint64_t fields)
{
    struct query *q = s->query;
    struct clause_string pattern;

    if (take_wildcard(s, ANALYZER_FOLD, &pattern)) {
        return clause_word(q, fields, &pattern);
    }
    if (scanner_take(s, "ismissing(")) {
        scanner_expect(s, "@");
        const struct search_field *field = scanner_field(s);
        scanner_expect(s, ")");
        return field != NULL ? clause_missing(q, field) : NULL;
    }
    if (scanner_at_quote(s)) {
        const struct clause_string phrase = {.kind = CLAUSE_TERM, .text = scanner_quoted(s)};
        if (scanner_take_adjacent(s, '*')) {
            scanner_fail(s, "a phrase can't be a prefix");
        }
        return phrase.text.iov_len > 0 ? clause_phrase(q, fields, &(struct clause_phrase){.text = phrase.text})
                                       : clause_word(q, fields, &phrase);
    }
    if (scanner_peek(s) == '%') {
        return parse_fuzzy(s, fields);
    }
    struct clause *words = parse_words(s, fields);
    if (s->end - s->at > 1 && s->at[0] == '-' && s->at[1] != '@') {
        scanner_fail(s, "this `-` is ambiguous: put a space before it to negate, or put the text in quotes");
    }
    return words;
}

/* Reads an unquoted tag up to the next delimiter, without trailing unescaped whitespace. */
static struct iovec take_bare_tag(struct scanner *s)
{
    const char *begin = s->at, *end = s->at;
    while (s->at < s->end && memchr("|{}*", *s->at, 4) == NULL) {
        const bool is_space = char_is_space(*s->at);
        s->at += *s->at == '\\' && s->at + 1 < s->end ? 2 : 1;
        end = is_space ? end : s->at;
    }
    if (end == begin) {
        scanner_fail(s, "expected a tag");
    }
    return arg_span(begin, (size_t)(end - begin));
}

static struct clause_string take_tag(struct scanner *s, unsigned fold)
{
    struct clause_string tag = {0};

    if (!take_wildcard(s, fold, &tag)) {
        const bool has_star = scanner_take(s, "*"), is_parameter = scanner_take(s, "$");
        const struct iovec raw = is_parameter          ? scanner_parameter(s)
                                 : scanner_at_quote(s) ? scanner_quoted(s)
                                                       : take_bare_tag(s);
        tag.kind = affix_kind(has_star, scanner_take(s, "*"));
        tag.text = analyzer_normalize(&s->query->word, raw,
                                      fold | (is_parameter ? ANALYZER_UNESCAPE_MARKS : ANALYZER_UNESCAPE));
    }
    return tag;
}

static struct clause *parse_tags(struct scanner *s, const struct search_field *field)
{
    struct query *q = s->query;
    struct clause *any = NULL;

    do {
        const struct clause_string tag = take_tag(s, (field->flags & SEARCH_CASESENSITIVE) != 0 ? 0 : ANALYZER_FOLD);
        any = clause_join(q, CLAUSE_OR, any, clause_tag(q, field, &tag));
    } while (scanner_take(s, "|"));
    return any;
}

/* --- Numbers and points ------------------------------------------------------------------------------------------- */

static struct clause *parse_range(struct scanner *s, const struct search_field *field)
{
    const bool excludes_low = scanner_take(s, "(");
    const uint64_t low = term_rank(scanner_number(s));

    if (!excludes_low && scanner_peek(s) == ']') {
        return clause_numbers(s->query, field, low, low + 1);
    }
    (void)scanner_take(s, ",");
    const bool excludes_high = scanner_take(s, "(");
    return clause_numbers(s->query, field, low + excludes_low, term_rank(scanner_number(s)) + !excludes_high);
}

static struct clause *parse_comparison(struct scanner *s, const struct search_field *field)
{
    static const struct {
        const char *text;
        bool below, equal, above;
    } operators[] = {{"==", false, true, false}, {"!=", true, false, true}, {"<=", true, true, false},
                     {">=", false, true, true},  {"<", true, false, false}, {">", false, false, true}};

    for (size_t i = 0; i < sizeof operators / sizeof *operators; i++) {
        if (!scanner_take(s, operators[i].text)) {
            continue;
        }
        const uint64_t rank = term_rank(scanner_number(s));
        if (operators[i].below && operators[i].above) {
            return clause_not(s->query, clause_numbers(s->query, field, rank, rank + 1));
        }
        return clause_numbers(s->query, field, operators[i].below ? 0 : rank + !operators[i].equal,
                              operators[i].above ? UINT64_MAX : rank + operators[i].equal);
    }
    scanner_fail(s, "expected `:` or a comparison");
    return NULL;
}

static struct clause *parse_circle(struct scanner *s, const struct search_field *field)
{
    const double longitude = scanner_number(s), latitude = scanner_number(s), radius = scanner_number(s);
    const struct iovec unit = scanner_value(s);
    const double metres = arg_is(unit, "m")    ? 1
                          : arg_is(unit, "km") ? 1000
                          : arg_is(unit, "mi") ? 1609.34
                          : arg_is(unit, "ft") ? 0.3048
                                               : 0;

    if (fabs(longitude) > 180 || fabs(latitude) > 90 || radius < 0 || metres == 0) {
        scanner_fail(s, "expected a longitude, a latitude, a radius, and m, km, mi or ft");
        return NULL;
    }
    return clause_circle(s->query, field, (struct geo_point){longitude, latitude}, radius * metres);
}

struct clause *operand_filter(struct query *q, struct search_options *o, enum search_type type)
{
    const struct iovec name = search_option_arg(o);
    const struct search_field *field = search_definition_field(&q->index->definition, name);

    if (field == NULL || field->type != type) {
        search_fail(&q->error, "Unknown field `%.*s`: this filter takes a %s field", SEARCH_QUOTED(name),
                    search_type_names[type]);
        return NULL;
    }
    q->text.len = 0;
    for (unsigned i = 0; i < (type == SEARCH_GEO ? 4u : 2u); i++) {
        const struct iovec word = search_option_arg(o);
        buffer_add(&q->text, query_spend(q, 20 * word.iov_len) ? word : arg_of(""));
        buffer_add(&q->text, arg_of(" "));
    }
    const char *text = (const char *)q->text.data;
    struct scanner s = {q, text, text, text + q->text.len, text};
    struct clause *clause = type == SEARCH_GEO ? parse_circle(&s, field) : parse_range(&s, field);
    if (scanner_peek(&s) >= 0) {
        scanner_fail(&s, "expected the end of the filter");
    }
    return clause;
}

/* --- Vectors ------------------------------------------------------------------------------------------------------ */

static struct clause *parse_vector_range(struct scanner *s, const struct search_field *field)
{
    if (!scanner_take_keyword(s, "VECTOR_RANGE")) {
        scanner_fail(s, "expected VECTOR_RANGE");
    }
    const double radius = scanner_number(s);
    scanner_expect(s, "$");
    return clause_vector(s->query, field, scanner_parameter(s), radius);
}

static void name_distance(struct scanner *s, const struct clause *clause, struct iovec name)
{
    struct query *q = s->query;
    unsigned i = 0;

    while (i < q->n_yields && q->yields[i].distance != clause) {
        i++;
    }
    if (i == QUERY_YIELDS_MAX) {
        scanner_fail(s, "too many distances have names");
        return;
    }
    q->yields[i] = (struct query_column){.name = name, .distance = clause};
    q->n_yields += i == q->n_yields;
}

static bool is_tuning(struct iovec name)
{
    static const char *const names[] = {"EF_RUNTIME", "EPSILON", "HYBRID_POLICY", "BATCH_SIZE"};
    return arg_is_one_of(name, names, sizeof names / sizeof *names);
}

/* Reads the value of a tuning option of KNN. These options are only hints, so any value is accepted. */
static void tune(struct scanner *s, struct iovec name)
{
    const struct iovec value = scanner_value(s);
    uint64_t ef;

    if (arg_is(name, "EF_RUNTIME") && arg_digits(value, &ef)) {
        s->query->ef_runtime = (unsigned)(ef < INT32_MAX ? ef : INT32_MAX);
    } else if (arg_is(name, "HYBRID_POLICY")) {
        s->query->is_exact = arg_is(value, "ADHOC_BF");
    }
}

void operand_knn(struct scanner *s)
{
    struct query *q = s->query;
    uint64_t k = 0;

    if (!scanner_take_keyword(s, "KNN") || !arg_digits(scanner_value(s), &k) || k > QUERY_ROWS_MAX) {
        scanner_fail(s, "expected KNN and a count of up to 100000");
    }
    scanner_expect(s, "@");
    const struct search_field *field = scanner_field(s);
    if (field == NULL || field->type != SEARCH_VECTOR) {
        scanner_fail(s, "expected a VECTOR field");
        return;
    }
    scanner_expect(s, "$");
    q->k = (unsigned)k;
    q->knn = clause_vector(q, field, scanner_parameter(s), (double)INFINITY);
    q->text.len = 0;
    buffer_add(&q->text, arg_of("__"));
    buffer_add(&q->text, field->name);
    buffer_add(&q->text, arg_of("_score"));
    name_distance(s, q->knn, arena_copy(&q->arena, buffer_bytes(&q->text)));
    while (search_ok(&q->error) && !scanner_take(s, "]")) {
        const struct iovec name = scanner_word(s);
        if (arg_is(name, "AS")) {
            name_distance(s, q->knn, scanner_value(s));
        } else if (is_tuning(name)) {
            tune(s, name);
        } else {
            scanner_fail(s, "expected AS or `]`");
        }
    }
}

void operand_attributes(struct scanner *s, struct clause *clause)
{
    const bool is_vector = clause != NULL && clause->kind == CLAUSE_VECTOR;

    while (scanner_take(s, "$")) {
        const struct iovec name = scanner_word(s);
        scanner_expect(s, ":");
        if (arg_is(name, "weight")) {
            const double weight = scanner_number(s);
            if (weight < 0 || weight > SEARCH_WEIGHT_MAX) {
                scanner_fail(s, "expected a weight from 0 to 1000000");
            } else if (clause != NULL) {
                clause->weight = weight;
            }
        } else if (is_vector && arg_is(name, "yield_distance_as")) {
            name_distance(s, clause, scanner_value(s));
        } else if (is_vector && is_tuning(name)) {
            tune(s, name);
        } else {
            scanner_fail(s, "this attribute is not supported here");
        }
        (void)scanner_take(s, ";");
    }
    scanner_expect(s, "}");
}

struct clause *operand_field(struct scanner *s, const struct search_field *field)
{
    static const struct {
        const char *open, *close, *usage;
        struct clause *(*parse)(struct scanner *, const struct search_field *);
    } forms[] = {
        [SEARCH_TAG] = {"{", "}", "a TAG field takes {tag | ...}", parse_tags},
        [SEARCH_NUMERIC] = {"[", "]", "a NUMERIC field takes [min max]", parse_range},
        [SEARCH_GEO] = {"[", "]", "a GEO field takes [longitude latitude radius unit]", parse_circle},
        [SEARCH_VECTOR] = {"[", "]", "a VECTOR field takes [VECTOR_RANGE radius $vector]", parse_vector_range},
    };

    if (field->type == SEARCH_NUMERIC && scanner_peek(s) != ':') {
        return parse_comparison(s, field);
    }
    scanner_expect(s, ":");
    if (!scanner_take(s, forms[field->type].open)) {
        scanner_fail(s, forms[field->type].usage);
        return NULL;
    }
    struct clause *clause = forms[field->type].parse(s, field);
    scanner_expect(s, forms[field->type].close);
    return clause;
}
