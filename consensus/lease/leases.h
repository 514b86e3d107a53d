/* Decides whether this node may answer reads from memory. The leader may do so under its lease, the others under grants
 * of the leader. The arithmetic is in lease.c, the proof in docs/internals/PROOFS.md. */
#ifndef LOCKSTEP_CONSENSUS_LEASE_LEASES_H
#define LOCKSTEP_CONSENSUS_LEASE_LEASES_H

#include "consensus/lease/lease.h"
#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

struct replica_leases {
    /* public: for the functions of lease.h */
    struct lease lease; /* what this node may promise as leader, and what others promised it */
    struct grant grant; /* what the leader allows this follower */
    uint64_t start_us;  /* when this process started: earlier times belong to an earlier run */
    /* private */
    struct drift leader_drift; /* the drift of the leader's clock against ours */
    struct env_timer timer;    /* fires at the end of a grant that exposure or a transfer waits for */
    uint64_t timer_at;         /* when `timer` fires, or UINT64_MAX if it is not set */
    /* Follower: when a read last asked for the grant, when the index that heartbeat responses report as received last
     * changed, and that index. */
    uint64_t read_us, received_us, received;
    int told; /* enum lease_off that was logged last */
};

bool replica_leases_init(struct replica *r); /* returns false if out of memory */
void replica_leases_fini(struct replica *r);
/* Call before libraft starts. Returns the instant until which an earlier run of this node may have promised to elect
 * nobody, and may have given grants: T after the start, as the log says. */
uint64_t replica_leases_started(struct replica *r);
/* Call when the members or the voters have changed. */
void replica_leases_refresh(struct replica *r);
/* Set the timer to the next expiry of a grant that exposure or a leadership transfer waits for. */
void replica_leases_advance(struct replica *r);
/* Log why reads are not local, if that has changed. */
void replica_leases_watch(struct replica *r);
void replica_leases_info(struct replica *r, uint64_t now_us, struct replica_info *info);

/* Leader */

/* Add to an outgoing AppendEntries a read grant, if the peer may have one, and the peer's time that it answers. */
void replica_leases_grant(struct replica *r, struct replica_peer *peer, uint64_t now_us, struct message_append *append);
void replica_leases_receive_ack(struct replica *r, const struct replica_peer *peer,
                                const struct message_heartbeat_ack *heartbeat_ack, uint64_t now_us);
void replica_leases_lead_ends(struct replica *r);

/* Follower */

/* Record in an outgoing heartbeat response whether this node wants read grants. */
void replica_leases_report(struct replica *r, struct message_heartbeat_ack *heartbeat_ack);
/* Take the read grant, if any, from an accepted AppendEntries. */
void replica_leases_receive_append(struct replica *r, const struct message_append *append);
/* Void the last leader's grant. Call when there is another leader, or none. */
void replica_leases_leader_changed(struct replica *r);

#endif
