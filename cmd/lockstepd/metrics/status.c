#include "cmd/lockstepd/metrics/status.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/join/offers.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/node/place.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/json.h"
#include "consensus/members/replacement.h"

static void value_write(struct resp_buffer *out, struct metric_value value, struct sample *s,
                        const struct group_sample *g)
{
    if (value.kind == METRIC_WRITER) {
        value.writer(out, s, g);
    } else if (value.kind == METRIC_TEXT) {
        json_text(out, value.text);
    } else if (value.kind == METRIC_FLAG || value.kind == METRIC_UNKNOWN) {
        buffer_printf(out, "%s", value.kind == METRIC_UNKNOWN ? "null" : value.number != 0 ? "true" : "false");
    } else {
        metric_value_write(out, value);
    }
}

/* True if both keys name members of the same inner object. */
static bool are_siblings(const char *a, const char *b)
{
    return strchr(a, '.') != NULL && strncmp(a, b, strcspn(a, ".") + 1) == 0;
}

static void object_write(struct resp_buffer *out, enum metric_view view, struct sample *s, const struct group_sample *g)
{
    const struct metric *rows[VIEW_ROWS_MAX];
    const unsigned n = metrics_of_view(view, s, rows);

    for (unsigned i = 0; i < n; i++) {
        const char *key = rows[i]->views[view].name, *dot = strchr(key, '.');
        const size_t before_key = out->len;
        buffer_printf(out, i == 0 ? "{" : ",");
        if (dot != NULL && (i == 0 || !are_siblings(key, rows[i - 1]->views[view].name))) {
            buffer_printf(out, "\"%.*s\":{", (int)(dot - key), key);
        }
        buffer_printf(out, "\"%s\":", dot != NULL ? dot + 1 : key);
        const size_t before_value = out->len;
        value_write(out, metric_read(rows[i], s, g), s, g);
        if (out->len == before_value) {
            out->len = before_key;
        } else if (dot != NULL && (i + 1 == n || !are_siblings(key, rows[i + 1]->views[view].name))) {
            buffer_printf(out, "}");
        }
    }
    buffer_printf(out, "}");
}

void status_reply(struct call *call)
{
    struct sample s;
    struct resp_buffer text;

    if (call->argc == 3 ? !arg_is(call->argv[2], "linearizable")
                        : call->argc > 3 || call->group != call->session->owner->first_group) {
        reply_wrong_arity(call->out, "lockstep|status");
        return;
    }
    resp_buffer_init(&text);
    sample_take(&s, call->session->owner);
    object_write(&text, VIEW_STATUS, &s, s.groups);
    if (text.failed) {
        call_error(call, "ERR out of memory");
    } else {
        resp_write_bulk(call->out, text.data, text.len);
    }
    resp_buffer_fini(&text);
}

/* --- The node ----------------------------------------------------------------------------------------------------- */

void status_address_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const struct config *config = s->owner->config;
    struct member self;
    const bool known = member_find_in(s->owner->node, g->group, config->id, &self);

    json_address(out, known ? self.host : config->host, known ? self.port : config_client_port(config));
}

void status_not_ready_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const struct services *services = s->owner->services;
    char *why = services->not_ready != NULL ? services->not_ready(services->not_ready_ctx) : NULL;

    (void)g;
    if (why != NULL) {
        why[strcspn(why, "\n")] = '\0';
        json_text(out, why);
        free(why);
    }
}

static void place_write(struct resp_buffer *out, const struct place *place)
{
    buffer_printf(out, ",\"host\":");
    json_text(out, place->host);
    buffer_printf(out, ",\"zone\":");
    json_text(out, place->zone);
    if (place->pool_nodes != 0) {
        buffer_printf(out, ",\"pool_nodes\":%" PRIu32, place->pool_nodes);
    }
}

