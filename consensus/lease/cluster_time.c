/* Cluster time for the next entry, from the wall clocks of the voters (cluster_clock.h). */
#include "consensus/replica/internal.h"

/* Samples of wall clocks don't count if they are older than this many election timeouts. */
#define SAMPLE_TIMEOUTS 3u

/* What sets the clock decides for days, since cluster time catches up slowly. So a new leader waits for the samples of
 * all voters, as long as a node that is up needs to send one. */
static bool waits_for_samples(const struct replica *r, unsigned n)
{
    return n < r->members.n_voters && !cluster_clock_is_set(&r->clock) && replica_leads(r) &&
           replica_now_us(r) - r->leadership.began_us < replica_timeout_us(r) / 2;
}

uint64_t replica_cluster_time(struct replica *r)
{
    uint64_t samples[CLUSTER_CLOCK_SAMPLES_MAX + 1];
    unsigned n = 0;
    const uint64_t now_us = replica_now_us(r);
    const uint64_t fresh_us = replica_timeout_us(r) * SAMPLE_TIMEOUTS;

    if (r->members.is_voter) {
        samples[n++] = r->env->ops->wall_ms(r->env);
    }
    for (unsigned i = 0; i < r->peers.n && n < CLUSTER_CLOCK_SAMPLES_MAX; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        const uint64_t age_us = now_us - peer->echo.wall_us;
        if (peer->voter && peer->echo.wall_us != 0 && age_us < fresh_us) {
            samples[n++] = peer->echo.wall_ms + age_us / 1000;
        }
    }
    if (PLANT(PLANT_LOST_EXPIRY) && r->votes.state.starts > 1 && cluster_clock_is_set(&r->clock)) {
        return r->clock.base_time_us / 1000;
    }
    n = waits_for_samples(r, n) ? 0 : n;
    return cluster_clock_next(&r->clock, now_us, samples, n, r->members.n_voters);
}

/* Cluster time lags behind the wall clocks by the way of an echo or an entry, and by rounding. Wall clocks that are
 * further ahead are wrong. */
uint64_t replica_time_left_from(struct replica *r)
{
    const uint64_t time_ms = replica_cluster_time(r), wall_ms = r->env->ops->wall_ms(r->env);

    return wall_ms > time_ms && wall_ms - time_ms <= r->timeouts.promise_ms ? wall_ms : time_ms;
}
