#include "consensus/election/handover.h"

#include <inttypes.h>
#include <string.h>

#include "consensus/quorum.h"
#include "consensus/replica/core_overrides.h"
#include "consensus/replica/internal.h"

#define HOUR_US 3600000000u
/* If a reason to hand over has held for this many seconds when an operator's choice of leader takes effect, the
 * operator presumably knew of it. */
#define KNOWN_S 2u
/* Reports arrive at different times, so one second's view may be wrong. */
#define STUCK_S 2u

/* For each reason, how many seconds it must hold before a handover, and how many handovers it may cause per hour. The
 * wait for bad links is short, since they are reported only after some seconds. */
static const struct {
    unsigned steady_s, per_hour;
} limits[CHOICE_REASONS] = {[CHOICE_LINKS] = {2, HANDOVERS_MAX},
                            [CHOICE_LATENCY] = {10, HANDOVERS_SLOW_MAX},
                            [CHOICE_HOST] = {5, HANDOVERS_MAX}};

/* Returns how many seconds a reason must hold. The leaders of a host leave one after the other, so that each knows
 * where the earlier ones have gone. */
static unsigned steady_s(const struct replica *r, enum choice_reason reason)
{
    return limits[reason].steady_s + (reason == CHOICE_HOST ? r->handovers.shard : 0);
}

/* `id` is this node or one of its peers. */
static struct peer_handover *known_of(struct replica *r, uint64_t id)
{
    struct replica_peer *peer = replica_peer_by_id(r, id);

    return peer != NULL ? &peer->handover : &r->handovers.own;
}

static struct candidate describe(struct replica *r, uint64_t id)
{
    struct peer_handover *known = known_of(r, id);
    struct candidate c = {.id = id, .metrics = replica_health(r, id).metrics, .host_leaders = known->host_leaders};
    uint64_t means[REPLICA_SERVERS_MAX], peaks[REPLICA_SERVERS_MAX];
    unsigned n = 0;

    known->write_us = c.metrics.write_us != 0 ? c.metrics.write_us : known->write_us;
    c.metrics.write_us = known->write_us;
    for (const struct replica_server *s = r->members.servers; s < r->members.servers + r->members.n; s++) {
        const struct link_report link = replica_link_health(r, id, s->id);
        c.broken_links += link.health == LINK_BROKEN;
        c.slow_links += link.health == LINK_SLOW;
        if (s->voter) { /* negated, so that higher is better, and 0 still means that it is not known */
            means[n] = s->id == id ? UINT32_MAX : (uint32_t)-link.rtt_us;
            peaks[n++] = s->id == id ? UINT32_MAX : (uint32_t)-link.peak_us;
        }
    }
    c.majority = (struct round_trip){(uint32_t)-quorum_reached(means, n), (uint32_t)-quorum_reached(peaks, n)};
    return c;
}

bool replica_handover_prefers(struct replica *r, uint64_t a, uint64_t b)
{
    const struct candidate first = describe(r, a), second = describe(r, b);

    return leader_choice_compare(&second, &first) != CHOICE_NONE;
}

/* True if the peer could take over as leader. Only a leader knows which voters have disk space and the right data. */
static bool is_fit(struct replica *r, const struct replica_peer *peer)
{
    const enum health health = replica_health(r, peer->id).health;

    return peer->id != 0 && peer->voter && peer->connected && health != HEALTH_UNKNOWN && !health_is_failed(health) &&
           placement_is_home(&replica_settings_newest(r)->placement, peer->address) &&
           (!replica_leads(r) || (peer->space.has_space && !peer->comparison.differs));
}

/* For each reason, finds the best of the voters to which it applies. The id is 0 if there is none. */
static void find_better(struct replica *r, const struct candidate *own, struct candidate best[CHOICE_REASONS])
{
    for (const struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        if (!is_fit(r, peer)) {
            continue;
        }
        const struct candidate other = describe(r, peer->id);
        const enum choice_reason reason = leader_choice_compare(own, &other);
        if (best[reason].id == 0 || leader_choice_prefers(&other, &best[reason])) {
            best[reason] = other;
        }
    }
}

