/* A spare, and a node without the option `id`, has the id of its data directory. So a former spare starts with its old
 * configuration on a directory that `lockstep restore` or a recovery has made. Blocking. Used before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_OWN_ID_H
#define LOCKSTEP_LOCKSTEPD_NODE_OWN_ID_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/node_dir.h"

/* Gives such a node's `config` the directory's id, if any. Damaged files are reported when the group opens them. */
void own_id_take(struct config *config, const struct node_dir *dir);

#endif
