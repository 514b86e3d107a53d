/* Rejects messages with an implausibly high term. A term only ever rises, and every node stores it, so a single frame
 * with the highest possible term would end all elections for good: nobody could campaign in a later one. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_TERMS_H
#define LOCKSTEP_CONSENSUS_ELECTION_TERMS_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

/* A message whose term is further above this node's own is ignored. With the shortest election timeout, a cluster that
 * does nothing but elect leaders needs almost three years to get there. */
#define REPLICA_TERM_LEAP_MAX (UINT64_C(1) << 32)

struct peer_terms {
    /* private */
    bool is_far; /* the term of the peer's newest message was too far above this node's */
};

/* True if the message's term is plausible. Otherwise the caller must drop the message. */
bool replica_terms_accept(struct replica *r, struct replica_peer *peer, const struct message *m);

#endif
