#include "consensus/replica/core_overrides.h"

#include <assert.h>

#include "consensus/replica/core_step.h"
#include "consensus/snapshot/file/snapshot.h"

static struct raft *writable(struct replica *r)
{
    return &core_private(r)->raft;
}

/* --- Private fields ----------------------------------------------------------------------------------------------- */

/* The default tracer formats every message, even if nobody listens. */
void replica_core_disable_tracer(struct replica *r)
{
    writable(r)->tracer = NULL;
}

/* libraft elects a sole voter at its start. To prevent that, it is started under a false id, which it does not find in
 * the configuration. */
int replica_core_start(struct replica *r, struct raft_event *event, bool may_lead)
{
    writable(r)->id = may_lead ? r->config.id : UINT64_MAX;
    const int rv = replica_step(r, event, CORE_FROM_CALLER);
    writable(r)->id = r->config.id;
    return rv;
}

/* libraft lets a sole voter lead without a new term, so a crash could lead to two logs of one term (core.c, rule 4). */
void replica_core_elect_self(struct replica *r)
{
    struct raft *raft = writable(r);
    struct raft_event event = {.type = RAFT_TIMEOUT};

    if (replica_votes_write(r, ++raft->current_term, raft->voted_for = r->config.id)) {
        (void)replica_step(r, &event, CORE_FROM_CALLER);
    }
}

/* libraft restarts the timer only in a step. It knows nothing of a large frame that is still arriving, or of the time
 * that saving a vote takes. On a leader, the start also begins the window in which a peer counts as reachable. */
void replica_core_set_timer_start(struct replica *r, uint64_t start_ms)
{
    writable(r)->election_timer_start = start_ms;
}

/* libraft draws the wait at random, between T and 2T. Lockstep lets the voters campaign in a fixed order. */
void replica_core_set_follower_wait(struct replica *r, unsigned wait_ms)
{
    writable(r)->follower_state.randomized_election_timeout = wait_ms;
}

/* libraft draws a candidate's wait in the same way. With a home region, candidates ask again sooner, and in order. */
void replica_core_set_candidate_wait(struct replica *r, unsigned wait_ms)
{
    writable(r)->candidate_state.randomized_election_timeout = wait_ms;
}

/* libraft holds a pre-vote only before a candidate's first round, and would raise the term at each retry. During a
 * pre-vote it ignores the votes of the present term, which can still win it. */
void replica_core_set_pre_vote_round(struct replica *r, bool is_pre_vote)
{
    writable(r)->candidate_state.in_pre_vote = is_pre_vote;
}

/* libraft looks up in the local configuration whether this node may vote. So for one step the configuration has this
 * node as its only voter. */
void replica_core_receive_as_voter(struct replica *r, struct raft_message *message)
{
    struct raft *raft = writable(r);
    const struct raft_configuration kept = raft->configuration;
    struct raft_server self = {.id = r->config.id, .role = RAFT_VOTER};

    raft->configuration = (struct raft_configuration){.servers = &self, .n = 1};
    core_receive(r, message);
    raft->configuration = kept;
}

/* libraft compacts its log only when a snapshot is reported, and only once per snapshot. So it is made to forget the
 * last one. */
void replica_core_forget_snapshot(struct replica *r)
{
    struct raft_trail *trail = &writable(r)->trail;

    assert(trail->snapshot.index > trail->offset);
    trail->snapshot.index = UINT64_MAX;
}

/* --- Forged messages ---------------------------------------------------------------------------------------------- */

/* No event raises the term. So libraft gets a RequestVote of that term from `peer`. With its empty log that candidate
 * does not get the vote, so no promise to a leader is broken. */
void replica_core_raise_term(struct replica *r, const struct replica_peer *peer, uint64_t term)
{
    struct raft_message message = {.type = RAFT_REQUEST_VOTE, .server_id = peer->id, .server_address = peer->address};

    assert(wal_last(r->log.wal) > 0);
    message.request_vote =
        (struct raft_request_vote){.version = 2, .term = term, .candidate_id = peer->id, .disrupt_leader = true};
    core_receive(r, &message);
}

/* A follower's log grows only by AppendEntries. So libraft gets one from this node itself, whose answers go nowhere. */
void replica_core_append_from_self(struct replica *r, const struct message *m, const struct message_entry *entries)
{
    const struct replica_peer self = {.id = r->config.id};

    assert(!replica_leads(r));
    r->log.sender.term = 0;
    replica_append_entries(r, &self, m, entries, m->append.n_entries);
    writable(r)->follower_state.current_leader.id = 0;
    writable(r)->follower_state.match = 0; /* or the next leader would be told that this log equals its own */
}

/* Lockstep transfers snapshots itself, but libraft replaces its log only after an InstallSnapshot. So it gets one in
 * the leader's name. Without a leader, libraft's answer goes nowhere. */
bool replica_core_install(struct replica *r, const struct snapshot_meta *meta)
{
    struct core_private *core = core_private(r);
    struct raft_message message = {.type = RAFT_INSTALL_SNAPSHOT,
                                   .server_id = r->core.leader != 0 ? r->core.leader : r->config.id,
                                   .server_address =
                                       r->core.leader != 0 ? core->raft.follower_state.current_leader.address : ""};
    struct raft_install_snapshot *args = &message.install_snapshot;
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = &message}};

    args->version = 1;
    args->term = core->raft.current_term;
    args->last_index = meta->index;
    args->last_term = meta->term;
    args->conf_index = meta->configuration_index;
    core->install_accepted = false;
    return core_decode_or_stop(r, meta->configuration, meta->configuration_len, &args->conf) &&
           core_step_or_stop(r, &event, "the consensus core refused a snapshot") && core->install_accepted;
}

/* --- Planted bugs (plant.h) --------------------------------------------------------------------------------------- */

/* For PLANT_TWO_CHANGES, libraft forgets that a change is uncommitted. */
void replica_core_forget_change(struct replica *r)
{
    writable(r)->configuration_uncommitted_index = 0;
}

/* For PLANT_REBUILD_FORGETS, libraft forgets its entries. */
void replica_core_forget_log(struct replica *r, uint64_t commit)
{
    struct raft *raft = writable(r);

    raft->trail.back = raft->trail.front;
    raft->commit_index = commit;
    replica_log_committed(r, commit);
}

/* For PLANT_LEARNER_COUNTS, libraft takes learners for voters. */
void replica_core_count_learners(struct replica *r, bool counts)
{
    struct raft_configuration *conf = &writable(r)->configuration;

    for (unsigned i = 0; i < conf->n; i++) {
        const struct replica_peer *peer = replica_peer_by_id(r, conf->servers[i].id);
        if (peer != NULL && !peer->voter) {
            conf->servers[i].role = counts ? RAFT_VOTER : RAFT_STANDBY;
        }
    }
}
