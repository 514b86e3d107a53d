/* The life of a node with the option `spare`, until it is a member. Without data it offers itself to all members every
 * half second (offer.h), and they check it (responder.h). When the leader gives it an id, it stores that in the file
 * `spare-id`, and starts as a node that has joined. Meanwhile the file `spare` has the members, so that a restart does
 * not depend on the node that `join` names.
 *
 * A node of the pool is a spare of the shard that its order names, or founds one (pool_node.h).
 *
 * A node with member lines and an empty directory can't know whether the cluster is new. So it starts as an initial
 * member, and becomes a spare if a node of that cluster claims its address (bootstrap/bootstrap.h). */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SPARE_SPARE_H
#define LOCKSTEP_LOCKSTEPD_NODE_SPARE_SPARE_H

#include "cmd/lockstepd/node/node.h"

/* True unless a spare has no way to find its cluster: `join`, member lines, or a data directory that belongs to one. It
 * would then bootstrap a cluster of its own, and `error` (CONFIG_ERROR_MAX bytes) says what to do. Changes nothing. */
bool spare_knows_cluster(const struct config *config, char *error);
/* Call it before the loop runs. Blocks while this node is a spare; SIGTERM and SIGINT end the process meanwhile. If the
 * cluster has given this node an id, now or earlier, `config` gets it, and loses its member lines. On failure `error`
 * (CONFIG_ERROR_MAX bytes) says what to do. */
enum start_error spare_prepare(struct config *config, struct node_dir *dir, char *error);
/* Writes the file `spare-id`. Returns false and sets errno on failure. */
bool spare_store_id(const struct config *config);
/* True if a group of this running node has data, or a leader. */
bool spare_has_data(struct node *node);
/* True if this running node has no data, and the cluster refuses its id. */
bool spare_is_due(struct node *node);
/* After spare_is_due, when the node has stopped: set its folders aside, so that it starts as a spare. It will also
 * offer itself to `claimant`, unless that has no host. Returns false and sets errno on failure. */
bool spare_become(const struct node_dir *dir, const struct config_member *claimant);
/* Makes spare_prepare wait as a spare once the data directory `dir` has no first group. On failure it sets errno. */
bool spare_begin_waiting(const char *dir);

#endif
