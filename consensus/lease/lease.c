#include "consensus/lease/lease.h"

#include <assert.h>
#include <stddef.h>

#include "consensus/plant.h"
#include "consensus/quorum.h"

#define PPM 1000000u
/* Send times are unique: if two would be equal, the second is one more. So send times may be a little ahead of the
 * clock, which the slack covers. */
#define LEASE_SEND_TIME_AHEAD_US 1000u
/* The error that rounding to milliseconds may cause at either end of a grant. */
#define GRANT_SLACK_US 2000u

/* A grantee has delayed writers if they have waited for it this long, and its heartbeat response shows that it was slow
 * to answer: a pause of the leader makes them wait, too. The third time, it is banned from grants for BAN_US; each
 * further time for twice as long. BAN_US without a delay clears its record. */
#define LATE_US 50000u
#define DELAYS_TOLERATED 2u
#define BAN_US UINT64_C(10000000)
#define BAN_DOUBLINGS_MAX 4u

const char *lease_off_name(enum lease_off off)
{
    static const char *const names[] = {
        [LEASE_NONE] = "none",
        [LEASE_OFF_CONFIG] = "config",
        [LEASE_OFF_DRIFT] = "clock-drift",
        [LEASE_OFF_TRANSFER] = "transfer",
        [LEASE_OFF_QUORUM] = "quorum",
        [LEASE_OFF_TERM] = "new-term",
        [LEASE_OFF_ROLE] = "role",
        [LEASE_OFF_IDLE] = "idle",
        [LEASE_OFF_QUARANTINE] = "quarantine",
        [LEASE_OFF_DISPUTE] = "dispute",
    };
    return names[off];
}

void lease_init(struct lease *l, const struct lease_config *config)
{
    assert(config->slack_us >= 2000 + LEASE_SEND_TIME_AHEAD_US);
    assert(config->rho_ppm >= 1);
    assert(config->rho_ppm <= 100000);
    *l = (struct lease){.config = *config};
    lease_set_timeout(l, config->timeout_us);
}

void lease_set_timeout(struct lease *l, uint64_t timeout_us)
{
    const uint64_t rho = l->config.rho_ppm;
    /* The most by which two clocks may drift apart within T, rounded up. */
    const uint64_t drift = timeout_us / PPM * 2 * rho + timeout_us % PPM * 2 * rho / PPM + 1;

    if (timeout_us < l->config.timeout_us) {
        const uint64_t until = lease_grants_end(l);
        l->long_until = until > l->long_until ? until : l->long_until;
    }
    l->config.timeout_us = timeout_us;
    l->loss_us = drift + l->config.slack_us;
}

void lease_enable(struct lease *l, bool leases, bool grants)
{
    l->config.leases = leases;
    l->config.grants = leases && grants;
}

static struct lease_peer *peer_of(struct lease *l, uint64_t id)
{
    for (unsigned i = 0; i < l->n_peers; i++) {
        if (l->peers[i].id == id) {
            return &l->peers[i];
        }
    }
    return NULL;
}

/* A slot for a new member: a free one, else that of the removed server whose grant ends first. */
static struct lease_peer *take_slot(struct lease *l)
{
    struct lease_peer *p = NULL;

    if (l->n_peers < LEASE_PEERS_MAX) {
        return &l->peers[l->n_peers++];
    }
    for (unsigned i = 0; i < l->n_peers; i++) {
        if (!l->peers[i].member && (p == NULL || l->peers[i].grant_until < p->grant_until)) {
            p = &l->peers[i];
        }
    }
    assert(p != NULL); /* there are twice as many slots as members */
    if (p->grant_until > l->gone_until) {
        l->gone_until = p->grant_until;
    }
    return p;
}

void lease_members(struct lease *l, const uint64_t *ids, const bool *voters, unsigned n, bool self_votes)
{
    l->self_votes = self_votes;
    for (unsigned i = 0; i < l->n_peers; i++) { /* a removed server keeps its slot for the grant that it may hold */
        struct lease_peer *p = &l->peers[i];
        p->voter = false;
        p->member = false;
        for (unsigned k = 0; k < n; k++) {
            p->member = p->member || ids[k] == p->id;
        }
        if (!p->member) {
            drift_forget(&p->drift);
        }
    }
    for (unsigned i = 0; i < n; i++) {
        struct lease_peer *p = peer_of(l, ids[i]);
        if (p == NULL) {
            p = take_slot(l);
            *p = (struct lease_peer){.id = ids[i], .member = true, .expected = UINT64_MAX};
        }
        p->voter = voters[i];
    }
}

