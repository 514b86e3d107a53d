#include "cmd/lockstep/cluster/regions/ending.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/files/merge_uuid.h"

#define SHARED_DIGITS (2 * (size_t)MERGE_UUID_SHARED)

static const struct node_group *answer_of(const struct cluster_node *node, const char *name)
{
    return node->up ? node_status_group(&node->status, name) : NULL;
}

static bool has_ended(const struct node_group *said)
{
    return said != NULL && merge_uuid_text_is_tombstone(said->successor.uuid);
}

const struct region *ending_living_region(const struct regions *regions, const char *name)
{
    for (unsigned i = 0; i < regions->n; i++) {
        if (regions->list[i].up > 0 && region_has_merge_group(regions->list[i].name, name)) {
            return &regions->list[i];
        }
    }
    return NULL;
}

bool ending_has_heir(const struct cluster_view *view, const struct regions *regions, const char *name)
{
    for (unsigned g = 0; g < regions->n_groups; g++) {
        const char *other = regions->groups[g].state->name;
        if (store_is_merge_group(other) && strcmp(other, name) != 0 && regions->groups[g].is_served &&
            (regions->groups[g].outdated != 0 || !ending_has_begun(view, other, NULL))) {
            return true;
        }
    }
    return false;
}

/* The node's copy may be of an earlier group than the one that has ended, but the tombstone has the origin. */
bool ending_has_begun(const struct cluster_view *view, const char *name, char uuid[NODE_GROUP_UUID_BYTES])
{
    for (unsigned i = 0; i < view->n; i++) {
        const struct node_group *said = answer_of(&view->nodes[i], name);
        if (has_ended(said) && uuid != NULL) {
            memcpy(uuid, said->successor.uuid, NODE_GROUP_UUID_BYTES);
            memcpy(uuid, said->cluster, SHARED_DIGITS);
        }
        if (has_ended(said)) {
            return true;
        }
    }
    return false;
}

enum ending_progress ending_ask(const struct ending *e, const struct region_group *into, const struct address *address)
{
    const char *const words[] = {"LOCKSTEP", "RECOVER", "MERGED", e->name, "GROUP", into->state->name};
    char reply[LEADER_REPLY_MAX];

    snprintf(e->text, LEADER_REPLY_MAX, "%s merges the last writes of %s", into->state->name, e->name);
    if (address == NULL || !leader_ask(address, e->timeout_ms, 6, words, reply)) {
        return ENDING_UNMERGED;
    }
    if (strcmp(reply, "+OK other slots") == 0) {
        snprintf(e->text, LEADER_REPLY_MAX, "slots of %s move to where %s has them: see `lockstep shard status`",
                 e->name, into->state->name);
        return ENDING_OTHER_SLOTS;
    }
    return strcmp(reply, "+OK") == 0 ? ENDING_MERGED : ENDING_UNMERGED;
}

bool ending_is_merged(const struct ending *e, const struct region_group *into, const struct address *address)
{
    return ending_ask(e, into, address) == ENDING_MERGED;
}

static enum result record(const struct ending *e, const struct region_group *heir)
{
    char tombstone[NODE_GROUP_UUID_BYTES], home[NODE_GROUP_NAME_MAX];
    const char *const words[] = {"CLOSE", e->uuid, tombstone, home};
    const struct steps_record step = {.about = e->name, .words = words, .n = 4, .timeout_ms = e->timeout_ms};

    snprintf(tombstone, sizeof tombstone, MERGE_TOMBSTONE_TEXT "%.8s", e->uuid + SHARED_DIGITS);
    if (heir != NULL) {
        snprintf(home, sizeof home, MERGE_TOMBSTONE_HEIR "%.8s", heir->state->cluster + SHARED_DIGITS);
    } else {
        snprintf(home, sizeof home, "%.*s", (int)strlen(e->name) - 1, e->name);
    }
    return steps_record(e->view, e->regions, &step, e->text);
}

enum result ending_close(const struct ending *e, const struct region_group *heir)
{
    for (unsigned i = 0; i < e->view->n; i++) {
        const struct node_group *said = answer_of(&e->view->nodes[i], e->name);
        if (said != NULL && strcmp(said->cluster, e->uuid) == 0 && !has_ended(said)) {
            return record(e, heir);
        }
    }
    return DONE;
}

/* Has each node that answers caught up with the groups that serve? Then the next one may restart. */
static bool is_calm(const struct ending *e)
{
    for (unsigned i = 0; i < e->view->n; i++) {
        const struct cluster_node *node = &e->view->nodes[i];
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            const struct node_group *said = &node->status.groups[g];
            const struct region_group *group = regions_group(e->regions, said->name);
            if (said->successor.uuid[0] == '\0' && group != NULL && group->is_served && !regions_is_fresh(said)) {
                snprintf(e->text, LEADER_REPLY_MAX, "node %" PRIu64 " catches up with %s", node->member.id, said->name);
                return false;
            }
        }
    }
    return true;
}

enum result ending_drop(const struct ending *e, const struct nodes_up *up)
{
    static const char *const words[] = {"LOCKSTEP", "RECOVER", "RENEW"};
    char reply[LEADER_REPLY_MAX];

    if (!nodes_up_answer(up, e->view, e->text, LEADER_REPLY_MAX) || !is_calm(e)) {
        return WAITS;
    }
    for (unsigned i = 0; i < e->view->n; i++) {
        const struct cluster_node *node = &e->view->nodes[i];
        const struct node_group *said = answer_of(node, e->name);
        if (!has_ended(said)) {
            continue;
        }
        (void)leader_ask(&node->member.address, e->timeout_ms, 3, words, reply);
        /* A group that was lost at the same time lacks the record. If it is the first one, the node waits for that. */
        if (strcmp(reply, "+OK this node restarts") != 0 && !said->successor.is_agreed && record(e, NULL) == REFUSED) {
            return REFUSED;
        }
        snprintf(e->text, LEADER_REPLY_MAX, "node %" PRIu64 " restarts without %s", node->member.id, e->name);
        if (reply[0] == '-' && !leader_ask_again(reply)) {
            snprintf(e->text, LEADER_REPLY_MAX, "node %" PRIu64 ": %.250s", node->member.id, leader_reason(reply));
            return REFUSED;
        }
        return WAITS;
    }
    return DONE;
}
