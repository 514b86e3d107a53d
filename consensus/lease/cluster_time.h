/* Cluster time in a replica: feeds cluster_clock.h from messages (docs/internals/PROOFS.md, Cluster time).
 *
 * The leader samples the wall clocks in heartbeat responses. About once per election timeout it answers a heartbeat
 * response with its cluster time. That time was read after the follower sent the heartbeat response, however late
 * either message arrives, so it gives the follower an upper bound on its own monotonic clock. Entries give the lower
 * bound. */
#ifndef LOCKSTEP_CONSENSUS_LEASE_CLUSTER_TIME_H
#define LOCKSTEP_CONSENSUS_LEASE_CLUSTER_TIME_H

#include "consensus/lease/cluster_clock.h"
#include "consensus/messages/message.h"

struct replica;
struct replica_peer;

struct peer_time {
    /* private */
    uint64_t wall_ms;              /* a sample of the peer's wall clock */
    uint64_t asked_us, arrived_us; /* the sample was taken between these local times; 0 if there is none */
    uint64_t sent_us;              /* when the last MESSAGE_TIME was sent */
    uint64_t sent_connection;      /* the connection that it used: a restarted peer needs a new one at once */
};

struct replica_time {
    /* public */
    struct cluster_clock clock;
    bool is_set; /* this node leads, and has sampled a majority of the wall clocks. Until then the time may step */
};

void replica_time_receive_ack(struct replica *r, struct replica_peer *peer,
                              const struct message_heartbeat_ack *heartbeat_ack);
/* Leader: set the time, once enough samples have come. */
void replica_time_advance(struct replica *r);
void replica_time_lead_ends(struct replica *r);

/* Follower: call when `leader` has sent an entry with the time `ms` that it had not committed yet. */
void replica_time_new_entry(struct replica *r, uint64_t leader, uint64_t ms);
void replica_time_receive(struct replica *r, const struct message_time *time);

#endif
