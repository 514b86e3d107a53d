#include "consensus/repair/loss.h"

#include <string.h>

#include "consensus/replica/internal.h"

/* The job that gives a node a new, empty replica also changes the leader, unless it is cancelled. */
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
        peer->loss = (struct peer_loss){r->core.term, replica_now_us(r)};
    }
    if (peer->renewed_term == r->core.term) { /* it has no vote, so it needs no floor */
        if (replica_now_us(r) >= peer->loss.since_us + RENEWED_TIMEOUTS * replica_timeout_us(r)) {
            replica_vote_raise_term(r, peer, r->core.term + 1);
        }
        return;
    }
    if (is_news) {
        replica_print(r, 1,
                      "node %llu has lost entries %llu to %llu, which it had stored: check its disk. Another election "
                      "is held, so that it gets them again",
                      (unsigned long long)peer->id, (unsigned long long)last + 1, (unsigned long long)match);
    }
    if (replica_features_shared(r, peer->id) >= LOSS_FEATURE_LEVEL && !PLANT(PLANT_LOSER_VOTES)) {
        (void)replica_send(r, peer->id, &m);
    } else if (!awaits_voter(r, peer, index)) {
        replica_vote_raise_term(r, peer, r->core.term + 1);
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

bool replica_loss_contradicts(const struct replica *r, struct log_position entry)
{
    const uint64_t committed = replica_log_known_commit(r);

    if (entry.index == 0 || entry.index > committed || PLANT(PLANT_COMMITTED_DISCARDED)) {
        return false;
    }
    /* Of a compacted entry it is only known that its term is not above that of later entries. */
    const uint64_t own = wal_term_of(r->log.wal, entry.index), latest = wal_term_of(r->log.wal, committed);
    return own != 0 ? entry.term != own : latest != 0 && entry.term > latest;
}

/* They are saved with the next change of term and vote. Until then, the log usually has them. */
void replica_loss_committed(struct replica *r)
{
    struct log_position *starts = r->votes.state.term_starts;
    const struct wal *wal = r->log.wal;
    const uint64_t known = starts[0].term;
    uint64_t index = r->log.commit;

    for (unsigned n = 0;
         n < SLOTS_TERM_STARTS && known < r->core.term && index >= wal_first(wal) && wal_term_of(wal, index) > known;
         n++) {
        memmove(&starts[n + 1], &starts[n], (SLOTS_TERM_STARTS - n - 1) * sizeof *starts);
        starts[n] = (struct log_position){wal_term_of(wal, index), wal_term_first(wal, index)};
        index = starts[n].index - 1;
    }
}

void replica_loss_send_term_starts(struct replica *r, uint64_t peer)
{
    const struct log_position *starts = r->votes.state.term_starts;
    const bool understands = replica_features_shared(r, peer) >= LOSS_FEATURE_LEVEL;

    for (unsigned i = 0; i < SLOTS_TERM_STARTS && starts[i].term != 0 && understands; i++) {
        (void)replica_send(r, peer,
                           &(struct message){.type = MESSAGE_TERM_START, .term = r->core.term, .position = starts[i]});
    }
}

void replica_conflict_begin(struct replica *r, const struct replica_peer *peer, uint64_t term)
{
    const uint64_t committed = replica_log_known_commit(r);

    if (term > r->core.term) {
        replica_vote_raise_term(r, peer, term);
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
