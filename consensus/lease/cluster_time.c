#include "consensus/lease/cluster_time.h"

#include "base/levels.h"
#include "consensus/quorum.h"
#include "consensus/replica/internal.h"

/* Samples of wall clocks don't count if they are older than this many election timeouts. */
#define SAMPLE_TIMEOUTS 3u

/* The peer's wall clock now. The round trip leaves an interval, which is wide if the heartbeat response was held up.
 * This node's own clock decides within it, unless that clock is far ahead. */
static uint64_t peer_wall_ms(const struct peer_time *t, uint64_t now_us, uint64_t own_ms)
{
    const uint64_t earliest_ms = t->wall_ms + (now_us - t->arrived_us) / 1000;
    const uint64_t width_ms = (t->arrived_us - t->asked_us) / 1000;

    if (own_ms < earliest_ms || own_ms - earliest_ms > 2 * width_ms) {
        return earliest_ms;
    }
    return own_ms < earliest_ms + width_ms ? own_ms : earliest_ms + width_ms;
}

struct wall_clocks {
    uint64_t low_ms, high_ms; /* the two middle samples, or twice the median; 0 without a majority of samples */
    bool has_all;
};

static struct wall_clocks sample_voters(const struct replica *r, uint64_t now_us)
{
    uint64_t samples[REPLICA_SERVERS_MAX + 1];
    unsigned n = 0;
    const uint64_t own_ms = r->env->ops->wall_ms(r->env);
    const uint64_t fresh_us = replica_timeout_us(r) * SAMPLE_TIMEOUTS;

    if (r->members.is_voter) {
        samples[n++] = own_ms;
    }
    for (unsigned i = 0; i < r->peers.n; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        if (peer->voter && peer->time.arrived_us != 0 && now_us - peer->time.arrived_us < fresh_us) {
            samples[n++] = peer_wall_ms(&peer->time, now_us, own_ms);
        }
    }
    if (n <= r->members.n_voters / 2) {
        return (struct wall_clocks){.has_all = n >= r->members.n_voters};
    }
    const uint64_t low_ms = quorum_reached(samples, n); /* this sorts the samples */
    const uint64_t high_ms = PLANT(PLANT_TIME_FOLLOWS_SLOWEST) ? low_ms : samples[(n - 1) / 2];

    return (struct wall_clocks){low_ms, high_ms, n >= r->members.n_voters};
}

/* A lag persists, since cluster time catches up slowly. So if the first samples would leave the time far below
 * its upper bound, a new leader waits for those of all voters, as long as a node that is up needs to send one. */
void replica_time_advance(struct replica *r)
{
    if (r->time.is_set) {
        return;
    }
    const uint64_t now_us = replica_now_us(r), timeout_us = replica_timeout_us(r);
    const struct wall_clocks walls = sample_voters(r, now_us);
    struct cluster_clock clock = r->time.clock;
    const uint64_t upper_ms = cluster_clock_upper_ms(&clock, now_us);
    const bool may_lag =
        cluster_clock_next_between(&clock, now_us, walls.low_ms, walls.high_ms) + timeout_us / 1000 < upper_ms;

    if (walls.low_ms != 0 && (walls.has_all || !may_lag || now_us - r->leadership.began_us >= timeout_us / 2)) {
        r->time = (struct replica_time){.clock = clock, .is_set = true};
    }
}

void replica_time_lead_ends(struct replica *r)
{
    r->time.is_set = false;
}

uint64_t replica_cluster_time(struct replica *r)
{
    const uint64_t now_us = replica_now_us(r);

    if (!r->time.is_set) {
        return cluster_clock_estimate(&r->time.clock, now_us, r->env->ops->wall_ms(r->env));
    }
    if (PLANT(PLANT_LOST_EXPIRY) && r->votes.state.starts > 1) {
        return r->time.clock.lower.time_us / 1000;
    }
    const struct wall_clocks walls = sample_voters(r, now_us);
    return cluster_clock_next_between(&r->time.clock, now_us, walls.low_ms, walls.high_ms);
}

/* Cluster time lags behind a wall clock by the skew between the nodes, and by rounding. A wall clock that is more than
 * an election timeout ahead is considered wrong. */
uint64_t replica_time_left_from(struct replica *r)
{
    const uint64_t time_ms = replica_cluster_time(r), wall_ms = r->env->ops->wall_ms(r->env);

    return wall_ms > time_ms && wall_ms - time_ms <= r->timeouts.promise_ms ? wall_ms : time_ms;
}

static bool exchanges_time(const struct replica *r, uint64_t id)
{
    return replica_features_shared(r, id) >= LEVEL_CLUSTER_TIME && !PLANT(PLANT_TIME_STALLS);
}

void replica_time_receive_ack(struct replica *r, struct replica_peer *peer,
                              const struct message_heartbeat_ack *heartbeat_ack)
{
    const uint64_t now_us = replica_now_us(r);
    struct peer_time *t = &peer->time;
    const bool is_due = t->sent_us <= r->leadership.began_us || t->sent_connection != peer->connection ||
                        now_us - t->sent_us >= replica_timeout_us(r);

    t->wall_ms = heartbeat_ack->wall_ms;
    t->asked_us = heartbeat_ack->send_time < now_us ? heartbeat_ack->send_time : now_us;
    t->arrived_us = now_us;
    replica_time_advance(r);
    if (is_due && r->time.is_set && exchanges_time(r, peer->id)) {
        const struct message m = {.type = MESSAGE_TIME,
                                  .term = r->core.term,
                                  .time = {.instant = heartbeat_ack->instant, .ms = replica_cluster_time(r)}};
        (void)replica_send(r, peer->id, &m);
        t->sent_us = now_us;
        t->sent_connection = peer->connection;
    }
}

void replica_time_new_entry(struct replica *r, uint64_t leader, uint64_t ms)
{
    const uint64_t now_us = replica_now_us(r);

    cluster_clock_saw(&r->time.clock, ms, now_us);
    if (!exchanges_time(r, leader)) { /* an older version sends nothing better: assume that the entry is not late */
        cluster_clock_measured(&r->time.clock, ms, now_us, now_us);
    }
}

void replica_time_receive(struct replica *r, const struct message_time *time)
{
    const uint64_t now_us = replica_now_us(r);

    if (time->instant >= r->leases.start_us && time->instant <= now_us) { /* otherwise it predates a restart */
        cluster_clock_measured(&r->time.clock, time->ms, time->instant, now_us);
    }
}
