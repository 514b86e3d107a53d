/* Inside store/merge/merger/: the deltas from another region, oldest first. The first ones may be *planned*: the leader
 * has proposed or skipped them. They stay until our vector covers them, since a proposal may be lost. */
#ifndef LOCKSTEP_STORE_MERGE_MERGER_QUEUE_H
#define LOCKSTEP_STORE_MERGE_MERGER_QUEUE_H

#include "store/merge/buffer.h"

/* A zeroed struct is empty. */
struct delta_queue {
    /* private */
    struct buffer bytes;
    size_t first, unplanned; /* the offsets of the oldest delta, and of the first that is not planned */
};

void delta_queue_fini(struct delta_queue *queue);
size_t delta_queue_bytes(const struct delta_queue *queue);
void delta_queue_push(struct delta_queue *queue, struct iovec step);
/* Peeks at the oldest delta, which is borrowed until the next push or pop. Returns false if the queue is empty. */
bool delta_queue_first(const struct delta_queue *queue, struct iovec *step);
void delta_queue_pop(struct delta_queue *queue);
/* As delta_queue_first, for the first delta that is not planned. */
bool delta_queue_next(const struct delta_queue *queue, struct iovec *step);
void delta_queue_plan(struct delta_queue *queue);
/* Marks all deltas as not planned. */
void delta_queue_rewind(struct delta_queue *queue);

#endif