static bool hand_over(struct replica *r, enum choice_reason reason, const struct candidate *own,
                      const struct candidate *to)
{
    if (reason == CHOICE_LINKS) {
        return replica_transfer_away(r, to->id, HANDOVER_LINKS,
                                     "this leader had %u broken and %u slow links, and node %" PRIu64 " had %u and %u",
                                     own->broken_links, own->slow_links, to->id, to->broken_links, to->slow_links);
    }
    if (reason == CHOICE_HOST) { /* nothing is wrong, so no alert counts it */
        replica_print(r, 2, "this host has %u leaders of other shards, and that of node %" PRIu64 " has %u",
                      own->host_leaders, to->id, to->host_leaders);
        return replica_transfer(r, to->id) == REPLICA_OK;
    }
    return replica_transfer_away(r, to->id, HANDOVER_SLOW,
                                 "a write took %.1f ms on this leader's disk, it waited %.1f ms for a CPU, and %.1f ms "
                                 "for a majority; on node %" PRIu64 " that was %.1f ms, %.1f ms and %.1f ms",
                                 own->metrics.write_us / 1e3, own->metrics.cpu_wait_us / 1e3,
                                 own->majority.mean_us / 1e3, to->id, to->metrics.write_us / 1e3,
                                 to->metrics.cpu_wait_us / 1e3, to->majority.mean_us / 1e3);
}

static bool is_due(const struct replica *r, enum choice_reason reason)
{
    const struct handover_reason *state = &r->handovers.reasons[reason];
    const uint64_t oldest_us = state->acted_us[limits[reason].per_hour - 1];

    const bool is_overruled =
        reason == CHOICE_HOST ? r->handovers.chosen_term == r->core.term : r->handovers.is_excused;

    return PLANT(PLANT_RESTLESS_LEADER) || (state->held_s >= steady_s(r, reason) && !is_overruled &&
                                            (oldest_us == 0 || replica_now_us(r) >= oldest_us + HOUR_US));
}

/* True if this node is slow, or another voter has been better for `seconds`. */
static bool is_inferior(struct replica *r, unsigned seconds)
{
    const struct handover_reason *reasons = r->handovers.reasons;

    return reasons[CHOICE_LINKS].held_s >= seconds || reasons[CHOICE_LATENCY].held_s >= seconds ||
           replica_monitor_is_slow(r, r->config.id);
}

/* Updates for how many seconds a reason has held. Followers do this too, so that a slow node that wins an election
 * already knows that it is slow. */
static void count_second(struct replica *r, enum choice_reason reason, bool holds)
{
    struct handover_reason *state = &r->handovers.reasons[reason];

    if (holds) {
        state->held_s += state->held_s < steady_s(r, reason);
    } else {
        state->held_s -= state->held_s > 0;
    }
}

/* True if member `id` reaches a majority of voters whose disks don't hang, itself included. With `is_sure`, links count
 * only if they are known to work. */
static bool has_working_majority(struct replica *r, uint64_t id, bool is_sure)
{
    const struct replica_monitor *m = &r->monitor;
    unsigned working = 0, at = 0;

    while (at < m->view.n && m->view.members[at].id != id) {
        at++;
    }
    for (unsigned i = 0; i < m->view.n && at < m->view.n; i++) {
        const struct replica_server *s = replica_members_find(r, m->view.members[i].id);
        const enum link_health link = i == at ? LINK_GOOD : m->result.links[at][i].health;
        working += s != NULL && s->voter && link != LINK_BROKEN && (link != LINK_UNKNOWN || !is_sure) &&
                   replica_health(r, s->id).health != HEALTH_HUNG_DISK;
    }
    return working > r->members.n_voters / 2;
}

/* Transfers leadership because this leader's disk hangs. No rate limit applies, since such a leader can soon propose
 * nothing. It can't vote either, so the other voters must form a majority. */
static void leave_hung_disk(struct replica *r, const struct health_metrics *own)
{
    const uint64_t successor = replica_transfer_successor_with_space(r);
    unsigned linked = 0;

    for (const struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        linked += peer->id != 0 && peer->voter && peer->connected;
    }
    if (successor != 0 && linked > r->members.n_voters / 2 && has_working_majority(r, successor, false)) {
        (void)replica_transfer_away(r, successor, HANDOVER_SLOW,
                                    "its disk hangs: no write has ended for %.1f s, and %" PRIu64 " MB wait",
                                    own->stall_ms / 1e3, (uint64_t)wal_pending_bytes(r->log.wal) >> 20);
    }
}

