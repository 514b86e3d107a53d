/* Uuids of merge groups (docs/internals/MERGE.md). Bytes 0 to 7 are the hash seed of all merge groups of a cluster, 8
 * to 11 tell its shards apart, and the rest is the origin, which a region has in all shards. A merge group that has
 * ended has a *tombstone* as its successor: a fixed beginning, and then its origin. No group has such a uuid. Pure. */
#ifndef LOCKSTEP_FILES_MERGE_UUID_H
#define LOCKSTEP_FILES_MERGE_UUID_H

#include "consensus/members/region.h"
#include "store/merge.h"

#define MERGE_UUID_SHARED 12u
/* If two successors are recorded concurrently, the lower uuid wins. This prefix makes the tombstone win. */
#define MERGE_TOMBSTONE "\0\0\0\0\0\0\0\0ends"
#define MERGE_TOMBSTONE_TEXT "0000000000000000656e6473"
/* A tombstone's `home` names the lost region. If the region was removed instead, `home` is this prefix and 8
 * hexadecimal digits: the origin that receives the shares of bounded counters. */
#define MERGE_TOMBSTONE_RECIPIENT "heir-"

static inline bool merge_uuid_is_tombstone(const uint8_t uuid[16])
{
    return memcmp(uuid, MERGE_TOMBSTONE, MERGE_UUID_SHARED) == 0;
}

/* True if the uuid, given as 32 hexadecimal digits or "", is a tombstone. */
static inline bool merge_uuid_text_is_tombstone(const char *uuid)
{
    return strncmp(uuid, MERGE_TOMBSTONE_TEXT, sizeof MERGE_TOMBSTONE_TEXT - 1) == 0;
}

#endif
