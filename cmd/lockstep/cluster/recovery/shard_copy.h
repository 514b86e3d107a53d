/* Loads the dataset from which one group of a lost shard is recovered. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_COPY_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_COPY_H

#include "cmd/lockstep/cluster/recovery/lost_shard.h"

struct shard_copy {
    /* Set by the caller; the rest starts as zeros */
    const char *from;                /* a data directory, or as for shard_backup_load. NULL: there is no copy */
    struct new_cluster_group *group; /* has its name and new uuid; its dataset is filled in and put into recovery */
    const struct shard_copy *first;  /* the loaded copy of the first group; NULL: this is the first group */
    /* Read only */
    bool has_given_prefixes;   /* prefixes were assigned at the time of the copy, so other groups had keys */
    struct history_id history; /* the history id of the new group */
    uint64_t time_ms, keys;    /* the time at which the copy ends, and its number of keys in `kept` */
    struct slot_set kept;      /* slots of the shard that the copy has */
    struct slot_set missing;   /* slots of the shard that the copy lacks */
    struct slot_set moved;     /* slots of the copy that other shards own */
};

/* Loads the copy into the group's dataset. On failure, lost->error says why. Call dataset_fini in any case. */
bool shard_copy_load(struct shard_copy *copy, struct lost_shard *lost);

#endif
