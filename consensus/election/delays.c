#include "consensus/election/delays.h"

#include <string.h>

#include "consensus/replica/internal.h"

#define MEASURE_US 1000000u
/* After this long without a write, the measured write latency is discarded. */
#define FORGET_US 10000000u
/* A write waits for the loop thread this many times: on arrival, when stored, and when the followers confirm it. */
#define CORE_WAITS 3u

static uint64_t delay_us(const struct message_delays *delays)
{
    return delays->write_us + (uint64_t)CORE_WAITS * delays->core_us;
}

/* Add a sample. Returns the new median, which is at least 1. */
static uint32_t add(struct delay_samples *samples, uint64_t mean_us)
{
    uint32_t *us = samples->us;

    memmove(us + 1, us, sizeof samples->us - sizeof *us);
    us[0] = mean_us == 0 ? 1 : mean_us < UINT32_MAX ? (uint32_t)mean_us : UINT32_MAX;
    const uint32_t low = us[0] < us[1] ? us[0] : us[1], high = us[0] < us[1] ? us[1] : us[0];
    const uint32_t median = us[2] < low ? low : us[2] > high ? high : us[2];
    return median == 0 ? 1 : median;
}

/* --- This node ---------------------------------------------------------------------------------------------------- */

static void measure(struct replica *r, uint64_t now_us)
{
    struct replica_delays *d = &r->delays;
    struct wal_stats stats;

    wal_stats(r->log.wal, &stats);
    const uint64_t writes = stats.writes >= d->writes ? stats.writes - d->writes : 0; /* the log may be a new one */
    const uint64_t took_us = writes > 0 ? stats.total_write_us - d->write_us : 0;
    d->writes = stats.writes;
    d->write_us = stats.total_write_us;
    if (stats.waits_us > MEASURE_US) { /* the disk hangs */
        d->own.write_us = add(&d->write, stats.waits_us);
        d->written_us = now_us;
    } else if (writes > 0) {
        d->own.write_us = add(&d->write, took_us / writes);
        d->written_us = now_us;
    } else if (now_us >= d->written_us + FORGET_US) {
        d->own.write_us = 0;
    }
}

const struct message_delays *replica_delays_own(const struct replica *r)
{
    return &r->delays.own;
}

void replica_core_wait(struct replica *r, uint64_t mean_us)
{
    r->delays.own.core_us = add(&r->delays.core, mean_us);
}

/* --- The leader --------------------------------------------------------------------------------------------------- */

void replica_delays_lead_begins(struct replica *r)
{
    r->delays.slow_since_us = 0;
    for (unsigned i = 0; i < r->peers.n; i++) {
        r->peers.list[i].delays = (struct peer_delays){0};
    }
}

void replica_delays_receive(struct replica_peer *peer, const struct message_delays *delays)
{
    peer->delays.delays = *delays;
}

/* True if this peer is as fit to lead as this node, latencies aside. */
static bool is_fit(const struct replica *r, const struct replica_peer *peer, uint64_t now_us)
{
    return peer->id != 0 && peer->voter && peer->connected && peer->space.has_space && !peer->comparison.differs &&
           now_us < peer->heartbeat_ack.us + replica_timeout_us(r) && peer->delays.delays.write_us != 0 &&
           placement_is_home(&replica_settings_newest(r)->placement, peer->address);
}

/* The fastest voter that is clearly faster than this node. NULL: there is none. */
static const struct replica_peer *faster(const struct replica *r, uint64_t now_us)
{
    const struct message_delays own = {r->delays.own.write_us,
                                       r->delays.own.core_us >= DELAYS_CORE_US_MIN ? r->delays.own.core_us : 0};
    const uint64_t own_us = delay_us(&own);
    const struct replica_peer *best = NULL;

    if (own.write_us == 0 || own_us < DELAYS_US_MIN) {
        return NULL;
    }
    for (unsigned i = 0; i < r->peers.n; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        if (is_fit(r, peer, now_us) && delay_us(&peer->delays.delays) * DELAYS_RATIO <= own_us &&
            (best == NULL || delay_us(&peer->delays.delays) < delay_us(&best->delays.delays))) {
            best = peer;
        }
    }
    return best;
}

