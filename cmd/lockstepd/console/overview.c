#include "cmd/lockstepd/console/overview.h"

#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include "base/levels.h"
#include "cmd/lockstepd/console/health_poll.h"
#include "cmd/lockstepd/console/protection.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/metrics/shards.h"
#include "cmd/lockstepd/metrics/table.h"
#include "cmd/lockstepd/node/limits/buffers.h"
#include "cmd/lockstepd/node/limits/host.h"
#include "cmd/lockstepd/node/backups/notices.h"
#include "cmd/lockstepd/node/tier/tiering.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "consensus/health/classify.h"
#include "store/search.h"

/* The tolerated difference between the clocks of two nodes. */
#define CLOCKS_DIFFER_S 3600u
/* Twice the interval at which nodes send their metrics. */
#define RECENT_MS 2000u

/* The errors that count as failures. Others are the clients' fault, or redirections. */
static const char *const failures[] = {"CLUSTERDOWN", "TRYAGAIN", "SKIPPED", "UNKNOWN", "OOM", "NOSPACE"};

/* --- This node ---------------------------------------------------------------------------------------------------- */

static uint64_t count_failures(const struct error_counts *errors)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < errors->n; i++) {
        for (size_t k = 0; k < sizeof failures / sizeof failures[0]; k++) {
            n += strcmp(errors->rows[i].code, failures[k]) == 0 ? errors->rows[i].count : 0;
        }
    }
    return n > errors->polls ? n - errors->polls : 0;
}

/* Returns the failed requests since the last call. CONFIG RESETSTAT restarts the count. A shard that waits to be added
 * has no clients: its errors go to the tools that poll it. */
static uint64_t take_failures(struct overview *o, const struct sessions *owner)
{
    const uint64_t n = count_failures(&owner->errors), before = o->was_inside ? o->failures : n;

    o->failures = n;
    o->was_inside = o->was_inside || !shards_is_outside(owner->shards);
    return n >= before ? n - before : n;
}

static uint64_t take_refusals(struct overview *o, struct error_counts *errors)
{
    uint64_t all = errors->refusals;

    for (size_t i = sizeof o->refusals / sizeof *o->refusals - 1; i > 0; i--) {
        o->refusals[i] = o->refusals[i - 1];
        all |= o->refusals[i];
    }
    o->refusals[0] = errors->refusals;
    errors->refusals = 0;
    return all;
}

/* Returns the CPU time since the last call, in thousandths of the elapsed time. */
static uint64_t take_busy(struct overview *o, uint64_t now_ms)
{
    struct rusage self;

    (void)getrusage(RUSAGE_SELF, &self);
    const uint64_t cpu_us = (uint64_t)(self.ru_utime.tv_sec + self.ru_stime.tv_sec) * 1000000 +
                            (uint64_t)(self.ru_utime.tv_usec + self.ru_stime.tv_usec);
    const uint64_t busy = now_ms > o->cpu_ms ? (cpu_us - o->cpu_us) / (now_ms - o->cpu_ms) : 0;
    o->cpu_us = cpu_us;
    o->cpu_ms = now_ms;
    return busy;
}

static uint64_t troubles_of_group(struct overview_snapshots *snapshots, const struct group_sample *g)
{
    const struct replica_info *info = &g->replica;

    if (info->snapshots_taken != snapshots->taken || info->snapshots_failed != snapshots->failed) {
        snapshots->fail = info->snapshots_failed > snapshots->failed;
        snapshots->taken = info->snapshots_taken;
        snapshots->failed = info->snapshots_failed;
    }
    return (info->quarantined != 0 ? TROUBLE_QUARANTINED : 0u) | (info->disk_full ? TROUBLE_DISK_FULL : 0u) |
           (strcmp(info->local_reads, "clock-drift") == 0 ? TROUBLE_CLOCK : 0u) |
           (snapshots->fail ? TROUBLE_SNAPSHOTS : 0u) | (g->is_loading ? TROUBLE_LOADING : 0u) |
           (g->store.mismatches > 0 ? TROUBLE_MISMATCH : 0u);
}

