/* The batches of a move that the target has not confirmed, oldest first. They are kept so that a new leader of the
 * target can get them again. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_WINDOW_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_WINDOW_H

#include <stdint.h>
#include <sys/uio.h>

struct move_batch {
    struct move_batch *next;
    uint64_t number;
    size_t len;
    char bytes[];
};

/* A window starts zeroed. Its members are read only. */
struct move_window {
    struct move_batch *first, *last;
    uint64_t sent, applied; /* the highest batch numbers that were sent and confirmed */
    uint64_t bytes;
};

/* Appends a copy of the bytes as the next batch, and returns it. Returns NULL if memory runs out. */
const struct move_batch *move_window_add(struct move_window *window, struct iovec bytes);
/* Frees the batches up to this number, since the target applies them in order. */
void move_window_confirm(struct move_window *window, uint64_t number);

#endif
