/* Turns a document or a filter that is too large for one RESTORE into commands. */
#include <stdlib.h>

#include "store/arg.h"
#include "store/commands/number.h"
#include "store/rdb.h"
#include "store/value/json/text.h"

#define APPEND_ARGS 3u /* the number of arguments before the values */
#define APPEND_VALUES_MAX 4096u

static struct iovec number_of(char text[NUMBER_INTEGER_BYTES_MAX], uint64_t number)
{
    return (struct iovec){text, number_format_integer((int64_t)number, text)};
}

/* --- Filters ------------------------------------------------------------------------------------------------------ */

static bool load_chunk(const struct rdb_chunks *to, uint64_t iterator, struct iovec chunk)
{
    char text[NUMBER_INTEGER_BYTES_MAX];
    const struct iovec argv[] = {arg_of("BF.LOADCHUNK"), to->key, number_of(text, iterator), chunk};
    return to->each(to->ctx, argv, 4, iterator == 1);
}

static bool chunk_cb(void *ctx, uint64_t iterator, struct iovec chunk)
{
    const struct rdb_chunks *to = ctx;
    bool ok = true;
    if (iterator == 1) {
        return load_chunk(to, iterator, chunk);
    }
    for (size_t left = chunk.iov_len; ok && left > 0;) {
        const struct iovec piece = {(char *)chunk.iov_base + chunk.iov_len - left, left < to->bytes ? left : to->bytes};
        left -= piece.iov_len;
        ok = load_chunk(to, iterator - left, piece);
    }
    return ok;
}

/* --- Documents: a large container is created empty, and then filled ----------------------------------------------- */

struct container {
    const char *at, *end; /* its children that are left */
    size_t path_len;
    uint64_t n_items; /* items sent so far */
};

struct splitter {
    const struct rdb_chunks *to;
    struct json_buffer path;
    unsigned depth;
    struct container open[JSON_DEPTH_MAX];
    struct iovec argv[APPEND_ARGS + APPEND_VALUES_MAX];
};

/* Returns the container's next name or value without consuming it. */
static struct iovec peek(const struct container *c)
{
    return arg_span(c->at, (size_t)(json_skip(c->at, c->end) - c->at));
}

/* Consumes and returns the next name or value, and skips the separator after it. */
static struct iovec take(struct container *c)
{
    const struct iovec text = peek(c);
    c->at += text.iov_len + 1;
    return text;
}

static bool set(struct splitter *s, struct iovec value)
{
    const char *text = value.iov_base;
    if (value.iov_len > s->to->bytes && (text[0] == '[' || text[0] == '{')) {
        s->open[s->depth++] =
            (struct container){.at = text + 1, .end = text + value.iov_len - 1, .path_len = s->path.len};
        value = arg_of(text[0] == '[' ? "[]" : "{}");
    }
    const struct iovec argv[] = {arg_of("JSON.SET"), s->to->key, json_buffer_bytes(&s->path), value};
    return s->path.status == JSON_OK && s->to->each(s->to->ctx, argv, 4, false);
}

static bool set_child(struct splitter *s, struct iovec subscript, struct container *c)
{
    json_buffer_add_char(&s->path, '[');
    json_buffer_add(&s->path, subscript.iov_base, subscript.iov_len);
    json_buffer_add_char(&s->path, ']');
    return set(s, take(c));
}

/* Emits a JSON.ARRAPPEND. A JSON.ARRTRIM before it removes what an earlier attempt may have appended. */
static bool append(struct splitter *s, struct container *c, unsigned n)
{
    char last[NUMBER_INTEGER_BYTES_MAX];
    const struct iovec trim[] = {arg_of("JSON.ARRTRIM"), s->to->key, json_buffer_bytes(&s->path), arg_of("0"),
                                 number_of(last, c->n_items - 1)};
    const bool ok = c->n_items == 0 || s->to->each(s->to->ctx, trim, 5, false);
    memcpy(s->argv, trim, APPEND_ARGS * sizeof *trim);
    s->argv[0] = arg_of("JSON.ARRAPPEND");
    c->n_items += n;
    return ok && s->to->each(s->to->ctx, s->argv, APPEND_ARGS + n, true);
}

static bool send_items(struct splitter *s, struct container *c)
{
    const char *begin = c->at;
    char index[NUMBER_INTEGER_BYTES_MAX];
    unsigned n = 0;
    while (n < APPEND_VALUES_MAX && c->at < c->end && (size_t)(c->at - begin) + peek(c).iov_len <= s->to->bytes) {
        s->argv[APPEND_ARGS + n++] = take(c);
    }
    if (n > 0) {
        return append(s, c, n);
    }
    s->argv[APPEND_ARGS] = arg_of("null");
    return append(s, c, 1) && set_child(s, number_of(index, c->n_items - 1), c);
}

static bool split(struct iovec document, const struct rdb_chunks *to)
{
    struct splitter *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return false;
    }
    s->to = to;
    json_buffer_add_char(&s->path, '$');
    bool ok = set(s, document);
    while (ok && s->depth > 0) {
        struct container *c = &s->open[s->depth - 1];
        s->path.len = c->path_len;
        if (c->at >= c->end) {
            s->depth--;
        } else {
            ok = *c->end == ']' ? send_items(s, c) : set_child(s, take(c), c);
        }
    }
    json_buffer_fini(&s->path);
    free(s);
    return ok;
}

bool rdb_take_chunks(struct rdb_reader *reader, const struct rdb_type *type, const struct rdb_chunks *to)
{
    struct rdb_chunks copy = *to;
    struct rdb_text text = {0};
    if (rdb_type_kind(type) == RDB_BLOOM) {
        return rdb_take_bloom(reader, chunk_cb, &copy);
    }
    const bool ok = rdb_take_json(reader, &text) && split(text.bytes, to);
    rdb_text_free(&text);
    return ok;
}
