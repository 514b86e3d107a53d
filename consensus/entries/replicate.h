/* Leader: log replication (Raft thesis, section 3.5), with batching and pipelining (section 10.2.2). */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_REPLICATE_H
#define LOCKSTEP_CONSENSUS_ENTRIES_REPLICATE_H

#include "consensus/entries/window.h"
#include "consensus/replica.h"
#include "consensus/messages/message.h"
#include "consensus/wal/wal.h"

struct replica_peer;

/* Entries on their way to one peer. */
struct peer_replicate {
    /* private */
    /* Entries [next, last] are still to be sent; none if next > last. They wait for a read from disk, for a change to
     * be committed, for the window, or for the next loop iteration. */
    uint64_t next, last;
    uint64_t ticket;      /* while they wait for the window */
    struct wal_read read; /* reads entries that are no longer in memory */
    bool reading;
    uint64_t read_bytes; /* about what that read returns */
    uint64_t frame_us;   /* when the last AppendEntries was sent */
    uint64_t announced;  /* the highest exposed index sent to the peer */
    uint64_t held_bytes; /* sent since the peer was last told that it may apply everything */
    /* The last index sent since the last rejection or disconnection, and when it was sent or last seen in transit.
     * libraft asks to resend entries at each heartbeat until they are acknowledged, which is slow for large ones. */
    uint64_t sent_last, sent_last_us;
    uint64_t sent_send_time; /* once the peer echoes a later send time, the entries up to `sent_last` have arrived */
    /* Bytes of the entries after `confirmed` and before `next`. At inflight_bytes_max no more are sent. */
    uint64_t flight_bytes, confirmed;
    uint64_t confirmed_over; /* the connection on which `confirmed` was acknowledged, or 0 */
    bool probing;            /* the peer has confirmed nothing since a rejection, so it gets one frame at a time */
    /* The index before the last range, and how often in a row the peer has refused that range while probing. */
    uint64_t begun;
    unsigned refused;
    unsigned failed_reads; /* consecutive disk errors while reading old entries */
    uint64_t logged_us;    /* when such an error was last logged; 0: never */
};

struct replica_replicate {
    /* private */
    struct env_timer timer; /* defers large entries to the next loop iteration, and commit announcements */
    bool large_copied;      /* a large entry was copied in this loop iteration */
    bool announces;         /* commits are pushed to learners (replica_announce_commits) */
};

bool replica_replicate_init(struct replica *r); /* returns false if out of memory */
void replica_replicate_fini(struct replica *r);

/* libraft wants this peer to get the `n` entries after `prev_index`, or a heartbeat if `n` is 0. */
void replica_replicate(struct replica *r, struct replica_peer *peer, uint64_t prev_index, unsigned n);
/* The commit index has advanced: send the entries that were withheld until their commit. */
void replica_replicate_withheld(struct replica *r);
/* Send an empty AppendEntries right now, after an entry that the peer has received. */
void replica_replicate_heartbeat(struct replica *r, struct replica_peer *peer, uint64_t prev_index);
/* The peer has acknowledged entries: send more if the in-flight limit had held them back. */
void replica_replicate_confirmed(struct replica *r, struct replica_peer *peer);
/* Record, and query, that the peer has reported its log position on its current connection. */
void replica_replicate_confirms(struct replica_peer *peer);
bool replica_replicate_has_confirmed(const struct replica_peer *peer);
/* Call when the peer has rejected entries: what was sent did not arrive, or did not match its log. */
void replica_replicate_rejected(struct replica_peer *peer);

/* Record that an entry of `bytes` was copied in this loop iteration. */
void replica_replicate_copied(struct replica *r, size_t bytes);
void replica_replicate_iteration_end(struct replica *r);

void replica_replicate_lead_begins(struct replica *r);
void replica_replicate_begin(struct replica_peer *peer);  /* initializes a new peer, and keeps its slot's buffers */
void replica_replicate_forget(struct replica_peer *peer); /* drop what was to be sent */
bool replica_replicate_is_reading(const struct replica_peer *peer);
struct window_use replica_replicate_window_use(struct replica *r, uint64_t id);

#endif
