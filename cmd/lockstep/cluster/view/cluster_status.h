/* All nodes of all shards and their status, found through any node. Commands that speak of the whole cluster begin
 * here. A cluster without shards has one, named "". */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_CLUSTER_STATUS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_CLUSTER_STATUS_H

#include <jansson.h>

#include "cmd/lockstep/cluster/view/view.h"

/* While a shard hangs, a healthy node takes several election timeouts to list the shards. */
#define CLUSTER_STATUS_LIST_MS 10000u

struct cluster_status_shard {
    struct cluster_view view; /* if no node answers, it has the nodes in the list of shards, all down */
    struct seeds seeds;       /* the addresses at which to ask the shard again */
    json_t *row;              /* the shard's row, borrowed from `list`; NULL: there is none */
};

struct cluster_status {
    struct cluster_status_shard *shards; /* the first shard comes first */
    unsigned n;
    struct cluster_status_shard *own; /* the shard of the seed that has answered */
    json_t *list;                     /* the reply to LOCKSTEP SHARD STATUS; NULL: no shards, or not complete */
    bool is_complete;                 /* false: other shards were not asked, or `error` says why they are unknown */
    char error[CONNECTION_ERROR_MAX];
};

/* Polls all nodes. If no seed answers, returns false and sets `error`. Call cluster_status_free in either case. */
bool cluster_status_get(struct cluster_status *cluster_status, const struct seeds *seeds, unsigned timeout_ms);
/* These split cluster_status_get into two steps: the shard of the seeds, and then all others. `list_ms` is the timeout
 * for the list of shards, as in shard_ask.h. */
bool cluster_status_get_own(struct cluster_status *cluster_status, const struct seeds *seeds, unsigned timeout_ms);
void cluster_status_get_others(struct cluster_status *cluster_status, unsigned timeout_ms, unsigned list_ms);
/* For a caller that acts on all shards: has a current leader confirm that there are no others, since a node that
 * replays its log may not know of them yet. May poll all nodes again, through the first shard. On failure, `error` says
 * why, and a later attempt may succeed. */
bool cluster_status_confirm(struct cluster_status *cluster_status, unsigned timeout_ms);
/* Returns the shard of this name, or NULL if there is none. */
struct cluster_status_shard *cluster_status_find(const struct cluster_status *cluster_status, const char *name);
void cluster_status_free(struct cluster_status *cluster_status);

/* Zero-initialize this struct. */
struct cluster_cursor {
    const struct cluster_view *view;
    struct cluster_node *node;
    unsigned shard, next; /* private */
};
/* Moves to the next node of any shard. Returns false if there is none. */
bool cluster_status_next(const struct cluster_status *cluster_status, struct cluster_cursor *cursor);
/* Returns the number of nodes. */
unsigned cluster_status_count(const struct cluster_status *cluster_status);
/* Calls `ask` for each node that is up, on several threads. Gives an object (json_decref) with what the calls have
 * given, by the nodes' names. */
json_t *cluster_status_ask(const struct cluster_status *cluster_status,
                           json_t *(*ask)(const struct cluster_cursor *at, unsigned timeout_ms), unsigned timeout_ms);

#endif
