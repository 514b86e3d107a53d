#include "cmd/lockstep/cluster/status/health.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "cmd/lockstep/cluster/status/hosts.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/format.h"
#include "cmd/topology/quorum.h"
#include "cmd/topology/report/object.h"

static void add(json_t *problems, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void add(json_t *problems, const char *format, ...)
{
    char text[NODE_STATUS_WHY_MAX + 200];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    (void)json_array_append_new(problems, json_from_text(text));
}

/* True if a node in this role counts for the cluster. One that is loading, for example, has no vote yet. */
static bool takes_part(const char *role)
{
    return strcmp(role, "leader") == 0 || strcmp(role, "follower") == 0 || strcmp(role, "learner") == 0;
}

static void node_check(const struct cluster_view *view, const struct cluster_node *node, json_t *problems)
{
    const struct node_name_text name = node_name_format(node->member.id, view->shard);
    const struct node_status *status = &node->status;
    char address[ADDRESS_TEXT_MAX];

    if (!node->up) {
        add(problems, "node %s: %s", name.text, node->error);
    } else if (strcmp(status->role, "refused") == 0) {
        add(problems, "node %s is refused by %" PRIu64 " other node%s: %s", name.text, status->refused_by,
            status->refused_by == 1 ? "" : "s", status->refused_why);
    } else if (node_status_has_hung_disk(status)) {
        add(problems, "node %s: its disk hangs", name.text);
    } else if (status->damage.repair == REPAIR_CONFLICT) {
        add(problems, "node %s has acknowledged writes that the cluster has lost: keep its data directory", name.text);
    } else if (status->damage.repair != REPAIR_NONE) {
        add(problems, "node %s repairs damaged files: %s", name.text, node_repair_name(status->damage.repair));
    } else if (status->founding.stage[0] != '\0' && strcmp(status->founding.stage, "electing") != 0) {
        add(problems, "node %s: %s", name.text, status->founding.why);
    } else if (status->is_unconfirmed) {
        address_format(address, &node->member.address);
        add(problems,
            "node %s serves no clients: no other shard has confirmed its shard since it started. Start the first "
            "shard, or repair the network. If you are sure that this shard was not recovered elsewhere, run: lockstep "
            "shard confirm %s--addr %s",
            name.text, options_tls_given(), address);
    } else if (view->leader != NULL && !takes_part(status->role)) {
        add(problems, "node %s does not follow the leader: %s", name.text, status->role);
    } else if (view->leader != NULL && strcmp(status->shard, view->shard) != 0) {
        add(problems, "node %s does not answer as a part of its shard: it is catching up, or the shard has lost data",
            name.text);
    } else if (status->is_loading && view->leader != NULL) {
        add(problems, "node %s replays its log, and its clients get -LOADING", name.text);
    } else if (status->refuses_keys) {
        address_format(address, &node->member.address);
        add(problems,
            "node %s refuses the keys of a prefix: see lockstep job list, and lockstep prefix list %s--addr %s",
            name.text, options_tls_given(), address);
    }
}

static void duplicate_check(const struct cluster_view *view, const struct cluster_node *node, json_t *problems)
{
    char address[ADDRESS_TEXT_MAX];

    for (const struct cluster_node *witness = view->nodes; witness < view->nodes + view->n; witness++) {
        const struct node_member *member = witness->up ? node_status_member(&witness->status, node->member.id) : NULL;
        if (member != NULL && member->has_duplicate) {
            address_format(address, &node->member.address);
            add(problems,
                "node %s has a duplicate, which runs with a copy of its data directory. Stop the process that is "
                "not at %s: the log of node %s has its address",
                NODE_NAME(node->member.id, view->shard), address, NODE_NAME(witness->member.id, view->shard));
            return;
        }
    }
}

static void group_check(const struct cluster_view *view, const char *name, json_t *problems)
{
    const struct cluster_node *end = view->nodes + view->n;
    bool is_led = false;

    for (const struct cluster_node *node = view->nodes; node < end; node++) {
        const struct node_group *group = node->up ? node_status_group(&node->status, name) : NULL;
        is_led = is_led || (group != NULL && strcmp(group->role, "leader") == 0);
    }
    if (!is_led) {
        add(problems, "group %s%s%s has no leader", name, view->shard[0] != '\0' ? " of shard " : "", view->shard);
    }
    for (const struct cluster_node *node = view->nodes; node < end && is_led; node++) {
        const struct node_group *group = node_status_group(&node->status, name);
        if (node->up && takes_part(node->status.role) && (group == NULL || !takes_part(group->role))) {
            add(problems, "node %s does not follow the leader of group %s: %s", NODE_NAME(node->member.id, view->shard),
                name,
                group != NULL ? group->role
                              : "it has no copy. Unless lockstep job list shows a job that adds the group, repeat its "
                                "lockstep group add");
        } else if (node->up && group != NULL && group->n_members == 0 && group->copy > 1) {
            add(problems,
                "node %s has an empty copy of group %s. If that lasts, and lockstep job list shows no job for it, run: "
                "lockstep group repair %s %s",
                NODE_NAME(node->member.id, view->shard), name, name, NODE_NAME(node->member.id, view->shard));
        }
    }
}

static void shard_check_health(const struct cluster_status *cluster_status, const struct cluster_status_shard *shard,
                               json_t *problems)
{
    const struct cluster_view *view = &shard->view;
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    const unsigned n = cluster_view_groups(view, names);
    const size_t before = json_array_size(problems);
    bool lacks_host = false;

    if (view->leader == NULL) {
        add(problems, "no leader%s%s", view->shard[0] != '\0' ? " in shard " : "", view->shard);
    }
    for (unsigned i = 0; i < view->n; i++) {
        if (hosts_is_down(cluster_status, &view->nodes[i])) {
            lacks_host = true;
        } else {
            node_check(view, &view->nodes[i], problems);
        }
        duplicate_check(view, &view->nodes[i], problems);
    }
    for (unsigned g = 0; g < n && names[0][0] != '\0'; g++) {
        group_check(view, names[g], problems);
    }
    if (quorum_lacks_voter(view)) {
        add(problems, "%s%s lacks a voter until the replacement is finished",
            view->shard[0] != '\0' ? "shard " : "the cluster", view->shard);
    }
    const bool is_explained = lacks_host || json_array_size(problems) > before;
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n && !is_explained; node++) {
        if (node->up && node->status.not_ready[0] != '\0') {
            add(problems, "node %s is %s", NODE_NAME(node->member.id, view->shard), node->status.not_ready);
        }
    }
    if (!lacks_host && json_array_size(problems) == before && shard->row != NULL &&
        !object_is(shard->row, "state", "up")) {
        add(problems, "the nodes of shard %s answer here, but the cluster lists it as %s", view->shard,
            object_text(shard->row, "state"));
    }
}

