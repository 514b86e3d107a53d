#include "consensus/replica/write_times.h"

#include "consensus/replica/internal.h"

struct replica_write_times replica_write_times(const struct replica *r)
{
    struct wal_stats stats = {0};

    if (r->log.wal != NULL) {
        wal_stats(r->log.wal, &stats);
    }
    return (struct replica_write_times){.last_us = stats.last_write_us, .age_us = stats.waits_us};
}

static uint64_t quorum_rtt_us(const struct replica *r)
{
    uint64_t sorted[1 + sizeof r->peers.list / sizeof r->peers.list[0]] = {0}; /* the first element is this node's */
    unsigned n = 1;

    for (unsigned i = 0; i < r->peers.n; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        if (peer->id == 0 || !peer->voter) {
            continue;
        }
        unsigned at = n++;
        for (; sorted[at - 1] > peer->heartbeat_ack.rtt_min_us; at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = peer->heartbeat_ack.rtt_min_us;
    }
    return sorted[n / 2];
}

uint64_t replica_commit_us_min(const struct replica *r)
{
    struct wal_stats stats = {0};

    if (r->log.wal != NULL) {
        wal_stats(r->log.wal, &stats);
    }
    return stats.min_write_us + (replica_leads(r) ? quorum_rtt_us(r) : 0);
}
