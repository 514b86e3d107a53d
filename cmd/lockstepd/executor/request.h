/* How sessions get commands executed, on whichever node leads. A session submits requests, and gets their replies in
 * the same order. The executor knows nothing of client connections. A session may belong to a client of this node, or
 * be a proxy for a session of another node (remote/proxy.h). Loop thread only.
 *
 * Requests of one session take effect in the order in which they were submitted, and each at most once. When leadership
 * moves, the executor sends those that were not executed to the new leader. queue.h has the states of a request. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REQUEST_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REQUEST_H

#include "cmd/lockstepd/executor/fairness/key_holds.h"
#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/executor/reads/read_mode.h"
#include "cmd/lockstepd/util/fair_queue.h"
#include "net/list.h"
#include "store/growth.h"
#include "store/store.h"

struct executor;
struct exec_kept;
struct exec_session;
struct share;
struct stop;
struct store_tag;
struct trace;

/* A session's reads are deferred while its client has more than this many bytes of unread replies. The replies of
 * writes, and of reads between in-flight writes, can't be deferred and may exceed the limit. */
#define EXEC_BACKLOG_BYTES ((uint64_t)1024 * 1024)

/* Which keys a request may use in a cluster with several shards. The values are sent between nodes. */
enum exec_reach {
    EXEC_REACH_SLOT,    /* keys of one slot */
    EXEC_REACH_SHARD,   /* keys of this shard. Outside the first shard, a script that needs more is declined */
    EXEC_REACH_CLUSTER, /* any keys. Only for the first shard, whose leader coordinates the request */
    EXEC_REACH_ONE_SHOT /* the keys that it names, of any shards. The leader coordinates the request, or declines it */
};

static inline bool exec_reach_crosses(unsigned reach)
{
    return reach >= EXEC_REACH_CLUSTER;
}

/* Commands that empty or exchange databases. EXEC_NO_READS: the request is one script, which has called no read. */
enum exec_clears { EXEC_FLUSHALL = 1u << 0, EXEC_FLUSHDB = 1u << 1, EXEC_SWAPDB = 1u << 2, EXEC_NO_READS = 1u << 6 };

/* The ACL user against whose rules the session's owner has checked a request. */
struct exec_user {
    uint64_t id;   /* the user's id; 0 is no user of the cluster, and may do everything */
    uint16_t mark; /* version of the user's ACL rules, up to EXEC_USER_MARK_MAX; 0: the leader need not compare it */
    bool is_restricted; /* commands of scripts are checked: executor_config.check_user */
};
#define EXEC_USER_MARK_MAX 32767u

#define EXEC_MOVED_BYTES 192u /* size of a -MOVED error, with its NUL */

/* Callbacks to the owner of a session, mostly about requests that have waited. They must not submit requests. */
struct exec_owner {
    /* Called if the session's user or its rules have changed since the request of `*user` was submitted. Sets `*user`
     * to that user's present rules. Returns NULL if the request is still allowed, and otherwise a static error text. */
    const char *(*check_again)(struct exec_session *session, const struct store_request *request,
                               struct exec_user *user);
    /* Called if another shard owns the request's slot. Writes the -MOVED error, or returns false if no owner is known,
     * and then the request waits. If this member is NULL, the error names no address. */
    bool (*find_shard)(struct exec_session *session, unsigned slot, char error[EXEC_MOVED_BYTES]);
    /* Returns true if the request is about all keys, and would leave out a group. A NULL member counts as false. */
    bool (*misses_group)(const struct exec_session *session, const struct store_request *request);
    /* With exec_session.reports, sends this report to the client's node (remote/calls.h). The report is borrowed. */
    void (*report)(const struct exec_session *session, struct iovec report);
};

/* The node that executes a session's requests, and the state against which they were checked. For reads of this node's
 * own replica, all fields but `node` are 0. */
struct exec_route {
    uint64_t node, term;
    uint64_t prefixes; /* the digest of prefixes and slots */
    uint64_t floor;    /* writes with lower numbers are in doubt (remote/recovery.h) */
    uint16_t mark;     /* version of the user's ACL rules (exec_user.mark) */
};

