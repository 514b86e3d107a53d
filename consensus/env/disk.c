/* Runs disk requests on threads, and brings their results back to the loop.
 *
 * A request is linked into the queue of its class through its private fields, so submitting allocates nothing and can't
 * fail. A thread runs the request, and links it into the env's done list. The loop calls back everything in that list
 * after its poll phase. The thread wakes it for that, unless the request is a deferred write. The writes of a lane run
 * in the order in which they were submitted, since each lane has one thread.
 *
 * Stopping: each thread finishes its current request, returns the others as ENV_CANCELED, and ends. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "consensus/env/internal.h"

static struct env_disk_req *req_next(const struct env_disk_req *req)
{
    return req->impl;
}

static void list_push(struct env_disk_req **head, struct env_disk_req **tail, struct env_disk_req *req)
{
    req->impl = NULL;
    if (*head == NULL) {
        *head = req;
    } else {
        (*tail)->impl = req;
    }
    *tail = req;
}

/* Closing a file and asking for free space use embedded requests, which are recognised by their address. */
static bool is_close(const struct env_disk_req *req)
{
    return req->file != NULL && req == &req->file->close_req;
}

static void enqueue(struct env_uv *env, unsigned thread, struct env_disk_req *req)
{
    struct disk_queue *queue = &env->threads[thread].queue;
    pthread_mutex_lock(&queue->mutex);
    list_push(&queue->head, &queue->tail, req);
    pthread_mutex_unlock(&queue->mutex);
    sem_post(&queue->posted);
}

/* The name is gone when this returns. The space of a large file is given back later, in small steps, by the thread for
 * bulk files. */
static enum env_status remove_name(struct env_uv *env, const char *name)
{
    struct env_file *rest;
    enum env_status status = env_uv_file_remove(env, name, &rest);
    if (rest != NULL) {
        rest->close_req.file = rest;
        enqueue(env, DISK_BULK, &rest->close_req);
    }
    return status;
}

/* Create a zero-filled segment. A log write flushes the disk's cache, and so waits for any unsynced zeros. Syncing them
 * chunk by chunk keeps that wait short, but is slower, so it is skipped while the log grows too fast. */
static enum env_status create(struct env_uv *env, struct env_disk_req *req)
{
    const uint64_t began_ns = uv_hrtime();
    const bool is_gentle = began_ns - env->create_began_ns >= 2 * env->gentle_create_ns;
    const enum env_status status = env_uv_file_create(env, req->name, req->len, is_gentle, &req->file);

    env->create_began_ns = began_ns;
    env->gentle_create_ns = is_gentle ? uv_hrtime() - began_ns : env->gentle_create_ns;
    return status;
}

static enum env_status open_file(struct env_uv *env, struct env_disk_req *req)
{
    uint64_t size = 0;
    const enum env_status status = env_uv_file_open(env, req->name, &req->file, &size);

    req->len = (size_t)size;
    return status;
}

static enum env_status run(struct env_uv *env, struct env_disk_req *req)
{
    if (is_close(req)) {
        close(req->file->fd);
        free(req->file);
        return ENV_OK;
    }
    if (req == &env->space_req) {
        env->space_fresh = env_uv_file_space(env);
        return ENV_OK;
    }
    switch (req->op) {
    case ENV_DISK_WRITE:
        if (req->file->bulk) {
            return env_uv_bulk_write(req->file->fd, req->offset, req->buf, req->len);
        }
        return env_uv_file_write(env, req->file->fd, req->offset, req->buf, req->len);
    case ENV_DISK_READ:
        return env_uv_file_read(env, req->file->fd, req->offset, req->buf, req->len);
    case ENV_DISK_CREATE:
        return create(env, req);
    case ENV_DISK_OPEN:
        return open_file(env, req);
    case ENV_DISK_RENAME:
        return env_uv_file_rename(env, req->name, req->name_to);
    case ENV_DISK_REMOVE:
        return remove_name(env, req->name);
    case ENV_DISK_BULK_CREATE:
        return env_uv_bulk_create(env, req->name, &req->file);
    case ENV_DISK_BULK_OPEN:
        return env_uv_bulk_open(env, req->name, req->is_uncached, &req->file, &req->len);
    case ENV_DISK_SYNC:
        return env_uv_bulk_sync(req->file->fd);
    case ENV_DISK_WORK:
        req->work(req);
        return ENV_OK;
    }
    assert(false);
    return ENV_IO;
}

