/* The sending side of snapshot transfers (Raft thesis, section 5.1). A peer that is being sent one, or catches up after
 * one, has a struct ship (ship_file.h). */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_SHIP_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_SHIP_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;
struct ship;

struct replica_ship {
    /* private */
    struct ship *first;
    struct env_timer timer;
    uint64_t free_us; /* at the configured rate the next chunk may leave at this instant */
    uint64_t bytes_sent;
    struct replica_snapshot_request request; /* asks this node for a newer snapshot */
    bool requested;
};

bool replica_ship_init(struct replica *r); /* returns false if out of memory */
void replica_ship_fini(struct replica *r);
/* Pin the log entries that the peers will need. To be called when members or the log have changed. */
void replica_ship_advance(struct replica *r);
/* True if a peer will need the entries right after `index`. */
bool replica_ship_needs_log_after(const struct replica *r, uint64_t index);
void replica_ship_info(const struct replica *r, struct replica_info *info);

/* Leader: offer a snapshot to a peer whose next entries libraft no longer has. libraft asks at each heartbeat. */
void replica_ship_offer(struct replica *r, struct replica_peer *peer);
/* Leader: offer this peer a snapshot of `index` or later, although libraft has entries for it. Call it repeatedly until
 * the peer has one. */
void replica_ship_offer_from(struct replica *r, struct replica_peer *peer, uint64_t index);

/* Handlers of peers' messages. */
void replica_ship_asked(struct replica *r, struct replica_peer *peer, const struct message_snapshot_ask *ask);
void replica_ship_done(struct replica *r, struct replica_peer *peer, const struct message_snapshot_done *done);
void replica_ship_refused(struct replica *r, struct replica_peer *peer, const struct message_snapshot_refused *refused);

#endif
