/* Writes to a deleted file succeed, and the scrubber may take hours to come by. So once a second, this part opens the
 * segment that the log writes to, by its name. If that is gone, the node writes all its files anew. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_WATCH_H
#define LOCKSTEP_CONSENSUS_REPAIR_WATCH_H

#include "consensus/replica.h"
#include "consensus/wal/wal.h"

struct replica_watch {
    /* private */
    struct env_timer timer;
    struct probe *probe; /* while a file is being opened */
    struct wal_span span;
};

bool replica_watch_init(struct replica *r); /* false: out of memory */
void replica_watch_fini(struct replica *r);
/* libraft has started. */
void replica_watch_started(struct replica *r);

#endif
