#include "consensus/repair/loss.h"

#include <string.h>

#include "base/levels.h"
#include "consensus/replica/core_overrides.h"
#include "consensus/replica/internal.h"

/* After a node has got a new, empty replica, the leader waits this many election timeouts before it raises the term
 * itself. Usually the job that renewed the replica changes the leader first, unless it is cancelled. */
#define RENEWED_TIMEOUTS 20u

/* True if a voter that is still receiving the entries up to `index` could help `loser` to win an election. */
static bool awaits_voter(const struct replica *r, const struct replica_peer *loser, uint64_t index)
{
    bool awaits = false;

    for (const struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        uint64_t match;
        awaits = awaits || (peer != loser && peer->voter && peer->connected &&
                            replica_core_match(r, peer->id, &match) && match < index);
    }
    return awaits && !PLANT(PLANT_LOSER_VOTES);
}

/* libraft never resends confirmed entries, so only a leader of a later term can. The follower asks for that term once
 * its floor is durable. A follower of an older version can't store a floor, so the leader begins the term itself. */
void replica_loss_noticed(struct replica *r, struct replica_peer *peer, uint64_t last, uint64_t match)
{
    /* In earlier terms the peer may have confirmed more than in this one. */
    const uint64_t index = match > r->log.commit ? match : r->log.commit;
    const struct message m = {
        .type = MESSAGE_FLOOR, .term = r->core.term, .position = {wal_term_of(r->log.wal, index), index}};
    const bool is_news = peer->loss.term != r->core.term;

    if (is_news) {
        peer->loss.term = r->core.term;
        peer->loss.since_us = replica_now_us(r);
    }
    if (peer->renewed_term == r->core.term) { /* the peer has no vote, so it needs no floor */
        if (replica_now_us(r) >= peer->loss.since_us + RENEWED_TIMEOUTS * replica_timeout_us(r)) {
            replica_core_raise_term(r, peer, r->core.term + 1);
        }
        return;
    }
    if (is_news) {
        replica_print(r, 1,
                      "node %llu has lost entries %llu to %llu, which it had stored: check its disk. Another election "
                      "is held, so that it gets them again",
                      (unsigned long long)peer->id, (unsigned long long)last + 1, (unsigned long long)match);
    }
    if (replica_features_shared(r, peer->id) >= LEVEL_LOSS && !PLANT(PLANT_LOSER_VOTES)) {
        (void)replica_send(r, peer->id, &m);
    } else if (!awaits_voter(r, peer, index)) {
        replica_core_raise_term(r, peer, r->core.term + 1);
    }
}

void replica_loss_receive(struct replica *r, struct log_position floor)
{
    struct slots_state *state = &r->votes.state;

    if (!replica_is_repairing(r)) {
        replica_damage_found(r, "the log has lost entries up to %llu, which this node had stored: its files are older",
                             (unsigned long long)floor.index);
        replica_damage_count_repair(r);
    }
    state->floor = log_position_max(state->floor, floor);
    grant_drop(&r->leases.grant);
    replica_append_nothing(r, r->core.term + 1); /* saves the floor with the term */
    if (!r->dead) {
        replica_exchange_started(r);
    }
}

/* True if no log can have both entries, since terms never fall along a log. */
static bool are_incompatible(struct log_position a, struct log_position b)
{
    return a.term != 0 && b.term != 0 &&
           ((a.index <= b.index && a.term > b.term) || (b.index <= a.index && b.term > a.term));
}

/* True if `entry` has the term that `start` begins, or a later one, although it comes before `start`. Then that term
 * was elected twice, which takes a majority that has forgotten its votes. */
static bool precedes_term(struct log_position entry, struct log_position start)
{
    return start.term != 0 && entry.term >= start.term && entry.index < start.index;
}

bool replica_loss_contradicts(const struct replica *r, struct log_position entry)
{
    const struct term_start *starts = r->votes.state.term_starts;
    const uint64_t committed = replica_log_known_commit(r), index = entry.index < committed ? entry.index : committed;

    if (index == 0 || PLANT(PLANT_COMMITTED_DISCARDED)) {
        return false;
    }
    const uint64_t own = wal_term_of(r->log.wal, index);
    if (own != 0) {
        return are_incompatible(entry, (struct log_position){own, index});
    }
    /* The entry is compacted, so it is compared with those of which this node still knows. */
    bool differs = are_incompatible(entry, (struct log_position){wal_term_of(r->log.wal, committed), committed});
    for (unsigned i = 0; i < SLOTS_TERM_STARTS && !differs; i++) {
        const struct log_position first = starts[i].first;
        differs = first.index <= committed && (are_incompatible(entry, first) || precedes_term(entry, first));
    }
    return differs;
}

void replica_loss_save(struct replica *r)
{
    if (r->votes.has_new_term_start && r->started) {
        r->votes.has_new_term_start = false;
        replica_votes_save_aside(r);
    }
}

/* Inserts `start` after the `n` newest. */
static void add_term_start(struct replica *r, unsigned n, struct term_start start)
{
    struct term_start *starts = r->votes.state.term_starts;

    memmove(&starts[n + 1], &starts[n], (SLOTS_TERM_STARTS - n - 1) * sizeof *starts);
    starts[n] = start;
    r->votes.has_new_term_start = true;
}

