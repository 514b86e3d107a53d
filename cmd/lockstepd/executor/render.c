#include "cmd/lockstepd/executor/render.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/arg.h"

/* A string of at least this size counts as long: copying it costs more than a system call. */
#define LONG_STRING_BYTES ((size_t)32 * 1024)

static struct render *render_of(struct store_reply *r)
{
    return (struct render *)r;
}

static void render_status(struct store_reply *r, const char *text)
{
    resp_write_status(render_of(r)->out, text);
}

static void render_error(struct store_reply *r, const char *text, size_t len)
{
    struct render *render = render_of(r);
    r->has_error = true;
    if (render->errors != NULL) {
        error_counts_add(render->errors, text, len);
    }
    resp_write_error(render->out, text, len);
}

static void render_integer(struct store_reply *r, int64_t value)
{
    resp_write_integer(render_of(r)->out, value);
}

static void render_boolean(struct store_reply *r, bool value)
{
    resp_write_bool(render_of(r)->out, render_of(r)->proto, value);
}

__attribute__((noinline)) static void note_long_string(struct render *render, const void *data, size_t len)
{
    *render->long_string = (struct iovec){(void *)(uintptr_t)data, len};
    render->moved += len + (size_t)snprintf(NULL, 0, "$%zu\r\n\r\n", len);
}

static void render_bulk(struct store_reply *r, const void *data, size_t len)
{
    struct render *render = render_of(r);
    if (len >= LONG_STRING_BYTES && render->long_string != NULL) {
        note_long_string(render, data, len);
        return;
    }
    resp_write_bulk(render->out, data, len);
}

static void render_null(struct store_reply *r)
{
    resp_write_null(render_of(r)->out, render_of(r)->proto);
}

static void render_null_array(struct store_reply *r)
{
    resp_write_null_array(render_of(r)->out, render_of(r)->proto);
}

static void render_aggregate(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    struct render *render = render_of(r);
    if (kind == STORE_MAP || (kind == STORE_TABLE && render->proto > 2)) {
        resp_write_map(render->out, render->proto, n);
    } else if (kind == STORE_SET) {
        resp_write_set(render->out, render->proto, n);
    } else if (kind == STORE_PAIRS && render->proto == 2) {
        resp_write_array(render->out, 2 * n);
    } else if (kind == STORE_PAIR ? render->proto > 2 : kind != STORE_ROW || render->proto == 2) {
        resp_write_array(render->out, n);
    }
}

/* The length of an open aggregate is known only at its end: the header is written then, and moved to the front. */
static void render_open(struct store_reply *r)
{
    struct render *render = render_of(r);
    assert(render->n_open < STORE_OPEN_MAX);
    render->open[render->n_open++] = render->out->len;
}

static void render_close(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    struct render *render = render_of(r);
    assert(render->n_open > 0);
    const size_t elements = render->open[--render->n_open], header = render->out->len;
    render_aggregate(r, kind, n);
    resp_buffer_move_back(render->out, header, elements);
}

static void render_bulk_begin(struct store_reply *r, size_t len)
{
    resp_write_bulk_head(render_of(r)->out, len);
    render_of(r)->bulk_left = len;
    if (len == 0) {
        resp_write_bulk_end(render_of(r)->out);
    }
}

static void render_bulk_chunk(struct store_reply *r, const void *data, size_t len)
{
    struct render *render = render_of(r);
    assert(len <= render->bulk_left);
    resp_buffer_append(render->out, data, len);
    render->bulk_left -= len;
    if (len > 0 && render->bulk_left == 0) {
        resp_write_bulk_end(render->out);
    }
}

static void render_real(struct store_reply *r, double value)
{
    resp_write_real(render_of(r)->out, render_of(r)->proto, value);
}

static void render_forms(struct store_reply *r, struct store_forms forms)
{
    forms.write(forms.ctx, r, render_of(r)->proto);
}

const struct store_reply_ops render_ops = {
    .status = render_status,
    .error = render_error,
    .integer = render_integer,
    .boolean = render_boolean,
    .bulk = render_bulk,
    .null = render_null,
    .null_array = render_null_array,
    .bulk_begin = render_bulk_begin,
    .bulk_chunk = render_bulk_chunk,
    .aggregate = render_aggregate,
    .open = render_open,
    .close = render_close,
    .real = render_real,
    .forms = render_forms,
};

