#include "cmd/lockstep/client/split_args.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

/* Consumes the escape sequence after a backslash, and returns its byte. */
static char escape_take(const char **at)
{
    static const char letters[] = "nrtab";
    static const char bytes[] = "\n\r\t\a\b";
    const char *p = *at;
    if (p[0] == 'x' && hex_digit(p[1]) >= 0 && hex_digit(p[2]) >= 0) {
        *at += 3;
        return (char)(hex_digit(p[1]) * 16 + hex_digit(p[2]));
    }
    const char *letter = strchr(letters, p[0]);
    *at += 1;
    return letter != NULL ? bytes[letter - letters] : p[0];
}

/* Copies a quoted text from after its opening quote, and consumes the closing one. Returns false if that is missing. */
static bool quoted_take(const char **at, char quote, char *out, size_t *len)
{
    while (**at != '\0') {
        char c = *(*at)++;
        if (c == quote) {
            return **at == '\0' || isspace((unsigned char)**at);
        }
        if (c == '\\' && quote == '"' && **at != '\0') {
            c = escape_take(at);
        } else if (c == '\\' && quote == '\'' && **at == '\'') {
            c = *(*at)++;
        }
        out[(*len)++] = c;
    }
    return false;
}

/* Copies one argument to `out`, which can hold the rest of the line. Returns false for unbalanced quotes. */
static bool arg_take(const char **at, char *out, size_t *len)
{
    *len = 0;
    while (**at != '\0' && !isspace((unsigned char)**at)) {
        char c = *(*at)++;
        if (c == '"' || c == '\'') {
            return quoted_take(at, c, out, len);
        }
        out[(*len)++] = c;
    }
    return true;
}

static bool args_append(struct split_args *words, const char *text, size_t len)
{
    if (words->n % 16 == 0) {
        size_t capacity = words->n + 16;
        char **grown = realloc(words->text, capacity * sizeof(*grown));
        words->text = grown != NULL ? grown : words->text;
        size_t *lens = realloc(words->lens, capacity * sizeof(*lens));
        words->lens = lens != NULL ? lens : words->lens;
        if (grown == NULL || lens == NULL) {
            return false;
        }
    }
    char *copy = words->n == SPLIT_ARGS_MAX ? NULL : malloc(len + 1);
    if (copy == NULL) {
        return false;
    }
    memcpy(copy, text, len);
    copy[len] = '\0';
    words->text[words->n] = copy;
    words->lens[words->n] = len;
    words->n++;
    return true;
}

enum split_args_status split_args_parse(const char *line, struct split_args *words)
{
    *words = (struct split_args){0};
    enum split_args_status status = SPLIT_ARGS_OK;
    char *word = malloc(strlen(line) + 1);
    if (word == NULL) {
        return SPLIT_ARGS_TOO_MANY;
    }
    const char *at = line;
    for (;;) {
        while (isspace((unsigned char)*at)) {
            at++;
        }
        if (*at == '\0') {
            break;
        }
        size_t len = 0;
        if (!arg_take(&at, word, &len)) {
            status = SPLIT_ARGS_UNBALANCED;
            break;
        }
        if (!args_append(words, word, len)) {
            status = SPLIT_ARGS_TOO_MANY;
            break;
        }
    }
    free(word);
    if (status != SPLIT_ARGS_OK) {
        split_args_free(words);
    }
    return status;
}

void split_args_free(struct split_args *words)
{
    for (size_t i = 0; i < words->n; i++) {
        free(words->text[i]);
    }
    free(words->text);
    free(words->lens);
    *words = (struct split_args){0};
}
