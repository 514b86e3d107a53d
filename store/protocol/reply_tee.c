/* A sink that records a reply, and gives it to the client at the same time. */
#include "store/reply_record.h"

/* Defines write_OP, which calls OP of the record and then of the client, if there is one. */
#define PASS(op, parameters, to_record, to_client)                                                                     \
    static void write_##op parameters                                                                                  \
    {                                                                                                                  \
        struct reply_tee *tee = (struct reply_tee *)r;                                                                 \
        struct store_reply *record = &tee->record.reply, *to = tee->to;                                                \
        record->ops->op to_record;                                                                                     \
        if (to != NULL) {                                                                                              \
            to->ops->op to_client;                                                                                     \
        }                                                                                                              \
    }

PASS(status, (struct store_reply * r, const char *text), (record, text), (to, text))
PASS(error, (struct store_reply * r, const char *text, size_t len), (record, text, len), (to, text, len))
PASS(integer, (struct store_reply * r, int64_t value), (record, value), (to, value))
PASS(real, (struct store_reply * r, double value), (record, value), (to, value))
PASS(bulk, (struct store_reply * r, const void *data, size_t len), (record, data, len), (to, data, len))
PASS(bulk_begin, (struct store_reply * r, size_t len), (record, len), (to, len))
PASS(bulk_chunk, (struct store_reply * r, const void *data, size_t len), (record, data, len), (to, data, len))
PASS(null, (struct store_reply * r), (record), (to))
PASS(null_array, (struct store_reply * r), (record), (to))
PASS(aggregate, (struct store_reply * r, enum store_aggregate kind, size_t n), (record, kind, n), (to, kind, n))
PASS(open, (struct store_reply * r), (record), (to))
PASS(close, (struct store_reply * r, enum store_aggregate kind, size_t n), (record, kind, n), (to, kind, n))

static void write_forms(struct store_reply *r, struct store_forms forms)
{
    struct reply_tee *tee = (struct reply_tee *)r;
    store_reply_forms(&tee->record.reply, forms);
    store_reply_forms(tee->to, forms);
}

static void write_boolean(struct store_reply *r, bool value)
{
    struct reply_tee *tee = (struct reply_tee *)r;
    tee->record.reply.ops->boolean(&tee->record.reply, value);
    if (tee->to != NULL && tee->to->ops->boolean != NULL) {
        tee->to->ops->boolean(tee->to, value);
    } else if (tee->to != NULL) {
        tee->to->ops->integer(tee->to, value);
    }
}

static const struct store_reply_ops ops = {.status = write_status,
                                           .error = write_error,
                                           .integer = write_integer,
                                           .real = write_real,
                                           .bulk = write_bulk,
                                           .bulk_begin = write_bulk_begin,
                                           .bulk_chunk = write_bulk_chunk,
                                           .null = write_null,
                                           .null_array = write_null_array,
                                           .aggregate = write_aggregate,
                                           .open = write_open,
                                           .close = write_close,
                                           .boolean = write_boolean,
                                           .forms = write_forms};

void reply_tee_init(struct reply_tee *tee, struct store_reply *to, size_t max)
{
    tee->reply = (struct store_reply){.ops = &ops};
    tee->to = to;
    reply_record_init(&tee->record);
    tee->record.max = max;
}
