/* Orders are bits in the transport, so they need no memory and no bound. A transport whose first bit is set joins a
 * list that the owner pushes onto the thread's stack at the end of its loop iteration. Reports lie in a ring with one
 * writer and one reader. Neither side takes a lock. */
#include "net/transport/thread.h"

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RING_BYTES (512u * 1024)
#define STACK_BYTES (1024u * 1024) /* counts against ulimit -v */
/* A long loop iteration wakes the owner after this many reports, so that both threads work at the same time. */
#define ITERATION_REPORTS 64u
/* Approximate size of the owner's batch of requests: their keys must still be in the CPU's cache when they run. */
#define RECEIVE_REQUESTS 32u

struct transport_thread {
    /* Only the I/O thread uses these. Positions in the ring count all bytes that have ever been in it. */
    struct transport_loop loop;
    uv_loop_t uv;
    uint64_t known_taken; /* an old value of `taken` */
    unsigned n_urgent;    /* reports since the owner was woken */
    struct wakeup *owner_wakeup;
    TRANSPORT_APART _Atomic uint64_t posted;
    /* Written by the owner's thread. */
    TRANSPORT_APART _Atomic uint64_t taken;
    struct transport *newest, *oldest; /* the list of transports whose orders were not passed on yet */
    pthread_t id;
    /* Written by both threads. */
    TRANSPORT_APART struct transport *_Atomic ordered;
    atomic_bool waits, ends;
    uv_sem_t room;
    struct wakeup wakeup;
    TRANSPORT_APART char ring[RING_BYTES];
};

struct transport_loop *transport_thread_loop(struct transport_thread *thread)
{
    return &thread->loop;
}

struct transport_thread *transport_thread_of(struct transport_loop *loop)
{
    return LIST_OWNER(loop, struct transport_thread, loop);
}

uint64_t transport_thread_cpu_us(const struct transport_thread *thread)
{
    struct timespec taken = {0};
    clockid_t clock;
    if (pthread_getcpuclockid(thread->id, &clock) == 0) {
        (void)clock_gettime(clock, &taken);
    }
    return (uint64_t)taken.tv_sec * 1000000 + (uint64_t)taken.tv_nsec / 1000;
}

/* --- Reports ---------------------------------------------------------------------------------------------------- */

static struct transport_report *report_at(struct transport_thread *thread, uint64_t position)
{
    return (struct transport_report *)(void *)(thread->ring + position % RING_BYTES);
}

/* Returns the position of the next report. It wraps around unless the largest report fits before the ring's end. */
static uint64_t position_after(uint64_t position, const struct transport_report *report)
{
    position += report->size;
    const uint64_t rest = RING_BYTES - position % RING_BYTES;
    return rest < TRANSPORT_REPORT_BYTES_MAX ? position + rest : position;
}

static void wake_owner(struct transport_thread *thread)
{
    thread->n_urgent = 0;
    wakeup_signal(thread->owner_wakeup);
}

static struct transport_report *report_space_cb(struct transport_loop *loop)
{
    struct transport_thread *thread = transport_thread_of(loop);
    const uint64_t posted = atomic_load_explicit(&thread->posted, memory_order_relaxed);
    const uint64_t end = posted + TRANSPORT_REPORT_BYTES_MAX;
    if (end > thread->known_taken + RING_BYTES) {
        thread->known_taken = atomic_load(&thread->taken);
    }
    while (end > thread->known_taken + RING_BYTES) {
        atomic_store(&thread->waits, true);
        wake_owner(thread); /* the owner checks `waits` after it has taken reports */
        uv_sem_wait(&thread->room);
        thread->known_taken = atomic_load(&thread->taken);
    }
    return report_at(thread, posted);
}

static void post_cb(struct transport_loop *loop, struct transport_report *report, bool is_urgent)
{
    struct transport_thread *thread = transport_thread_of(loop);
    struct transport_report *to = report_space_cb(loop);
    if (to != report) {
        assert(report->size == sizeof(*report));
        *to = *report;
    }
    const uint64_t posted = atomic_load_explicit(&thread->posted, memory_order_relaxed);
    atomic_store_explicit(&thread->posted, position_after(posted, to), memory_order_release);
    if (is_urgent && ++thread->n_urgent == ITERATION_REPORTS) {
        wake_owner(thread);
    } else if (is_urgent) {
        iteration_schedule(&loop->iteration);
    }
}

static void iteration_ends_cb(struct transport_loop *loop)
{
    struct transport_thread *thread = transport_thread_of(loop);
    if (thread->n_urgent > 0) {
        wake_owner(thread);
    }
}

void transport_thread_receive(struct transport_thread *thread,
                              void (*receive)(void *, struct transport_report **, unsigned), void *ctx)
{
    const uint64_t posted = atomic_load_explicit(&thread->posted, memory_order_acquire);
    uint64_t taken = atomic_load_explicit(&thread->taken, memory_order_relaxed);
    while (taken != posted) {
        struct transport_report *reports[THREAD_REPORTS_MAX];
        unsigned n = 0, n_requests = 0;
        for (; taken != posted && n < THREAD_REPORTS_MAX && n_requests < RECEIVE_REQUESTS; n++) {
            struct transport_report *report = reports[n] = report_at(thread, taken);
            for (size_t at = 0; at < offsetof(struct transport, loop); at += 64) {
                __builtin_prefetch((const char *)report->transport + at, 1);
            }
            n_requests += report->event == TRANSPORT_INPUT ? transport_report_batch(report)->n_requests : 0;
            taken = position_after(taken, report);
        }
        receive(ctx, reports, n);
        atomic_store_explicit(&thread->taken, taken, memory_order_release);
    }
    if (atomic_load(&thread->waits) && atomic_exchange(&thread->waits, false)) {
        uv_sem_post(&thread->room);
    }
}

