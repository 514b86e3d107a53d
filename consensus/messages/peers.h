/* The other servers of the newest configuration, and the links to them. A peer also holds what other parts of the
 * replica know about it: the struct peer_x belongs to part x. */
#ifndef LOCKSTEP_CONSENSUS_MESSAGES_PEERS_H
#define LOCKSTEP_CONSENSUS_MESSAGES_PEERS_H

#include "consensus/integrity/comparison.h"
#include "consensus/integrity/stall.h"
#include "consensus/lease/cluster_time.h"
#include "consensus/lease/exposure.h"
#include "consensus/lease/freshness.h"
#include "consensus/repair/loss.h"
#include "consensus/replica.h"
#include "consensus/messages/heartbeat_ack.h"
#include "consensus/entries/replicate.h"
#include "consensus/entries/space.h"
#include "consensus/election/election.h"
#include "consensus/election/handover.h"
#include "consensus/health/monitor.h"
#include "consensus/election/terms.h"
#include "consensus/snapshot/schedule.h"

/* Slots for peers. A removed peer keeps its slot while a disk read for it is in flight. */
#define REPLICA_PEERS_MAX (2 * REPLICA_SERVERS_MAX)

struct replica_peer {
    /* public: changed by peers.c alone */
    struct replica *replica;
    uint64_t id; /* 0 if the slot is free */
    char address[REPLICA_ADDRESS_MAX + 1];
    bool voter;
    bool connected;
    bool has_contact;      /* a frame has arrived since the link came up; a peer that loads a snapshot sends none */
    uint64_t renewed_term; /* the term in which the peer restarted without a log (replica_peer_renewed), or 0 */
    uint64_t connection;   /* number of the newest incoming connection; frames of older ones are dropped */

    struct peer_replicate replicate;
    struct peer_heartbeat_ack heartbeat_ack;
    struct peer_time time;
    struct peer_exposure exposure;
    struct peer_freshness freshness;
    struct peer_comparison comparison;
    struct peer_stall stall;
    struct peer_schedule schedule;
    struct peer_terms terms;
    struct peer_space space;
    struct peer_health health;
    struct peer_handover handover;
    struct peer_election election;
    struct peer_loss loss;
};

struct replica_peers {
    /* public: changed by peers.c alone */
    struct replica_peer list[REPLICA_PEERS_MAX]; /* may contain free slots */
    unsigned n;
    /* private */
    uint64_t linked[REPLICA_PEERS_MAX]; /* the servers whose link is up, even if this node doesn't know them */
    unsigned n_linked;
};

struct replica_peer *replica_peer_by_id(struct replica *r, uint64_t id); /* returns NULL if the id is unknown */
/* Returns the id of the i-th server with a link that is up, member or not, or 0 if `i` is past the end. */
uint64_t replica_linked_at(const struct replica *r, unsigned i);
/* Add and return a peer. Returns NULL if no slot is free. */
struct replica_peer *replica_peer_add(struct replica *r, uint64_t id);
/* Update the peers after a change of the members. */
void replica_peers_refresh(struct replica *r);
/* Record that a frame arrived over connection number `connection`. Returns false if that connection is outdated. */
bool replica_peer_note_contact(struct replica_peer *peer, uint64_t connection);

#endif
