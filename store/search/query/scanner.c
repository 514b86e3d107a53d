#include "store/search/query/scanner.h"

#include <assert.h>
#include <stdio.h>

#include "base/text.h"
#include "store/commands/number.h"

#define DIGITS "0123456789"
/* The characters that join words: the hyphen, and punctuation without a meaning in queries. A comma lists words instead
 * of joining them. */
#define JOINTS "-./+#&=!?^<>`"
/* An operand that is no plain word begins with one of these. */
#define OPERAND_MARKS "(\"'@$%"

static struct iovec rest_of(const struct scanner *s)
{
    return arg_span(s->at, (size_t)(s->end - s->at));
}

void scanner_fail(struct scanner *s, const char *reason)
{
    search_fail(&s->query->error, "Syntax error at offset %td: %s", s->at - s->begin, reason);
}

int scanner_peek(struct scanner *s)
{
    while (s->at < s->end && char_is_space(*s->at)) {
        s->at++;
    }
    return s->at < s->end && search_ok(&s->query->error) ? (uint8_t)*s->at : -1;
}

bool scanner_take(struct scanner *s, const char *text)
{
    const bool is_next = scanner_peek(s) == text[0] && arg_begins_with(rest_of(s), arg_of(text));
    s->at += is_next ? strlen(text) : 0;
    return is_next;
}

bool scanner_take_adjacent(struct scanner *s, char c)
{
    const bool is_next = s->at < s->end && *s->at == c;
    s->at += is_next;
    return is_next;
}

bool scanner_take_keyword(struct scanner *s, const char *keyword)
{
    const bool is_next = scanner_peek(s) >= 0 && arg_is(arg_span(s->at, analyzer_word_bytes(rest_of(s))), keyword);
    s->at += is_next ? strlen(keyword) : 0;
    return is_next;
}

void scanner_expect(struct scanner *s, const char *text)
{
    char reason[32];
    if (!scanner_take(s, text)) {
        (void)snprintf(reason, sizeof reason, "expected `%s`", text);
        scanner_fail(s, reason);
    }
}

struct iovec scanner_word(struct scanner *s)
{
    const struct iovec word = arg_span(s->at, analyzer_word_bytes(rest_of(s)));
    s->at += word.iov_len;
    return word;
}

static bool is_one_of(const struct scanner *s, const char *at, const char *set)
{
    return at < s->end && *at != '\0' && strchr(set, *at) != NULL;
}

static const char *skip_all(const struct scanner *s, const char *at, const char *set)
{
    while (is_one_of(s, at, set)) {
        at++;
    }
    return at;
}

static const char *skip_word(const struct scanner *s, const char *at)
{
    return at + analyzer_word_bytes(arg_span(at, (size_t)(s->end - at)));
}

struct iovec scanner_compound(struct scanner *s)
{
    const char *begin = s->at, *at = s->at, *end;
    bool is_compound = false;

    if (begin < s->plain_end) {
        return arg_span(begin, 0);
    }
    while ((end = skip_word(s, at)) > at) {
        for (at = end; is_one_of(s, at, JOINTS) && !(*at == '-' && is_one_of(s, at + 1, OPERAND_MARKS)) &&
                       !(*at == '=' && is_one_of(s, at + 1, ">"));
             at++) {
            is_compound = is_compound || *at == '-' ||
                          (*at == '.' && is_one_of(s, at - 1, DIGITS) && is_one_of(s, at + 1, DIGITS));
        }
    }
    s->plain_end = end;
    s->at = is_compound ? end : begin;
    return arg_span(begin, (size_t)(s->at - begin));
}

