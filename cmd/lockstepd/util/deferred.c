#include "cmd/lockstepd/util/deferred.h"

static void idle_cb(uv_idle_t *idle)
{
    struct deferred_queue *steps = idle->data;
    struct list due;

    (void)uv_idle_stop(idle);
    list_take(&due, &steps->waiting);
    while (!list_empty(&due)) {
        struct deferred_call *step = LIST_OWNER(due.next, struct deferred_call, link);
        list_remove(&step->link);
        step->run(step); /* calls scheduled from here run in the next iteration */
    }
}

void deferred_queue_init(struct deferred_queue *steps, uv_loop_t *loop)
{
    list_init(&steps->waiting);
    (void)uv_idle_init(loop, &steps->idle);
    steps->idle.data = steps;
}

void deferred_queue_close(struct deferred_queue *steps)
{
    uv_close((uv_handle_t *)&steps->idle, NULL);
}

void deferred_init(struct deferred_call *step)
{
    list_init(&step->link);
}

void deferred_schedule(struct deferred_queue *steps, struct deferred_call *step)
{
    list_remove(&step->link);
    list_push(&steps->waiting, &step->link);
    if (!uv_is_closing((uv_handle_t *)&steps->idle)) {
        (void)uv_idle_start(&steps->idle, idle_cb);
    }
}

void deferred_cancel(struct deferred_call *step)
{
    list_remove(&step->link);
}