static uint64_t troubles_of(struct overview *o, const struct sample *s)
{
    static const unsigned of_scratch[TIERING_STATES] = {[TIERING_FULL] = TROUBLE_SCRATCH_FULL,
                                                        [TIERING_FAILING] = TROUBLE_SCRATCH_FAILING,
                                                        [TIERING_STALLED] = TROUBLE_SCRATCH_STALLED};
    uint64_t troubles = s->owner->audit.fails ? TROUBLE_AUDIT : 0u;

    troubles |= of_scratch[node_tiering(s->owner->node)->state];
    troubles |= host_has_data_in_memory() ? TROUBLE_DATA_IN_MEMORY : 0u;
    troubles |= node_buffers(s->owner->node)->declined_bytes != 0 ? TROUBLE_DECLINES : 0u;
    troubles |= node_buffers(s->owner->node)->outgrown.is_outgrown ? TROUBLE_OUTGROWN : 0u;
    troubles |= shards_refuse_keys(s->owner->shards) ? TROUBLE_REFUSES_KEYS : 0u;
    troubles |= gate_refuses_own_credential(s->owner->services->gate) ? TROUBLE_CREDENTIAL : 0u;
    for (unsigned i = 0; i < s->n_groups; i++) {
        troubles |= troubles_of_group(&o->snapshots[i], &s->groups[i]);
        troubles |= store_search_has_discarded(group_store(node_group(s->owner->node, i))) ? TROUBLE_INDEX : 0u;
    }
    for (const struct merging_peer *peer = s->merge.peers; peer < s->merge.peers + s->merge.n_peers; peer++) {
        troubles |= peer->missing_bytes > 0 ? TROUBLE_MERGE_MEMORY : 0u;
        troubles |= (peer->is_heard ? peer->lag_ms : s->uptime_ms) >= STATE_MERGE_LAG_MS ? TROUBLE_MERGE_LAG : 0u;
    }
    return troubles;
}

/* Stores the numbers of lookups since the last call in `f`. If CONFIG RESETSTAT has reset them, counts from 0. */
static void take_lookups(struct overview *o, const struct sample *s, uint64_t f[NODE_METRICS_N])
{
    uint64_t all = 0, cold = 0;

    for (unsigned i = 0; i < s->n_groups; i++) {
        all += s->groups[i].tier.uses;
        cold += s->groups[i].tier.cold_uses;
    }
    const bool was_reset = all < o->lookups || cold < o->cold_lookups;
    f[NODE_METRIC_LOOKUPS] = all - (was_reset ? 0 : o->lookups);
    f[NODE_METRIC_COLD_LOOKUPS] = cold - (was_reset ? 0 : o->cold_lookups);
    o->lookups = all;
    o->cold_lookups = cold;
}