void lease_doubt(struct lease *l, uint64_t id, bool doubt)
{
    struct lease_peer *p = peer_of(l, id);

    if (p != NULL) {
        p->doubted = doubt;
    }
}

void lease_doubt_self(struct lease *l, bool doubt)
{
    l->self_doubted = doubt;
}

static void forget_term(struct lease_peer *p)
{
    p->send_time = 0;
    p->ack_instant = 0;
    p->ack_us = 0;
    p->received = 0;
    p->watched_send_time = 0;
    p->expected = UINT64_MAX;
}

void lease_set_reach(struct lease *l, uint64_t id, enum lease_reach reach)
{
    struct lease_peer *p = peer_of(l, id);

    if (p != NULL) {
        p->reach = reach;
    }
}

void lease_lead_begins(struct lease *l)
{
    l->leading = true;
    l->transfer = false;
    l->grants_stopped = false;
    for (unsigned i = 0; i < l->n_peers; i++) {
        forget_term(&l->peers[i]);
        l->peers[i].awaited = 0;
        drift_restart(&l->peers[i].drift);
    }
}

void lease_lead_ends(struct lease *l)
{
    l->leading = false;
}

void lease_assume_grants(struct lease *l, uint64_t until)
{
    if (until > l->gone_until) {
        l->gone_until = until;
    }
}

void lease_grants_stop(struct lease *l, bool stop)
{
    l->grants_stopped = stop;
}

void lease_transfer_begins(struct lease *l)
{
    l->transfer = true;
}

struct drift_config lease_drift_config(const struct lease_config *config)
{
    return (struct drift_config){.window_us = config->timeout_us / 2, .rho_ppm = config->rho_ppm};
}

static void watch_drift(struct lease *l, struct lease_peer *p, uint64_t send_time, uint64_t instant, uint64_t now)
{
    const struct drift_config config = lease_drift_config(&l->config);
    const struct drift_exchange exchange = {.before = send_time, .after = now, .theirs = instant};
    const bool seen = drift_is_seen(&p->drift);

    drift_note(&p->drift, &config, &exchange);
    if (!seen && drift_is_seen(&p->drift) && p->grant_until > now) {
        p->grant_until += p->grant_us; /* extend the grant: the holder's clock may be slow */
        if (p->grant_us > l->config.timeout_us / 2 && p->grant_until > l->long_until) {
            l->long_until = p->grant_until;
        }
    }
}

/* True if this server's clock rate has been compared with ours for as long as leases require. */
static bool is_compared(const struct lease *l, const struct lease_peer *p)
{
    return drift_is_compared(&p->drift, lease_drift_config(&l->config).window_us);
}

/* True if a clock drifts by more than rho. A non-voter that gets no grants is ignored: the clocks of one region must
 * not turn off the leases of another. */
static bool drift_seen(const struct lease *l, uint64_t now)
{
    for (unsigned i = 0; i < l->n_peers; i++) {
        const struct lease_peer *p = &l->peers[i];
        if (drift_is_seen(&p->drift) && (p->voter || p->reach != LEASE_BARRED || p->grant_until > now)) {
            return true;
        }
    }
    return false;
}

void lease_heartbeat_ack(struct lease *l, uint64_t id, uint64_t connection, uint64_t send_time, uint64_t instant,
                         uint64_t received, uint64_t now)
{
    struct lease_peer *p = peer_of(l, id);

    if (p == NULL || !p->member || !l->leading || connection < p->connection) {
        return;
    }
    if (connection > p->connection) { /* what was received over an earlier connection may be lost with a restart */
        p->connection = connection;
        p->received = 0;
        p->ack_us = 0;
        p->ack_instant = 0;
        p->watched_send_time = 0;
        p->expected = UINT64_MAX;
        drift_restart(&p->drift); /* the peer may have been restarted, on another machine */
    }
    if (received > p->received) {
        p->received = received;
    }
    if (send_time == 0 || send_time > now + LEASE_SEND_TIME_AHEAD_US) {
        return;
    }
    if (send_time > p->send_time) {
        if (p->ack_us != 0 && instant > p->ack_instant + (send_time - p->send_time) + LATE_US / 2) {
            p->late_us = now;
        }
        p->send_time = send_time;
        p->ack_instant = instant;
        p->ack_us = now;
        watch_drift(l, p, send_time, instant, now);
    }
    if (p->watched_send_time != 0 && send_time >= p->watched_send_time) {
        p->expected = p->watched_commit;
        p->watched_send_time = 0;
    }
}

