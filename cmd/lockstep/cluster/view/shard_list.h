/* The shards of a running cluster, for commands that work on one after the other. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_SHARD_LIST_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_SHARD_LIST_H

#include <jansson.h>

#include "cmd/lockstep/cluster/view/view.h"

/* Has the leader confirm that a view which names no shard is of an unsharded cluster. A leader that is replaying its
 * log does not know of shards yet. On failure, `error` says why. */
bool cluster_view_confirm_unsharded(const struct cluster_view *view, unsigned timeout_ms,
                                    char error[CONNECTION_ERROR_MAX]);
/* Asks these nodes, which are of a shard, and gives the reply to LOCKSTEP SHARD STATUS (json_decref; read it with
 * shard_ask.h). On failure, returns NULL and sets `error`. */
json_t *shard_list_get(const struct cluster_view *view, unsigned timeout_ms, char error[CONNECTION_ERROR_MAX]);
/* Gives a copy of the reply (json_decref) in which state, leader and slots of each shard are those of one group. */
json_t *shard_list_narrow(const json_t *status, const char *group);
/* True if the reply shows each slot at exactly one shard, which need not hold during a migration. */
bool shard_list_covers_slots(const json_t *status);
/* True if a slot of some group has no owner or several, although all shards have answered and no slots move. */
bool shard_list_has_wrong_owners(const json_t *status);
/* Checks that all seeds are in one shard, because node ids repeat between shards. If they are not, prints a message and
 * returns false. */
bool shard_of_seeds_check(const char *command, const struct seeds *seeds, unsigned timeout_ms);
/* Like shard_of_seeds_check, and names the shard on standard error if there are several. */
bool shard_of_seeds_print(const char *command, const struct seeds *seeds, unsigned timeout_ms);
/* Like shard_of_seeds_check, and sets `shard` to its name, or to "". */
bool shard_of_seeds_name(const char *command, const struct seeds *seeds, unsigned timeout_ms,
                         char shard[NODE_SHARD_BYTES]);

struct shard_visit {
    const char *command; /* for messages */
    const struct seeds *seeds;
    unsigned timeout_ms;
    bool is_quiet; /* no line names the shard before each run */
    bool goes_on;  /* continue with the next shard after a run has failed */
    /* Runs the command for one shard, and returns an exit code. `shard` is NULL if the cluster has only one. It may be
     * called twice for the same nodes. */
    int (*run)(const void *ctx, const struct seeds *seeds, const char *shard);
    const void *ctx;
};
/* Calls `run` with the nodes of each shard in turn. Returns the worst exit code. */
int shard_list_visit(const struct shard_visit *visit);

/* True if the node names its shard, or if no node of the view does. Otherwise the node may have lost its data, and then
 * answers as if the cluster had no shards. */
bool cluster_node_knows_shard(const struct cluster_view *view, const struct cluster_node *node);

#endif
