/* A destination is one Raft group. The prefix of a key selects the group's name, and its slot the shard. Pure functions
 * of what this node knows. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_DESTINATION_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_DESTINATION_H

#include "cmd/lockstepd/node/node.h"
#include "store/slots.h"

struct destination {
    struct group *group; /* this node's group of that name */
    unsigned slot;       /* as store_request_slot gives it. The request follows its slot. With STORE_NO_SLOT ... */
    unsigned shard;      /* ... it goes to this shard ... */
    uint64_t identity;   /* ... and to no later one with the same number: shards_identity. 0: to any */
};

/* Where some keys belong. Starts with the first two members, and else zeros. */
struct destination_keys {
    struct node *node;
    bool wants_rules;    /* of merge prefixes: the last two members */
    struct group *group; /* NULL: there is no key */
    bool are_spread;     /* over several groups */
    bool merge;          /* a key has a merge prefix ... */
    bool lack_regional;  /* ... without the option regional */
};
void destination_add_key(struct destination_keys *keys, struct iovec key);
/* A command or a transaction, without its watched keys. Arities are checked. */
void destination_add_request(struct destination_keys *keys, const struct store_request *request);
/* The error for keys of several groups. Until this region's merge group has caught up after a start, the node may know
 * only some of the merge prefixes: then the client is told to retry. */
const char *destination_spread_error(struct node *node);

/* Groups in an order that is the same on all nodes with the same groups: the first group, then the others by name, then
 * the merge group of the node's region, then the other merge groups. Cursors of SCAN have this position. */
struct group *destination_group_at(struct node *node, unsigned position);
unsigned destination_position_of(struct node *node, struct group *group);

#endif
