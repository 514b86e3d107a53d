#include "tests/sim/sim_file.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

struct sim_disk_op {
    struct sim_task task;
    struct sim_disk *disk;
    struct env_disk_req *req;
    uint64_t sum; /* of a write's buffer when the request was submitted: the buffer must not change */
    bool is_overlapped, is_held;
    struct sim_disk_op *next;
};

static void op_fire_cb(struct sim_task *task);

void sim_disk_init(struct sim_disk *disk, struct sim_world *world, struct sim_random random, uint64_t capacity_bytes,
                   void (*completed)(void *ctx, struct env_disk_req *req, enum env_status status), void *ctx)
{
    memset(disk, 0, sizeof *disk);
    disk->world = world;
    disk->random = random;
    disk->latency_us = 80;
    disk->latency_max_us = 20000;
    disk->bytes_per_us = 500;
    disk->slow_factor = 1;
    disk->capacity_bytes = capacity_bytes;
    disk->completed = completed;
    disk->ctx = ctx;
}

static bool hangs(const struct sim_disk *disk, const struct sim_disk_op *op)
{
    return op->req->op == ENV_DISK_READ && strcmp(op->req->file->file->name, disk->stalled) == 0;
}

static void op_start(struct sim_disk *disk, struct sim_disk_op *op)
{
    if (hangs(disk, op)) {
        return;
    }
    uint64_t us = sim_random_delay(&disk->random, disk->latency_us, disk->latency_max_us);

    us += op->req->len / disk->bytes_per_us;
    const bool is_fast = disk->fast_file != NULL && op->req->op == ENV_DISK_WRITE &&
                         strcmp(op->req->file->file->name, disk->fast_file) == 0;
    sim_world_after(disk->world, &op->task, is_fast ? us : us * disk->slow_factor);
}

/* The running request of a lane, or NULL. */
static struct sim_disk_op *lane_first(const struct sim_file *file, unsigned lane)
{
    struct sim_disk_op *op = file->first;

    while (op != NULL && op->req->lane != lane) {
        op = op->next;
    }
    return op;
}

static bool are_parallel_writes(const struct env_disk_req *a, const struct env_disk_req *b)
{
    return a->op == ENV_DISK_WRITE && b->op == ENV_DISK_WRITE && a->lane != b->lane;
}

static void op_enqueue(struct sim_disk *disk, struct sim_file *file, struct sim_disk_op *op)
{
    const struct env_disk_req *req = op->req;
    struct sim_disk_op **link = &file->first;
    bool overlaps = false;

    sim_disk_contract(disk, req->lane < (req->op == ENV_DISK_WRITE && file->stable == NULL ? ENV_WRITE_LANES : 1),
                      "no such lane", file->name);
    for (; *link != NULL; link = &(*link)->next) {
        const struct env_disk_req *other = (*link)->req;

        if (are_parallel_writes(req, other)) {
            sim_disk_contract(disk,
                              req->offset >= other->offset + other->len || other->offset >= req->offset + req->len,
                              "parallel writes share a block", file->name);
            overlaps = (*link)->is_overlapped = true;
        }
    }
    *link = op;
    disk->overlapped += overlaps;
    if (lane_first(file, req->lane) == op) {
        op_start(disk, op);
    }
}

static void op_dequeue(struct sim_disk *disk, struct sim_file *file, struct sim_disk_op *op)
{
    struct sim_disk_op **link = &file->first;
    bool overtakes = false;

    assert(lane_first(file, op->req->lane) == op);
    for (; *link != op; link = &(*link)->next) {
        overtakes = overtakes || are_parallel_writes(op->req, (*link)->req);
    }
    *link = op->next;
    disk->overtaking += overtakes;
    struct sim_disk_op *next = lane_first(file, op->req->lane);
    if (next != NULL) {
        op_start(disk, next);
    }
}

