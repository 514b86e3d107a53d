/* An operation runs rounds of subrequests. Those of one round go to their shards in parallel, one group name after the
 * other. Each is retried until its deadline, and executed at most once. Loop thread only.
 *
 * An operation on a client's queue is exclusive: its owner begins it when the queue is empty, and submits nothing else
 * until its end. A *detached* operation has a queue of its own, so it outlives any client, and waits for no other. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_OPERATION_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_OPERATION_H

#include "cmd/lockstepd/router/queue.h"

/* Limits for one round. */
#define ROUTER_SUBREQUESTS_MAX 4096u
#define ROUTER_ROUND_BYTES_MAX (2 * FORWARD_MESSAGE_BYTES_MAX)

/* Embedded by its owner. Starts as zeros. */
struct router_operation {
    /* public */
    /* Receives the replies in the order of the subrequests, as RESP that is borrowed until return. A reply is empty if
     * the node stops, or a blocked client's input has ended. The round is over when `n_pending` is 0. The callback may
     * add subrequests, or end the operation. After EXEC_NOT_KNOWN, the queue may be broken. */
    void (*take)(struct router_operation *operation, enum exec_outcome outcome, struct iovec reply);
    /* public, read only */
    unsigned n_pending;
    /* private */
    struct router_queue *queue; /* NULL unless the operation is running */
    struct list subrequests;
    struct list traces; /* the traces added by router_operation_trace */
};

void router_operation_begin(struct router_operation *operation, struct router_queue *queue);
/* Begins an operation on a queue of its own. Returns false if out of memory. */
bool router_operation_detach(struct router_operation *operation, struct router *router);
/* Adds a subrequest, whose reply comes after this call. With `is_counted` it counts in INFO commandstats if executed
 * for a client at this node. Returns false, and no reply comes, if the round is full, memory ran out or the node
 * stops. */
bool router_operation_add(struct router_operation *operation, const struct router_input *input, bool is_counted);
/* Sets the trace of the request that the operation serves, or NULL. The trace gets the phases of the next subrequest,
 * and the rest of the operation counts as forwarding. */
void router_operation_trace(struct router_operation *operation, struct trace *trace);
/* Ends the operation, if it is running: `take` is not called again. Pending subrequests may still be executed. */
void router_operation_end(struct router_operation *operation);

#endif