static void member_write(struct resp_buffer *out, struct node *node, const struct replica_info *info,
                         const struct member *m)
{
    const struct place place = place_of_id(node_first_group(node), m->id, m->host);

    buffer_printf(out, "{\"id\":%" PRIu64 ",\"address\":", m->id);
    json_address(out, m->host, m->port);
    buffer_printf(out, ",\"peer_address\":");
    json_address(out, m->host, m->peer_port);
    buffer_printf(out, ",\"voter\":%s,\"connected\":%s", m->voter ? "true" : "false", m->connected ? "true" : "false");
    if (node_has_duplicate(node, m->id)) {
        buffer_printf(out, ",\"duplicate\":true");
    }
    if (m->self || info->role == REPLICA_LEADER) {
        uint64_t lag = info->last > m->match ? info->last - m->match : 0;
        buffer_printf(out, ",\"match\":%" PRIu64 ",\"lag\":%" PRIu64 ",\"applied\":%" PRIu64, m->match, lag,
                      m->applied);
    }
    if (!m->self && info->role == REPLICA_LEADER && m->ack_age_us != UINT64_MAX) {
        buffer_printf(out, ",\"echo_age_us\":%" PRIu64 ",\"rtt_us\":%" PRIu64, m->ack_age_us, m->rtt_us);
    }
    if (!m->self && info->role == REPLICA_LEADER) {
        buffer_printf(out, ",\"differs\":%s,\"grant_left_us\":%" PRIu64, m->differs ? "true" : "false",
                      m->grant_left_us);
    }
    place_write(out, &place);
    buffer_printf(out, "}");
}

void status_members_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    buffer_printf(out, "[");
    for (unsigned i = 0; i < s->n_members; i++) {
        buffer_printf(out, i > 0 ? "," : "");
        member_write(out, s->owner->node, &g->replica, &s->members[i]);
    }
    buffer_printf(out, "]");
}

/* Begins the object of a node that need not be a member. */
static void location_write(struct resp_buffer *out, const char *address)
{
    struct config_member m = {0};

    (void)address_parse(address, &m);
    buffer_printf(out, "{\"address\":");
    json_address(out, m.host, m.port);
    buffer_printf(out, ",\"region\":\"%s\"", m.region);
}

void status_spares_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    struct replacement_status status;

    (void)s;
    replacement_status(group_replica(g->group), &status);
    for (unsigned i = 0; i < status.n_spares; i++) {
        buffer_printf(out, i > 0 ? "," : "[");
        location_write(out, status.spares[i]);
        buffer_printf(out, i + 1 < status.n_spares ? "}" : "}]");
    }
}

void status_refused_spares_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    struct refused_spare refused[REPLACEMENT_SPARES_MAX];
    const unsigned n = offers_refused(s->owner->services->gate, refused);

    (void)g;
    for (unsigned i = 0; i < n; i++) {
        buffer_printf(out, "%s{\"address\":", i > 0 ? "," : "[");
        json_address(out, refused[i].node.host, refused[i].node.port);
        buffer_printf(out, ",\"region\":\"%s\",\"why\":", refused[i].node.region);
        json_text(out, refused[i].why);
        buffer_printf(out, i + 1 < n ? "}" : "}]");
    }
}

void status_replacement_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    static const char *const stages[] = {
        [REPLACEMENT_RUNNING] = "running", [REPLACEMENT_DONE] = "done", [REPLACEMENT_CANCELLED] = "cancelled"};
    struct replacement_status status;

    (void)s;
    replacement_status(group_replica(g->group), &status);
    if (status.last.stage != REPLACEMENT_NONE) {
        location_write(out, status.last.address);
        buffer_printf(out,
                      ",\"state\":\"%s\",\"old\":%" PRIu64 ",\"new\":%" PRIu64 ",\"waits\":", stages[status.last.stage],
                      status.last.old_id, status.last.new_id);
        json_text(out, status.waits);
        buffer_printf(out, "}");
    }
}

void status_founding_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const struct config *config = s->owner->config;
    char text[BOOTSTRAP_TEXT_BYTES];
    const enum bootstrap_stage stage = node_bootstrap_stage(s->owner->node, text);

    if (node_bootstrap(s->owner->node)->has_data || group_is_joined(g->group)) {
        return;
    }
    buffer_printf(out, "{\"stage\":\"%s\",\"why\":", bootstrap_stage_name(stage));
    json_text(out, text);
    buffer_printf(out, ",\"founders\":[");
    for (unsigned i = 0; i < config->n_members; i++) {
        buffer_printf(out, "%s{\"id\":%" PRIu64 ",\"address\":", i > 0 ? "," : "", config->members[i].id);
        json_address(out, config->members[i].host, config->members[i].port);
        buffer_printf(out, "}");
    }
    buffer_printf(out, "]}");
}

