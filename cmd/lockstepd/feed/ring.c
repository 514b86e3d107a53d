#include "cmd/lockstepd/feed/ring.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/refusable.h"
#include "cmd/lockstepd/feed/ring_file.h"
#include "cmd/lockstepd/util/disk_work.h"

#define FILES 16u                            /* the approximate number of files in the ring */
#define FILE_BYTES_MIN ((uint64_t)64 * 1024) /* so that a small ring works, too */
#define FILE_BYTES_MAX ((uint64_t)1024 * 1024 * 1024)
#define KEPT_BYTES_MAX ((size_t)1024 * 1024) /* the most written blocks kept in memory for current readers */
#define JOB_BYTES_MIN ((size_t)256 * 1024)   /* batch writes, to wake the writer thread less often */
#define WAITING_BYTES_MAX ((size_t)64 * 1024 * 1024)
#define JOB_BLOCKS_MAX 64u

enum block_state { BLOCK_WAITS, BLOCK_IS_WRITTEN_NOW, BLOCK_WRITTEN };

struct block {
    struct feed_location location;
    char *events; /* NULL if the events are only in the file */
    enum block_state state;
    bool dropped; /* the block was dropped while it was being written */
};

/* The work of the writer thread, which owns `file` while it runs. */
struct job {
    struct disk_work work;
    struct feed_ring *ring;
    struct block *blocks[JOB_BLOCKS_MAX];
    unsigned n;
    uint64_t remove_below; /* files with lower numbers are removed; 0 removes none */
    bool syncs;
    int error; /* an errno value, or 0 on success */
    struct ring_file file;
};

struct feed_ring {
    uv_loop_t *loop;
    char *dir;
    struct log *log;
    uint64_t bytes_max;
    struct block **blocks; /* from `first` on, the oldest first */
    size_t first, n, capacity;
    size_t n_cold;            /* how many of the blocks are only in files */
    size_t kept, waiting;     /* bytes of blocks in memory: already written, and not yet written */
    uint64_t begin, end;      /* the range of revisions in the ring */
    uint64_t bytes;           /* the total size of the files */
    uint64_t oldest, newest;  /* the numbers of the oldest and the newest file */
    uint64_t removed;         /* files below this one are gone */
    uint32_t newest_len;      /* the newest file's length, or 0 if the next block begins a new file */
    uint64_t written, synced; /* the revisions up to which events are written, and synced */
    uint64_t sync_to;         /* the revision up to which a sync was requested */
    bool is_busy;             /* the job runs */
    bool has_failed;          /* the last job has failed */
    struct job job;
    void (*closed)(void *ctx);
    void *closed_ctx;
};

static void work_on(struct feed_ring *ring);

static void say(const struct feed_ring *ring, int level, const char *what, int error)
{
    char text[LOG_LINE_MAX];

    (void)snprintf(text, sizeof text, "change feed: %s%s%s", what, error != 0 ? ": " : "",
                   error != 0 ? strerror(error) : "");
    log_write(ring->log, level, 0, text);
}

/* --- Blocks ------------------------------------------------------------------------------------------------------- */

static struct block *block_at(const struct feed_ring *ring, size_t i)
{
    return ring->blocks[ring->first + i];
}

static void block_free(struct block *block)
{
    free(block->events);
    free(block);
}

/* Appends a block to the ring. Returns false if memory is exhausted. */
static bool push(struct feed_ring *ring, struct block *block)
{
    if (ring->first > 0 && ring->first + ring->n == ring->capacity) {
        memmove(ring->blocks, ring->blocks + ring->first, ring->n * sizeof(struct block *));
        ring->first = 0;
    }
    if (ring->n == ring->capacity &&
        !ARRAY_RESIZE(ring->blocks, ring->capacity, ring->capacity == 0 ? 64 : 2 * ring->capacity)) {
        return false;
    }
    ring->blocks[ring->first + ring->n++] = block;
    ring->bytes += block->location.len;
    return true;
}

static void drop_oldest(struct feed_ring *ring)
{
    struct block *block = block_at(ring, 0);

    ring->first++;
    ring->n--;
    ring->n_cold -= ring->n_cold > 0;
    ring->begin = block->location.end;
    ring->bytes -= block->location.len;
    if (block->state == BLOCK_WRITTEN) {
        ring->kept -= block->events != NULL ? block->location.len : 0;
    } else {
        ring->waiting -= block->location.len;
    }
    if (block->state == BLOCK_IS_WRITTEN_NOW) {
        block->dropped = true; /* done_cb frees it */
    } else {
        block_free(block);
    }
}

/* Bring the ring below its size limit by dropping its oldest files. */
static void shrink(struct feed_ring *ring)
{
    while (ring->bytes > ring->bytes_max && ring->oldest < ring->newest) {
        while (ring->n > 0 && block_at(ring, 0)->location.file == ring->oldest) {
            drop_oldest(ring);
        }
        ring->oldest++;
    }
}

