/* Inside store/: what XREADGROUP, XCLAIM and XAUTOCLAIM do to the consumer that calls them, and to the entries that it
 * gets. */
#ifndef LOCKSTEP_STORE_COMMANDS_STREAMS_CONSUMER_H
#define LOCKSTEP_STORE_COMMANDS_STREAMS_CONSUMER_H

#include "store/commands/call.h"
#include "store/value/stream/stream_group.h"

/* One call of one consumer to one stream. */
struct visit {
    /* public */
    struct value_change stream;
    struct stream_group group;
    struct stream_consumer consumer; /* valid after visit_see */
    uint64_t delivered_ms;           /* the time that visit_deliver records: now, unless the caller sets it first */
    bool is_active;                  /* the consumer got an entry, other than by rereading its pending ones */
    /* private */
    unsigned level;
    uint64_t sequence;     /* sequence number of the latest delivery */
    struct stream_id last; /* id of the latest delivery */
    bool has_sequence;
};

/* Returns false after an error reply, else true. Borrows the names until visit_end, which must follow any change. */
bool visit_begin(struct store_call *call, struct iovec stream, struct iovec group, struct iovec consumer,
                 struct visit *visit);
/* Finds or creates the consumer, and sets its seen-time to now. A second call does nothing. */
void visit_see(struct visit *visit);
/* Makes the entry pending for the consumer, last in the group's queue. Sets `pending`, except id and deliveries. */
void visit_deliver(struct visit *visit, struct stream_pending *pending);
/* Returns the delivery count that follows `deliveries`. */
uint64_t visit_count(const struct visit *visit, uint64_t deliveries);
/* Returns the position in the group's queue at which this call's deliveries will begin. Call it before the first. */
struct stream_pending visit_queue_end(struct visit *visit);
/* Ends the change. From LEVEL_STREAMS on, the consumer is created even if it got no entry. Observers get `event`,
 * unless that is the only change. From LEVEL_POLLS on, an empty poll updates an existing consumer's seen-time at
 * most twice a second. The key keeps its revision then, so that polls don't abort a WATCH. */
void visit_end(struct visit *visit, enum store_event event);

#endif
