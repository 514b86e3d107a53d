/* Inside the executor: the queue of a session, and the state machine of its requests. A request enters the queue when
 * it is submitted, and leaves it when its reply is given. Only the head replies; a request that is done earlier keeps
 * its reply.
 *
 *              +--> WRITE, RIDER, READ, LOCAL --+      "away": a batch, a round of reads, this node's
 *              |          ^  |                  |      copy or a link has the request
 *    NEW ------+          |  v                  +----> DONE
 *     |        +------> REMOTE -----------------+        ^
 *     |        |                                |        |
 *     +-----> PARKED <--------------------------+        |
 *               +----------------------------------------+
 *
 * Whoever has a request never ends it, but reports an outcome. Reporting that a request was not executed calls no
 * owner: the session is settled at the end of the loop iteration (routing/route.h). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_QUEUE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_QUEUE_H

#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/executor/request.h"

/* In parentheses: the list that the `link` of the request is in. */
enum exec_state {
    EXEC_NEW,
    EXEC_PARKED, /* `outcome` is the reason */
    EXEC_DONE,   /* waits for earlier requests, with an error or with its reply */
    EXEC_WRITE,  /* has a record in a log entry (batch.requests) */
    EXEC_RIDER,  /* a read between the records of an entry (batch.requests) */
    EXEC_READ,   /* waits for confirmation (session.reads) */
    EXEC_LOCAL,  /* waits for this node's copy (session.reads) */
    EXEC_REMOTE, /* another node has it, or the log will show what became of it */
    EXEC_STATES
};

struct queues {
    struct list due;       /* sessions that have something to reply or to route */
    struct list waiting;   /* sessions whose first request is parked */
    uint64_t wake_us;      /* the earliest deadline among these; UINT64_MAX: none */
    uint64_t parked_bytes; /* records of parked requests ... */
    uint64_t remote_bytes; /* ... and of remote ones */
    uint64_t outstanding;  /* requests in all queues */
};

void queues_init(struct queues *queues);
/* Something has happened that parked requests may wait for: route them again. */
void queues_wake(struct queues *queues);

/* NULL: the queue is empty. */
static inline struct exec_request *queue_head(const struct exec_session *s)
{
    return list_empty(&s->queue) ? NULL : LIST_OWNER(s->queue.next, struct exec_request, queue_link);
}

/* The request before this one; NULL: it is the head. */
static inline struct exec_request *queue_before(const struct exec_request *request)
{
    struct list *before = request->queue_link.prev;

    return before == &request->session->queue ? NULL : LIST_OWNER(before, struct exec_request, queue_link);
}

/* The same, but passes over requests that are done. */
struct exec_request *queue_unfinished_before(const struct exec_request *request);

void queue_add(struct exec_session *s, struct exec_request *request, const struct store_command *command);
/* The request is away from now on. To be remote, it must have a record. */
void queue_hand_out(struct exec_request *request, enum exec_state state);

/* The request was not executed, or nobody knows. It is parked if its reason may pass and it has a record. */
void queue_report(struct exec_request *request, enum exec_outcome outcome);
/* The request ends without being executed. `error` is a static text, or exec_ok. */
void queue_refuse(struct exec_request *request, const char *error);
/* The same while the request is being routed, as EXEC_OTHER_SHARD, with a text that is copied. */
void queue_redirect(struct exec_request *request, const char *error);
/* Instead of errors: the reply is the status OK; it is that of a transaction whose watched keys have changed. */
extern const char exec_ok[], exec_watch_failed[];

/* The request is about to be executed. Returns where its reply goes, NULL if nobody listens. May end earlier ones. */
struct store_reply *queue_reply(struct exec_request *request);
/* The same without calling any owner: the reply is kept in the request. */
struct store_reply *queue_keep_reply(struct exec_request *request);
/* The error that takes the place of a reply for which there is no memory. */
const char *queue_reply_lost(const struct exec_request *request);
/* The same for a reply that another node has rendered. */
void queue_reply_rendered(struct exec_request *request, const void *bytes, size_t len);
/* The reply has been given; `outcome` is EXEC_EXECUTED, or EXEC_REFUSED by another node. Ends what can end, after which
 * the owner may have freed the session. */
void queue_answered(struct exec_request *request, enum exec_outcome outcome);
/* The same while the request is being routed, after queue_keep_reply. It has changed nothing, and ends later. */
void queue_answered_at_once(struct exec_request *request);
/* Before queue_answered: a constant error takes the place of the reply, which is at most kept so far. */
void queue_replace_reply(struct exec_request *request, const char *error);

/* For routing/route.c. Nothing of the session is away. A parked request must not take effect after a later write, so
 * it fails if there was one. Reads that were answered behind a parked request are parked again. */
void queue_restore_order(struct exec_session *s);
/* End the requests at the head that are done. False: none is left, and the owner may have freed the session. */
bool queue_deliver(struct exec_session *s);
/* Settle the session at the end of this loop iteration. */
void queue_make_due(struct exec_session *s);

#endif