/* The owner of a session embeds this struct, and sets it up with exec_session_init. */
struct exec_session {
    /* public: set after exec_session_init */
    const struct exec_owner *owner; /* if NULL, users don't change, and only `declines_later` declines */
    /* Returns the bytes of replies that the client has not read yet. If the member is NULL, they count as 0. */
    uint64_t (*backlog)(const struct exec_session *session);
    /* Optional. Called when a request has ended, before its `end` callback. `revision` is that of the newest change
     * that the request made, or 0 if it changed nothing or the outcome is unknown. */
    void (*answered)(struct exec_session *session, uint64_t revision);
    /* The node's own session. Its requests never wait for changes of prefixes, slots or users, nor are redirected. */
    bool is_internal;
    bool wants_all_shards; /* its commands over all keys are refused once the store is only one shard of several */
    /* A request for keys of another group is *declined*, and sets `has_declined`. Until the owner clears that, every
     * later request is declined too, whatever its keys. With `declines_later` the same goes for keys of another shard,
     * and the owner asks all shards by itself. Without it, such a request gets -MOVED. */
    bool declines_later;
    bool has_declined;
    bool has_long_query; /* one of the waiting reads may be a long query */
    /* read only: the slot of the request that set `has_declined`. It is KEY_SLOTS if the keys belong to another group,
     * and STORE_SEVERAL_SLOTS if the request ended with EXEC_SEVERAL_SHARDS. */
    uint16_t declined_slot;
    /* public: these apply to requests that are submitted from now on, and start zeroed */
    enum exec_read_mode mode;
    uint64_t stale_max_us; /* for EXEC_STALE; 0: no bound */
    unsigned database;     /* selected database, for commands outside transactions */
    struct exec_user user;
    /* public, read only */
    uint64_t submitted; /* number of requests submitted */
    uint64_t ended;     /* number of requests ended. They end in order, so `ended + 1` is the next */
    uint64_t revision;  /* the newest revision that this session has seen */
    /* private */
    struct executor *executor;
    uint64_t id;           /* names the session in frames between nodes */
    bool detached;         /* the owner is gone, and wants no replies */
    bool awaits_reads;     /* while requests are parked: the first has EXEC_AFTER_READS */
    bool is_proxy;         /* the session stands in for a session of another node */
    uint64_t peer;         /* if is_proxy: the id of that node */
    uint64_t node_session; /* if is_proxy: the node session in which that node numbers its writes */
    /* remote/calls.c */
    bool reports;  /* the client is at another node, which counts the commands */
    uint8_t wants; /* the details that the client's node last asked for: bits of enum wire_wants */
    /* queue.c */
    struct list queue;       /* requests that have not ended, oldest first */
    struct list link;        /* in queues.due, queues.waiting, or another session's `waiters` */
    uint64_t away, parked;   /* numbers of requests in flight, and of parked ones (queue.h) */
    struct exec_route route; /* the route of the requests in flight */
    uint64_t progress_us;    /* when it last had a turn, or a request was parked for its own long query */
    /* fairness/scheduler.c */
    struct exec_request *queued; /* the request with which it waits for a turn; NULL: it does not wait */
    /* The leader may have deferred a write for the sake of others. So the requests outlive the owner, while
     * scheduler.failovers is below this. */
    uint64_t kept_until;
    uint64_t queued_us; /* when the session began to wait */
    struct fair_flow flow;
    uint64_t lane_batch; /* transactions/one_shot/lanes.c: the number of the last batch that it has joined there */
    /* fairness/budget.c */
    struct share *share;   /* the share in which its requests count, or NULL if none has counted yet */
    uint64_t budget_bytes; /* what its requests count against the budget */
    /* fairness/closed.c */
    struct key_holder holder; /* its numbers are those of exec_request.arrival */
    /* reads/read.c */
    struct list reads;      /* reads that wait to be answered, oldest first */
    struct list reads_link; /* in reads.sessions */
    /* work/cold.c */
    bool has_cold_read;   /* one of the waiting reads may wait for a cold value */
    uint64_t cold_us;     /* when the oldest read began to wait for one, or 0 if it does not wait */
    uint64_t cold_events; /* store_tier_events when that was last found */
    /* remote/forward.c */
    uint64_t alive_us; /* when the leader last answered, or was last sent a GO */
    /* remote/stops.c */
    struct stop *stop; /* the STOP in force at the leader; NULL: none */
};

