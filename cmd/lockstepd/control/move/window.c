#include "cmd/lockstepd/control/move/window.h"

#include <stdlib.h>
#include <string.h>

const struct move_batch *move_window_add(struct move_window *window, struct iovec bytes)
{
    struct move_batch *batch = malloc(sizeof *batch + bytes.iov_len);

    if (batch == NULL) {
        return NULL;
    }
    *batch = (struct move_batch){.number = ++window->sent, .len = bytes.iov_len};
    memcpy(batch->bytes, bytes.iov_base, bytes.iov_len);
    *(window->first != NULL ? &window->last->next : &window->first) = batch;
    window->last = batch;
    window->bytes += batch->len;
    return batch;
}

void move_window_confirm(struct move_window *window, uint64_t number)
{
    while (window->first != NULL && window->first->number <= number) {
        struct move_batch *batch = window->first;
        window->first = batch->next;
        window->applied = batch->number;
        window->bytes -= batch->len;
        free(batch);
    }
}
