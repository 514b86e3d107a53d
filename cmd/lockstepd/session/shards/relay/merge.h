/* Merges the streams in which the nodes of one other shard relay its messages into one: exactly once, in the order of
 * its log, and without a gap. Each frame covers a span of that log: it has the message at the end of the span, if any,
 * and says that the span has no other for this node. A frame counts if its span begins at or before what was covered so
 * far. So lost frames and restarted nodes need no special care. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_RELAY_MERGE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_RELAY_MERGE_H

#include <stdbool.h>
#include <stdint.h>

/* An idle shard sends nothing unasked, so its nodes are asked at this interval. */
#define RELAY_RENEW_TICKS 30u
/* Messages count as lost after this many ticks without progress. The first limit applies if some node is ahead of the
 * merged stream, and the second if none is. */
#define RELAY_BEHIND_TICKS 20u
#define RELAY_SILENT_TICKS (RELAY_RENEW_TICKS + 95u)

/* A position in a shard's log, the same on all its nodes. Zeros are the position before the first message. */
struct relay_position {
    uint64_t index, ordinal;
};

static inline bool relay_is_before(struct relay_position a, struct relay_position b)
{
    return a.index < b.index || (a.index == b.index && a.ordinal < b.ordinal);
}

/* Starts as zeros. */
struct relay_merge {
    /* public, read only */
    struct relay_position covered; /* all messages up to here were delivered, or had no subscriber */
    unsigned ticks;                /* the ticks since the last progress */
    /* private */
    struct relay_position newest; /* the highest position that any frame has named */
    bool is_heard;                /* a frame has confirmed `covered` since the subscribers came */
};

/* Takes a frame for the span (`after`, `last`]. Returns true if its message, if any, is to be delivered. */
bool relay_merge_take(struct relay_merge *merge, struct relay_position after, struct relay_position last);
/* As relay_merge_take while there is no subscriber: skips all messages up to `last`. */
void relay_merge_skip(struct relay_merge *merge, struct relay_position last);
/* True if no message is missing before the newest position that any frame has named. */
bool relay_merge_is_whole(const struct relay_merge *merge);
/* Call every 100 ms or so while there are subscribers. Returns true if messages may be lost: then disconnect the
 * subscribers. A shard that stays silent causes that once, and once more when it is back. */
bool relay_merge_tick(struct relay_merge *merge);

#endif