void sim_disk_stall(struct sim_disk *disk, const char *name)
{
    char before[SIM_FILE_NAME_BYTES];

    snprintf(before, sizeof before, "%s", disk->stalled);
    snprintf(disk->stalled, sizeof disk->stalled, "%s", name == NULL ? "" : name);
    for (struct sim_file *file = disk->files; file != NULL; file = file->next) {
        struct sim_disk_op *op = lane_first(file, 0);

        if (strcmp(file->name, before) == 0 && op != NULL && op->task.position == 0) {
            op_start(disk, op);
        }
    }
}

unsigned sim_disk_stalled(const struct sim_disk *disk)
{
    unsigned n = 0;

    for (const struct sim_file *file = disk->files; file != NULL; file = file->next) {
        const struct sim_disk_op *op = lane_first(file, 0);

        n += op != NULL && hangs(disk, op);
    }
    return n;
}

static bool op_is_named(const struct sim_disk_op *op)
{
    return op->req->op != ENV_DISK_WRITE && op->req->op != ENV_DISK_READ && op->req->op != ENV_DISK_SYNC;
}

void sim_disk_submit(struct sim_disk *disk, struct env_disk_req *req)
{
    struct sim_disk_op *op = calloc(1, sizeof *op);

    assert(op != NULL);
    assert(req->cb != NULL);
    op->task.cb = op_fire_cb;
    op->disk = disk;
    op->req = req;
    if (op_is_named(op)) {
        op->next = disk->name_ops;
        disk->name_ops = op;
        op_start(disk, op);
        return;
    }
    sim_disk_contract(disk, req->file != NULL && !req->file->closing, "request on a closed file", NULL);
    assert(req->file != NULL);
    sim_disk_contract(disk, req->op != ENV_DISK_SYNC || req->file->file->stable != NULL, "sync of an ordinary file",
                      req->file->file->name);
    sim_disk_contract(disk, req->offset % ENV_BLOCK == 0, "offset not aligned", req->file->file->name);
    sim_disk_contract(disk, req->len % ENV_BLOCK == 0, "length not aligned", req->file->file->name);
    sim_disk_contract(disk, (uintptr_t)req->buf % ENV_BLOCK == 0, "buffer not aligned", req->file->file->name);
    if (req->op == ENV_DISK_WRITE) {
        sim_disk_contract(disk,
                          req->file->file->stable != NULL || req->file->file->is_cut ||
                              req->offset + req->len <= req->file->file->size,
                          "write past the end", req->file->file->name);
        op->sum = XXH3_64bits(req->buf, req->len);
    }
    req->file->in_flight++;
    op_enqueue(disk, req->file->file, op);
}

static enum env_status data_execute(struct sim_disk *disk, struct sim_disk_op *op)
{
    struct env_disk_req *req = op->req;
    struct sim_file *file = req->file->file;

    if (req->op == ENV_DISK_READ) {
        if (sim_disk_fails(disk, disk->read_error_ppm) ||
            (disk->unreadable != NULL && strcmp(file->name, disk->unreadable) == 0)) {
            return ENV_IO;
        }
        sim_file_read(file, req->offset, req->buf, req->len);
        return ENV_OK;
    }
    if (req->op == ENV_DISK_SYNC) {
        if (sim_disk_fails(disk, disk->write_error_ppm)) {
            return ENV_IO;
        }
        sim_file_sync(file);
        return ENV_OK;
    }
    sim_disk_contract(disk, XXH3_64bits(req->buf, req->len) == op->sum, "buffer changed during its write", file->name);
    sim_file_prepare(disk, file, req->offset, req->len);
    if (file->stable != NULL && req->offset + req->len > file->size) {
        sim_disk_contract(disk, req->offset <= file->size, "a hole in a bulk file", file->name);
        if (!sim_file_grow(disk, file, req->offset + req->len)) {
            return ENV_NO_SPACE;
        }
    }
    if (req->offset + req->len > file->size) {
        return ENV_IO;
    }
    disk->writes++;
    disk->bytes_written += req->len;
    if (sim_disk_fails(disk, disk->write_error_ppm)) {
        sim_file_tear(disk, file, req->offset, req->buf, req->len);
        return ENV_IO;
    }
    memcpy(file->data + req->offset, req->buf, req->len);
    return ENV_OK;
}

