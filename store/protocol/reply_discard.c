#include "store/reply_discard.h"

static void skip_text(struct store_reply *r, const char *text)
{
    (void)r, (void)text;
}

static void skip_error(struct store_reply *r, const char *text, size_t len)
{
    (void)r, (void)text, (void)len;
}

static void skip_integer(struct store_reply *r, int64_t value)
{
    (void)r, (void)value;
}

static void skip_real(struct store_reply *r, double value)
{
    (void)r, (void)value;
}

static void skip_bytes(struct store_reply *r, const void *data, size_t len)
{
    (void)r, (void)data, (void)len;
}

static void skip_length(struct store_reply *r, size_t len)
{
    (void)r, (void)len;
}

static void skip_mark(struct store_reply *r)
{
    (void)r;
}

static void skip_aggregate(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    (void)r, (void)kind, (void)n;
}

const struct store_reply_ops reply_discard_ops = {
    .status = skip_text,
    .error = skip_error,
    .integer = skip_integer,
    .real = skip_real,
    .bulk = skip_bytes,
    .bulk_begin = skip_length,
    .bulk_chunk = skip_bytes,
    .null = skip_mark,
    .null_array = skip_mark,
    .aggregate = skip_aggregate,
    .open = skip_mark,
    .close = skip_aggregate,
};
