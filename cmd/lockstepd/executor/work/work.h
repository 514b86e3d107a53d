/* Inside the executor: keeps long work of the store from holding up the node. Entries are applied, and reads that wait
 * for their turn are executed, on a stack of their own. Where the store allows it (store_pause), the work pauses after
 * 5 ms. The event loop goes on with everything else, above all with consensus, and comes back in its next turn.
 *
 *   NOTHING -- executor_apply --> ENTRY --+
 *      |                                  +-- done --> NOTHING
 *      +------ work_read -------> READ ---+
 *
 * While an entry is paused nobody may see the content, so all reads wait. While a read is paused others may read, but
 * nothing may be applied: the next entry waits here. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_WORK_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_WORK_H

#include "cmd/lockstepd/executor/request.h"
#include "cmd/lockstepd/executor/work/shed.h"
#include "consensus/env.h"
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
    /* public */
    struct exec_request *request; /* its reply is being given; NULL: none is */
    struct shed shed;             /* of that request */
    bool gave_up;                 /* the read that is being executed; read_execute clears it */
    /* private */
    struct coroutine *coroutine;
    uint64_t turn_us;  /* for how long the store may take in one loop turn */
    uint64_t began_us; /* when the store first took long in this loop turn; 0: it did not */
    struct work_entry entry;
    bool entry_waits; /* for a read to end */
    bool hurries;     /* the node stops: no more pauses */
};

bool work_init(struct executor *ex);
void work_fini(struct executor *ex);

/* Nothing is paused. May return before the read is done. */
void work_read(struct executor *ex, struct exec_request *request);
/* Is work paused? Then requests that wait must go on waiting. */
static inline bool work_is_paused(const struct work *work)
{
    return work->kind != WORK_NOTHING;
}
/* The node stops: finish what is paused, and don't pause any more. */
void work_hurry(struct executor *ex);

#endif
