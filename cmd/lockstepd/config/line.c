/* Reads and writes one line of a configuration file: `name value`.
 *
 * The format is Redis's: a name, white space, a value. A value may stand in double quotes, with the escapes \" \\ \n \t
 * and \xHH, or in single quotes. A # at the beginning of a word begins a comment. Names may be in any letter case,
 * lines may end as on any system, and a byte order mark is skipped. `name = value` is refused: Redis's format would
 * make the = a part of the value. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "base/text_list.h"
#include "cmd/common/spelling.h"
#include "cmd/files/saved_text.h"
#include "cmd/lockstepd/config/internal.h"

static bool is_blank(char c)
{
    return c == ' ' || c == '\t';
}

/* Reads the escape after a backslash, and moves `*at` past it. Returns the byte, or -1 if the escape is invalid. */
static int unescape(const char **at, const char *end)
{
    if (*at == end) {
        return -1;
    }
    char c = *(*at)++;
    if (c == 'x' && end - *at >= 2) {
        int high = hex_digit((*at)[0]);
        int low = hex_digit((*at)[1]);
        *at += 2;
        return high < 0 || low < 0 ? -1 : high * 16 + low;
    }
    switch (c) {
    case 'n':
        return '\n';
    case 't':
        return '\t';
    case '"':
    case '\\':
        return c;
    default:
        return -1;
    }
}

/* Reads a quoted text, beginning at its opening quote. Returns what is wrong, or NULL. */
static const char *read_quoted(const char **at, const char *end, char *value, size_t *len)
{
    char quote = *(*at)++;
    while (*at < end && **at != quote) {
        int c = (unsigned char)*(*at)++;
        if (c == '\\' && quote == '"') {
            c = unescape(at, end);
        }
        if (c <= 0) {
            return "bad character or escape in quotes: allowed are \\\" \\\\ \\n \\t \\xHH";
        }
        if (*len == CONFIG_VALUE_BYTES_MAX - 1) {
            return "value too long";
        }
        value[(*len)++] = (char)c;
    }
    if (*at == end) {
        return "quote is not closed";
    }
    (*at)++;
    return NULL;
}

static void skip_blanks(const char **at, const char *end)
{
    while (*at < end && is_blank(**at)) {
        (*at)++;
    }
}

/* Reads a word without quotes. Returns what is wrong, or NULL. */
static const char *read_plain(const char **at, const char *end, char *value, size_t *len)
{
    for (; *at < end && !is_blank(**at); (*at)++) {
        if (*len == CONFIG_VALUE_BYTES_MAX - 1) {
            return "value too long";
        }
        if (**at == '\0') {
            return "NUL byte in value";
        }
        value[(*len)++] = **at;
    }
    return NULL;
}

static const char *read_token(const char **at, const char *end, char *value, size_t *len)
{
    if (**at != '"' && **at != '\'') {
        return read_plain(at, end, value, len);
    }
    const char *wrong = read_quoted(at, end, value, len);
    if (wrong == NULL && *at < end && !is_blank(**at)) {
        return "a closing quote must be followed by a space or the end of the line";
    }
    return wrong;
}

/* Reads the value: the rest of the line up to a comment. One space is kept between words. Sets `*value_end` to the end
 * of the last word. Returns what is wrong, or NULL. */
static const char *read_value(const char *at, const char *end, char *value, const char **value_end)
{
    size_t len = 0;
    bool first = true;
    for (skip_blanks(&at, end); at < end && *at != '#'; skip_blanks(&at, end)) {
        if (!first && len < CONFIG_VALUE_BYTES_MAX - 1) {
            value[len++] = ' ';
        }
        first = false;
        const char *wrong = read_token(&at, end, value, &len);
        if (wrong != NULL) {
            return wrong;
        }
        *value_end = at;
    }
    value[len] = '\0';
    return first ? "value is missing" : NULL;
}

/* Returns the name of an option that is similar to `name`, or NULL if there is none. */
static const char *find_similar(const char *name)
{
    struct spelling spelling = spelling_of(name, strlen(name));
    const struct config_option *option;

    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        spelling_compare(&spelling, option->name);
    }
    return spelling.nearest;
}

const struct config_advice *config_advice_unless_mistyped(const char *name)
{
    return find_similar(name) == NULL ? config_advice_of_redis(name) : NULL;
}

