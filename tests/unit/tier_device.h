/* A device for tiering (store/tier.h) in memory, whose requests end when the test says so. A request to a
 * released segment fails the test. */
#ifndef LOCKSTEP_TESTS_UNIT_TIER_DEVICE_H
#define LOCKSTEP_TESTS_UNIT_TIER_DEVICE_H

#include <check.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/tier.h"

#define TIER_DEVICE_SEGMENTS_MAX 8192u
#define TIER_DEVICE_REQUESTS_MAX 65536u

struct tier_device {
    struct store_tier_device device; /* must be the first member */
    uint8_t *segments[TIER_DEVICE_SEGMENTS_MAX];
    struct store_tier_io *waiting[TIER_DEVICE_REQUESTS_MAX];
    unsigned n_waiting, n_used;
    int write_error;
    bool damages_reads; /* until `fail` is called */
    unsigned faults[2]; /* by enum store_tier_fault */
    uint64_t reads, blocking_reads, written_bytes;
};

static inline bool tier_device_allocate(struct store_tier_device *device, uint32_t *segment)
{
    struct tier_device *d = (struct tier_device *)device;

    for (*segment = 0; *segment < device->n_segments; ++*segment) {
        if (d->segments[*segment] == NULL) {
            d->segments[*segment] = calloc(1, device->segment_bytes);
            d->n_used++;
            return true;
        }
    }
    return false;
}

static inline void tier_device_release(struct store_tier_device *device, uint32_t segment)
{
    struct tier_device *d = (struct tier_device *)device;

    ck_assert_ptr_nonnull(d->segments[segment]);
    free(d->segments[segment]);
    d->segments[segment] = NULL;
    d->n_used--;
}

static inline void tier_device_transfer(struct tier_device *d, struct store_tier_io *io)
{
    uint8_t *segment = d->segments[io->offset / d->device.segment_bytes];
    const size_t at = io->offset % d->device.segment_bytes;

    ck_assert_msg(segment != NULL, "a request to a free segment");
    ck_assert_uint_le(at + io->len, d->device.segment_bytes);
    ck_assert_uint_eq((at | io->len | (uintptr_t)io->buf) % STORE_TIER_BLOCK, 0);
    io->error = 0;
    if (io->kind == STORE_TIER_READ || io->kind == STORE_TIER_READ_AHEAD) {
        memcpy(io->buf, segment + at, io->len);
        for (size_t i = 0; d->damages_reads && i < io->len; i += 100) {
            ((uint8_t *)io->buf)[i] ^= 1;
        }
        d->reads++;
    } else if ((io->error = d->write_error) == 0) {
        memcpy(segment + at, io->buf, io->len);
        d->written_bytes += io->len;
    }
}

static inline void tier_device_run(struct store_tier_device *device, struct store_tier_io *io)
{
    ((struct tier_device *)device)->blocking_reads += io->kind == STORE_TIER_READ;
    tier_device_transfer((struct tier_device *)device, io);
}

static inline void tier_device_submit(struct store_tier_device *device, struct store_tier_io *io)
{
    struct tier_device *d = (struct tier_device *)device;

    ck_assert_uint_lt(d->n_waiting, TIER_DEVICE_REQUESTS_MAX);
    d->waiting[d->n_waiting++] = io;
}

static inline void tier_device_fail(struct store_tier_device *device, enum store_tier_fault fault, int error)
{
    struct tier_device *d = (struct tier_device *)device;

    (void)error;
    ck_assert_msg(fault == STORE_TIER_UNWRITABLE || d->damages_reads, "a sound read counts as damaged");
    d->faults[fault]++;
    d->damages_reads = false;
}

/* Ends request `i` of those that wait. */
static inline void tier_device_finish(struct tier_device *d, unsigned i)
{
    struct store_tier_io *io = d->waiting[i];

    d->waiting[i] = d->waiting[--d->n_waiting];
    tier_device_transfer(d, io);
    io->done(io);
}

static inline void tier_device_finish_all(struct tier_device *d)
{
    while (d->n_waiting > 0) {
        tier_device_finish(d, 0);
    }
}

static inline void tier_device_init(struct tier_device *d, uint32_t segment_bytes, uint32_t n_segments)
{
    ck_assert_uint_le(n_segments, TIER_DEVICE_SEGMENTS_MAX);
    memset(d, 0, sizeof *d);
    d->device = (struct store_tier_device){.segment_bytes = segment_bytes,
                                           .n_segments = n_segments,
                                           .allocate = tier_device_allocate,
                                           .release = tier_device_release,
                                           .run = tier_device_run,
                                           .fail = tier_device_fail,
                                           .submit = tier_device_submit};
}

/* With LOCKSTEP_TEST_SPILL_ALL set, a new store spills every value that it can. So any test also tests tiering. */
static inline void tier_attach_if_asked(struct store *store)
{
    static struct tier_device device;

    if (getenv("LOCKSTEP_TEST_SPILL_ALL") == NULL) {
        return;
    }
    if (device.device.n_segments == 0) {
        tier_device_init(&device, 256 * 1024, TIER_DEVICE_SEGMENTS_MAX);
    }
    const struct store_tier_limits limits = {.cold_bytes = UINT64_MAX, .stop_bytes = UINT64_MAX, .buffer_bytes = 65536};
    store_tier_attach(store,
                      &(struct store_tier_config){&device.device, limits, .is_blocking = true, .spills_all = true});
}

#endif
