/* cmd/lockstepd/feed/ring.h in memory, so that sessions can follow the real feed. It keeps the newest blocks, and loses
 * all of them with its process. */
#include "cmd/lockstepd/feed/ring.h"

#include <stdlib.h>
#include <string.h>

#define BLOCKS_MAX 8u

struct feed_ring {
    uint64_t begin, end;
    struct {
        uint64_t end;
        struct resp_buffer events;
    } blocks[BLOCKS_MAX]; /* oldest first */
    unsigned n;
};

struct feed_ring *feed_ring_open(uv_loop_t *loop, const char *dir, const uint8_t group[FEED_RING_UUID_BYTES],
                                 uint64_t bytes_max, struct log *log)
{
    (void)loop, (void)dir, (void)group, (void)bytes_max, (void)log;
    return calloc(1, sizeof(struct feed_ring));
}

static void drop_oldest(struct feed_ring *ring)
{
    ring->begin = ring->blocks[0].end;
    resp_buffer_fini(&ring->blocks[0].events);
    memmove(ring->blocks, ring->blocks + 1, --ring->n * sizeof ring->blocks[0]);
}

void feed_ring_reset(struct feed_ring *ring, uint64_t revision)
{
    while (ring->n > 0) {
        drop_oldest(ring);
    }
    ring->begin = ring->end = revision;
}

void feed_ring_close(struct feed_ring *ring, void (*closed)(void *ctx), void *ctx)
{
    feed_ring_reset(ring, 0);
    free(ring);
    closed(ctx);
}

void feed_ring_add(struct feed_ring *ring, uint64_t end, struct resp_buffer *events)
{
    if (ring->n == BLOCKS_MAX) {
        drop_oldest(ring);
    }
    ring->blocks[ring->n].end = ring->end = end;
    ring->blocks[ring->n++].events = *events;
    resp_buffer_init(events);
}

unsigned feed_ring_find(const struct feed_ring *ring, uint64_t revision, struct feed_location *places, unsigned max)
{
    unsigned n = 0;

    for (unsigned i = 0; i < ring->n && n < max; i++) {
        if (ring->blocks[i].end > revision) {
            places[n++] = (struct feed_location){.begin = i > 0 ? ring->blocks[i - 1].end : ring->begin,
                                                 .end = ring->blocks[i].end,
                                                 .len = (uint32_t)ring->blocks[i].events.len,
                                                 .events = ring->blocks[i].events.data};
        }
    }
    return n;
}

uint64_t feed_ring_begin(const struct feed_ring *ring)
{
    return ring->begin;
}

uint64_t feed_ring_end(const struct feed_ring *ring)
{
    return ring->end;
}

uint64_t feed_ring_synced(const struct feed_ring *ring)
{
    return ring->end;
}

/* --- There are no files ------------------------------------------------------------------------------------------- */

uint64_t feed_ring_bytes(const struct feed_ring *ring)
{
    (void)ring;
    return 0;
}

void feed_ring_resize(struct feed_ring *ring, uint64_t bytes_max)
{
    (void)ring, (void)bytes_max;
}

void feed_ring_sync(struct feed_ring *ring)
{
    (void)ring;
}

bool feed_ring_read(const char *dir, const struct feed_location *place, struct resp_buffer *events)
{
    (void)dir, (void)place, (void)events;
    return false;
}

void feed_ring_drop(struct feed_ring *ring, const struct feed_location *place)
{
    (void)ring, (void)place;
}
