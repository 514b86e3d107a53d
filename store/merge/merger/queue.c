#include "store/merge/merger/queue.h"

/* Reads the delta at offset `at`, and returns the offset of the next one. */
static size_t delta_at(const struct delta_queue *queue, size_t at, struct iovec *step)
{
    return (size_t)(packed_read(queue->bytes.data + at, step) - queue->bytes.data);
}

void delta_queue_fini(struct delta_queue *queue)
{
    buffer_fini(&queue->bytes);
    *queue = (struct delta_queue){0};
}

size_t delta_queue_bytes(const struct delta_queue *queue)
{
    return queue->bytes.len - queue->first;
}

void delta_queue_push(struct delta_queue *queue, struct iovec step)
{
    struct buffer *bytes = &queue->bytes;
    if (queue->first > bytes->len / 4) {
        memmove(bytes->data, bytes->data + queue->first, delta_queue_bytes(queue));
        bytes->len -= queue->first;
        queue->unplanned -= queue->first;
        queue->first = 0;
    }
    buffer_add_text(bytes, step);
}

bool delta_queue_first(const struct delta_queue *queue, struct iovec *step)
{
    return queue->first < queue->bytes.len && delta_at(queue, queue->first, step) > 0;
}

void delta_queue_pop(struct delta_queue *queue)
{
    struct iovec step;
    queue->first = delta_at(queue, queue->first, &step);
    queue->unplanned = queue->unplanned > queue->first ? queue->unplanned : queue->first;
    if (queue->first == queue->bytes.len) {
        buffer_clear(&queue->bytes);
        queue->first = queue->unplanned = 0;
    }
}

bool delta_queue_next(const struct delta_queue *queue, struct iovec *step)
{
    return queue->unplanned < queue->bytes.len && delta_at(queue, queue->unplanned, step) > 0;
}

void delta_queue_plan(struct delta_queue *queue)
{
    struct iovec step;
    queue->unplanned = delta_at(queue, queue->unplanned, &step);
}

void delta_queue_rewind(struct delta_queue *queue)
{
    queue->unplanned = queue->first;
}
