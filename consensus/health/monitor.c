#include "consensus/health/monitor.h"

#include <assert.h>
#include <string.h>

#include "base/levels.h"
#include "consensus/members/founding.h"
#include "consensus/replica/internal.h"

static_assert(HEALTH_MEMBERS_MAX == REPLICA_SERVERS_MAX, "all members are classified");
static_assert(HEALTH_MEMBERS_MAX <= MESSAGE_LINKS_MAX, "a message has all links");

#define SECOND_US 1000000u
#define INTERVAL_US 200000u
/* A peer is silent, and its metrics are outdated, after this time plus an election timeout. */
#define SILENCE_US 2000000u
/* After this long without a write, the measured write latency is discarded. */
#define FORGET_US 10000000u

static uint32_t clamp(uint64_t value)
{
    return value < HEALTH_SILENT ? (uint32_t)value : HEALTH_SILENT - 1;
}

static void average_add(struct health_average *a, uint64_t sum_us, uint64_t n)
{
    a->sum_us += sum_us;
    a->n += n;
}

/* Adds the past second's samples to the average. A second without samples changes nothing. */
static void average_end_second(struct health_average *a)
{
    uint64_t sum_us = 0, worst_us = 0, n = 0;

    if (a->n == 0) {
        return;
    }
    memmove(a->means_us + 1, a->means_us, sizeof a->means_us - sizeof a->means_us[0]);
    a->means_us[0] = a->sum_us >= a->n ? clamp(a->sum_us / a->n) : 1;
    a->sum_us = a->n = 0;
    a->peak_us -= a->peak_us / 16;
    a->peak_us = a->means_us[0] > a->peak_us ? a->means_us[0] : a->peak_us;
    for (unsigned i = 0; i < HEALTH_WINDOW_S; i++) {
        sum_us += a->means_us[i];
        n += a->means_us[i] != 0;
        worst_us = a->means_us[i] > worst_us ? a->means_us[i] : worst_us;
    }
    a->us = n > 1 ? (uint32_t)((sum_us - worst_us) / (n - 1)) : 0;
}

/* --- This node ---------------------------------------------------------------------------------------------------- */

/* Records the loop's delay. The timer is late if the loop was busy, or had no CPU. Any delay beyond the CPU time used
 * was a wait for the CPU. */
static void measure_loop(struct replica *r, uint64_t late_us)
{
    struct replica_monitor *m = &r->monitor;
    const uint64_t cpu_us = r->config.cpu_us != NULL ? r->config.cpu_us() : 0;
    const uint64_t worked_us = cpu_us - m->cpu_us;

    m->cpu_us = cpu_us;
    average_add(&m->loop, late_us, 1);
    average_add(&m->cpu_wait, late_us > worked_us ? late_us - worked_us : 0, 1);
}

/* The log may hang in a write, or while it waits for its next file. A full disk has a warning of its own. */
static void measure_disk(struct replica *r, uint64_t now_us)
{
    struct replica_monitor *m = &r->monitor;
    struct wal_stats log;

    wal_stats(r->log.wal, &log);
    const bool has_written = log.writes > m->writes;
    if (has_written) {
        average_add(&m->write, log.total_write_us - m->write_us, log.writes - m->writes);
        m->written_us = now_us;
    } else if (now_us >= m->written_us + FORGET_US) {
        m->write = (struct health_average){0};
    }
    m->writes = log.writes;
    m->write_us = log.total_write_us;
    if (log.waits_us == 0 && (wal_pending_bytes(r->log.wal) == 0 || replica_space_was_full(r))) {
        m->stalled_us = 0;
    } else if (has_written || m->stalled_us == 0) {
        m->stalled_us = now_us;
    }
    m->stall_ms = m->stalled_us != 0 ? clamp((now_us - m->stalled_us) / 1000) : 0;
}

void replica_health_note_disk(struct replica *r, uint32_t stall_ms, uint32_t io_us)
{
    r->monitor.other_stall_ms = stall_ms;
    r->monitor.other_io_us = io_us;
}

static struct health_metrics own_metrics(struct replica *r)
{
    const struct replica_monitor *m = &r->monitor;
    const uint64_t fresh_us = replica_fresh_us(r), now_us = replica_now_us(r);

