#include "store/merge/merger/queue.h"

/* Reads the delta at offset `at`, and returns the offset of the next one. */
static size_t step_at(const struct step_queue *queue, size_t at, struct iovec *step)
{
    return (size_t)(packed_read(queue->bytes.data + at, step) - queue->bytes.data);
}

void step_queue_fini(struct step_queue *queue)
{
    buffer_fini(&queue->bytes);
    *queue = (struct step_queue){0};
}

size_t step_queue_bytes(const struct step_queue *queue)
{
    return queue->bytes.len - queue->first;
}

void step_queue_push(struct step_queue *queue, struct iovec step)
{
    struct buffer *bytes = &queue->bytes;
    if (queue->first > bytes->len / 4) {
        memmove(bytes->data, bytes->data + queue->first, step_queue_bytes(queue));
        bytes->len -= queue->first;
        queue->unplanned -= queue->first;
        queue->first = 0;
    }
    buffer_add_text(bytes, step);
}

bool step_queue_first(const struct step_queue *queue, struct iovec *step)
{
    return queue->first < queue->bytes.len && step_at(queue, queue->first, step) > 0;
}

void step_queue_pop(struct step_queue *queue)
{
    struct iovec step;
    queue->first = step_at(queue, queue->first, &step);
    queue->unplanned = queue->unplanned > queue->first ? queue->unplanned : queue->first;
    if (queue->first == queue->bytes.len) {
        buffer_clear(&queue->bytes);
        queue->first = queue->unplanned = 0;
    }
}

bool step_queue_next(const struct step_queue *queue, struct iovec *step)
{
    return queue->unplanned < queue->bytes.len && step_at(queue, queue->unplanned, step) > 0;
}

void step_queue_plan(struct step_queue *queue)
{
    struct iovec step;
    queue->unplanned = step_at(queue, queue->unplanned, &step);
}

void step_queue_rewind(struct step_queue *queue)
{
    queue->unplanned = queue->first;
}
