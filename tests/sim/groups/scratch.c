#include "tests/sim/groups/scratch.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/tier/scratch.h"
#include "tests/sim/groups/process.h"
#include "tests/sim/sim_knobs.h"

/* What a read finds in a block that was not written since its segment was allocated. */
#define POISON 0xdb
#define LATENCY_US 150u
#define HUNG_POLL_US 10000u
#define RESTART_US 1000u
/* As in production, a failed write and the mean time of reads are forgotten after so long. */
#define FORGET_US 5000000u

struct scratch_totals scratch_totals;

struct request {
    struct sim_task task;
    struct scratch *scratch;
    struct store_tier_io *io;
    struct request *next;
};

struct scratch {
    struct store_tier_device device; /* first */
    struct process *process;
    struct scratch_disk *disk;
    uint8_t ***segments; /* the blocks of each; NULL: the segment is free, or the block is unwritten */
    uint32_t n_used;
    uint64_t length; /* of the file */
    uint64_t latency_us;
    struct request *requests; /* in flight, the newest first */
    bool is_ending;           /* the process ends, and no further fault is injected */
    bool has_spoiled;         /* the last request has failed or was damaged */
    struct scratch_status status;
    uint64_t first_failure_us, last_failure_us, last_read_us;
};

static bool is_read(const struct store_tier_io *io)
{
    return io->kind == STORE_TIER_READ || io->kind == STORE_TIER_READ_AHEAD;
}

/* --- Segments ----------------------------------------------------------------------------------------------------- */

static bool allocate_cb(struct store_tier_device *device, uint32_t *segment)
{
    struct scratch *s = (struct scratch *)device;

    for (*segment = 0; *segment < device->n_segments; (*segment)++) {
        if (s->segments[*segment] == NULL) {
            s->segments[*segment] = calloc(device->segment_bytes / STORE_TIER_BLOCK, sizeof(uint8_t *));
            assert(s->segments[*segment] != NULL);
            s->n_used++;
            return true;
        }
    }
    return false;
}

static void release_cb(struct store_tier_device *device, uint32_t segment)
{
    struct scratch *s = (struct scratch *)device;

    assert(s->segments[segment] != NULL);
    for (const struct request *r = s->requests; r != NULL; r = r->next) {
        assert(r->io->offset / device->segment_bytes != segment);
    }
    for (uint32_t i = 0; i < device->segment_bytes / STORE_TIER_BLOCK; i++) {
        free(s->segments[segment][i]);
    }
    free((void *)s->segments[segment]);
    s->segments[segment] = NULL;
    s->n_used--;
}

/* --- Reading and writing ------------------------------------------------------------------------------------------ */

static void copy_blocks(struct scratch *s, const struct store_tier_io *io)
{
    uint8_t **block = s->segments[io->offset / s->device.segment_bytes];

    assert(block != NULL);
    assert(io->offset % s->device.segment_bytes + io->len <= s->device.segment_bytes);
    assert((io->offset | io->len | (uintptr_t)io->buf) % STORE_TIER_BLOCK == 0);
    block += io->offset % s->device.segment_bytes / STORE_TIER_BLOCK;
    for (uint8_t *at = io->buf; at < (uint8_t *)io->buf + io->len; at += STORE_TIER_BLOCK, block++) {
        if (!is_read(io)) {
            assert(*block == NULL); /* segments are only appended to */
            *block = malloc(STORE_TIER_BLOCK);
            assert(*block != NULL);
            memcpy(*block, at, STORE_TIER_BLOCK);
        } else if (*block != NULL) {
            memcpy(at, *block, STORE_TIER_BLOCK);
        } else {
            memset(at, POISON, STORE_TIER_BLOCK);
        }
    }
}

static bool strikes(struct scratch *s, uint32_t ppm)
{
    return ppm > 0 && !s->is_ending && sim_random_chance(&s->disk->random, ppm);
}

/* Flips a bit in every byte, or in a few. */
static void damage(struct scratch *s, const struct store_tier_io *io)
{
    const size_t stride = sim_random_chance(&s->disk->random, 500000) ? 1 : 509;

    for (size_t i = sim_random_below(&s->disk->random, stride); i < io->len; i += stride) {
        ((uint8_t *)io->buf)[i] ^= 1;
    }
}

