/* Lets a node with an empty data directory join a running cluster. The node asks any member for the cluster's groups
 * and for the settings that all nodes share. It stores the answer in the file `joined` of the first group's folder, so
 * that it asks only once. Blocking. Used before the loop runs. Format of the answer: docs/internals/FORMATS.md, section
 * Joining.
 */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_JOIN_JOIN_H
#define LOCKSTEP_LOCKSTEPD_NODE_JOIN_JOIN_H

#include <stdbool.h>
#include <stddef.h>

#include "cmd/lockstepd/config/config.h"

#include "cmd/lockstepd/node/node_dir.h"

#define JOIN_TEXT_MAX 2048u

/* Format a member's answer to a joining node, with the first group first. Returns its length. */
size_t join_format(const struct config *config, const struct config_group *groups, unsigned n,
                   char text[JOIN_TEXT_MAX]);
/* Copies the values of a member's answer into `config`. Returns false if the answer is malformed. */
bool join_parse(const char *text, struct config *config);
/* Fills in the cluster's groups and settings if this node has joined before or is told to join now, or the cluster's id
 * if it begins a secondary shard. Asks for up to `retry_s` seconds. On failure it returns false, and `error`
 * (CONFIG_ERROR_MAX bytes) says what to do. */
bool join_prepare(struct config *config, struct node_dir *dir, unsigned retry_s, char *error);
/* Joins a spare through the member at HOST:PORT. This and join_ask_settings ask once, and fail like join_prepare. */
bool join_at(struct config *config, struct node_dir *dir, const char *address, char *error);
/* Asks the node that `join` or `shard-of` names for the settings that this one inherits (node/inherited/lines.h). One
 * of the two must be set. Without an answer it returns false, and `error` says why. */
bool join_ask_settings(const struct config *config, char *text, size_t capacity, char *error);
/* Asks the node that the option `join` names for its peer port. */
bool join_ask_peer_port(const struct config *config, unsigned *port, char *error);

#endif
