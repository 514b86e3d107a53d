/* CLUSTER describes the cluster (view.h), for clients that ask before they route commands. During an election in this
 * node's shard the reply waits for its result (node/primary.h). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/commands/cluster/view.h"
#include "cmd/lockstepd/console/document.h"
#include "cmd/lockstepd/console/health_report.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/outside.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/waiting/rerun.h"

static bool is_elected(struct sessions *owner, uint64_t since_us)
{
    (void)since_us;
    return primary_state_of(primary_group(owner->node)) != PRIMARY_ELECTING;
}

static void describe(struct call *call, void (*write)(struct call *call, const struct cluster_view *view))
{
    static const struct rerun_condition again = {.is_ready = is_elected, .ms_max = PRIMARY_WAIT_MS_MAX};

    if (outside_defers_or_refuses(call)) { /* a shard outside the cluster would claim all slots */
        return;
    }
    if (!is_elected(call->session->owner, 0) && rerun_later(call, &again)) {
        return;
    }
    struct cluster_view *view = cluster_view_new(call->session);
    if (view == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    write(call, view);
    free(view);
}

/* Finds the shard's first slot range that begins at `*first` or later. Returns false if there is none. */
static bool next_range(const struct cluster_view *view, const struct cluster_shard *shard, unsigned *first,
                       unsigned *last)
{
    while (*first < KEY_SLOTS && &view->shards[view->owners[*first]] != shard) {
        ++*first;
    }
    *last = *first < KEY_SLOTS ? cluster_range_end(view, *first) : 0;
    return *first < KEY_SLOTS && shard->primary != NULL;
}

static unsigned count_ranges(const struct cluster_view *view, const struct cluster_shard *shard)
{
    unsigned n = 0;

    for (unsigned first = 0, last; next_range(view, shard, &first, &last); first = last + 1) {
        n++;
    }
    return n;
}

/* --- INFO --------------------------------------------------------------------------------------------------------- */

/* True if the shard, even with a leader, is recovering or has lost its data. */
static bool lacks_slots(const struct state_shard *shard)
{
    return health_report_has(shard->report, "shard-recovering", 0) ||
           health_report_has(shard->report, "slots-unowned", 0);
}

static bool has_slots(const struct state_group *group)
{
    return !group->is_recovering && group->owners.unowned == 0;
}

static bool owns_slots(const struct shards *shards, unsigned number)
{
    unsigned slot = 0;

    while (slot < KEY_SLOTS && shards_owner(shards, slot, NULL) != number) {
        slot++;
    }
    return slot < KEY_SLOTS;
}

/* Counts the slots that are served. With regions, a slot has an owner in each group, and is not served if one of those
 * has no leader or lacks its slots. */
static unsigned count_covered(struct sessions *owner, const struct cluster_state *facts)
{
    struct slot_set failed = {0};
    bool lacks[STORE_SHARDS_MAX] = {false};

    for (unsigned i = 0; i < facts->n_shards; i++) {
        lacks[facts->shards[i].listed->number] = lacks_slots(&facts->shards[i]);
    }
    for (const struct shards *at = owner->shards; at != NULL; at = shards_next(at)) {
        const struct state_group *own = &facts->groups[node_number_of(owner->node, shards_group(at))];
        const bool is_sharded = shards_are_on(at), serves = (own->leader != 0 && has_slots(own)) || own->is_copy;
        for (unsigned slot = 0; slot < KEY_SLOTS && (is_sharded || !serves); slot++) {
            const struct shard *shard = is_sharded ? shards_get(at, shards_owner(at, slot, NULL)) : NULL;
            if (shard != NULL && shard->number != shards_own(at) ? !shard->is_led || lacks[shard->number] : !serves) {
                slot_set_add(&failed, slot);
            }
        }
    }
    return KEY_SLOTS - slot_set_count(&failed);
}

/* True if the cluster's state is reported as "ok". ioredis and Redisson refuse to use any shard if a node of their map
 * says "fail". So at the port in that map, the state is that of this node's shard, as in Redis with
 * `cluster-require-full-coverage no`. */