void lease_ack_requested(struct lease *l, uint64_t id, uint64_t send_time, uint64_t commit)
{
    struct lease_peer *p = peer_of(l, id);

    if (p != NULL && p->reach == LEASE_FAR && p->watched_send_time == 0) {
        p->watched_send_time = send_time;
        p->watched_commit = commit;
    }
}

/* The largest send time that a majority of voters has echoed. This server counts as having echoed all, if it votes. A
 * voter whose clock was not compared yet, in this term and connection, does not count: its promise may be worth
 * nothing. Nor does one that may promise for less time than the lease lasts. */
static uint64_t quorum_send_time(const struct lease *l, uint64_t now)
{
    uint64_t v[LEASE_PEERS_MAX + 1];
    unsigned n = 0;

    if (l->self_votes) {
        v[n++] = l->self_doubted ? 0 : now;
    }
    for (unsigned i = 0; i < l->n_peers; i++) {
        if (l->peers[i].voter) {
            v[n++] = is_compared(l, &l->peers[i]) && !l->peers[i].doubted ? l->peers[i].send_time : 0;
        }
    }
    return quorum_reached(v, n);
}

uint64_t lease_end(const struct lease *l, uint64_t now)
{
    const uint64_t send_time = quorum_send_time(l, now);

    if (!l->leading || !l->config.leases || l->transfer || send_time == 0 || l->loss_us >= l->config.timeout_us) {
        return 0;
    }
    return send_time + l->config.timeout_us - l->loss_us;
}

enum lease_off lease_check(const struct lease *l, uint64_t now)
{
    if (!l->leading) {
        return LEASE_OFF_ROLE;
    }
    if (!l->config.leases) {
        return LEASE_OFF_CONFIG;
    }
    if (l->transfer) {
        return LEASE_OFF_TRANSFER;
    }
    if (drift_seen(l, now)) {
        return LEASE_OFF_DRIFT;
    }
    return now < lease_end(l, now) ? LEASE_NONE : LEASE_OFF_QUORUM;
}

static uint64_t grant_length(const struct lease *l)
{
    return l->config.timeout_us / 2;
}

/* True if the peer keeps up, so that writers would not wait long for it. Its report may be a round trip old. That is
 * safe, since a grant can't be used before its holder has received what the leader's log held. */
static bool keeps_up(const struct lease_peer *p, uint64_t commit)
{
    return p->received >= (p->reach == LEASE_FAR ? p->expected : commit);
}

/* True if the peer is eligible for read grants, apart from its current lag. */
static bool may_have_grants(const struct lease *l, const struct lease_peer *p, uint64_t now)
{
    return l->config.grants && !l->grants_stopped && p->reach != LEASE_BARRED && !p->is_idle &&
           now >= p->banned_until && is_compared(l, p) && lease_check(l, now) == LEASE_NONE;
}

uint64_t lease_grant(struct lease *l, uint64_t id, uint64_t commit, uint64_t now, uint64_t *instant)
{
    struct lease_peer *p = peer_of(l, id);
    const uint64_t length = grant_length(l);

    *instant = 0;
    if (p == NULL || !p->member || p->ack_us == 0) {
        return 0;
    }
    *instant = p->ack_instant;
    if (!may_have_grants(l, p, now) || now < p->withheld_until || !keeps_up(p, commit) ||
        p->ack_us + length > lease_end(l, now) || p->ack_us + length <= now) {
        return 0;
    }
    /* The holder counts the grant's length G on its own clock, from before ack_us. On our clock that takes at most G
     * (1 + rho) / (1 - rho). */
    const uint64_t rho = l->config.rho_ppm;
    const uint64_t until = p->ack_us + length + length * 2 * rho / (PPM - rho) + 1 + GRANT_SLACK_US;
    if (until > p->grant_until) {
        p->grant_until = until;
        p->grant_us = length;
    }
    return length;
}

void lease_withhold(struct lease *l, uint64_t id, uint64_t until)
{
    struct lease_peer *p = peer_of(l, id);

    if (p != NULL && until > p->withheld_until) {
        p->withheld_until = until;
    }
}

void lease_set_idle(struct lease *l, uint64_t id, bool is_idle)
{
    struct lease_peer *p = peer_of(l, id);

    if (p != NULL) {
        p->is_idle = is_idle;
    }
}

