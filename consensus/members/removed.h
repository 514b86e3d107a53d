/* Handles this node's removal from the cluster. It never gets that entry, so it relies on reports from
 * members to which it is connected (departed.h), or members that refuse its hello. A single process may be wrong, or
 * may not be what it claims to be. So this node believes only a majority of the other voters of its last committed
 * configuration. Until then it continues as a member that the others ignore.
 *
 * A removed node neither campaigns nor votes, which would only disturb the others. For a while it forwards its clients'
 * commands to the leader. So a node can be removed and stopped without any command failing. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_REMOVED_H
#define LOCKSTEP_CONSENSUS_MEMBERS_REMOVED_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

struct replica_removed {
    /* public: changed by removed.c alone */
    uint64_t leader; /* the node to which commands are forwarded, or 0 if there is none */
    /* private */
    bool is;
    uint64_t since_us;
    uint64_t told_by[REPLICA_SERVERS_MAX]; /* members that have reported the removal since a leader was last heard */
    unsigned n_told;
    uint64_t told_leader; /* this node's leader when the removal was reported, or 0 */
};

/* Handle a member's report that this node was removed. */
void replica_removed_receive(struct replica *r, const struct replica_peer *peer, const struct message *m);
/* A leader is sending entries, so this node is still a member: discard the reports. */
void replica_removed_disproved(struct replica *r);
/* Stop forwarding commands if the grace period after the removal has ended. */
void replica_removed_timer(struct replica *r);
/* Call when the link to `id` has broken. */
void replica_removed_unlinked(struct replica *r, uint64_t id);

#endif
