#include "cmd/lockstepd/feed/reader.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static void work_cb(uv_work_t *work)
{
    struct feed_reader *r = work->data;
    struct resp_buffer events;

    resp_buffer_init(&events);
    for (r->n_read = 0; r->n_read < r->n_places && !r->enough; r->n_read++) {
        const struct feed_location *place = &r->places[r->n_read];
        if (place->events != NULL || !feed_ring_read(r->dir, place, &events) ||
            !feed_events_are_valid(events.data, events.len)) {
            break;
        }
        r->enough = !feed_search_in(&r->search, events.data, events.len);
        if (!r->enough) {
            r->search.position = (struct feed_position){place->end, FEED_ALL_PARTS};
        }
    }
    r->search.entries.failed = r->search.entries.failed || events.failed;
    resp_buffer_fini(&events);
}

static void work_done_cb(uv_work_t *work, int status)
{
    struct feed_reader *r = work->data;

    (void)status;
    r->is_busy = false;
    r->ready(r);
}

/* Collect the other thread's result. Returns true if it found enough, or ran out of memory. */
static bool take_result(struct feed_reader *r, struct feed *feed)
{
    const bool is_damaged = r->n_places > 0 && r->n_read == 0 && !r->search.entries.failed;
    const bool enough = r->enough || r->search.entries.failed;

    if (is_damaged) {
        feed_damaged(feed, &r->places[0]);
    }
    r->n_places = 0;
    r->enough = false;
    return enough;
}

enum feed_outcome feed_reader_go(struct feed_reader *r, uv_loop_t *loop, struct feed *feed, const char *dir)
{
    assert(!r->is_busy);
    if (take_result(r, feed)) {
        return FEED_ENOUGH;
    }
    const enum feed_outcome outcome = feed_search(feed, &r->search, r->places, &r->n_places);
    if (outcome != FEED_IN_FILES) {
        r->n_places = 0;
        return outcome;
    }
    r->dir = r->dir != NULL ? r->dir : strdup(dir);
    if (r->dir == NULL) {
        r->search.entries.failed = true;
        r->n_places = 0;
        return FEED_ENOUGH;
    }
    r->work.work.data = r;
    r->is_busy = true;
    disk_work_queue(loop, &r->work, work_cb, work_done_cb);
    return FEED_IN_FILES;
}

bool feed_reader_is_busy(const struct feed_reader *r)
{
    return r->is_busy;
}

bool feed_reader_stop(struct feed_reader *r)
{
    if (!r->is_busy) {
        free(r->dir);
        r->dir = NULL;
    }
    return !r->is_busy;
}
