/* Inside store/merge/merger/: the deltas from another region, oldest first. The first ones may be *planned*: the leader
 * has proposed or skipped them. They stay until our vector covers them, since a proposal may be lost. */
#ifndef LOCKSTEP_STORE_MERGE_MERGER_QUEUE_H
#define LOCKSTEP_STORE_MERGE_MERGER_QUEUE_H

#include "store/merge/buffer.h"

/* All zero: empty. */
struct step_queue {
    /* private */
    struct buffer bytes;
    size_t first, unplanned; /* offsets */
};

void step_queue_fini(struct step_queue *queue);
size_t step_queue_bytes(const struct step_queue *queue);
void step_queue_push(struct step_queue *queue, struct iovec step);
/* Peeks at the oldest delta, which is borrowed until the next push or pop. False: the queue is empty. */
bool step_queue_first(const struct step_queue *queue, struct iovec *step);
void step_queue_pop(struct step_queue *queue);
/* As step_queue_first, for the first delta that is not planned. */
bool step_queue_next(const struct step_queue *queue, struct iovec *step);
void step_queue_plan(struct step_queue *queue);
/* Marks all deltas as not planned. */
void step_queue_rewind(struct step_queue *queue);

#endif