/* Wakes the loop without uv_async. Before libuv 1.48 the loop spins until uv_async_send has returned on this thread.
 * But waking the loop often takes the CPU away from this thread, and then the loop spins for as long as this thread has
 * to wait. */
static void wake_loop(struct env_uv *env)
{
    const uint64_t one = 1;
    ssize_t n;
    do {
        n = write(env->done_fd, &one, sizeof one);
    } while (n < 0 && errno == EINTR);
    assert(n == sizeof one); /* the counter can't overflow: a thread adds one per request at most */
}

/* Hand a finished request to the loop. */
static void done(struct env_uv *env, struct env_disk_req *req, enum env_status status, bool may_defer)
{
    req->impl_status = (int)status;
    req->ended_us = env_uv_now_us(&env->env);
    pthread_mutex_lock(&env->done_mutex);
    const bool wake = !env->woken && !(env->defers && may_defer && status == ENV_OK);
    env->woken = env->woken || wake;
    list_push(&env->done_head, &env->done_tail, req);
    atomic_store(&env->has_done, true);
    pthread_mutex_unlock(&env->done_mutex);
    if (wake) {
        wake_loop(env);
    }
}

void env_uv_defer_writes(struct env *base, bool defer)
{
    struct env_uv *env = (struct env_uv *)base;
    if (defer == env->defers) {
        return;
    }
    pthread_mutex_lock(&env->done_mutex);
    const bool wake = env->done_head != NULL && !env->woken;
    env->woken = env->woken || wake;
    env->defers = defer;
    pthread_mutex_unlock(&env->done_mutex);
    if (wake) {
        wake_loop(env);
    }
}

static struct env_disk_req *take(struct disk_queue *queue, bool *stopping)
{
    while (sem_wait(&queue->posted) != 0) {
        assert(errno == EINTR);
    }
    pthread_mutex_lock(&queue->mutex);
    struct env_disk_req *req = queue->head;
    if (req != NULL) {
        queue->head = req_next(req);
    }
    *stopping = queue->stop;
    pthread_mutex_unlock(&queue->mutex);
    return req;
}

/* Work for snapshots has a lower priority than the loop and the log. */
#define BACKGROUND_NICE 10

static void *thread_main(void *arg)
{
    static const char *const names[DISK_CLASSES] = {"disk-write", "disk-read", "disk-name", "disk-bulk", "work"};
    struct disk_thread *thread = arg;
    struct env_uv *env = thread->env;
    prctl(PR_SET_NAME, names[thread->class]);
    if (thread->class == DISK_BULK || thread->class == DISK_WORK) {
        (void)setpriority(PRIO_PROCESS, 0, BACKGROUND_NICE); /* on Linux this affects this thread alone; no harm if it
                                                              * is refused */
    }
    for (;;) {
        bool stopping;
        struct env_disk_req *req = take(&thread->queue, &stopping);
        if (req == NULL) {
            break;
        }
        if (is_close(req) && !stopping && env_uv_file_shrink(req->file)) {
            enqueue(env, thread->class, req); /* requeue it behind requests that others wait for */
        } else if (is_close(req)) {
            (void)run(env, req); /* frees the request; nobody waits for it */
        } else {
            done(env, req, stopping ? ENV_CANCELED : run(env, req), thread->class == DISK_WRITES);
        }
    }
    pthread_mutex_lock(&env->done_mutex);
    env->exited++;
    pthread_mutex_unlock(&env->done_mutex);
    wake_loop(env);
    return NULL;
}

static enum disk_class class_of(const struct env_disk_req *req)
{
    switch (req->op) {
    case ENV_DISK_WRITE:
        return req->file->bulk ? DISK_BULK : req->is_background ? DISK_NAMES : DISK_WRITES;
    case ENV_DISK_READ:
        return req->file->bulk ? DISK_BULK : DISK_READS;
    case ENV_DISK_OPEN: /* a write may wait for it, so it must not queue behind the creation of a file */
        return DISK_READS;
    case ENV_DISK_SYNC:
        return DISK_BULK;
    case ENV_DISK_WORK:
        return DISK_WORK;
    case ENV_DISK_BULK_CREATE:
    case ENV_DISK_BULK_OPEN:
    case ENV_DISK_CREATE:
    case ENV_DISK_RENAME:
    case ENV_DISK_REMOVE:
        break;
    }
    return DISK_NAMES;
}

