/* Loading a snapshot file:
 *
 * 1. The reader opens the file.
 * 2. BEGIN, ROOM: the owner is asked to drop the live dataset, if there is one.
 * 3. FEED: its payload goes to the state machine, chunk by chunk, until the reader has checked the whole file.
 * 4. FINISH: the state machine compares the dataset with the stream's digest, and this file compares it with the header
 *    and trailer of the file. Then `done` is called.
 *
 * If `off_loop` is false, slices of the work run on the loop. After each slice a timer that is due at once lets other
 * events in. Otherwise one ENV_DISK_WORK request at a time does the work. Its chunk is consumed when the request is
 * done, and closing waits for it. */
#include "consensus/snapshot/load.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "consensus/plant.h"

/* Bytes of payload per slice: a few milliseconds of work. Off the loop the thread is shared with decompression. */
#define SLICE_BYTES (1u << 20)
#define WORK_BYTES (256u << 10)
/* The memory of a displaced dataset is given back while the new one loads, so the first slices don't ask for any. */
#define UNASKED_BYTES (8u << 20)

enum step { STEP_BEGIN, STEP_MEMORY, STEP_FEED, STEP_FINISH };

struct replica_load {
    struct replica_load_config config;
    char name[SNAPSHOT_NAME_BYTES];
    struct snapshot_reader *reader;
    const struct snapshot_meta *meta;
    const struct snapshot_end *end;
    void *load;
    enum step step;
    bool file_good; /* the reader has found the whole file good */
    bool finished;  /* `done` was called */
    bool closing;
    bool is_paused;
    uint64_t start_us, fed_bytes;
    struct env_timer timer;

    /* While `working` these belong to the other thread, otherwise to the loop. */
    bool working;
    struct env_disk_req req;
    const void *data;
    size_t len;
    bool ok; /* what the state machine's function returned */
    struct replica_view cut;

    char error[SNAPSHOT_ERROR_BYTES];
};

static void go_on(struct replica_load *load);

static void load_free(struct replica_load *load)
{
    if (load->load != NULL) {
        load->config.fsm->load_abort(load->load);
    }
    free(load);
}

static void end(struct replica_load *load, enum snapshot_status status, const char *error)
{
    const struct replica_load_result result = {.load = load->load, .meta = load->meta, .end = load->end};

    assert(!load->finished);
    load->finished = true;
    load->config.env->ops->timer_stop(load->config.env, &load->timer);
    if (status == SNAPSHOT_OK) {
        load->load = NULL; /* the callee owns it now */
        load->config.done(load->config.ctx, status, NULL, &result);
    } else {
        load->config.done(load->config.ctx, status, error, NULL);
    }
}

static void end_damaged(struct replica_load *load, const char *what)
{
    (void)snprintf(load->error, sizeof load->error, "%s: its checksums are right, but its data can't be loaded: %s",
                   load->name, what);
    end(load, SNAPSHOT_DAMAGED, load->error);
}

static void end_without_memory(struct replica_load *load)
{
    (void)snprintf(load->error, sizeof load->error,
                   "this node has too little memory for the data, which takes more than %llu MB",
                   (unsigned long long)(load->end->payload_bytes >> 20));
    end(load, SNAPSHOT_NO_MEMORY, load->error);
}

/* One step of the work of the state machine: on another thread (`off_loop`), or on the loop. */
static void work(struct replica_load *load)
{
    const struct replica_fsm_snapshots *fsm = load->config.fsm;

    assert(load->step >= STEP_FEED);
    switch (load->step) {
    case STEP_BEGIN:
    case STEP_MEMORY:
        break;
    case STEP_FEED:
        load->ok = fsm->load_feed(load->load, load->data, load->len);
        break;
    case STEP_FINISH:
        load->ok = fsm->load_finish(load->load, &load->cut);
        break;
    }
}

/* True if the loaded dataset matches the file's header and trailer. A file of another version may have a digest by
 * another formula, which says nothing here. */
