/* `lockstep shard recover`: makes the data directory with which a lost shard begins again. Its new leader does the rest
 * (docs/internals/SHARDS.md, section Recovery). */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_RECOVER_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_RECOVER_H

#include "cmd/lockstep/files/restore/target_dir.h"
#include "cmd/lockstep/options.h"

struct shard_recover_options {
    const struct seeds *seeds;
    const char *name;
    char *from, *join, *nodes;
    struct target_dir to;
    uint64_t id;
    uint32_t wait_s;
    bool empty, dry_run, yes, json;
};

/* Runs the command, and returns the exit code. */
int shard_recover(struct shard_recover_options *options);

#endif
