#include "cmd/lockstepd/util/watchers.h"

static void again_cb(struct deferred_call *step)
{
    (void)step; /* only wakes the loop, so that the prepare phase runs */
}

void watchers_again(struct watchers *w)
{
    deferred_schedule(w->steps, &w->again);
}

static void prepare_cb(uv_prepare_t *prepare)
{
    struct watchers *w = prepare->data;

    if (list_empty(&w->unchecked)) {
        list_take(&w->unchecked, &w->checked);
    }
    for (unsigned i = 0; i < WATCHERS_PER_ITERATION && !list_empty(&w->unchecked); i++) {
        struct watcher *watcher = LIST_OWNER(w->unchecked.next, struct watcher, link);
        list_remove(&watcher->link);
        list_push(&w->checked, &watcher->link);
        watcher->check(watcher);
    }
    if (!list_empty(&w->unchecked)) {
        watchers_again(w);
    } else if (list_empty(&w->checked)) {
        (void)uv_prepare_stop(prepare);
    }
}

void watchers_add(struct watchers *w, struct watcher *watcher)
{
    if (list_empty(&watcher->link) && !uv_is_closing((uv_handle_t *)&w->prepare)) {
        list_push(&w->checked, &watcher->link);
        (void)uv_prepare_start(&w->prepare, prepare_cb);
    }
}

void watchers_init(struct watchers *w, uv_loop_t *loop, struct deferred_queue *steps)
{
    (void)uv_prepare_init(loop, &w->prepare);
    w->prepare.data = w;
    w->steps = steps;
    w->again.run = again_cb;
    deferred_init(&w->again);
    list_init(&w->unchecked);
    list_init(&w->checked);
}

void watchers_close(struct watchers *w)
{
    uv_close((uv_handle_t *)&w->prepare, NULL);
}