/* Free the memory of old blocks that have been written to files. */
static void cool(struct feed_ring *ring)
{
    while (ring->kept > KEPT_BYTES_MAX && ring->n_cold < ring->n) {
        struct block *block = block_at(ring, ring->n_cold);
        assert(block->state == BLOCK_WRITTEN);
        ring->kept -= block->location.len;
        free(block->events);
        block->events = NULL;
        ring->n_cold++;
    }
}

void feed_ring_reset(struct feed_ring *ring, uint64_t revision)
{
    while (ring->n > 0) {
        drop_oldest(ring);
    }
    ring->begin = revision;
    ring->end = revision;
    ring->written = revision;
    ring->synced = revision;
    ring->oldest = ring->newest + 1;
    ring->newest = ring->oldest;
    ring->newest_len = 0;
    work_on(ring);
}

static void give_up(struct feed_ring *ring, const char *why, int error)
{
    if (!ring->has_failed) {
        say(ring, LOG_LEVEL_WARNING, why, error);
    }
    ring->has_failed = true;
    feed_ring_reset(ring, ring->end);
}

static void location(struct feed_ring *ring, struct feed_location *location)
{
    const uint64_t share = ring->bytes_max / FILES;
    const uint64_t file_bytes = share < FILE_BYTES_MIN   ? FILE_BYTES_MIN
                                : share < FILE_BYTES_MAX ? share
                                                         : FILE_BYTES_MAX;

    if (ring->newest_len > 0 && ring->newest_len + location->len > file_bytes) {
        ring->newest++;
        ring->newest_len = 0;
    }
    ring->newest_len = ring->newest_len == 0 ? RING_FILE_HEAD_BYTES : ring->newest_len;
    location->file = ring->newest;
    location->at = ring->newest_len;
    ring->newest_len += RING_BLOCK_HEAD_BYTES + location->len;
}

void feed_ring_add(struct feed_ring *ring, uint64_t end, struct resp_buffer *events)
{
    struct block *block = calloc(1, sizeof *block);

    assert(end >= ring->end);
    const bool lacks_memory = block == NULL || events->failed || !refusable_admits(ring->waiting, events->len);
    if (lacks_memory || ring->waiting > WAITING_BYTES_MAX) {
        free(block);
        ring->end = end;
        give_up(ring, lacks_memory ? "out of memory" : "the disk is too slow: older changes are lost", 0);
        resp_buffer_fini(events);
        resp_buffer_init(events);
        return;
    }
    block->location = (struct feed_location){.begin = ring->end, .end = end, .len = (uint32_t)events->len};
    block->events = events->data;
    resp_buffer_init(events);
    location(ring, &block->location);
    ring->end = end;
    ring->waiting += block->location.len;
    if (!push(ring, block)) {
        ring->waiting -= block->location.len;
        block_free(block);
        give_up(ring, "out of memory", 0);
        return;
    }
    shrink(ring);
    work_on(ring);
}

/* --- The other thread --------------------------------------------------------------------------------------------- */

static void work_cb(uv_work_t *work)
{
    struct job *job = work->data;

    if (job->remove_below != 0) {
        ring_files_remove(job->ring->dir, job->remove_below);
    }
    for (unsigned i = 0; i < job->n && job->error == 0; i++) {
        job->error = ring_file_write(&job->file, &job->blocks[i]->location, job->blocks[i]->events);
    }
    if (job->syncs && job->error == 0) {
        job->error = ring_file_sync(&job->file);
    }
}

static void mark_blocks_written(struct feed_ring *ring)
{
    for (unsigned i = 0; i < ring->job.n; i++) {
        struct block *block = ring->job.blocks[i];
        if (block->dropped) {
            block_free(block);
            continue;
        }
        block->state = BLOCK_WRITTEN;
        ring->waiting -= block->location.len;
        ring->kept += block->location.len;
        ring->written = block->location.end;
    }
}

static void finish(struct feed_ring *ring);

static void done_cb(uv_work_t *work, int status)
{
    struct job *job = work->data;
    struct feed_ring *ring = job->ring;

    (void)status;
    ring->is_busy = false;
    mark_blocks_written(ring);
    if (ring->closed != NULL) {
        finish(ring);
        return;
    }
    if (job->error != 0) {
        give_up(ring, "can't write the files: older changes are lost", job->error);
        return;
    }
    ring->has_failed = ring->has_failed && job->n == 0;
    ring->synced = job->syncs ? ring->written : ring->synced;
    cool(ring);
    work_on(ring);
}

static unsigned take_blocks(struct feed_ring *ring)
{
    unsigned n = 0;
    size_t i = ring->n;

    while (i > 0 && block_at(ring, i - 1)->state == BLOCK_WAITS) {
        i--;
    }
    for (; i < ring->n && n < JOB_BLOCKS_MAX; i++) {
        ring->job.blocks[n] = block_at(ring, i);
        ring->job.blocks[n++]->state = BLOCK_IS_WRITTEN_NOW;
    }
    return n;
}

