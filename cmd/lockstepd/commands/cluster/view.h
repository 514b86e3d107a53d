/* The cluster in the terms of Redis Cluster: shards, their nodes, and the owner of each slot. A shard's leader is its
 * primary, and every other member is a replica. If there is no leader, the last one is still shown. With several
 * shards, nodes are named by their redirect-port. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_CLUSTER_VIEW_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_CLUSTER_VIEW_H

#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/topology/place.h"

struct session;

struct cluster_node {
    char name[NODE_NAME_LEN + 1];
    char host[128];
    char zone[PLACE_ZONE_BYTES]; /* "": it names none */
    unsigned port, peer_port;
    uint64_t offset; /* member.match; 0 in other shards */
    bool is_self, is_healthy;
};

struct cluster_shard {
    uint64_t term;
    bool is_led;
    unsigned n_slots;
    const struct cluster_node *primary; /* NULL: this node knows no members, and the shard has no slots */
    struct cluster_node nodes[REPLICA_SERVERS_MAX];
    unsigned n_nodes;
};

struct cluster_view {
    struct replica_info info;  /* the state of this node in its primary_group */
    uint8_t owners[KEY_SLOTS]; /* indexes into `shards`. A slot whose owner is not known counts as this shard's */
    unsigned n_shards;
    struct cluster_shard shards[];
};

/* Builds the view for this session's client. The caller frees it with free(). Returns NULL if memory runs out. */
struct cluster_view *cluster_view_new(const struct session *session);
/* Returns the last slot of the range that begins at `first`, and has one owner. */
unsigned cluster_range_end(const struct cluster_view *view, unsigned first);

#endif
