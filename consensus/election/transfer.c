/* Leadership transfer (Raft thesis, section 3.10):
 *
 * 1. replica_transfer() chooses the successor. From now on the leader gives no new grants.
 * 2. When the last grant has ended, no new entries are proposed.
 * 3. When nothing is in flight and the successor has the whole log, libraft tells the successor to campaign.
 *
 * After two election timeouts the transfer is given up.
 *
 * The successor may die after step 3. Then the leader leads on, but it has no lease for the rest of its term: the
 * successor could still stand. So that this term ends, the leader hands over to another voter. */
#include "consensus/election/transfer.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/number.h"
#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

#define FAR_BEHIND_ENTRIES 1024u

/* A leader whose transfer has failed tries another successor after T, then 2T, 4T and so on, up to 2^6 T. */
#define PAUSE_SHIFT_MAX 6u

bool replica_transfer_is_ready(const struct replica *r)
{
    return r->transfer.deadline_us != 0 && r->transfer.ready;
}

uint64_t replica_transfer_target(const struct replica *r)
{
    if (!replica_leads(r)) {
        return 0;
    }
    return r->transfer.deadline_us != 0 ? r->transfer.to : replica_core_transferee(r);
}

/* libraft sends TimeoutNow only once, when the successor acknowledges the next entries. A successor that is still
 * writing entries, or is starting, ignores it. So libraft learns of the transfer only when everything is acknowledged,
 * and the successor has responded since its restart. */
static bool successor_is_behind(struct replica *r)
{
    const struct replica_peer *peer = replica_peer_by_id(r, r->transfer.to);
    uint64_t match;

    return (peer != NULL && !peer->has_contact) ||
           (replica_core_match(r, r->transfer.to, &match) && match < wal_last(r->log.wal));
}

/* A possible successor. */
struct successor {
    uint64_t id;
    bool works; /* it has started, and has not failed */
    bool is_home;
    uint64_t match; /* the length of its log */
};

/* True if `a` is the better successor. A longer log makes the transfer quicker, but decides only if it is much longer,
 * or if nothing else does. */
static bool is_better(struct replica *r, const struct successor *a, const struct successor *b)
{
    if (a->works != b->works) {
        return a->works;
    }
    if (a->match > b->match + FAR_BEHIND_ENTRIES || b->match > a->match + FAR_BEHIND_ENTRIES) {
        return a->match > b->match;
    }
    if (a->is_home != b->is_home) {
        return a->is_home;
    }
    return replica_handover_prefers(r, a->id, b->id) ||
           (a->match >= b->match && !replica_handover_prefers(r, b->id, a->id));
}

/* The voters from which a successor is chosen. */
struct candidates {
    uint64_t only;   /* the only node to consider, or 0 for all */
    uint64_t but;    /* a node to exclude, or 0 */
    bool with_space; /* exclude voters whose disks are full */
};

/* Returns the id of the best successor, or 0 if nobody can take over. */
static uint64_t choose(struct replica *r, const struct candidates *from)
{
    struct successor best = {0};

    for (unsigned i = 0; i < r->peers.n; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        struct successor s = {.id = peer->id};
        if (peer->voter && peer->connected && !peer->comparison.differs &&
            (!from->with_space || peer->space.has_space) && (from->only == 0 || peer->id == from->only) &&
            peer->id != from->but && replica_core_match(r, peer->id, &s.match)) {
            /* The health classification may be a second old, and right after an election all members lag. */
            s.works = peer->has_contact && replica_health(r, peer->id).health < HEALTH_HUNG_DISK;
            s.is_home = placement_is_home(&replica_settings_newest(r)->placement, peer->address);
            best = best.id == 0 || is_better(r, &s, &best) ? s : best;
        }
    }
    return best.id;
}

/* No successor has taken over in this term yet: try another one. */
static void try_another(struct replica *r, uint64_t now)
{
    struct replica_transfer *t = &r->transfer;

    if (replica_core_transferee(r) != 0 || replica_quarantine_applies(r) ||
        lease_check(&r->leases.lease, now) != LEASE_OFF_TRANSFER) {
        return;
    }
    if (t->again_us == 0) {
        t->again_us = now + (replica_timeout_us(r) << t->failed);
        t->failed += t->failed < PAUSE_SHIFT_MAX;
    }
    if (now < t->again_us) {
        return;
    }
    const uint64_t failed = t->to, other = choose(r, &(struct candidates){.but = failed});
    t->again_us = 0;
    if (replica_transfer(r, other) == REPLICA_OK) {
        replica_print(r, 1, "node %llu did not take over, and this leader has no lease any more: trying node %llu",
                      (unsigned long long)failed, (unsigned long long)t->to);
    }
}

