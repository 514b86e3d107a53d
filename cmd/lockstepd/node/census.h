/* How many clients of the whole cluster subscribe to each channel and pattern. Each node reports its own counts to all
 * others, outside the log, and keeps theirs. Knows nothing of sessions nor of sockets. Loop thread only. Format:
 * docs/internals/FORMATS.md, section Subscribers.
 *
 *   a count changes here          it is sent to all peers, in numbered frames
 *   a peer's number is skipped    its counts are dropped, and it is asked for a full report
 *   a link comes up               a full report is sent
 *   a peer is down, or silent     its counts are dropped */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_CENSUS_H
#define LOCKSTEP_LOCKSTEPD_NODE_CENSUS_H

#include "cmd/lockstepd/util/interests.h"

#define CENSUS_CHANNEL 5u
#define CENSUS_PEERS_MAX 2048u
/* Subscribers of longer names count only at their own node. */
#define CENSUS_NAME_BYTES_MAX 65536u
/* A peer's counts are dropped after so many calls of census_tick without a report. */
#define CENSUS_SILENT_TICKS 5u

struct census;

/* Send a frame to a peer. False: it is not connected, or its version lacks this channel. A sent frame may be lost. */
typedef bool census_send_cb(void *ctx, uint64_t peer, struct iovec frame);

/* NULL: out of memory. */
struct census *census_new(census_send_cb *send, void *ctx);
void census_free(struct census *census);

/* One more client of this node subscribes. False: out of memory. */
bool census_add(struct census *census, unsigned kind, struct iovec name);
void census_remove(struct census *census, unsigned kind, struct iovec name);
/* A frame of CENSUS_CHANNEL. False: it is malformed. */
bool census_receive(struct census *census, uint64_t peer, const void *frame, size_t len);
void census_linked(struct census *census, uint64_t peer, bool connected);
/* Every second. */
void census_tick(struct census *census);
/* Send the frames that are due. Call it after any function above. True: call it again in the next loop iteration. */
bool census_work(struct census *census);

/* All channels and patterns that have a subscriber in the cluster. Borrowed. */
const struct interests *census_topics(const struct census *census);
/* The number of subscribers of a topic from census_topics; 0 for NULL. */
uint64_t census_count(const struct topic *topic);

/* --- For choosing the peers that get a message -------------------------------------------------------------------- */

/* The peer to which an interest of census_topics belongs. 0: this node, or a peer whose counts were dropped. */
uint64_t census_peer_of(const struct census *census, const struct interest *interest);
/* After census_work: the number of the frame with which this node has reported all of its topics. 0: it has not. */
uint64_t census_reported(const struct census *census);
/* True if this node has received everything that the peer has reported up to the frame with this number. */
bool census_has_report(struct census *census, uint64_t peer, uint64_t frame);
/* A counter that grows whenever census_has_report may have become false for some peer. */
uint64_t census_losses(const struct census *census);

/* --- Questions ---------------------------------------------------------------------------------------------------- */

/* Ask all peers to confirm their counts. Returns the number of the question. */
uint64_t census_ask(struct census *census);
/* True if all that the peers had reported before census_ask has arrived. Peers that no longer answer are ignored. */
bool census_is_answered(const struct census *census, uint64_t question);

#endif
