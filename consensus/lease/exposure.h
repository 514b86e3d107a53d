/* Exposure: an entry may be applied, and so shown to clients, once it is exposed. It is exposed if it is committed, and
 * received by every follower that holds a grant. The leader computes this, and sends it in every frame. */
#ifndef LOCKSTEP_CONSENSUS_LEASE_EXPOSURE_H
#define LOCKSTEP_CONSENSUS_LEASE_EXPOSURE_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

struct peer_exposure {
    /* private */
    uint64_t pull; /* the index whose exposure a reader at this peer waits for, or 0 */
};

struct replica_exposure {
    /* public: changed by exposure.c alone */
    uint64_t index; /* entries up to here may be applied */
    /* private */
    uint64_t told;   /* follower: the leader's exposed index, which may exceed the local commit index */
    uint64_t pulled; /* the newest index that this follower has asked the leader to expose */
};

/* Advance the exposed index, and notify the peers whose readers wait for it. */
void replica_exposure_advance(struct replica *r);
/* Follower: call when the leader has exposed the entries up to `index`. */
void replica_exposure_receive(struct replica *r, uint64_t index);
/* Raise the exposed index to `index`, the index of a loaded snapshot, which was exposed on some node. */
void replica_exposure_at_least(struct replica *r, uint64_t index);
/* Leader: handle a MESSAGE_PULL, which says that a reader on the peer waits for an index. */
void replica_exposure_pulled(struct replica *r, struct replica_peer *peer, const struct message *m);
void replica_exposure_forget_peer(struct replica_peer *peer);
void replica_exposure_lead_begins(struct replica *r);

#endif
