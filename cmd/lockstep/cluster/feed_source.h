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

/* Zero-initialize this struct, except for the public fields. */
struct feed_source {
    /* public */
    const char *stream; /* the stream's name; borrowed */
    const char *group;  /* the group that owns the stream's keys; borrowed. "": there are no regions */
    unsigned timeout_ms;
    bool wants_leader; /* read from the leader, since only it knows where the feed ends */
    bool is_quiet;     /* failed attempts are not printed */
    /* public, read only */
    char shard[33];   /* the shard's name; "": the cluster has only one */
    char cluster[33]; /* the uuid, as of the last connection that found a leader */
    /* History ids at the connected node: first that of `group` or the first group; without a merge group, then all */
    struct history_id histories[1 + NODE_GROUPS_MAX];
    unsigned n_histories;
    unsigned n_gone; /* nodes that lack the next change */
    struct connection *connection;
    bool is_asked;
    bool compacted; /* a node has named its oldest position; otherwise the nodes that lack changes keep none */
    char error[FEED_ERROR_MAX];
    /* private */
    struct seeds seeds;
    struct address address;
    uint64_t id; /* the connected node's id */
    struct stall stall;
    uint64_t asked_ms;
    unsigned node;                          /* how many nodes were tried since the last answer */
    unsigned n_nodes;                       /* nodes in the shard, at the last poll */
    uint64_t gone[NODE_STATUS_MEMBERS_MAX]; /* ids of nodes that lack the next change */
    char gone_error[FEED_ERROR_MAX];        /* the error of one of those nodes */
    uint64_t lost_ms;                       /* when the last answer was lost; 0: a node answers */
};

/* Like cluster_view_choose. For a merge group, keeps only its region's nodes: the others have feeds of their own. */
bool feed_source_narrow(struct cluster_view *view, const char *group, char error[CONNECTION_ERROR_MAX]);
/* Like shard_add_seeds, but for a merge group adds only the nodes of its region. */
void feed_source_add_seeds(const json_t *shard, const char *group, struct seeds *seeds);
/* Connects to a node of the unsharded cluster that `view` shows. On failure, `error` says why. */
bool feed_source_connect(struct feed_source *source, const struct cluster_view *view);
/* Connects to the redirect-port of a node of `shard`, an element of a reply to LOCKSTEP SHARD STATUS. */
bool feed_source_connect_shard(struct feed_source *source, const json_t *shard);
void feed_source_disconnect(struct feed_source *source);
/* Gets the cluster time at which the shard joined, or 0 if the node's feed is too short. Sets `error` on failure. */
bool feed_source_joined(struct feed_source *source, uint64_t *joined_ms);
/* True if the shard owns exactly these slots at the end of the node's feed. On failure, `error` says why. */
bool feed_source_owns(struct feed_source *source, const char *ranges);

/* Waits until the node has all changes that were acknowledged before this call. A node of version 0.3 or older can't
 * confirm that, and is trusted. On failure, `error` says why. */
bool feed_source_confirm(struct feed_source *source);
/* Asks for the changes after a position. With `waits`, the node waits a second for them. Sets `error` on failure. */
bool feed_source_ask(struct feed_source *source, const char *position, bool waits);
/* True if the reply has begun to arrive, or is overdue. */
bool feed_source_is_due(struct feed_source *source);
/* Waits for the answer. With FEED_SOME, `reply` borrows it until the next call. */
enum feed_outcome feed_source_receive(struct feed_source *source, struct reply_cursor *reply);

/* Call one of these three after each outcome but FEED_FAILED. If the last two return false, give up: see `error`. */
void feed_source_answered(struct feed_source *source, bool has_changes);
/* Records that this node lacks the next change. Returns false if all other nodes lack it, too. */
bool feed_source_gone(struct feed_source *source);
/* Disconnects after a lost answer. Returns false if no node that may have the next change has answered for a long time,
 * and either `is_awaited` is set or some node lacks that change. `why` replaces `error`, unless it is NULL. */
bool feed_source_lost(struct feed_source *source, const char *why, bool is_awaited);

#endif
