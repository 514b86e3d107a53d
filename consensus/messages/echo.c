#include "consensus/messages/echo.h"

#include <assert.h>

#include "consensus/quorum.h"
#include "consensus/replica/internal.h"

uint64_t replica_echo_stamp(struct replica *r)
{
    const uint64_t now = replica_now_us(r);

    r->echo.last_stamp = now > r->echo.last_stamp ? now : r->echo.last_stamp + 1;
    return r->echo.last_stamp;
}

/* A heartbeat response is asked for when a read waits for one, and at least every half heartbeat: clocks and digests
 * ride on it. */
uint64_t replica_echo_ask(struct replica *r, struct replica_peer *peer, uint64_t now_us, bool with_entries)
{
    const uint64_t half_us = replica_heartbeat_us(r) / 2;
    const bool wanted = replica_read_index_wants(r, peer->echo.asked) ||
                        (with_entries && lease_wants_echo(&r->leases.lease, peer->id, now_us));

    if (!wanted && peer->echo.append_asked != 0 && now_us < peer->echo.append_asked + half_us) {
        return 0;
    }
    peer->echo.asked = replica_echo_stamp(r);
    peer->echo.append_asked = peer->echo.asked;
    return peer->echo.asked;
}

void replica_echo_ask_all(struct replica *r, uint64_t stamp)
{
    const struct message m = {.type = MESSAGE_PING, .term = r->core.term, .ping = {.stamp = stamp}};

    for (unsigned i = 0; i < r->peers.n; i++) {
        struct replica_peer *peer = &r->peers.list[i];
        if (peer->voter) {
            peer->echo.asked = stamp;
            (void)replica_send(r, peer->id, &m);
        }
    }
}

uint64_t replica_echo_quorum(const struct replica *r)
{
    uint64_t v[REPLICA_SERVERS_MAX + 1];
    unsigned n = 0;

    if (r->members.is_voter) {
        v[n++] = UINT64_MAX;
    }
    for (unsigned i = 0; i < r->peers.n; i++) {
        if (r->peers.list[i].voter) {
            v[n++] = r->peers.list[i].echo.stamp;
        }
    }
    assert(n == r->members.n_voters);
    return quorum_reached(v, n);
}

/* Round trips of the last few hundred echoes count. So a longer route is noticed, and a pause of a node is not. */
static uint64_t shortest(uint64_t before, uint64_t rtt_us)
{
    return before == 0 || rtt_us < before ? rtt_us : before + (rtt_us - before) / 256;
}

void replica_echo_receive(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    const struct message_echo *echo = &m->echo;
    const uint64_t now_us = replica_now_us(r);
    struct peer_echo *e = &peer->echo;

    if (!replica_leads(r) || m->term != r->core.term || echo->stamp > r->echo.last_stamp) {
        return;
    }
    replica_leases_echoed(r, peer, echo, now_us);
    if (echo->stamp > e->stamp) {
        const uint64_t rtt_us = now_us > echo->stamp ? now_us - echo->stamp : 0;
        e->stamp = echo->stamp;
        e->rtt_us = e->rtt_us == 0 ? rtt_us : (e->rtt_us * 7 + rtt_us) / 8;
        e->rtt_min_us = shortest(e->rtt_min_us, rtt_us);
    }
    e->us = now_us;
    replica_time_echoed(r, peer, echo);
    if (echo->applied > e->applied) {
        e->applied = echo->applied;
    }
    replica_schedule_heard(r, peer, echo);
    replica_space_heard(peer, echo);
    if (echo->has_delays) {
        replica_delays_heard(peer, &echo->delays);
    }
    replica_verdicts_reported(r, peer, &(struct digest_point){echo->digest_index, echo->digest, echo->formula});
}

void replica_echo_lead_begins(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        struct peer_echo *e = &r->peers.list[i].echo;
        e->stamp = 0;
        e->us = 0;
        e->applied = 0;
        e->asked = 0;
        e->append_asked = 0;
    }
}

void replica_echo_send(struct replica *r, const struct replica_peer *peer, uint64_t stamp, bool accepted,
                       bool with_delays)
{
    const struct digest_point digest = replica_digests_newest(r);
    struct message m = {.type = MESSAGE_ECHO, .term = r->core.term};

    m.echo = (struct message_echo){.stamp = stamp,
                                   .accepted = accepted,
                                   .instant = replica_now_us(r),
                                   .received = replica_core_received(r),
                                   .wall_ms = r->env->ops->wall_ms(r->env),
                                   .applied = r->apply.index,
                                   .digest_index = digest.index,
                                   .digest = digest.digest,
                                   .formula = digest.formula,
                                   .disk_full = replica_space_was_full(r),
                                   .has_delays = with_delays,
                                   .delays = *replica_delays_own(r)};
    replica_leases_report(r, &m.echo);
    replica_schedule_report(r, &m.echo);
    (void)replica_send(r, peer->id, &m);
}
