/* The first line of a script may be "#!lua flags=no-writes,allow-oom". */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "store/script/engine.h"

struct token {
    const char *text;
    size_t len;
};

static bool token_is(struct token word, const char *text)
{
    return strlen(text) == word.len && memcmp(text, word.text, word.len) == 0;
}

const char *const shebang_flag_names[SCRIPT_FLAGS] = {"no-writes", "allow-oom", "allow-stale", "no-cluster",
                                                      "allow-cross-slot-keys"};

static unsigned find_flag(struct token name)
{
    for (unsigned i = 0; i < SCRIPT_FLAGS; i++) {
        if (token_is(name, shebang_flag_names[i])) {
            return 1u << i;
        }
    }
    return 0;
}

unsigned shebang_flag(const char *name)
{
    return find_flag((struct token){.text = name, .len = strlen(name)});
}

static void refuse(struct store_reply *reply, const char *what, struct token word)
{
    char text[256];
    const int shown = word.len < 128 ? (int)word.len : 128;
    const int len = snprintf(text, sizeof text, "%s%.*s", what, shown, word.text);
    reply->ops->error(reply, text, (size_t)len);
}

static struct token without_quotes(struct token word)
{
    const bool quoted =
        word.len >= 2 && (word.text[0] == '"' || word.text[0] == '\'') && word.text[word.len - 1] == word.text[0];
    return quoted ? (struct token){.text = word.text + 1, .len = word.len - 2} : word;
}

/* Returns the next token of the line. Blanks in quotes are part of the token. */
static struct token next_token(const char **at, const char *end)
{
    char quote = '\0';
    while (*at < end && isspace((unsigned char)**at)) {
        ++*at;
    }
    struct token word = {.text = *at};
    for (; *at < end && (quote != '\0' || !isspace((unsigned char)**at)); ++*at) {
        if (quote == '\0' && (**at == '"' || **at == '\'')) {
            quote = **at;
        } else if (**at == quote) {
            quote = '\0';
        }
    }
    word.len = (size_t)(*at - word.text);
    return without_quotes(word);
}

static bool read_flags(struct token list, struct script_header *header, struct store_reply *reply)
{
    const char *end = list.text + list.len;
    for (const char *at = list.text; list.len > 0 && at <= end;) {
        const char *comma = memchr(at, ',', (size_t)(end - at));
        const struct token flag = {.text = at, .len = (size_t)((comma != NULL ? comma : end) - at)};
        const unsigned bit = find_flag(flag);
        if (bit == 0) {
            refuse(reply, "ERR Unexpected flag in script shebang: ", flag);
            return false;
        }
        header->flags |= bit;
        at = flag.text + flag.len + 1;
    }
    return true;
}

bool shebang_read_library(struct iovec text, struct iovec *name, struct store_reply *reply)
{
    const char *at = text.iov_base;
    const char *end = text.iov_len > 1 && at[0] == '#' && at[1] == '!' ? memchr(at, '\n', text.iov_len) : NULL;
    *name = (struct iovec){0};
    if (end == NULL) {
        refuse(reply,
               text.iov_len > 1 && at[0] == '#' ? "ERR Invalid library metadata" : "ERR Missing library metadata",
               (struct token){.text = ""});
        return false;
    }
    at += 2;
    const struct token engine =
        at < end && isspace((unsigned char)*at) ? (struct token){.text = at} : next_token(&at, end);
    for (struct token word = next_token(&at, end); word.len > 0; word = next_token(&at, end)) {
        if (word.len < 5 || memcmp(word.text, "name=", 5) != 0) {
            refuse(reply, "ERR Invalid metadata value given: ", word);
            return false;
        }
        if (name->iov_base != NULL) {
            refuse(reply, "ERR Invalid metadata value, name argument was given multiple times",
                   (struct token){.text = ""});
            return false;
        }
        word = without_quotes((struct token){.text = word.text + 5, .len = word.len - 5});
        *name = (struct iovec){.iov_base = (void *)(uintptr_t)word.text, .iov_len = word.len};
    }
    if (name->iov_base == NULL) {
        refuse(reply, "ERR Library name was not given", (struct token){.text = ""});
        return false;
    }
    if (engine.len != 3 || strncasecmp(engine.text, "lua", 3) != 0) {
        char error[160];
        const int len = snprintf(error, sizeof error, "ERR Engine '%.*s' not found",
                                 engine.len < 100 ? (int)engine.len : 100, engine.text);
        reply->ops->error(reply, error, (size_t)len);
        return false;
    }
    return true;
}

bool shebang_read(struct iovec text, struct script_header *header, struct store_reply *reply)
{
    const char *at = text.iov_base;
    *header = (struct script_header){.body = text, .flags = SCRIPT_NO_HEADER};
    if (text.iov_len < 2 || at[0] != '#' || at[1] != '!') {
        return true;
    }
    const char *end = memchr(at, '\n', text.iov_len);
    if (end == NULL) {
        refuse(reply, "ERR Invalid script shebang", (struct token){.text = ""});
        return false;
    }
    *header = (struct script_header){
        .body = {.iov_base = (void *)(uintptr_t)end, .iov_len = text.iov_len - (size_t)(end - at)}};
    const struct token engine = next_token(&at, end);
    if (!token_is(engine, "#!lua")) {
        refuse(reply, "ERR Unexpected engine in script shebang: ", engine);
        return false;
    }
    for (struct token word = next_token(&at, end); word.len > 0; word = next_token(&at, end)) {
        if (word.len < 6 || memcmp(word.text, "flags=", 6) != 0) {
            refuse(reply, "ERR Unknown lua shebang option: ", word);
            return false;
        }
        if (!read_flags(without_quotes((struct token){.text = word.text + 6, .len = word.len - 6}), header, reply)) {
            return false;
        }
    }
    return true;
}