    return (struct health_metrics){.durable = replica_stored(r),
                                   .stall_ms = m->stall_ms > m->other_stall_ms ? m->stall_ms : m->other_stall_ms,
                                   .age_ms = fresh_us != 0 ? clamp((now_us - fresh_us) / 1000) : UINT32_MAX,
                                   .write_us = m->write.us > m->other_io_us ? m->write.us : m->other_io_us,
                                   .loop_us = m->loop.us,
                                   .cpu_wait_us = m->cpu_wait.us,
                                   .is_repairing = replica_is_repairing(r),
                                   .is_backlog_full = r->started && replica_log_is_stuck(r)};
}

/* --- Exchange ----------------------------------------------------------------------------------------------------- */

static bool has_monitor(const struct replica *r, const struct replica_peer *peer)
{
    return replica_features_shared(r, peer->id) >= LEVEL_HEALTH;
}

static bool is_recent(const struct replica *r, uint64_t at_us)
{
    return at_us != 0 && replica_now_us(r) < at_us + SILENCE_US + replica_timeout_us(r);
}

bool replica_monitor_has_report(const struct replica *r, const struct replica_peer *peer)
{
    return peer->has_contact && is_recent(r, peer->health.reported_us);
}

/* Returns the round trip to the peer, or zeros if its silence means nothing. That holds for older versions, whose
 * followers send each other nothing. It also holds for a node that has connected but sent nothing yet: it is loading
 * its data, or is joining and does not know this node. */
static struct round_trip own_rtt(const struct replica *r, const struct replica_peer *peer)
{
    const struct peer_health *h = &peer->health;

    if (!has_monitor(r, peer) || (peer->connected && !peer->has_contact)) {
        return (struct round_trip){0};
    }
    return (struct round_trip){is_recent(r, h->spoke_us) ? h->rtt.us : HEALTH_SILENT, h->rtt.peak_us};
}

void replica_monitor_send(struct replica *r, const struct replica_peer *peer, bool is_chosen)
{
    const uint64_t now_us = replica_now_us(r);
    struct message m = {.type = MESSAGE_HEALTH, .term = r->core.term, .health = {.is_chosen = is_chosen}};
    struct message_link links[REPLICA_SERVERS_MAX];

    /* An empty node that waits for the bootstrap stays silent, since the others would remember its disk. */
    if (!peer->connected || !has_monitor(r, peer) || r->core.term == 0 || replica_founding_is_blocked(r)) {
        return;
    }
    m.health.send_time = now_us;
    m.health.echo = peer->health.send_time != 0 ? peer->health.send_time + (now_us - peer->health.reported_us) : 0;
    m.health.metrics = own_metrics(r);
    m.health.is_stopping = r->monitor.flag_us != 0;
    m.health.sees_flag = peer->health.is_stopping;
    m.health.sees = replica_monitor_flags(r, peer->id);
    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_peer *other = replica_peer_by_id(r, r->members.servers[i].id);
        if (other != NULL) {
            links[m.health.n_links++] = (struct message_link){.id = other->id, .rtt = own_rtt(r, other)};
        }
    }
    (void)replica_send_data(r, peer->id, &m, links, m.health.n_links * (uint32_t)sizeof links[0]);
}

void replica_monitor_receive(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    const struct message_health *report = &m->health;
    const uint64_t now_us = replica_now_us(r);
    struct peer_health *h = &peer->health;

    /* An echo from before this node's start may be from another boot, and so from another clock. */
    if (report->echo >= r->monitor.started_us && report->echo <= now_us + SECOND_US) {
        average_add(&h->rtt, now_us > report->echo ? now_us - report->echo : 0, 1); /* the clocks' rates may differ */
    }
    if (report->is_chosen) {
        replica_handover_chosen(r, m->term);
    }
    h->reported_us = now_us;
    h->send_time = report->send_time;
    h->metrics = report->metrics;
    h->n_links = report->n_links;
    memcpy(h->links, report->links, report->n_links * sizeof h->links[0]);
    h->sees = report->sees;
    h->flag_seen_us = report->sees_flag ? report->echo : 0;
    const bool has_raised_flag = report->is_stopping && !h->is_stopping;
    h->is_stopping = report->is_stopping;
    if (has_raised_flag) {
        replica_monitor_send(r, peer, false);
    }
}

struct message_delays replica_monitor_delays(const struct replica *r)
{
    return (struct message_delays){.write_us = r->monitor.write.us, .core_us = r->monitor.cpu_wait.us};
}

void replica_monitor_receive_delays(struct replica *r, struct replica_peer *peer, const struct message_delays *delays)
{
    if (!has_monitor(r, peer)) {
        peer->health = (struct peer_health){
            .reported_us = replica_now_us(r),
            .metrics = {.write_us = delays->write_us, .loop_us = delays->core_us, .cpu_wait_us = delays->core_us}};
    }
}