struct exec_request;

/* The estimated cost of a request (fairness/costs.h). */
struct exec_cost {
    uint32_t ns;
    uint16_t slot;  /* the slot of the estimate, which the real cost will update */
    bool is_exempt; /* the write has passed the leader's window, and does not count in it */
};
static inline uint32_t exec_cost_in_window_ns(struct exec_cost cost)
{
    return cost.is_exempt ? 0 : cost.ns;
}
#define EXEC_NO_COST_SLOT UINT16_MAX

/* How the owner of a request gets its reply. */
struct exec_request_ops {
    /* Called before the reply is written. Returns its sink, or NULL to discard it. */
    struct store_reply *(*begin)(struct exec_request *request);
    /* Called instead of `begin` with a reply that another node has rendered as RESP. */
    void (*raw)(struct exec_request *request, const void *bytes, size_t len);
    /* Optional. Called when a long reply pauses and resumes; other events may affect the session in between. Always
     * called in pairs, even if the owner is gone. `go_on` returns false if the rest of the reply is not wanted. */
    void (*pause)(struct exec_request *request);
    bool (*go_on)(struct exec_request *request);
    /* The request has ended, and its memory is the owner's again. Called exactly once, in the order in which the
     * session submitted, and never from inside executor_submit. */
    void (*end)(struct exec_request *request);
    /* Called instead of `begin` if the request was declined. `input` is what was submitted, borrowed until return. If
     * the member is NULL, the request gets an error reply. */
    void (*declined)(struct exec_request *request, const struct store_request *input);
};

/* What the leader has found out about a write on its way into a batch, and in it. */
struct exec_write {
    struct store_added growth; /* the memory that is reserved for it, beyond its record */
    uint32_t checksum;         /* with is_answered: store_speculation_checksum */
    bool is_measured;          /* it runs in a speculation to find out what it adds (admission.h) */
    bool is_answered;          /* its script has run speculatively: the record holds only the effects */
};

/* What a request keeps from one attempt to the next. It starts zeroed. */
struct exec_history {
    uint64_t parked_until_us; /* until when it may be parked for prefixes or users; 0: it never was */
    /* An IDMP request is not executed after this time, since the record of an earlier attempt may have expired. It is 0
     * if there is no such limit. */
    uint64_t expires_us;
    uint64_t overdue_ms;       /* a read waits for the holds that are due by this cluster time; 0: it has met none */
    uint64_t since;            /* a query's argument `since` for store_search_prepare */
    uint64_t needed_bytes;     /* what a measured write would have added when it last lacked memory */
    uint32_t calls_counted;    /* calls of its scripts that are counted already; a rerun skips them */
    uint16_t slot;             /* with has_slot: its hash slot, cached by routing/sharding.c */
    uint16_t awaited;          /* the slot or shard that it waits for (transactions/blocked_writes.c); 0: none */
    uint8_t losses, lost_term; /* how many leaders have lost this write, and the low bits of the last one's term */
    bool has_slot;
    bool asks_leader;     /* a read that timed out waiting for this node's replica */
    bool may_be_executed; /* an earlier attempt may have run, and this node's log can't tell */
    bool has_had_turn;    /* it has left its batch at the end of a coordinator's round, which sets its place */
    uint32_t ticket;      /* its ticket once it has met a lock (transactions/one_shot/reservations.h), or 0 */
    bool is_metered;      /* a pass has counted it as a command (transactions/one_shot/attempt.h) */
    bool is_prefetched;   /* the reads of its cold values have been started (work/cold.h) */
    bool is_held_back;    /* its last speculation passed the group's allowance (admission/allowance.h) */
    bool has_met_backlog; /* its last speculation met overdue expiry work (writes/reclaim.h) */
};