/* True if this node has transferred leadership too often recently. */
static bool is_restless(const struct replica_delays *d, uint64_t now_us)
{
    const uint64_t oldest_us = d->handed_us[DELAYS_HANDOVERS - 1];

    return oldest_us != 0 && now_us < oldest_us + DELAYS_MEMORY_US;
}

static void note_handover(struct replica_delays *d, uint64_t now_us)
{
    memmove(d->handed_us + 1, d->handed_us, sizeof d->handed_us - sizeof d->handed_us[0]);
    d->handed_us[0] = now_us;
}

static void hand_over(struct replica *r, const struct replica_peer *peer, uint64_t now_us)
{
    const struct message_delays *own = &r->delays.own, *other = &peer->delays.delays;
    struct replica_delays *d = &r->delays;

    if (replica_transfer_away(r, peer->id, HANDOVER_SLOW,
                              "a write took %.1f ms on this leader's disk, and it waited %.1f ms for a CPU; on node "
                              "%llu that was %.1f ms and %.1f ms",
                              own->write_us / 1e3, own->core_us / 1e3, (unsigned long long)peer->id,
                              other->write_us / 1e3, other->core_us / 1e3)) {
        note_handover(d, now_us);
    }
    d->slow_since_us = 0;
}

static void check_handover(struct replica *r, uint64_t now_us)
{
    struct replica_delays *d = &r->delays;
    const struct replica_peer *peer = replica_transfer_target(r) == 0 ? faster(r, now_us) : NULL;

    if (peer == NULL) {
        d->slow_since_us = 0;
        return;
    }
    d->slow_since_us = d->slow_since_us != 0 ? d->slow_since_us : now_us;
    if (PLANT(PLANT_RESTLESS_LEADER) || (now_us >= d->slow_since_us + DELAYS_STEADY_US && !is_restless(d, now_us))) {
        hand_over(r, peer, now_us);
    }
}

/* Transfer leadership if the disk hangs, since this leader can't propose anything then. The limits on transfers for
 * slowness don't apply. The log may hang in a write, or while it waits for its next file. */
static void leave_if_stuck(struct replica *r, uint64_t now_us)
{
    const uint64_t successor = replica_transfer_target(r) == 0 ? replica_transfer_successor_with_space(r) : 0;
    struct replica_delays *d = &r->delays;
    struct wal_stats log;

    wal_stats(r->log.wal, &log);
    if (!replica_log_is_stuck(r) || log.writes != d->stuck_writes) {
        d->stuck_writes = log.writes;
        d->stuck_since_us = now_us;
        return;
    }
    if (successor == 0 || now_us < d->stuck_since_us + MEASURE_US) {
        return;
    }
    if (replica_transfer_away(
            r, successor, HANDOVER_SLOW, "its disk hangs: no write has ended for %.1f s, and %llu MB wait",
            (double)(now_us - d->stuck_since_us) / 1e6, (unsigned long long)(wal_pending_bytes(r->log.wal) >> 20))) {
        note_handover(&r->delays, now_us);
    }
}

void replica_delays_iteration_end(struct replica *r, uint64_t now_us)
{
    if (now_us < r->delays.next_us) {
        return;
    }
    r->delays.next_us = now_us + MEASURE_US;
    measure(r, now_us);
    if (replica_is_leader(r)) {
        leave_if_stuck(r, now_us);
    }
    if (replica_is_leader(r) && !r->config.keeps_leading) {
        check_handover(r, now_us);
    }
}

void replica_delays_configure(struct replica *r, bool on)
{
    r->config.keeps_leading = !on;
}
