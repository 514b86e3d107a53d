/* RequestVote and its result (Raft thesis, sections 3.4 and 3.6.1), with pre-vote (section 9.6). Whatever libraft would
 * only assert is checked here: its packaged build has no assertions, and bytes from a peer must never trip one. */
#include "consensus/integrity/restrictions.h"
#include "consensus/members/founding.h"
#include "consensus/replica/core_overrides.h"
#include "consensus/replica/core_step.h"
#include "consensus/election/election.h"

/* A follower promises to elect nobody for T after its leader's last AppendEntries. libraft keeps that promise longer,
 * until its own timer, drawn between T and 2T, has run out. Then the first candidate would always have to wait until
 * the second becomes one as well.
 *
 * A vote binds its voter for T/2 only: by then the winner has been heard. A candidate that did not win may ask again
 * after that time, and needs the votes of all who gave them before. */
static bool promise_has_ended(const struct replica *r)
{
    const struct raft *raft = core_raft(r);
    const uint64_t now_ms = replica_now_us(r) / 1000, heard_ms = (r->election.contact_us + 999) / 1000;
    /* libraft restarts the timer of a learner again and again. */
    const uint64_t voted_ms = r->members.is_voter ? raft->election_timer_start : 0;

    return r->core.role == CORE_FOLLOWER && now_ms >= heard_ms + raft->election_timeout &&
           now_ms >= voted_ms + raft->election_timeout / 2;
}

void replica_vote_receive(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    struct raft_message message = {.type = RAFT_REQUEST_VOTE, .server_id = peer->id, .server_address = peer->address};

    if (m->vote.candidate != peer->id || m->vote.last_term > m->term || replica_is_removed(r) ||
        peer_loss_has_other_history(&peer->loss) || replica_now_us(r) < r->election.no_vote_until_us ||
        !replica_founding_permits_vote(r, m->vote.last_index) ||
        !replica_floor_permits_vote(r, (struct log_position){m->vote.last_term, m->vote.last_index})) {
        return;
    }
    message.request_vote = (struct raft_request_vote){.version = 2,
                                                      .term = m->term,
                                                      .candidate_id = m->vote.candidate,
                                                      .last_log_index = m->vote.last_index,
                                                      .last_log_term = m->vote.last_term,
                                                      .disrupt_leader = m->vote.disrupt_leader || promise_has_ended(r),
                                                      .pre_vote = m->vote.pre_vote};
    /* Only the candidate knows whose votes count. A learner may have been promoted by an entry that it has not
     * received, and its vote may be the one that is missing. A damaged node may have lost the entry that added it. */
    if (replica_members_find(r, r->config.id) != NULL || replica_is_repairing(r)) {
        replica_core_receive_as_voter(r, &message);
    } else {
        core_receive(r, &message);
    }
}

/* A candidate that asks for the next term can still win the present one, whose votes may have waited for slow disks.
 * libraft forgets them during a pre-vote. So once these votes form a majority, they are all passed to libraft again. */
static void count_late_votes(struct replica *r, const struct raft_message *vote)
{
    unsigned votes = 1;

    for (const struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        votes += peer->id != 0 && peer->voter && peer->election.vote_term == r->core.term;
    }
    if (votes <= r->members.n_voters / 2 || replica_core_vote(r) != r->config.id) {
        return;
    }
    replica_core_set_pre_vote_round(r, false);
    for (unsigned i = 0; i < r->peers.n && r->core.role == CORE_CANDIDATE && !r->dead; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        struct raft_message again = *vote;
        again.server_id = peer->id;
        if (peer->id != 0 && peer->voter && peer->election.vote_term == r->core.term) {
            core_receive(r, &again);
        }
    }
}

void replica_vote_result_receive(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    struct raft_message message = {
        .type = RAFT_REQUEST_VOTE_RESULT, .server_id = peer->id, .server_address = peer->address};

    /* Only a candidate passes results on, since libraft reads its candidate state before it checks its role. A higher
     * term in a refusal is learnt from the next AppendEntries or vote request instead. */
    if (r->core.role != CORE_CANDIDATE || replica_founding_is_blocked(r)) {
        return;
    }
    /* A granted pre-vote can't be for a later term than the one asked for; libraft only asserts it. */
    if (core_raft(r)->candidate_state.in_pre_vote && m->vote_result.granted && m->term > r->core.term + 1) {
        return;
    }
    message.request_vote_result = (struct raft_request_vote_result){.version = 2,
                                                                    .term = m->term,
                                                                    .vote_granted = m->vote_result.granted,
                                                                    .pre_vote = m->vote_result.pre_vote,
                                                                    .features = m->vote_result.features,
                                                                    .capacity = m->vote_result.capacity};
    const bool is_vote = m->vote_result.granted && !m->vote_result.pre_vote && m->term == r->core.term;
    peer->election.vote_term = is_vote ? m->term : peer->election.vote_term;
    if (is_vote && core_raft(r)->candidate_state.in_pre_vote) {
        count_late_votes(r, &message);
    } else {
        core_receive(r, &message);
    }
}

void replica_timeout_now_receive(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    struct raft_message message = {.type = RAFT_TIMEOUT_NOW, .server_id = peer->id, .server_address = peer->address};

    if (m->term != r->core.term || m->timeout_now.last_term > m->term || replica_is_removed(r) ||
        !replica_may_campaign(r) || replica_has_only_log(r) || replica_now_us(r) < r->election.no_campaign_until_us) {
        return; /* the message is delayed, or from a leader that this node does not follow yet */
    }
    r->election.asked_term = m->term;
    message.timeout_now = (struct raft_timeout_now){.version = 1,
                                                    .term = m->term,
                                                    .last_log_index = m->timeout_now.last_index,
                                                    .last_log_term = m->timeout_now.last_term};
    core_receive(r, &message);
}