/* One command or transaction, embedded by its owner, who keeps it until `end` is called. */
struct exec_request {
    /* public: set after exec_request_init */
    const struct exec_request_ops *ops;
    void *data;
    const struct store_tag *tag; /* the borrowed tag of a write from a tunnel (remote/in_doubt.h), or NULL */
    struct trace *trace;         /* the borrowed trace of a sampled request (observe/trace.h), or NULL */
    /* The owner inspects the reply, so it is always given to the sink of `begin`. Otherwise another node that
     * executes the request renders the reply, for `raw`: that costs less. */
    bool reads_reply;
    int proto;             /* 2 or 3: the version of RESP for `raw` */
    bool only_here;        /* if this node does not lead, the request ends without being executed */
    bool is_internal_read; /* an internal read, which is not counted as a client's command */
    bool has_waited; /* the client sent the command long ago, and can't be expected back soon (writes/group_commit.h) */
    bool is_impatient; /* the owner has a deadline, and retries: the request waits only briefly for another shard */
    uint8_t reach;     /* enum exec_reach */
    uint8_t clears; /* read only, when it ends: what scripts of the request have called, as bits of enum exec_clears */
    /* private */
    struct exec_session *session;
    const struct store_command *command; /* the command, or NULL for a transaction */
    struct exec_user user;               /* the session's user at submission */
    uint64_t stale_max_us;               /* the session's value at submission */
    uint64_t arrival;                    /* numbers the requests of all sessions, from 1 */
    struct list queue_link;
    struct list link;            /* in the list that belongs to the state */
    uint8_t state;               /* enum exec_state */
    uint8_t outcome;             /* the last attempt's enum exec_outcome, which the owner may read in `end` */
    uint8_t mode;                /* enum exec_read_mode: the session's mode at submission */
    bool is_counted;             /* a remote request needs no count when its reply comes (remote/calls.h) */
    uint32_t budget_bytes;       /* what it counts against its user's budget */
    struct store_record *record; /* a copy of the submitted command, NULL while none is needed */
    struct exec_kept *kept;      /* the reply, if it came before the request was the head of the queue */
    const char *error;           /* if not NULL, this static text is the reply */
    uint64_t written;            /* the revision that the request produced; 0: see exec_session.answered */
    uint64_t number;             /* names the request in a node session, or in frames; 0: it has no name yet */
    union {
        struct {
            uint64_t ready_at;    /* the round of confirmation, or the log index, that it waits for */
            uint64_t deadline_us; /* only in EXEC_LOCAL */
        } read;                   /* EXEC_READ, EXEC_LOCAL */
        struct {
            uint64_t deadline_us;
        } remote; /* EXEC_REMOTE */
        struct {
            uint32_t record; /* the index of its record, or of the one that it precedes */
        } claimed;           /* EXEC_WRITE or EXEC_PIGGYBACKED in another leader's entry (remote/recovery.h) */
    };
    struct exec_cost cost; /* only the leader sets this */
    struct exec_write write;
    struct exec_history history;
};

/* `ops` is borrowed. The private part is set when the request is submitted. */
static inline void exec_request_init(struct exec_request *request, const struct exec_request_ops *ops, int proto)
{
    request->ops = ops;
    request->data = NULL;
    request->tag = NULL;
    request->trace = NULL;
    request->proto = proto;
    request->reads_reply = request->only_here = request->is_internal_read = request->has_waited =
        request->is_impatient = false;
    request->reach = EXEC_REACH_SLOT;
}

void exec_session_init(struct executor *executor, struct exec_session *session);
/* Call this when the session's owner goes away. `begin` and `raw` are no longer called; `end` is, for each request. */
void exec_session_detach(struct executor *executor, struct exec_session *session);
/* Call this when the client has sent its last request. What it has sent is executed even if it has gone, and
 * before later writes to the same keys (fairness/closed.h). */
void exec_session_hang_up(struct executor *executor, struct exec_session *session);
/* Asserts the invariants of the session and its oldest requests. The simulator calls it between two events. */
void exec_session_check(const struct exec_session *session);
/* A request that its owner took back from the executor before it ended. Zero-initialise it; it is reusable. */
struct exec_taken {
    struct exec_request *request;
    struct store_record *record;
    struct store_request_reader reader; /* holds the submitted command */
    unsigned slot;                      /* as store_request_slot; STORE_NO_SLOT also if it concerns all shards */
    uint64_t since_us;                  /* with IDMP: when it was submitted */
};
/* True if the session has requests, and all are parked, surely not executed, and of its present user. An internal
 * command must have one slot. */
