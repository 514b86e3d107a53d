/* Each kind of work has a queue and threads of its own, so that no client's read waits behind a snapshot or a write.
 * A thread links a finished request into the done list, and wakes the loop by an eventfd. */
#include "cmd/lockstepd/node/tier/scratch.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "cmd/files/scratch_file.h"
#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/config/usage.h"

enum queue_kind { QUEUE_READS, QUEUE_READ_AHEAD, QUEUE_WRITES, QUEUES };
static const struct {
    const char *name;
    unsigned n_threads;
} kinds[QUEUES] = {{"tier-read", 8}, {"tier-ahead", 2}, {"tier-write", 1}};
#define THREADS 11u
/* The threads only make system calls, and their stacks count against ulimit -v and -d. */
#define STACK_BYTES ((size_t)256 * 1024)

/* After a write, the next one waits for this multiple of its duration, which leaves the disk to the log for half or
 * three quarters of the time. An urgent write does not wait. */
#define REST_TIMES_SPILL 1u
#define REST_TIMES_IDLE 3u
#define REST_US_MAX 100000u
#define UPKEEP_US 500000u
/* The mean time of reads, and a failed write, are forgotten after so long. */
#define FORGET_US 5000000u

struct io_list {
    struct store_tier_io *first, *last;
};

struct io_queue {
    struct scratch *scratch;
    enum queue_kind kind;
    pthread_cond_t posted;
    struct io_list waiting;
    unsigned n_requests;  /* the number of waiting or running requests */
    uint64_t progress_us; /* when a request last ended, or arrived at an empty queue */
};

struct scratch {
    struct scratch_file file;                                                /* must be the first member */
    void (*run)(struct store_tier_device *device, struct store_tier_io *io); /* the file's own `run` */
    const struct config *config;
    pthread_t threads[THREADS];
    unsigned n_threads;
    int done_fd;
    uv_poll_t done_poll;
    bool is_attached, is_detaching;
    unsigned n_submitted;              /* submitted requests whose callback has not run yet */
    struct store_tier_io upkeep;       /* recognised by its address */
    uint64_t upkeep_us;                /* when `upkeep` is due; UINT64_MAX while it runs */
    uint64_t last_reads, last_busy_us; /* the counters at the last tick that had reads */
    uint64_t last_read_us;             /* the time of that tick */
    pthread_mutex_t mutex;             /* protects all fields below */
    struct io_queue queues[QUEUES];
    struct io_list done;
    bool stops;
    struct scratch_status status;
    uint64_t client_reads, client_busy_us; /* these count only STORE_TIER_READ requests */
    uint64_t first_failure_us, last_failure_us;
};

static uint64_t now_us(void)
{
    return uv_hrtime() / 1000;
}

static void list_append(struct io_list *list, struct store_tier_io *io)
{
    io->next = NULL;
    *(list->first != NULL ? &list->last->next : &list->first) = io;
    list->last = io;
}

static enum queue_kind queue_of(const struct store_tier_io *io)
{
    return io->kind == STORE_TIER_READ         ? QUEUE_READS
           : io->kind == STORE_TIER_READ_AHEAD ? QUEUE_READ_AHEAD
                                               : QUEUE_WRITES;
}

/* --- Any thread --------------------------------------------------------------------------------------------------- */

/* Adds a finished request to the statistics. The caller must hold the mutex. */
static void count(struct scratch *s, const struct store_tier_io *io, uint64_t began_us, uint64_t ended_us)
{
    if (queue_of(io) != QUEUE_WRITES) {
        s->status.reads++;
        s->status.read_bytes += io->len;
        s->status.read_wait_us += ended_us - io->submitted_us;
        s->client_reads += io->kind == STORE_TIER_READ;
        s->client_busy_us += io->kind == STORE_TIER_READ ? ended_us - began_us : 0;
        return;
    }
    s->status.writes++;
    s->status.written_bytes += io->error == 0 ? io->len : 0;
    s->first_failure_us = s->status.error != 0 ? s->first_failure_us : ended_us;
    s->last_failure_us = ended_us;
    s->status.error = io->error;
}