/* Returns when the last grant has ended. If the other connected voters are no majority, the successor also needs this
 * node's vote. A node may lead right after its start, while it still ignores vote requests. */
static uint64_t promises_end_us(const struct replica *r)
{
    unsigned others = 0;

    for (unsigned i = 0; i < r->peers.n; i++) {
        others += r->peers.list[i].voter && r->peers.list[i].connected;
    }
    const bool needs_vote = others <= r->members.n_voters / 2;
    return max_u64(lease_grants_end(&r->leases.lease), needs_vote ? replica_election_guard_us(r) : 0);
}

void replica_transfer_advance(struct replica *r)
{
    const uint64_t now = replica_now_us(r);

    if (r->transfer.deadline_us == 0) {
        try_another(r, now);
        return;
    }
    if (now >= r->transfer.deadline_us) {
        replica_print(r, 1, "gave up the transfer of leadership: the other node did not take over in time");
        r->transfer.deadline_us = 0;
        lease_grants_stop(&r->leases.lease, false);
        return;
    }
    if (promises_end_us(r) > now && !PLANT(PLANT_TRANSFER_EARLY)) {
        return;
    }
    r->transfer.ready = true;
    if (r->proposals.bytes > 0 || successor_is_behind(r)) {
        return;
    }
    r->transfer.deadline_us = 0;
    if (!PLANT(PLANT_LEASE_AFTER_TRANSFER)) {
        lease_transfer_begins(&r->leases.lease);
    }
    replica_core_transfer(r, r->transfer.to);
}

uint64_t replica_transfer_next_us(const struct replica *r)
{
    if (r->transfer.deadline_us == 0) {
        return UINT64_MAX;
    }
    const uint64_t end_us = promises_end_us(r);
    return end_us > replica_now_us(r) ? min_u64(end_us, r->transfer.deadline_us) : r->transfer.deadline_us;
}

void replica_transfer_lead_ends(struct replica *r)
{
    r->transfer.deadline_us = 0;
    r->transfer.again_us = 0;
    r->transfer.failed = 0;
}

uint64_t replica_transfer_successor_with_space(struct replica *r)
{
    return choose(r, &(struct candidates){.with_space = true});
}

bool replica_transfer_away(struct replica *r, uint64_t to, enum replica_handover_cause cause, const char *format, ...)
{
    struct replica_handover *h = &r->transfer.handover;
    va_list args;

    if (replica_transfer(r, to) != REPLICA_OK) {
        return false;
    }
    va_start(args, format);
    (void)vsnprintf(h->why, sizeof h->why, format, args);
    va_end(args);
    h->count++;
    h->to = to;
    h->cause = cause;
    h->time_ms = r->env->ops->wall_ms(r->env);
    replica_print(r, 1, "this leader hands over to node %llu by itself: %s", (unsigned long long)to, h->why);
    return true;
}

const struct replica_handover *replica_last_handover(const struct replica *r)
{
    return &r->transfer.handover;
}

static bool may_begin(const struct replica *r)
{
    return replica_is_ready(r) || replica_halted_index(r) != 0;
}

static enum replica_status begin(struct replica *r, uint64_t id, bool is_chosen)
{
    if (r->dead || !replica_leads(r)) {
        return REPLICA_NOT_LEADER;
    }
    if (replica_transfer_target(r) != 0) {
        return REPLICA_BUSY;
    }
    uint64_t successor = id == 0 ? replica_transfer_successor_with_space(r) : 0;
    if (successor == 0) {
        successor = choose(r, &(struct candidates){.only = id});
    }
    if (successor == 0) {
        return REPLICA_CONFIG;
    }
    r->transfer.to = successor;
    r->transfer.ready = false;
    r->transfer.again_us = 0;
    r->transfer.deadline_us = replica_now_us(r) + 2 * replica_timeout_us(r);
    r->transfer.transfers++;
    lease_grants_stop(&r->leases.lease, true);
    replica_print(r, 2, "handing leadership to node %llu", (unsigned long long)successor);
    if (is_chosen) {
        replica_monitor_send(r, replica_peer_by_id(r, successor), true);
    }
    replica_advance(r);
    return REPLICA_OK;
}

enum replica_status replica_transfer(struct replica *r, uint64_t id)
{
    return may_begin(r) ? begin(r, id, false) : REPLICA_NOT_LEADER;
}

enum replica_status replica_transfer_unready(struct replica *r, uint64_t id)
{
    return begin(r, id, false);
}

enum replica_status replica_transfer_by_operator(struct replica *r, uint64_t id)
{
    return may_begin(r) ? begin(r, id, true) : REPLICA_NOT_LEADER;
}
