/* Entries that were lost although no file shows damage, as when a volume is put back to an older snapshot. Only other
 * nodes can notice that (docs/internals/REPAIR.md, section Lost entries).
 *
 * - A leader notices that a follower lacks entries which it has confirmed. It gives that follower a vote floor.
 * - A follower notices that its leader lacks a committed entry. That is a *conflict*: the follower may have the only
 *   copy of acknowledged writes. So it keeps its files, and takes no further part in the group, also after a restart.
 *   A conflict is stored as a vote floor that no log can reach.
 * - A voter notices that a candidate lacks a committed entry. It gives that candidate no vote. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_LOSS_H
#define LOCKSTEP_CONSENSUS_REPAIR_LOSS_H

#include "consensus/messages/message.h"

struct replica;
struct message;
struct replica_peer;

struct peer_loss {
    /* private */
    uint64_t term, since_us; /* when this node, as leader of that term, first noticed that the peer lacks entries */
    uint64_t starts_term;    /* the term in which the peer was sent the starts of terms on this link */
    bool has_other_history;
};

/* True if, on this link, the peer has named a committed entry that contradicts this node's. */
static inline bool peer_loss_has_other_history(const struct peer_loss *loss)
{
    return loss->has_other_history;
}

/* Leader: report that the peer's log ends at `last`, although it has confirmed the entries up to `match`. */
void replica_loss_noticed(struct replica *r, struct replica_peer *peer, uint64_t last, uint64_t match);
/* Follower: handle the leader's report that this node has lost entries up to `floor`. */
void replica_loss_receive(struct replica *r, struct log_position floor);
/* True if another node's log, which has this entry, lacks an entry that this node knows to be committed. */
bool replica_loss_contradicts(const struct replica *r, struct log_position entry);
/* Call when the commit index has advanced. Notes where terms begin, since that outlasts the log's compaction. */
void replica_loss_committed(struct replica *r);
/* Call before each append and pre-vote. The first such message in a term or on a link could match a log of another
 * history, so this sends the starts of terms before it. It repeats them until the peer has sent a frame, since a peer
 * drops all frames until it has started. */
void replica_loss_introduce(struct replica *r, struct replica_peer *peer);
void replica_loss_unlinked(struct replica_peer *peer);
/* Call before offering a snapshot, which the peer could not compare with its log otherwise. */
void replica_loss_send_term_starts(struct replica *r, uint64_t peer);
/* Handle a start of a term from the peer, which sends the oldest first. It counts whatever the message's term is. */
void replica_loss_receive_term_start(struct replica *r, struct replica_peer *peer, const struct message *m);
/* Saves new starts of terms, since the log has no nonces, and is compacted. Call it once a second, and before entries
 * are dropped. Saving them at once would delay a new leader's first writes. */
void replica_loss_save(struct replica *r);
/* Begin a conflict, because the log of `peer`, which leads `term`, contradicts this node's. */
void replica_conflict_begin(struct replica *r, const struct replica_peer *peer, uint64_t term);
bool replica_is_in_conflict(const struct replica *r);

#endif
