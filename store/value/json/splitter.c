#include "store/value/json/splitter.h"

/* The size limit of a name, a number or a run of whitespace, which can't be cut between chunks. */
#define TOKEN_BYTES_MAX ((size_t)1024 * 1024)

/* True for a later byte of a UTF-8 sequence, and for the escape of a low surrogate. */
static bool continues_character(const char *at, size_t left)
{
    return (*at & 0xc0) == 0x80 ||
           (left > 3 && at[0] == '\\' && at[1] == 'u' && (at[2] | 32) == 'd' && (at[3] | 32) >= 'c');
}

/* Scans a string value from the character at `at`. Returns the position of the closing quote, or cuts the string. */
static size_t pass_string(struct json_splitter *c, size_t at)
{
    const char *text = c->text.iov_base;
    const size_t stop = c->end - at > c->chunk_bytes ? at + c->chunk_bytes : c->end;
    const char *quote = memchr(text + at, '"', stop - at);
    if (quote != NULL && quote[-1] != '\\') {
        return (size_t)(quote - text);
    }
    at = memchr(text + at, '\\', stop - at) == NULL ? stop : at;
    while (at < c->end && text[at] != '"') {
        if (at >= stop && !continues_character(text + at, c->end - at)) {
            c->end = at;
            c->ends_in_string = true;
        }
        at += text[at] != '\\' ? 1 : at + 1 < c->end && text[at + 1] == 'u' ? 6 : 2;
    }
    return at;
}

/* Lowers `end` to the cut, if there is one. Leaves syntax errors to the parser. */
static enum json_status find_split(struct json_splitter *c, bool begins_in_string)
{
    const char *text = c->text.iov_base;
    size_t token = begins_in_string ? pass_string(c, c->begin) + 1 : c->begin;
    bool expects_name = false;
    for (size_t at = token; at < c->end; at++) {
        if (text[at] == '"' && !expects_name) {
            token = at = pass_string(c, at + 1);
        } else if (text[at] == '"') {
            at = (size_t)(json_skip(text + at, text + c->end) - text) - 1;
        } else if (text[at] == ':' && expects_name) {
            expects_name = false;
            token = at;
        } else if (text[at] == '[' || text[at] == '{') {
            if (c->depth == JSON_DEPTH_MAX) {
                return JSON_TOO_DEEP;
            }
            c->is_object[c->depth++] = expects_name = text[at] == '{';
            token = at;
        } else if (text[at] == ']' || text[at] == '}') {
            c->depth -= c->depth > 0;
        } else if (text[at] == ',' && c->depth > 0) {
            expects_name = c->is_object[c->depth - 1];
            c->end = at - c->begin >= c->chunk_bytes ? at : c->end;
            token = at;
        }
        if (at - token > TOKEN_BYTES_MAX) {
            return JSON_LONG_TOKEN;
        }
    }
    return JSON_OK;
}

static void add_literal(struct json_splitter *c, const char *word)
{
    json_buffer_add(&c->chunk, word, strlen(word));
}

static void reopen_containers(struct json_splitter *c)
{
    for (unsigned i = 0; i < c->depth; i++) {
        add_literal(c, c->is_object[i] ? "{\"\":" : "[");
    }
    add_literal(c, c->ends_in_string ? "\"" : "0");
}

static void close_containers(struct json_splitter *c)
{
    const bool has_name = c->is_object[c->depth - 1];
    c->placeholders = 1u + has_name;
    add_literal(c, has_name ? ",\"\":0" : ",0");
    for (unsigned i = c->depth; i-- > 0;) {
        add_literal(c, c->is_object[i] ? "}" : "]");
    }
}

enum json_status json_splitter_next(struct json_splitter *c)
{
    c->chunk.len = 0;
    c->placeholders = 0;
    c->begin = c->end;
    c->end = c->text.iov_len;
    if (c->begin > 0) {
        reopen_containers(c);
    }
    c->reopening_len = c->chunk.len;
    const bool begins_in_string = c->ends_in_string;
    c->ends_in_string = false;
    const enum json_status status = c->end - c->begin > c->chunk_bytes ? find_split(c, begins_in_string) : JSON_OK;
    if (status != JSON_OK) {
        return status;
    }
    (void)json_buffer_reserve(&c->chunk, c->end - c->begin + JSON_CHUNK_PADDING);
    json_buffer_add(&c->chunk, (const char *)c->text.iov_base + c->begin, c->end - c->begin);
    json_buffer_add(&c->chunk, "\"", c->ends_in_string);
    if (c->end < c->text.iov_len && c->depth > 0) {
        close_containers(c);
    }
    void *padding = json_buffer_reserve(&c->chunk, JSON_CHUNK_PADDING);
    if (padding != NULL) {
        memset(padding, 0, JSON_CHUNK_PADDING);
    }
    return c->chunk.status;
}

size_t json_splitter_offset(const struct json_splitter *c, size_t offset)
{
    offset = c->begin + (offset > c->reopening_len ? offset - c->reopening_len : 0);
    return offset < c->end ? offset : c->end;
}
