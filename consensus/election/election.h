/* Leader election (Raft thesis, section 3.4): when this node may campaign, and when it may vote. libraft draws its own
 * timeouts. This module adds the promises not to vote that leases need (section 6.4.1, and docs/internals/PROOFS.md), a
 * faster election when a leader has died, and tolerance of slow disks and links. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_ELECTION_H
#define LOCKSTEP_CONSENSUS_ELECTION_ELECTION_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

struct peer_election {
    /* private */
    uint64_t vote_term; /* the last term in which the peer has voted for this node */
};

struct replica_election {
    /* private */
    struct env_timer timer;                  /* fires at libraft's election or heartbeat timeout */
    uint64_t contact_us;                     /* when the current leader's last AppendEntries arrived */
    uint64_t arriving_us;                    /* when part of a large frame last arrived from the leader */
    uint64_t led_since_ms;                   /* when this leader was elected */
    uint64_t no_vote_until_us;               /* vote requests are dropped before this instant */
    uint64_t no_campaign_until_us;           /* this node does not campaign before this instant */
    uint64_t asked_term;                     /* the term of the last TimeoutNow received, or 0 */
    uint64_t yields_until_us;                /* until then, voters with free disk space campaign first; 0 if unset */
    uint64_t first[REPLICA_SERVERS_MAX];     /* voters that campaign first if the leader fails */
    bool first_at_home[REPLICA_SERVERS_MAX]; /* which of `first` are in the home region */
    unsigned n_first;
    bool abroad; /* this node is not in the home region */
    /* This node does not campaign before this time, since another node is about to win. It is 0 if there was no
     * pre-vote since the last contact with a leader. */
    uint64_t gives_way_until_us;
    /* The last term in which this node has voted, when it did, and the commit index then. */
    uint64_t voted_term, voted_us, voted_commit;
    unsigned failed_terms;     /* the number of earlier terms in which this node has voted since the last commit */
    uint64_t backoff_until_us; /* without a leader, this node does not campaign before this instant */
    uint64_t grace_until_us;   /* until then, this leader does not step down for lack of responses */
    bool out_of_touch;         /* this learner has had no recent contact with a leader */
};

bool replica_election_init(struct replica *r); /* returns false if out of memory */
void replica_election_fini(struct replica *r);
/* Set the timer to libraft's next election or heartbeat timeout. */
void replica_election_advance(struct replica *r);
/* Call when this node was removed and no longer campaigns. Sets the timer to `at_us`, for removed.c. */
void replica_election_end(struct replica *r, uint64_t at_us);

/* Call when this node has been elected. */
void replica_election_lead_begins(struct replica *r);
/* Call when the members or the home region have changed. */
void replica_election_refresh(struct replica *r);
/* True if this learner has had no contact with its leader for two election timeouts, and so knows no leader. libraft
 * itself never gives up a learner's silent leader, since a learner can't campaign. */
bool replica_election_is_out_of_touch(const struct replica *r);
/* True if this node is not the leader, and has no unexpired promise to a leader not to vote. */
bool replica_election_is_leaderless(const struct replica *r);
/* Call when an AppendEntries of the current leader has been accepted. */
void replica_election_leader_contact(struct replica *r);
/* Call when part of a large frame has come from the current leader. It restarts the election timeout as a heartbeat
 * does, but promises nothing to the leader. */
void replica_election_frame_arriving(struct replica *r);
/* Drop vote requests until `until_us`, since an earlier run of this node may have promised not to vote. */
void replica_election_guard(struct replica *r, uint64_t until_us);
/* Returns the time until which this node drops vote requests. */
uint64_t replica_election_guard_us(const struct replica *r);
/* This node led, and gave grants that end at `until_us`. It counted itself in its lease, so until then it must neither
 * help to elect anybody, nor campaign. */
void replica_election_deposed(struct replica *r, uint64_t until_us);
/* This node has granted a pre-vote: delay its own campaign, so that the other node can win. */
void replica_election_gives_way(struct replica *r);
/* Call when this node has voted in its current term, perhaps for itself, and begins to save the vote. */
void replica_election_voted(struct replica *r);
/* Call when term and vote are durable, and the messages that waited for them have been sent. */
void replica_election_vote_saved(struct replica *r);
/* Call when the link to the leader has broken. */
void replica_election_leader_lost(struct replica *r, uint64_t leader);
/* True if this node campaigns in `term` because of a TimeoutNow. Then others may vote for it at once. */
bool replica_election_was_asked_for(const struct replica *r, uint64_t term);

/* election_vote.c: handlers of RequestVote, its result, and TimeoutNow. */
void replica_vote_receive(struct replica *r, struct replica_peer *peer, const struct message *m);
void replica_vote_result_receive(struct replica *r, struct replica_peer *peer, const struct message *m);
void replica_timeout_now_receive(struct replica *r, struct replica_peer *peer, const struct message *m);

#endif