bool exec_session_can_take_back(const struct exec_session *session);
/* Hands the oldest request back to the owner, without a callback. Requires exec_session_can_take_back. Returns false if
 * memory runs out. */
bool exec_session_take_back(struct exec_session *session, struct exec_taken *taken);
void exec_taken_fini(struct exec_taken *taken);

/* Record that the client has seen this revision, perhaps through another session. */
static inline void exec_session_saw(struct exec_session *session, uint64_t revision)
{
    if (revision > session->revision) {
        session->revision = revision;
    }
}

/* Answers a read at once from this node's memory, if the session's read mode allows that and none of its requests is
 * unfinished. Otherwise returns false and writes nothing to `reply`; the caller must then submit the command. */
bool executor_read_local(struct executor *executor, struct exec_session *session, const struct store_command *command,
                         const struct iovec *argv, unsigned argc, struct store_reply *reply);
/* Like executor_read_local, for an internal read, which is not counted in the command statistics. */
bool executor_read_internal(struct executor *executor, struct exec_session *session,
                            const struct store_command *command, const struct iovec *argv, unsigned argc,
                            struct store_reply *reply);
/* Prefetches keys that may be needed soon into the CPU's cache. */
void executor_prefetch(struct executor *executor, unsigned database, const struct iovec *keys, unsigned n);
/* Submit one command of the store, whose arity the caller has checked. Arguments are copied as needed. */
void executor_submit(struct executor *executor, struct exec_session *session, struct exec_request *request,
                     const struct store_command *command, const struct iovec *argv, unsigned argc);
/* Like executor_submit, for a command or a transaction, and with an explicit user and read mode. */
void executor_submit_as(struct exec_session *session, struct exec_request *request, struct exec_user user,
                        enum exec_read_mode mode, const struct store_request *input);
/* Called on the leader after a command or transaction was added to the open batch. Requests submitted later in this
 * loop iteration follow it, mostly in the same log entry. The callback itself must not submit any. */
typedef void executor_added_cb(void *ctx, const struct executor *executor, const struct store_request *request);
/* Set the executor's only listener for added requests; NULL removes it. */
void executor_on_added(struct executor *executor, executor_added_cb *added, void *ctx);
/* Called for each command or transaction from a client of this node, unless it is refused because of its keys. The
 * callback must not submit requests. An executor has one such listener; NULL removes it. */
typedef void executor_seen_cb(void *ctx, const struct store_request *request);
void executor_on_seen(struct executor *executor, executor_seen_cb *seen, void *ctx);
/* Set the only listener (NULL: none) for changes of the cluster's settings. It is called before the next entry is
 * applied or a request proceeds, so that no client gets data for which its user has just lost permission. */
void executor_on_settings(struct executor *executor, void (*changed)(void *ctx), void *ctx);
/* While `are_old`, the node authorises clients by ACL users that may be older than those in its replica. It then
 * executes no write and no linearizable read: they are forwarded, or wait. */
void executor_set_users_old(struct executor *executor, bool are_old);
/* Call with `on` when a client of this node (with BLPOP, or a subscriber) begins to wait for changes, and without when
 * it stops. While any waits, a follower asks the leader whether each received entry is committed, which it might
 * otherwise learn only from the next heartbeat. */
void executor_await_changes(struct executor *executor, bool on);
/* True if maxmemory leaves no space for a command that a client queues after MULTI. Redis refuses it at once. */
bool executor_is_full_for(struct executor *executor, const struct store_command *command, const struct iovec *argv,
                          unsigned argc);
enum exec_script { EXEC_NO_SCRIPT, EXEC_SCRIPT, EXEC_FUNCTION };
/* The kind of script that the leader has been running for at least `ms`, as far as this node knows. */
enum exec_script executor_long_script(const struct executor *executor, uint64_t ms);
/* Returns true if the owner should submit nothing more (fairness/budget.h). The owner asks again, with `is_paused`,
 * when one of the session's requests has ended. A session without requests never has to pause. */
bool exec_session_must_pause(const struct exec_session *session, bool is_paused);
bool exec_user_is_over_budget(const struct executor *executor, struct exec_user user);
/* True if clients of the user have gone and left so many requests that its new connections should wait. */
bool exec_user_has_leftovers(const struct executor *executor, struct exec_user user);

#endif
