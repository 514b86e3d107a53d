/* When this node stands for election, and when it may vote. The core draws its own timeouts. This part adds the
 * promises that leases need (docs/internals/PROOFS.md), and a faster election when a leader has died. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_ELECTION_H
#define LOCKSTEP_CONSENSUS_ELECTION_ELECTION_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

struct replica_election {
    /* private */
    struct env_timer timer;        /* fires when the core waits for an election or a heartbeat */
    uint64_t heard_us;             /* last AppendEntries of the current leader */
    uint64_t arriving_us;          /* when part of a large frame last came from it */
    uint64_t led_since_ms;         /* leader: it was elected then */
    uint64_t no_vote_until_us;     /* vote requests are dropped before this instant */
    uint64_t no_standing_until_us; /* this node does not stand before this instant */
    uint64_t asked_term;           /* term in which a leader last told this node to stand, 0: none */
    uint64_t yields_until_us; /* until then others, whose disks have room, may stand first; 0: no leader is missed */
    uint64_t first[REPLICA_SERVERS_MAX];     /* voters that stand before this node if a leader is missed */
    bool first_at_home[REPLICA_SERVERS_MAX]; /* which of them are in the home region */
    unsigned n_first;
    bool abroad;                 /* this node is not in the home region */
    uint64_t gives_way_until_us; /* another node is about to be elected: don't stand before this instant. 0: none
                                  * has asked since a leader was heard */
    bool out_of_touch;           /* learner: it has not heard of a leader for a while */
};

bool replica_election_init(struct replica *r); /* false: out of memory */
void replica_election_fini(struct replica *r);
/* Set the timer to the instant that the core waits for. */
void replica_election_settle(struct replica *r);
/* This node was removed, and does not stand any more: let the timer fire at `at_us`, for removed.c. */
void replica_election_end(struct replica *r, uint64_t at_us);

/* This node was elected. */
void replica_election_lead_begins(struct replica *r);
/* The members or the home have changed. */
void replica_election_refresh(struct replica *r);
/* A learner can't stand, so the core never gives up a leader that has fallen silent. This node does, after two election
 * timeouts: then it knows no leader. */
bool replica_election_is_out_of_touch(const struct replica *r);
/* This node does not lead, and no promise to a leader binds it. */
bool replica_election_is_leaderless(const struct replica *r);
/* An AppendEntries of the current leader was accepted. */
void replica_election_heard(struct replica *r);
/* Part of a large frame has come from the current leader: wait for its next heartbeat as if this were one. Nothing is
 * promised to the leader. */
void replica_election_frame_arriving(struct replica *r);
/* Drop vote requests until then: an earlier run of this node may have promised to elect nobody. */
void replica_election_guard(struct replica *r, uint64_t until_us);
/* This node led, and gave grants that end at `until_us`. It counted itself in its lease, so until then it must neither
 * help to elect anybody, nor stand. */
void replica_election_deposed(struct replica *r, uint64_t until_us);
/* This node would vote for another one, which has asked before it stands. */
void replica_election_gives_way(struct replica *r);
/* The link to the leader broke. */
void replica_election_leader_lost(struct replica *r, uint64_t leader);
/* Does this node stand in `term` because a leader told it to? Then others may vote for it at once. */
bool replica_election_was_asked_for(const struct replica *r, uint64_t term);

/* election_vote.c: requests for votes, their results, and leaders that tell this node to stand. */
/* Enter a later term without a vote for anybody. */
void replica_vote_raise_term(struct replica *r, const struct replica_peer *peer, uint64_t term);
void replica_vote_receive(struct replica *r, struct replica_peer *peer, const struct message *m);
void replica_vote_result_receive(struct replica *r, struct replica_peer *peer, const struct message *m);
void replica_timeout_now_receive(struct replica *r, struct replica_peer *peer, const struct message *m);

#endif
