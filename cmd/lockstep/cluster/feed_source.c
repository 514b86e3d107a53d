#include "cmd/lockstep/cluster/feed_source.h"

#include <stdio.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/feed_entry.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/topology/answer.h"
#include "cmd/topology/report/object.h"
#include "consensus/members/region.h"

#define BLOCK_MS 1000u
#define GIVE_UP_MS 30000u
#define ANSWER_BYTES_MAX ((size_t)256 * 1024 * 1024)

/* Sets s->error to the node's address and `why`, and returns false. */
static bool fail(struct feed_source *s, const char *why, size_t len)
{
    (void)snprintf(s->error, sizeof s->error, "%s:%u: %.*s", s->address.host, s->address.port,
                   len < 250 ? (int)len : 250, why);
    return false;
}

static bool fail_text(struct feed_source *s, const char *why)
{
    return fail(s, why, strlen(why));
}

/* --- Connecting --------------------------------------------------------------------------------------------------- */

void feed_source_disconnect(struct feed_source *s)
{
    connection_close(s->connection);
    s->connection = NULL;
    s->is_asked = false;
}

static bool is_gone_at(const struct feed_source *s, uint64_t id)
{
    bool found = false;
    for (unsigned i = 0; i < s->n_gone && !found; i++) {
        found = s->gone[i] == id;
    }
    return found;
}

/* Prefers followers, which have less load. But only the leader has every acknowledged change, so it knows where the end
 * is. Nodes that lack the next change are left out while there are others. */
static const struct cluster_node *choose(struct feed_source *s, const struct cluster_view *view)
{
    const struct cluster_node *best =
        s->wants_leader && view->leader != NULL ? view->leader : cluster_view_follower(view);
    const struct cluster_node *node = s->node == 0 ? best : NULL;
    for (unsigned i = 0; i < view->n && (node == NULL || is_gone_at(s, node->member.id)); i++) {
        node = &view->nodes[s->node++ % view->n];
    }
    s->node += s->node == 0;
    const bool stands_still = node != NULL && node->member.id == s->stall.node;
    return stands_still && view->leader != NULL && !is_gone_at(s, view->leader->member.id) ? view->leader : node;
}

/* Returns the redirect port of node `id`, or 0 if it is unknown. */
static unsigned redirect_port_of(const json_t *shard, uint64_t id)
{
    const json_t *nodes = json_object_get(shard, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (object_number(json_array_get(nodes, i), "id") == id) {
            return (uint16_t)object_number(json_array_get(nodes, i), "redirect_port");
        }
    }
    return 0;
}

static void note_histories(struct feed_source *s, const struct node_status *status)
{
    s->n_histories = 0;
    s->histories[s->n_histories++] = status->history;
    for (unsigned i = 0; i < status->n_groups && !group_merges(s->group); i++) {
        s->histories[s->n_histories++] = status->groups[i].history;
    }
}

/* `shard` may be NULL. */
static bool connect_to(struct feed_source *s, const struct cluster_view *view, const json_t *shard)
{
    const struct cluster_node *node = choose(s, view);
    char error[CONNECTION_ERROR_MAX];

    s->seeds.n = 0;
    for (unsigned i = 0; i < view->n && i < SEEDS_MAX; i++) {
        s->seeds.at[s->seeds.n++] = view->nodes[i].member.address;
    }
    s->stall.command = s->is_quiet ? NULL : "feed";
    s->stall.seeds = &s->seeds;
    s->stall.group = s->group;
    s->stall.timeout_ms = s->timeout_ms;
    s->id = node->member.id;
    s->n_nodes = view->n;
    s->address = node->member.address;
    (void)snprintf(s->shard, sizeof s->shard, "%s", object_text(shard, "name"));
    if (view->leader != NULL) {
        (void)snprintf(s->cluster, sizeof s->cluster, "%s", view->leader->status.cluster);
    }
    if (s->wants_leader && view->leader == NULL) {
        return fail_text(s, "no leader is known, so it may lack the last changes");
    }
    if (!node->up) {
        return fail_text(s, node->error);
    }
    note_histories(s, &node->status);
    if (shard != NULL && redirect_port_of(shard, s->id) == 0) {
        return fail_text(s, "its redirect-port is not known");
    }
    s->address.port = shard != NULL ? redirect_port_of(shard, s->id) : s->address.port;
    s->connection = connection_open(&s->address, s->timeout_ms, true, error);
    if (s->connection == NULL) {
        return fail_text(s, error);
    }
    connection_limit(s->connection, s->timeout_ms + BLOCK_MS, ANSWER_BYTES_MAX);
    return true;
}

