/* A thread that makes blocking file calls for the event loop, in the order of their submission.
 *
 * The caller waits for its call, so on a sound disk it behaves like a direct one. But nobody waits once the oldest
 * unfinished call is older than the caller's limit. So a disk that hangs delays the loop once, briefly, and later calls
 * queue up to a bound. The thread starts with the first call, and ends with the process. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_IO_THREAD_H
#define LOCKSTEP_LOCKSTEPD_UTIL_IO_THREAD_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A usual limit: above the time of a few syncs, and below the default election timeout. */
#define IO_THREAD_WAIT_MS 250u
/* While the queue holds this much, further calls are refused. */
#define IO_THREAD_QUEUE_BYTES ((size_t)1024 * 1024)

/* Needs static storage. */
struct io_thread {
    /* private */
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct io_call *first, *last;
    size_t bytes;
    bool is_started;
    uint64_t late_failures;
    int late_error;
};
#define IO_THREAD_INIT                                                                                                 \
    {                                                                                                                  \
        .mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER                                        \
    }

/* Calls `run` with a copy of the `len` bytes at `arg`, and returns its result, which is 0 or an errno. Returns
 * EINPROGRESS if the call goes on in the background, and ENOBUFS if the call is not made. */
int io_thread_call(struct io_thread *t, int (*run)(const void *arg), const void *arg, size_t len, unsigned wait_ms);
/* Waits for all calls, until the oldest one is `wait_ms` old. Returns true if none is left. */
bool io_thread_drain(struct io_thread *t, unsigned wait_ms);
/* Returns the number of calls that have failed after EINPROGRESS. `*error` is the result of the last one. */
uint64_t io_thread_late_failures(struct io_thread *t, int *error);
/* Opens `path` for appending, in place of the file that `fd` refers to. Returns false and sets errno on failure. */
bool io_thread_reopen(struct io_thread *t, int fd, const char *path, unsigned mode);

#endif