size_t scanner_negative_bytes(const struct scanner *s)
{
    if (!is_one_of(s, s->at, "-")) {
        return 0;
    }
    const char *digits = s->at + 1 + is_one_of(s, s->at + 1, "."), *at = skip_all(s, digits, DIGITS);
    if (at == digits) {
        return arg_is(arg_span(s->at, (size_t)(skip_word(s, at) - s->at)), "-inf") ? 4 : 0;
    }
    at = is_one_of(s, at, ".") ? skip_all(s, at + 1, DIGITS) : at;
    if (is_one_of(s, at, "eE")) {
        digits = at + 1 + is_one_of(s, at + 1, "+-");
        at = is_one_of(s, digits, DIGITS) ? skip_all(s, digits, DIGITS) : at;
    }
    return skip_word(s, at) == at ? (size_t)(at - s->at) : 0;
}

void scanner_refuse_dash(struct scanner *s, bool is_in_filter)
{
    assert(s->at > s->begin);
    if (!is_one_of(s, s->at, "-") || scanner_negative_bytes(s) > 0) {
        return;
    }
    const char *next = s->at + 1;
    while (next < s->end && char_is_space(*next)) {
        next++;
    }
    const bool is_apart = char_is_space(s->at[-1]) || is_one_of(s, s->at - 1, ",}]");
    const bool is_ambiguous =
        is_in_filter ? !is_apart || next > s->at + 1 : !is_apart && !is_one_of(s, s->at - 1, ")\"");
    if (skip_word(s, next) > next && is_ambiguous) {
        scanner_fail(s, "this `-` is ambiguous: write `a -b` to negate, or put the text in quotes");
    }
}

struct iovec scanner_parameter(struct scanner *s)
{
    struct query *q = s->query;
    const struct iovec name = scanner_word(s);
    for (const struct iovec *pair = q->parameters.at; pair != q->parameters.end && query_spend(q, 10); pair += 2) {
        if (arg_equal(pair[0], name) && query_spend(q, 4 * pair[1].iov_len)) {
            return pair[1];
        }
    }
    search_fail(&q->error, "No such parameter `%.*s`", SEARCH_QUOTED(name));
    return arg_of("");
}

/* Returns the closing quote of the string that begins here, or NULL if there is none. */
static const char *closing_quote(const struct scanner *s)
{
    for (const char *at = s->at + 1; at < s->end; at += *at == '\\' && at + 1 < s->end ? 2 : 1) {
        if (*at == *s->at) {
            return at;
        }
    }
    return NULL;
}

bool scanner_at_quote(struct scanner *s)
{
    const int c = scanner_peek(s);
    return c == '"' || (c == '\'' && s->query->dialect > 1 && closing_quote(s) != NULL);
}

struct iovec scanner_quoted(struct scanner *s)
{
    const char *begin = s->at + 1, *end = closing_quote(s);
    if (end == NULL) {
        scanner_fail(s, "the closing quote is missing");
        return arg_of("");
    }
    s->at = end + 1;
    return arg_span(begin, (size_t)(end - begin));
}

struct iovec scanner_value(struct scanner *s)
{
    if (scanner_take(s, "$")) {
        return scanner_parameter(s);
    }
    const char *begin = s->at;
    while (s->at < s->end && !char_is_space(*s->at) && strchr("()[]{}|;,=@", *s->at) == NULL) {
        s->at++;
    }
    if (s->at == begin) {
        scanner_fail(s, "expected a value");
    }
    return arg_span(begin, (size_t)(s->at - begin));
}

double scanner_number(struct scanner *s)
{
    const bool negates = scanner_take(s, "-$");
    double number;
    if (!number_parse_double(negates || scanner_take(s, "+$") ? scanner_parameter(s) : scanner_value(s), &number)) {
        scanner_fail(s, "expected a number");
        return 0;
    }
    return negates ? -number : number;
}

const struct search_field *scanner_field(struct scanner *s)
{
    struct query *q = s->query;
    const ptrdiff_t offset = s->at - s->begin - 1;
    const struct iovec name = analyzer_normalize(&q->word, scanner_word(s), ANALYZER_UNESCAPE);
    const struct search_field *field = search_definition_field(&q->index->definition, name);
    if (field == NULL) {
        search_fail(&q->error, "Unknown field at offset %td near %.*s", offset, SEARCH_QUOTED(name));
    }
    return field;
}
