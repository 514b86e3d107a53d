/* The list of a node's groups: the text file `groups` in the data directory. A node whose cluster has no regions has
 * one group, and no such file. Blocking. Format: docs/internals/FORMATS.md, section Data directory. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_GROUP_LIST_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_GROUP_LIST_H

#include "cmd/lockstepd/config/config.h"
#include "consensus/env/data_dir.h"

#define GROUPS_MAX CONFIG_GROUPS_MAX

struct group_list {
    struct {
        unsigned number; /* the number of the group's folder, from 1 */
        char name[CONFIG_REGION_MAX + 1];
    } groups[GROUPS_MAX]; /* the first group first */
    unsigned n;
};

enum group_list_status {
    GROUP_LIST_OK,
    GROUP_LIST_ABSENT,
    GROUP_LIST_NEWER,
    GROUP_LIST_DAMAGED,
    GROUP_LIST_IO /* errno says why */
};

enum group_list_status group_list_read(const char *dir, struct group_list *list);
/* Writes the list durably. On failure it returns false and sets errno, and the old list is still there. */
bool group_list_write(const char *dir, const struct group_list *list);
/* True if the text `after` is the list `before`, but with other folders of `dir` for some groups. That is how an
 * operator puts back an older copy of a group. */
bool group_list_is_edit(const char *dir, const char *before, const char *after);

#endif