bool feed_source_narrow(struct cluster_view *view, const char *group, char error[CONNECTION_ERROR_MAX])
{
    struct node_group members = {.n_members = 0};
    unsigned n = 0;

    if (!group_merges(group)) {
        return cluster_view_choose(view, group, error);
    }
    for (unsigned i = 0; i < view->n && members.n_members == 0; i++) {
        members = view->nodes[i].up ? view->nodes[i].status.groups[0] : members;
    }
    for (unsigned i = 0; i < view->n; i++) {
        if (region_has_merge_group(node_group_region(&members, view->nodes[i].member.id), group)) {
            view->nodes[n++] = view->nodes[i];
        }
    }
    view->n = n;
    (void)snprintf(error, CONNECTION_ERROR_MAX, "the region of %.16s has no nodes", group);
    return cluster_view_choose(view, group, error) && n > 0;
}

bool feed_source_connect(struct feed_source *s, const struct cluster_view *view)
{
    return connect_to(s, view, NULL);
}

void feed_source_add_seeds(const json_t *shard, const char *group, struct seeds *seeds)
{
    const json_t *nodes = json_object_get(shard, "nodes");

    for (size_t i = 0; i < json_array_size(nodes) && seeds->n < SEEDS_MAX; i++) {
        const json_t *node = json_array_get(nodes, i);
        if (!group_merges(group) || region_has_merge_group(object_text(node, "region"), group)) {
            seeds->n += option_address("the address of a node", object_text(node, "address"), &seeds->at[seeds->n]);
        }
    }
}

