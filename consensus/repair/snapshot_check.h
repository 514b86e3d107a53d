/* Reads one of a replica's snapshots from the disk, past the page cache, and checks it, at the pace of its owner. A
 * damaged file is reported and marked as bad. Embedded by its owner, who polls it. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_SNAPSHOT_CHECK_H
#define LOCKSTEP_CONSENSUS_REPAIR_SNAPSHOT_CHECK_H

#include "consensus/snapshot/file/snapshot.h"
#include "consensus/wal/position.h"

struct replica;

enum snapshot_check_state {
    SNAPSHOT_CHECK_RUNNING,
    SNAPSHOT_CHECK_GOOD,
    SNAPSHOT_CHECK_DAMAGED,
    SNAPSHOT_CHECK_FAILED /* the check could not be completed, for example for lack of memory */
};

struct snapshot_check {
    /* public: read only */
    enum snapshot_check_state state;
    struct log_position file;
    /* private */
    struct replica *replica;
    struct snapshot_reader *reader; /* NULL unless the check is running */
    uint64_t allowed;               /* bytes of the file that may be read so far */
    unsigned errors;                /* number of read errors */
};

void snapshot_check_open(struct snapshot_check *check, struct replica *r, struct log_position file);
/* Allow the check to read up to `bytes` more. Returns by how many bytes its allowance has grown. */
uint64_t snapshot_check_allow(struct snapshot_check *check, uint64_t bytes);
void snapshot_check_close(struct snapshot_check *check); /* `check` may be all zero, or have ended */

#endif