/* Names a similar option, if there is one, or explains an option of Redis. */
static void unknown_option(const char *name, char *error)
{
    const char *similar = find_similar(name);
    const struct config_advice *advice = config_advice_unless_mistyped(name);

    if (advice != NULL) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "unknown option '%s', which is Redis's: %s. Remove the line%s%s", name,
                       advice->reason, advice->instead != NULL ? ", and " : "",
                       advice->instead != NULL ? advice->instead : "");
        return;
    }
    (void)snprintf(error, CONFIG_ERROR_MAX, "unknown option '%s'%s%s%s (lockstepd --help lists all)", name,
                   similar != NULL ? ", did you mean '" : "", similar != NULL ? similar : "",
                   similar != NULL ? "'?" : "");
}

/* Redis still takes the names from before 7.0, such as hash-max-ziplist-entries. */
static const struct config_option *find_by_old_name(const char *name)
{
    const char *old = strstr(name, "-ziplist-");
    char renamed[CONFIG_NAME_BYTES + 1];

    if (old == NULL) {
        return NULL;
    }
    (void)snprintf(renamed, sizeof renamed, "%.*s-listpack%s", (int)(old - name), name, strchr(old + 1, '-'));
    return config_option_find(renamed);
}

const struct config_option *config_read_name(const char *at, size_t len, char name[CONFIG_NAME_BYTES], char *error)
{
    const struct config_option *option = NULL;

    /* Longer names are cut: no option is that long. */
    (void)snprintf(name, CONFIG_NAME_BYTES, "%.*s", (int)(len < CONFIG_NAME_BYTES ? len : CONFIG_NAME_BYTES), at);
    for (char *c = name; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    if (strlen(name) == len && (option = config_option_find(name)) == NULL) {
        option = find_by_old_name(name);
    }
    if (option == NULL) {
        unknown_option(name, error);
    }
    return option;
}

const char *config_line_end(const char *at, const char *end, const char **next)
{
    while (at < end && *at != '\n' && *at != '\r') {
        at++;
    }
    *next = at == end ? end : at + (end - at >= 2 && at[0] == '\r' && at[1] == '\n' ? 2 : 1);
    return at;
}

bool config_read_line(const char *at, const char *end, struct config_line *line, char *error)
{
    error[0] = '\0';
    at += saved_text_mark_bytes(at, (size_t)(end - at)); /* skip a byte order mark; joined files have several */
    skip_blanks(&at, end);
    if (at == end || *at == '#') {
        return false;
    }
    const char *name = at;
    while (at < end && !is_blank(*at)) {
        at++;
    }
    const char *equals = memchr(name, '=', (size_t)(at - name)); /* what follows the = may be a password */
    line->option = config_read_name(name, (size_t)((equals != NULL ? equals : at) - name), line->name, error);
    if (line->option == NULL) {
        return false;
    }
    skip_blanks(&at, end);
    const char *wrong = equals != NULL || (at < end && *at == '=' && (at + 1 == end || is_blank(at[1])))
                            ? "write the name and the value without = between them. If the value really begins with "
                              "=, put it in quotes"
                            : read_value(at, end, line->value, &line->end);
    if (wrong != NULL) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s: %s", line->option->name, wrong);
    }
    return wrong == NULL;
}

/* Quotes the value if needed: without quotes, a # that begins a word starts a comment, and several spaces become
 * one. */
void config_write_value(FILE *out, const char *value)
{
    if (value[0] != '\0' && strcmp(value, "=") != 0 && strpbrk(value, " #\"'") == NULL) {
        (void)fputs(value, out);
        return;
    }
    (void)fputc('"', out);
    for (const char *at = value; *at != '\0'; at++) {
        if (*at == '"' || *at == '\\') {
            (void)fputc('\\', out);
        }
        (void)fputc(*at, out);
    }
    (void)fputc('"', out);
}

bool config_next_token(const char **text, char word[CONFIG_TOKEN_BYTES])
{
    const struct text_item item = text_list_first(*text);

    (void)snprintf(word, CONFIG_TOKEN_BYTES, "%.*s", (int)item.len, item.at);
    *text = item.at + item.len;
    return item.len > 0;
}
