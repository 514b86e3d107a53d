/* A region's merge group has the same origin in all shards, or else its slots can't move (docs/internals/MERGE.md,
 * section Shards). Commands that visit one shard after the other collect the origins here. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_ORIGINS_H
#define LOCKSTEP_TOPOLOGY_REPORT_ORIGINS_H

#include "cmd/topology/report/regions.h"

/* The origins that were collected so far. Initialize it with zeros. */
struct origins {
    struct origin {
        char name[NODE_GROUP_NAME_MAX];
        char digits[9]; /* the end of the first uuid that was noted */
        bool differs;   /* a later shard has another origin */
    } at[NODE_GROUPS_MAX];
    unsigned n;
};

/* Returns the origin that was noted for this group, or NULL if there is none. */
const struct origin *origins_find(const struct origins *origins, const char *name);
bool origin_is_of(const struct origin *origin, const char uuid[NODE_GROUP_UUID_BYTES]);
/* Notes the merge groups of a shard that have leaders. */
void origins_note(struct origins *origins, const struct regions *regions);
/* Writes the origin that was noted for `name` into a new merge group's uuid. If none was, notes the uuid's origin. */
void origins_share(struct origins *origins, const char *name, char uuid[NODE_GROUP_UUID_BYTES]);

#endif