static void work_on(struct feed_ring *ring)
{
    struct job *job = &ring->job;

    if (ring->is_busy || ring->closed != NULL) {
        return;
    }
    const bool syncs = ring->synced < ring->sync_to && ring->synced < ring->end;
    job->n = syncs || ring->waiting >= JOB_BYTES_MIN ? take_blocks(ring) : 0;
    job->remove_below = ring->removed < ring->oldest ? ring->oldest : 0;
    job->syncs = syncs;
    job->error = 0;
    if (job->n == 0 && job->remove_below == 0 && !job->syncs) {
        return;
    }
    ring->removed = ring->oldest;
    ring->is_busy = true;
    disk_work_queue(ring->loop, &job->work, work_cb, done_cb);
}

void feed_ring_sync(struct feed_ring *ring)
{
    ring->sync_to = ring->end;
    work_on(ring);
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

unsigned feed_ring_find(const struct feed_ring *ring, uint64_t revision, struct feed_location *places, unsigned max)
{
    size_t low = 0, high = ring->n;
    unsigned n = 0;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (block_at(ring, middle)->location.end <= revision) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; low < ring->n && n < max; low++) {
        places[n] = block_at(ring, low)->location;
        places[n++].events = block_at(ring, low)->events;
    }
    return n;
}

bool feed_ring_read(const char *dir, const struct feed_location *location, struct resp_buffer *events)
{
    return ring_file_read(dir, location, events);
}

void feed_ring_drop(struct feed_ring *ring, const struct feed_location *location)
{
    if (location->begin < ring->begin) {
        return;
    }
    say(ring, LOG_LEVEL_WARNING, "a file is damaged: older changes are lost", 0);
    while (ring->n > 0 && block_at(ring, 0)->location.begin <= location->begin) {
        drop_oldest(ring);
    }
}

uint64_t feed_ring_begin(const struct feed_ring *ring)
{
    return ring->begin;
}

uint64_t feed_ring_end(const struct feed_ring *ring)
{
    return ring->end;
}

uint64_t feed_ring_bytes(const struct feed_ring *ring)
{
    return ring->bytes;
}

uint64_t feed_ring_synced(const struct feed_ring *ring)
{
    return ring->synced;
}

/* --- Begin and end ------------------------------------------------------------------------------------------------ */

/* Add a block found in a file. If there is a gap before it, all earlier blocks are dropped. */
static bool found_cb(void *ctx, const struct feed_location *found)
{
    struct feed_ring *ring = ctx;
    struct block *block = calloc(1, sizeof *block);

    if (block == NULL) {
        return false;
    }
    while (ring->n > 0 && found->begin != ring->end) {
        drop_oldest(ring);
    }
    *block = (struct block){.location = *found, .state = BLOCK_WRITTEN};
    if (!push(ring, block)) {
        free(block);
        return false;
    }
    ring->n_cold++;
    ring->begin = ring->n == 1 ? found->begin : ring->begin;
    ring->end = found->end;
    ring->oldest = ring->n == 1 ? found->file : ring->oldest;
    return true;
}

struct feed_ring *feed_ring_open(uv_loop_t *loop, const char *dir, const uint8_t group[FEED_RING_UUID_BYTES],
                                 uint64_t bytes_max, struct log *log)
{
    struct feed_ring *ring = calloc(1, sizeof *ring);
    struct ring_files files = {.found = found_cb, .ctx = ring};

    if (ring == NULL) {
        return NULL;
    }
    *ring = (struct feed_ring){.loop = loop, .dir = strdup(dir), .log = log, .bytes_max = bytes_max};
    ring->job.ring = ring;
    ring->job.work.work.data = &ring->job;
    ring_file_init(&ring->job.file, ring->dir, group);
    if (ring->dir == NULL || !ring_files_scan(&files, ring->dir, group)) {
        feed_ring_close(ring, NULL, NULL);
        return NULL;
    }
    /* The next block begins another file: the last one may be torn. */
    ring->newest = files.last + 1;
    ring->oldest = ring->n > 0 ? ring->oldest : ring->newest;
    ring->written = ring->end;
    ring->synced = ring->end;
    shrink(ring);
    work_on(ring);
    return ring;
}

static void finish(struct feed_ring *ring)
{
    void (*closed)(void *ctx) = ring->closed;
    void *ctx = ring->closed_ctx;

    while (ring->n > 0) {
        drop_oldest(ring);
    }
    ring_file_fini(&ring->job.file);
    free(ring->blocks);
    free(ring->dir);
    free(ring);
    closed(ctx);
}

static void nothing_cb(void *ctx)
{
    (void)ctx;
}

void feed_ring_close(struct feed_ring *ring, void (*closed)(void *ctx), void *ctx)
{
    ring->closed = closed != NULL ? closed : nothing_cb;
    ring->closed_ctx = ctx;
    if (!ring->is_busy) {
        finish(ring);
    }
}

void feed_ring_resize(struct feed_ring *ring, uint64_t bytes_max)
{
    ring->bytes_max = bytes_max;
    shrink(ring);
    work_on(ring);
}
