#include "cmd/lockstepd/executor/writes/request_ids.h"

#include "cmd/lockstepd/executor/internal.h"

/* A script without effects can safely run again, like a read. So its reply is logged only up to this size. */
#define IDLE_REPLY_BYTES_MAX 4096u

/* The records of a batch with scripts, and their replies. */
struct effects {
    struct store_entry_reader records;
    struct reply_reader replies;
};

/* Take the next record, which is that of `write`. Returns false if the record needs no request id. */
static bool take_effects(struct effects *effects, const struct exec_request *write, struct store_request_id *stamp)
{
    const bool is_idle = store_entry_skip(&effects->records) == 0;
    const uint8_t *reply = effects->replies.at;

    if (!write->write.is_answered) {
        return true;
    }
    reply_skip(&effects->replies);
    if (in_doubt_is_barrier(write)) {
        return true; /* the reply is produced when the record is applied */
    }
    stamp->kind = STORE_REQUEST_ID_REPLY;
    stamp->notes = write->clears;
    stamp->reply = (struct iovec){(void *)(uintptr_t)reply, (size_t)(effects->replies.at - reply)};
    return !is_idle || stamp->reply.iov_len <= IDLE_REPLY_BYTES_MAX;
}

size_t request_ids_add_to_batch(struct exec_batch *batch, void **data, size_t len)
{
    struct executor *ex = batch->executor;
    const bool numbers = recovery_is_on(ex), has_effects = batch->effects != NULL;
    struct effects effects;
    uint32_t record = 0;

    store_entry_reader_init(&effects.records, *data, len);
    reply_reader_init(&effects.replies, batch->replies.data, batch->replies.len);
    for (struct exec_request *write = NULL; (write = batch_next_write(batch, write)) != NULL; record++) {
        const struct exec_session *s = write->session;
        if (!s->is_proxy) {
            write->number = numbers && !write->only_here ? recovery_next_number(&ex->recovery) : 0;
        }
        struct store_request_id stamp = {.session = s->is_proxy ? s->node_session : ex->recovery.session,
                                         .number = write->number,
                                         .record = record,
                                         .count = 1};
        if (write->tag != NULL) {
            stamp.tag = *write->tag;
        }
        if ((!has_effects || take_effects(&effects, write, &stamp)) && write->number != 0) {
            store_request_ids_add(&ex->writes.stamps, &stamp);
        }
    }
    store_entry_reader_fini(&effects.records);
    return store_entry_add_request_ids(data, len, &ex->writes.stamps);
}
