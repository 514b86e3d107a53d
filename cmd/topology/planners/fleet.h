/* Decides which node of the pool takes which member's place, and which nodes make a new shard
 * (docs/internals/POOL.md). Its rules, in order:
 *
 * 1. No host, and if possible no zone, has half of a shard's members in a region.
 * 2. Dead members, and those of draining hosts, move.
 * 3. The new node has memory for the shard.
 * 4. All hosts use the same share of their nodes, so that leaders can be even, too.
 *
 * Only rule 2 moves members that are not of the pool. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_FLEET_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_FLEET_H

#include "cmd/topology/place.h"
#include "consensus/replica.h"
#include "store/slots.h"

#define FLEET_HOSTS_MAX 1024u
#define FLEET_NODES_MAX 4096u
#define FLEET_REGION_BYTES 20u
/* So many shards may copy their data to or from one host at a time. */
#define FLEET_TRANSFERS_MAX 4u

struct fleet_host {
    struct place place;
    bool is_draining;
    /* private */
    unsigned zone; /* the first host of its zone */
    unsigned n_members, n_transfers;
};

/* A member, or a node that waits in the pool. */
struct fleet_node {
    unsigned host, port;
    char region[FLEET_REGION_BYTES];
    const void *owner; /* for the caller */
    /* These fields are for a node that waits. */
    uint64_t bytes; /* how much data the node can hold */
    bool is_taken;
    /* These fields are for a member. */
    uint64_t id;
    enum { FLEET_UP, FLEET_DOWN, FLEET_DEAD } state;
    bool is_pooled, leads;
};

struct fleet_shard {
    struct fleet_node members[REPLICA_SERVERS_MAX + 1];
    unsigned n;
    uint64_t data_bytes, limit_bytes;
    bool is_stale; /* its leader does not answer, so it can take no step */
    bool is_replacing;
    uint64_t leaving, arriving; /* the ids of that replacement */
};

/* All hosts, the nodes that wait, and all shards. Starts as zeros. Too large for the stack. */
struct fleet {
    struct fleet_host hosts[FLEET_HOSTS_MAX];
    struct fleet_node nodes[FLEET_NODES_MAX];
    struct fleet_shard shards[STORE_SHARDS_MAX];
    unsigned n_hosts, n_nodes;
};

/* Finds the host of this name, or adds it. Returns its index, or FLEET_HOSTS_MAX if there are too many. */
unsigned fleet_host(struct fleet *fleet, const struct place *place);

struct fleet_step {
    unsigned shard;
    const struct fleet_node *member; /* the member to replace, or NULL if there is no step */
    struct fleet_node *node;         /* its replacement, or NULL if the member must move but no node fits */
    bool cancels;                    /* the step cancels the replacement whose new node is `member` */
};
/* Returns the next step, and changes `fleet` as if it had begun. */
struct fleet_step fleet_next(struct fleet *fleet);

/* Fills in the unused `shard`, whose members have only their regions so far, with nodes that wait. Returns the first
 * member for which there is none, or NULL. */
const struct fleet_node *fleet_form(struct fleet *fleet, struct fleet_shard *shard);

#endif
