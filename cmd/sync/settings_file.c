#include "cmd/sync/settings_file.h"

#include <stdbool.h>
#include <string.h>

#include "base/text.h"

#define BOM "\xEF\xBB\xBF"
#define NO_BREAK_SPACE "\xC2\xA0"

/* Returns the length of the blank at `at`, or 0 if it is not one. Text from a web page may have no-break spaces. */
static size_t blank_len(const char *at)
{
    return *at == ' ' || *at == '\t' || *at == '\x1A' ? 1 : text_starts_with(at, NO_BREAK_SPACE) ? 2 : 0;
}

static char *skip_blanks(char *at)
{
    while (blank_len(at) > 0) {
        at += blank_len(at);
    }
    return at;
}

/* True if only blanks follow, and perhaps a comment. */
static bool is_end(char *at)
{
    const char *next = skip_blanks(at);
    return *next == '\0' || (*next == '#' && next != at);
}

void settings_file_init(struct settings_file *file, char *text, size_t len)
{
    *file = (struct settings_file){.rest = text};
    if (strlen(text) != len) {
        file->line = 1;
        file->error = "this is not UTF-8 text, but perhaps UTF-16; save the file as UTF-8";
    }
}

static char *line_next(struct settings_file *file)
{
    char *line = file->rest, *end = line + strcspn(line, "\r\n");

    file->rest = end + (text_starts_with(end, "\r\n") ? 2 : *end != '\0');
    file->line++;
    *end = '\0';
    return skip_blanks(text_starts_with(line, BOM) ? line + strlen(BOM) : line);
}

/* Quotes around the whole value are dropped. Others stay, as in `"Users"=u:{id}` and `password='a #b'`. */
static char *value_read(struct settings_file *file, char *value)
{
    if (text_starts_with(value, "\u201C") || text_starts_with(value, "\u2018") || text_starts_with(value, "\u201E")) {
        file->error = "the value begins with a typographic quote; write \" instead";
        return NULL;
    }
    char *at = value;
    for (; !is_end(at); at++) {
        if ((*at != '"' && *at != '\'') || (at != value && at[-1] != '=')) {
            continue;
        }
        char *close = strchr(at + 1, *at);
        if (at == value && close == NULL) {
            file->error = "the closing quote is missing";
            return NULL;
        }
        if (at == value && is_end(close + 1)) {
            *close = '\0';
            return value + 1;
        }
        at = close != NULL ? close : at;
    }
    *at = '\0';
    return value;
}

char *settings_file_next(struct settings_file *file, char **value)
{
    while (file->error == NULL && *file->rest != '\0') {
        char *name = line_next(file), *end = name;
        if (*name == '\0' || *name == '#') {
            continue;
        }
        while (*end != '\0' && *end != '=' && blank_len(end) == 0) {
            end++;
        }
        char *after = skip_blanks(end);
        after = *after == '=' && (after == end || blank_len(after + 1) > 0) ? after + 1 : end;
        *value = is_end(after) ? NULL : value_read(file, skip_blanks(after));
        *end = '\0';
        if (file->error == NULL) {
            return text_starts_with(name, "--") ? name + 2 : name;
        }
    }
    return NULL;
}
