/* This node's persistent identity, term and vote (Raft thesis, section 3.8). Owns the file `state` (wal/slots.h).
 *
 * A running replica saves the state in the background, and goes on in memory. Until the state is durable, nothing that
 * depends on it leaves the process: messages to peers are held (messages/send.h), the log is not written, and neither
 * a snapshot nor an election begins. So a crash meanwhile is like one just before the change. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_VOTES_H
#define LOCKSTEP_CONSENSUS_ELECTION_VOTES_H

#include "consensus/replica.h"
#include "consensus/wal/slots.h"

struct replica_votes {
    /* public */
    struct slots_state state;
    bool has_new_term_start; /* `state.term_starts` has changed since replica_loss_save last saved it */
    /* private */
    struct slots *slots;
    bool is_new;        /* the directory was empty */
    bool is_saving;     /* a write is in flight */
    bool is_awaited;    /* messages and the log wait for that write */
    bool is_dirty;      /* `state` has changed since that write began */
    bool needs_renewal; /* the last replica_votes_renew has failed, or came while a write was in flight */
};

enum replica_status replica_votes_open(struct replica *r, const char **error);
/* Create the file, if the directory was empty. Call this only when the directory is known to hold no log and no
 * snapshot. Otherwise a node that forgot its votes would pass for a new one. */
enum replica_status replica_votes_create(struct replica *r, const char **error);
bool replica_votes_are_new(const struct replica *r); /* true if the directory was empty */
void replica_votes_close(struct replica *r);
/* Both functions save the state, and return false if this node has stopped. Until libraft has started, they block until
 * the state is durable. */
bool replica_votes_write(struct replica *r, uint64_t term, uint64_t vote);
bool replica_votes_save(struct replica *r); /* call after a change of `state` */
/* Save a change without holding messages or the log. On a slow disk, a wait could cost the leader its majority. */
void replica_votes_save_aside(struct replica *r);
/* True while a change that was saved with replica_votes_save is not durable yet. */
bool replica_votes_are_saving(const struct replica *r);
/* True while the file is being written. */
bool replica_votes_file_changes(const struct replica *r);
/* Call when the log is open and libraft is about to start. A sole voter elects itself in a new term. Returns false if
 * this node has stopped. */
bool replica_votes_start(struct replica *r, bool has_entries, bool sole_voter);
/* Call when this joining node has its first entry. From then on, its log must not get lost. */
bool replica_votes_joined(struct replica *r);
/* Call when this leader will append nothing more in its term. The next save stores where that term ended. */
void replica_votes_lead_ends(struct replica *r);
/* Call at a clean stop, to record the end of the log. */
void replica_votes_stop(struct replica *r);

/* These wrap slots_seq, slots_match and slots_renew for the scrubber. Don't call replica_votes_match during a save. */
uint64_t replica_votes_seq(const struct replica *r);
bool replica_votes_match(const struct replica *r, const uint8_t *bytes);
void replica_votes_renew(struct replica *r);
/* Retry replica_votes_renew if it has failed. Returns false if the file is still not replaced. */
bool replica_votes_finish_renewal(struct replica *r);

#endif