/* A successor that waits for its own snapshot would soon hand over again, so others are preferred. */
bool replica_handover_for_snapshot(struct replica *r)
{
    uint64_t to = 0;

    if (!replica_is_leader(r) || r->config.keeps_leading) {
        return false;
    }
    for (const struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        const struct snapshot_claim claim = replica_schedule_claim_of(peer);
        if (is_fit(r, peer) && peer->heartbeat_ack.applied > r->apply.index && !claim.writes &&
            (to == 0 || !claim.waits)) {
            to = peer->id;
        }
    }
    return to != 0 && replica_transfer_away(r, to, HANDOVER_SNAPSHOT,
                                            "writes waited for its snapshot, for lack of memory or of a faster disk");
}

/* A leader without a working majority can't hand over, since its last entries don't commit. And its heartbeats keep the
 * others from voting. So it steps down if another voter has such a majority. If none has, it stays, and serves reads.
 */
static bool steps_down(struct replica *r)
{
    const struct replica_peer *able = NULL;

    for (const struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        able = peer->id != 0 && peer->voter && has_working_majority(r, peer->id, true) ? peer : able;
    }
    const bool is_stuck = replica_leads(r) && able != NULL && !has_working_majority(r, r->config.id, false);
    r->handovers.stuck_s = is_stuck ? r->handovers.stuck_s + 1 : 0;
    if (!is_stuck || r->handovers.stuck_s < STUCK_S || PLANT(PLANT_STUCK_LEADER_STAYS)) {
        return false;
    }
    replica_print(r, 1, "this leader steps down: it reaches no majority whose disks work, but node %" PRIu64 " does",
                  able->id);
    replica_core_raise_term(r, able, r->core.term + 1);
    replica_advance(r);
    return true;
}

void replica_handover_tick(struct replica *r)
{
    const struct candidate own = describe(r, r->config.id);
    struct candidate best[CHOICE_REASONS] = {0};

    find_better(r, &own, best);
    for (enum choice_reason reason = CHOICE_LINKS; reason < CHOICE_REASONS; reason++) {
        count_second(r, reason, best[reason].id != 0);
    }
    r->handovers.is_excused =
        r->handovers.is_excused && is_inferior(r, 1) && own.broken_links <= r->handovers.excused_broken_links;
    if (steps_down(r) || !replica_is_leader(r) || replica_transfer_target(r) != 0) {
        return;
    }
    if (replica_health(r, r->config.id).health == HEALTH_HUNG_DISK) {
        leave_hung_disk(r, &own.metrics);
        return;
    }
    for (enum choice_reason reason = CHOICE_LINKS; reason < CHOICE_REASONS && !r->config.keeps_leading; reason++) {
        struct handover_reason *state = &r->handovers.reasons[reason];
        if (best[reason].id != 0 && is_due(r, reason) && hand_over(r, reason, &own, &best[reason])) {
            memmove(state->acted_us + 1, state->acted_us, sizeof state->acted_us - sizeof state->acted_us[0]);
            state->acted_us[0] = replica_now_us(r);
            state->held_s /= 2; /* a pause before the next attempt, if this one fails */
            return;
        }
    }
}

void replica_handover_lead_begins(struct replica *r)
{
    struct replica_handovers *h = &r->handovers;

    h->is_excused = h->chosen_term == r->core.term && is_inferior(r, KNOWN_S);
    h->excused_broken_links = describe(r, r->config.id).broken_links;
    h->reasons[CHOICE_HOST].held_s = 0;
}

void replica_handover_chosen(struct replica *r, uint64_t term)
{
    r->handovers.chosen_term = term + 1;
}

void replica_handover_configure(struct replica *r, bool on)
{
    r->config.keeps_leading = !on;
}

void replica_set_host_leaders(struct replica *r, unsigned shard, uint64_t id, unsigned n)
{
    r->handovers.shard = shard;
    if (id == r->config.id || replica_peer_by_id(r, id) != NULL) {
        known_of(r, id)->host_leaders = n;
    }
}
