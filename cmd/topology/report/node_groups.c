#include "cmd/topology/report/node_groups.h"

#include <string.h>

#include "cmd/topology/report/node_history.h"
#include "cmd/topology/report/object.h"

static bool members_read(const json_t *array, struct node_group *group)
{
    group->n_members = (unsigned)json_array_size(array);
    if (json_array_size(array) > NODE_GROUP_MEMBERS_MAX) {
        return false;
    }
    for (unsigned i = 0; i < group->n_members; i++) {
        const json_t *object = json_array_get(array, i);
        struct group_member *member = &group->members[i];
        member->voter = object_flag(object, "voter");
        member->copy = (unsigned)object_integer(object, "copy");
        member->rtt_us = object_number(object, "rtt_us");
        member->heard = object_flag(object, "heard");
        member->restarting = object_flag(object, "restarting");
        if (!object_read_number(object, "id", &member->id) ||
            !object_read_text(object, "region", member->region, sizeof member->region)) {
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

    group->copy = (unsigned)object_integer(object, "copy");
    group->last_term = object_number(object, "last_term");
    group->time_ms = object_number(object, "time_ms");
    if (object_read_text(successor, "uuid", s->uuid, sizeof s->uuid) &&
        object_read_text(successor, "home", s->home, sizeof s->home)) {
        s->source = object_number(successor, "source");
        s->generations = object_number(successor, "generations");
        s->is_agreed = object_flag(successor, "agreed");
        s->runs = object_flag(successor, "runs");
    }
}

static bool group_read(const json_t *object, struct node_group *group)
{
    char survives[16], reads[16];

    *group = (struct node_group){.age_ms = UINT64_MAX};
    if (!object_read_text(object, "name", group->name, sizeof group->name) ||
        !object_read_text(object, "home", group->home, sizeof group->home) ||
        !object_read_text(object, "role", group->role, sizeof group->role) ||
        !object_read_text(object, "survives", survives, sizeof survives) ||
        !object_read_text(object, "reads", reads, sizeof reads) ||
        !object_read_number(object, "leader", &group->leader) || !object_read_number(object, "term", &group->term)) {
        return false;
    }
    (void)object_read_text(object, "move", group->move, sizeof group->move);
    (void)object_read_text(object, "move_waits", group->move_waits, sizeof group->move_waits);
    group->commit = object_number(object, "commit");
    group->applied = object_number(object, "applied");
    group->last = object_number(object, "last");
    group->health = health_parse(json_string_value(json_object_get(object, "health")));
    group->feature_level = object_number(object, "feature_level");
    group->election_timeout_ms = object_number(object, "election_timeout_ms");
    group->election_timeout_next_ms = group->election_timeout_ms;
    (void)object_read_number(object, "election_timeout_next_ms", &group->election_timeout_next_ms);
    (void)object_read_text(object, "cluster", group->cluster, sizeof group->cluster);
    group->survives_region = strcmp(survives, "region") == 0;
    group->reads_everywhere = strcmp(reads, "everywhere") == 0;
    group->is_sharded = object_flag(object, "sharded");
    group->change_pending = object_flag(object, "change_pending");
    (void)object_read_number(object, "age_ms", &group->age_ms);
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