/* All metrics come from the table of metrics, except those that depend on the overview's own state. */
static void measure(struct sessions *owner, uint64_t f[NODE_METRICS_N])
{
    struct overview *o = owner->services->overview;
    const struct metric *rows[VIEW_ROWS_MAX];
    const unsigned n = metrics_of_view(VIEW_CONSOLE, NULL, rows);
    struct sample s;

    sample_take(&s, owner);
    for (unsigned i = 0; i < n; i++) {
        const struct metric_value value = metric_read(rows[i], &s, NULL);
        f[rows[i]->views[VIEW_CONSOLE].place - 1] = value.kind != METRIC_UNKNOWN ? value.number : NODE_METRIC_UNKNOWN;
    }
    if (o->disk_total == 0) {
        o->disk_total = disk_work_space(owner->config->dir).total_bytes;
    }
    f[NODE_METRIC_DISK_TOTAL] = o->disk_total;
    f[NODE_METRIC_BUSY] = take_busy(o, uv_now(owner->loop));
    f[NODE_METRIC_FAILED] = take_failures(o, owner);
    take_lookups(o, &s, f);
    f[NODE_METRIC_BACKUP] = o->backup_s;
    f[NODE_METRIC_TROUBLES] = troubles_of(o, &s) | take_refusals(o, &owner->errors) << TROUBLE_REFUSALS_SHIFT;
    f[NODE_METRIC_PROTECTION] = protection_measure(owner->config, owner->permissions);
    f[NODE_METRIC_LEVEL_MAX] = s.groups->replica.feature_level_max;
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

static void note(struct overview *o, struct overview_event event)
{
    event.time_s = (uint64_t)time(NULL);
    o->events[o->next_event] = event;
    o->next_event = (o->next_event + 1) % OVERVIEW_EVENTS_MAX;
    o->n_events += o->n_events < OVERVIEW_EVENTS_MAX ? 1 : 0;
}

const struct overview_event *overview_event_at(const struct overview *o, unsigned i)
{
    return &o->events[(o->next_event + OVERVIEW_EVENTS_MAX - 1 - i) % OVERVIEW_EVENTS_MAX];
}

static void follow_leaders(struct sessions *owner, uint64_t now_ms)
{
    struct overview *o = owner->services->overview;

    for (unsigned i = 0; i < node_groups(owner->node) && i < CONFIG_GROUPS_MAX; i++) {
        const uint64_t leader = replica_leader(group_replica(node_group(owner->node, i)));
        const uint64_t since_ms = o->groups[i].leaderless_ms;
        if (leader == 0 && since_ms == 0) {
            o->groups[i].leaderless_ms = now_ms;
            if (o->groups[i].leader != 0) {
                note(o, (struct overview_event){.kind = EVENT_LEADERLESS, .group = i});
            }
        } else if (leader != 0) {
            if (leader != o->groups[i].leader) {
                note(o, (struct overview_event){.kind = EVENT_LEADER,
                                                .node = leader,
                                                .group = i,
                                                .took_ms = since_ms != 0 ? now_ms - since_ms : 0});
            }
            o->groups[i].leader = leader;
            o->groups[i].leaderless_ms = 0;
        }
    }
}

static void follow_link(struct overview *o, struct overview_node *node, bool is_up, uint64_t now_ms)
{
    const uint64_t silent_ms = node->silent_ms;

    if (is_up && node->was_up && silent_ms != 0) {
        note(o, (struct overview_event){.kind = EVENT_UP, .node = node->id, .took_ms = now_ms - silent_ms});
    } else if (!is_up && node->was_up && silent_ms == 0) {
        note(o, (struct overview_event){.kind = EVENT_DOWN, .node = node->id});
    }
    node->silent_ms = is_up ? 0 : silent_ms != 0 ? silent_ms : now_ms;
    node->up_ms = node->was_up && silent_ms == 0 ? node->up_ms : now_ms;
    node->was_up = node->was_up || is_up;
}

/* Records an event if the node has handed over leadership. `readings` are newer than those in `node`. */
static void follow_handovers(struct overview *o, const struct overview_node *node,
                             const uint64_t readings[NODE_METRICS_N])
{
    const uint64_t n = readings[NODE_METRIC_HANDOVERS];

    if (node->received_ms != 0 && n != NODE_METRIC_UNKNOWN && n > node->readings[NODE_METRIC_HANDOVERS]) {
        note(o, (struct overview_event){.kind = EVENT_HANDOVER,
                                        .node = node->id,
                                        .to = readings[NODE_METRIC_HANDOVER_TO],
                                        .cause = readings[NODE_METRIC_HANDOVER_CAUSE]});
    }
}

/* Records the stages of a replacement as events, except those that a starting node replays from its log. */
static void follow_replacement(struct sessions *owner)
{
    static const enum overview_event_kind kinds[] = {[REPLACEMENT_RUNNING] = EVENT_REPLACING,
                                                     [REPLACEMENT_DONE] = EVENT_REPLACED,
                                                     [REPLACEMENT_CANCELLED] = EVENT_REPLACEMENT_CANCELLED};
    struct overview *o = owner->services->overview;
    struct replacement_status status;

    replacement_status(group_replica(owner->first_group), &status);
    const struct replacement *last = &status.last;
    if (o->has_caught_up && last->stage != REPLACEMENT_NONE &&
        (last->stage != o->replacement.stage || last->old_id != o->replacement.old_id)) {
        note(o, (struct overview_event){.kind = kinds[last->stage], .node = last->old_id, .to = last->new_id});
    }
    o->replacement = *last;
    o->has_caught_up = o->has_caught_up || group_is_current(owner->first_group);
}

/* --- All nodes ---------------------------------------------------------------------------------------------------- */

struct overview_node *overview_find(struct overview *o, uint64_t id)
{
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        if (o->nodes[i].id == id) {
            return &o->nodes[i];
        }
    }
    return NULL;
}