static bool is_state_ok(const struct session *s, const struct cluster_view *view, const struct cluster_state *facts)
{
    const bool is_in_map =
        view->n_shards == 1 || s->owner->redirects->port == 0 || redirect_is_port_of(s->owner, s->conn);
    bool ok = view->info.leader != 0 && has_slots(&facts->groups[0]);

    for (unsigned i = 0; i < facts->n_shards && !is_in_map; i++) {
        const struct state_shard *shard = &facts->shards[i];
        ok = ok && (shard->slots == 0 || shard->leaderless_s < STATE_DOWN_S) &&
             !(lacks_slots(shard) && owns_slots(s->owner->shards, shard->listed->number));
    }
    return ok;
}

static void write_info(struct call *call, const struct cluster_view *view)
{
    struct findings *found = findings_measure(call->session->owner);
    struct resp_buffer text;
    unsigned nodes = 0, size = 0;
    uint64_t term = 0;

    if (found == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    const unsigned covered = count_covered(call->session->owner, &found->facts);
    for (const struct cluster_shard *shard = view->shards; shard < view->shards + view->n_shards; shard++) {
        nodes += shard->n_nodes;
        size += shard->n_slots > 0;
        term = shard->term > term ? shard->term : term;
    }
    resp_buffer_init(&text);
    buffer_printf(&text, "cluster_state:%s\r\ncluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\n",
                  is_state_ok(call->session, view, &found->facts) ? "ok" : "fail", KEY_SLOTS, covered);
    buffer_printf(&text, "cluster_slots_pfail:0\r\ncluster_slots_fail:%u\r\ncluster_known_nodes:%u\r\n",
                  KEY_SLOTS - covered, nodes);
    buffer_printf(&text, "cluster_size:%u\r\ncluster_current_epoch:%" PRIu64 "\r\ncluster_my_epoch:%" PRIu64 "\r\n",
                  size, term, view->info.term);
    buffer_printf(&text, "cluster_stats_messages_sent:%" PRIu64 "\r\ncluster_stats_messages_received:%" PRIu64 "\r\n",
                  view->info.frames_sent, view->info.frames_received);
    buffer_printf(&text, "total_cluster_links_buffer_limit_exceeded:0\r\n");
    buffer_printf(&text, "cluster_nodes_fail:%u\r\ncluster_shards_unchecked:%u\r\ncluster_warnings:%u\r\n",
                  cluster_state_count_down(&found->facts), cluster_state_count_unchecked(&found->facts),
                  found->warnings.counts[WARNING_CRITICAL] + found->warnings.counts[WARNING_NORMAL]);
    free(found);
    call_text(call, &text);
    resp_buffer_fini(&text);
}

void run_cluster_info(struct call *call)
{
    describe(call, write_info);
}

/* --- SLOTS -------------------------------------------------------------------------------------------------------- */

static void slots_node(struct call *call, const struct cluster_node *node)
{
    resp_write_array(call->out, 4);
    call_bulk_text(call, node->host);
    resp_write_integer(call->out, node->port);
    call_bulk_text(call, node->name);
    if (node->zone[0] != '\0') {
        resp_write_map(call->out, call->proto, 1);
        call_pair_text(call, "availability-zone", node->zone);
    } else {
        resp_write_array(call->out, 0);
    }
}

static void slots_range(struct call *call, const struct cluster_shard *shard, unsigned first, unsigned last)
{
    resp_write_array(call->out, 2 + shard->n_nodes);
    resp_write_integer(call->out, first);
    resp_write_integer(call->out, last);
    slots_node(call, shard->primary);
    for (unsigned i = 0; i < shard->n_nodes; i++) {
        if (&shard->nodes[i] != shard->primary) {
            slots_node(call, &shard->nodes[i]);
        }
    }
}

static void write_slots(struct call *call, const struct cluster_view *view)
{
    unsigned n = 0;

    for (unsigned first = 0; first < KEY_SLOTS; first = cluster_range_end(view, first) + 1) {
        n += view->shards[view->owners[first]].primary != NULL;
    }
    resp_write_array(call->out, n);
    for (unsigned first = 0, last; first < KEY_SLOTS; first = last + 1) {
        const struct cluster_shard *shard = &view->shards[view->owners[first]];
        last = cluster_range_end(view, first);
        if (shard->primary != NULL) {
            slots_range(call, shard, first, last);
        }
    }
}

void run_cluster_slots(struct call *call)
{
    describe(call, write_slots);
}

/* --- SHARDS ------------------------------------------------------------------------------------------------------- */

static void write_shard_node(struct call *call, const struct cluster_shard *shard, const struct cluster_node *node)
{
    resp_write_map(call->out, call->proto, node->zone[0] != '\0' ? 8 : 7);
    call_pair_text(call, "id", node->name);
    call_bulk_text(call, "port");
    resp_write_integer(call->out, node->port);
    call_pair_text(call, "ip", node->host);
    call_pair_text(call, "endpoint", node->host);
    call_pair_text(call, "role", node == shard->primary ? "master" : "replica");
    call_pair_number(call, "replication-offset", node->offset);
    call_pair_text(call, "health", node->is_healthy ? "online" : "fail");
    if (node->zone[0] != '\0') {
        call_pair_text(call, "availability-zone", node->zone);
    }
}

static void write_shards(struct call *call, const struct cluster_view *view)
{
    resp_write_array(call->out, view->n_shards);
    for (const struct cluster_shard *shard = view->shards; shard < view->shards + view->n_shards; shard++) {
        resp_write_map(call->out, call->proto, 2);
        call_bulk_text(call, "slots");
        resp_write_array(call->out, 2 * (size_t)count_ranges(view, shard));
        for (unsigned first = 0, last; next_range(view, shard, &first, &last); first = last + 1) {
            resp_write_integer(call->out, first);
            resp_write_integer(call->out, last);
        }
        call_bulk_text(call, "nodes");
        resp_write_array(call->out, shard->n_nodes);
        for (unsigned i = 0; i < shard->n_nodes; i++) {
            write_shard_node(call, shard, &shard->nodes[i]);
        }
    }
}

void run_cluster_shards(struct call *call)
{
    describe(call, write_shards);
}

/* --- NODES -------------------------------------------------------------------------------------------------------- */

static void nodes_line(struct resp_buffer *text, const struct cluster_view *view, const struct cluster_shard *shard,
                       const struct cluster_node *node)
{
    const bool is_primary = node == shard->primary;

    buffer_printf(text, "%s %s:%u@%u %s%s%s %s 0 0 %" PRIu64 " %s", node->name, node->host, node->port, node->peer_port,
                  node->is_self ? "myself," : "", is_primary ? "master" : "slave", node->is_healthy ? "" : ",fail",
                  !is_primary && shard->primary != NULL ? shard->primary->name : "-", shard->term,
                  node->is_healthy ? "connected" : "disconnected");
    for (unsigned first = 0, last; is_primary && next_range(view, shard, &first, &last); first = last + 1) {
        buffer_printf(text, " %u", first);
        if (last > first) {
            buffer_printf(text, "-%u", last);
        }
    }
    buffer_printf(text, "\n");
}

static void write_nodes(struct call *call, const struct cluster_view *view)
{
    struct resp_buffer text;

    resp_buffer_init(&text);
    for (const struct cluster_shard *shard = view->shards; shard < view->shards + view->n_shards; shard++) {
        for (unsigned i = 0; i < shard->n_nodes; i++) {
            nodes_line(&text, view, shard, &shard->nodes[i]);
        }
    }
    call_text(call, &text);
    resp_buffer_fini(&text);
}

void run_cluster_nodes(struct call *call)
{
    describe(call, write_nodes);
}

/* --- Names -------------------------------------------------------------------------------------------------------- */

void run_cluster_myid(struct call *call)
{
    char name[NODE_NAME_LEN + 1];
    member_name(call->session->owner->node, call->session->owner->config->id, name);
    call_bulk_text(call, name);
}

/* The shard's id is the name of node 0, which no node has. */
void run_cluster_myshardid(struct call *call)
{
    char name[NODE_NAME_LEN + 1];
    member_name(call->session->owner->node, 0, name);
    call_bulk_text(call, name);
}
