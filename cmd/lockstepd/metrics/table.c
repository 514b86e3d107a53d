#include "cmd/lockstepd/metrics/table.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/number.h"
#include "cmd/lockstepd/audit/file.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/metrics/damage.h"
#include "cmd/lockstepd/metrics/databases.h"
#include "cmd/lockstepd/metrics/info.h"
#include "cmd/lockstepd/metrics/merge.h"
#include "cmd/lockstepd/metrics/shards.h"
#include "cmd/lockstepd/metrics/status.h"
#include "cmd/lockstepd/metrics/users.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/backups/notices.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/node/tier/tiering.h"
#include "cmd/lockstepd/control/move/move.h"
#include "cmd/lockstepd/observe/node_metrics.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/permissions.h"
#include "consensus/health/health.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/topology/report/node_damage.h"

/* --- What the sources of table.def call --------------------------------------------------------------------------- */

static const char *print(struct sample *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
static const char *print(struct sample *s, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(s->text, sizeof s->text, format, arguments);
    va_end(arguments);
    return s->text;
}

static double ratio(uint64_t a, uint64_t b)
{
    return b > 0 ? (double)a / (double)b : 0.0;
}

/* Returns the sum or the maximum of one field over `n` groups. */
static uint64_t fold(const struct group_sample *g, unsigned n, const uint64_t *member, bool is_sum)
{
    uint64_t result = 0;

    for (unsigned i = 0; i < n; i++) {
        const uint64_t value = *(const uint64_t *)((const char *)member + i * sizeof *g);
        result = is_sum ? result + value : value > result ? value : result;
    }
    return result;
}
#define SUM(member) fold(g, n, &g->member, true)
#define LARGEST(member) fold(g, n, &g->member, false)

/* The hit rate of the whole shard. One node's rate may mislead: the leader executes reads pipelined after a write. */
static double hit_percent(const struct sample *s, unsigned size)
{
    const struct store_forecast *peers = &s->owner->observer.peer_forecast;
    const struct group_sample *g = s->groups;
    const unsigned n = s->n_groups;
    const uint64_t reads = SUM(forecast.reads) + peers->reads, hits = SUM(forecast.hits[size]) + peers->hits[size];

    return reads > 0 ? 100 * ratio(hits, reads) : -1;
}

/* Returns the seconds until ledgers first fill some group, or -1 if no group will be full. */
static int64_t ledgers_full_s(const struct group_sample *g, unsigned n)
{
    uint64_t least = LEDGERS_NEVER;

    for (unsigned i = 0; i < n; i++) {
        least = g[i].ledgers.count > 0 && g[i].ledgers.full_s < least ? g[i].ledgers.full_s : least;
    }
    return least != LEDGERS_NEVER ? (int64_t)least : -1;
}

static int64_t age_s(const struct sample *s, uint64_t time_s)
{
    return time_s != 0 ? (int64_t)saturating_sub(s->now_us / 1000000, time_s) : -1;
}

static int64_t or_minus_one(struct metric_value value)
{
    return value.kind != METRIC_UNKNOWN ? (int64_t)value.number : -1;
}

static const char *os_name(struct sample *s)
{
    struct utsname host;

    return uname(&host) == 0 ? print(s, "%s %s %s", host.sysname, host.release, host.machine) : "";
}

static uint64_t version_number(void)
{
    unsigned major = 0, minor = 0, patch = 0;

    (void)sscanf(LOCKSTEP_VERSION, "%u.%u.%u", &major, &minor, &patch);
    return (uint64_t)major * 1000000 + minor * 1000 + patch;
}

static const char *option(struct sample *s, const char *name)
{
    (void)config_get(s->owner->config, config_option_find(name), s->text, sizeof s->text);
    return s->text;
}

static struct rusage usage(void)
{
    struct rusage self;

    (void)getrusage(RUSAGE_SELF, &self);
    return self;
}

static const char *seconds(struct sample *s, struct timeval time)
{
    return print(s, "%lld.%06ld", (long long)time.tv_sec, (long)time.tv_usec);
}

static uint64_t memory_used(const struct sample *s)
{
    const struct group_sample *g = s->groups;
    const unsigned n = s->n_groups;

    return SUM(store.table_bytes) + SUM(store.entry_bytes) + SUM(replica.tail_bytes) + SUM(replica.inflight_bytes);
}

static uint64_t memory_peak(const struct sample *s)
{
    s->owner->services->memory_peak += saturating_sub(memory_used(s), s->owner->services->memory_peak);
    return s->owner->services->memory_peak;
}

static struct metric_value memory_resident(struct sample *s)
{
    const bool is_known = s->resident != 0 || uv_resident_set_memory(&s->resident) == 0;

    return (struct metric_value){.kind = is_known ? METRIC_NUMBER : METRIC_UNKNOWN, .number = s->resident};
}

static uint64_t blocked_sessions(const struct sessions *owner, bool are_remote)
{
    uint64_t n = 0;

    for (const struct session *session = sessions_first(owner); session != NULL; session = sessions_next(session)) {
        n += session_is_blocked(session) && (session->remote != NULL) == are_remote ? 1 : 0;
    }
    return n;
}

static struct tracking_stats tracking(const struct sessions *owner)
{
    struct tracking_stats stats;

    trackings_stats(owner->trackings, &stats);
    return stats;
}

static struct audit_stats audit(const struct config *config)
{
    struct audit_stats stats = {0};

    if (config->audit != NULL) {
        audit_file_stats(config->audit, &stats);
    }
    return stats;
}

static struct feed_status feed(const struct group_sample *g)
{
    struct feed_status figures = {0};

    feed_status(group_feed(g->group), &figures);
    return figures;
}

static uint64_t loading_eta_s(const struct replica_loading_info *l)
{
    const uint64_t per_second = l->elapsed_us > 0 ? l->bytes * 1000 / (l->elapsed_us / 1000 + 1) : 0;

    return per_second > 0 ? saturating_sub(l->bytes_total, l->bytes) / per_second : 1;
}

static const struct member *primary(const struct sample *s)
{
    static const struct member none;

    for (unsigned i = 0; i < s->n_members; i++) {
        if (s->members[i].primary) {
            return &s->members[i];
        }
    }
    return &none;
}

static const char *leader_address(struct sample *s)
{
    return primary(s)->leader ? print(s, "%s:%u", primary(s)->host, primary(s)->port) : "";
}

static uint64_t connected_members(const struct sample *s)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < s->n_members; i++) {
        n += !s->members[i].self && s->members[i].connected ? 1 : 0;
    }
    return n;
}

