#include "cmd/lockstepd/util/deferred.h"

static void idle_cb(uv_idle_t *idle)
{
    struct deferred_queue *steps = idle->data;
    struct list end; /* calls that are scheduled from here on follow it, and run in the next iteration */

    list_push(&steps->waiting, &end);
    for (bool goes_on = true; goes_on && steps->waiting.next != &end; goes_on = deferred_checkpoint(steps)) {
        struct deferred_call *step = LIST_OWNER(steps->waiting.next, struct deferred_call, link);
        list_remove(&step->link);
        step->run(step);
    }
    list_remove(&end);
    if (list_empty(&steps->waiting)) {
        (void)uv_idle_stop(idle);
    }
}

void deferred_queue_init(struct deferred_queue *steps, uv_loop_t *loop)
{
    steps->checkpoint = NULL;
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
    if (!list_empty(&step->link)) {
        return;
    }
    list_push(&steps->waiting, &step->link);
    if (!uv_is_closing((uv_handle_t *)&steps->idle)) {
        (void)uv_idle_start(&steps->idle, idle_cb);
    }
}

void deferred_cancel(struct deferred_call *step)
{
    list_remove(&step->link);
}
