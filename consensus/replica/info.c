/* The owner's queries about a replica. Modules with many metrics fill them in themselves. */
#include "consensus/replica/internal.h"

uint64_t replica_term(const struct replica *r)
{
    return r->started ? r->core.term : r->votes.state.term;
}

uint32_t replica_election_timeout_ms(const struct replica *r)
{
    return r->timeouts.promise_ms;
}

bool replica_is_voter(const struct replica *r)
{
    return r->members.is_voter;
}

uint64_t replica_committed(const struct replica *r)
{
    return r->log.commit;
}

uint64_t replica_applied(const struct replica *r)
{
    return r->apply.index;
}

uint64_t replica_stored(const struct replica *r)
{
    return r->log.stored;
}

uint64_t replica_incarnation(const struct replica *r)
{
    return r->votes.state.incarnation;
}

uint32_t replica_copy(const struct replica *r)
{
    return r->votes.state.copy;
}

static enum replica_role role_of(const struct replica *r)
{
    if (r->dead || !r->started) {
        return REPLICA_DOWN;
    }
    if (replica_is_removed(r)) {
        return REPLICA_REMOVED;
    }
    if (r->core.role == CORE_LEADER) {
        return REPLICA_LEADER;
    }
    if (!r->members.is_voter) {
        return REPLICA_LEARNER;
    }
    return r->core.role == CORE_CANDIDATE ? REPLICA_CANDIDATE : REPLICA_FOLLOWER;
}

const char *replica_role_name(enum replica_role role)
{
    static const char *const names[] = {
        [REPLICA_FOLLOWER] = "follower", [REPLICA_CANDIDATE] = "candidate", [REPLICA_LEADER] = "leader",
        [REPLICA_LEARNER] = "learner",   [REPLICA_DOWN] = "down",           [REPLICA_REMOVED] = "removed",
    };
    return names[role];
}

static void peer_info(struct replica *r, uint64_t now_us, uint64_t id, struct replica_peer_info *info)
{
    const struct replica_peer *peer = replica_peer_by_id(r, id);

    *info = (struct replica_peer_info){.id = id, .ack_age_us = UINT64_MAX};
    if (id == r->config.id) {
        info->connected = true;
        info->voter = r->members.is_voter;
        info->match = r->log.stored;
        info->applied = r->apply.index;
        info->ack_age_us = 0;
    } else if (peer != NULL) {
        if (replica_leads(r)) {
            const uint64_t until = lease_grant_until(&r->leases.lease, id);
            (void)replica_core_match(r, id, &info->match);
            info->grant_left_us = until > now_us ? until - now_us : 0;
            info->rtt_min_us = peer->heartbeat_ack.rtt_min_us;
        }
        info->connected = peer->connected;
        info->voter = peer->voter;
        info->ack_age_us = peer->heartbeat_ack.us != 0 ? now_us - peer->heartbeat_ack.us : UINT64_MAX;
        info->applied = peer->heartbeat_ack.applied;
        info->rtt_us = peer->heartbeat_ack.rtt_us;
        info->differs = peer->comparison.differs;
    }
}

static void log_info(const struct replica *r, struct replica_info *info)
{
    struct wal_stats stats;

    info->commit = r->log.commit;
    info->exposed = r->exposure.index;
    info->applied = r->apply.index;
    info->stored = r->log.stored;
    info->log_start = r->compaction.log_start;
    info->tail_bytes = r->log.tail.bytes;
    if (r->log.wal == NULL) {
        return;
    }
    wal_stats(r->log.wal, &stats);
    info->last = wal_last(r->log.wal);
    info->last_term = wal_term_of(r->log.wal, info->last);
    info->first = wal_first(r->log.wal);
    info->wal_writes = stats.writes;
    info->wal_bytes = stats.bytes;
    info->wal_overlapped = stats.overlapped;
    info->wal_padding_bytes = stats.padding_bytes;
    info->wal_last_us = stats.last_write_us;
    info->wal_max_us = stats.max_write_us;
    info->wal_ewma_us = stats.ewma_write_us;
    info->wal_segments = stats.segments;
    info->wal_disk_bytes = stats.disk_bytes;
    info->disk_full = replica_space_was_full(r);
}

static void members_info(struct replica *r, uint64_t now_us, struct replica_info *info)
{
    const uint64_t change = r->started ? replica_core_change(r) : 0;

    info->feature_level = replica_feature_level_newest(r);
    info->feature_level_max = r->features.max;
    info->next_id = r->members.next_id;
    info->configuration_committed = change == 0;
    info->configuration_index = change != 0 ? change : r->started ? replica_core_configuration(r) : 0;
    info->placement = replica_settings_newest(r)->placement;
    const struct configuration_settings settings = replica_own_settings(r);
    info->election_timeout_next_ms = settings.election_timeout_ms;
    info->election_timeout_ms =
        settings.former_timeout_ms != 0 ? settings.former_timeout_ms : settings.election_timeout_ms;
    info->heartbeat_ms = r->timeouts.heartbeat_ms;
    info->n_servers = r->members.n;
    for (unsigned i = 0; i < r->members.n; i++) {
        info->servers[i] = r->members.servers[i];
        peer_info(r, now_us, r->members.servers[i].id, &info->peers[i]);
    }
}

uint64_t replica_take_longest_write_us(struct replica *r)
{
    return r->log.wal != NULL ? wal_take_longest_us(r->log.wal) : 0;
}

void replica_info(struct replica *r, struct replica_info *info)
{
    const uint64_t now_us = replica_now_us(r);

    *info = (struct replica_info){
        .role = role_of(r),
        .id = r->config.id,
        .term = replica_term(r),
        .vote = r->started ? replica_core_vote(r) : r->votes.state.vote,
        .leader = replica_leader(r),
        .transfers = r->transfer.transfers,
        .handovers = r->transfer.handover.count,
        .transfer_to = replica_transfer_target(r),
        .term_start_index = r->leadership.term_start,
        .ready = replica_is_leader(r),
        .inflight_bytes = r->proposals.bytes,
        .entries_proposed = r->proposals.proposed,
        .elections = r->leadership.elections,
        .reads_confirmed = r->read_index.confirmed,
        .read_rounds = r->read_index.rounds,
        .frames_sent = r->send.sent,
        .frames_dropped = r->send.dropped,
        .frames_received = r->receive.frames,
        .starts = r->votes.state.starts,
    };
    log_info(r, info);
    replica_leases_info(r, now_us, info);
    replica_comparison_info(r, info);
    replica_rebuild_info(r, info);
    replica_take_info(r, info);
    replica_schedule_info(r, info);
    replica_ship_info(r, info);
    replica_fetch_info(r, info);
    replica_install_info(r, info);
    members_info(r, now_us, info);
    replica_moves_info(r, info);
}
