/* A destination is one Raft group. The prefix of a key selects the group's name, and its slot the shard. Pure functions
 * of what this node knows. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_DESTINATION_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_DESTINATION_H

#include "cmd/lockstepd/node/node.h"
#include "store/slots.h"

struct destination {
    struct group *group; /* this node's replica of the group with that name */
    unsigned slot;       /* from store_request_slot; the request goes to the slot's owner */
    unsigned shard;      /* the target if `slot` is STORE_NO_SLOT */
    uint64_t identity;   /* shards_identity of `shard`, since numbers are reused; 0: any */
};

/* Collects the group of a set of keys. Set `node` and `wants_rules`, and zero the rest. */
struct destination_keys {
    struct node *node;
    bool wants_rules;    /* also compute `merge` and `lack_regional` */
    struct group *group; /* the keys' group, or NULL if there is no key */
    bool are_spread;     /* the keys are in several groups */
    bool merge;          /* some key has a merge prefix */
    bool lack_regional;  /* some key has a merge prefix without the option regional */
};
void destination_add_key(struct destination_keys *keys, struct iovec key);
/* Adds the keys of a command or a transaction, except watched keys. The caller has checked the arities. */
void destination_add_request(struct destination_keys *keys, const struct store_request *request);
/* Returns the error for keys of several groups. Until this region's merge group has caught up after a start, the node
 * may know only some of the merge prefixes: then the client is told to retry. */
const char *destination_spread_error(struct node *node);

/* These map between groups and positions. The order is the same on all nodes with the same groups: the first group, the
 * others by name, the merge group of the node's region, and the other merge groups. SCAN cursors hold a position. */
struct group *destination_group_at(struct node *node, unsigned position);
unsigned destination_position_of(struct node *node, struct group *group);

#endif
