/* CLUSTER describes the cluster in the terms of Redis Cluster, for clients that ask before they route commands. The
 * leader is the primary of all slots, and every other member is its replica. During an election the reply waits for
 * its result (node/primary.h). If there is none, the last leader keeps its place. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/waiting/again.h"
#include "store/keyslot.h"

struct view {
    struct replica_info info;
    struct member members[REPLICA_SERVERS_MAX];
    char names[REPLICA_SERVERS_MAX][NODE_NAME_LEN + 1];
    unsigned n;
    const struct member *primary; /* NULL: this node knows no members */
};

static bool is_elected(struct sessions *owner, uint64_t since_us)
{
    (void)since_us;
    return primary_state_of(owner->first_group) != PRIMARY_ELECTING;
}

/* False: the command runs again after the election. */
static bool view_get(struct call *call, struct view *view)
{
    static const struct again again = {.is_ready = is_elected, .ms_max = PRIMARY_WAIT_MS_MAX};
    struct node *node = call->session->owner->node;

    if (!is_elected(call->session->owner, 0) && again_later(call, &again)) {
        return false;
    }
    view->n = members_get(node, &view->info, view->members);
    view->primary = NULL;
    for (unsigned i = 0; i < view->n; i++) {
        member_name(node, view->members[i].id, view->names[i]);
        member_replace_wildcard(&view->members[i], call->session->conn);
        if (view->members[i].primary) {
            view->primary = &view->members[i];
        }
    }
    return true;
}

/* Does this node know how far that one is? Only the leader does, of all. */
static bool member_healthy(const struct view *view, const struct member *member)
{
    return member->self || member->leader || view->info.role != REPLICA_LEADER || member->connected;
}

void run_cluster_info(struct call *call)
{
    struct view view;
    struct resp_buffer text;
    if (!view_get(call, &view)) {
        return;
    }
    unsigned covered = view.info.leader != 0 ? KEY_SLOTS : 0;
    resp_buffer_init(&text);
    buffer_printf(&text, "cluster_state:%s\r\ncluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\n",
                  view.info.leader != 0 ? "ok" : "fail", KEY_SLOTS, covered);
    buffer_printf(&text, "cluster_slots_pfail:0\r\ncluster_slots_fail:%u\r\ncluster_known_nodes:%u\r\n",
                  KEY_SLOTS - covered, view.n);
    buffer_printf(&text, "cluster_size:1\r\ncluster_current_epoch:%" PRIu64 "\r\ncluster_my_epoch:%" PRIu64 "\r\n",
                  view.info.term, view.info.term);
    buffer_printf(&text, "cluster_stats_messages_sent:%" PRIu64 "\r\ncluster_stats_messages_received:%" PRIu64 "\r\n",
                  view.info.frames_sent, view.info.frames_received);
    buffer_printf(&text, "total_cluster_links_buffer_limit_exceeded:0\r\n");
    call_text(call, &text);
    resp_buffer_fini(&text);
}

static void slots_node(struct call *call, const struct view *view, const struct member *member)
{
    resp_write_array(call->out, 4);
    call_bulk_text(call, member->host);
    resp_write_integer(call->out, member->port);
    call_bulk_text(call, view->names[member - view->members]);
    resp_write_array(call->out, 0);
}

void run_cluster_slots(struct call *call)
{
    struct view view;
    if (!view_get(call, &view)) {
        return;
    }
    if (view.primary == NULL) {
        resp_write_array(call->out, 0);
        return;
    }
    resp_write_array(call->out, 1);
    resp_write_array(call->out, 2 + view.n);
    resp_write_integer(call->out, 0);
    resp_write_integer(call->out, KEY_SLOTS - 1);
    slots_node(call, &view, view.primary);
    for (unsigned i = 0; i < view.n; i++) {
        if (&view.members[i] != view.primary) {
            slots_node(call, &view, &view.members[i]);
        }
    }
}

static void shards_node(struct call *call, const struct view *view, const struct member *member)
{
    resp_write_map(call->out, call->proto, 7);
    call_bulk_text(call, "id");
    call_bulk_text(call, view->names[member - view->members]);
    call_bulk_text(call, "port");
    resp_write_integer(call->out, member->port);
    call_bulk_text(call, "ip");
    call_bulk_text(call, member->host);
    call_bulk_text(call, "endpoint");
    call_bulk_text(call, member->host);
    call_bulk_text(call, "role");
    call_bulk_text(call, member == view->primary ? "master" : "replica");
    call_bulk_text(call, "replication-offset");
    resp_write_integer(call->out, (int64_t)member->match);
    call_bulk_text(call, "health");
    call_bulk_text(call, member_healthy(view, member) ? "online" : "fail");
}

void run_cluster_shards(struct call *call)
{
    struct view view;
    if (!view_get(call, &view)) {
        return;
    }
    resp_write_array(call->out, 1);
    resp_write_map(call->out, call->proto, 2);
    call_bulk_text(call, "slots");
    resp_write_array(call->out, view.primary != NULL ? 2 : 0);
    if (view.primary != NULL) {
        resp_write_integer(call->out, 0);
        resp_write_integer(call->out, KEY_SLOTS - 1);
    }
    call_bulk_text(call, "nodes");
    resp_write_array(call->out, view.n);
    for (unsigned i = 0; i < view.n; i++) {
        shards_node(call, &view, &view.members[i]);
    }
}

void run_cluster_nodes(struct call *call)
{
    struct view view;
    struct resp_buffer text;
    if (!view_get(call, &view)) {
        return;
    }
    resp_buffer_init(&text);
    for (unsigned i = 0; i < view.n; i++) {
        const struct member *m = &view.members[i];
        const char *primary = m != view.primary && view.primary != NULL ? view.names[view.primary - view.members] : "-";
        bool healthy = member_healthy(&view, m);
        buffer_printf(&text, "%s %s:%u@%u %s%s%s %s 0 0 %" PRIu64 " %s%s\n", view.names[i], m->host, m->port,
                      m->peer_port, m->self ? "myself," : "", m == view.primary ? "master" : "slave",
                      healthy ? "" : ",fail", primary, view.info.term, healthy ? "connected" : "disconnected",
                      m == view.primary ? " 0-16383" : "");
    }
    call_text(call, &text);
    resp_buffer_fini(&text);
}

void run_cluster_myid(struct call *call)
{
    char name[NODE_NAME_LEN + 1];
    member_name(call->session->owner->node, call->session->owner->config->id, name);
    call_bulk_text(call, name);
}

void run_cluster_keyslot(struct call *call)
{
    resp_write_integer(call->out, key_slot(call->argv[2].iov_base, call->argv[2].iov_len));
}
