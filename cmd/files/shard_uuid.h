/* The uuid of a further shard, which is any but the first. Bytes 0 to 7 are those of the first shard's uuid, and name
 * the cluster. Bytes 8 to 11 are a hash of them, and mark the uuid as that of a further shard. The rest tells shards
 * apart. So every node of the shard, also one that joins it later, knows from the uuid alone that it must not serve
 * before the shard is admitted. Merge groups have no such mark (merge_uuid.h). Pure. */
#ifndef LOCKSTEP_FILES_SHARD_UUID_H
#define LOCKSTEP_FILES_SHARD_UUID_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <xxhash.h>

#define SHARD_CLUSTER_BYTES 8u
/* A group that replaces a lost one keeps this many bytes of the old uuid, also in the first shard. */
#define SHARD_KEPT_BYTES 12u

/* Makes the uuid of a further shard. `cluster` is the uuid of any shard of the cluster. */
static inline void shard_uuid_make(const uint8_t *cluster, uint32_t distinction, uint8_t uuid[16])
{
    const uint32_t mark = (uint32_t)XXH3_64bits(cluster, SHARD_CLUSTER_BYTES);

    memmove(uuid, cluster, SHARD_CLUSTER_BYTES);
    memcpy(uuid + SHARD_CLUSTER_BYTES, &mark, sizeof mark);
    memcpy(uuid + SHARD_CLUSTER_BYTES + sizeof mark, &distinction, sizeof distinction);
}

static inline bool shard_uuid_is_further(const uint8_t uuid[16])
{
    uint8_t marked[16];

    shard_uuid_make(uuid, 0, marked);
    return memcmp(uuid, marked, SHARD_CLUSTER_BYTES + sizeof(uint32_t)) == 0;
}

static inline bool shard_uuid_same_cluster(const uint8_t a[16], const uint8_t b[16])
{
    return memcmp(a, b, SHARD_CLUSTER_BYTES) == 0;
}

#endif
