/* Inside store/tier/: the segments of the scratch file that one store uses. Values are appended to the *open* segment.
 * A segment goes back to the device when no stub points into it, and nobody has pinned it. */
#ifndef LOCKSTEP_STORE_TIER_SEGMENTS_H
#define LOCKSTEP_STORE_TIER_SEGMENTS_H

#include "store/tier.h"

struct segment_use {
    uint32_t live_bytes; /* the bytes of the values whose stubs are in the keyspace */
    uint32_t pins;
    bool is_owned;
    bool is_flushed; /* pinned for a snapshot that has taken over the keys of a flush */
};

struct tier_segments {
    struct store_tier_device *device;
    struct segment_use *all; /* indexed by the segment's number */
    uint32_t n_owned, end;   /* no segment from `end` on was ever owned */
    /* The free part of the open segment. The two are equal if no segment is open. */
    uint64_t open_at, open_end;
};

void tier_segments_init(struct tier_segments *segments, struct store_tier_device *device);
void tier_segments_fini(struct tier_segments *segments);

/* Makes sure that the open segment has `bytes` free. Returns false if the device has no free segment. */
bool tier_segments_open(struct tier_segments *segments, size_t bytes);
/* Takes the next `bytes` of the open segment, and closes it if they are its last. */
void tier_segments_advance(struct tier_segments *segments, size_t bytes);
void tier_segments_close(struct tier_segments *segments);

/* Counts a value at `offset` that the keyspace gains (`by` 1) or loses (-1). */
void tier_segments_count(struct tier_segments *segments, uint64_t offset, uint32_t len, uint64_t by);
void tier_segments_pin(struct tier_segments *segments, uint64_t offset);
void tier_segments_unpin(struct tier_segments *segments, uint64_t offset);
/* Call when the keyspace has lost all stubs. With `keeps`, their segments stay until tier_segments_drop_flushed. */
void tier_segments_flush(struct tier_segments *segments, bool keeps);
void tier_segments_drop_flushed(struct tier_segments *segments);
/* Takes all segments of `from`, in which nothing is pinned. */
void tier_segments_take(struct tier_segments *segments, struct tier_segments *from);

/* True if the segment at `offset` is closed, and less than `live_percent` of it is live. */
bool tier_segments_is_sparse(const struct tier_segments *segments, uint64_t offset, unsigned live_percent);
/* Returns the bytes of garbage in all sparse segments. Visits every segment. */
uint64_t tier_segments_garbage(const struct tier_segments *segments, unsigned live_percent);

#endif
