#include "cmd/lockstepd/console/document.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/acl/user.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/util/json.h"
#include "cmd/lockstepd/console/health_poll.h"
#include "cmd/lockstepd/console/overview.h"
#include "cmd/lockstepd/control/balancer/balancer.h"
#include "cmd/lockstepd/metrics/users.h"
#include "cmd/lockstepd/session/session.h"

#define SLOW_SHOWN 8u
#define HOT_SHOWN 8u
#define EVENTS_SHOWN 12u
#define ARGUMENT_BYTES_SHOWN 48u
#define ARGUMENTS_SHOWN 6u

static_assert(NODE_METRIC_UNKNOWN == UINT64_MAX, "json_put_number writes it as null");

/* Begins element `i` of an array: writes a comma unless it is the first, and then `opens`. */
static void next(struct resp_buffer *out, unsigned i, const char *opens)
{
    resp_buffer_append_text(out, i > 0 ? "," : "");
    resp_buffer_append_text(out, opens);
}

struct findings *findings_measure(struct sessions *owner)
{
    struct findings *found = malloc(sizeof *found);

    if (found != NULL) {
        cluster_state_measure(&found->facts, owner);
        warnings_find(&found->facts, &found->warnings);
    }
    return found;
}

/* --- Warnings ----------------------------------------------------------------------------------------------------- */

bool document_names_keys(const struct acl_user *user)
{
    bool reads_all = false;

    for (unsigned i = 0; i < user->n_parts; i++) {
        reads_all = reads_all || acl_selector_reads_all(user->parts[i]);
    }
    return reads_all;
}

void document_write_warnings(struct resp_buffer *out, struct warnings *warnings, bool key_names)
{
    if (!key_names) {
        warnings_hide_keys(warnings);
    }
    resp_buffer_append_text(out, "[");
    for (unsigned i = 0; i < warnings->n; i++) {
        const struct warning *w = &warnings->at[i];
        const struct warning_kind *kind = warning_kind_find(w->code);
        next(out, i, "{");
        json_put_text(out, "severity", warning_severities[w->severity]);
        json_put_text(out, "code", w->code);
        json_put_number(out, "node", w->node != 0 ? w->node : NODE_METRIC_UNKNOWN);
        json_put_text(out, "shard", w->shard);
        if (w->node != 0) {
            json_put_text(out, "node_name", cluster_state_name(w->node, w->shard).text);
        } else {
            json_put_number(out, "node_name", NODE_METRIC_UNKNOWN);
        }
        json_put_text(out, "title", w->title);
        json_put_flag(out, "hurts", w->hurts);
        json_put_flag(out, "violation", kind != NULL && kind->is_violation);
        json_put_text(out, "text", w->text);
        json_open_array(out, "steps");
        for (unsigned k = 0; k < w->n_steps; k++) {
            next(out, k, "{");
            json_put_text(out, "text", w->steps[k].text);
            json_put_text(out, "host", w->steps[k].host);
            json_put_text(out, "command", w->steps[k].command);
            resp_buffer_append_text(out, "}");
        }
        resp_buffer_append_text(out, "]}");
    }
    resp_buffer_append_text(out, "]");
}

/* --- Groups and nodes --------------------------------------------------------------------------------------------- */

static const char *const survivals[] = {
    [SURVIVES_NOTHING] = "nothing", [SURVIVES_NODE] = "node", [SURVIVES_NODES] = "nodes", [SURVIVES_REGION] = "region"};

