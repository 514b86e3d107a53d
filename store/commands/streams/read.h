/* Inside store/: the arguments of XREAD and XREADGROUP. */
#ifndef LOCKSTEP_STORE_COMMANDS_STREAMS_READ_H
#define LOCKSTEP_STORE_COMMANDS_STREAMS_READ_H

#include "store/commands/call.h"

/* Most entries that one call returns from all streams together, since a short command could name a long stream a
 * million times. Once it is reached, the remaining streams are left out, as if they had nothing new. */
#define STREAM_READ_ENTRIES_MAX (UINT64_C(1) << 22)
/* Entries that XAUTOCLAIM takes without COUNT. */
#define STREAM_AUTOCLAIM_COUNT 100

struct stream_reading {
    uint64_t count;         /* most entries to return from each stream */
    uint64_t left;          /* entries that may still be returned from all streams together */
    unsigned keys, n;       /* `n` keys start at argv[keys], and their ids follow them */
    struct iovec group, by; /* the group and the consumer of XREADGROUP */
    bool no_ack;            /* what is delivered does not become pending */
    bool claims;            /* CLAIM: idle pending entries are returned first */
    uint64_t idle_min_ms;   /* CLAIM: the minimum idle time */
};
/* Parses XREAD, or XREADGROUP if `by_group`. Returns false after an error reply. */
bool stream_reading_parse(struct store_call *call, bool by_group, struct stream_reading *reading);
/* Returns how many entries of the next stream may be replied. */
uint64_t stream_reading_most(const struct stream_reading *reading);
/* Replies the error that this XREADGROUP would reply, or nothing. Changes nothing. */
void stream_delivery_check(struct store_call *call);

#endif
