/* A node that has lost its term and vote could vote twice, so it may only return under a new id. With the option
 * `spare` it does so by itself: it renames its group's folder to `damaged`, and waits as a spare (spare.h). It never
 * bootstraps a cluster, which would be empty. Blocking. Used before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SPARE_LOST_VOTE_H
#define LOCKSTEP_LOCKSTEPD_NODE_SPARE_LOST_VOTE_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/node_dir.h"

/* If this node is a spare and has lost its vote, set the folder aside and reopen `*dir`. Otherwise nothing changes, and
 * a group without term and vote refuses the start later. On failure the log says what to do. */
enum start_error lost_vote_set_aside(const struct config *config, struct node_dir **dir);

#endif
