/* The feature level of the cluster, which says what entries of the log mean. The level is part of every configuration
 * entry. Once every member is known to understand a new level, an entry that changes nothing else raises it. A node
 * stops when it meets a level above its own, before it applies anything: its dataset would be wrong. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_FEATURES_H
#define LOCKSTEP_CONSENSUS_MEMBERS_FEATURES_H

#include "consensus/replica.h"

struct replica_features {
    /* public */
    uint32_t max; /* the highest level that this node understands */
    /* private */
    struct {
        uint64_t id;
        uint32_t level;
    } supports[2 * REPLICA_SERVERS_MAX]; /* what other nodes said in their newest hello */
    unsigned next;                       /* slot of `supports` for a new node */
};

void replica_features_init(struct replica *r);
/* True if this node supports the feature level. Otherwise it stops the node. */
bool replica_features_check(struct replica *r, uint32_t level);
/* The highest level that both this node and node `id` are known to understand. */
uint32_t replica_features_shared(const struct replica *r, uint64_t id);

#endif