static void run_cb(struct store_tier_device *device, struct store_tier_io *io)
{
    struct scratch *s = (struct scratch *)device;

    io->submitted_us = now_us();
    s->run(device, io);
    pthread_mutex_lock(&s->mutex);
    count(s, io, io->submitted_us, now_us());
    pthread_mutex_unlock(&s->mutex);
}

/* Ends the process after a fault. The log and the snapshots have all data, so a restart recovers it. */
static void fail_cb(struct store_tier_device *device, enum store_tier_fault fault, int error)
{
    const struct scratch *s = (struct scratch *)device;
    char text[LOG_LINE_MAX];

    if (fault == STORE_TIER_UNWRITABLE) {
        (void)snprintf(
            text, sizeof text,
            "fail-stop: the data does not fit into memory, and can't be written to the scratch file %.400s: %s. "
            "Check that disk and its free space, raise tier-size, or give this node more memory",
            s->file.path, strerror(error));
    } else {
        (void)snprintf(
            text, sizeof text,
            "fail-stop: a value in the scratch file %.400s %s%s. Nothing is lost: a new start loads the data "
            "from this node's snapshot and log. Check that disk, or set another tier-dir",
            s->file.path, error != 0 ? "can't be read: " : "is damaged", error != 0 ? strerror(error) : "");
    }
    log_write(s->config->log, LOG_LEVEL_ERROR, 0, text);
    if (fault == STORE_TIER_UNREADABLE && s->config->start_again != NULL) {
        s->config->start_again(s->config->log);
    }
    _exit(EXIT_IO); /* the handlers of exit() might rely on damaged state */
}

/* --- The threads -------------------------------------------------------------------------------------------------- */

/* Sleeps before the write `io`, in proportion to the last write, which ran from `began_us` to `ended_us`. */
static void rest(const struct store_tier_io *io, uint64_t began_us, uint64_t ended_us)
{
    const uint64_t times = io->kind == STORE_TIER_WRITE        ? REST_TIMES_SPILL
                           : io->kind == STORE_TIER_WRITE_IDLE ? REST_TIMES_IDLE
                                                               : 0;
    const uint64_t us = times * (ended_us - began_us), until_us = ended_us + (us < REST_US_MAX ? us : REST_US_MAX);
    const uint64_t at_us = times > 0 ? now_us() : until_us;

    if (at_us < until_us) {
        (void)nanosleep(&(struct timespec){.tv_nsec = (long)(until_us - at_us) * 1000}, NULL);
    }
}

static void keep_up(struct scratch *s)
{
    scratch_file_shrink(&s->file);
    const uint64_t usable_bytes = scratch_file_usable_bytes(&s->file);
    pthread_mutex_lock(&s->mutex);
    s->status.usable_bytes = usable_bytes;
    pthread_mutex_unlock(&s->mutex);
}

/* Waits for the queue's next request. Returns NULL if the thread must end. */
static struct store_tier_io *take(struct io_queue *queue)
{
    struct scratch *s = queue->scratch;

    pthread_mutex_lock(&s->mutex);
    while (queue->waiting.first == NULL && !s->stops) {
        pthread_cond_wait(&queue->posted, &s->mutex);
    }
    struct store_tier_io *io = queue->waiting.first;
    queue->waiting.first = io != NULL ? io->next : NULL;
    pthread_mutex_unlock(&s->mutex);
    return io;
}

static void finish(struct io_queue *queue, struct store_tier_io *io, uint64_t began_us, uint64_t ended_us)
{
    struct scratch *s = queue->scratch;

    pthread_mutex_lock(&s->mutex);
    const bool wakes = s->done.first == NULL;
    if (io != &s->upkeep) {
        count(s, io, began_us, ended_us);
    }
    queue->n_requests--;
    queue->progress_us = ended_us;
    list_append(&s->done, io);
    pthread_mutex_unlock(&s->mutex);
    if (wakes) {
        (void)eventfd_write(s->done_fd, 1);
    }
}