/* Nodes of older versions send no health reports, but their metrics show whether they lag or repair. */
static struct health_status health_by_metrics(struct sessions *owner, const struct overview_node *node)
{
    const uint64_t age_ms = node->readings[NODE_METRIC_AGE_MS], repair = node->readings[NODE_METRIC_REPAIR];
    const struct health_metrics known = {.age_ms = age_ms < UINT32_MAX ? (uint32_t)age_ms : UINT32_MAX,
                                         .is_repairing = repair >= REPAIR_FETCHING && repair != NODE_METRIC_UNKNOWN};

    return (struct health_status){
        health_classify_metrics(&known, replica_election_timeout_ms(group_replica(owner->first_group))), known};
}

struct health_status overview_health(struct sessions *owner, uint64_t id)
{
    const struct overview_node *node = overview_find(owner->services->overview, id);
    struct health_status worst = {0};

    if (node != NULL && node->received_ms >= node->up_ms && uv_now(owner->loop) - node->received_ms < RECENT_MS) {
        if ((node->readings[NODE_METRIC_TROUBLES] & TROUBLE_LOADING) != 0) {
            return worst;
        }
        if (node->readings[NODE_METRIC_LEVEL_MAX] < LEVEL_HEALTH ||
            node->readings[NODE_METRIC_LEVEL_MAX] == NODE_METRIC_UNKNOWN) {
            return health_by_metrics(owner, node);
        }
    }
    for (unsigned i = 0; i < node_groups(owner->node); i++) {
        struct group *group = node_group(owner->node, i);
        const struct health_status health = replica_health(group_replica(group), id);
        worst = !group_is_retired(group) && health.health > worst.health ? health : worst;
    }
    return worst;
}

bool overview_can_commit(struct sessions *owner, uint64_t id)
{
    const struct overview_node *node = overview_find(owner->services->overview, id);
    struct health_status status = overview_health(owner, id);

    if (node == NULL || node->received_ms < node->up_ms || uv_now(owner->loop) - node->received_ms >= RECENT_MS ||
        (node->readings[NODE_METRIC_TROUBLES] & TROUBLE_DISK_FULL) != 0) {
        return false;
    }
    /* An operator who has just seen the node catch up may be ahead of its next health report. */
    if (status.health == HEALTH_LAGGING && node->readings[NODE_METRIC_AGE_MS] < status.metrics.age_ms) {
        status.metrics.age_ms = (uint32_t)node->readings[NODE_METRIC_AGE_MS];
        status.health =
            health_classify_metrics(&status.metrics, replica_election_timeout_ms(group_replica(owner->first_group)));
    }
    return status.health != HEALTH_UNKNOWN && !health_is_failed(status.health);
}