void render_move(struct render *render, struct resp_buffer *out, size_t begin)
{
    for (unsigned i = 0; i < render->n_open; i++) {
        assert(render->open[i] >= begin);
        render->open[i] -= begin;
    }
    render->moved += begin;
    render->out = out;
}

size_t render_written(const struct render *render)
{
    return render->out->failed ? 0 : render->moved + render->out->len - render->begin;
}

void render_take_back(struct render *render)
{
    if (!render->out->failed) {
        resp_buffer_truncate(render->out, render->begin - render->moved);
    }
    render->n_open = 0;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

struct unread {
    const uint8_t *at;
    size_t left;
};

/* Parse one RESP line: a type byte, some text, CR and LF. */
static bool take_line(struct unread *c, char *type, struct iovec *text)
{
    const uint8_t *end = c->left > 0 ? memchr(c->at, '\r', c->left) : NULL;

    if (end == NULL || end == c->at || (size_t)(end - c->at) + 2 > c->left) {
        return false;
    }
    *type = (char)c->at[0];
    *text = (struct iovec){(void *)(uintptr_t)(c->at + 1), (size_t)(end - c->at) - 1};
    c->left -= (size_t)(end - c->at) + 2;
    c->at = end + 2;
    return true;
}

/* Parse a string of `len` bytes, whose first `skipped` bytes are dropped. */
static bool take_string(struct unread *c, int64_t len, size_t skipped, struct store_reply *to)
{
    if (len < 0) {
        to->ops->null(to);
        return true;
    }
    if (c->left < 2 || (uint64_t)len > c->left - 2 || (size_t)len < skipped) {
        return false;
    }
    to->ops->bulk(to, c->at + skipped, (size_t)len - skipped);
    c->at += len + 2;
    c->left -= (size_t)len + 2;
    return true;
}

/* Pass the text of a status or a double to the sink, NUL-terminated. */
static bool take_text(char type, struct iovec text, struct store_reply *to)
{
    char *copy = strndup(text.iov_base, text.iov_len);

    if (copy == NULL) {
        return false;
    }
    if (type == '+') {
        to->ops->status(to, copy);
    } else {
        to->ops->real(to, strtod(copy, NULL));
    }
    free(copy);
    return true;
}

static bool take_aggregate(char type, int64_t n, struct store_reply *to, uint64_t *inner)
{
    if (n > UINT32_MAX) {
        return false;
    }
    if (n < 0) {
        to->ops->null_array(to);
        return true;
    }
    to->ops->aggregate(to, type == '%' ? STORE_MAP : type == '~' ? STORE_SET : STORE_ARRAY, (size_t)n);
    *inner = type == '%' ? 2 * (uint64_t)n : (uint64_t)n;
    return true;
}

/* Parse one element. `*inner` is set to the number of elements nested directly in it. */
static bool take_element(struct unread *c, struct store_reply *to, uint64_t *inner)
{
    struct iovec text;
    int64_t n = 0;
    char type;

    *inner = 0;
    if (!take_line(c, &type, &text) || (strchr(":$=*%~", type) != NULL && !arg_integer(text, &n))) {
        return false;
    }
    switch (type) {
    case '+':
    case ',':
        return take_text(type, text, to);
    case '-':
        to->ops->error(to, text.iov_base, text.iov_len);
        return true;
    case ':':
        to->ops->integer(to, n);
        return true;
    case '$':
    case '=':
        return take_string(c, n, type == '=' ? sizeof "txt:" - 1 : 0, to);
    case '#':
        to->ops->boolean(to, arg_is(text, "t"));
        return arg_is(text, "t") || arg_is(text, "f");
    case '_':
        to->ops->null(to);
        return true;
    case '*':
    case '%':
    case '~':
        return take_aggregate(type, n, to, inner);
    default:
        return false;
    }
}

bool render_read(struct reply_record *record, const void *bytes, size_t len)
{
    struct unread c = {bytes, len};
    uint64_t inner;

    for (uint64_t left = 1; left > 0; left += inner - 1) {
        if (!take_element(&c, &record->reply, &inner) || left + inner - 1 > c.left) {
            return false;
        }
    }
    return c.left == 0 && !record->failed;
}
