/* Leader: sends log entries to the other servers. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_REPLICATE_H
#define LOCKSTEP_CONSENSUS_ENTRIES_REPLICATE_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"
#include "consensus/wal/wal.h"

struct replica_peer;

/* Entries on their way to one peer. */
struct peer_replicate {
    /* private */
    /* Entries [next, last] are still to be sent; none if next > last. They wait for a read from disk, for a change to
     * be committed, or for the next loop turn. */
    uint64_t next, last;
    struct wal_read read; /* of entries that have left memory */
    bool reading;
    uint64_t frame_us;  /* when the last AppendEntries was sent */
    uint64_t announced; /* the newest index that a frame has told it to be exposed */
    /* Entries up to here were sent since the last rejection or break. The last of them left at that instant, or was
     * still on its way then. At each heartbeat the core asks for them again until they are confirmed, which takes a
     * while for large entries. */
    uint64_t sent_last, sent_last_us;
    uint64_t sent_stamp; /* the frames behind them have a higher stamp: once one is echoed, they have arrived */
    /* Bytes of the entries behind `confirmed` and before `next`. At inflight_bytes_max no more are sent. */
    uint64_t flight_bytes, confirmed;
    uint64_t confirmed_over; /* the connection over which it confirmed them, 0: none */
    bool probing;            /* it rejected entries, and has confirmed none since: one frame at a time is in flight */
    /* Behind which entry the range began last, and how often in a row while probing: the peer takes none of them. */
    uint64_t begun;
    unsigned refused;
    unsigned failed_reads; /* of old entries, in a row: the disk reports errors ... */
    uint64_t told_us;      /* ... and the log said so then; 0: never */
};

struct replica_replicate {
    /* private */
    struct env_timer timer; /* large entries wait for the next loop turn, and announcements for theirs */
    bool large_copied;      /* one was copied in this turn */
    bool announces;         /* replica_announce_commits */
};

bool replica_replicate_init(struct replica *r); /* false: out of memory */
void replica_replicate_fini(struct replica *r);

/* The core wants this peer to get the `n` entries after `prev_index`, or a heartbeat if `n` is 0. */
void replica_replicate(struct replica *r, struct replica_peer *peer, uint64_t prev_index, unsigned n);
/* The commit index has grown: send the entries that had to wait for that. */
void replica_replicate_withheld(struct replica *r);
/* Send an empty AppendEntries right now, after an entry that the peer has received. */
void replica_replicate_heartbeat(struct replica *r, struct replica_peer *peer, uint64_t prev_index);
/* The peer has stored entries: send more, if they had to wait for that. */
void replica_replicate_confirmed(struct replica *r, struct replica_peer *peer);
/* The peer says which entries it has. Has it said so since it connected? */
void replica_replicate_confirms(struct replica_peer *peer);
bool replica_replicate_has_confirmed(const struct replica_peer *peer);
/* The peer rejected entries: what was sent did not arrive, or did not fit. */
void replica_replicate_rejected(struct replica_peer *peer);

/* An entry of `bytes` was copied in this loop turn. */
void replica_replicate_copied(struct replica *r, size_t bytes);
void replica_replicate_turn_end(struct replica *r);

void replica_replicate_lead_begins(struct replica *r);
void replica_replicate_begin(struct replica_peer *peer);  /* a new peer; buffers of its place are kept */
void replica_replicate_forget(struct replica_peer *peer); /* drop what was to be sent */
bool replica_replicate_is_reading(const struct replica_peer *peer);

#endif
