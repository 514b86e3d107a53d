#include "cmd/lockstepd/util/disk_work.h"

#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "cmd/lockstepd/util/io_thread.h"

/* The most jobs that run at once in libuv's pool of four threads. The pool is process-wide, and so is the state
 * below. */
#define RUNNING_MAX 2u
/* How long to wait for statvfs if an earlier result can be used instead. */
#define SPACE_WAIT_MS 20u

static unsigned running;
static struct disk_work *first_waiting, *last_waiting;
static struct io_thread writer = IO_THREAD_INIT, measurer = IO_THREAD_INIT;
static _Atomic uint64_t total_bytes, free_bytes;

static void start_waiting(void);

static void done_cb(uv_work_t *uv_work, int status)
{
    const struct disk_work *work = (struct disk_work *)(void *)uv_work;

    running--;
    start_waiting();
    work->done(uv_work, status);
}

static void start_waiting(void)
{
    while (running < RUNNING_MAX && first_waiting != NULL) {
        struct disk_work *work = first_waiting;
        first_waiting = work->next;
        running++;
        (void)uv_queue_work(work->work.loop, &work->work, work->run, done_cb); /* fails only without a callback */
    }
}

void disk_work_queue(uv_loop_t *loop, struct disk_work *work, uv_work_cb run, uv_after_work_cb done)
{
    work->work.loop = loop;
    work->run = run;
    work->done = done;
    work->next = NULL;
    *(first_waiting == NULL ? &first_waiting : &last_waiting->next) = work;
    last_waiting = work;
    start_waiting();
}

struct file_write {
    bool (*write)(const char *dir, const char *name, const void *bytes, size_t len);
    char dir[PATH_MAX], name[NAME_MAX + 1];
    size_t len;
    char bytes[];
};

static int write_cb(const void *arg)
{
    const struct file_write *w = arg;

    return w->write(w->dir, w->name, w->bytes, w->len) ? 0 : errno;
}

int disk_work_write(bool (*write)(const char *dir, const char *name, const void *bytes, size_t len), const char *dir,
                    const char *name, const void *bytes, size_t len)
{
    struct file_write *w = malloc(sizeof *w + len);

    if (w == NULL) {
        return ENOMEM;
    }
    *w = (struct file_write){.write = write, .len = len};
    (void)snprintf(w->dir, sizeof w->dir, "%s", dir);
    (void)snprintf(w->name, sizeof w->name, "%s", name);
    memcpy(w->bytes, bytes, len);
    const int result = io_thread_call(&writer, write_cb, w, sizeof *w + len, IO_THREAD_WAIT_MS);
    free(w);
    return result;
}

bool disk_work_drain(unsigned wait_ms)
{
    return io_thread_drain(&writer, wait_ms);
}

uint64_t disk_work_late_failures(int *error)
{
    return io_thread_late_failures(&writer, error);
}

static int measure_cb(const void *dir)
{
    struct statvfs disk;

    if (statvfs(dir, &disk) == 0) {
        free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
        total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    }
    return 0;
}

struct disk_space disk_work_space(const char *dir)
{
    if (io_thread_drain(&measurer, 0)) {
        (void)io_thread_call(&measurer, measure_cb, dir, strlen(dir) + 1,
                             total_bytes != 0 ? SPACE_WAIT_MS : IO_THREAD_WAIT_MS);
    }
    return (struct disk_space){total_bytes, free_bytes};
}
