#include "cmd/lockstepd/control/regions/naming.h"

#include <errno.h>
#include <stdio.h>

#include "cmd/lockstepd/node/folder.h"
#include "cmd/lockstepd/node/groups/group_list.h"

static void write_file(struct naming *naming, struct node *node)
{
    const char *dir = node_config(node)->dir;
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    struct group_list list = {.n = 1};

    if (folder_groups(dir, numbers) == 1) {
        list.groups[0].number = numbers[0];
        (void)snprintf(list.groups[0].name, sizeof list.groups[0].name, "%s", group_name(node_first_group(node)));
        naming->lacks_file = !group_list_write(dir, &list);
    }
    if (naming->lacks_file && !naming->has_warned) {
        naming->has_warned = true;
        node_log(node, LOG_LEVEL_WARNING, "can't write %s/groups: %s. This node takes no further group until it can",
                 dir, strerror(errno));
    }
}

/* Puts the members into the region. A change that is refused is retried at the next tick. */
static void place_members(struct replica *replica, const char *region)
{
    char address[REPLICA_ADDRESS_MAX + 1 + REGION_NAME_MAX + 1];
    struct replica_info info;
    const char *why;

    replica_info(replica, &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (region_of(info.servers[i].address)[0] == '\0') {
            (void)snprintf(address, sizeof address, "%s %s", info.servers[i].address, region);
            (void)!replica_change(replica, REPLICA_READDRESS, info.servers[i].id, address, &why);
            return;
        }
    }
    if (info.placement.home[0] == '\0') {
        (void)!replica_set_home(replica, region, false, false, &why);
    }
}

void naming_tick(struct naming *naming, struct node *node)
{
    struct group *first = node_first_group(node);
    char region[REGION_NAME_MAX + 1];

    if (!naming_find(first, region)) {
        return;
    }
    if (group_name(first)[0] == '\0') {
        group_take_name(first, region);
        naming->lacks_file = true;
        node_log(node, LOG_LEVEL_INFO, "the cluster has regions now, and the first one is %s", region);
    }
    if (naming->lacks_file) {
        write_file(naming, node);
    }
    if (replica_is_leader(group_replica(first))) {
        place_members(group_replica(first), region);
    }
}