/* The mean over all groups, weighted by their numbers of entries. */
static double batch_commands_mean(const struct group_sample *g, unsigned n)
{
    const uint64_t batches = SUM(executor.batches);
    double mean = 0;

    for (unsigned i = 0; i < n; i++) {
        mean += g[i].executor.batch_commands_ewma * ratio(g[i].executor.batches, batches);
    }
    return mean;
}

static bool reads_locally(const struct group_sample *g)
{
    return strcmp(g->replica.local_reads, "none") == 0;
}

static enum health worst_health(const struct group_sample *g, unsigned n, uint64_t id)
{
    enum health worst = HEALTH_UNKNOWN;

    for (unsigned i = 0; i < n; i++) {
        const enum health health = replica_health(group_replica(g[i].group), id).health;
        worst = health > worst ? health : worst;
    }
    return worst;
}

/* The staleness of the oldest of `n` replicas: all have every write that was acknowledged longer ago. */
static struct metric_value copy_age_ms(const struct group_sample *g, unsigned n)
{
    uint64_t oldest_ms = 0;

    for (unsigned i = 0; i < n; i++) {
        const uint64_t fresh_us = replica_fresh_us(group_replica(g[i].group));
        if (fresh_us == 0) {
            return (struct metric_value){.kind = METRIC_UNKNOWN};
        }
        oldest_ms += saturating_sub(saturating_sub(group_now_us(g[i].group), fresh_us) / 1000, oldest_ms);
    }
    return (struct metric_value){.kind = METRIC_NUMBER, .number = oldest_ms};
}

