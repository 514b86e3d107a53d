#include "cmd/topology/report/node_groups.h"

#include <string.h>

#include "cmd/topology/report/node_history.h"

static bool text_read(const json_t *object, const char *field, char *text, size_t size)
{
    const char *value = json_string_value(json_object_get(object, field));

    if (value == NULL || strlen(value) >= size) {
        return false;
    }
    memcpy(text, value, strlen(value) + 1);
    return true;
}

static bool number_read(const json_t *object, const char *field, uint64_t *number)
{
    const json_t *value = json_object_get(object, field);

    *number = json_is_integer(value) ? (uint64_t)json_integer_value(value) : 0;
    return json_is_integer(value) && json_integer_value(value) >= 0;
}

static bool members_read(const json_t *array, struct node_group *group)
{
    group->n_members = (unsigned)json_array_size(array);
    if (json_array_size(array) > NODE_GROUP_MEMBERS_MAX) {
        return false;
    }
    for (unsigned i = 0; i < group->n_members; i++) {
        const json_t *object = json_array_get(array, i);
        struct group_member *member = &group->members[i];
        member->voter = json_is_true(json_object_get(object, "voter"));
        member->copy = (unsigned)json_integer_value(json_object_get(object, "copy"));
        (void)number_read(object, "rtt_us", &member->rtt_us);
        member->heard = json_is_true(json_object_get(object, "heard"));
        member->restarting = json_is_true(json_object_get(object, "restarting"));
        if (!number_read(object, "id", &member->id) ||
            !text_read(object, "region", member->region, sizeof member->region)) {
            return false;
        }
    }
    return true;
}

/* Versions that can't replace lost groups don't send these fields. */
static void lineage_read(const json_t *object, struct node_group *group)
{
    const json_t *successor = json_object_get(object, "successor");
    struct group_successor *s = &group->successor;

    group->copy = (unsigned)json_integer_value(json_object_get(object, "copy"));
    (void)number_read(object, "last_term", &group->last_term);
    (void)number_read(object, "time_ms", &group->time_ms);
    if (text_read(successor, "uuid", s->uuid, sizeof s->uuid) &&
        text_read(successor, "home", s->home, sizeof s->home)) {
        (void)number_read(successor, "source", &s->source);
        (void)number_read(successor, "generations", &s->generations);
        s->is_agreed = json_is_true(json_object_get(successor, "agreed"));
        s->runs = json_is_true(json_object_get(successor, "runs"));
    }
}

static bool group_read(const json_t *object, struct node_group *group)
{
    char survives[16], reads[16];

    *group = (struct node_group){0};
    if (!text_read(object, "name", group->name, sizeof group->name) ||
        !text_read(object, "home", group->home, sizeof group->home) ||
        !text_read(object, "role", group->role, sizeof group->role) ||
        !text_read(object, "survives", survives, sizeof survives) || !text_read(object, "reads", reads, sizeof reads) ||
        !number_read(object, "leader", &group->leader) || !number_read(object, "term", &group->term)) {
        return false;
    }
    (void)text_read(object, "move", group->move, sizeof group->move);
    (void)text_read(object, "move_waits", group->move_waits, sizeof group->move_waits);
    (void)number_read(object, "commit", &group->commit);
    (void)number_read(object, "applied", &group->applied);
    (void)number_read(object, "last", &group->last);
    group->health = health_parse(json_string_value(json_object_get(object, "health")));
    (void)number_read(object, "feature_level", &group->feature_level);
    (void)number_read(object, "election_timeout_ms", &group->election_timeout_ms);
    if (!number_read(object, "election_timeout_next_ms", &group->election_timeout_next_ms)) {
        group->election_timeout_next_ms = group->election_timeout_ms;
    }
    (void)text_read(object, "cluster", group->cluster, sizeof group->cluster);
    group->survives_region = strcmp(survives, "region") == 0;
    group->reads_everywhere = strcmp(reads, "everywhere") == 0;
    group->is_sharded = json_is_true(json_object_get(object, "sharded"));
    group->change_pending = json_is_true(json_object_get(object, "change_pending"));
    if (!number_read(object, "age_ms", &group->age_ms)) {
        group->age_ms = UINT64_MAX;
    }
    group->history = node_history_id_read(object);
    group->repair = node_repair_read(object);
    lineage_read(object, group);
    return members_read(json_object_get(object, "members"), group);
}

bool node_groups_read(const json_t *array, struct node_group groups[NODE_GROUPS_MAX], unsigned *n)
{
    *n = (unsigned)json_array_size(array);
    if (json_array_size(array) > NODE_GROUPS_MAX) {
        *n = 0;
        return false;
    }
    for (unsigned i = 0; i < *n; i++) {
        if (!group_read(json_array_get(array, i), &groups[i])) {
            *n = 0;
            return false;
        }
    }
    return true;
}

bool node_group_is_loading(const struct node_group *group)
{
    return strcmp(group->role, "loading") == 0;
}

const struct group_member *node_group_member(const struct node_group *group, uint64_t id)
{
    for (unsigned i = 0; group != NULL && i < group->n_members; i++) {
        if (group->members[i].id == id) {
            return &group->members[i];
        }
    }
    return NULL;
}

const char *node_group_region(const struct node_group *group, uint64_t id)
{
    const struct group_member *member = node_group_member(group, id);

    return member != NULL ? member->region : "";
}
