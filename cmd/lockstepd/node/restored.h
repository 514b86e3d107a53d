/* Lets a node start with its old configuration on a directory that `lockstep restore` or a recovery has made. Such a
 * directory names its members, and the member lines may be those of the cluster before it.
 *
 * The address in a member line replaces the stored one, which is how operators move nodes. So the first start notes
 * the lines that differ from the directory's members, and the node ignores just those, for as long as nobody edits
 * them. Blocking. Used before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_RESTORED_H
#define LOCKSTEP_LOCKSTEPD_NODE_RESTORED_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/node_dir.h"

/* Takes the stale member lines out of `config`, and logs them. On failure the log says what to do. */
enum start_error restored_drop_stale_members(struct config *config, const struct node_dir *dir);

#endif
