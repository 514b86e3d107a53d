/* The requests of one connection, or of one detached operation, on their way to their destinations. Loop thread only.
 *
 *   QUEUED ----> SENT ----> DONE        SENT -> QUEUED: it was declined, or has not left this node
 *     ^ |         |          ^          SENT -> IN_DOUBT: its tunnel is lost; a barrier finds out what was executed
 *     | +---------|----------+          QUEUED -> DONE: its time is over, or the queue closes
 *     +------- IN_DOUBT -----+
 *
 * 1. Replies follow the order of the requests.
 * 2. Requests for one destination are pipelined. A change of destination waits for the earlier ones. The coordinator
 *    counts as a destination of its own.
 * 3. After declining a request, a destination declines the later ones. They are rerouted when none is in flight.
 * 4. Nothing is sent after a request in doubt. If its barrier fails, a write may still be executed at any time. Then
 *    the queue is *broken*, and all further requests fail. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_QUEUE_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_QUEUE_H

#include "cmd/lockstepd/executor/render.h"
#include "cmd/lockstepd/router/closed.h"
#include "cmd/lockstepd/router/crossings.h"
#include "cmd/lockstepd/router/destination.h"
#include "cmd/lockstepd/router/router.h"

struct router_queue;

enum router_flags {
    ROUTER_HERE = 1u << 0,          /* for this node's executors only: routed by prefix, not by slot */
    ROUTER_SLOT_ORDER = 1u << 1,    /* it need not wait for requests to other shards */
    ROUTER_NEEDS_SESSION = 1u << 2, /* it needs a session, so it takes a tunnel even to this node */
    ROUTER_BLOCKS = 1u << 3,        /* it may block. Use with ROUTER_NEEDS_SESSION; implies ROUTER_ONE_SHARD */
    ROUTER_ONE_SHARD = 1u << 4,     /* if its keys are in several shards, it ends with EXEC_SEVERAL_SLOTS */
    ROUTER_COORDINATED = 1u << 5,   /* it goes to a coordinator, wherever its keys are */
    ROUTER_FOLLOWED = 1u << 6       /* further requests are about to be submitted */
};

/* A request with all its settings, so that it needs no connection. Borrowed until the call returns. */
struct router_input {
    const struct store_request *in; /* NULL with FORWARD_PING */
    struct destination to;
    unsigned flags;
    const char *refusal;      /* static error to reply in order, instead of executing; or NULL */
    uint64_t held_since_us;   /* group_now_us since which the owner has delayed it; 0: it is new */
    uint64_t deadline_ms;     /* when its retries end (uv_now); if 0, router_timeout_ms after the first one */
    struct forward_head head; /* for a remote session: the kind, the flags and the settings */
    struct exec_user user;    /* `user`, `mode` and `stale_max_us` are for this node's executor */
    enum exec_read_mode mode;
    uint64_t stale_max_us;
};

/* The client's settings that FORWARD_OPEN passes to a new remote session. Borrowed. */
struct router_client {
    const char *address;
    uint8_t flags;
    const struct iovec *prefixes;
    unsigned n_prefixes;
};

struct router_queue_ops {
    /* Returns the owner's session at the group's executor, valid until `closed`, or NULL if out of memory. */
    struct exec_session *(*local)(struct router_queue *queue, struct group *group);
    /* Called after or inside router_queue_close, when all requests have ended, and the memory is the owner's again. */
    void (*closed)(struct router_queue *queue);
    /* The remaining callbacks are NULL for a queue without a client, which is closed when the node stops. */
    struct router_client (*describe)(struct router_queue *queue);
    /* Reports that keys tracked by a remote session have changed (FORWARD_INVALIDATION). An empty `keys` means all. */
    void (*invalidate)(struct router_queue *queue, struct iovec keys);
    /* The newest request was rerouted to this group, because its prefix has moved there. */
    void (*rerouted)(struct router_queue *queue, struct group *group);
    /* The queue's read-only members may have changed. Returns the bytes of replies not yet sent to the client. */
    size_t (*advanced)(struct router_queue *queue);
    /* A remote session of another node has answered this request of a tracking client. */
    void (*tracked)(struct router_queue *queue, const struct store_request *request, bool is_tracked);
    /* The request with ROUTER_BLOCKS has begun to block. */
    void (*blocked)(struct router_queue *queue);
};

