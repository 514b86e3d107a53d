#include "cmd/lockstepd/executor/remote/reply_queue.h"

#include <assert.h>
#include <stdlib.h>

#include "cmd/lockstepd/executor/remote/wire.h"
#include "cmd/lockstepd/util/account.h"

/* The link gets no further frame while it has this many unsent bytes. */
#define LINK_BYTES ((uint64_t)2 * 1024 * 1024)
/* Reads wait while this many bytes of replies are queued, which is enough to keep the link busy. */
#define FULL_BYTES ((uint64_t)4 * 1024 * 1024)
/* A larger frame is sent alone: the link's queue takes any frame, but only when it is empty. */
#define SHARING_BYTES_MAX ((size_t)32 * 1024 * 1024)

struct reply_frame {
    struct list link; /* in reply_queue.waiting */
    struct resp_buffer bytes;
    uint32_t count;
};

static struct reply_frame *oldest(const struct reply_queue *q)
{
    assert(reply_queue_waits(q));
    return LIST_OWNER(q->waiting.next, struct reply_frame, link);
}

static void oldest_free(struct reply_queue *q)
{
    struct reply_frame *frame = oldest(q);

    assert(q->waiting_bytes >= frame->bytes.len);
    q->waiting_bytes -= frame->bytes.len;
    list_remove(&frame->link);
    resp_buffer_fini(&frame->bytes);
    free(frame);
}

void reply_queue_init(struct reply_queue *q)
{
    *q = (struct reply_queue){.peer = 0};
    list_init(&q->waiting);
    resp_buffer_init(&q->frame);
    resp_buffer_init(&q->calls);
}

void reply_queue_fini(struct reply_queue *q)
{
    reply_queue_drop(q);
    resp_buffer_fini(&q->frame);
    resp_buffer_fini(&q->calls);
}

void reply_queue_drop(struct reply_queue *q)
{
    while (reply_queue_waits(q)) {
        oldest_free(q);
    }
    q->lost = false;
}

bool reply_queue_waits(const struct reply_queue *q)
{
    return !list_empty(&q->waiting);
}

uint64_t reply_queue_bytes(const struct reply_queue *q)
{
    return q->waiting_bytes + q->frame.len;
}

bool reply_queue_is_full(const struct reply_queue *q)
{
    return reply_queue_bytes(q) >= FULL_BYTES;
}

static bool link_accepts(const struct executor_config *config, const struct reply_queue *q, size_t len)
{
    const uint64_t queued = config->link_bytes != NULL ? config->link_bytes(config->ctx, q->peer) : 0;

    return queued == 0 || (queued < LINK_BYTES && len <= SHARING_BYTES_MAX);
}

bool reply_queue_can_send(const struct reply_queue *q, const struct executor_config *config)
{
    return reply_queue_waits(q) && link_accepts(config, q, oldest(q)->bytes.len);
}

static bool may_grow(const struct executor_config *config, const struct reply_queue *q)
{
    if (config->replies_bytes_max != 0 && reply_queue_bytes(q) > config->replies_bytes_max) {
        return false;
    }
    return q->waiting_bytes < FULL_BYTES || account_reserve(config->account, ACCOUNT_LARGE_BYTES, q->frame.len);
}

/* Queue the filled frame. The size limit does not apply to an empty queue. Returns false if the frame is dropped. */
static bool waiting_add(const struct executor_config *config, struct reply_queue *q)
{
    struct reply_frame *frame = !reply_queue_waits(q) || may_grow(config, q) ? malloc(sizeof *frame) : NULL;

    if (frame == NULL) {
        return false;
    }
    *frame = (struct reply_frame){.bytes = q->frame, .count = q->frame_count};
    resp_buffer_init(&q->frame);
    list_push(&q->waiting, &frame->link);
    q->waiting_bytes += frame->bytes.len;
    return true;
}

/* Sends or queues the filled frame. Returns false if the frame is dropped. */
static bool frame_send(const struct executor_config *config, struct reply_queue *q)
{
    if (q->frame.failed) {
        return false;
    }
    if (!reply_queue_waits(q) && link_accepts(config, q, q->frame.len)) {
        return wire_send(config->env, q->peer, WIRE_REPLY, 0, q->frame_count, &q->frame);
    }
    return waiting_add(config, q);
}

void reply_queue_send_calls(struct reply_queue *q, const struct executor_config *config)
{
    if (q->calls_count == 0) {
        return;
    }
    if (!q->calls.failed && link_accepts(config, q, q->calls.len)) {
        (void)wire_send(config->env, q->peer, WIRE_CALLS, 0, q->calls_count, &q->calls);
    }
    q->calls_count = 0;
    resp_buffer_clear(&q->calls);
}

void reply_queue_flush(struct reply_queue *q, const struct executor_config *config)
{
    reply_queue_send_calls(q, config);
    while (reply_queue_can_send(q, config)) {
        if (wire_send(config->env, q->peer, WIRE_REPLY, 0, oldest(q)->count, &oldest(q)->bytes)) {
            oldest_free(q);
        } else {
            reply_queue_drop(q);
            q->lost = true;
        }
    }
    if (q->lost && !reply_queue_waits(q)) {
        q->lost = !wire_send(config->env, q->peer, WIRE_RESET, 0, 0, NULL);
    }
    if (q->frame_count > 0) {
        q->lost = q->lost || !frame_send(config, q);
    }
    q->frame_count = 0;
    resp_buffer_clear(&q->frame);
}
