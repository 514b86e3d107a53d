#include "consensus/messages/heartbeat_ack.h"

#include <assert.h>

#include "consensus/quorum.h"
#include "consensus/replica/internal.h"

uint64_t replica_heartbeat_ack_send_time(struct replica *r)
{
    const uint64_t now = replica_now_us(r);

    r->heartbeat_ack.last_send_time = now > r->heartbeat_ack.last_send_time ? now : r->heartbeat_ack.last_send_time + 1;
    return r->heartbeat_ack.last_send_time;
}

/* A heartbeat response is asked for when a read waits for one, and at least every half heartbeat: it also carries clock
 * samples and digests. */
uint64_t replica_heartbeat_ack_request(struct replica *r, struct replica_peer *peer, uint64_t now_us, bool with_entries)
{
    const uint64_t half_us = replica_heartbeat_us(r) / 2;
    const bool wanted = replica_read_index_wants(r, peer->heartbeat_ack.asked) ||
                        (with_entries && lease_wants_ack(&r->leases.lease, peer->id, now_us));

    if (!wanted && peer->heartbeat_ack.append_asked != 0 && now_us < peer->heartbeat_ack.append_asked + half_us) {
        return 0;
    }
    peer->heartbeat_ack.asked = replica_heartbeat_ack_send_time(r);
    peer->heartbeat_ack.append_asked = peer->heartbeat_ack.asked;
    return peer->heartbeat_ack.asked;
}

void replica_heartbeat_ack_request_all(struct replica *r, uint64_t send_time)
{
    const struct message m = {.type = MESSAGE_PING, .term = r->core.term, .ping = {.send_time = send_time}};

    for (unsigned i = 0; i < r->peers.n; i++) {
        struct replica_peer *peer = &r->peers.list[i];
        if (peer->voter) {
            peer->heartbeat_ack.asked = send_time;
            (void)replica_send(r, peer->id, &m);
        }
    }
}

uint64_t replica_heartbeat_ack_quorum(const struct replica *r)
{
    uint64_t v[REPLICA_SERVERS_MAX + 1];
    unsigned n = 0;

    if (r->members.is_voter) {
        v[n++] = UINT64_MAX;
    }
    for (unsigned i = 0; i < r->peers.n; i++) {
        if (r->peers.list[i].voter) {
            v[n++] = r->peers.list[i].heartbeat_ack.send_time;
        }
    }
    assert(n == r->members.n_voters);
    return quorum_reached(v, n);
}

/* Updates the minimum round trip of the last few hundred responses. The estimate adapts to a longer route, but not to a
 * node's pause. */
static uint64_t shortest(uint64_t before, uint64_t rtt_us)
{
    return before == 0 || rtt_us < before ? rtt_us : before + (rtt_us - before) / 256;
}

void replica_heartbeat_ack_receive(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    const struct message_heartbeat_ack *heartbeat_ack = &m->heartbeat_ack;
    const uint64_t now_us = replica_now_us(r);
    struct peer_heartbeat_ack *e = &peer->heartbeat_ack;

    if (!replica_leads(r) || m->term != r->core.term || heartbeat_ack->send_time > r->heartbeat_ack.last_send_time) {
        return;
    }
    replica_leases_receive_ack(r, peer, heartbeat_ack, now_us);
    if (heartbeat_ack->send_time > e->send_time) {
        const uint64_t rtt_us = now_us > heartbeat_ack->send_time ? now_us - heartbeat_ack->send_time : 0;
        e->send_time = heartbeat_ack->send_time;
        e->rtt_us = e->rtt_us == 0 ? rtt_us : (e->rtt_us * 7 + rtt_us) / 8;
        e->rtt_min_us = shortest(e->rtt_min_us, rtt_us);
    }
    e->us = now_us;
    replica_time_receive_ack(r, peer, heartbeat_ack);
    if (heartbeat_ack->applied > e->applied) {
        e->applied = heartbeat_ack->applied;
    }
    replica_schedule_receive_ack(r, peer, heartbeat_ack);
    replica_space_receive(peer, heartbeat_ack);
    if (heartbeat_ack->has_delays) {
        replica_monitor_receive_delays(r, peer, &heartbeat_ack->delays);
    }
    replica_comparison_reported(
        r, peer, &(struct digest_point){heartbeat_ack->digest_index, heartbeat_ack->digest, heartbeat_ack->formula});
}

void replica_heartbeat_ack_lead_begins(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        struct peer_heartbeat_ack *e = &r->peers.list[i].heartbeat_ack;
        e->send_time = 0;
        e->us = 0;
        e->applied = 0;
        e->asked = 0;
        e->append_asked = 0;
    }
}

void replica_heartbeat_ack_send(struct replica *r, const struct replica_peer *peer, uint64_t send_time, bool accepted,
                                bool with_delays)
{
    const struct digest_point digest = replica_digests_newest(r);
    struct message m = {.type = MESSAGE_HEARTBEAT_ACK, .term = r->core.term};

    m.heartbeat_ack = (struct message_heartbeat_ack){.send_time = send_time,
                                                     .accepted = accepted,
                                                     .instant = replica_now_us(r),
                                                     .received = replica_core_received(r),
                                                     .wall_ms = r->env->ops->wall_ms(r->env),
                                                     .applied = replica_lacks_dataset(r) ? 0 : r->apply.index,
                                                     .digest_index = digest.index,
                                                     .digest = digest.digest,
                                                     .formula = digest.formula,
                                                     .disk_full = replica_space_was_full(r),
                                                     .has_delays = with_delays,
                                                     .delays = replica_monitor_delays(r)};
    replica_leases_report(r, &m.heartbeat_ack);
    replica_schedule_report(r, &m.heartbeat_ack);
    replica_stall_report(r, peer->id);
    (void)replica_send(r, peer->id, &m);
}
