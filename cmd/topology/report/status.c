#include "cmd/topology/report/status.h"

#include <stdio.h>

#include "cmd/topology/report/object.h"

static bool members_read(const json_t *array, struct node_status *status)
{
    size_t n = json_array_size(array);
    if (n > NODE_STATUS_MEMBERS_MAX) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        const json_t *object = json_array_get(array, i);
        struct node_member *member = &status->members[i];
        member->voter = object_flag(object, "voter");
        member->is_linked = object_flag(object, "connected");
        member->has_duplicate = object_flag(object, "duplicate");
        if (!object_read_number(object, "id", &member->id) || object_is(object, "address", "") ||
            !option_address_parse(object_text(object, "address"), &member->address)) {
            return false;
        }
        const char *host = object_text(object, "host"); /* older versions send none */
        (void)snprintf(member->place.host, sizeof member->place.host, "%.127s",
                       host[0] != '\0' ? host : member->address.host);
        object_copy_text(object, "zone", member->place.zone, sizeof member->place.zone);
        member->place.pool_nodes = (uint32_t)object_integer(object, "pool_nodes");
    }
    status->n_members = (unsigned)n;
    return true;
}

static const char *const read_names[NODE_STATUS_READS] = {"local",   "waited", "confirmed", "riding",
                                                          "session", "stale",  "too_stale"};

const char *node_status_read_name(unsigned i)
{
    return read_names[i];
}

static void reads_read(const json_t *root, struct node_status *status)
{
    const json_t *reads = json_object_get(root, "reads");
    object_copy_text(root, "local_reads", status->local_reads, sizeof status->local_reads);
    for (unsigned i = 0; i < NODE_STATUS_READS; i++) {
        status->reads[i] = object_number(reads, read_names[i]);
    }
    status->local_left_us = object_number(root, "local_left_us");
    status->exposed = object_number(root, "exposed");
    status->transfers = object_number(root, "transfers");
}

static void handover_read(const json_t *object, struct node_handover *handover)
{
    handover->to = object_number(object, "to");
    handover->time_ms = object_number(object, "time_ms");
    object_copy_text(object, "why", handover->why, sizeof handover->why);
    object_copy_text(object, "group", handover->group, sizeof handover->group);
}

static bool status_read(const json_t *root, struct node_status *status)
{
    reads_read(root, status);
    object_copy_text(root, "refused_why", status->refused_why, sizeof status->refused_why);
    object_copy_text(root, "not_ready", status->not_ready, sizeof status->not_ready);
    status->refused_by = object_number(root, "refused_by");
    object_copy_text(root, "prefix_read_modes", status->prefix_read_modes, sizeof status->prefix_read_modes);
    object_copy_text(root, "cluster", status->cluster, sizeof status->cluster);
    object_copy_text(root, "shard", status->shard, sizeof status->shard);
    object_copy_text(root, "version", status->version, sizeof status->version);
    status->peer_port = object_number(root, "peer_port") <= 65535 ? (unsigned)object_number(root, "peer_port") : 0;
    status->election_timeout_ms = object_number(root, "election_timeout_ms");
    status->election_timeout_next_ms = object_number(root, "election_timeout_next_ms");
    status->feature_level = object_number(root, "feature_level");
    status->feature_level_max = object_number(root, "feature_level_max");
    status->restore_point_s = object_number(root, "restore_point_s");
    status->restore_point_age_s = object_number(root, "restore_point_age_s");
    status->rehearsal_s = object_number(root, "rehearsal_s");
    status->rehearsal_age_s = object_number(root, "rehearsal_age_s");
    status->memory_claim_bytes = object_number(root, "memory_claim");
    status->host_memory_bytes = object_number(root, "host_memory");
    status->groups_max = object_number(root, "groups_max");
    status->groups_max_node = object_number(root, "groups_max_node");
    const json_t *cross = json_object_get(root, "cross_shard");
    status->routed = object_number(cross, "routed");
    status->crossing = object_number(cross, "crossing");
    status->locked_slots = object_number(cross, "locked_slots");
    status->locked_s = object_number(cross, "locked_s");
    object_copy_text(cross, "locked_by", status->locked_by, sizeof status->locked_by);
    const json_t *stalls = json_object_get(root, "stalls");
    status->stalls.pipeline_waits = object_number(stalls, "pipeline_waits");
    status->stalls.pipeline_us = object_number(stalls, "pipeline_us");
    status->stalls.script_us = object_number(stalls, "script_us");
    node_merge_read(json_object_get(root, "merge"), &status->merge);
    status->damage = node_damage_read(root);
    node_spares_read(root, &status->spares);
    status->history = node_history_id_read(root);
    node_founding_read(root, &status->founding);
    handover_read(json_object_get(root, "handover"), &status->handover);
    status->process = object_number(root, "process");
    status->age_ms = UINT64_MAX;
    (void)object_read_number(root, "age_ms", &status->age_ms);
    status->is_restarting = object_flag(root, "restarting");
    status->is_loading = object_flag(root, "loading");
    status->refuses_keys = object_flag(root, "refuses_keys");
    status->is_unconfirmed = object_flag(root, "shard_unconfirmed");
    status->change_pending = object_flag(root, "change_pending");
    status->health = health_parse(json_string_value(json_object_get(root, "health")));
    return object_read_text(root, "role", status->role, sizeof status->role) &&
           object_read_number(root, "id", &status->id) && object_read_number(root, "term", &status->term) &&
           object_read_number(root, "leader", &status->leader) && object_read_number(root, "commit", &status->commit) &&
           object_read_number(root, "applied", &status->applied) && object_read_number(root, "last", &status->last) &&
           object_read_number(root, "pid", &status->pid) && object_read_number(root, "uptime_ms", &status->uptime_ms) &&
           members_read(json_object_get(root, "members"), status) &&
           node_groups_read(json_object_get(root, "groups"), status->groups, &status->n_groups);
}

bool node_status_parse(const char *text, size_t len, struct node_status *status, char error[NODE_STATUS_ERROR_MAX])
{
    json_error_t json_error;
    json_t *root = json_loadb(text, len, 0, &json_error);
    memset(status, 0, sizeof(*status));
    bool ok = root != NULL && status_read(root, status);
    if (!ok) {
        snprintf(error, NODE_STATUS_ERROR_MAX, "its reply to LOCKSTEP STATUS makes no sense: %.150s",
                 root == NULL ? json_error.text : "a field is missing or of the wrong kind");
    }
    json_decref(root);
    return ok;
}

const struct node_member *node_status_member(const struct node_status *status, uint64_t id)
{
    for (unsigned i = 0; i < status->n_members; i++) {
        if (status->members[i].id == id) {
            return &status->members[i];
        }
    }
    return NULL;
}

bool node_status_has_hung_disk(const struct node_status *status)
{
    bool hangs = status->health == HEALTH_HUNG_DISK;

    for (unsigned g = 0; g < status->n_groups; g++) {
        hangs = hangs || status->groups[g].health == HEALTH_HUNG_DISK;
    }
    return hangs;
}

/* With regions, a first group with another uuid has taken the place of a lost one. */
bool node_status_histories_differ(const struct node_status *a, const struct node_status *b)
{
    return history_ids_differ(a->history.id, b->history.id) &&
           (strcmp(a->cluster, b->cluster) == 0 || (a->n_groups == 0 && b->n_groups == 0));
}
