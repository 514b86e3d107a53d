/* Decides to which cluster a group belongs. The file `state` of a used folder names the cluster. For a new folder, the
 * uuid of the cluster is made from the configuration. Its first half stands for the cluster's name and the ids of its
 * first members, so that a folder is not used for another cluster by mistake. The second half distinguishes clusters of
 * the same name. A secondary shard has a uuid of another kind (cmd/files/shard_uuid.h). Used before the replica opens.
 * Reads `state` through consensus/wal/slots.h. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_IDENTITY_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_IDENTITY_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/lockstepd/config/config.h"
#include "consensus/env.h"

/* This is the size of the uuid's first half. */
#define IDENTITY_NAMED_BYTES 8u

/* What this node's configuration says about a group. All pointers are borrowed. */
struct identity_config {
    uint64_t id; /* this node's id */
    const char *cluster_name;
    const struct config_member *members; /* the members at the first start, in any order */
    unsigned n_members;                  /* 0: the cluster begins with this node alone, or the node joins one */
    const char *group;                   /* NULL for the first group: its uuid is that of a cluster without regions */
    const uint8_t *joined;               /* 16 bytes: the uuid received from a member; NULL: this node did not join */
    const uint8_t *shard_of;             /* a uuid of the cluster of which a new folder begins a shard; NULL: none */
    uint64_t salt;                       /* distinguishes that shard from others that the same addresses have founded */
};

struct identity {
    uint8_t cluster[16]; /* the uuid */
    bool bootstraps;     /* a first start begins with the configuration's members, or with this node alone */
};

/* Fills in the configuration's members, sorted by id, and returns their number. */
unsigned identity_members(const struct identity_config *config, struct config_member members[REPLICA_SERVERS_MAX]);
/* Finds the group's identity. On failure it returns false, and `error` (CONFIG_ERROR_MAX bytes) says what to do. It
 * accepts a folder that is damaged or belongs to another cluster or node: replica_open refuses those. */
bool identity_find(struct env *env, const struct identity_config *config, struct identity *identity, char *error);
/* Computes the uuid of a new shard of `cluster` from its members, which must be several, sorted by id. */
void identity_of_shard(const uint8_t cluster[16], const struct config_member *members, unsigned n, uint64_t salt,
                       uint8_t uuid[16]);
/* Find a new group's home region: the one that it is named after. A new shard also starts with the groups that were
 * added to its cluster. If the name of such a group matches no region, its home is the first region. */
void identity_first_home(const struct identity_config *config, const struct identity *identity, const char *name,
                         char home[CONFIG_REGION_MAX + 1]);

#endif
