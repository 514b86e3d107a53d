/* Writes to a deleted file succeed, and the scrubber may take hours to notice. So once a second, this part opens by
 * name the state file, the log's segments and the newest snapshot. If one is gone, the node writes its files anew. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_WATCH_H
#define LOCKSTEP_CONSENSUS_REPAIR_WATCH_H

#include "consensus/replica.h"
#include "consensus/wal/wal.h"

enum watch_stage { WATCH_STATE, WATCH_SEGMENT, WATCH_SNAPSHOT };

struct replica_watch {
    /* private */
    struct env_timer timer;
    struct probe *probe;    /* exists only during a round */
    enum watch_stage stage; /* the kind of file that is being opened */
    struct wal_span span;
    struct log_position snapshot;
};

bool replica_watch_init(struct replica *r); /* returns false if out of memory */
void replica_watch_fini(struct replica *r);
/* Call when libraft has started. */
void replica_watch_started(struct replica *r);

#endif
