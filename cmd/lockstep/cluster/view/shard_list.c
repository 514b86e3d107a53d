#include "cmd/lockstep/cluster/view/shard_list.h"

#include <stdio.h>

#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/topology/report/object.h"
#include "store/slot_set.h"

bool cluster_view_confirm_unsharded(const struct cluster_view *view, unsigned timeout_ms,
                                    char error[CONNECTION_ERROR_MAX])
{
    struct node_status status;

    (void)snprintf(error, CONNECTION_ERROR_MAX, "no leader is known");
    if (view->leader == NULL || !node_status_confirm(&view->leader->member.address, "", timeout_ms, &status, error)) {
        return false;
    }
    (void)snprintf(error, CONNECTION_ERROR_MAX, "the cluster has turned out to be sharded: try again");
    return status.shard[0] == '\0';
}

bool cluster_node_knows_shard(const struct cluster_view *view, const struct cluster_node *node)
{
    bool is_known = false;

    for (unsigned i = 0; i < view->n; i++) {
        is_known = is_known || (view->nodes[i].up && view->nodes[i].status.shard[0] != '\0');
    }
    return !is_known || node->status.shard[0] != '\0';
}

json_t *shard_list_get(const struct cluster_view *view, unsigned timeout_ms, char error[CONNECTION_ERROR_MAX])
{
    struct shard_asker asker = {.timeout_ms = timeout_ms, .error = "!no node answers"};

    for (unsigned i = 0; i < view->n && asker.seeds.n < SEEDS_MAX; i++) {
        if (view->nodes[i].up && cluster_node_knows_shard(view, &view->nodes[i])) {
            asker.seeds.at[asker.seeds.n++] = view->nodes[i].member.address;
        }
    }
    json_t *status = shard_ask_status(&asker);
    if (status == NULL) {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "can't get the list of shards: %.250s", leader_reason(asker.error));
    }
    return status;
}

json_t *shard_list_narrow(const json_t *status, const char *group)
{
    json_t *copy = json_deep_copy(status);
    const json_t *shards = json_object_get(copy, "shards");

    for (size_t i = 0; i < json_array_size(shards) && group[0] != '\0'; i++) {
        json_t *shard = json_array_get(shards, i);
        const json_t *groups = json_object_get(shard, "groups");
        for (size_t g = 0; g < json_array_size(groups); g++) {
            json_t *own = json_array_get(groups, g);
            if (object_is(own, "name", group)) {
                (void)json_object_del(own, "name");
                (void)json_object_update(shard, own);
            }
        }
    }
    return copy;
}

bool shard_list_covers_slots(const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    struct slot_set all = {0};
    unsigned sum = 0;

    for (size_t i = 0; i < json_array_size(shards); i++) {
        const char *ranges = object_text(json_array_get(shards, i), "ranges");
        struct slot_set own = {0};
        if (ranges[0] != '\0' && !slot_set_parse(&own, (struct iovec){(void *)(uintptr_t)ranges, strlen(ranges)})) {
            return false;
        }
        sum += slot_set_count(&own);
        for (size_t k = 0; k < sizeof all.words / sizeof all.words[0]; k++) {
            all.words[k] |= own.words[k];
        }
    }
    return sum == KEY_SLOTS && slot_set_count(&all) == KEY_SLOTS;
}

/* True if every slot has an owner in each group. Merge groups are exempt: they follow each other's slot moves, and one
 * that has ended has no slots. */
static bool covers_all_groups(const json_t *status)
{
    const json_t *groups = json_object_get(json_array_get(json_object_get(status, "shards"), 0), "groups");
    bool covers = shard_list_covers_slots(status);

    for (size_t i = 1; covers && i < json_array_size(groups); i++) {
        const char *name = object_text(json_array_get(groups, i), "name");
        json_t *own = shard_list_narrow(status, name);
        covers = group_merges(name) || shard_list_covers_slots(own);
        json_decref(own);
    }
    return covers;
}

bool shard_list_has_wrong_owners(const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    bool is_settled = json_array_size(shards) > 0 && object_is(status, "state", "idle") &&
                      json_array_size(json_object_get(status, "moves")) == 0;

    for (size_t i = 0; i < json_array_size(shards); i++) {
        is_settled = is_settled && object_is(json_array_get(shards, i), "state", "up");
    }
    return is_settled && !covers_all_groups(status);
}

/* Without shards, only the first seed that answers is asked. */
static bool shard_of_seeds(const char *command, const struct seeds *seeds, unsigned timeout_ms,
                           char shard[NODE_SHARD_BYTES])
{
    struct node_status status;
    char error[CONNECTION_ERROR_MAX];
    unsigned first;

    shard[0] = '\0';
    if (!node_status_first(seeds, timeout_ms, &status, &first, error) || status.shard[0] == '\0') {
        return true;
    }
    memcpy(shard, status.shard, NODE_SHARD_BYTES);
    for (unsigned i = first + 1; i < seeds->n; i++) {
        if (node_status_fetch(&seeds->at[i], timeout_ms, &status, error) && status.shard[0] != '\0' &&
            strcmp(status.shard, shard) != 0) {
            fprintf(stderr,
                    "lockstep %s: --addr has nodes of the shards %s and %s, but this command concerns one shard: give "
                    "only nodes of that one\n",
                    command, shard, status.shard);
            return false;
        }
    }
    return true;
}

bool shard_of_seeds_check(const char *command, const struct seeds *seeds, unsigned timeout_ms)
{
    return shard_of_seeds(command, seeds, timeout_ms, (char[NODE_SHARD_BYTES]){0});
}

bool shard_of_seeds_name(const char *command, const struct seeds *seeds, unsigned timeout_ms,
                         char shard[NODE_SHARD_BYTES])
{
    const bool is_one = shard_of_seeds(command, seeds, timeout_ms, shard);

    if (is_one && shard[0] != '\0') {
        fprintf(stderr, "lockstep %s: note: this concerns only the shard %s, that of --addr\n", command, shard);
    }
    return is_one;
}

bool shard_of_seeds_print(const char *command, const struct seeds *seeds, unsigned timeout_ms)
{
    return shard_of_seeds_name(command, seeds, timeout_ms, (char[NODE_SHARD_BYTES]){0});
}
