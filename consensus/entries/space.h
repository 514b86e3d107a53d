/* Free disk space, here and on the other voters. A disk counts as full when the log can't grow by
 * replica_config.space_reserve_bytes any more. What the reserve is for: entries that free memory, new terms, changes of
 * the members, and the snapshot that lets this node drop its log.
 *
 * - A leader whose disk is full hands leadership to a voter that has space.
 * - If there is none, or if the disks of too many voters are full, the leader refuses commands that add data.
 * - A snapshot may take the whole reserve, until it is finished or removed. Entries wait for that.
 * - A voter whose disk is full campaigns later than the others. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_SPACE_H
#define LOCKSTEP_CONSENSUS_ENTRIES_SPACE_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

struct peer_space {
    /* public: changed by space.c alone */
    bool is_full;   /* the peer's newest heartbeat response reports a full disk */
    bool has_space; /* that response reports free space; both are false until one arrives in this term */
};

struct replica_space {
    /* private */
    uint64_t left;      /* cached result of replica_space_left */
    uint64_t next_us;   /* time of the next measurement */
    uint64_t full_us;   /* when the local disk was last full, or 0 if it never was */
    uint64_t try_us;    /* this leader does not try to hand over before this instant */
    uint64_t logged_us; /* when the refusal of writes was last logged */
    uint64_t lent_us;   /* a snapshot may hold the reserve until this instant */
    bool refuses;       /* commands that add data are refused */
};

/* Returns how many bytes the log may grow by before the disk is full, as measured some milliseconds ago. */
uint64_t replica_space_left(const struct replica *r);
/* True if the local disk is full, or was recently. Nodes report only this damped value, so that leadership does not
 * flap when the free space hovers around the reserve. */
bool replica_space_was_full(const struct replica *r);
/* True if the disk has space for an entry of `len` bytes, of any kind. */
bool replica_space_allows(const struct replica *r, size_t len);
/* True if space is short only because a snapshot is using the reserve, and will soon release it. */
bool replica_space_may_return(const struct replica *r);
/* Let the snapshot that is starting use the reserve. */
void replica_space_lend(struct replica *r);
/* Record whether a heartbeat response reports a full disk. */
void replica_space_receive(struct replica_peer *peer, const struct message_heartbeat_ack *heartbeat_ack);
/* Call when this node begins to lead. It knows nothing of the others' disks yet. */
void replica_space_lead_begins(struct replica *r);
/* Call when the log is open, to measure the free space for the first time. */
void replica_space_started(struct replica *r);
void replica_space_iteration_end(struct replica *r, uint64_t now_us);

#endif