static enum env_status name_bulk(struct sim_disk *disk, struct env_disk_req *req, bool dying)
{
    struct sim_file *file = sim_file_find(disk, req->name);

    if (req->op == ENV_DISK_BULK_CREATE) {
        if (file != NULL) {
            return ENV_EXISTS;
        }
        if (sim_disk_fails(disk, disk->write_error_ppm) || (dying && sim_random_chance(&disk->random, 500000))) {
            return ENV_IO;
        }
        file = sim_file_new(disk, req->name, 0);
    } else if (file == NULL) {
        return ENV_NOT_FOUND;
    } else if (sim_disk_fails(disk, disk->read_error_ppm)) {
        return ENV_IO;
    }
    if (file->stable == NULL && !req->is_uncached) {
        sim_file_sync(file);
    }
    if (dying) {
        return ENV_IO;
    }
    req->len = (size_t)file->size;
    req->file = sim_handle_open(disk, file);
    return ENV_OK;
}

static enum env_status name_execute(struct sim_disk *disk, struct env_disk_req *req, bool dying)
{
    struct env_file *handle = NULL;
    enum env_status status;
    uint64_t size = 0;

    switch (req->op) {
    case ENV_DISK_OPEN:
        status = dying ? ENV_IO : sim_disk_open(disk, req->name, &req->file, &size);
        req->len = (size_t)size;
        return status;
    case ENV_DISK_CREATE:
        status = sim_disk_create(disk, req->name, req->len, &handle, dying);
        if (status == ENV_OK) {
            req->file = handle;
        }
        return status;
    case ENV_DISK_RENAME:
        return sim_disk_rename(disk, req->name, req->name_to, dying);
    case ENV_DISK_REMOVE:
        return sim_disk_remove(disk, req->name, dying);
    case ENV_DISK_BULK_CREATE:
    case ENV_DISK_BULK_OPEN:
        return name_bulk(disk, req, dying);
    case ENV_DISK_WORK:
        if (!dying) {
            req->work(req);
        }
        return dying ? ENV_IO : ENV_OK;
    case ENV_DISK_SYNC:
    case ENV_DISK_WRITE:
    case ENV_DISK_READ:
        break;
    }
    assert(false);
    return ENV_IO;
}

static void name_op_unlink(struct sim_disk *disk, struct sim_disk_op *op)
{
    struct sim_disk_op **link = &disk->name_ops;

    while (*link != op) {
        assert(*link != NULL);
        link = &(*link)->next;
    }
    *link = op->next;
}

static void op_fire_cb(struct sim_task *task)
{
    struct sim_disk_op *op = (struct sim_disk_op *)(void *)task;
    struct sim_disk *disk = op->disk;
    struct env_disk_req *req = op->req;
    enum env_status status;

    op->is_held = req->op == ENV_DISK_WRITE && !req->is_background && req->file->file->stable == NULL &&
                  disk->holds_write != NULL && disk->holds_write(disk->holds_ctx, req);
    if (op->is_held || (req->op == ENV_DISK_WORK && disk->holds_work != NULL && *disk->holds_work)) {
        op_start(disk, op);
        return;
    }
    if (op_is_named(op)) {
        name_op_unlink(disk, op);
        status = name_execute(disk, req, false);
    } else {
        struct env_file *handle = req->file;
        struct sim_file *file = handle->file;

        status = data_execute(disk, op);
        op_dequeue(disk, file, op);
        handle->in_flight--;
        sim_handle_settle(disk, handle);
    }
    free(op);
    disk->completed(disk->ctx, req, status);
}