/* --- Classifying -------------------------------------------------------------------------------------------------- */

/* Returns the position of `id` in the view, or `view->n` if it is not a member. */
static unsigned position_of(const struct health_view *view, uint64_t id)
{
    unsigned i = 0;

    while (i < view->n && view->members[i].id != id) {
        i++;
    }
    return i;
}

static void list_members(struct replica *r)
{
    struct replica_monitor *m = &r->monitor;
    bool has_changed = m->view.n != r->members.n;

    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *servers = r->members.servers;
        unsigned first = 0;
        while (strcmp(region_of(servers[first].address), region_of(servers[i].address)) != 0) {
            first++;
        }
        has_changed = has_changed || m->view.members[i].id != servers[i].id;
        m->view.members[i] = (struct health_member){.id = servers[i].id, .region = first};
    }
    m->view.n = r->members.n;
    m->view.self = position_of(&m->view, r->config.id);
    m->view.election_timeout_ms = replica_election_timeout_ms(r);
    if (has_changed) {
        memset(m->members, 0, sizeof m->members);
        memset(m->links, 0, sizeof m->links);
    }
}

static void view_peer(struct replica *r, const struct replica_peer *peer, unsigned i)
{
    struct health_view *view = &r->monitor.view;
    const struct peer_health *h = &peer->health;

    if (view->self < view->n) {
        view->members[view->self].rtt[i] = own_rtt(r, peer);
    }
    if (!replica_monitor_has_report(r, peer)) {
        return;
    }
    view->members[i].has_metrics = true;
    view->members[i].metrics = h->metrics;
    for (unsigned k = 0; k < h->n_links; k++) {
        const unsigned other = position_of(view, h->links[k].id);
        if (other < view->n && other != i) {
            view->members[i].rtt[other] = h->links[k].rtt;
        }
    }
}

/* Feeds one second's result into the debounced state. A `result` of 0 means that nothing is wrong. */
static void steady_vote(struct health_steady *s, uint8_t result)
{
    if (result == 0) {
        s->votes = (uint8_t)(s->votes - (s->votes > 0));
        s->result = s->votes == 0 ? 0 : s->result;
    } else if (++s->votes >= HEALTH_STEADY_S || s->result != 0) {
        *s = (struct health_steady){.result = result, .votes = HEALTH_RECOVERY_S};
    }
}

/* True if the health of one end explains the link's trouble. The link itself is then not blamed. */
static bool explains_link(enum health end, enum link_health link)
{
    return end == HEALTH_UNREACHABLE || (link == LINK_SLOW && (end == HEALTH_SLOW_LINKS || end == HEALTH_SLOW_CPU));
}

static void classify(struct replica *r)
{
    struct replica_monitor *m = &r->monitor;
    const struct health_result *v = &m->result;

    average_end_second(&m->write);
    average_end_second(&m->loop);
    average_end_second(&m->cpu_wait);
    list_members(r);
    for (unsigned i = 0; i < m->view.n; i++) {
        struct replica_peer *peer = replica_peer_by_id(r, m->view.members[i].id);
        if (peer != NULL) {
            average_end_second(&peer->health.rtt);
            view_peer(r, peer, i);
        } else if (i == m->view.self) {
            m->view.members[i].has_metrics = true;
            m->view.members[i].metrics = own_metrics(r);
        }
    }
    health_classify(&m->view, &m->result);
    for (unsigned a = 0; a < m->view.n; a++) {
        steady_vote(&m->members[a], health_is_slow(v->members[a]) ? (uint8_t)v->members[a] : 0);
        for (unsigned b = 0; b < m->view.n; b++) {
            const enum link_health link = v->links[a][b].health;
            const bool is_bad =
                link > LINK_GOOD && !explains_link(v->members[a], link) && !explains_link(v->members[b], link);
            steady_vote(&m->links[a][b], is_bad ? (uint8_t)link : 0);
        }
    }
}

struct health_status replica_health(struct replica *r, uint64_t id)
{
    const struct replica_monitor *m = &r->monitor;
    const unsigned i = position_of(&m->view, id);
    const struct replica_peer *peer = replica_peer_by_id(r, id);
    struct health_status status = {0};

