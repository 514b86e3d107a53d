/* A placeholder is an empty replica that replaces a group whose files are damaged, so that the node's other groups can
 * serve. It never links to another node (links/links.h), so it neither votes nor acknowledges entries, and clients of
 * this node get -CLUSTERDOWN for the group's keys. Other nodes may not have met the damaged replica, so they can't
 * distinguish the two. If they counted the placeholder's acknowledgements, writes would be lost when the damaged
 * replica is used again. Used before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_PLACEHOLDER_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_PLACEHOLDER_H

#include "cmd/lockstepd/node/groups/group.h"

/* Remove the placeholder of a folder that is no longer used, if there is one. */
void placeholder_remove(const char *folder);
/* Open a placeholder, as group_open does. `config` and `uuid` are those of the damaged group. On success `*dir` is the
 * path of the placeholder's folder: free it after the placeholder is closed. */
enum start_error placeholder_open(const struct group_config *config, const uint8_t uuid[16], char **dir,
                                  struct group **group);

#endif