/* Returns the role to report for the group. `region recover` compares the newest entries of retired copies, so a copy
 * is not reported as retired while it loads a snapshot and its newest entry is unknown. */
static const char *group_role(const struct group_sample *g)
{
    return group_is_silent(g->group) && !(g->is_loading && g->replica.last == 0) ? "retired"
           : group_is_retired(g->group)                                          ? "retiring"
           : g->is_loading                                                       ? "loading"
                                                                                 : replica_role_name(g->replica.role);
}

static const char *node_role(const struct sample *s, const struct group_sample *g)
{
    const char *role = members_own_role(&g->replica, &s->node);

    if (g->is_loading && !g->loading.replaying) {
        return "loading";
    }
    return bootstrap_needs_init(node_bootstrap(s->owner->node)) && strcmp(role, "refused") != 0 ? "waiting" : role;
}

static const struct scratch_status *scratch(const struct sample *s)
{
    return &node_tiering(s->owner->node)->disk;
}

static bool is_of_dev(void)
{
    const char *launcher = getenv("LOCKSTEP_LAUNCHER");

    return launcher != NULL && strcmp(launcher, "dev") == 0;
}

/* True if the node should be configured with wait-for-init, but is not. The nodes of `lockstep dev` are exempt, since
 * they have no configuration to which the option could be added. */
static bool lacks_wait_for_init(const struct config *config)
{
    return !config->wait_for_init && config->join == NULL && !is_of_dev();
}

/* Returns how much of its host's memory the node claims. A node with less than the default maxmemory claims less in
 * proportion. Nodes on loopback without labels claim none: they are a trial, and share a machine on purpose. */
static uint64_t memory_claim(struct node *node, const struct config *c)
{
    struct member self;

    if (is_of_dev() || (c->host_name == NULL && c->zone == NULL &&
                        (!member_find(node, c->id, &self) || address_is_loopback(self.host)))) {
        return 0;
    }
    return c->maxmemory == 0 || c->maxmemory >= c->maxmemory_safe
               ? c->memory_bytes
               : (uint64_t)((double)c->memory_bytes * (double)c->maxmemory / (double)c->maxmemory_safe);
}

/* --- The rows ----------------------------------------------------------------------------------------------------- */

#define FOR_CLIENTS "Always the same; some Redis clients and monitors read it."
#define ON_LEADER .when = INFO_LEADER
#define ON_FOLLOWERS .when = INFO_FOLLOWER
#define WHILE_LOADING .when = INFO_LOADING
#define WHILE_LOADING_SNAPSHOT .when = INFO_LOADING_SNAPSHOT
#define WITH_SHARDS .when = INFO_SHARDED
#define WITH_MERGE .when = INFO_MERGING
#define WITH_TIERING .when = INFO_TIERING
#define HUMAN .has_human = true
#define GAUGE(place, name) .views[VIEW_PROMETHEUS] = {place, name}
#define COUNTER(place, name) GAUGE(place, name), .is_counter = true
#define GROUP_GAUGE(place, name) .views[VIEW_PROMETHEUS_GROUP] = {place, name}
#define GROUP_COUNTER(place, name) GROUP_GAUGE(place, name), .is_counter = true
#define STATUS(place, key) .views[VIEW_STATUS] = {place, key}
#define GROUP(place, key) .views[VIEW_STATUS_GROUP] = {place, key}
#define CONSOLE(figure) .views[VIEW_CONSOLE] = {(figure) + 1, NULL}

enum row {
#define SECTION(title, ...)
#define FIELD(id, source, ...) ROW_##id,
#define OTHER(id, source, ...) ROW_##id,
#include "cmd/lockstepd/metrics/table.def"
#undef SECTION
#undef FIELD
#undef OTHER
};