    /* A peer that was silent is back with its first report. */
    if (peer != NULL && i < m->view.n && m->result.members[i] == HEALTH_UNREACHABLE &&
        (m->view.members[i].has_metrics || !replica_monitor_has_report(r, peer))) {
        status.health = HEALTH_UNREACHABLE;
    } else if (id == r->config.id || (peer != NULL && replica_monitor_has_report(r, peer))) {
        status.metrics = peer != NULL ? peer->health.metrics : own_metrics(r);
        status.health = health_classify_metrics(&status.metrics, replica_election_timeout_ms(r));
    }
    if (status.health == HEALTH_GOOD && i < m->view.n && m->members[i].result != 0) {
        status.health = m->members[i].result;
    }
    return status;
}

struct link_report replica_link_health(const struct replica *r, uint64_t a, uint64_t b)
{
    const struct replica_monitor *m = &r->monitor;
    const unsigned x = position_of(&m->view, a), y = position_of(&m->view, b);

    if (x == m->view.n || y == m->view.n) {
        return (struct link_report){0};
    }
    const enum link_health steady = m->links[x][y].result;
    const bool is_explained =
        explains_link(m->result.members[x], steady) || explains_link(m->result.members[y], steady) ||
        explains_link(m->members[x].result, steady) || explains_link(m->members[y].result, steady);
    struct link_report link = m->result.links[x][y];

    /* A link that works again is not called broken. */
    if (steady != LINK_UNKNOWN && !is_explained && (steady == LINK_SLOW || link.health == LINK_BROKEN)) {
        link.health = steady;
    } else if (link.health != LINK_GOOD) {
        link.health = LINK_UNKNOWN;
    }
    return link;
}

bool replica_monitor_is_slow(const struct replica *r, uint64_t id)
{
    const unsigned i = position_of(&r->monitor.view, id);

    return i < r->monitor.view.n && r->monitor.members[i].result != 0;
}

bool replica_monitor_answers_slowly(const struct replica *r, uint64_t id)
{
    const struct replica_monitor *m = &r->monitor;
    const unsigned i = position_of(&m->view, id);

    if (i == m->view.n || m->view.self == m->view.n) {
        return false;
    }
    return m->members[i].result == HEALTH_SLOW_CPU || m->members[i].result == HEALTH_SLOW_LINKS ||
           m->links[m->view.self][i].result == LINK_SLOW;
}

/* --- The timer ---------------------------------------------------------------------------------------------------- */

static void set_timer(struct replica *r, uint64_t now_us)
{
    r->monitor.due_us = now_us + INTERVAL_US / 2 + r->env->ops->random(r->env) % INTERVAL_US;
    r->env->ops->timer_set(r->env, &r->monitor.timer, r->monitor.due_us);
}

/* Records when the peer last sent a frame. A new peer gets time to connect, and a pause of this node does not count as
 * the peer's silence. Round trips from before a silence are forgotten. */
static void note_frames(struct replica *r, struct peer_health *h, uint64_t now_us, uint64_t late_us)
{
    h->spoke_us += h->spoke_us != 0 ? late_us : 0;
    if (!is_recent(r, h->spoke_us)) {
        h->rtt = (struct health_average){0};
    }
    if (h->has_spoken || h->spoke_us == 0) {
        h->spoke_us = now_us;
    }
    h->has_spoken = false;
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;
    const uint64_t now_us = replica_now_us(r);

    if (r->dead) {
        return;
    }
    const uint64_t late_us = now_us > r->monitor.due_us ? now_us - r->monitor.due_us : 0;
    measure_loop(r, late_us);
    measure_disk(r, now_us);
    set_timer(r, now_us);
    for (unsigned i = 0; i < r->peers.n; i++) {
        note_frames(r, &r->peers.list[i].health, now_us, late_us);
    }
    const bool is_due = now_us >= r->monitor.classify_us;
    if (is_due) {
        r->monitor.classify_us =
            (now_us < r->monitor.classify_us + SECOND_US ? r->monitor.classify_us : now_us) + SECOND_US;
        classify(r);
    }
    for (unsigned i = 0; i < r->peers.n && !replica_is_removed(r); i++) {
        if (r->peers.list[i].id != 0) {
            replica_monitor_send(r, &r->peers.list[i], false);
        }
    }
    if (is_due) {
        replica_handover_tick(r);
    }
}

void replica_monitor_started(struct replica *r)
{
    r->monitor.started_us = replica_now_us(r) + 1;
    r->monitor.cpu_us = r->config.cpu_us != NULL ? r->config.cpu_us() : 0;
    set_timer(r, r->monitor.started_us);
}

bool replica_monitor_init(struct replica *r)
{
    r->monitor.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->monitor.timer) == ENV_OK;
}

void replica_monitor_fini(struct replica *r)
{
    r->env->ops->timer_fini(r->env, &r->monitor.timer);
}
