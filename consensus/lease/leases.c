#include "consensus/lease/leases.h"

#include <string.h>

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* The leader's lease ends this much before what the arithmetic allows: libraft counts milliseconds. */
#define SLACK_US 3000u
/* Writers wait for every grantee. So a follower wants no grants if it has had writes, but no read, for this long. */
#define IDLE_US 5000000u

/* Classify a server's distance from this one, by their regions. */
static enum lease_reach reach_of(const struct placement *placement, const char *own_region, const char *address)
{
    if (placement->home[0] == '\0' || strcmp(region_of(address), own_region) == 0) {
        return LEASE_NEAR;
    }
    return placement->reads_everywhere ? LEASE_FAR : LEASE_BARRED;
}

static void update_reach(struct replica *r)
{
    const struct placement *placement = &replica_settings_newest(r)->placement;
    const char *own = "";

    for (unsigned i = 0; i < r->members.n; i++) {
        own = r->members.servers[i].id == r->config.id ? region_of(r->members.servers[i].address) : own;
    }
    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *s = &r->members.servers[i];
        lease_set_reach(&r->leases.lease, s->id, reach_of(placement, own, s->address));
    }
}

/* True if a server has not yet stored the configuration from which promises last as long as leases: it could forget
 * that in a crash. A server without a log can't know the group's election timeout. */
static bool may_promise_less(const struct replica *r, uint64_t stored)
{
    return stored < replica_timeouts_promised_from(r);
}

static void doubt(struct replica *r, uint64_t id)
{
    uint64_t match = 0;

    (void)replica_core_match(r, id, &match);
    lease_doubt(&r->leases.lease, id, may_promise_less(r, match));
}

/* Recompute which members count for the lease, after its length or the voters have changed. */
static void doubt_all(struct replica *r)
{
    lease_doubt_self(&r->leases.lease, may_promise_less(r, r->log.stored));
    for (unsigned i = 0; i < r->members.n && replica_leads(r); i++) {
        if (r->members.servers[i].id != r->config.id) {
            doubt(r, r->members.servers[i].id);
        }
    }
}

void replica_leases_refresh(struct replica *r)
{
    uint64_t ids[REPLICA_SERVERS_MAX];
    bool voters[REPLICA_SERVERS_MAX];
    unsigned n = 0;

    for (unsigned i = 0; i < r->members.n; i++) {
        if (r->members.servers[i].id != r->config.id) {
            ids[n] = r->members.servers[i].id;
            voters[n++] = r->members.servers[i].voter;
        }
    }
    lease_members(&r->leases.lease, ids, voters, n, r->members.is_voter);
    doubt_all(r);
    update_reach(r);
}

void replica_leases_grant(struct replica *r, struct replica_peer *peer, uint64_t now_us, struct message_append *append)
{
    uint64_t newest;

    lease_ack_requested(&r->leases.lease, peer->id, append->send_time, r->log.commit);
    /* A new leader gives no grants until its barrier is applied: it may not know all that earlier leaders exposed. */
    if (!replica_is_leader(r) || peer->comparison.differs || replica_reads_refused(r)) {
        return;
    }
    if (!r->config.keeps_leading && replica_monitor_answers_slowly(r, peer->id)) { /* every write would wait for it */
        lease_withhold(&r->leases.lease, peer->id, now_us + 1);
    }
    append->grant_us = (uint32_t)lease_grant(&r->leases.lease, peer->id, r->log.commit, now_us, &newest);
    append->needs = wal_last(r->log.wal);
    append->instant = append->grant_us != 0 ? newest : replica_freshness_instant(r, peer, newest, now_us);
}

void replica_leases_receive_ack(struct replica *r, const struct replica_peer *peer,
                                const struct message_heartbeat_ack *heartbeat_ack, uint64_t now_us)
{
    const uint64_t last = wal_last(r->log.wal);

    doubt(r, peer->id);
    lease_set_idle(&r->leases.lease, peer->id, heartbeat_ack->is_idle);
    lease_heartbeat_ack(&r->leases.lease, peer->id, peer->connection,
                        heartbeat_ack->accepted ? heartbeat_ack->send_time : 0, heartbeat_ack->instant,
                        heartbeat_ack->received < last ? heartbeat_ack->received : last, now_us);
}