/* Record that the peer has delayed writers. Returns true if it is now banned from read grants. */
static bool note_delay(struct lease_peer *p, uint64_t now)
{
    p->n_delays = now < p->banned_until + BAN_US ? p->n_delays + 1 : 1;
    if (p->n_delays <= DELAYS_TOLERATED) {
        p->banned_until = now;
        return false;
    }
    const unsigned doublings = p->n_delays - DELAYS_TOLERATED - 1;
    p->banned_until = now + (BAN_US << (doublings < BAN_DOUBLINGS_MAX ? doublings : BAN_DOUBLINGS_MAX));
    return true;
}

uint64_t lease_watch_delays(struct lease *l, uint64_t commit, uint64_t now)
{
    uint64_t banned = 0;

    for (unsigned i = 0; i < l->n_peers; i++) {
        struct lease_peer *p = &l->peers[i];
        if (p->awaited != 0 && (p->received >= p->awaited || now >= p->grant_until)) {
            const uint64_t end = now < p->grant_until ? now : p->grant_until;
            p->awaited = 0;
            p->held_us = end > p->awaited_us + LATE_US ? p->awaited_us : p->held_us;
        }
        if (p->held_us != 0 && p->late_us >= p->held_us) {
            p->held_us = 0;
            banned = note_delay(p, now) ? p->id : banned;
        } else if (p->held_us != 0 && p->ack_us > p->held_us + LATE_US && p->received >= commit) {
            p->held_us = 0; /* the peer has answered in time */
        }
        if (p->awaited == 0 && p->reach == LEASE_NEAR && now < p->grant_until && p->received < commit) {
            p->awaited = commit;
            p->awaited_us = now;
        }
    }
    return banned;
}

bool lease_wants_ack(const struct lease *l, uint64_t id, uint64_t now)
{
    for (unsigned i = 0; i < l->n_peers; i++) {
        const struct lease_peer *p = &l->peers[i];
        if (p->id == id) {
            return p->grant_until > now || (p->member && may_have_grants(l, p, now));
        }
    }
    return false;
}

uint64_t lease_exposed(const struct lease *l, uint64_t commit, uint64_t now)
{
    uint64_t exposed = l->gone_until > now ? 0 : commit;

    for (unsigned i = 0; i < l->n_peers; i++) {
        const struct lease_peer *p = &l->peers[i];
        if (p->grant_until > now && p->received < exposed && !(PLANT(PLANT_GRANT_ABROAD) && p->reach == LEASE_FAR)) {
            exposed = p->received;
        }
    }
    return exposed;
}

uint64_t lease_next_grant_end(const struct lease *l, uint64_t now)
{
    uint64_t next = l->gone_until > now ? l->gone_until : UINT64_MAX;

    for (unsigned i = 0; i < l->n_peers; i++) {
        if (l->peers[i].grant_until > now && l->peers[i].grant_until < next) {
            next = l->peers[i].grant_until;
        }
    }
    return next;
}

uint64_t lease_grants_end(const struct lease *l)
{
    uint64_t last = l->gone_until;

    for (unsigned i = 0; i < l->n_peers; i++) {
        last = l->peers[i].grant_until > last ? l->peers[i].grant_until : last;
    }
    return last;
}

uint64_t lease_long_grants_end(const struct lease *l)
{
    return l->long_until;
}

uint64_t lease_grant_until(const struct lease *l, uint64_t id)
{
    for (unsigned i = 0; i < l->n_peers; i++) {
        if (l->peers[i].id == id) {
            return l->peers[i].grant_until;
        }
    }
    return 0;
}

uint64_t lease_received(const struct lease *l, uint64_t id)
{
    for (unsigned i = 0; i < l->n_peers; i++) {
        if (l->peers[i].id == id) {
            return l->peers[i].received;
        }
    }
    return 0;
}

void grant_take(struct grant *g, uint64_t term, uint64_t instant, uint64_t length, uint64_t needs)
{
    if (g->term != term) {
        *g = (struct grant){.term = term};
    }
    if (instant + length > g->until) {
        g->until = instant + length;
        g->needs = needs;
    }
}

void grant_drop(struct grant *g)
{
    *g = (struct grant){0};
}

bool grant_is_valid(const struct grant *g, uint64_t term, uint64_t received, uint64_t now)
{
    return g->term == term && g->until != 0 && received >= g->needs && now < g->until;
}
