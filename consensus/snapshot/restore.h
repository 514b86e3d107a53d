/* Starting from a snapshot: loads the newest good one, then opens the log, which has to continue from there. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_RESTORE_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_RESTORE_H

#include "consensus/replica.h"

struct replica_load;

struct replica_restore {
    /* public: changed by restore.c alone */
    bool loading; /* the log is not open yet */
    /* private */
    struct replica_load *load;
    bool has_failed;    /* the disk has reported an error for this file once */
    size_t n_bad;       /* how many of the newest files were reported as unusable */
    uint64_t logged_us; /* when progress was logged last */
};

/* Begin to load the newest snapshot, if any. `loading` is then set, and the log is opened after the load. */
enum replica_status replica_restore(struct replica *r, const char **error);
void replica_restore_iteration_end(struct replica *r);
void replica_restore_fini(struct replica *r);

#endif