void status_history_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const struct history_id *history = group_history_id(g->group);
    char id[HISTORY_TEXT_BYTES], parent[HISTORY_TEXT_BYTES];

    (void)s;
    history_id_format(history->id, id);
    history_id_format(history->parent, parent);
    if (history->id != 0) {
        buffer_printf(out, "{\"id\":\"%s\",\"parent\":\"%s\",\"index\":%" PRIu64 ",\"implicit\":%s}", id, parent,
                      history->index, history->is_implicit ? "true" : "false");
    }
}

void status_handover_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    (void)g;
    if (s->handover_group != NULL) {
        buffer_printf(out, "{\"to\":%" PRIu64 ",\"time_ms\":%" PRIu64 ",\"group\":\"%s\",\"why\":", s->handover.to,
                      s->handover.time_ms, group_name(s->handover_group));
        json_text(out, s->handover.why);
        buffer_printf(out, "}");
    }
}

void status_prefix_modes_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const char *modes = s->owner->config->prefix_read_modes;

    if (group_name(g->group)[0] != '\0') {
        json_text(out, modes != NULL ? modes : "");
    }
}

/* --- Its groups --------------------------------------------------------------------------------------------------- */

void status_groups_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    if (group_name(g->group)[0] == '\0') {
        return;
    }
    for (unsigned i = 0; i < s->n_groups; i++) {
        buffer_printf(out, i > 0 ? "," : "[");
        object_write(out, VIEW_STATUS_GROUP, s, &s->groups[i]);
    }
    buffer_printf(out, "]");
}

void status_successor_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    struct successor next;
    char uuid[UUID_TEXT_BYTES];

    if (successor_find(s->owner->node, (unsigned)(g - s->groups), &next)) {
        uuid_format(next.uuid, uuid);
        buffer_printf(out,
                      "{\"uuid\":\"%s\",\"home\":\"%s\",\"source\":%" PRIu64
                      ",\"agreed\":%s,\"runs\":%s,\"generations\":%u}",
                      uuid, next.home, next.source, next.is_agreed ? "true" : "false", next.runs ? "true" : "false",
                      next.generations);
    }
}

/* Returns the number of a member's copy as far as this node knows, or 0 if it has not met the member. */
static unsigned copy_of(struct group *group, const struct replica_info *info, uint64_t id)
{
    return id == info->id ? replica_copy(group_replica(group)) : known_nodes_copy(group_known_nodes(group), id);
}

/* True if this node, the group's leader, was recently in contact with the member. */
static bool has_recent_contact(const struct replica_info *info, unsigned i)
{
    const uint64_t silence_us = 2000 * (uint64_t)info->election_timeout_ms;

    return info->role == REPLICA_LEADER && (info->servers[i].id == info->id || info->peers[i].ack_age_us < silence_us);
}

void status_group_members_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const struct replica_info *info = &g->replica;

    buffer_printf(out, "[");
    for (unsigned i = 0; i < info->n_servers; i++) {
        const struct replica_server *server = &info->servers[i];
        buffer_printf(out, "%s{\"id\":%" PRIu64 ",\"region\":\"%s\",\"voter\":%s,\"copy\":%u", i > 0 ? "," : "",
                      server->id, region_of(server->address), server->voter ? "true" : "false",
                      copy_of(g->group, info, server->id));
        if (restarts_has(&s->node.restarts, server->id)) {
            buffer_printf(out, ",\"restarting\":true");
        }
        buffer_printf(out, ",\"rtt_us\":%" PRIu64 ",\"heard\":%s}", info->peers[i].rtt_min_us,
                      !group_is_retired(g->group) && has_recent_contact(info, i) ? "true" : "false");
    }
    buffer_printf(out, "]");
}
