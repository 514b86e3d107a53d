#include "base/levels.h"
#include "consensus/health/stop.h"

#include "consensus/replica/internal.h"

void replica_stop_flag(struct replica *r, bool is_up)
{
    if (is_up == (r->monitor.flag_us != 0)) {
        return;
    }
    r->monitor.flag_us = is_up ? replica_now_us(r) : 0;
    for (unsigned i = 0; i < r->peers.n && r->started && !r->dead; i++) {
        if (r->peers.list[i].id != 0) {
            replica_monitor_send(r, &r->peers.list[i], false);
        }
    }
}

static bool has_flag(const struct replica *r, const struct replica_peer *peer)
{
    return peer->id != 0 && peer->voter && peer->health.is_stopping &&
           replica_now_us(r) < peer->health.reported_us + STOP_FLAG_MS * UINT64_C(1000);
}

struct stop_flags replica_monitor_flags(const struct replica *r, uint64_t id)
{
    struct stop_flags flags = {0};

    for (const struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        if (peer->id != id && has_flag(r, peer)) {
            flags.earlier = flags.earlier || peer->id < id || !peer->connected;
            flags.later = flags.later || peer->id > id;
        }
    }
    return flags;
}

/* True if the peer's newest report was sent after this node raised its flag, or the peer's version has no flag. */
static bool has_answered(const struct replica *r, const struct replica_peer *peer)
{
    return replica_features_shared(r, peer->id) < LEVEL_STOP_PERMITS || peer->health.flag_seen_us >= r->monitor.flag_us;
}

enum stop_result replica_stop_result(struct replica *r)
{
    struct stop_flags flags = replica_monitor_flags(r, r->config.id);
    unsigned staying = 0, awaited = 0;

    for (const struct replica_peer *peer = r->peers.list; peer < r->peers.list + r->peers.n; peer++) {
        if (peer->id == 0 || !peer->voter || has_flag(r, peer)) {
            continue;
        }
        if (peer->connected && has_answered(r, peer)) {
            staying += !health_is_failed(replica_health(r, peer->id).health);
            flags.earlier = flags.earlier || peer->health.sees.earlier;
            flags.later = flags.later || peer->health.sees.later;
        } else {
            awaited += replica_monitor_has_report(r, peer);
        }
    }
    if (!r->members.is_voter || staying > r->members.n_voters / 2 || (awaited == 0 && !flags.earlier && !flags.later)) {
        return STOP_CLEAR;
    }
    return flags.earlier && awaited == 0 ? STOP_YIELD : STOP_PENDING;
}
