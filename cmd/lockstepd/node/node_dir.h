/* The data directory of a running node. Owns the lock on it, and knows the folders of the node's groups.
 * consensus/env/data_dir.h describes the layout. A directory of an older version, with the group's files in the
 * directory itself, is converted when it is opened. Blocking. Used before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_NODE_DIR_H
#define LOCKSTEP_LOCKSTEPD_NODE_NODE_DIR_H

#include <stddef.h>

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/node/start_error.h"

struct node_dir;

/* Create the directory if it is missing, lock and convert it. On failure the log says what to do and `*dir` is NULL. */
enum start_error node_dir_open(const char *path, struct log *log, struct node_dir **dir);
/* Creates a group for each name if the directory has none yet, as at the first start in a cluster with regions. Any
 * other directory stays as it is. Without names, a node has one group, whose name is "". */
enum start_error node_dir_name_groups(struct node_dir *dir, const char *const *names, unsigned n);

/* Returns the number of groups, which is at least 1. */
unsigned node_dir_groups(const struct node_dir *dir);
/* These return the folder of group `i`, which may not exist yet, and the group's name. Group 0 is the first group. Both
 * are valid until node_dir_close. */
const char *node_dir_group(const struct node_dir *dir, unsigned i);
const char *node_dir_name(const struct node_dir *dir, unsigned i);
/* Creates an empty folder for a new copy of a group, with a number that no group has. Removes whatever an interrupted
 * start has left there. */
enum start_error node_dir_make_folder(struct node_dir *dir, char *path, size_t size, unsigned *number);
/* From now on, and after each start, the folder of this number belongs to group `i`. The old folder stays. If `i` is
 * node_dir_groups(), the node has one more group, of this name. */
enum start_error node_dir_set(struct node_dir *dir, unsigned i, const char *name, unsigned number);
const char *node_dir_path(const struct node_dir *dir);
/* Release the lock and free `dir`, which may be NULL. */
void node_dir_close(struct node_dir *dir);

#endif
