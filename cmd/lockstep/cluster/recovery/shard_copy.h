/* Loads the data with which one group of a lost shard begins again. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_COPY_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_COPY_H

#include "cmd/lockstep/cluster/recovery/lost_shard.h"

struct shard_copy {
    /* Set by the caller; the rest starts as zeros */
    const char *from;                /* a data directory, or as for shard_backup_load. NULL: there is no copy */
    struct new_cluster_group *group; /* with its name and its new uuid. Its content is filled in, and recovers */
    const struct shard_copy *first;  /* that of the first group, which is loaded. NULL: this is it */
    /* Read only */
    bool has_given_prefixes;      /* at the time of the copy, so other groups had keys */
    struct group_history history; /* of the new group */
    uint64_t time_ms, keys;       /* where the copy ends, and its keys in `kept` */
    struct slot_set kept;         /* slots of the shard that the copy has ... */
    struct slot_set missing;      /* ... and lacks */
    struct slot_set moved;        /* slots of the copy that other shards own */
};

/* Call content_fini in any case. False: lost->error says why. */
bool shard_copy_load(struct shard_copy *copy, struct lost_shard *lost);

#endif