static bool is_what_it_says(const struct replica_load *load)
{
    const bool comparable = load->config.digest_formula == load->meta->digest_formula || PLANT(PLANT_DIGEST_FORMULA);

    return load->cut.revision == load->meta->revision && load->cut.time_ms == load->meta->cluster_time_ms &&
           (!comparable || load->cut.digest == load->end->digest);
}

/* Handles the result of a slice of work. Returns false if it was the last slice. */
static bool take_result(struct replica_load *load)
{
    if (load->step == STEP_FEED) {
        if (!load->ok) {
            end_damaged(load, load->config.fsm->load_error(load->load));
            return false;
        }
        load->fed_bytes += load->len;
        if (load->fed_bytes > UNASKED_BYTES && !load->config.has_memory(load->config.ctx)) {
            end_without_memory(load);
            return false;
        }
        snapshot_reader_consume(load->reader, load->len);
    } else {
        if (!load->ok) {
            end_damaged(load, load->config.fsm->load_error(load->load));
        } else if (!is_what_it_says(load)) {
            end_damaged(load, "revision, time or digest differ from what the file's header and trailer say");
        } else {
            end(load, SNAPSHOT_OK, NULL);
        }
        return false;
    }
    return true;
}

/* Prepare the next slice. Returns false if there is nothing to do now. */
static bool prepare(struct replica_load *load, size_t bytes_max)
{
    if (load->step == STEP_FEED && load->file_good) {
        load->step = STEP_FINISH;
    }
    if (load->step == STEP_FEED) {
        load->len = snapshot_reader_peek(load->reader, &load->data);
        load->len = load->len < bytes_max ? load->len : bytes_max;
        return load->len > 0;
    }
    return true;
}

static void work_cb(struct env_disk_req *req)
{
    work(req->data);
}

static void work_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct replica_load *load = req->data;

    load->working = false;
    if (load->closing) {
        snapshot_reader_close(load->reader);
        load_free(load);
        return;
    }
    if (load->finished) {
        return; /* the reader has failed meanwhile */
    }
    if (status != ENV_OK) {
        end(load, SNAPSHOT_CANCELED, "this node is stopping");
        return;
    }
    if (take_result(load)) {
        go_on(load);
    }
}

static void go_on_elsewhere(struct replica_load *load)
{
    if (load->working || !prepare(load, WORK_BYTES)) {
        return;
    }
    load->working = true;
    load->req = (struct env_disk_req){.op = ENV_DISK_WORK, .work = work_cb, .data = load, .cb = work_done_cb};
    load->config.env->ops->submit(load->config.env, &load->req);
}

static void go_on_here(struct replica_load *load)
{
    size_t left = SLICE_BYTES;

    while (left > 0 && prepare(load, left)) {
        left = load->step == STEP_FEED ? left - load->len : 0;
        work(load);
        if (!take_result(load)) {
            return;
        }
    }
    if (left == 0) {
        load->config.env->ops->timer_set(load->config.env, &load->timer, 0);
    }
}

static void go_on(struct replica_load *load)
{
    if (load->load == NULL || load->finished || load->step < STEP_FEED || load->is_paused) {
        return;
    }
    if (load->config.off_loop) {
        go_on_elsewhere(load);
    } else {
        go_on_here(load);
    }
}

static void timer_cb(struct env_timer *timer)
{
    struct replica_load *load = timer->data;

    if (load->step == STEP_BEGIN) {
        load->step = STEP_MEMORY;
        load->config.needs_memory(load->config.ctx);
    } else {
        go_on(load);
    }
}