static void *thread_main(void *arg)
{
    struct io_queue *queue = arg;
    struct scratch *s = queue->scratch;
    uint64_t began_us = 0, ended_us = 0;

    (void)prctl(PR_SET_NAME, kinds[queue->kind].name);
    for (struct store_tier_io *io; (io = take(queue)) != NULL;) {
        if (io == &s->upkeep) {
            keep_up(s);
            finish(queue, io, 0, now_us());
            continue;
        }
        rest(io, began_us, ended_us);
        began_us = now_us();
        s->run(&s->file.device, io);
        ended_us = now_us();
        finish(queue, io, began_us, ended_us);
    }
    return NULL;
}

/* --- The loop ----------------------------------------------------------------------------------------------------- */

static void submit_cb(struct store_tier_device *device, struct store_tier_io *io)
{
    struct scratch *s = (struct scratch *)device;
    struct io_queue *queue = &s->queues[queue_of(io)];

    io->submitted_us = now_us();
    s->n_submitted++;
    pthread_mutex_lock(&s->mutex);
    queue->progress_us = queue->n_requests++ == 0 ? io->submitted_us : queue->progress_us;
    list_append(&queue->waiting, io);
    pthread_mutex_unlock(&s->mutex);
    pthread_cond_signal(&queue->posted);
}

static void close_if_idle(struct scratch *s)
{
    if (s->is_attached && s->is_detaching && s->n_submitted == 0) {
        s->is_attached = false;
        uv_close((uv_handle_t *)&s->done_poll, NULL);
    }
}

static void done_cb(uv_poll_t *poll, int status, int events)
{
    struct scratch *s = poll->data;
    eventfd_t times;

    (void)status;
    (void)events;
    (void)eventfd_read(s->done_fd, &times);
    pthread_mutex_lock(&s->mutex);
    struct store_tier_io *first = s->done.first;
    s->done.first = NULL;
    pthread_mutex_unlock(&s->mutex);
    for (struct store_tier_io *io = first, *next; io != NULL; io = next) {
        next = io->next;
        s->n_submitted--;
        if (io == &s->upkeep) {
            s->upkeep_us = now_us() + UPKEEP_US;
        } else {
            io->done(io);
        }
    }
    close_if_idle(s);
}

static uint32_t ms_since(uint64_t since_us, uint64_t at_us)
{
    return at_us > since_us ? (uint32_t)((at_us - since_us) / 1000) : 0;
}

