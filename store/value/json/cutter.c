#include "store/value/json/cutter.h"

/* The position of the closing quote; at least `len` if there is none. */
static size_t string_end(const char *text, size_t at, size_t len)
{
    for (at++; at < len && text[at] != '"';) {
        at += text[at] == '\\' ? 2 : 1;
    }
    return at;
}

/* Lowers `end` to the cut, if there is one. Leaves syntax errors to the parser. False: the text is too deep. */
static bool find_cut(struct json_cutter *c)
{
    const char *text = c->text.iov_base;
    for (size_t at = c->begin; at < c->end; at++) {
        if (text[at] == '"') {
            at = string_end(text, at, c->end);
        } else if (text[at] == '[' || text[at] == '{') {
            if (c->depth == JSON_DEPTH_MAX) {
                return false;
            }
            c->is_object[c->depth++] = text[at] == '{';
        } else if (text[at] == ']' || text[at] == '}') {
            c->depth -= c->depth > 0;
        } else if (at - c->begin >= JSON_PIECE_BYTES && text[at] == ',' && c->depth > 0) {
            c->end = at;
        }
    }
    return true;
}

static void add_word(struct json_cutter *c, const char *word)
{
    json_buffer_add(&c->piece, word, strlen(word));
}

static void reopen_containers(struct json_cutter *c)
{
    for (unsigned i = 0; i < c->depth; i++) {
        add_word(c, c->is_object[i] ? "{\"\":" : "[");
    }
    add_word(c, "0");
}

static void close_containers(struct json_cutter *c)
{
    const bool has_name = c->is_object[c->depth - 1];
    c->placeholders = 1u + has_name;
    add_word(c, has_name ? ",\"\":0" : ",0");
    for (unsigned i = c->depth; i-- > 0;) {
        add_word(c, c->is_object[i] ? "}" : "]");
    }
}

enum json_status json_cutter_next(struct json_cutter *c)
{
    c->piece.len = 0;
    c->placeholders = 0;
    c->begin = c->end;
    c->end = c->text.iov_len;
    if (c->begin > 0) {
        reopen_containers(c);
    }
    c->reopening_len = c->piece.len;
    if (c->end - c->begin > JSON_PIECE_BYTES && !find_cut(c)) {
        return JSON_TOO_DEEP;
    }
    (void)json_buffer_room(&c->piece, c->end - c->begin + JSON_PIECE_PADDING);
    json_buffer_add(&c->piece, (const char *)c->text.iov_base + c->begin, c->end - c->begin);
    if (c->end < c->text.iov_len) {
        close_containers(c);
    }
    void *padding = json_buffer_room(&c->piece, JSON_PIECE_PADDING);
    if (padding != NULL) {
        memset(padding, 0, JSON_PIECE_PADDING);
    }
    return c->piece.status;
}

size_t json_cutter_offset(const struct json_cutter *c, size_t offset)
{
    offset = c->begin + (offset > c->reopening_len ? offset - c->reopening_len : 0);
    return offset < c->end ? offset : c->end;
}
