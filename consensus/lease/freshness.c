#include "consensus/lease/freshness.h"

#include "consensus/replica/internal.h"

/* The leader sent `exposed` after our heartbeat response of time `instant` had arrived. The oldest such pair is kept
 * until that index is applied: otherwise a stream of frames could postpone the update for ever. */
void replica_freshness_receive(struct replica *r, uint64_t instant, uint64_t exposed)
{
    if (r->freshness.next_us == 0) {
        r->freshness.next_us = instant;
        r->freshness.next_index = exposed;
    }
}

void replica_freshness_advance(struct replica *r)
{
    struct replica_freshness *f = &r->freshness;

    if (f->next_us != 0 && replica_apply_completed(r) >= f->next_index) {
        f->us = f->next_us > f->us ? f->next_us : f->us;
        f->next_us = 0;
    }
}

void replica_freshness_leader_changed(struct replica *r)
{
    r->freshness.next_us = 0;
}

/* A deposed leader that has not noticed still answers heartbeat responses, while its successor acknowledges writes. So
 * a heartbeat response counts only if this node was certainly the leader after it arrived: under a lease, or once a
 * majority has echoed a send time given out since. */
uint64_t replica_freshness_instant(struct replica *r, struct replica_peer *peer, uint64_t newest, uint64_t now_us)
{
    struct peer_freshness *f = &peer->freshness;

    if (lease_check(&r->leases.lease, now_us) == LEASE_NONE) {
        return newest;
    }
    if (f->asked != 0 && replica_heartbeat_ack_quorum(r) > f->send_time) {
        f->answered = f->asked;
        f->asked = 0;
    }
    if (f->asked == 0) {
        f->asked = newest;
        f->send_time = r->heartbeat_ack.last_send_time;
    }
    return f->answered;
}

void replica_freshness_lead_begins(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        r->peers.list[i].freshness = (struct peer_freshness){0};
    }
}

uint64_t replica_fresh_us(struct replica *r)
{
    const uint64_t now = replica_now_us(r);
    uint64_t received;

    replica_freshness_advance(r);
    if (!replica_is_leader(r)) {
        return r->freshness.us;
    }
    if (replica_read_local(r, &received)) {
        r->freshness.us = now; /* this stays true when another node leads */
        return now;
    }
    /* A majority still followed this leader after it gave out that send time: until then nobody else acknowledged
     * anything.
     */
    const uint64_t quorum = replica_heartbeat_ack_quorum(r);
    const uint64_t send_time = quorum < now ? quorum : now;
    r->freshness.us = send_time > r->freshness.us ? send_time : r->freshness.us;
    return r->freshness.us;
}
