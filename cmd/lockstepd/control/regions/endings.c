#include "cmd/lockstepd/control/regions/endings.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "cmd/files/merge_uuid.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/control/regions/share_recipient.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "store/arg.h"
#include "store/merge_slots.h"

static struct store_merge_origin entry_of(const struct store_merge_info *info, uint32_t origin)
{
    for (unsigned i = 0; i < info->n_origins; i++) {
        if (info->origins[i].origin == origin) {
            return info->origins[i];
        }
    }
    return (struct store_merge_origin){.origin = origin};
}

/* --- Retiring origins --------------------------------------------------------------------------------------------- */

/* Builds the uuid of the merge group with this origin. `own` is any merge group, and supplies the shared bytes. */
static void uuid_of(struct group *own, uint32_t origin, uint8_t uuid[16])
{
    memcpy(uuid, group_uuid(own), MERGE_UUID_SHARED);
    for (unsigned i = MERGE_UUID_SHARED; i < 16; i++) {
        uuid[i] = (uint8_t)(origin >> 8 * (15 - i));
    }
}

static bool is_closed(struct node *node, struct group *own, uint32_t origin)
{
    uint8_t uuid[16];
    bool found = false;

    uuid_of(own, origin, uuid);
    for (unsigned i = 0; i < node_groups(node) && !found; i++) {
        found = successor_is_recorded(node_group(node, i), uuid);
    }
    return found;
}

/* Returns an origin that some copy knows, whose group is closed, and that `own` has not retired, or 0 if none is. */
static uint32_t next_to_retire(struct node *node, struct group *own)
{
    struct store_merge_info known, other;

    store_merge_info(group_store(own), &known);
    if (known.origin != store_merge_origin_of(group_uuid(own))) {
        return 0;
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        store_merge_info(group_store(node_group(node, i)), &other);
        for (unsigned k = 0; k < other.n_origins; k++) {
            const uint32_t origin = other.origins[k].origin;
            if (origin != known.origin && !entry_of(&known, origin).is_retired && is_closed(node, own, origin)) {
                return origin;
            }
        }
    }
    return 0;
}

static void retire_next(struct node *node, struct group *own)
{
    const uint32_t origin = next_to_retire(node, own);
    char text[16];

    if (origin != 0) {
        (void)snprintf(text, sizeof text, "%" PRIu32, origin);
        const struct iovec argv[] = {arg_of(STORE_MERGE_COMMAND), arg_of("retire"), arg_of(text)};
        (void)executor_command(group_executor(own), argv, 3, EXECUTOR_DROP); /* the next tick retries */
    }
}

/* Stops a merge group whose region has no nodes from executing writes, by making it await a wrong origin. A removed
 * node may still forward some. */
static void block_if_no_nodes(struct node *node, struct group *group)
{
    const uint32_t origin = store_merge_origin_of(group_uuid(group)), other = origin == 1 ? 2 : 1;

    executor_await_origin(group_executor(group), merge_group_has_region(node, group) ? origin : other);
}

/* Proposes the recipients of retired origins' shares. The record of a removed group's end names the recipient of its
 * shares, so no interruption can separate the two. */
static void propose_recipients(struct node *node, struct group *copy)
{
    struct store_merge_info info;
    uint8_t uuid[16];
    uint32_t decided;

    store_merge_info(group_store(copy), &info);
    for (const struct store_merge_origin *o = info.origins; o < info.origins + info.n_origins; o++) {
        if (!o->is_retired || o->has_heir) {
            continue;
        }
        uuid_of(copy, o->origin, uuid);
        const uint32_t heir = successor_share_recipient(node_first_group(node), uuid);
        if (heir != 0 && !share_recipient_find(node, o->origin, &decided)) {
            share_recipient_propose(node, o->origin, heir);
        }
    }
}

void endings_tick(struct node *node)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if (group_merges(group) && !group_is_retired(group) && replica_is_leader(group_replica(group))) {
            block_if_no_nodes(node, group);
            retire_next(node, group);
        }
        if (group_merges(group) && replica_is_leader(group_replica(node_first_group(node)))) {
            propose_recipients(node, group);
        }
    }
}

