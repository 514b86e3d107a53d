/* Reads the change feed of one shard, from whichever of its nodes has the next change. Owns the connection. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_FEED_SOURCE_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_FEED_SOURCE_H

#include <jansson.h>

#include "cmd/lockstep/cluster/stall.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/format.h"

#define FEED_ERROR_MAX (CONTINUITY_MESSAGE_MAX + ADDRESS_TEXT_MAX)

enum feed_outcome {
    FEED_SOME,
    FEED_NONE,
    FEED_GONE, /* this node lacks the next change */
    FEED_LOST, /* try again */
    FEED_FAILED
};

/* Starts as zeros, but for the public fields. */
struct feed_source {
    /* public */
    const char *stream; /* its name; borrowed */
    const char *group;  /* that owns its keys in the shards; borrowed. "": there are no regions */
    unsigned timeout_ms;
    bool wants_leader; /* only that knows where the end is */
    bool is_quiet;     /* failed attempts are not printed */
    /* public, read only */
    char shard[33];   /* its name; "": the cluster has only one */
    char cluster[33]; /* the uuid, as of the last connection that found a leader */
    /* Of the connected node: that of the group, or of the first one. Then, without a merge group, those of all groups
     */
    struct group_history histories[1 + NODE_GROUPS_MAX];
    unsigned n_histories;
    unsigned n_gone; /* nodes that lack the next change */
    struct connection *connection;
    bool is_asked;
    bool compacted; /* a node has said from where to go on. Otherwise those that lack changes keep none at all */
    char error[FEED_ERROR_MAX];
    /* private */
    struct seeds seeds;
    struct address address;
    uint64_t id; /* of the node */
    struct stall stall;
    uint64_t asked_ms;
    unsigned node;                          /* how many nodes were tried since the last answer */
    unsigned n_nodes;                       /* of the shard, when it was last looked at */
    uint64_t gone[NODE_STATUS_MEMBERS_MAX]; /* ids of nodes that lack the next change */
    char gone_error[FEED_ERROR_MAX];        /* what one of them said */
    uint64_t lost_ms;                       /* when the last answer was lost; 0: a node answers */
};

/* As cluster_view_choose. For a merge group, only the nodes of its region stay: the others have feeds of their own. */
bool feed_source_narrow(struct cluster_view *view, const char *group, char error[CONNECTION_ERROR_MAX]);
/* As shard_add_seeds, with the same exception. */
void feed_source_add_seeds(const json_t *shard, const char *group, struct seeds *seeds);
/* To a node of a cluster with one shard, which `view` shows. False: `error` says why. */
bool feed_source_connect(struct feed_source *source, const struct cluster_view *view);
/* The same to redirect-port of a node of this shard of a reply to LOCKSTEP SHARD STATUS. */
bool feed_source_connect_shard(struct feed_source *source, const json_t *shard);
void feed_source_disconnect(struct feed_source *source);
/* When the shard has joined, in cluster time; 0: the node's feed does not reach back so far. False: as above. */
bool feed_source_joined(struct feed_source *source, uint64_t *joined_ms);
/* Does the shard own exactly these slots, at the end of the node's feed? False: as above. */
bool feed_source_owns(struct feed_source *source, const char *ranges);

/* Waits until the node has all changes that were acknowledged before this call. A node of version 0.3 or older can't
 * confirm that, and is believed. False: as above. */
bool feed_source_confirm(struct feed_source *source);
/* Asks for the changes after a position. With `waits`, the node waits a second for them. False: as above. */
bool feed_source_ask(struct feed_source *source, const char *position, bool waits);
/* Has the answer begun to arrive, or is it overdue? */
bool feed_source_is_due(struct feed_source *source);
/* Waits for the answer. With FEED_SOME its bytes are borrowed until the next call. */
enum feed_outcome feed_source_hear(struct feed_source *source, const char **data, size_t *len);

/* One of these follows each outcome but FEED_FAILED. If the last two return false, `error` says why to give up. */
void feed_source_answered(struct feed_source *source, bool has_changes);
/* False: all other nodes lack the next change, too. */
bool feed_source_gone(struct feed_source *source);
/* False: for a long time no node has answered that may have the next change, and somebody waits for the end. `why`
 * replaces `error`, unless it is NULL. */
bool feed_source_lost(struct feed_source *source, const char *why, bool is_awaited);

#endif
