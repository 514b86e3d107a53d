/* The pairing heap of Fredman, Sedgewick, Sleator and Tarjan (1986), which needs no memory beside its elements. */
#include "cmd/lockstepd/util/timeout.h"

#include <assert.h>
#include <stddef.h>

/* Merges two heaps, either of which may be empty. */
static struct timeout *meld(struct timeout *a, struct timeout *b)
{
    if (a == NULL || b == NULL) {
        return a != NULL ? a : b;
    }
    struct timeout *sooner = b->at_ms < a->at_ms ? b : a;
    struct timeout *later = sooner == a ? b : a;
    later->prev = sooner;
    later->next = sooner->child;
    if (later->next != NULL) {
        later->next->prev = later;
    }
    sooner->child = later;
    return sooner;
}

/* Meld a list of heaps into one: first in pairs from the left, then the pairs from the right. */
static struct timeout *meld_all(struct timeout *first)
{
    struct timeout *pairs = NULL;
    struct timeout *all = NULL;

    while (first != NULL) {
        struct timeout *second = first->next;
        struct timeout *rest = second != NULL ? second->next : NULL;
        struct timeout *pair = meld(first, second);
        pair->next = pairs;
        pairs = pair;
        first = rest;
    }
    while (pairs != NULL) {
        struct timeout *rest = pairs->next;
        all = meld(all, pairs);
        pairs = rest;
    }
    if (all != NULL) {
        all->next = NULL;
        all->prev = NULL;
    }
    return all;
}

static void take_out(struct timeouts *timeouts, struct timeout *timeout)
{
    struct timeout *children = meld_all(timeout->child);

    if (timeout == timeouts->soonest) {
        timeouts->soonest = children;
    } else {
        assert(timeout->prev != NULL);
        *(timeout->prev->child == timeout ? &timeout->prev->child : &timeout->prev->next) = timeout->next;
        if (timeout->next != NULL) {
            timeout->next->prev = timeout->prev;
        }
        timeouts->soonest = meld(timeouts->soonest, children);
    }
    timeout->child = NULL;
    timeout->next = NULL;
    timeout->prev = NULL;
    timeout->is_set = false;
}

static void timer_cb(uv_timer_t *timer);

/* Updates the loop's timer. If it fires too early, it is simply started again. */
static void timer_update(struct timeouts *timeouts)
{
    const uint64_t now_ms = uv_now(timeouts->timer.loop);

    if (timeouts->soonest == NULL) {
        (void)uv_timer_stop(&timeouts->timer);
        timeouts->timer_ms = UINT64_MAX;
    } else if (timeouts->soonest->at_ms < timeouts->timer_ms) {
        timeouts->timer_ms = timeouts->soonest->at_ms;
        (void)uv_timer_start(&timeouts->timer, timer_cb, timeouts->timer_ms > now_ms ? timeouts->timer_ms - now_ms : 0,
                             0);
    }
}

static void timer_cb(uv_timer_t *timer)
{
    struct timeouts *timeouts = timer->data;
    const uint64_t now_ms = uv_now(timer->loop);

    while (timeouts->soonest != NULL && timeouts->soonest->at_ms <= now_ms) {
        struct timeout *due = timeouts->soonest;
        take_out(timeouts, due);
        due->fired(due);
    }
    timeouts->timer_ms = UINT64_MAX;
    timer_update(timeouts);
}

void timeouts_init(struct timeouts *timeouts, uv_loop_t *loop)
{
    *timeouts = (struct timeouts){.timer_ms = UINT64_MAX};
    (void)uv_timer_init(loop, &timeouts->timer);
    timeouts->timer.data = timeouts;
}

void timeouts_close(struct timeouts *timeouts)
{
    uv_close((uv_handle_t *)&timeouts->timer, NULL);
}

void timeout_set(struct timeouts *timeouts, struct timeout *timeout, uint64_t at_ms)
{
    const uint64_t now_ms = uv_now(timeouts->timer.loop);

    assert(timeout->fired != NULL);
    if (timeout->is_set) {
        take_out(timeouts, timeout);
    }
    timeout->at_ms = at_ms > now_ms ? at_ms : now_ms + 1;
    timeout->is_set = true;
    timeouts->soonest = meld(timeouts->soonest, timeout);
    timer_update(timeouts);
}

void timeout_clear(struct timeouts *timeouts, struct timeout *timeout)
{
    if (timeout->is_set) {
        take_out(timeouts, timeout);
        timer_update(timeouts);
    }
}
