/* Inside the executor: the queue of a session, and the state machine of its requests. A request enters the queue when
 * it is submitted, and leaves it when its reply is given. Only the head replies; a request that is done earlier keeps
 * its reply.
 *
 *              +--> WRITE, PIGGYBACKED, READ, LOCAL --+      "away": a batch, a round of reads, this node's
 *              |          ^  |                        |      replica or a link has the request
 *    NEW ------+          |  v                        +----> DONE
 *     |        +------> REMOTE -----------------------+        ^
 *     |        |                                      |        |
 *     +-----> PARKED <--------------------------------+        |
 *               +----------------------------------------------+
 *
 * The module that holds a request never ends it, but reports an outcome. A report that the request was not executed
 * runs no callback: the session is advanced at the end of the loop iteration (routing/route.h). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_QUEUE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_QUEUE_H

#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/executor/request.h"

/* The parentheses name the list that the request's `link` is in. */
enum exec_state {
    EXEC_NEW,
    EXEC_PARKED,      /* waits to be routed again; `outcome` says why */
    EXEC_DONE,        /* waits for earlier requests, with an error or with its reply */
    EXEC_WRITE,       /* has a record in a log entry (batch.requests) */
    EXEC_PIGGYBACKED, /* a read between the records of an entry (batch.requests) */
    EXEC_READ,        /* waits for confirmation (session.reads) */
    EXEC_LOCAL,       /* waits for the local replica (session.reads) */
    EXEC_REMOTE,      /* another node has the request, or the log will show its outcome */
    EXEC_STATES
};

struct queues {
    struct list due;             /* sessions with replies to deliver or requests to route */
    struct list waiting;         /* sessions whose first request is parked, except for a turn or a closed connection */
    uint64_t wake_us;            /* the earliest deadline of a parked request; UINT64_MAX: none */
    uint64_t record_bytes;       /* size of the records of all requests */
    uint64_t kept_bytes;         /* size of the replies that wait for earlier requests of their sessions */
    uint64_t remote_bytes;       /* size of the records of forwarded requests */
    uint64_t large_remote_bytes; /* the part of `remote_bytes` in records above BUDGET_SMALL_BYTES */
    uint64_t outstanding;        /* requests in all queues */
    uint64_t arrivals;           /* the newest exec_request.arrival */
};

void queues_init(struct queues *queues);
/* Route all parked requests again. Call it after any event that they may be waiting for. */
void queues_wake(struct queues *queues);

/* The session's oldest request, or NULL. */
static inline struct exec_request *queue_head(const struct exec_session *s)
{
    return list_empty(&s->queue) ? NULL : LIST_OWNER(s->queue.next, struct exec_request, queue_link);
}

/* Returns the request before this one, or NULL if this one is the head. */
static inline struct exec_request *queue_before(const struct exec_request *request)
{
    struct list *before = request->queue_link.prev;

    return before == &request->session->queue ? NULL : LIST_OWNER(before, struct exec_request, queue_link);
}

/* Let the session's requests outlive its owner, until they have ended or this node loses leadership by a fault. */
void queue_keep_requests(struct exec_session *s);
/* True if the session's parked requests are to be dropped, since its owner is gone. */
bool queue_is_abandoned(const struct exec_session *s);

/* Like queue_before, but skips requests that are done. */
struct exec_request *queue_unfinished_before(const struct exec_request *request);

void queue_add(struct exec_session *s, struct exec_request *request, const struct store_command *command);
/* Move the request to a state in which it is in flight ("away", see above). EXEC_REMOTE requires a record. */
void queue_hand_out(struct exec_request *request, enum exec_state state);

/* Report a failed or unknown attempt. The request is parked if the reason is transient and it has a record. */
void queue_report(struct exec_request *request, enum exec_outcome outcome);
/* End the request without executing it. `error` is a static text, or exec_ok. */
void queue_refuse(struct exec_request *request, const char *error);
/* Like queue_refuse, during routing: the outcome is EXEC_OTHER_SHARD, and `error` is copied. */
void queue_redirect(struct exec_request *request, const char *error);
/* These special values of `error` reply +OK, and reply as EXEC does after a watched key has changed. */
extern const char exec_ok[], exec_watch_failed[];

/* Call before executing the request. Returns the reply's sink, or NULL to discard it. May end earlier requests. */
struct store_reply *queue_reply(struct exec_request *request);
/* Like queue_reply, but runs no callback: the reply is buffered in the request. */
struct store_reply *queue_keep_reply(struct exec_request *request);
/* The error that replaces a reply for which there is no memory. */
const char *queue_reply_lost(const struct exec_request *request);
/* Like queue_reply, for a reply that another node has rendered as RESP. */
void queue_reply_rendered(struct exec_request *request, const void *bytes, size_t len);
/* Call after the reply was written. `outcome` is EXEC_EXECUTED, or EXEC_REFUSED by another node. This ends the finished
 * requests at the head of the queue, after which the owner may have freed the session. */
void queue_answered(struct exec_request *request, enum exec_outcome outcome);
/* Like queue_answered, during routing and after queue_keep_reply. The request has changed nothing, and ends later. */
void queue_answered_immediately(struct exec_request *request);
/* Call before queue_answered to replace the reply with a static error. The reply must not have been sent yet. */
void queue_replace_reply(struct exec_request *request, const char *error);

/* Call before routing a session's parked requests again, when none of its requests is away. A parked request fails if a
 * later write has taken effect. Reads that were answered after a parked request are parked again. */
void queue_restore_order(struct exec_session *s);
/* Ends the finished requests at the head. Returns true if any remain; else the owner may have freed the session. */
bool queue_deliver(struct exec_session *s);
/* Schedule the session for route_advance at the end of this loop iteration. */
void queue_make_due(struct exec_session *s);

#endif
