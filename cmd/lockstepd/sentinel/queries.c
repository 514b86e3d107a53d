/* SENTINEL, INFO and ROLE, from the newest view. Each node is a Sentinel, and either the master or a replica. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/links/handover.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/sentinel/internal.h"
#include "cmd/lockstepd/session/sessions.h"
#include "store/arg.h"
#include "store/glob.h"

#define NO_SUCH_MASTER "ERR No such master with that name"
#define COMMON_FIELDS 11u

/* --- The view ----------------------------------------------------------------------------------------------------- */

static const char *master_name(const struct sentinel_client *c)
{
    return c->sentinel->config->sentinel_name;
}

/* Finds the primary, with the address at which this client reaches it. Returns false if no members are known yet. */
static bool find_primary(const struct sentinel_client *c, struct member *primary)
{
    const struct member *found = primary_of(&c->sentinel->view);

    if (found != NULL) {
        *primary = *found;
        member_replace_wildcard(primary, c->conn);
    }
    return found != NULL;
}

/* Like find_primary, but only if the command names this cluster. */
static bool find_named(const struct sentinel_client *c, const struct call *call, struct member *primary)
{
    const char *name = master_name(c);

    return arg_equal(call->argv[2], arg_of(name)) && find_primary(c, primary);
}

static bool is_other_sentinel(const struct sentinel *s, unsigned i)
{
    return !s->view.members[i].self && s->sentinel_ports[i] != 0;
}

struct counts {
    unsigned other_sentinels;
    unsigned voters, linked_voters; /* these count the group's voters in all regions */
    unsigned successors;            /* linked voters that could take the primary's place */
};

static struct counts count(const struct sentinel *s)
{
    struct member all[REPLICA_SERVERS_MAX];
    struct replica_info info;
    struct counts counts = {0};
    const unsigned n = members_get_in(s->node, s->view.group, &info, all);

    for (unsigned i = 0; i < n; i++) {
        counts.voters += all[i].voter;
        counts.linked_voters += all[i].voter && all[i].connected;
    }
    for (unsigned i = 0; i < s->view.n; i++) {
        const struct member *m = &s->view.members[i];
        counts.other_sentinels += is_other_sentinel(s, i);
        counts.successors += m->voter && m->connected && !m->primary;
    }
    return counts;
}

static uint64_t timeout_ms(const struct sentinel *s)
{
    return replica_election_timeout_ms(group_replica(s->view.group));
}

/* --- Instances ---------------------------------------------------------------------------------------------------- */

static void put_number(struct call *call, const char *field, uint64_t number)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    call_pair_text(call, field, text);
}

struct instance {
    const char *kind, *name;
    const struct member *member;
    unsigned port;
    bool is_down;
    unsigned n_more; /* fields that the caller writes */
};

/* Writes the fields of one instance. Clients parse them, so none is left out. Ages are 0, since links are watched
 * continuously, not polled. */
static void put_instance(const struct sentinel *s, struct call *call, const struct instance *instance)
{
    char id[NODE_NAME_LEN + 1], flags[48];

    member_name(s->node, instance->member->id, id);
    (void)snprintf(flags, sizeof flags, instance->is_down ? "s_down,%s,disconnected" : "%s", instance->kind);
    resp_write_map(call->out, call->proto, COMMON_FIELDS + instance->n_more);
    call_pair_text(call, "name", instance->name != NULL ? instance->name : id);
    call_pair_text(call, "ip", instance->member->host);
    put_number(call, "port", instance->port);
    call_pair_text(call, "runid", id);
    call_pair_text(call, "flags", flags);
    put_number(call, "link-pending-commands", 0);
    put_number(call, "link-refcount", 1);
    put_number(call, "last-ping-sent", 0);
    put_number(call, "last-ok-ping-reply", 0);
    put_number(call, "last-ping-reply", 0);
    put_number(call, "down-after-milliseconds", timeout_ms(s));
}

static void put_role(struct call *call, const char *role)
{
    put_number(call, "info-refresh", 0);
    call_pair_text(call, "role-reported", role);
    put_number(call, "role-reported-time", 0);
}

static void put_master(const struct sentinel_client *c, struct call *call, const struct member *primary)
{
    const struct sentinel *s = c->sentinel;
    const struct counts counts = count(s);

    put_instance(s, call,
                 &(struct instance){"master", master_name(c), primary, primary->port, s->view.state != PRIMARY_UP, 9});
    put_role(call, "master");
    put_number(call, "config-epoch", s->view.term);
    put_number(call, "num-slaves", s->view.n - 1);
    put_number(call, "num-other-sentinels", counts.other_sentinels);
    put_number(call, "quorum", counts.voters / 2 + 1);
    put_number(call, "failover-timeout", 2 * timeout_ms(s));
    put_number(call, "parallel-syncs", s->view.n - 1);
}

