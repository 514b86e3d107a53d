#include "cmd/lockstep/cluster/status/report.h"

#include "cmd/lockstep/cluster/status/advice.h"
#include "cmd/lockstep/cluster/status/crossing.h"
#include "cmd/lockstep/cluster/status/health.h"
#include "cmd/lockstep/format.h"

static json_t *node_json(const struct cluster_view *view, const struct cluster_node *node)
{
    char address[ADDRESS_TEXT_MAX];
    address_format(address, &node->member.address);
    const struct node_status *status = &node->status;
    if (!node->up) {
        return json_pack("{s:I, s:s, s:n, s:s, s:n, s:n, s:n, s:n, s:n, s:n, s:n, s:n, s:n, s:n, s:n, s:s}", "id",
                         (json_int_t)node->member.id, "address", address, "pid", "role", "down", "term", "commit",
                         "applied", "last", "lag", "uptime_ms", "local_reads", "local_left_us", "exposed", "transfers",
                         "reads", "error", node->error);
    }
    json_t *lag = view->leader == NULL ? json_null() : json_integer((json_int_t)cluster_view_lag(view, node));
    json_t *reads = json_object();
    for (unsigned i = 0; i < NODE_STATUS_READS; i++) {
        json_object_set_new(reads, node_status_read_name(i), json_integer((json_int_t)status->reads[i]));
    }
    json_t *object = json_pack("{s:I, s:s, s:I, s:s, s:I, s:I, s:I, s:I, s:o, s:I, s:s, s:I, s:I, s:I, s:o}", "id",
                               (json_int_t)node->member.id, "address", address, "pid", (json_int_t)status->pid, "role",
                               status->role, "term", (json_int_t)status->term, "commit", (json_int_t)status->commit,
                               "applied", (json_int_t)status->applied, "last", (json_int_t)status->last, "lag", lag,
                               "uptime_ms", (json_int_t)status->uptime_ms, "local_reads", status->local_reads,
                               "local_left_us", (json_int_t)status->local_left_us, "exposed",
                               (json_int_t)status->exposed, "transfers", (json_int_t)status->transfers, "reads", reads);
    if (strcmp(status->role, "refused") == 0) {
        json_object_set_new(object, "refused_why", json_string(status->refused_why));
    }
    if (status->handover.to != 0) {
        json_object_set_new(object, "handover",
                            json_pack("{s:I, s:I, s:s, s:s}", "to", (json_int_t)status->handover.to, "time_ms",
                                      (json_int_t)status->handover.time_ms, "group", status->handover.group, "why",
                                      status->handover.why));
    }
    return object;
}

static const char *or_null(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

static json_t *number_or_null(uint64_t number)
{
    return number != 0 ? json_integer((json_int_t)number) : json_null();
}

static json_t *shard_json(const struct cluster_view *view)
{
    const struct cluster_node *speaker = cluster_view_best_node(view);
    json_t *nodes = json_array();

    for (unsigned i = 0; i < view->n; i++) {
        const struct cluster_node *node = &view->nodes[i];
        json_t *object = json_pack("{s:s, s:s?, s:s?, s:s?}", "name", NODE_NAME(node->member.id, view->shard), "shard",
                                   or_null(view->shard), "region", or_null(cluster_view_region(view, node->member.id)),
                                   "version", node->up ? or_null(node->status.version) : NULL);
        (void)json_object_update_new(object, node_json(view, node));
        (void)json_object_update_new(object, json_pack("{s:s, s:s?}", "host", node_member_host(&node->member), "zone",
                                                       or_null(node->member.place.zone)));
        (void)json_object_set_new(object, "health",
                                  node->up && node->status.health != HEALTH_UNKNOWN
                                      ? json_string(health_name(node->status.health))
                                      : json_null());
        (void)json_object_set_new(object, "damage", node->up ? node_damage_json(&node->status.damage) : json_null());
        (void)json_array_append_new(nodes, object);
    }
    json_t *shard = json_pack("{s:o, s:o}", "leader",
                              number_or_null(view->leader != NULL ? view->leader->member.id : 0), "nodes", nodes);
    (void)json_object_update_new(
        shard, node_spares_json(speaker != NULL ? &speaker->status.spares : &(struct node_spares){0}));
    return shard;
}

static json_t *aged_json(struct aged aged)
{
    return aged.time_s == 0
               ? json_null()
               : json_pack("{s:I, s:I}", "time_s", (json_int_t)aged.time_s, "age_s", (json_int_t)aged.age_s);
}

/* `leader` and `nodes` are those of the shard that was asked, since programs look nodes up there by their ids. */
json_t *status_report_json(const struct status_report *report)
{
    const struct cluster_status *cluster_status = report->cluster_status;
    const struct levels levels = health_levels(cluster_status);
    const struct backup_times backups = health_backup_times(cluster_status);
    json_t *root = shard_json(&cluster_status->own->view), *sharding = json_deep_copy(cluster_status->list),
           *all = json_array();

    for (unsigned i = 0; i < cluster_status->n; i++) {
        json_t *shard = shard_json(&cluster_status->shards[i].view);
        (void)json_array_extend(all, json_object_get(shard, "nodes"));
        (void)json_object_set_new(json_array_get(json_object_get(sharding, "shards"), i), "status", shard);
    }
    (void)json_object_set_new(sharding, "own", json_string(cluster_status->own->view.shard));
    crossing_add_json(cluster_status, sharding);
    (void)json_object_update_new(root, json_pack("{s:o, s:b, s:O, s:O, s:o, s:o, s:o*}", "all_nodes", all, "healthy",
                                                 json_array_size(report->problems) == 0, "problems", report->problems,
                                                 "warnings", report->warnings, "feature_level",
                                                 number_or_null(levels.used), "feature_level_max",
                                                 number_or_null(levels.known_by_all), "sharding", sharding));
    (void)json_object_set_new(root, "restore_point", aged_json(backups.point));
    (void)json_object_set_new(root, "rehearsal", aged_json(backups.rehearsal));
    (void)json_object_set_new(root, "advice", advice_find(cluster_status));
    return root;
}