static void opened_cb(void *ctx, const struct snapshot_meta *meta, const struct snapshot_end *end_)
{
    struct replica_load *load = ctx;

    load->meta = meta;
    load->end = end_;
    load->load = load->config.fsm->load_begin(load->config.fsm->ctx, end_->payload_bytes);
    if (load->load == NULL) {
        end_without_memory(load);
    } else if (load->config.needs_memory != NULL) { /* called by the reader: defer the callback */
        load->config.env->ops->timer_set(load->config.env, &load->timer, 0);
    } else {
        load->step = STEP_FEED;
    }
}

static void ready_cb(void *ctx)
{
    struct replica_load *load = ctx;

    if (load->closing || load->finished) {
        return;
    }
    if (load->config.off_loop) {
        go_on(load);
    } else { /* this is inside a call of the reader */
        load->config.env->ops->timer_set(load->config.env, &load->timer, 0);
    }
}

static void done_cb(void *ctx, enum snapshot_status status, const char *error)
{
    struct replica_load *load = ctx;

    if (load->closing || load->finished) {
        return;
    }
    if (status != SNAPSHOT_OK) {
        end(load, status, error);
        return;
    }
    load->file_good = true;
    go_on(load);
}

enum snapshot_status replica_load_open(const struct replica_load_config *config, struct replica_load **out)
{
    const struct snapshot_reader_events events = {.opened = opened_cb, .ready = ready_cb, .done = done_cb};
    struct replica_load *load = calloc(1, sizeof *load);

    if (load == NULL) {
        return SNAPSHOT_NO_MEMORY;
    }
    load->config = *config;
    load->timer = (struct env_timer){.data = load, .cb = timer_cb};
    load->start_us = config->env->ops->now_us(config->env);
    snapshot_name_format(load->name, config->index, config->term, "");
    if (config->env->ops->timer_init(config->env, &load->timer) != ENV_OK) {
        free(load);
        return SNAPSHOT_NO_MEMORY;
    }
    struct snapshot_reader_events own = events;
    own.ctx = load;
    const enum snapshot_status status =
        snapshot_reader_open(config->env, config->snapshots, load->name, &own, &load->reader);
    if (status != SNAPSHOT_OK) {
        config->env->ops->timer_fini(config->env, &load->timer);
        free(load);
        return status;
    }
    *out = load;
    return SNAPSHOT_OK;
}

bool replica_load_needs_memory(const struct replica_load *load)
{
    return load->step == STEP_MEMORY && !load->finished;
}

void replica_load_displace(struct replica_load *load)
{
    assert(replica_load_needs_memory(load));
    load->config.fsm->load_displace(load->load);
    load->step = STEP_FEED;
    load->config.env->ops->timer_set(load->config.env, &load->timer, 0);
}

void replica_load_close(struct replica_load *load)
{
    if (load == NULL) {
        return;
    }
    assert(!load->closing);
    load->closing = true;
    load->config.env->ops->timer_fini(load->config.env, &load->timer);
    if (!load->working) { /* else the other thread still needs the reader's memory */
        snapshot_reader_close(load->reader);
        load_free(load);
    }
}

void replica_load_pause(struct replica_load *load, bool is_paused)
{
    if (load->is_paused && !is_paused && load->step >= STEP_FEED) {
        load->config.env->ops->timer_set(load->config.env, &load->timer, 0);
    }
    load->is_paused = is_paused;
}

struct replica_restoring replica_load_size(const struct replica_load *load)
{
    if (load->end == NULL) {
        return (struct replica_restoring){0};
    }
    return (struct replica_restoring){load->end->payload_bytes, load->fed_bytes, load->meta->cluster_time_ms};
}

void replica_load_progress(const struct replica_load *load, struct replica_loading_info *info)
{
    *info =
        (struct replica_loading_info){.bytes = snapshot_reader_position(load->reader),
                                      .bytes_total = load->end != NULL ? load->end->file_bytes : 0,
                                      .elapsed_us = load->config.env->ops->now_us(load->config.env) - load->start_us};
    if (load->load != NULL && !load->working) {
        info->keys = load->config.fsm->load_keys(load->load, &info->keys_total);
    }
}