static void put_replica(const struct sentinel *s, struct call *call, const struct member *m,
                        const struct member *primary)
{
    const bool fails_reads = s->view.state == PRIMARY_LOST && s->config->read_mode_parsed.mode == EXEC_LINEARIZABLE;
    char name[sizeof m->host + 16];

    (void)snprintf(name, sizeof name, strchr(m->host, ':') != NULL ? "[%s]:%u" : "%s:%u", m->host, m->port);
    put_instance(s, call, &(struct instance){"slave", name, m, m->port, !m->connected || fails_reads, 10});
    put_role(call, "slave");
    put_number(call, "master-link-down-time", 0);
    call_pair_text(call, "master-link-status", m->connected && s->view.state == PRIMARY_UP ? "ok" : "err");
    call_pair_text(call, "master-host", primary->host);
    put_number(call, "master-port", primary->port);
    put_number(call, "slave-priority", m->voter ? 100 : 0);
    put_number(call, "slave-repl-offset", m->match);
    put_number(call, "replica-announced", 1);
}

/* --- SENTINEL ----------------------------------------------------------------------------------------------------- */

void sentinel_run_address(struct sentinel_client *c, struct call *call)
{
    struct member primary;
    char port[12];

    if (!find_named(c, call, &primary)) {
        resp_write_null_array(call->out, call->proto);
    } else if (c->sentinel->view.state != PRIMARY_UP) {
        call_error(call, ERROR_CLUSTERDOWN); /* so that the client asks another Sentinel */
    } else {
        (void)snprintf(port, sizeof port, "%u", primary.port);
        resp_write_array(call->out, 2);
        call_bulk_text(call, primary.host);
        call_bulk_text(call, port);
    }
}

void sentinel_run_master(struct sentinel_client *c, struct call *call)
{
    struct member primary;

    if (find_named(c, call, &primary)) {
        put_master(c, call, &primary);
    } else {
        call_error(call, NO_SUCH_MASTER);
    }
}

void sentinel_run_masters(struct sentinel_client *c, struct call *call)
{
    struct member primary;
    const bool is_known = find_primary(c, &primary);

    resp_write_array(call->out, is_known);
    if (is_known) {
        put_master(c, call, &primary);
    }
}

void sentinel_run_replicas(struct sentinel_client *c, struct call *call)
{
    const struct sentinel *s = c->sentinel;
    struct member primary;

    if (!find_named(c, call, &primary)) {
        call_error(call, NO_SUCH_MASTER);
        return;
    }
    uint8_t frame[READERS_FRAME_BYTES];
    readers_add(&s->sessions->services->readers, conn_peer_name(c->conn), uv_now(s->loop), frame);
    node_broadcast(s->node, frame, sizeof frame);
    resp_write_array(call->out, s->view.n - 1);
    for (unsigned i = 0; i < s->view.n; i++) {
        if (!s->view.members[i].primary) {
            put_replica(s, call, &s->view.members[i], &primary);
        }
    }
}

void sentinel_run_sentinels(struct sentinel_client *c, struct call *call)
{
    const struct sentinel *s = c->sentinel;
    struct member primary;

    if (!find_named(c, call, &primary)) {
        call_error(call, NO_SUCH_MASTER);
        return;
    }
    resp_write_array(call->out, count(s).other_sentinels);
    for (unsigned i = 0; i < s->view.n; i++) {
        const struct member *m = &s->view.members[i];
        if (is_other_sentinel(s, i)) {
            put_instance(s, call, &(struct instance){"sentinel", NULL, m, s->sentinel_ports[i], !m->connected, 3});
            put_number(call, "last-hello-message", 0);
            call_pair_text(call, "voted-leader", "?");
            put_number(call, "voted-leader-epoch", 0);
        }
    }
}

void sentinel_run_myid(struct sentinel_client *c, struct call *call)
{
    char id[NODE_NAME_LEN + 1];

    member_name(c->sentinel->node, c->sentinel->config->id, id);
    call_bulk_text(call, id);
}

void sentinel_run_ckquorum(struct sentinel_client *c, struct call *call)
{
    const struct counts counts = count(c->sentinel);
    struct member primary;

    if (!find_named(c, call, &primary)) {
        call_error(call, NO_SUCH_MASTER);
    } else if (2 * counts.linked_voters > counts.voters) {
        call_status(call, "OK %u usable Sentinels. Quorum and failover authorization can be reached",
                    counts.linked_voters);
    } else {
        call_error(call, "NOQUORUM %u usable Sentinels. This node reaches no majority of the %u voters",
                   counts.linked_voters, counts.voters);
    }
}

/* Begins a leadership transfer, or asks the leader for one. Returns NULL, or an error. */
static const char *begin_transfer(const struct sentinel *s)
{
    struct replica *replica = group_replica(s->view.group);
    struct handover_frame request = handover_request(replica_term(replica));

    if (s->view.state != PRIMARY_UP) {
        return "INPROG Failover already in progress";
    }
    if (count(s).successors == 0) {
        return "NOGOODSLAVE No suitable replica to promote";
    }
    if (replica_leader(replica) == s->config->id) {
        return replica_transfer_by_operator(replica, 0) == REPLICA_OK ? NULL : "INPROG Failover already in progress";
    }
    return node_send_optional(s->node, s->view.group, replica_leader(replica), (struct iovec){&request, sizeof request})
               ? NULL
               : "ERR The leader runs an older version: use lockstep transfer";
}