bool feed_source_connect_shard(struct feed_source *s, const json_t *shard)
{
    char error[CONNECTION_ERROR_MAX];
    struct seeds seeds = {.n = 0};
    struct cluster_view view;
    bool ok = false;

    feed_source_add_seeds(shard, s->group, &seeds);
    if (!cluster_view_get_for(&view, &seeds, s->group, s->timeout_ms, error) ||
        !feed_source_narrow(&view, s->group, error)) {
        (void)snprintf(s->error, sizeof s->error, "shard %.32s: %s", object_text(shard, "name"), error);
    } else if (cluster_view_shard(&view) == NULL || !object_is(shard, "name", cluster_view_shard(&view))) {
        (void)snprintf(s->error, sizeof s->error, "the nodes of shard %.32s don't answer as such",
                       object_text(shard, "name"));
    } else {
        ok = connect_to(s, &view, shard);
    }
    cluster_view_free(&view);
    return ok;
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

bool feed_source_joined(struct feed_source *s, uint64_t *joined_ms)
{
    const char *argv[] = {"XREAD", "COUNT", "1", "STREAMS", s->stream, FEED_SHARD_BEGIN};
    struct reply_cursor cursor;
    struct feed_entry entry;

    *joined_ms = 0;
    if (!connection_send(s->connection, 6, argv, NULL)) {
        return fail_text(s, connection_error(s->connection));
    }
    s->asked_ms = now_ms();
    const enum feed_outcome outcome = feed_source_receive(s, &cursor);
    s->compacted = s->compacted && s->n_gone > 0;
    if (outcome == FEED_SOME && feed_entries_begin(&cursor) > 0 && feed_entry_read(&cursor, &entry)) {
        *joined_ms = entry.joined_ms;
    }
    return outcome != FEED_LOST;
}

bool feed_source_owns(struct feed_source *s, const char *ranges)
{
    struct shard_asker asker = {.seeds = {.at = {s->address}, .n = 1}, .timeout_ms = s->timeout_ms};
    json_t *all = shard_ask_status(&asker), *own = shard_list_narrow(all, s->group);
    const char *owned = json_string_value(json_object_get(shard_find(own, s->shard), "local_ranges"));
    const bool owns = owned != NULL && strcmp(owned, ranges) == 0;

    json_decref(all);
    json_decref(own);
    return owns || fail_text(s, "the first shard has no leader, and this node does not confirm its slots");
}

bool feed_source_confirm(struct feed_source *s)
{
    const char *argv[5] = {"LOCKSTEP", "STATUS", "LINEARIZABLE"};
    struct reply_item reply;

    if (!connection_call(s->connection, group_append_args(argv, 3, s->group), argv, &reply)) {
        (void)fail_text(s, connection_error(s->connection));
    } else if (reply_is_error(&reply) && answer_of_error(reply.text, reply.len) != ANSWER_TOO_OLD) {
        (void)fail(s, reply.text, reply.len);
    } else {
        return true;
    }
    s->stall.node = s->id;
    return false;
}

bool feed_source_ask(struct feed_source *s, const char *position, bool waits)
{
    char block[16];
    const char *argv[] = {"XREAD", "BLOCK", block, "STREAMS", s->stream, position};

    /* XREAD $ does not wait: until its reply names a position, changes would be missed if the node failed. */
    (void)snprintf(block, sizeof block, "%u", waits && strcmp(position, FEED_NOW) != 0 ? BLOCK_MS : 1);
    s->asked_ms = now_ms();
    s->is_asked = connection_send(s->connection, 6, argv, NULL);
    return s->is_asked || fail_text(s, connection_error(s->connection));
}

static bool is_overdue(const struct feed_source *s)
{
    return now_ms() - s->asked_ms > s->timeout_ms + BLOCK_MS;
}

bool feed_source_is_due(struct feed_source *s)
{
    return connection_has_answer(s->connection, 0) || is_overdue(s);
}

static enum feed_outcome refused(struct feed_source *s, const struct reply_item *error)
{
    const enum answer_kind kind = answer_of_error(error->text, error->len);

    (void)fail(s, error->text, error->len);
    if (reply_has_code(error, "COMPACTED")) {
        s->compacted = true;
        memcpy(s->gone_error, s->error, sizeof s->gone_error);
        return FEED_GONE;
    }
    if (kind == ANSWER_FEED_OFF) {
        if (!s->compacted) {
            memcpy(s->gone_error, s->error, sizeof s->gone_error);
        }
        return FEED_GONE;
    }
    /* A retired shard answers MOVED. The next connection finds out that it was removed. */
    const bool passes = answer_is_setback(kind) || kind == ANSWER_MOVED || kind == ANSWER_FEED_PER_SHARD;
    return passes ? FEED_LOST : FEED_FAILED;
}

enum feed_outcome feed_source_receive(struct feed_source *s, struct reply_cursor *reply)
{
    struct reply_item item;

    s->is_asked = false;
    if (is_overdue(s) && !connection_has_answer(s->connection, 0)) {
        (void)fail_text(s, "no answer in time (--timeout-ms)");
        return FEED_LOST;
    }
    if (!connection_read(s->connection, reply)) {
        (void)fail_text(s, connection_error(s->connection));
        return FEED_LOST;
    }
    struct reply_cursor cursor = *reply;
    if (!reply_read(&cursor, &item)) {
        (void)fail_text(s, "not a reply");
        return FEED_LOST;
    }
    return reply_is_error(&item) ? refused(s, &item) : item.is_null ? FEED_NONE : FEED_SOME;
}

/* --- After an outcome --------------------------------------------------------------------------------------------- */

void feed_source_answered(struct feed_source *s, bool has_changes)
{
    if (has_changes) {
        stall_end(&s->stall);
    } else if (!s->wants_leader && stall_check(&s->stall, s->id, &s->address)) {
        feed_source_disconnect(s);
    }
    s->lost_ms = 0;
    s->node = 0;
    s->n_gone = 0;
    s->compacted = false;
}

bool feed_source_gone(struct feed_source *s)
{
    feed_source_disconnect(s);
    s->lost_ms = 0;
    if (!is_gone_at(s, s->id) && s->n_gone < NODE_STATUS_MEMBERS_MAX) {
        s->gone[s->n_gone++] = s->id;
    }
    memcpy(s->error, s->gone_error, sizeof s->error);
    return s->n_gone < s->n_nodes && s->n_gone < NODE_STATUS_MEMBERS_MAX;
}

bool feed_source_lost(struct feed_source *s, const char *why, bool is_awaited)
{
    const uint64_t now = now_ms();

    feed_source_disconnect(s);
    if (why != NULL) {
        (void)snprintf(s->error, sizeof s->error, "%s", why);
    }
    if (s->lost_ms == 0) {
        s->lost_ms = now;
    } else if (s->node % 10 == 0 && !s->is_quiet) {
        fprintf(stderr, "lockstep feed: %s; trying again\n", s->error);
    }
    if (s->n_gone > 0) {
        memcpy(s->error, s->gone_error, sizeof s->error);
    }
    return (!is_awaited && s->n_gone == 0) || now - s->lost_ms < GIVE_UP_MS;
}