void replica_leases_lead_ends(struct replica *r)
{
    const uint64_t grants_end = lease_grants_end(&r->leases.lease);

    lease_lead_ends(&r->leases.lease);
    replica_election_deposed(r, grants_end);
}

/* Compare the leader's clock rate with ours: the leader may be partitioned before it can, and either may be wrong. */
static void watch_leader(struct replica *r, const struct message_append *append)
{
    const struct drift_config config = lease_drift_config(&r->leases.lease.config);
    const struct drift_exchange exchange = {
        .before = append->instant, .after = replica_now_us(r), .theirs = append->send_time};

    if (append->send_time != 0) {
        drift_note(&r->leases.leader_drift, &config, &exchange);
    }
}

static bool is_idle(const struct replica_leases *l, uint64_t now_us)
{
    return now_us >= l->read_us + IDLE_US && now_us < l->received_us + IDLE_US;
}

void replica_leases_report(struct replica *r, struct message_heartbeat_ack *heartbeat_ack)
{
    struct replica_leases *l = &r->leases;

    if (heartbeat_ack->received != l->received) {
        l->received = heartbeat_ack->received;
        l->received_us = heartbeat_ack->instant;
    }
    /* The leader soon sends no more entries to a node that can't store them, and would then wait for its grant. */
    heartbeat_ack->is_idle = is_idle(l, heartbeat_ack->instant) || replica_log_is_stalled(r);
}

void replica_leases_receive_append(struct replica *r, const struct message_append *append)
{
    /* Ignore a grant that answers a heartbeat response from before this process started. */
    if (append->instant == 0 || append->instant < r->leases.start_us || append->instant > replica_now_us(r)) {
        return;
    }
    watch_leader(r, append);
    if (drift_is_seen(&r->leases.leader_drift)) {
        grant_drop(&r->leases.grant);
    } else if (append->grant_us != 0 && !replica_is_removed(r) && !replica_reads_refused(r) &&
               !replica_is_repairing(r) && replica_halted_index(r) == 0) {
        grant_take(&r->leases.grant, r->core.term, append->instant, append->grant_us, append->needs);
    }
    replica_freshness_receive(r, append->instant, append->exposed);
}

void replica_leases_leader_changed(struct replica *r)
{
    grant_drop(&r->leases.grant);
    drift_restart(&r->leases.leader_drift);
}

bool replica_read_local(struct replica *r, uint64_t *received)
{
    if (r->dead || !r->started || replica_reads_refused(r)) {
        return false;
    }
    if (r->core.role == CORE_LEADER) {
        /* Others may already show what is exposed, so this node must have applied it. */
        *received = r->apply.index;
        return replica_is_ready(r) && (r->apply.index >= r->exposure.index || PLANT(PLANT_LEASE_BEHIND)) &&
               (PLANT(PLANT_STALE_LEASE) || lease_check(&r->leases.lease, replica_now_us(r)) == LEASE_NONE);
    }
    /* The owner knows the keys of the entries announced to it. Entries that a restart or an own leadership left in
     * the log must be applied first. */
    if (r->core.role != CORE_FOLLOWER || r->apply.index < r->log.unannounced) {
        return false;
    }
    /* Read the log's end first, then check the grant. In the other order, a pause between the two could miss a write
     * that was acknowledged after the grant had expired. */
    *received = wal_last(r->log.wal);
    r->leases.read_us = replica_now_us(r);
    return grant_is_valid(&r->leases.grant, r->core.term, replica_core_received(r), r->leases.read_us);
}

void replica_leases_advance(struct replica *r)
{
    struct replica_leases *l = &r->leases;
    uint64_t at = replica_transfer_next_us(r);

    lease_doubt_self(&l->lease, may_promise_less(r, r->log.stored));
    if (r->core.role == CORE_LEADER && r->exposure.index < r->log.commit) {
        const uint64_t end = lease_next_grant_end(&l->lease, replica_now_us(r));
        at = end < at ? end : at;
    }
    if (at == l->timer_at) {
        return;
    }
    l->timer_at = at;
    if (at == UINT64_MAX) {
        r->env->ops->timer_stop(r->env, &l->timer);
    } else {
        r->env->ops->timer_set(r->env, &l->timer, at);
    }
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;

    r->leases.timer_at = UINT64_MAX;
    if (!r->dead && r->started) {
        replica_advance(r);
    }
}