void scratch_tick(struct scratch *s, struct scratch_status *status)
{
    const uint64_t at_us = now_us();

    if (s->is_attached && !s->is_detaching && at_us >= s->upkeep_us) {
        s->upkeep_us = UINT64_MAX;
        submit_cb(&s->file.device, &s->upkeep);
    }
    pthread_mutex_lock(&s->mutex);
    if (s->client_reads > s->last_reads) {
        const uint64_t us = (s->client_busy_us - s->last_busy_us) / (s->client_reads - s->last_reads);
        s->status.read_us = (uint32_t)((7 * (uint64_t)s->status.read_us + (us < FORGET_US ? us : FORGET_US)) / 8);
        s->last_reads = s->client_reads;
        s->last_busy_us = s->client_busy_us;
        s->last_read_us = at_us;
    }
    s->status.read_us = at_us < s->last_read_us + FORGET_US ? s->status.read_us : 0;
    s->status.error = at_us < s->last_failure_us + FORGET_US ? s->status.error : 0;
    *status = s->status;
    status->failing_ms = status->error != 0 ? 1 + ms_since(s->first_failure_us, at_us) : 0;
    for (const struct io_queue *queue = s->queues; queue < s->queues + QUEUES; queue++) {
        const uint32_t ms = queue->n_requests > 0 ? ms_since(queue->progress_us, at_us) : 0;
        status->stall_ms = ms > status->stall_ms ? ms : status->stall_ms;
    }
    pthread_mutex_unlock(&s->mutex);
    status->used_bytes = scratch_file_used_bytes(&s->file);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void warn_of_disk(const struct scratch *s)
{
    const struct config *c = s->config;
    char text[LOG_LINE_MAX];

    if (s->file.is_in_memory) {
        (void)snprintf(text, sizeof text,
                       "tier-dir %.400s is in memory (tmpfs), so tiering saves none: put it on an SSD", c->tier_dir);
        log_write(c->log, LOG_LEVEL_WARNING, 0, text);
    }
    if (s->status.usable_bytes + STORE_TIER_SEGMENT_BYTES <= c->tier_bytes) {
        (void)snprintf(text, sizeof text,
                       "tier-size is %llu MB, but tier-dir %.400s has only %llu MB free, so this node holds less data",
                       (unsigned long long)c->tier_bytes >> 20, c->tier_dir,
                       (unsigned long long)s->status.usable_bytes >> 20);
        log_write(c->log, LOG_LEVEL_WARNING, 0, text);
    }
}

int scratch_open(const struct config *config, struct scratch **scratch)
{
    struct scratch *s = calloc(1, sizeof *s);
    const int error = s != NULL ? scratch_file_open(&s->file, config->tier_dir, config->tier_bytes, true) : ENOMEM;

    if (error != 0) {
        free(s);
        return error;
    }
    s->config = config;
    s->done_fd = -1;
    s->run = s->file.device.run;
    s->file.device.run = run_cb;
    s->file.device.submit = submit_cb;
    s->file.device.fail = fail_cb;
    s->upkeep.kind = STORE_TIER_WRITE_URGENT;
    s->status.usable_bytes = scratch_file_usable_bytes(&s->file);
    pthread_mutex_init(&s->mutex, NULL);
    for (unsigned i = 0; i < QUEUES; i++) {
        s->queues[i] = (struct io_queue){.scratch = s, .kind = (enum queue_kind)i, .posted = PTHREAD_COND_INITIALIZER};
    }
    warn_of_disk(s);
    *scratch = s;
    return 0;
}

static bool start_threads(struct scratch *s)
{
    pthread_attr_t attributes;
    sigset_t all, before;
    bool has_started = true;

    if (pthread_attr_init(&attributes) != 0) {
        return false;
    }
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    (void)sigfillset(&all); /* the main thread handles signals */
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    for (unsigned kind = 0; kind < QUEUES; kind++) {
        for (unsigned i = 0; i < kinds[kind].n_threads && has_started; i++) {
            has_started = pthread_create(&s->threads[s->n_threads], &attributes, thread_main, &s->queues[kind]) == 0;
            s->n_threads += has_started;
        }
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attributes);
    return has_started;
}

uint64_t scratch_stack_bytes(void)
{
    return THREADS * STACK_BYTES;
}

bool scratch_attach(struct scratch *s, uv_loop_t *loop)
{
    s->done_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    s->is_attached = s->done_fd >= 0 && uv_poll_init(loop, &s->done_poll, s->done_fd) == 0;
    s->done_poll.data = s;
    return s->is_attached && uv_poll_start(&s->done_poll, UV_READABLE, done_cb) == 0 && start_threads(s);
}

void scratch_detach(struct scratch *s)
{
    s->is_detaching = true;
    close_if_idle(s);
}

void scratch_close(struct scratch *s)
{
    if (s == NULL) {
        return;
    }
    pthread_mutex_lock(&s->mutex);
    s->stops = true;
    pthread_mutex_unlock(&s->mutex);
    for (unsigned i = 0; i < QUEUES; i++) {
        pthread_cond_broadcast(&s->queues[i].posted);
    }
    for (unsigned i = 0; i < s->n_threads; i++) {
        pthread_join(s->threads[i], NULL);
    }
    if (s->done_fd >= 0) {
        (void)close(s->done_fd);
    }
    scratch_file_close(&s->file);
    free(s);
}

struct store_tier_device *scratch_device(struct scratch *s)
{
    return &s->file.device;
}