static void write_databases(struct resp_buffer *out, const struct cluster_state *facts, const struct state_group *g)
{
    json_open_array(out, "databases");
    for (unsigned i = 0, n = 0; i < STORE_DATABASES && !g->is_copy; i++) {
        const struct store_database *database = &g->databases[i];
        if (database->keys == 0 && database->evicted == 0 && facts->database_rules.limit_bytes[i] == 0) {
            continue;
        }
        next(out, n++, "{");
        json_put_number(out, "number", i);
        json_put_number(out, "keys", database->keys);
        json_put_number(out, "bytes", database->bytes);
        json_put_number(out, "limit", facts->database_rules.limit_bytes[i]);
        json_put_number(out, "evictable_keys", database->evictable_keys);
        json_put_number(out, "evicted_keys", database->evicted);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
}

static void write_group(struct resp_buffer *out, const struct cluster_state *facts, const struct state_group *g)
{
    const struct survival_of s = cluster_state_survival(facts, g);
    unsigned n = 0;

    json_put_text(out, "name", g->name);
    json_put_text(out, "home", g->home);
    json_put_number(out, "leader", g->leader != 0 ? g->leader : NODE_METRIC_UNKNOWN);
    json_put_number(out, "term", g->term);
    json_put_number(out, "feature_level", g->level);
    json_put_number(out, "keys", g->is_copy ? NODE_METRIC_UNKNOWN : g->keys);
    if (g->is_copy) {
        json_put_flag(out, "copy", true);
    }
    json_put_number(out, "memory", g->memory);
    json_put_number(out, "memory_max", g->memory_max);
    write_databases(out, facts, g);
    json_put_text(out, "survives", survivals[s.next]);
    json_put_number(out, "voters_up", s.up);
    json_open_array(out, "voters");
    for (unsigned i = 0; i < facts->n_nodes; i++) {
        if (g->votes[i]) {
            next(out, n++, "");
            resp_buffer_append_number(out, facts->nodes[i].id);
        }
    }
    resp_buffer_append_text(out, "]");
}

static void write_merge(struct resp_buffer *out, const struct state_merge *merge)
{
    static const char *const rules[STORE_CONFLICTS] = {[STORE_CONFLICT_ASSIGNMENT] = "assignment",
                                                       [STORE_CONFLICT_DEADLINE] = "deadline",
                                                       [STORE_CONFLICT_UPDATE_WON] = "update_won",
                                                       [STORE_CONFLICT_DELETE_WON] = "delete_won",
                                                       [STORE_CONFLICT_TYPE] = "type"};

    json_put_name(out, "merge");
    resp_buffer_append_text(out, "{");
    json_put_text(out, "group", merge->name);
    json_put_number(out, "hidden_keys", merge->hidden_keys);
    json_put_number(out, "markers", merge->markers);
    json_put_number(out, "cell_bytes", merge->cell_bytes);
    json_put_number(out, "frozen_units", merge->frozen_units);
    json_put_number(out, "refused", merge->refused);
    json_put_name(out, "conflicts");
    resp_buffer_append_text(out, "{");
    for (unsigned i = 0; i < STORE_CONFLICTS; i++) {
        json_put_number(out, rules[i], merge->conflicts[i]);
    }
    resp_buffer_append_text(out, "}");
    json_open_array(out, "from");
    for (unsigned i = 0; i < merge->n_peers; i++) {
        const struct merging_peer *peer = &merge->peers[i].state;
        next(out, i, "{");
        json_put_text(out, "group", merge->peers[i].name);
        json_put_number(out, "lag_ms", peer->lag_ms);
        json_put_number(out, "percent", peer->is_compared ? peer->percent : NODE_METRIC_UNKNOWN);
        json_put_name(out, "skew_ms");
        buffer_printf(out, "%" PRId64 "}", peer->skew_ms);
    }
    resp_buffer_append_text(out, "]}");
}

static void write_time_series(struct resp_buffer *out, const struct time_series *history)
{
    for (unsigned f = 0; f < TIME_SERIES_METRICS_N; f++) {
        json_put_name(out, node_metric_names[time_series_metric(f)]);
        resp_buffer_append_text(out, "[");
        for (unsigned i = 0; i < history->n; i++) {
            const uint64_t value = time_series_at(history, f, TIME_SERIES_POINTS - history->n + i);
            next(out, i, "");
            if (value == NODE_METRIC_UNKNOWN) {
                resp_buffer_append_text(out, "null");
            } else {
                resp_buffer_append_number(out, value);
            }
        }
        resp_buffer_append_text(out, "]");
    }
}

static void write_node(struct resp_buffer *out, const struct state_node *node)
{
    json_put_number(out, "id", node->id);
    json_put_text(out, "name", node->name.text);
    json_put_text(out, "host", node->host);
    json_put_number(out, "port", node->port);
    json_put_text(out, "region", node->region);
    json_put_text(out, "host_name", node->place.host);
    json_put_text(out, "zone", node->place.zone);
    json_put_flag(out, "up", node->is_up);
    json_put_number(out, "silent_s", node->silent_s);
    if (node->has_metrics) {
        json_put_name(out, "now");
        resp_buffer_append_text(out, "{");
        for (unsigned i = 0; i < NODE_METRICS_N; i++) {
            json_put_number(out, node_metric_names[i], node->readings[i]);
        }
        resp_buffer_append_text(out, "}");
    }
    if (node->history != NULL) {
        json_put_name(out, "history");
        resp_buffer_append_text(out, "{");
        write_time_series(out, node->history);
        resp_buffer_append_text(out, "}");
    }
}

/* --- What only some may see --------------------------------------------------------------------------------------- */

static void write_command(struct resp_buffer *out, const struct slowlog_entry *e)
{
    struct resp_buffer command;
    const unsigned shown = e->argc < ARGUMENTS_SHOWN ? e->argc : ARGUMENTS_SHOWN;

    resp_buffer_init(&command);
    for (unsigned i = 0; i < shown; i++) {
        const size_t len = e->argv[i].iov_len, most = ARGUMENT_BYTES_SHOWN;
        resp_buffer_append_text(&command, i > 0 ? " " : "");
        resp_buffer_append(&command, e->argv[i].iov_base, len < most ? len : most);
        resp_buffer_append_text(&command, len > most ? "..." : "");
    }
    resp_buffer_append_text(&command, e->argc > shown ? " ..." : "");
    json_put_name(out, "command");
    json_bytes(out, (struct iovec){command.data, command.len});
    out->failed = out->failed || command.failed;
    resp_buffer_fini(&command);
}

static void write_slow(struct resp_buffer *out, const struct slowlog *log)
{
    const struct slowlog_entry *e = log->newest;

    json_open_array(out, "slow");
    for (unsigned i = 0; i < SLOW_SHOWN && i < log->n; i++, e = e->older) {
        next(out, i, "{");
        json_put_number(out, "time_s", e->time_s);
        json_put_number(out, "us", e->amount);
        json_put_text(out, "client", e->address);
        write_command(out, e);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
}

static void write_hot(struct resp_buffer *out, const struct hotkeys *keys)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < keys->n; i++) {
        sum += keys->keys[i].weight;
    }
    json_put_number(out, "hot_requests", sum);
    json_open_array(out, "hot");
    for (unsigned i = 0; i < HOT_SHOWN && i < keys->n; i++) {
        const size_t len = keys->keys[i].name.iov_len;
        next(out, i, "{");
        json_put_name(out, "key");
        json_bytes(out, (struct iovec){keys->keys[i].name.iov_base, len < 128 ? len : 128});
        json_put_number(out, "requests", keys->keys[i].weight);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
}

static void write_events(struct resp_buffer *out, struct sessions *owner)
{
    static const char *const kinds[] = {
        [EVENT_DOWN] = "down",         [EVENT_UP] = "up",
        [EVENT_LEADER] = "leader",     [EVENT_LEADERLESS] = "leaderless",
        [EVENT_HANDOVER] = "handover", [EVENT_SHARD_DOWN] = "shard-down",
        [EVENT_SHARD_UP] = "shard-up", [EVENT_REPLACING] = "replacing",
        [EVENT_REPLACED] = "replaced", [EVENT_REPLACEMENT_CANCELLED] = "replacement-cancelled",
    };
    const struct overview *o = owner->services->overview;

    json_open_array(out, "events");
    for (unsigned i = 0; i < EVENTS_SHOWN && i < o->n_events; i++) {
        const struct overview_event *e = overview_event_at(o, i);
        next(out, i, "{");
        json_put_number(out, "time_s", e->time_s);
        json_put_text(out, "kind", kinds[e->kind]);
        json_put_number(out, "node", e->node);
        json_put_text(out, "group", group_name(node_group(owner->node, e->group)));
        json_put_number(out, "took_ms", e->took_ms);
        if (e->shard[0] != '\0') {
            json_put_text(out, "shard", e->shard);
        }
        if (e->kind == EVENT_HANDOVER || e->kind == EVENT_REPLACED) {
            json_put_number(out, "to", e->to);
        }
        if (e->kind == EVENT_HANDOVER) {
            json_put_text(out, "why",
                          e->cause == HANDOVER_FULL       ? "its disk was full"
                          : e->cause == HANDOVER_LINKS    ? "its links were broken or slow"
                          : e->cause == HANDOVER_SNAPSHOT ? "writes waited for its snapshot"
                                                          : "its disk, its CPU or its network was slow");
        }
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
}

/* --- The document ------------------------------------------------------------------------------------------------- */

static void write_head(struct resp_buffer *out, const struct sessions *owner, const struct cluster_state *facts,
                       const struct document_permissions *permissions)
{
    json_put_text(out, "cluster", facts->cluster);
    json_put_number(out, "node", owner->config->id);
    json_put_text(out, "shard_name", facts->shard);
    json_put_number(out, "time_s", facts->now_s);
    json_put_number(out, "point_s", TIME_SERIES_POINT_S);
    json_put_number(out, "backup_s", facts->backup_s != 0 ? facts->backup_s : NODE_METRIC_UNKNOWN);
    json_put_number(out, "restore_point_s", facts->restore_point_s != 0 ? facts->restore_point_s : NODE_METRIC_UNKNOWN);
    json_put_number(out, "rehearsal_s", facts->rehearsal_s != 0 ? facts->rehearsal_s : NODE_METRIC_UNKNOWN);
    if (permissions->user != NULL) {
        json_put_text(out, "user", permissions->user);
    }
}

/* Writes the view of this node's shard. */
static void write_view(struct resp_buffer *out, struct sessions *owner, const struct cluster_state *facts)
{
    json_open_array(out, "groups");
    for (unsigned i = 0; i < facts->n_groups; i++) {
        next(out, i, "{");
        write_group(out, facts, &facts->groups[i]);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
    json_open_array(out, "nodes");
    for (unsigned i = 0; i < facts->n_nodes; i++) {
        next(out, i, "{");
        write_node(out, &facts->nodes[i]);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
    json_open_array(out, "spares");
    for (unsigned i = 0; i < facts->n_spares; i++) {
        next(out, i, "{");
        json_put_text(out, "host", facts->spares[i].host);
        json_put_number(out, "port", facts->spares[i].port);
        json_put_text(out, "region", facts->spares[i].region);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
    write_events(out, owner);
}

/* Writes another shard whose own view is missing, so that this node knows only its links to that shard. */
static void write_other_shard(struct resp_buffer *out, const struct state_shard *shard)
{
    const struct shard *listed = shard->listed;

    json_put_text(out, "name", listed->name);
    json_put_number(out, "number", listed->number);
    json_put_flag(out, "checked", shard->report != NULL);
    json_put_name(out, "view");
    if (shard->report != NULL && shard->report->view.iov_len > 0) {
        resp_buffer_append(out, shard->report->view.iov_base, shard->report->view.iov_len);
        return;
    }
    resp_buffer_append_text(out, "{\"groups\":[],\"spares\":[],\"events\":[],\"nodes\":[");
    for (unsigned i = 0; i < listed->n_members; i++) {
        const struct state_node node = cluster_state_member(shard, i);
        next(out, i, "{");
        write_node(out, &node);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]}");
}

static void write_users(struct resp_buffer *out, struct sessions *owner)
{
    struct users_sample users;

    users_sample_take(&users, owner);
    json_open_array(out, "users");
    for (unsigned i = 0; i < users.n; i++) {
        const struct user_metrics *user = &users.at[i];
        next(out, i, "{");
        json_put_text(out, "name", user_label_of(user->name).text);
        json_put_number(out, "connections", user->connections);
        json_put_number(out, "requests", user->requests);
        json_put_number(out, "cpu_us", user->cpu_us);
        json_put_number(out, "work_us", user->work_us);
        json_put_number(out, "waited_us", user->waited_us);
        json_put_number(out, "throttled_us", user->throttled_us);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
}

static void write_all(struct resp_buffer *out, struct sessions *owner, const struct cluster_state *facts,
                      const struct document_permissions *permissions)
{
    write_view(out, owner, facts);
    write_users(out, owner);
    json_open_array(out, "other_shards");
    for (unsigned i = 0; i < facts->n_shards; i++) {
        next(out, i, "{");
        write_other_shard(out, &facts->shards[i]);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
    health_poll_want_views(owner->services->overview->poll);
    const struct iovec shards = balancer_recent_status(owner->services->control->balancer);
    if (shards_are_on(owner->shards)) {
        json_put_number(out, "shard", shards_own(owner->shards));
    }
    if (shards.iov_len > 0) {
        json_put_name(out, "sharding");
        resp_buffer_append(out, shards.iov_base, shards.iov_len);
    }
    if (facts->merge.name != NULL) {
        write_merge(out, &facts->merge);
    }
    if (permissions->slow_commands) {
        write_slow(out, &owner->observer.logs[SLOWLOG_SLOW]);
    }
    if (permissions->hot_keys) {
        write_hot(out, &owner->observer.sampler.keys);
    }
}

void document_write(struct resp_buffer *out, struct sessions *owner, const struct document_permissions *permissions)
{
    struct findings *found = findings_measure(owner);

    if (found == NULL) {
        out->failed = true;
        return;
    }
    resp_buffer_append_text(out, "{");
    write_head(out, owner, &found->facts, permissions);
    json_put_text(out, "health", warnings_health(&found->warnings));
    json_put_number(out, "warnings_total",
                    found->warnings.counts[WARNING_CRITICAL] + found->warnings.counts[WARNING_NORMAL]);
    json_put_name(out, "warnings");
    document_write_warnings(out, &found->warnings, permissions->key_names);
    write_all(out, owner, &found->facts, permissions);
    resp_buffer_append_text(out, "}\n");
    free(found);
}

void document_write_report(void *sessions, struct resp_buffer *out, bool with_view)
{
    struct findings *found = malloc(sizeof *found);

    if (found == NULL) {
        out->failed = true;
        return;
    }
    cluster_state_measure(&found->facts, sessions);
    warnings_find_in_shard(&found->facts, &found->warnings);
    health_report_write(out, &found->warnings, cluster_state_levels(&found->facts), found->facts.protection_of_shard,
                        found->facts.restore_point_s, found->facts.rehearsal_s);
    if (with_view) {
        resp_buffer_append_text(out, "{");
        write_view(out, sessions, &found->facts);
        resp_buffer_append_text(out, "}");
    }
    free(found);
}
