#include "cmd/topology/report/status.h"

#include <stdio.h>

#include "cmd/topology/report/object.h"

static bool get_u64(const json_t *object, const char *name, uint64_t *value)
{
    const json_t *field = json_object_get(object, name);
    if (!json_is_integer(field) || json_integer_value(field) < 0) {
        return false;
    }
    *value = (uint64_t)json_integer_value(field);
    return true;
}

static bool get_address(const json_t *object, const char *name, struct address *address)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL && text[0] != '\0' && option_address_parse(text, address);
}

static bool members_read(const json_t *array, struct node_status *status)
{
    size_t n = json_array_size(array);
    if (n > NODE_STATUS_MEMBERS_MAX) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        const json_t *object = json_array_get(array, i);
        struct node_member *member = &status->members[i];
        member->voter = json_is_true(json_object_get(object, "voter"));
        member->is_linked = json_is_true(json_object_get(object, "connected"));
        member->has_duplicate = json_is_true(json_object_get(object, "duplicate"));
        if (!get_u64(object, "id", &member->id) || !get_address(object, "address", &member->address)) {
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
        (void)get_u64(reads, read_names[i], &status->reads[i]);
    }
    (void)get_u64(root, "local_left_us", &status->local_left_us);
    (void)get_u64(root, "exposed", &status->exposed);
    (void)get_u64(root, "transfers", &status->transfers);
}

static void handover_read(const json_t *object, struct node_handover *handover)
{
    (void)get_u64(object, "to", &handover->to);
    (void)get_u64(object, "time_ms", &handover->time_ms);
    object_copy_text(object, "why", handover->why, sizeof handover->why);
    object_copy_text(object, "group", handover->group, sizeof handover->group);
}

static bool status_read(const json_t *root, struct node_status *status)
{
    const char *role = json_string_value(json_object_get(root, "role"));
    if (role == NULL || strlen(role) >= sizeof(status->role)) {
        return false;
    }
    memcpy(status->role, role, strlen(role) + 1);
    reads_read(root, status);
    object_copy_text(root, "refused_why", status->refused_why, sizeof status->refused_why);
    object_copy_text(root, "not_ready", status->not_ready, sizeof status->not_ready);
    (void)get_u64(root, "refused_by", &status->refused_by);
    object_copy_text(root, "prefix_read_modes", status->prefix_read_modes, sizeof status->prefix_read_modes);
    object_copy_text(root, "cluster", status->cluster, sizeof status->cluster);
    object_copy_text(root, "shard", status->shard, sizeof status->shard);
    object_copy_text(root, "version", status->version, sizeof status->version);
    uint64_t port = 0;
    status->peer_port = get_u64(root, "peer_port", &port) && port <= 65535 ? (unsigned)port : 0;
    (void)get_u64(root, "election_timeout_ms", &status->election_timeout_ms);
    (void)get_u64(root, "election_timeout_next_ms", &status->election_timeout_next_ms);
    (void)get_u64(root, "feature_level", &status->feature_level);
    (void)get_u64(root, "feature_level_max", &status->feature_level_max);
    (void)get_u64(root, "restore_point_s", &status->restore_point_s);
    (void)get_u64(root, "restore_point_age_s", &status->restore_point_age_s);
    (void)get_u64(root, "rehearsal_s", &status->rehearsal_s);
    (void)get_u64(root, "rehearsal_age_s", &status->rehearsal_age_s);
    (void)get_u64(root, "memory_claim", &status->memory_claim_bytes);
    (void)get_u64(root, "host_memory", &status->host_memory_bytes);
    const json_t *cross = json_object_get(root, "cross_shard");
    (void)get_u64(cross, "routed", &status->routed);
    (void)get_u64(cross, "crossing", &status->crossing);
    (void)get_u64(cross, "locked_slots", &status->locked_slots);
    (void)get_u64(cross, "locked_s", &status->locked_s);
    object_copy_text(cross, "locked_by", status->locked_by, sizeof status->locked_by);
    const json_t *stalls = json_object_get(root, "stalls");
    (void)get_u64(stalls, "pipeline_waits", &status->stalls.pipeline_waits);
    (void)get_u64(stalls, "pipeline_us", &status->stalls.pipeline_us);
    (void)get_u64(stalls, "script_us", &status->stalls.script_us);
    node_merge_read(json_object_get(root, "merge"), &status->merge);
    status->damage = node_damage_read(root);
    node_spares_read(root, &status->spares);
    status->history = node_history_id_read(root);
    node_founding_read(root, &status->founding);
    handover_read(json_object_get(root, "handover"), &status->handover);
    (void)get_u64(root, "process", &status->process);
    status->age_ms = UINT64_MAX;
    (void)get_u64(root, "age_ms", &status->age_ms);
    status->is_restarting = json_is_true(json_object_get(root, "restarting"));
    status->is_loading = json_is_true(json_object_get(root, "loading"));
    status->refuses_keys = json_is_true(json_object_get(root, "refuses_keys"));
    status->is_unconfirmed = json_is_true(json_object_get(root, "shard_unconfirmed"));
    status->change_pending = json_is_true(json_object_get(root, "change_pending"));
    status->health = health_parse(json_string_value(json_object_get(root, "health")));
    return get_u64(root, "id", &status->id) && get_u64(root, "term", &status->term) &&
           get_u64(root, "leader", &status->leader) && get_u64(root, "commit", &status->commit) &&
           get_u64(root, "applied", &status->applied) && get_u64(root, "last", &status->last) &&
           get_u64(root, "pid", &status->pid) && get_u64(root, "uptime_ms", &status->uptime_ms) &&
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