static bool uses_file(const struct env_disk_req *req)
{
    return req->op == ENV_DISK_WRITE || req->op == ENV_DISK_READ || req->op == ENV_DISK_SYNC;
}

void env_uv_submit(struct env *base, struct env_disk_req *req)
{
    struct env_uv *env = (struct env_uv *)base;
    assert(req->cb != NULL);
    if (req->op == ENV_DISK_WRITE || req->op == ENV_DISK_READ) {
        assert(req->offset % ENV_BLOCK == 0);
        assert(req->len % ENV_BLOCK == 0);
        assert((uintptr_t)req->buf % ENV_BLOCK == 0);
    }
    if (uses_file(req)) {
        assert(!req->file->closing);
        req->file->pending++;
    }
    if (env->closing) {
        done(env, req, ENV_CANCELED, false);
        return;
    }
    if (req->lane == 0) {
        enqueue(env, class_of(req), req);
        return;
    }
    assert(env->has_lanes);
    assert(req->lane < ENV_WRITE_LANES);
    assert(class_of(req) == DISK_WRITES);
    enqueue(env, DISK_CLASSES + req->lane - 1, req);
}

static void file_close_now(struct env_uv *env, struct env_file *file)
{
    if (env->threads_joined) {
        close(file->fd);
        free(file);
        return;
    }
    file->close_req.file = file;
    enqueue(env, DISK_NAMES, &file->close_req);
}

void env_uv_close_file(struct env *base, struct env_file *file)
{
    assert(!file->closing);
    file->closing = true;
    if (file->pending == 0) {
        file_close_now((struct env_uv *)base, file);
    }
}

static void call_back(struct env_uv *env, struct env_disk_req *req)
{
    if (req == &env->space_req) {
        env->space_pending = false;
        if (req->impl_status == ENV_OK) {
            env->space_bytes = env->space_fresh;
        }
        return;
    }
    if (uses_file(req)) {
        struct env_file *file = req->file;
        assert(file->pending > 0);
        if (--file->pending == 0 && file->closing) {
            file_close_now(env, file);
        }
    }
    req->cb(req, (enum env_status)req->impl_status);
}

void env_uv_disk_drain(struct env_uv *env)
{
    while (atomic_load(&env->has_done)) {
        pthread_mutex_lock(&env->done_mutex);
        struct env_disk_req *req = env->done_head;
        env->done_head = NULL;
        env->done_tail = NULL;
        env->woken = false;
        atomic_store(&env->has_done, false);
        pthread_mutex_unlock(&env->done_mutex);
        while (req != NULL) {
            struct env_disk_req *next = req_next(req); /* the callback may reuse the request */
            call_back(env, req);
            req = next;
        }
    }
}

static void close_left(struct env_uv *env, enum disk_class class)
{
    struct disk_queue *queue = &env->threads[class].queue;
    while (queue->head != NULL) {
        struct env_disk_req *req = queue->head;
        queue->head = req_next(req);
        assert(is_close(req));
        (void)run(env, req);
    }
}

static void done_cb(uv_poll_t *poll, int status, int events)
{
    struct env_uv *env = poll->data;
    uint64_t times;
    (void)status;
    (void)events;
    if (read(env->done_fd, &times, sizeof times) < 0) {
        assert(errno == EAGAIN || errno == EINTR); /* there is nothing, or the loop calls again */
        return;
    }
    env_uv_disk_drain(env);
    pthread_mutex_lock(&env->done_mutex);
    bool gone = env->exited == env->n_threads;
    pthread_mutex_unlock(&env->done_mutex);
    if (!gone || env->threads_joined) {
        return;
    }
    for (unsigned i = 0; i < env->n_threads; i++) {
        if (env->threads[i].started) {
            pthread_join(env->threads[i].thread, NULL);
        }
    }
    env->threads_joined = true;
    /* A file may have been submitted for closing after its thread had ended. */
    close_left(env, DISK_NAMES);
    close_left(env, DISK_BULK);
    env_uv_disk_drain(env);
    env_uv_finish_close(env);
}

