/* `lockstep restore GROUP=FILE...` and `lockstep recover OLDDIR`: make a node of a new cluster with regions, from a
 * backup or an archive of each group of the old one, or from the files of one node. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_GROUPS_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_GROUPS_H

#include "cmd/files/point.h"
#include "cmd/lockstep/files/restore/data_end.h"
#include "cmd/lockstep/files/restore/new_shards.h"
#include "cmd/lockstep/files/restore/restore_findings.h"
#include "cmd/lockstep/files/restore/restore_point.h"

struct restore_groups {
    char *const *sources; /* GROUP=FILE, the first group first */
    unsigned n;
    const struct point *point;     /* the point up to which archives are replayed */
    struct restore_point *instant; /* if set, all groups come from this point, and `sources` is its repository */
    struct new_cluster *cluster;   /* this node's shard, with the uuid of the first one */
    struct new_shards *shards;
    struct target_dir *to; /* the target, which has passed target_dir_prepare */
    const char *node_list; /* --nodes as it was given */
    bool json;
    const char *old_dir;          /* `lockstep recover`: the data directory of the node that is left; NULL otherwise */
    bool accept;                  /* `lockstep recover`: the operator accepts that writes may be lost */
    const struct data_ends *data; /* --data */
    struct restore_findings *findings;
};

/* True if the operand has the form GROUP=FILE, and no file has that name. */
bool restore_groups_wanted(const char *operand);
/* Runs the command, and returns the exit code. */
int restore_groups_run(const struct restore_groups *r);
/* Like restore_groups_run, but reads `old_dir`; `sources` is not used. */
int recover_groups_run(struct restore_groups *r);

#endif