static void follow_members(struct sessions *owner, uint64_t now_ms)
{
    struct overview *o = owner->services->overview;
    struct replica_info info;

    replica_info(group_replica(owner->first_group), &info);
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        if (o->nodes[i].id != 0 && replica_info_find(&info, o->nodes[i].id) == NULL) {
            memset(&o->nodes[i], 0, sizeof o->nodes[i]);
        }
    }
    for (unsigned i = 0; i < info.n_servers; i++) {
        struct overview_node *node = overview_find(o, info.servers[i].id);
        if (node == NULL) {
            node = overview_find(o, 0); /* there is an entry for each member */
            node->id = info.servers[i].id;
        }
        follow_link(o, node, info.servers[i].id == info.id || info.peers[i].connected, now_ms);
    }
}

static void end_points(struct overview *o)
{
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        if (o->nodes[i].id != 0) {
            time_series_end_point(&o->nodes[i].history);
        }
    }
}

static void take(struct overview *o, struct overview_node *node, const uint64_t readings[NODE_METRICS_N],
                 uint64_t now_ms)
{
    follow_handovers(o, node, readings);
    memcpy(node->readings, readings, sizeof node->readings);
    node->received_ms = now_ms;
    time_series_add(&node->history, readings);
}

/* True if the time is at most CLOCKS_DIFFER_S ahead. A node with a wrong clock may report a backup in the future. That
 * would silence the warning about old backups. */
static bool is_past(uint64_t time_s)
{
    return time_s <= (uint64_t)time(NULL) + CLOCKS_DIFFER_S;
}

/* Polls the other shards, and records when one goes down or comes back. A shard reports its other events itself. */
static void follow_shards(struct overview *o, struct notices *notices)
{
    struct state_shard shard;

    health_poll_tick(o->poll);
    o->protection_of_others = 0;
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const bool exists = health_poll_get(o->poll, number, &shard), is_down = shard.leaderless_s >= STATE_DOWN_S;
        if (exists && is_down != o->is_shard_down[number]) {
            struct overview_event event = {.kind = is_down ? EVENT_SHARD_DOWN : EVENT_SHARD_UP};
            memcpy(event.shard, shard.listed->name, sizeof event.shard);
            note(o, event);
        }
        o->is_shard_down[number] = is_down;
        o->protection_of_others |= shard.report != NULL ? shard.report->protection : 0u;
        if (number == 0 && shard.report != NULL) {
            notices_set_reported(notices, shard.report->restore_point_s, shard.report->rehearsal_s);
        }
    }
}

/* Advances the scan of each group's ledgers. Skips a group that is loading or stale: replaying a log would look like
 * fast growth, and a stale dataset like a lagging consumer. */
static void follow_ledgers(struct sessions *owner, uint64_t now_ms)
{
    for (unsigned i = 0; i < node_groups(owner->node) && i < CONFIG_GROUPS_MAX; i++) {
        struct group *group = node_group(owner->node, i);
        struct ledgers_scan *survey = &owner->services->ledgers[i];
        const struct ledgers_moment now = {.steady_ms = now_ms,
                                           .wall_ms = wall_clock_us() / 1000,
                                           .limit_bytes = owner->config->maxmemory_of_group[i],
                                           .policy = (enum store_policy)owner->config->maxmemory_policy};
        if (replica_is_loading(group_replica(group)) || replica_lacks_dataset(group_replica(group)) ||
            group_is_retired(group)) {
            *survey = (struct ledgers_scan){0};
        } else {
            ledgers_scan_next(survey, group_store(group), &now);
        }
    }
}

static void follow_owners(struct sessions *owner)
{
    unsigned i = 0;

    for (const struct shards *at = owner->shards; at != NULL; at = shards_next(at)) {
        ownership_check(&owner->services->overview->groups[i++].ownership, at);
    }
}

static bool has_reported_protection(const struct overview_node *node, uint64_t now_ms)
{
    return node->received_ms != 0 && now_ms - node->received_ms < OVERVIEW_FRESH_MS &&
           node->readings[NODE_METRIC_PROTECTION] != NODE_METRIC_UNKNOWN;
}

/* Records since when each node has had weaker security settings than others. A short difference is normal, since nodes
 * learn of a new password, and report it, at different moments. */
