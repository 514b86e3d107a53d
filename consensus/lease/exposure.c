#include "consensus/lease/exposure.h"

#include <inttypes.h>

#include "consensus/replica/internal.h"

void replica_exposure_pulled(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    if (r->core.role == CORE_LEADER && m->term == r->core.term) {
        peer->exposure.pull = m->pull.index;
    }
}

/* Notify the peers whose readers wait for an entry that is exposed by now. */
static void answer_pulls(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        struct replica_peer *peer = &r->peers.list[i];
        const uint64_t pull = peer->exposure.pull;
        uint64_t match;
        if (pull == 0 || pull > r->exposure.index || replica_replicate_is_reading(peer)) {
            continue;
        }
        peer->exposure.pull = 0;
        if (replica_core_match(r, peer->id, &match) && match > 0) {
            const uint64_t received = lease_received(&r->leases.lease, peer->id);
            replica_replicate_heartbeat(r, peer, received > match ? received : match);
        }
    }
}

void replica_exposure_forget_peer(struct replica_peer *peer)
{
    peer->exposure.pull = 0;
}

void replica_exposure_lead_begins(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        replica_exposure_forget_peer(&r->peers.list[i]);
    }
}

void replica_exposure_receive(struct replica *r, uint64_t index)
{
    r->exposure.told = index > r->exposure.told ? index : r->exposure.told;
}

void replica_pull(struct replica *r, uint64_t index)
{
    const struct message m = {.type = MESSAGE_PULL, .term = r->core.term, .pull = {.index = index}};

    if (r->dead || !r->started || r->core.leader == 0 || index <= r->exposure.pulled) {
        return;
    }
    if (replica_send(r, r->core.leader, &m)) {
        r->exposure.pulled = index;
    }
}

void replica_exposure_at_least(struct replica *r, uint64_t index)
{
    r->exposure.index = index > r->exposure.index ? index : r->exposure.index;
}

void replica_exposure_advance(struct replica *r)
{
    struct replica_exposure *e = &r->exposure;
    const uint64_t commit = r->log.commit;
    uint64_t index = e->told < commit ? e->told : commit;

    if (r->core.role == CORE_LEADER) {
        const uint64_t now_us = replica_now_us(r), late = lease_watch_delays(&r->leases.lease, commit, now_us);
        index = PLANT(PLANT_EXPOSE_EARLY) ? commit : lease_exposed(&r->leases.lease, commit, now_us);
        if (late != 0) {
            replica_print(r, 1,
                          "node %" PRIu64 " keeps delaying writes, so it gets no read grants for a while, and forwards "
                          "its reads. Check its CPU limit and its network",
                          late);
        }
    }
    if (index > e->index) {
        e->index = index;
        e->pulled = e->pulled < index ? index : e->pulled;
    }
    if (r->core.role == CORE_LEADER) {
        answer_pulls(r);
    }
}
