#include "cmd/lockstep/cluster/status/twins.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/parallel.h"

#define NONMEMBERS_MAX (2u * SEEDS_MAX)

struct search {
    const struct cluster_status *cluster_status;
    unsigned timeout_ms;
    struct cluster_node *strays; /* nodes that are not in the cluster status */
    unsigned n_strays, n_asked;
    json_t *found;
};

/* --- Nodes that are not members ----------------------------------------------------------------------------------- */

static void add_nonmember(struct search *s, const struct address *address)
{
    bool is_known = false;

    for (struct cluster_cursor at = {0}; cluster_status_next(s->cluster_status, &at);) {
        is_known = is_known || address_equal(&at.node->member.address, address);
    }
    for (unsigned i = 0; i < s->n_strays; i++) {
        is_known = is_known || address_equal(&s->strays[i].member.address, address);
    }
    if (!is_known && s->n_strays < NONMEMBERS_MAX) {
        s->strays[s->n_strays++].member.address = *address;
    }
}

static void add_leader_of(struct search *s, const struct cluster_node *node)
{
    const struct node_member *leader = node->up ? node_status_member(&node->status, node->status.leader) : NULL;

    if (leader != NULL && leader->id != node->status.id) {
        add_nonmember(s, &leader->address);
    }
}

static void nonmember_ask_cb(void *ctx, unsigned index)
{
    const struct search *s = ctx;
    struct cluster_node *node = &s->strays[s->n_asked + index];

    node->up = node_status_fetch(&node->member.address, s->timeout_ms, &node->status, node->error);
}

static void nonmembers_ask(struct search *s)
{
    parallel_run(s->n_strays - s->n_asked, nonmember_ask_cb, s);
    s->n_asked = s->n_strays;
}

static void nonmembers_find(struct search *s, const struct seeds *seeds)
{
    for (unsigned i = 0; i < seeds->n; i++) {
        add_nonmember(s, &seeds->at[i]);
    }
    nonmembers_ask(s);
    for (unsigned i = 0; i < s->n_asked; i++) {
        add_leader_of(s, &s->strays[i]);
    }
    for (struct cluster_cursor at = {0}; cluster_status_next(s->cluster_status, &at);) {
        add_leader_of(s, at.node);
    }
    nonmembers_ask(s);
}

/* --- Comparing ---------------------------------------------------------------------------------------------------- */

static bool is_further_shard(const char *text)
{
    uint8_t uuid[16] = {0};

    for (size_t i = 0; i < sizeof uuid && i < strlen(text) / 2; i++) {
        uuid[i] = (uint8_t)strtoul((const char[]){text[2 * i], text[2 * i + 1], '\0'}, NULL, 16);
    }
    return shard_uuid_is_further(uuid);
}

static bool are_of_one_cluster(const struct node_status *a, const struct node_status *b)
{
    return strncmp(a->cluster, b->cluster, 2 * SHARD_CLUSTER_BYTES) == 0;
}

/* True if both nodes claim to be of the same shard. Their uuids may still differ: the second half is random if a single
 * node has founded the cluster, and changes when a shard is recovered. */
static bool are_of_one_shard(const struct node_status *a, const struct node_status *b)
{
    if (strcmp(a->cluster, b->cluster) == 0 || (!is_further_shard(a->cluster) && !is_further_shard(b->cluster))) {
        return true;
    }
    return a->shard[0] != '\0' && strcmp(a->shard, b->shard) == 0;
}

static const struct history_id *history_id_at(const struct node_status *status, unsigned i)
{
    return i == 0 ? &status->history : &status->groups[i].history;
}

/* True if one was made from the data of the other, or both from the same data. Any group may have been the source. */
static bool are_forks(const struct node_status *a, const struct node_status *b)
{
    const bool may_be_siblings = !are_of_one_cluster(a, b); /* the shards of a restored cluster have one parent */

    for (unsigned i = 0; i == 0 || i < a->n_groups; i++) {
        for (unsigned k = 0; k == 0 || k < b->n_groups; k++) {
            const struct history_id *one = history_id_at(a, i), *other = history_id_at(b, k);
            if (history_id_compare(one, other->id) == HISTORY_DESCENDANT ||
                history_id_compare(other, one->id) == HISTORY_DESCENDANT ||
                (may_be_siblings && one->parent != 0 && one->parent == other->parent)) {
                return true;
            }
        }
    }
    return false;
}

