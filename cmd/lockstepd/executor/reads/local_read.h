/* Inside the executor: reads from this node's own memory, whoever leads. The session's read mode decides how new the
 * data must be. A linearizable read needs a lease or a read grant (docs/internals/PROOFS.md).
 *
 * Under a grant a read must see every write that was acknowledged to any client before the read arrived. This node has
 * received all these writes, but may not have applied them yet. If one of them may touch the keys of the read, the read
 * waits until the newest received entry is applied. If that takes longer than half an election timeout, the read is
 * forwarded. It is forwarded at once where a commit takes much longer than a round trip to the leader. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_LOCAL_READ_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_LOCAL_READ_H

#include "cmd/lockstepd/executor/reads/lock_age.h"
#include "cmd/lockstepd/executor/reads/pending_keys.h"
#include "cmd/lockstepd/executor/request.h"

struct local_reads {
    struct pending_keys pending;
    struct lock_ages lock_ages;
    uint64_t received;            /* index of the newest entry received from a leader */
    unsigned waiters;             /* number of clients that wait for changes (executor_await_changes) */
    uint64_t asked;               /* the newest entry whose commit the leader was asked to report */
    uint64_t asked_us;            /* when the leader was asked */
    uint64_t trip_us, trip_at_us; /* the shortest recent round trip of a forwarded read, and when it ended */
};

/* Accepts a read if this node's replica can answer it, now or soon. Otherwise does nothing, and returns false. */
bool local_read_submit(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* Record the round trip of a forwarded read that was sent at `sent_us`. */
void local_reads_note_trip(struct local_reads *reads, uint64_t sent_us, uint64_t now_us);
/* Call at the end of a loop iteration. If anyone waits for received entries, asks the leader if they are committed. */
void local_reads_ask_for_newest(struct executor *ex);

#endif