/* The requests in flight on one transport (the local executor, or one tunnel), oldest first. */
struct router_lane {
    struct list sent, declined;
};

/* The coordinator that a connection's pipelines and wide requests share (coordinators.c). */
struct affinity {
    uint8_t shard;
    uint8_t credit; /* how many further requests may go to `shard` without using its keys */
};

/* Embedded by its owner. */
struct router_queue {
    /* public */
    uint64_t id;      /* spreads the queues over equally good nodes */
    bool input_ended; /* the client can send nothing more */
    bool keeps_order; /* set for a client: its writes and those of closed connections keep their order */
    /* public, read only */
    unsigned n_requests;
    size_t request_bytes; /* size of the queue's copies of requests */
    bool is_broken;
    bool has_overflowed; /* replies exceed the client's output limit: close the queue */
    /* private */
    bool is_closed, is_replying;
    const struct router_queue_ops *ops;
    struct router *router;
    struct list link;     /* in router.queues */
    struct list requests; /* oldest first */
    struct list *next;    /* in `requests`: no request before this one is in state QUEUED */
    struct list upstreams;
    struct router_lane local;
    struct render render; /* renders a local reply that must wait for earlier ones */
    struct deferred_call step;
    struct timeout retry;
    uint64_t retry_ms;       /* 0 unless `retry` is set */
    unsigned n_sent;         /* requests in flight */
    struct destination last; /* destination of the newest request in flight */
    bool spans_shards;       /* those in flight may be at several shards, as ROUTER_SLOT_ORDER allows */
    uint8_t reach;           /* the reach of the last request sent. If it crosses shards, all in flight have it */
    struct affinity affinity;
    bool may_cross;       /* a request in flight has a script that has used undeclared slots before */
    uint64_t version;     /* router.version when they were sent; 0 with ROUTER_HERE */
    uint64_t change_us;   /* since when the next request waits at a change of shard; 0: it does not */
    unsigned n_abandoned; /* tunnels that were given up as stalled since the last reply */
    size_t reply_bytes;
    uint64_t poll_ms; /* interval of checks whether the client has read its replies; 0: no tunnel is stalled */
    struct crossings crossings;
    /* private to closed.c */
    uint64_t hung_up_at; /* as in struct key_holder */
    struct list awaits;  /* among the waiters of a hold */
};

void router_queue_init(struct router_queue *queue, struct router *router, const struct router_queue_ops *ops);
/* Ends all requests without replies; those in flight may still be executed. Queue callbacks must not call it. */
void router_queue_close(struct router_queue *queue);

/* Reserves the memory for the next router_submit to any queue. Returns false if out of memory. */
bool router_reserve(struct router *router);
/* As executor_submit_as, but any reply may come through `raw`. At its end the request has its `outcome`. */
void router_submit(struct router_queue *queue, struct exec_request *request, const struct router_input *input);
/* Queues a ROUTER_HERE request again, in its old position. It was taken back from the executor as `local`. */
void router_resubmit(struct exec_request *local, const struct router_input *input);
/* Send a message without a reply to the remote session at which the oldest request blocks, if there is one. */
void router_signal(struct router_queue *queue, enum forward_kind kind, uint8_t flags);
/* Call when the client can send nothing more. Notifies the remote sessions that have requests. */
void router_input_ended(struct router_queue *queue);
/* True if some request may change data, and has not ended. */
bool router_queue_has_writes(const struct router_queue *queue);
/* True if some request has not been sent yet. */
static inline bool router_queue_waits(const struct router_queue *queue)
{
    return queue->next != &queue->requests;
}
/* Returns the bytes of replies that are held back behind an earlier reply that a tunnel has yet to deliver. */
size_t router_queue_backlog(const struct router_queue *queue);
/* Returns the memory used for requests, replies and tunnels, in bytes. */
size_t router_queue_bytes(const struct router_queue *queue);

/* Open a tunnel to each shard that has slots. For a client with BCAST, a new tunnel invalidates all keys, unless the
 * client has just turned it on (`is_first`). Returns false if a shard can't be reached. */
bool router_open_tunnels(struct router_queue *queue, bool is_first);
/* Closes all tunnels, which must have no request in flight. Returns true if some of them were tracking keys. */
bool router_close_tunnels(struct router_queue *queue);

#endif