/* --- Orders ----------------------------------------------------------------------------------------------------- */

void transport_thread_order(struct transport_thread *thread, struct transport *transport, unsigned orders)
{
    assert(orders != 0);
    if (atomic_fetch_or_explicit(&transport->orders, orders, memory_order_acq_rel) != 0) {
        return; /* the transport is already in the list, or on the stack */
    }
    transport->next_ordered = thread->newest;
    thread->newest = transport;
    if (thread->oldest == NULL) {
        thread->oldest = transport;
    }
}

void transport_thread_pass_orders(struct transport_thread *thread)
{
    if (thread->newest == NULL) {
        return;
    }
    struct transport *top = NULL;
    do {
        thread->oldest->next_ordered = top;
    } while (!atomic_compare_exchange_weak(&thread->ordered, &top, thread->newest));
    thread->newest = thread->oldest = NULL;
    wakeup_signal(&thread->wakeup);
}

static void woken_cb(struct wakeup *wakeup)
{
    struct transport_thread *thread = LIST_OWNER(wakeup, struct transport_thread, wakeup);
    struct transport *first = NULL;
    for (struct transport *transport = atomic_exchange(&thread->ordered, NULL), *next; transport != NULL;
         transport = next) {
        next = transport->next_ordered;
        transport->next_ordered = first;
        first = transport;
    }
    for (struct transport *transport = first, *next; transport != NULL; transport = next) {
        next = transport->next_ordered; /* read this before the owner can put the transport into another list */
        transport_obey(transport, &thread->loop, atomic_exchange_explicit(&transport->orders, 0, memory_order_acq_rel));
    }
    if (atomic_load(&thread->ends)) {
        uv_stop(&thread->uv);
    }
}

/* --- Life ------------------------------------------------------------------------------------------------------- */

static void *thread_main(void *data)
{
    struct transport_thread *thread = data;
    /* A woken thread takes an idle core, but does not preempt another thread, least of all the executing one. That also
     * makes batches larger while cores are short. */
    (void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &(struct sched_param){0});
    (void)uv_run(&thread->uv, UV_RUN_DEFAULT);
    return NULL;
}

/* Starts the I/O thread with signals blocked, so that other threads handle them. */
static bool thread_start(struct transport_thread *thread, unsigned number)
{
    sigset_t all, before;
    pthread_attr_t attributes;
    char name[16];
    if (pthread_attr_init(&attributes) != 0) {
        return false;
    }
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, &before);
    const int error = pthread_create(&thread->id, &attributes, thread_main, thread);
    (void)pthread_attr_destroy(&attributes);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)snprintf(name, sizeof(name), "io-%u", number);
    if (error == 0) {
        (void)pthread_setname_np(thread->id, name);
    }
    return error == 0;
}

static void iteration_closed_cb(struct iteration *iteration)
{
    (void)iteration;
}

/* Call this only while the I/O thread is not running. */
static void handles_close(struct transport_thread *thread)
{
    wakeup_close(&thread->wakeup, NULL);
    iteration_close(&thread->loop.iteration, iteration_closed_cb);
    (void)uv_run(&thread->uv, UV_RUN_DEFAULT);
}

struct transport_thread *transport_thread_new(unsigned number, const struct resp_limits *limits, struct wakeup *wakeup)
{
    struct transport_thread *thread = aligned_alloc(_Alignof(struct transport_thread), sizeof(*thread));
    if (thread == NULL) {
        return NULL;
    }
    memset(thread, 0, offsetof(struct transport_thread, ring));
    thread->owner_wakeup = wakeup;
    thread->wakeup.woken = woken_cb;
    thread->loop.limits = *limits;
    thread->loop.room = report_space_cb;
    thread->loop.post = post_cb;
    thread->loop.iteration_ends = iteration_ends_cb;
    if (uv_sem_init(&thread->room, 0) != 0) {
        goto err_after_alloc;
    }
    if (uv_loop_init(&thread->uv) != 0) {
        goto err_after_sem;
    }
    if (!wakeup_open(&thread->wakeup, &thread->uv)) {
        goto err_after_loop;
    }
    transport_loop_init(&thread->loop, &thread->uv);
    if (thread_start(thread, number)) {
        return thread;
    }

    handles_close(thread);
err_after_loop:
    (void)uv_loop_close(&thread->uv);
err_after_sem:
    uv_sem_destroy(&thread->room);
err_after_alloc:
    free(thread);
    return NULL;
}

void transport_thread_free(struct transport_thread *thread)
{
    assert(thread->newest == NULL);
    atomic_store(&thread->ends, true);
    wakeup_signal(&thread->wakeup);
    (void)pthread_join(thread->id, NULL);
    handles_close(thread);
    const int status = uv_loop_close(&thread->uv);
    assert(status == 0);
    uv_sem_destroy(&thread->room);
    free(thread);
}
