/* How many clients of the whole cluster subscribe to each channel and pattern. Each node reports its own counts to all
 * others, outside the log, and keeps theirs. Knows nothing of sessions nor of sockets. Loop thread only. Format:
 * docs/internals/FORMATS.md, section Subscribers.
 *
 *   a count changes here          it is sent to all peers, in numbered frames
 *   a peer's number is skipped    its counts are dropped, and it is asked for a full report
 *   a link comes up               a full report is sent
 *   a peer is down, or silent     its counts are dropped */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SUBSCRIBER_COUNTS_H
#define LOCKSTEP_LOCKSTEPD_NODE_SUBSCRIBER_COUNTS_H

#include "cmd/lockstepd/util/interests.h"

#define SUBSCRIBERS_PEERS_MAX 2048u
/* Subscribers of longer names count only at their own node. */
#define SUBSCRIBERS_NAME_BYTES_MAX 65536u
/* A peer's counts are dropped after so many calls of subscriber_counts_tick without a report. */
#define SUBSCRIBERS_SILENT_TICKS 5u

struct subscriber_counts;

/* Sends a frame, which may be lost. Returns false if the peer is not connected, or its version lacks this channel. */
typedef bool subscriber_counts_send_cb(void *ctx, uint64_t peer, struct iovec frame);

/* Returns NULL if out of memory. */
struct subscriber_counts *subscriber_counts_new(subscriber_counts_send_cb *send, void *ctx);
void subscriber_counts_free(struct subscriber_counts *census);

/* Counts one more subscriber at this node. Returns false if out of memory. */
bool subscriber_counts_add(struct subscriber_counts *census, unsigned kind, struct iovec name);
void subscriber_counts_remove(struct subscriber_counts *census, unsigned kind, struct iovec name);
/* Handles a frame of SUBSCRIBERS_CHANNEL. Returns false if it is malformed. */
bool subscriber_counts_receive(struct subscriber_counts *census, uint64_t peer, const void *frame, size_t len);
void subscriber_counts_linked(struct subscriber_counts *census, uint64_t peer, bool connected);
/* Call it every second. */
void subscriber_counts_tick(struct subscriber_counts *census);
/* Sends due frames. Call it after any function above, and again in the next loop iteration if it returns true. */
bool subscriber_counts_work(struct subscriber_counts *census);

/* Returns all channels and patterns that have a subscriber in the cluster. The result is borrowed. */
const struct interests *subscriber_counts_topics(const struct subscriber_counts *census);
/* Returns the number of subscribers of a topic from subscriber_counts_topics, or 0 if `topic` is NULL. */
uint64_t subscriber_counts_of(const struct topic *topic);

/* --- For choosing the peers that get a message -------------------------------------------------------------------- */

/* Returns the peer that has this interest of subscriber_counts_topics, or 0 for this node and for dropped counts. */
uint64_t subscriber_counts_peer_of(const struct subscriber_counts *census, const struct interest *interest);
/* Returns the number of the frame with which this node has reported all of its topics, or 0 if it has not done so yet.
 * Call it after subscriber_counts_work. */
uint64_t subscriber_counts_reported(const struct subscriber_counts *census);
/* True if this node has received everything that the peer has reported up to the frame with this number. */
bool subscriber_counts_has_report(struct subscriber_counts *census, uint64_t peer, uint64_t frame);
/* Returns a counter that grows whenever subscriber_counts_has_report may have become false for some peer. */
uint64_t subscriber_counts_losses(const struct subscriber_counts *census);

/* --- Questions ---------------------------------------------------------------------------------------------------- */

/* Ask all peers to confirm their counts. Returns the number of the question. */
uint64_t subscriber_counts_ask(struct subscriber_counts *census);
/* True if all that the peers had reported before subscriber_counts_ask has arrived. Peers that no longer answer are
 * ignored. */
bool subscriber_counts_is_answered(const struct subscriber_counts *census, uint64_t question);

#endif