uint64_t replica_leases_started(struct replica *r)
{
    r->leases.start_us = replica_now_us(r);
    r->leases.read_us = r->leases.start_us;
    if (PLANT(PLANT_GUARD_FROM_FILE)) {
        return r->leases.start_us + (uint64_t)r->config.election_timeout_ms * 1000;
    }
    return r->leases.start_us + replica_timeout_us(r);
}

bool replica_leases_init(struct replica *r)
{
    const struct lease_config config = {.timeout_us = (uint64_t)r->timeouts.lease_ms * 1000,
                                        .rho_ppm = r->config.rho_ppm,
                                        .slack_us = SLACK_US,
                                        .leases = !r->config.leases_off,
                                        .grants = !r->config.grants_off && !r->config.leases_off};

    lease_init(&r->leases.lease, &config);
    r->leases.timer = (struct env_timer){.data = r, .cb = timer_cb};
    r->leases.timer_at = UINT64_MAX;
    return r->env->ops->timer_init(r->env, &r->leases.timer) == ENV_OK;
}

void replica_leases_configure(struct replica *r, bool leases, bool grants)
{
    lease_enable(&r->leases.lease, leases, grants);
}

void replica_leases_fini(struct replica *r)
{
    r->env->ops->timer_fini(r->env, &r->leases.timer);
}

static enum lease_off off_reason(struct replica *r, uint64_t now)
{
    if (replica_lacks_dataset(r) && !replica_quarantine_applies(r)) {
        return LEASE_OFF_ROLE;
    }
    if (replica_reads_refused(r)) {
        return replica_quarantine_applies(r) ? LEASE_OFF_QUARANTINE : LEASE_OFF_DISPUTE;
    }
    if (r->core.role == CORE_LEADER) {
        return replica_is_leader(r) ? lease_check(&r->leases.lease, now) : LEASE_OFF_TERM;
    }
    if (grant_is_valid(&r->leases.grant, r->core.term, replica_core_received(r), now)) {
        return LEASE_NONE;
    }
    if (drift_is_seen(&r->leases.leader_drift)) {
        return LEASE_OFF_DRIFT;
    }
    return is_idle(&r->leases, now) ? LEASE_OFF_IDLE : LEASE_OFF_ROLE;
}

void replica_leases_watch(struct replica *r)
{
    const enum lease_off off = off_reason(r, replica_now_us(r));

    if ((int)off == r->leases.told || (r->core.role != CORE_LEADER && off != LEASE_OFF_DRIFT)) {
        return;
    }
    r->leases.told = (int)off;
    if (off == LEASE_OFF_DRIFT) {
        replica_print(
            r, 0, "a clock runs faster or slower than clock-rate-error-ppm allows: %s. Check the clocks of all nodes",
            r->core.role == CORE_LEADER ? "leases are off, and a majority confirms each read"
                                        : "this node forwards reads to the leader");
    } else if (off == LEASE_NONE) {
        replica_print(r, 2, "the lease holds: this leader answers reads from memory");
    } else {
        replica_print(r, 2, "no lease (%s): a majority confirms each read", lease_off_name(off));
    }
}

void replica_leases_info(struct replica *r, uint64_t now_us, struct replica_info *info)
{
    if (!r->started || r->dead) {
        info->local_reads = lease_off_name(LEASE_OFF_ROLE);
        return;
    }
    const enum lease_off off = off_reason(r, now_us);
    const uint64_t until = r->core.role == CORE_LEADER ? lease_end(&r->leases.lease, now_us) : r->leases.grant.until;
    info->local_reads = lease_off_name(off);
    info->local_left_us = off == LEASE_NONE && until > now_us ? until - now_us : 0;
}