const struct metric metrics[] = {
#define SECTION(title, ...) {.name = title, .is_default = __VA_ARGS__},
#define FIELD(id, source, ...) {.name = #id, .row = ROW_##id, .meaning = __VA_ARGS__},
#define OTHER(id, source, ...) {.name = #id, .row = ROW_##id, .is_other = true, .meaning = __VA_ARGS__},
#include "cmd/lockstepd/metrics/table.def"
#undef SECTION
#undef FIELD
#undef OTHER
    {0}};

static bool is_shown(const struct metric *row, const struct sample *s)
{
    return (row->when != INFO_MERGING || s->merge.own != NULL) &&
           (row->when != INFO_TIERING || s->owner->config->tier != NULL);
}

unsigned metrics_of_view(enum metric_view view, const struct sample *s, const struct metric *rows[VIEW_ROWS_MAX])
{
    const struct metric *by_place[VIEW_ROWS_MAX] = {0};
    unsigned n = 0;

    for (const struct metric *row = metrics; row->name != NULL; row++) {
        const unsigned place = row->views[view].place;
        assert(place < VIEW_ROWS_MAX);
        assert(place == 0 || by_place[place] == NULL);
        by_place[place] = row;
    }
    for (unsigned place = 1; place < VIEW_ROWS_MAX; place++) {
        if (by_place[place] != NULL && (s == NULL || is_shown(by_place[place], s))) {
            rows[n++] = by_place[place];
        }
    }
    return n;
}

/* --- Values ------------------------------------------------------------------------------------------------------- */

#define VALUE_OF(function, type, as_kind, member)                                                                      \
    static struct metric_value function(type value)                                                                    \
    {                                                                                                                  \
        return (struct metric_value){.kind = (as_kind), .member = value};                                              \
    }
VALUE_OF(of_flag, bool, METRIC_FLAG, number)
VALUE_OF(of_number, uint64_t, METRIC_NUMBER, number)
VALUE_OF(of_signed, int64_t, METRIC_SIGNED, signed_number)
VALUE_OF(of_real, double, METRIC_REAL, real)
VALUE_OF(of_text, const char *, METRIC_TEXT, text)
VALUE_OF(of_writer, metric_writer *, METRIC_WRITER, writer)

static struct metric_value of_value(struct metric_value value)
{
    return value;
}

#define VALUE(source)                                                                                                  \
    _Generic((source), bool: of_flag, int: of_signed, int64_t: of_signed, double: of_real, char *: of_text, const char *: of_text, metric_writer *: of_writer, struct metric_value: of_value, default: of_number)(source)

struct metric_value metric_read(const struct metric *row, struct sample *s, const struct group_sample *only)
{
    const struct group_sample *g = only != NULL ? only : s->groups;
    const unsigned n = only != NULL ? 1 : s->n_groups;
    const struct sessions *owner = s->owner;
    const struct config *config = owner->config;

    assert(row->meaning != NULL);
    switch ((enum row)row->row) {
#define SECTION(title, ...)
#define FIELD(id, source, ...)                                                                                         \
    case ROW_##id:                                                                                                     \
        return VALUE(source);
#define OTHER(id, source, ...) FIELD(id, source, __VA_ARGS__)
#include "cmd/lockstepd/metrics/table.def"
#undef SECTION
#undef FIELD
#undef OTHER
    }
    return (struct metric_value){.kind = METRIC_UNKNOWN};
}

void metric_value_write(struct resp_buffer *out, struct metric_value value)
{
    assert(value.kind != METRIC_WRITER);
    if (value.kind == METRIC_TEXT) {
        resp_buffer_append_text(out, value.text);
    } else if (value.kind == METRIC_REAL) {
        buffer_printf(out, "%.2f", value.real);
    } else if (value.kind == METRIC_SIGNED) {
        buffer_printf(out, "%" PRId64, value.signed_number);
    } else {
        resp_buffer_append_number(out, value.number);
    }
}
