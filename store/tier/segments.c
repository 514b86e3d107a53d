#include "store/tier/segments.h"

#include <assert.h>
#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/tier/state.h"

void tier_segments_init(struct tier_segments *s, struct store_tier_device *device)
{
    *s = (struct tier_segments){.device = device, .all = must_calloc(device->n_segments, sizeof *s->all)};
}

void tier_segments_fini(struct tier_segments *s)
{
    for (uint32_t i = 0; i < s->end; i++) {
        if (s->all[i].is_owned) {
            s->device->release(s->device, i);
        }
    }
    free(s->all);
}

static struct segment_use *owned_at(const struct tier_segments *s, uint64_t offset)
{
    struct segment_use *use = &s->all[offset / s->device->segment_bytes];

    assert(use->is_owned);
    return use;
}

static void own(struct tier_segments *s, uint32_t number, uint32_t live_bytes)
{
    assert(number < s->device->n_segments);
    assert(!s->all[number].is_owned);
    s->all[number] = (struct segment_use){.is_owned = true, .live_bytes = live_bytes};
    s->n_owned++;
    s->end = number < s->end ? s->end : number + 1;
}

static void release_if_unused(struct tier_segments *s, struct segment_use *use)
{
    if (use->is_owned && use->live_bytes == 0 && use->pins == 0 && !use->is_flushed) {
        use->is_owned = false;
        s->n_owned--;
        s->device->release(s->device, (uint32_t)(use - s->all));
    }
}

void tier_segments_pin(struct tier_segments *s, uint64_t offset)
{
    owned_at(s, offset)->pins++;
}

void tier_segments_unpin(struct tier_segments *s, uint64_t offset)
{
    struct segment_use *use = owned_at(s, offset);

    assert(use->pins > 0);
    use->pins--;
    release_if_unused(s, use);
}

void tier_segments_count(struct tier_segments *s, uint64_t offset, uint32_t len, uint64_t by)
{
    struct segment_use *use = owned_at(s, offset);

    use->live_bytes += (uint32_t)(by * len);
    assert(use->live_bytes <= s->device->segment_bytes);
    release_if_unused(s, use);
}

void tier_segments_close(struct tier_segments *s)
{
    if (s->open_at < s->open_end) {
        tier_segments_unpin(s, s->open_at);
    }
    s->open_at = s->open_end = 0;
}

bool tier_segments_open(struct tier_segments *s, size_t bytes)
{
    uint32_t number;

    if (s->open_end - s->open_at >= bytes) {
        return true;
    }
    tier_segments_close(s);
    if (!s->device->allocate(s->device, &number)) {
        return false;
    }
    own(s, number, 0);
    s->open_at = (uint64_t)number * s->device->segment_bytes;
    s->open_end = s->open_at + s->device->segment_bytes;
    tier_segments_pin(s, s->open_at);
    return true;
}

void tier_segments_advance(struct tier_segments *s, size_t bytes)
{
    assert(bytes <= s->open_end - s->open_at);
    if (bytes < s->open_end - s->open_at) {
        s->open_at += bytes;
    } else {
        tier_segments_close(s);
    }
}

void tier_segments_flush(struct tier_segments *s, bool keeps)
{
    for (struct segment_use *use = s->all; use < s->all + s->end; use++) {
        use->is_flushed = use->is_flushed || (keeps && use->live_bytes > 0);
        use->live_bytes = 0;
        release_if_unused(s, use);
    }
}

void tier_segments_drop_flushed(struct tier_segments *s)
{
    for (struct segment_use *use = s->all; use < s->all + s->end; use++) {
        use->is_flushed = false;
        release_if_unused(s, use);
    }
}

void tier_segments_take(struct tier_segments *s, struct tier_segments *from)
{
    assert(s->device == from->device);
    tier_segments_close(from);
    for (uint32_t i = 0; i < from->end; i++) {
        if (from->all[i].is_owned) {
            assert(from->all[i].pins == 0);
            own(s, i, from->all[i].live_bytes);
            from->all[i] = (struct segment_use){0};
        }
    }
    from->n_owned = 0;
}

bool tier_segments_is_sparse(const struct tier_segments *s, uint64_t offset, unsigned live_percent)
{
    const uint64_t size = s->device->segment_bytes, live = s->all[offset / size].live_bytes;
    const bool is_open = s->open_at < s->open_end && s->open_at / size == offset / size;

    return live > 0 && live * 100 < size * live_percent && !is_open;
}

uint64_t tier_segments_garbage(const struct tier_segments *s, unsigned live_percent)
{
    const uint64_t size = s->device->segment_bytes;
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < s->end; i++) {
        const uint64_t live = s->all[i].live_bytes;
        bytes += live > 0 && live * 100 < size * live_percent && tier_segments_is_sparse(s, i * size, live_percent)
                     ? size - live
                     : 0;
    }
    return bytes;
}