/* True if both nodes claim the same keys. */
static bool are_akin(const struct node_status *a, const struct node_status *b)
{
    return (are_of_one_cluster(a, b) && are_of_one_shard(a, b)) || are_forks(a, b);
}

/* Returns the node's term if it leads the group, and otherwise 0. */
static uint64_t reign_of(const struct node_status *status, const char *name)
{
    const struct node_group *group = node_status_group(status, name);

    if (group != NULL) {
        return strcmp(group->role, "leader") == 0 ? group->term : 0;
    }
    return name[0] == '\0' && strcmp(status->role, "leader") == 0 ? status->term : 0;
}

/* True if both nodes lead the group, each with a quorum. The one with the earlier term may be deposed without knowing
 * it, so it must confirm its leadership, which fails once a later term has a leader. */
static bool both_lead(const struct search *s, const struct cluster_node *a, const struct cluster_node *b,
                      const char *group)
{
    const uint64_t term_a = reign_of(&a->status, group), term_b = reign_of(&b->status, group);
    const struct cluster_node *earlier = term_a < term_b ? a : b;
    const bool is_one_process = a->status.id == b->status.id && a->status.pid == b->status.pid &&
                                strcmp(a->status.cluster, b->status.cluster) == 0; /* one node at two addresses */
    char error[CONNECTION_ERROR_MAX];
    struct node_status now;

    if (term_a == 0 || term_b == 0 || is_one_process) {
        return false;
    }
    return node_status_confirm(&earlier->member.address, group, s->timeout_ms, &now, error) &&
           reign_of(&now, group) == reign_of(&earlier->status, group);
}

/* Returns true, and reports it in `found`, if the member `a` and the node `b` belong to two different clusters. */
static bool compare(const struct search *s, const struct cluster_view *view, const struct cluster_node *a,
                    const struct cluster_node *b, bool is_stray)
{
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX], at_a[ADDRESS_TEXT_MAX], at_b[ADDRESS_TEXT_MAX], what[120] = "";
    const unsigned n = cluster_view_groups(view, names);

    /* While a lost group is replaced, members may differ in it. */
    if (is_stray ? history_ids_differ(a->status.history.id, b->status.history.id)
                 : node_status_histories_differ(&a->status, &b->status)) {
        (void)snprintf(what, sizeof what, "have different histories, %016" PRIx64 " and %016" PRIx64,
                       a->status.history.id, b->status.history.id);
    }
    for (unsigned g = 0; g < n && what[0] == '\0'; g++) {
        if (both_lead(s, a, b, names[g])) {
            (void)snprintf(what, sizeof what, "both lead%s%.*s, each with a quorum",
                           names[g][0] != '\0' ? " the group " : "", (int)NODE_GROUP_NAME_MAX, names[g]);
        }
    }
    if (what[0] == '\0') {
        return false;
    }
    address_format(at_a, &a->member.address);
    address_format(at_b, &b->member.address);
    (void)json_array_append_new(
        s->found, json_sprintf("node %s at %s and node %s at %s %s: these are two clusters, and each lacks the writes "
                               "of the other. Stop the nodes of the wrong one",
                               NODE_NAME(a->status.id, view->shard), at_a,
                               NODE_NAME(b->status.id, is_stray ? b->status.shard : view->shard), at_b, what));
    return true;
}

/* Searches a shard for twins, and reports only the first pair. */
static void search_shard(const struct search *s, const struct cluster_view *view)
{
    for (const struct cluster_node *a = view->nodes; a < view->nodes + view->n; a++) {
        for (const struct cluster_node *b = a + 1; a->up && b < view->nodes + view->n; b++) {
            if (b->up && compare(s, view, a, b, false)) {
                return;
            }
        }
        for (const struct cluster_node *b = s->strays; a->up && b < s->strays + s->n_strays; b++) {
            if (b->up && are_akin(&a->status, &b->status) && compare(s, view, a, b, true)) {
                return;
            }
        }
    }
}

json_t *twins_find(const struct cluster_status *cluster_status, const struct seeds *seeds, unsigned timeout_ms)
{
    struct search s = {
        .cluster_status = cluster_status, .timeout_ms = timeout_ms, .strays = calloc(NONMEMBERS_MAX, sizeof *s.strays)};

    if (s.strays == NULL) {
        return NULL;
    }
    s.found = json_array();
    nonmembers_find(&s, seeds);
    for (unsigned i = 0; i < cluster_status->n; i++) {
        search_shard(&s, &cluster_status->shards[i].view);
    }
    free(s.strays);
    return s.found;
}