static void read_blocks(struct scratch *s, struct store_tier_io *io)
{
    const uint64_t now_us = s->process->world->now_us;

    copy_blocks(s, io);
    io->error = strikes(s, s->disk->faults.read_error_ppm) ? EIO : 0;
    s->has_spoiled = io->error != 0 || strikes(s, s->disk->faults.damage_ppm);
    if (s->has_spoiled) {
        damage(s, io);
    }
    s->status.reads++;
    s->status.read_bytes += io->len;
    s->status.read_wait_us += now_us - io->submitted_us;
    if (io->kind == STORE_TIER_READ) {
        s->status.read_us = (uint32_t)((7 * (uint64_t)s->status.read_us + now_us - io->submitted_us) / 8);
        s->last_read_us = now_us;
    }
    scratch_totals.reads += io->kind == STORE_TIER_READ;
    scratch_totals.read_aheads += io->kind == STORE_TIER_READ_AHEAD;
}

static void write_blocks(struct scratch *s, struct store_tier_io *io)
{
    const bool grows = io->offset + io->len > s->length;

    io->error = grows && s->disk->faults.is_full ? ENOSPC : strikes(s, s->disk->faults.write_error_ppm) ? EIO : 0;
    s->has_spoiled = io->error != 0;
    if (io->error == 0) {
        copy_blocks(s, io);
        s->length = grows ? io->offset + io->len : s->length;
        s->status.written_bytes += io->len;
    }
    s->status.writes++;
    s->last_failure_us = s->process->world->now_us;
    s->first_failure_us = s->status.error != 0 ? s->first_failure_us : s->last_failure_us;
    s->status.error = io->error;
}

static void transfer(struct scratch *s, struct store_tier_io *io)
{
    (is_read(io) ? read_blocks : write_blocks)(s, io);
    scratch_totals.faults += s->has_spoiled;
    sim_world_trace(s->process->world, 60 + (uint64_t)io->kind, io->offset, io->len);
}

static void run_cb(struct store_tier_device *device, struct store_tier_io *io)
{
    struct scratch *s = (struct scratch *)device;

    s->disk->n_blocking++;
    io->submitted_us = s->process->world->now_us;
    transfer(s, io);
}

/* The bytes move only now, so that a buffer or a segment that was given up too early shows. */
static void complete(void *request)
{
    struct request *r = request, **link = &r->scratch->requests;
    struct store_tier_io *io = r->io;

    while (*link != r) {
        link = &(*link)->next;
    }
    *link = r->next;
    r->scratch->disk->n_reading -= is_read(io);
    sim_world_cancel(r->scratch->process->world, &r->task);
    transfer(r->scratch, io);
    free(r);
    io->done(io);
}

static void request_fire_cb(struct sim_task *task)
{
    struct process *p = ((struct request *)task->data)->scratch->process;

    if (process_is_paused(p) || p->scratch.faults.hangs) {
        sim_world_after(p->world, task, sim_random_range(&p->scratch.random, 1, HUNG_POLL_US));
    } else {
        process_event(p, complete, task->data);
    }
}

static void submit_cb(struct store_tier_device *device, struct store_tier_io *io)
{
    struct scratch *s = (struct scratch *)device;
    struct request *r = malloc(sizeof *r);
    const uint64_t typical_us = s->latency_us + s->disk->faults.delay_us;

    assert(r != NULL);
    *r = (struct request){.task = {.data = r, .cb = request_fire_cb}, .scratch = s, .io = io, .next = s->requests};
    s->requests = r;
    s->disk->n_reading += is_read(io);
    io->submitted_us = s->process->world->now_us;
    sim_world_after(s->process->world, &r->task, sim_random_delay(&s->disk->random, typical_us, 20 * typical_us));
}

/* --- Failing ------------------------------------------------------------------------------------------------------ */

static void nothing_cb(void *ctx)
{
    (void)ctx;
}

/* A check that reads a store can make it fail outside of any event. The process is still up then. */
static void restart_fire_cb(struct sim_task *task)
{
    struct process *p = task->data;

    if (p->is_up && process_is_dead(p)) {
        process_event(p, nothing_cb, NULL);
    }
    process_start(p);
}

/* The process's code runs to the end of the event, without effect, and gets the right bytes for that. If no fault was
 * injected there are no right bytes, and the run can't go on. */