static void op_lose(struct sim_disk *disk, struct sim_disk_op *op)
{
    sim_world_cancel(disk->world, &op->task);
    op->next = disk->lost;
    disk->lost = op;
}

static void tear_writes(struct sim_disk *disk, struct sim_file *file)
{
    bool overlapped = false;

    for (unsigned lane = 0; lane < ENV_WRITE_LANES; lane++) {
        const struct sim_disk_op *op = lane_first(file, lane);

        if (op == NULL || op->req->op != ENV_DISK_WRITE || op->req->offset + op->req->len > file->size) {
            continue;
        }
        overlapped = overlapped || op->is_overlapped;
        if (!op->is_held) {
            sim_file_tear(disk, file, op->req->offset, op->req->buf, op->req->len);
        }
    }
    disk->overlaps_cut += overlapped;
}

void sim_disk_crash(struct sim_disk *disk)
{
    sim_handles_orphan(disk);
    for (struct sim_file *file = disk->files; file != NULL; file = file->next) {
        struct sim_disk_op *op = file->first;

        if (file->stable != NULL) {
            sim_file_crash(disk, file); /* a running write has no effect */
        } else {
            tear_writes(disk, file);
        }
        while (op != NULL) {
            struct sim_disk_op *next = op->next;

            op_lose(disk, op);
            op = next;
        }
        file->first = NULL;
    }
    while (disk->name_ops != NULL) {
        struct sim_disk_op *op = disk->name_ops;

        disk->name_ops = op->next;
        (void)name_execute(disk, op->req, true);
        op_lose(disk, op);
    }
}

void sim_disk_settle(struct sim_disk *disk)
{
    for (struct sim_file *file = disk->files; file != NULL; file = file->next) {
        if (file->stable != NULL) {
            sim_file_sync(file);
        }
    }
}

void sim_disk_submit_dead(struct sim_disk *disk, struct env_disk_req *req)
{
    struct sim_disk_op *op = calloc(1, sizeof *op);

    assert(op != NULL);
    op->req = req;
    op_lose(disk, op);
}

void sim_disk_cancel_lost(struct sim_disk *disk)
{
    while (disk->lost != NULL) {
        struct sim_disk_op *op = disk->lost;
        struct env_disk_req *req = op->req;

        disk->lost = op->next;
        free(op);
        req->cb(req, ENV_CANCELED);
    }
}

void sim_disk_fini(struct sim_disk *disk)
{
    sim_disk_wipe(disk);
    free(disk->old_blocks);
}

void sim_disk_wipe(struct sim_disk *disk)
{
    sim_disk_crash(disk);
    while (disk->lost != NULL) {
        struct sim_disk_op *op = disk->lost;

        disk->lost = op->next;
        free(op);
    }
    sim_disk_reap(disk);
    while (disk->files != NULL) {
        sim_file_free(disk, disk->files);
    }
}

void sim_disk_copy(struct sim_disk *to, const struct sim_disk *from)
{
    sim_disk_wipe(to);
    for (const struct sim_file *file = from->files; file != NULL; file = file->next) {
        struct sim_file *copy = sim_file_new(to, file->name, file->size);

        memcpy(copy->data, file->data, file->size);
        if (file->stable != NULL) {
            sim_file_sync(copy);
        }
    }
}

bool sim_disk_is_written(const struct sim_file *file)
{
    for (const struct sim_disk_op *op = file->first; op != NULL; op = op->next) {
        if (op->req->op == ENV_DISK_WRITE) {
            return true;
        }
    }
    return false;
}

unsigned sim_disk_in_flight(const struct sim_disk *disk)
{
    unsigned n = 0;

    for (const struct sim_file *file = disk->files; file != NULL; file = file->next) {
        for (const struct sim_disk_op *op = file->first; op != NULL; op = op->next) {
            n++;
        }
    }
    for (const struct sim_disk_op *op = disk->name_ops; op != NULL; op = op->next) {
        n++;
    }
    return n;
}
