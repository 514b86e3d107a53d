#include "cmd/lockstepd/util/io_thread.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdalign.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "cmd/lockstepd/util/detached.h"
#include "cmd/lockstepd/util/wall_clock.h"

struct io_call {
    struct io_call *next;
    int (*run)(const void *arg);
    int *result; /* where the result goes, or NULL if the caller has stopped waiting */
    uint64_t submitted_ms;
    size_t bytes;
    alignas(max_align_t) char arg[];
};

static void *thread_main(void *arg)
{
    struct io_thread *t = arg;

    (void)prctl(PR_SET_NAME, "disk-small");
    pthread_mutex_lock(&t->mutex);
    for (;;) {
        while (t->first == NULL) {
            pthread_cond_wait(&t->changed, &t->mutex);
        }
        struct io_call *call = t->first;
        pthread_mutex_unlock(&t->mutex);
        const int result = call->run(call->arg);
        pthread_mutex_lock(&t->mutex);
        if (call->result != NULL) {
            *call->result = result != EINPROGRESS ? result : EIO;
        } else if (result != 0) {
            t->late_failures++;
            t->late_error = result;
        }
        t->first = call->next;
        t->bytes -= call->bytes;
        free(call);
        pthread_cond_broadcast(&t->changed);
    }
    return NULL;
}

/* Waits for the end of a call. Returns false if the oldest call has been pending for `wait_ms` already. */
static bool await_change(struct io_thread *t, unsigned wait_ms)
{
    const uint64_t end_ms = t->first->submitted_ms + wait_ms;
    const struct timespec end = {.tv_sec = (time_t)(end_ms / 1000), .tv_nsec = (long)(end_ms % 1000) * 1000000};

    if (monotonic_ms() >= end_ms) {
        return false;
    }
    (void)pthread_cond_clockwait(&t->changed, &t->mutex, CLOCK_MONOTONIC, &end);
    return true;
}

static int submit_and_wait(struct io_thread *t, struct io_call *call, unsigned wait_ms)
{
    int result = EINPROGRESS;

    call->result = &result;
    *(t->first == NULL ? &t->first : &t->last->next) = call;
    t->last = call;
    t->bytes += call->bytes;
    pthread_cond_broadcast(&t->changed);
    while (result == EINPROGRESS && await_change(t, wait_ms)) {
    }
    if (result == EINPROGRESS) {
        call->result = NULL;
    }
    return result;
}

int io_thread_call(struct io_thread *t, int (*run)(const void *arg), const void *arg, size_t len, unsigned wait_ms)
{
    struct io_call *call = malloc(sizeof *call + len);
    int result = ENOBUFS;

    pthread_mutex_lock(&t->mutex);
    t->is_started = t->is_started || detached_run(thread_main, t);
    if (call != NULL && t->is_started && t->bytes < IO_THREAD_QUEUE_BYTES) {
        *call = (struct io_call){.run = run, .submitted_ms = monotonic_ms(), .bytes = sizeof *call + len};
        memcpy(call->arg, arg, len);
        result = submit_and_wait(t, call, wait_ms);
    } else {
        result = t->first == NULL ? run(arg) : result; /* run it here: an out-of-memory error must still be logged */
        free(call);
    }
    pthread_mutex_unlock(&t->mutex);
    return result;
}

bool io_thread_drain(struct io_thread *t, unsigned wait_ms)
{
    pthread_mutex_lock(&t->mutex);
    while (t->first != NULL && await_change(t, wait_ms)) {
    }
    const bool is_empty = t->first == NULL;
    pthread_mutex_unlock(&t->mutex);
    return is_empty;
}

uint64_t io_thread_late_failures(struct io_thread *t, int *error)
{
    pthread_mutex_lock(&t->mutex);
    const uint64_t n = t->late_failures;
    *error = t->late_error;
    pthread_mutex_unlock(&t->mutex);
    return n;
}

struct reopening {
    int fd;
    unsigned mode;
    char path[PATH_MAX];
};

static int reopen_cb(const void *arg)
{
    const struct reopening *r = arg;
    const int fd = open(r->path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, r->mode);

    if (fd < 0) {
        return errno;
    }
    const int error = dup3(fd, r->fd, O_CLOEXEC) >= 0 ? 0 : errno;
    (void)close(fd);
    return error;
}

bool io_thread_reopen(struct io_thread *t, int fd, const char *path, unsigned mode)
{
    struct reopening r = {.fd = fd, .mode = mode};

    (void)snprintf(r.path, sizeof r.path, "%s", path);
    errno = io_thread_call(t, reopen_cb, &r, sizeof r, IO_THREAD_WAIT_MS);
    return errno == 0 || errno == EINPROGRESS;
}
