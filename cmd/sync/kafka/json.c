#include "cmd/sync/kafka/json.h"

#include <jansson.h>
#include <string.h>

#include "cmd/sync/text.h"

#define DEPTH_MAX 256u

struct scanner {
    char *at, *end;
};

/* Skips white space, and returns the next byte, or 0 at the end. */
static char peek(struct scanner *s)
{
    while (s->at < s->end && (*s->at == ' ' || *s->at == '\n' || *s->at == '\r' || *s->at == '\t')) {
        s->at++;
    }
    return s->at < s->end ? *s->at : '\0';
}

static bool take(struct scanner *s, const char *word)
{
    const size_t len = strlen(word);
    const bool is_there = (size_t)(s->end - s->at) >= len && memcmp(s->at, word, len) == 0;

    s->at += is_there ? len : 0;
    return is_there;
}

static bool take_sign(struct scanner *s, char sign)
{
    const bool is_there = peek(s) == sign;

    s->at += is_there;
    return is_there;
}

static bool take_digits(struct scanner *s)
{
    const char *first = s->at;

    while (s->at < s->end && *s->at >= '0' && *s->at <= '9') {
        s->at++;
    }
    return s->at > first;
}

static bool take_number(struct scanner *s)
{
    (void)take(s, "-");
    if ((!take(s, "0") && !take_digits(s)) || (take(s, ".") && !take_digits(s))) {
        return false;
    }
    if (take(s, "e") || take(s, "E")) {
        (void)(take(s, "+") || take(s, "-"));
        return take_digits(s);
    }
    return true;
}

/* Parses a string into `decoded`, or only validates it if `decoded` is NULL. */
static bool take_string(struct scanner *s, struct iovec *decoded)
{
    bool is_plain = true;

    if (!take_sign(s, '"')) {
        return false;
    }
    char *first = s->at;
    while (s->at < s->end && *s->at != '"') {
        const unsigned char byte = (unsigned char)*s->at;
        is_plain = is_plain && byte >= ' ' && byte < 0x80 && byte != '\\';
        s->at += byte == '\\' && s->end - s->at > 1 ? 2 : 1;
    }
    size_t len = (size_t)(s->at - first);
    if (!take(s, "\"")) {
        return false;
    }
    if (!is_plain) {
        json_t *string = json_loadb(first - 1, len + 2, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
        if (string == NULL) {
            return false;
        }
        len = json_string_length(string); /* decoding never makes a string longer */
        if (decoded != NULL) {
            memcpy(first, json_string_value(string), len);
        }
        json_decref(string);
    }
    if (decoded != NULL) {
        *decoded = (struct iovec){first, len};
    }
    return true;
}

static bool take_scalar(struct scanner *s)
{
    return peek(s) == '"' ? take_string(s, NULL)
                          : take(s, "true") || take(s, "false") || take(s, "null") || take_number(s);
}

static bool take_value(struct scanner *s)
{
    char closers[DEPTH_MAX];
    unsigned depth = 0;

    for (;;) {
        if (depth > 0 && closers[depth - 1] == '}' && !(take_string(s, NULL) && take_sign(s, ':'))) {
            return false;
        }
        const char first = peek(s);
        if ((first == '{' || first == '[') && depth < DEPTH_MAX) {
            s->at++;
            closers[depth++] = first == '{' ? '}' : ']';
            if (peek(s) != closers[depth - 1]) {
                continue;
            }
        } else if (!take_scalar(s)) {
            return false;
        }
        while (depth > 0 && take_sign(s, closers[depth - 1])) {
            depth--;
        }
        if (depth == 0 || !take_sign(s, ',')) {
            return depth == 0;
        }
    }
}

static bool take_column(struct scanner *s, struct column *column)
{
    const char first = peek(s);
    char *begin = s->at;

    if (first == '"') {
        column->type = COLUMN_TEXT;
        return take_string(s, &column->value);
    }
    const bool ok = take_value(s);
    column->type = first == 'n' ? COLUMN_NULL : COLUMN_JSON;
    column->value = first == 'n' ? (struct iovec){0} : (struct iovec){begin, (size_t)(s->at - begin)};
    return ok;
}

static bool is_at_end(struct scanner *s)
{
    (void)peek(s);
    return s->at == s->end;
}

bool column_from_json(struct column *column, struct iovec text)
{
    struct scanner s = {text.iov_base, (char *)text.iov_base + text.iov_len};

    return take_column(&s, column) && is_at_end(&s);
}

bool members_from_json(struct members *members, struct iovec text)
{
    struct scanner s = {text.iov_base, (char *)text.iov_base + text.iov_len};

    members->n = 0;
    if (!take_sign(&s, '{')) {
        return false;
    }
    for (bool has_more = peek(&s) != '}'; has_more; has_more = take_sign(&s, ',')) {
        struct column *column = &members->columns[members->n];
        if (members->n == MEMBERS_MAX || !take_string(&s, &column->name) || !take_sign(&s, ':') ||
            !take_column(&s, column)) {
            return false;
        }
        members->n++;
    }
    return take_sign(&s, '}') && is_at_end(&s);
}

const struct column *members_find(const struct members *members, const char *name)
{
    for (const struct column *column = members->columns; column < members->columns + members->n; column++) {
        if (text_is(column->name, name)) {
            return column;
        }
    }
    return NULL;
}
