/* Inside the executor: keeps long work of the store from holding up the node. Entries are applied, and deferred reads
 * are executed, on a stack of their own. Where the store allows it (store_pause), the work pauses after 5 ms. The event
 * loop goes on with everything else, above all with consensus, and comes back in its next iteration.
 *
 *   NOTHING -- executor_apply --> ENTRY --+
 *      |                                  +-- done --> NOTHING
 *      +------ work_read -------> READ ---+
 *
 * While an entry is paused nobody may see the dataset, so all reads wait. While a read is paused others may read, but
 * nothing may be applied: the next entry waits here. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_WORK_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_WORK_H

#include "cmd/lockstepd/executor/request.h"
#include "cmd/lockstepd/executor/work/shed.h"
#include "cmd/lockstepd/util/account.h"
#include "consensus/env.h"
#include "consensus/integrity/apply_mark.h"
#include "consensus/replica.h"

struct coroutine;

enum work_kind { WORK_NOTHING, WORK_ENTRY, WORK_READ };

/* A committed entry, as executor_apply gets it. */
struct work_entry {
    uint64_t index;
    const void *data;
    size_t len;
    struct proposal *proposal;
};

struct work {
    /* public, read only */
    enum work_kind kind;
    uint64_t paused_us; /* the CPU time that the thread has used in all pauses */
    /* public */
    struct exec_request *request;       /* the request whose reply is being written; NULL: none */
    volatile struct apply_point *point; /* the replica's record of how far the entry is applied */
    struct shed shed;                   /* sheds the reply of `request` if memory is short */
    bool gave_up;                       /* the current read was aborted; read_execute clears this */
    /* private */
    struct coroutine *coroutine;
    uint64_t time_slice_us;   /* for how long the store may take in one loop iteration */
    uint64_t began_us;        /* when the store first took long in this loop iteration; 0: it did not */
    uint64_t entry_bytes_max; /* executor_limit_entries */
    struct work_entry entry;
    struct account_turn turn;
    bool entry_waits; /* `entry` waits for a paused read to end */
    bool catches_up;  /* entries have waited for a long read, so all of them go before further reads */
    bool hurries;     /* the node is stopping, so work no longer pauses */
};

bool work_init(struct executor *ex);
void work_fini(struct executor *ex);

/* Execute a read on the work stack, where nothing may be paused. May return before the read is done. */
void work_read(struct executor *ex, struct exec_request *request);
/* True if an entry or a read is paused. Waiting requests must then keep waiting. */
static inline bool work_is_paused(const struct work *work)
{
    return work->kind != WORK_NOTHING;
}
/* Call when the node stops. Finishes the paused work, and lets no further work pause. */
void work_stop_pausing(struct executor *ex);

#endif