static void check_cb(uv_check_t *check)
{
    env_uv_disk_drain(check->data);
}

static void queue_stop(struct disk_queue *queue)
{
    pthread_mutex_lock(&queue->mutex);
    queue->stop = true;
    pthread_mutex_unlock(&queue->mutex);
    sem_post(&queue->posted);
}

void env_uv_disk_stop(struct env_uv *env)
{
    env->closing = true;
    for (unsigned i = 0; i < env->n_threads; i++) {
        queue_stop(&env->threads[i].queue);
    }
}

static bool thread_start(struct env_uv *env, struct disk_thread *thread, enum disk_class class)
{
    thread->env = env;
    thread->class = class;
    pthread_mutex_init(&thread->queue.mutex, NULL);
    sem_init(&thread->queue.posted, 0, 0);
    pthread_attr_t attributes;
    if (pthread_attr_init(&attributes) != 0) {
        return false;
    }
    /* Stacks count against ulimit -v and -d. No thread runs commands or scripts. */
    (void)pthread_attr_setstacksize(&attributes, (size_t)1024 * 1024);
    const int error = pthread_create(&thread->thread, &attributes, thread_main, thread);
    (void)pthread_attr_destroy(&attributes);
    return error == 0;
}

/* Start threads until there are `n`. Returns false if not all could be started. */
static bool threads_start(struct env_uv *env, unsigned n)
{
    unsigned failed = 0;
    sigset_t all;
    sigset_t before;

    sigfillset(&all); /* the main thread handles signals */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    for (unsigned i = env->n_threads; i < n; i++) {
        struct disk_thread *thread = &env->threads[i];
        thread->started = thread_start(env, thread, i < DISK_CLASSES ? (enum disk_class)i : DISK_WRITES);
        failed += !thread->started;
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    env->n_threads = n;
    pthread_mutex_lock(&env->done_mutex);
    env->exited += failed;
    pthread_mutex_unlock(&env->done_mutex);
    return failed == 0;
}

/* Lanes are opened only with O_DIRECT. Otherwise each fdatasync also waits for the other writes, and may take the error
 * of one of them, which would then count as durable. */
struct env_write_budget *env_uv_open_lanes(struct env *base)
{
    static _Thread_local struct env_write_budget budget; /* all groups of a process run on one loop */
    struct env_uv *env = (struct env_uv *)base;

    if (env->direct && !env->closing && env->n_threads < DISK_THREADS_MAX) {
        env->has_lanes = threads_start(env, DISK_THREADS_MAX);
    }
    return env->has_lanes ? &budget : NULL;
}

/* Starts polling for finished requests. Returns false on failure, and then leaves no handle to close. */
static bool poll_start(struct env_uv *env)
{
    env->done_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (env->done_fd < 0 || uv_poll_init(env->loop, &env->done_poll, env->done_fd) != 0) {
        return false;
    }
    env->handles = 2;
    (void)uv_check_init(env->loop, &env->done_check); /* neither call can fail */
    (void)uv_check_start(&env->done_check, check_cb);
    env->done_check.data = env;
    env->done_poll.data = env;
    const int status = uv_poll_start(&env->done_poll, UV_READABLE, done_cb);
    assert(status == 0); /* only selects the events, so it can't fail */
    return true;
}

enum env_status env_uv_disk_start(struct env_uv *env)
{
    pthread_mutex_init(&env->done_mutex, NULL);
    if (!poll_start(env)) {
        return ENV_NO_MEMORY;
    }
    if (!threads_start(env, DISK_CLASSES)) {
        env_uv_disk_stop(env); /* closes as after env_uv_close, without a callback */
        wake_loop(env);
        return ENV_NO_MEMORY;
    }
    return ENV_OK;
}

uint64_t env_uv_free_bytes(struct env *base)
{
    struct env_uv *env = (struct env_uv *)base;
    uint64_t now_us = env_uv_now_us(base);
    if (env->space_at_us == 0) {
        env->space_bytes = env_uv_file_space(env);
        env->space_at_us = now_us;
    } else if (now_us - env->space_at_us > ENV_UV_SPACE_FRESH_US && !env->space_pending && !env->closing) {
        env->space_at_us = now_us;
        env->space_pending = true;
        enqueue(env, DISK_NAMES, &env->space_req);
    }
    return env->space_bytes;
}