static void follow_protection(struct overview *o, uint64_t now_ms)
{
    struct overview_node *const end = o->nodes + REPLICA_SERVERS_MAX;

    o->protection_of_shard = 0;
    for (const struct overview_node *node = o->nodes; node < end; node++) {
        o->protection_of_shard |=
            has_reported_protection(node, now_ms) ? (uint8_t)node->readings[NODE_METRIC_PROTECTION] : 0u;
    }
    o->protection_of_any = o->protection_of_shard | o->protection_of_others;
    for (struct overview_node *node = o->nodes; node < end; node++) {
        const bool is_weaker =
            has_reported_protection(node, now_ms) &&
            (o->protection_of_any & ~node->readings[NODE_METRIC_PROTECTION] & PROTECTIONS_COMPARED) != 0;
        node->weaker_ms = !is_weaker ? 0 : node->weaker_ms != 0 ? node->weaker_ms : now_ms;
    }
}

static struct store_forecast sum_peer_forecasts(const struct overview *o, uint64_t own_id, uint64_t now_ms)
{
    _Static_assert(NODE_METRIC_HITS_25 + STORE_FORECAST_SIZES - 1 == NODE_METRIC_HITS_400, "one figure for each size");
    struct store_forecast sum = {0};

    for (const struct overview_node *node = o->nodes; node < o->nodes + REPLICA_SERVERS_MAX; node++) {
        const bool is_fresh = node->id != 0 && node->received_ms != 0 && now_ms - node->received_ms < OVERVIEW_FRESH_MS;
        if (is_fresh && node->id != own_id && node->readings[NODE_METRIC_READS] != NODE_METRIC_UNKNOWN) {
            sum.reads += node->readings[NODE_METRIC_READS];
            for (unsigned size = 0; size < STORE_FORECAST_SIZES; size++) {
                sum.hits[size] += node->readings[NODE_METRIC_HITS_25 + size];
            }
        }
    }
    return sum;
}

void overview_tick(struct sessions *owner)
{
    struct overview *o = owner->services->overview;
    const uint64_t now_ms = uv_now(owner->loop);
    uint64_t readings[NODE_METRICS_N] = {0};
    uint8_t frame[NODE_METRICS_FRAME_BYTES];

    sampler_tick(&owner->observer.sampler, owner->services->ops_per_second);
    follow_members(owner, now_ms);
    follow_leaders(owner, now_ms);
    follow_replacement(owner);
    follow_shards(o, owner->services->notices);
    shard_counters_tick(owner);
    follow_ledgers(owner, now_ms);
    follow_owners(owner);
    o->backup_s = is_past(o->backup_s) ? o->backup_s : 0;
    measure(owner, readings);
    struct overview_node *self = overview_find(o, owner->config->id);
    if (self != NULL) {
        take(o, self, readings, now_ms);
    }
    follow_protection(o, now_ms);
    owner->observer.peer_forecast = sum_peer_forecasts(o, owner->config->id, now_ms);
    node_metrics_encode(readings, frame);
    node_broadcast(owner->node, frame, sizeof frame);
    if (++o->seconds % TIME_SERIES_POINT_S == 0) {
        end_points(o);
    }
}

void overview_note_backup(struct overview *o)
{
    o->backup_s = (uint64_t)time(NULL);
}

bool overview_receive(struct sessions *owner, uint64_t id, const void *frame, size_t len)
{
    struct overview_node *node = id != 0 ? overview_find(owner->services->overview, id) : NULL;
    uint64_t readings[NODE_METRICS_N];

    if (!node_metrics_decode(frame, len, readings)) {
        return false;
    }
    if (node != NULL) {
        const uint64_t backup_s = readings[NODE_METRIC_BACKUP], known_s = owner->services->overview->backup_s;
        owner->services->overview->backup_s = backup_s > known_s && is_past(backup_s) ? backup_s : known_s;
        take(owner->services->overview, node, readings, uv_now(owner->loop));
    }
    return true;
}