static void fail_cb(struct store_tier_device *device, enum store_tier_fault fault, int error)
{
    struct scratch *s = (struct scratch *)device;
    struct process *p = s->process;

    if (fault == STORE_TIER_UNREADABLE && !s->has_spoiled) {
        sim_world_print_log(p->world, 60);
        fprintf(stderr, "node %u finds a cold value damaged although its scratch disk works\n", p->label);
        abort();
    }
    if (s->is_ending) {
        return;
    }
    sim_world_log(p->world, "node %u fails: its scratch disk is %s (error %d)", p->label,
                  fault == STORE_TIER_UNREADABLE ? "unreadable" : "unwritable", error);
    s->is_ending = true;
    s->disk->faults = (struct scratch_faults){0};
    s->disk->n_failures++;
    scratch_totals.failures++;
    for (unsigned i = 0; i < p->n_groups; i++) {
        p->groups[i].node->env.dead = true;
    }
    sim_world_after(p->world, &s->disk->restart, RESTART_US);
}

/* --- cmd/lockstepd/node/tier/scratch.h ---------------------------------------------------------------------------- */

int scratch_open(const struct config *config, struct scratch **scratch)
{
    struct process *p = (struct process *)((uintptr_t)config - offsetof(struct process, config));
    struct scratch *s = calloc(1, sizeof *s);

    assert(s != NULL);
    *s = (struct scratch){.device = {.segment_bytes = sim_knobs.tiering.segment_bytes,
                                     .n_segments = sim_knobs.tiering.n_segments,
                                     .allocate = allocate_cb,
                                     .release = release_cb,
                                     .run = run_cb,
                                     .fail = fail_cb,
                                     .submit = submit_cb},
                          .process = p,
                          .disk = &p->scratch,
                          .segments = calloc(sim_knobs.tiering.n_segments, sizeof *s->segments),
                          .latency_us = sim_random_range(&p->scratch.random, LATENCY_US / 5, 5 * LATENCY_US)};
    assert(s->segments != NULL);
    *scratch = s;
    return 0;
}

bool scratch_attach(struct scratch *s, uv_loop_t *loop)
{
    (void)s, (void)loop;
    return true;
}

uint64_t scratch_stack_bytes(void)
{
    return 0;
}

/* The requests in flight end at once. */
void scratch_detach(struct scratch *s)
{
    s->is_ending = true;
    while (s->requests != NULL) {
        complete(s->requests);
    }
}

void scratch_close(struct scratch *s)
{
    if (s == NULL) {
        return;
    }
    assert(s->requests == NULL);
    assert(s->n_used == 0);
    free((void *)s->segments);
    free(s);
}

struct store_tier_device *scratch_device(struct scratch *s)
{
    return &s->device;
}

void scratch_tick(struct scratch *s, struct scratch_status *status)
{
    const uint64_t now_us = s->process->world->now_us, segment_bytes = s->device.segment_bytes;

    s->status.read_us = now_us < s->last_read_us + FORGET_US ? s->status.read_us : 0;
    s->status.error = now_us < s->last_failure_us + FORGET_US ? s->status.error : 0;
    *status = s->status;
    status->usable_bytes = s->disk->faults.is_full ? s->length : s->device.n_segments * segment_bytes;
    status->used_bytes = s->n_used * segment_bytes;
    status->failing_ms = status->error != 0 ? 1 + (uint32_t)((now_us - s->first_failure_us) / 1000) : 0;
    for (const struct request *r = s->requests; r != NULL; r = r->next) {
        status->stall_ms = (uint32_t)((now_us - r->io->submitted_us) / 1000); /* the oldest one counts */
    }
}

/* --- The disk ----------------------------------------------------------------------------------------------------- */

void scratch_disk_init(struct process *p)
{
    p->scratch = (struct scratch_disk){.random = sim_random_fork(&p->random, 583),
                                       .restart = {.data = p, .cb = restart_fire_cb}};
}

void scratch_disk_fini(struct process *p)
{
    sim_world_cancel(p->world, &p->scratch.restart);
}

void scratch_disk_configure(struct process *p)
{
    const struct sim_tiering *t = &sim_knobs.tiering;
    struct config *c = &p->config;

    if (!sim_random_chance(&p->scratch.random, t->starts_ppm)) {
        return;
    }
    free(c->tier_dir);
    c->tier_dir = strdup("scratch");
    c->tier_bytes = (uint64_t)t->n_segments * t->segment_bytes;
    c->tier_spills_all = t->spills_all;
    sim_world_log(p->world, "node %u has a scratch file of %u segments of %u KiB%s", p->label, t->n_segments,
                  t->segment_bytes / 1024, t->spills_all ? ", and spills all values" : "");
    (void)scratch_open(c, &c->scratch);
}