json_t *health_problems(const struct cluster_status *cluster_status)
{
    json_t *problems = json_array();

    hosts_add_problems(cluster_status, problems);
    for (unsigned i = 0; i < cluster_status->n; i++) {
        shard_check_health(cluster_status, &cluster_status->shards[i], problems);
    }
    if (shard_list_has_wrong_owners(cluster_status->list)) {
        add(problems, "not every slot has exactly one owner");
    }
    if (!cluster_status->is_complete && cluster_status->error[0] != '\0') {
        add(problems, "%s", cluster_status->error);
    } else if (json_array_size(problems) == 0 && object_is(cluster_status->list, "state", "unknown")) {
        add(problems, "shard %s gets no answer from the leader of the first shard", cluster_status->own->view.shard);
    }
    return problems;
}

/* Returns the lower of two feature levels, ignoring 0, which means unknown. */
static uint64_t lower(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

struct levels health_levels(const struct cluster_status *cluster_status)
{
    struct levels levels = {0};
    bool all_up = cluster_status->is_complete;

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct node_status *status = &at.node->status;
        if (!at.node->up) {
            all_up = false;
            continue;
        }
        levels.known_by_all = lower(levels.known_by_all, status->feature_level_max);
        levels.known_by_any =
            status->feature_level_max > levels.known_by_any ? status->feature_level_max : levels.known_by_any;
        /* A follower that replays its log passes through old levels. */
        levels.used = lower(levels.used, strcmp(status->role, "leader") == 0 ? status->feature_level : 0);
        for (const struct node_group *group = status->groups; group < status->groups + status->n_groups; group++) {
            levels.used = lower(levels.used, strcmp(group->role, "leader") == 0 ? group->feature_level : 0);
        }
    }
    levels.known_by_all = all_up ? levels.known_by_all : 0;
    return levels;
}

/* Further shards repeat what the first one has reported, so they count only while it is down. */
struct backup_times health_backup_times(const struct cluster_status *cluster_status)
{
    const bool has_first = cluster_view_best_node(&cluster_status->shards[0].view) != NULL;
    struct backup_times newest = {0};

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at) && (at.shard == 0 || !has_first);) {
        const struct node_status *status = &at.node->status;
        if (at.node->up && status->restore_point_s > newest.point.time_s) {
            newest.point = (struct aged){status->restore_point_s, status->restore_point_age_s};
        }
        if (at.node->up && status->rehearsal_s > newest.rehearsal.time_s) {
            newest.rehearsal = (struct aged){status->rehearsal_s, status->rehearsal_age_s};
        }
    }
    return newest;
}