/* --- Room for origins --------------------------------------------------------------------------------------------- */

/* A set of origins, capped at one more than a merge group can track. */
struct origins {
    uint32_t at[STORE_MERGE_ORIGINS_MAX + 1];
    unsigned n;
};

static void origins_add(struct origins *all, uint32_t origin)
{
    unsigned i = 0;

    while (i < all->n && all->at[i] != origin) {
        i++;
    }
    if (i == all->n && all->n <= STORE_MERGE_ORIGINS_MAX) {
        all->at[all->n++] = origin;
    }
}

bool ending_origin_fits(struct node *node, const char *name, const uint8_t uuid[16])
{
    struct addition missing[CONFIG_GROUPS_MAX];
    const unsigned n_missing = additions_missing(node, missing);
    struct origins all = {.at = {store_merge_origin_of(uuid)}, .n = 1};
    struct store_merge_info info;
    struct successor s;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        store_merge_info(group_store(group), &info);
        for (unsigned k = 0; k < info.n_origins; k++) {
            origins_add(&all, info.origins[k].origin);
        }
        if (group_merges(group) && strcmp(group_name(group), name) != 0) { /* it may not have begun yet */
            origins_add(&all, store_merge_origin_of(successor_find(node, i, &s) ? s.uuid : group_uuid(group)));
        }
    }
    for (unsigned i = 0; i < n_missing; i++) {
        if (store_is_merge_group(missing[i].name) && strcmp(missing[i].name, name) != 0) {
            origins_add(&all, store_merge_origin_of(missing[i].uuid));
        }
    }
    return all.n <= STORE_MERGE_ORIGINS_MAX;
}

/* --- The end of a group ------------------------------------------------------------------------------------------- */

/* Each group seals by itself, so a sealed entry says nothing about what the other one lacks. */
bool ending_is_merged(struct group *from, struct group *into)
{
    struct store_merge_info source, target;
    struct replica_info info;

    /* The groups have different slots. A voter waits until the balancer aligns them; a lost region never will be. */
    if (!store_merge_same_slots(group_store(from), group_store(into))) {
        return !replica_is_voter(group_replica(from)) && !replica_is_loading(group_replica(from));
    }
    replica_info(group_replica(from), &info);
    bool covers =
        !replica_is_loading(group_replica(from)) && (info.role != REPLICA_LEADER || info.applied == info.last);
    store_merge_info(group_store(from), &source);
    store_merge_info(group_store(into), &target);
    for (unsigned i = 0; i < source.n_origins && covers; i++) {
        const struct store_merge_origin *entry = &source.origins[i];
        const uint64_t needed = entry->origin == source.origin && entry->timestamp > source.last_write
                                    ? source.last_write
                                    : entry->timestamp;
        covers = needed == STORE_MERGE_SEALED || entry_of(&target, entry->origin).timestamp >= needed;
    }
    return covers;
}

/* A group is dropped only once the first group has its tombstone. Before that, the node would add it again. */
unsigned ending_find(struct node *node)
{
    struct group *first = node_first_group(node);

    for (unsigned i = 1; i < node_groups(node) && !group_is_retired(first); i++) {
        struct group *group = node_group(node, i);
        if (group_is_retired(group) && successor_is_tombstone(first, group_uuid(group))) {
            return i;
        }
    }
    return node_groups(node);
}

bool ending_drop(struct node *node, unsigned i)
{
    const char *dir = node_config(node)->dir, *name = group_name(node_group(node, i));
    struct group_list list;
    unsigned kept = 0;

    errno = EINVAL; /* if the list is damaged */
    if (group_list_read(dir, &list) != GROUP_LIST_OK) {
        return false;
    }
    for (unsigned k = 0; k < list.n; k++) {
        if (strcmp(list.groups[k].name, name) != 0) {
            list.groups[kept++] = list.groups[k];
        }
    }
    list.n = kept;
    if (!group_list_write(dir, &list)) {
        return false;
    }
    node_log(node, LOG_LEVEL_WARNING, "%s: restarting without this group, which has ended. Its files stay in %s", name,
             group_dir(node_group(node, i)));
    return true;
}
