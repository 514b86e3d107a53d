#include "store/search/pausing.h"

#define ELEMENT_NS 30u

/* Returns the sink for an element with a text of `len` bytes, or NULL. */
static struct store_reply *next_sink(struct store_reply *r, size_t len)
{
    struct pausing_reply *p = (struct pausing_reply *)r;

    p->has_stopped = p->has_stopped || !p->spend(p->ctx, ELEMENT_NS + len / 4);
    return p->has_stopped ? NULL : p->to;
}

#define PASS_ON(r, len, op, ...)                                                                                       \
    struct store_reply *to = next_sink(r, len);                                                                        \
    if (to != NULL) {                                                                                                  \
        to->ops->op(__VA_ARGS__);                                                                                      \
    }

static void status_cb(struct store_reply *r, const char *text)
{
    PASS_ON(r, 0, status, to, text);
}

static void error_cb(struct store_reply *r, const char *text, size_t len)
{
    PASS_ON(r, len, error, to, text, len);
}

static void integer_cb(struct store_reply *r, int64_t value)
{
    PASS_ON(r, 0, integer, to, value);
}

static void real_cb(struct store_reply *r, double value)
{
    PASS_ON(r, 0, real, to, value);
}

static void bulk_cb(struct store_reply *r, const void *data, size_t len)
{
    PASS_ON(r, len, bulk, to, data, len);
}

static void null_cb(struct store_reply *r)
{
    PASS_ON(r, 0, null, to);
}

static void aggregate_cb(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    PASS_ON(r, 0, aggregate, to, kind, n);
}

struct pausing_forms {
    struct pausing_reply *pausing;
    struct store_forms forms;
};

static void write_form_cb(void *ctx, struct store_reply *to, int proto)
{
    const struct pausing_forms *f = ctx;
    struct store_reply *outer = f->pausing->to;

    f->pausing->to = to;
    f->forms.write(f->forms.ctx, &f->pausing->reply, proto);
    f->pausing->to = outer;
}

static void forms_cb(struct store_reply *r, struct store_forms forms)
{
    struct pausing_forms f = {(struct pausing_reply *)r, forms};

    store_reply_forms(next_sink(r, 0), (struct store_forms){write_form_cb, &f});
}

struct store_reply *pausing_reply_init(struct pausing_reply *pausing, struct store_reply *to,
                                       bool (*spend)(void *ctx, uint64_t ns), void *ctx)
{
    static const struct store_reply_ops ops = {.status = status_cb,
                                               .error = error_cb,
                                               .integer = integer_cb,
                                               .real = real_cb,
                                               .bulk = bulk_cb,
                                               .null = null_cb,
                                               .aggregate = aggregate_cb,
                                               .forms = forms_cb};

    *pausing = (struct pausing_reply){.reply.ops = &ops, .to = to, .spend = spend, .ctx = ctx};
    return &pausing->reply;
}
