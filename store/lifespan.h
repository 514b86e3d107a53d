/* Shards have clocks of their own. A request across shards may therefore find that a key has expired in one shard while
 * a key with the same deadline still lives in another. To notice that, each shard reports the *lifespan* of what it has
 * found: the cluster times at which all those keys would look the same. If the lifespans of all shards overlap, the
 * request has seen one instant. Pure. */
#ifndef LOCKSTEP_STORE_LIFESPAN_H
#define LOCKSTEP_STORE_LIFESPAN_H

#include <stdbool.h>
#include <stdint.h>

/* This struct is part of the format of frames. */
struct lifespan {
    uint64_t from_ms;  /* the shard's time: an absent key may have expired as late as this */
    uint64_t until_ms; /* the first deadline of a live key, field or hold */
};
#define LIFESPAN_ALWAYS ((struct lifespan){0, UINT64_MAX})

/* Returns a lifespan that includes `time_ms`. An overdue deadline hides later ones, so it then lasts only 1 ms. */
static inline struct lifespan lifespan_until(uint64_t time_ms, uint64_t deadline_ms)
{
    return (struct lifespan){time_ms, deadline_ms > time_ms ? deadline_ms : time_ms + 1};
}

static inline struct lifespan lifespan_overlap(struct lifespan a, struct lifespan b)
{
    return (struct lifespan){a.from_ms > b.from_ms ? a.from_ms : b.from_ms,
                             a.until_ms < b.until_ms ? a.until_ms : b.until_ms};
}

static inline bool lifespan_is_empty(struct lifespan span)
{
    return span.from_ms >= span.until_ms;
}

#endif