/* Returns the nonce of a term that this node leads, and makes the next appends announce it to the followers. */
static uint32_t announce_nonce(struct replica *r)
{
    for (struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        peer->loss.starts_term = 0;
    }
    return (uint32_t)(replica_now_us(r) + r->votes.state.incarnation) | 1u;
}

void replica_loss_committed(struct replica *r)
{
    const struct wal *wal = r->log.wal;
    const uint64_t known = r->votes.state.term_starts[0].first.term;
    uint64_t index = r->log.commit;

    for (unsigned n = 0;
         n < SLOTS_TERM_STARTS && known < r->core.term && index >= wal_first(wal) && wal_term_of(wal, index) > known;
         n++) {
        const struct log_position first = {wal_term_of(wal, index), wal_term_first(wal, index)};
        index = first.index - 1;
        if (index > 0 && (wal_term_of(wal, index) == 0 || wal_term_of(wal, index) == first.term)) {
            return; /* the term may have begun before the log */
        }
        const bool leads = r->core.role == CORE_LEADER && first.term == r->core.term;
        add_term_start(r, n, (struct term_start){first, leads ? announce_nonce(r) : 0});
    }
}

void replica_loss_send_term_starts(struct replica *r, uint64_t peer)
{
    const struct term_start *starts = r->votes.state.term_starts;
    struct message m = {
        .type = MESSAGE_TERM_START, .term = r->core.term, .term_start.leads = r->core.role == CORE_LEADER};

    for (unsigned i = SLOTS_TERM_STARTS; i-- > 0 && replica_features_shared(r, peer) >= LEVEL_LOSS;) {
        if (starts[i].first.term != 0 && starts[i].first.term <= r->core.term) {
            m.term_start.start = starts[i];
            (void)replica_send(r, peer, &m);
        }
    }
}

void replica_loss_introduce(struct replica *r, struct replica_peer *peer)
{
    if (peer->loss.starts_term != r->core.term && peer->connected) {
        peer->loss.starts_term = peer->has_contact ? r->core.term : 0;
        replica_loss_send_term_starts(r, peer->id);
    }
}

void replica_loss_unlinked(struct replica_peer *peer)
{
    peer->loss.starts_term = 0;
    peer->loss.has_other_history = false;
}

/* True if `start` and a term whose first entry this node knows to be committed can't be in one history. */
static bool start_contradicts(const struct replica *r, struct term_start start)
{
    bool differs = replica_loss_contradicts(r, start.first);

    for (unsigned i = 0; i < SLOTS_TERM_STARTS && !differs && !PLANT(PLANT_COMMITTED_DISCARDED); i++) {
        const struct term_start *own = &r->votes.state.term_starts[i];
        const bool is_elected_twice =
            own->first.term == start.first.term && own->nonce != 0 && start.nonce != 0 && own->nonce != start.nonce;
        differs = own->first.index <= replica_log_known_commit(r) &&
                  (is_elected_twice || precedes_term(own->first, start.first));
    }
    return differs;
}

static void adopt_term_start(struct replica *r, struct term_start start)
{
    struct term_start *starts = r->votes.state.term_starts;

    if (start.first.term > starts[0].first.term && start.first.index > r->log.commit) {
        add_term_start(r, 0, start); /* this node's log may never have that entry */
    }
    for (unsigned i = 0; i < SLOTS_TERM_STARTS && start.nonce != 0; i++) {
        if (starts[i].first.term == start.first.term && starts[i].nonce != start.nonce) {
            starts[i] = start;
            r->votes.has_new_term_start = true;
        }
    }
}

void replica_loss_receive_term_start(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    const bool is_of_leader = m->term_start.leads && (m->term > r->core.term || r->core.role != CORE_LEADER);

    if (!start_contradicts(r, m->term_start.start)) {
        if (is_of_leader && m->term >= r->core.term) {
            adopt_term_start(r, m->term_start.start);
        }
    } else if (is_of_leader) {
        replica_conflict_begin(r, peer, m->term);
    } else if (!peer->loss.has_other_history) {
        peer->loss.has_other_history = true;
        replica_print(r, 1,
                      "node %llu has committed other entries than this node, so it gets no vote: files of some nodes "
                      "have gone back to an older state. Start all nodes, then see `lockstep status`",
                      (unsigned long long)peer->id);
    }
}

void replica_conflict_begin(struct replica *r, const struct replica_peer *peer, uint64_t term)
{
    const uint64_t committed = replica_log_known_commit(r);

    if (term > r->core.term) {
        replica_core_raise_term(r, peer, term);
    }
    if (r->dead) {
        return;
    }
    replica_damage_found(r,
                         "the leader, node %llu, lacks writes that were committed up to entry %llu. This node keeps "
                         "them, and takes no part in the group any more: see `lockstep status`",
                         (unsigned long long)peer->id, (unsigned long long)committed);
    r->votes.state.floor = (struct log_position){SLOTS_CONFLICT_TERM, committed};
    grant_drop(&r->leases.grant);
    if (replica_votes_save(r)) {
        replica_append_nothing(r, 0); /* forgets the leader */
    }
}

bool replica_is_in_conflict(const struct replica *r)
{
    return r->votes.state.floor.term == SLOTS_CONFLICT_TERM;
}