/* As in Redis, OK means that the failover has begun. */
void sentinel_run_failover(struct sentinel_client *c, struct call *call)
{
    struct sessions *sessions = c->sentinel->sessions;
    const char *user = c->user != NULL ? c->user : "default", *error = NO_SUCH_MASTER;
    struct member primary;

    if (call->argc > 4 || (call->argc == 4 && !arg_is(call->argv[3], "coordinated"))) {
        call_syntax_error(call);
        return;
    }
    if (!sentinel_may_fail_over(c)) {
        error =
            "NOPERM SENTINEL FAILOVER needs sentinel-requirepass, or a user who may run LOCKSTEP TRANSFER: use AUTH";
    } else if (find_named(c, call, &primary)) {
        error = begin_transfer(c->sentinel);
    }
    if (error != NULL) {
        call_error(call, "%s", error);
        return;
    }
    node_log(sessions->node, 2, "SENTINEL FAILOVER by %s", conn_peer_name(c->conn));
    audit_sessionless(sessions, arg_of(user), conn_peer_name(c->conn), "sentinel", "failover");
    call_ok(call);
}

/* Scripts send SENTINEL RESET to make a Sentinel forget removed nodes. Here they are forgotten already. */
void sentinel_run_reset(struct sentinel_client *c, struct call *call)
{
    const char *name = master_name(c);

    resp_write_integer(call->out, glob_match(call->argv[2], arg_of(name)));
}

/* --- INFO and ROLE ------------------------------------------------------------------------------------------------ */

/* Begins the section, if the client wants it. */
static bool section(const struct call *call, struct resp_buffer *text, const char *title)
{
    bool wanted = call->argc == 1;

    for (unsigned i = 1; i < call->argc; i++) {
        wanted = wanted || arg_is(call->argv[i], title) || arg_is(call->argv[i], "all") ||
                 arg_is(call->argv[i], "default") || arg_is(call->argv[i], "everything");
    }
    if (wanted) {
        buffer_printf(text, "%s# %s\r\n", text->len > 0 ? "\r\n" : "", title);
    }
    return wanted;
}

void sentinel_run_info(struct sentinel_client *c, struct call *call)
{
    const struct sentinel *s = c->sentinel;
    const struct config *config = s->config;
    char id[NODE_NAME_LEN + 1];
    struct server_stats server;
    struct node_stats node;
    struct resp_buffer text;
    struct member primary;
    const bool is_known = find_primary(c, &primary);

    member_name(s->node, config->id, id);
    server_stats(s->server, &server);
    node_stats(s->node, &node);
    resp_buffer_init(&text);
    if (section(call, &text, "Server")) {
        buffer_printf(&text, "redis_version:" REDIS_VERSION
                             "\r\nredis_mode:sentinel\r\nlockstep_version:" LOCKSTEP_VERSION "\r\n");
        buffer_printf(&text, "process_id:%d\r\nrun_id:%s\r\ntcp_port:%u\r\nuptime_in_seconds:%" PRIu64 "\r\n",
                      (int)getpid(), id, config->sentinel_port, (uv_now(s->loop) - node.start_ms) / 1000);
    }
    if (section(call, &text, "Clients")) {
        buffer_printf(&text, "connected_clients:%" PRIu64 "\r\nmaxclients:%u\r\n", server.current,
                      config->sentinel_clients_max);
    }
    if (section(call, &text, "Stats")) {
        buffer_printf(&text,
                      "total_connections_received:%" PRIu64 "\r\ntotal_commands_processed:%" PRIu64
                      "\r\nrejected_connections:%" PRIu64 "\r\n",
                      server.accepted, server.requests, server.rejected);
    }
    if (section(call, &text, "Sentinel")) {
        buffer_printf(&text, "sentinel_masters:%d\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\n", is_known);
        buffer_printf(
            &text,
            "sentinel_running_scripts:0\r\nsentinel_scripts_queue_length:0\r\nsentinel_simulate_failure_flags:0\r\n");
        if (is_known) {
            buffer_printf(&text, "master0:name=%s,status=%s,address=%s:%u,slaves=%u,sentinels=%u\r\n", master_name(c),
                          s->view.state == PRIMARY_UP ? "ok" : "sdown", primary.host, primary.port, s->view.n - 1,
                          count(s).other_sentinels + 1);
        }
    }
    call_text(call, &text);
    resp_buffer_fini(&text);
}

void sentinel_run_role(struct sentinel_client *c, struct call *call)
{
    resp_write_array(call->out, 2);
    call_bulk_text(call, "sentinel");
    resp_write_array(call->out, 1);
    call_bulk_text(call, master_name(c));
}
