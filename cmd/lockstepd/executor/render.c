#include "cmd/lockstepd/executor/render.h"

#include <assert.h>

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

static void render_bulk(struct store_reply *r, const void *data, size_t len)
{
    resp_write_bulk(render_of(r)->out, data, len);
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

/* The header of an open aggregate is written at its end, and then moved before the elements. */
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

static void render_bulk_piece(struct store_reply *r, const void *data, size_t len)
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

const struct store_reply_ops render_ops = {
    .status = render_status,
    .error = render_error,
    .integer = render_integer,
    .boolean = render_boolean,
    .bulk = render_bulk,
    .null = render_null,
    .null_array = render_null_array,
    .bulk_begin = render_bulk_begin,
    .bulk_piece = render_bulk_piece,
    .aggregate = render_aggregate,
    .open = render_open,
    .close = render_close,
    .real = render_real,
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
