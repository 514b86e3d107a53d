/* Heartbeat responses. The leader puts its send time, read from its own clock, on its frames. A peer echoes that time
 * at once, without waiting for its disk. So the leader knows that the peer was still in the leader's term after that
 * time. The response also reports the peer's state. Leases, ReadIndex and the comparison of digests depend on it. */
#ifndef LOCKSTEP_CONSENSUS_MESSAGES_HEARTBEAT_ACK_H
#define LOCKSTEP_CONSENSUS_MESSAGES_HEARTBEAT_ACK_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

/* What the leader heard from one peer in this term. */
struct peer_heartbeat_ack {
    /* public: changed by heartbeat_ack.c alone */
    uint64_t send_time; /* the latest send time that the peer has echoed, or 0 */
    uint64_t us;        /* when the newest heartbeat response arrived, or 0 */
    uint64_t applied;
    uint64_t rtt_us;     /* the smoothed round trip time, or 0 if unknown */
    uint64_t rtt_min_us; /* the recent minimum, which is what the network alone takes, or 0 if unknown */
    /* private */
    uint64_t asked;        /* newest send time sent */
    uint64_t append_asked; /* newest send time sent on an AppendEntries: leases need the heartbeat responses of those */
};

struct replica_heartbeat_ack {
    /* public: changed by heartbeat_ack.c alone */
    uint64_t last_send_time; /* the latest send time issued */
};

/* Returns a new send time: the current time, but greater than all earlier send times. */
uint64_t replica_heartbeat_ack_send_time(struct replica *r);
/* Returns the send time for an AppendEntries that leaves now, or 0 if it needs none. */
uint64_t replica_heartbeat_ack_request(struct replica *r, struct replica_peer *peer, uint64_t now_us,
                                       bool with_entries);
/* Ask all voters to echo `send_time`. */
void replica_heartbeat_ack_request_all(struct replica *r, uint64_t send_time);
/* Returns the largest send time that a majority of voters has echoed, this node included, or UINT64_MAX if this node is
 * the only voter. */
uint64_t replica_heartbeat_ack_quorum(const struct replica *r);
void replica_heartbeat_ack_receive(struct replica *r, struct replica_peer *peer, const struct message *m);
void replica_heartbeat_ack_lead_begins(struct replica *r);

/* Follower: send a heartbeat response that echoes `send_time`. `accepted` says that libraft took the AppendEntries that
 * brought it, and `with_delays` that the leader wants to know this node's delays. */
void replica_heartbeat_ack_send(struct replica *r, const struct replica_peer *peer, uint64_t send_time, bool accepted,
                                bool with_delays);

#endif
