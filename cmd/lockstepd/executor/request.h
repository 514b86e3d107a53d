/* How sessions get commands executed, on whichever node leads. A session submits requests, and gets their replies in
 * the same order. The executor knows nothing of client connections. A session may belong to a client of this node, or
 * stand for a session of another node (remote/proxy.h). Loop thread only.
 *
 * Requests of one session take effect in the order in which they were submitted, and each at most once. When leadership
 * moves, the executor sends those that were not executed to the new leader. queue.h has the states of a request. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REQUEST_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REQUEST_H

#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/executor/reads/read_mode.h"
#include "net/list.h"
#include "store/store.h"

struct executor;
struct exec_kept;
struct exec_session;
struct stop;
struct store_tag;
struct trace;

/* Reads of a session wait while its client has more bytes of replies than this to take. The replies of writes can't
 * wait, nor can those of reads between writes that are under way: they come on top. */
#define EXEC_BACKLOG_BYTES ((uint64_t)1024 * 1024)

/* Which keys a request may use in a cluster with several shards. Part of frames between nodes. */
enum exec_reach {
    EXEC_REACH_SLOT,   /* those of one slot */
    EXEC_REACH_SHARD,  /* those of this shard. Outside the first shard, a script that needs others is declined */
    EXEC_REACH_CLUSTER /* all. Only for the first shard, whose leader coordinates the request */
};

/* Commands that empty or exchange databases. EXEC_NO_READS: the request is one script, which has called no read. */
enum exec_clears { EXEC_FLUSHALL = 1u << 0, EXEC_FLUSHDB = 1u << 1, EXEC_SWAPDB = 1u << 2, EXEC_NO_READS = 1u << 6 };

/* The user by whose rules the owner has checked a request. */
struct exec_user {
    uint64_t id;        /* 0: the user is none of the cluster's, and may do everything */
    uint16_t mark;      /* up to EXEC_USER_MARK_MAX: tells the rules from former ones. 0: no other node compares them */
    bool is_restricted; /* commands of scripts are checked: executor_config.check_user */
};
#define EXEC_USER_MARK_MAX 32767u

#define EXEC_MOVED_BYTES 192u /* of the error -MOVED, with its NUL */

/* What the executor asks the owner of a session about a request that has waited. The callbacks submit nothing. */
struct exec_owner {
    /* The session's user, or its rules, have changed since the request of `*user` was submitted. Sets `*user` to the
     * present rules of that user. NULL: the request is still allowed. Otherwise a static text for the error. */
    const char *(*check_again)(struct exec_session *session, const struct store_request *request,
                               struct exec_user *user);
    /* The slot of the request is not this shard's. Writes the error that names the other one. False: none is known, and
     * the request waits. NULL: the error names no address. */
    bool (*find_shard)(struct exec_session *session, unsigned slot, char error[EXEC_MOVED_BYTES]);
    /* True if the request is about all keys, and would leave out a group. NULL: never. */
    bool (*misses_group)(const struct exec_session *session, const struct store_request *request);
    /* With exec_session.reports: send this report to the client's node (remote/calls.h). Borrowed. */
    void (*report)(const struct exec_session *session, struct iovec report);
};

/* Where requests are executed, and what they were judged by. All but `node` are 0 for this node's own copy. */
struct exec_route {
    uint64_t node, term;
    uint64_t prefixes; /* the digest of prefixes and slots */
    uint64_t floor;    /* recovery.floor */
    uint16_t mark;     /* of the user */
};

/* One per session of this node; embedded by its owner, and set up by exec_session_init. */
struct exec_session {
    /* public: set after exec_session_init */
    const struct exec_owner *owner; /* NULL: users don't change, and only `declines_later` declines */
    /* Bytes of replies that the client has not taken yet. NULL: always none. */
    uint64_t (*backlog)(const struct exec_session *session);
    /* A request has ended, and its owner is about to hear of it. `revision`: of the newest change that the request has
     * made; 0: it has changed nothing, or nobody knows. NULL: nobody wants to know. */
    void (*answered)(struct exec_session *session, uint64_t revision);
    /* The session is of the node itself. Its requests are not held for prefixes, slots or users, nor redirected. */
    bool is_internal;
    bool wants_all_shards; /* its commands over all keys are refused once the store is only one shard of several */
    /* A request for keys of another group is *declined*, and sets `has_declined`. Until the owner clears that, every
     * later request is declined too, whatever its keys. With `declines_later` the same goes for keys of another shard,
     * and the owner asks all shards by itself. Without it, such a request gets -MOVED. */
    bool declines_later;
    bool has_declined;
    bool has_long_query; /* among its waiting reads, perhaps */
    /* read only: of the request that has set it. KEY_SLOTS: its keys are of another group. STORE_SEVERAL_SLOTS: it has
     * ended with EXEC_SEVERAL_SHARDS */
    uint16_t declined_slot;
    /* public: for requests that are submitted from now on. All zero at first */
    enum exec_read_mode mode;
    uint64_t stale_max_us; /* for EXEC_STALE; 0: no bound */
    unsigned database;     /* of single commands */
    struct exec_user user;
    /* public, read only */
    uint64_t submitted; /* requests so far ... */
    uint64_t ended;     /* ... and how many of them have ended. They end in order, so `ended + 1` is the next */
    uint64_t revision;  /* the newest revision that this session has seen */
    /* private */
    struct executor *executor;
    uint64_t id;           /* names the session in frames between nodes */
    bool detached;         /* the owner is gone, and wants no replies */
    bool is_proxy;         /* the owner is a session of another node ... */
    uint64_t peer;         /* ... with this id ... */
    uint64_t node_session; /* ... which numbers its writes within this node session */
    /* remote/calls.c */
    bool reports;  /* the client's node is another one, and counts the commands ... */
    uint8_t wants; /* ... and has asked for this last: bits of enum wire_wants */
    /* queue.c */
    struct list queue;       /* requests that have not ended, oldest first */
    struct list link;        /* in queues.due or queues.waiting */
    uint64_t away, parked;   /* requests in these states */
    size_t kept_bytes;       /* of replies that wait for earlier requests */
    struct exec_route route; /* of the requests that are away */
    uint64_t query_ran_us;   /* when a request was last parked for its own long query */
    /* reads/read.c */
    struct list reads;      /* requests that wait there, oldest first */
    struct list reads_link; /* in reads.sessions */
    /* remote/forward.c */
    uint64_t alive_us; /* when the leader last answered, or was last told to go on */
    /* remote/stops.c */
    struct stop *stop; /* that the leader was told last; NULL: it was told to go on */
};

struct exec_request;

/* How the owner of a request gets its reply. */
struct exec_request_ops {
    /* The reply is about to be given: returns where it goes, or NULL if nobody listens. */
    struct store_reply *(*begin)(struct exec_request *request);
    /* The reply came from another node, rendered. Called instead of `begin`. */
    void (*raw)(struct exec_request *request, const void *bytes, size_t len);
    /* The reply stops half-way, and goes on later: other things happen in between, also to the session. Called in
     * pairs, also if the owner is gone. False: nobody takes the rest of the reply. Optional. */
    void (*pause)(struct exec_request *request);
    bool (*go_on)(struct exec_request *request);
    /* The request has ended, and its memory is the owner's again. Called exactly once, in the order in which the
     * session submitted, and never from inside executor_submit. */
    void (*end)(struct exec_request *request);
    /* The request was declined. Called instead of `begin`, with what was submitted, borrowed until return. NULL: it
     * gets an error reply. */
    void (*declined)(struct exec_request *request, const struct store_request *input);
};

/* One command or transaction, embedded by its owner, who keeps it until `end` is called. */
struct exec_request {
    /* public: set after exec_request_init */
    const struct exec_request_ops *ops;
    void *data;
    const struct store_tag *tag; /* of a write that came through a tunnel (remote/settlement.h); borrowed. NULL: none */
    struct trace *trace;         /* of a sampled request (observe/trace.h); borrowed. NULL: none */
    /* The owner looks into the reply, so it is always given to the sink of `begin`. Otherwise another node that
     * executes the request renders the reply, for `raw`: that costs less. */
    bool reads_reply;
    int proto;         /* 2 or 3: the version of RESP for `raw` */
    bool only_here;    /* if this node does not lead, the request ends without being executed */
    bool is_look;      /* not a command that the client has sent: it is not counted */
    bool has_waited;   /* the client sent the command long ago, and can't be expected back soon (writes/gather.h) */
    bool is_impatient; /* the owner has a deadline, and retries: the request waits only briefly for another shard */
    uint8_t reach;     /* enum exec_reach */
    uint8_t clears; /* read only, when it ends: what scripts of the request have called, as bits of enum exec_clears */
    /* private; queue_add clears what stands between `command` and `stale_max_us` */
    struct exec_session *session;
    const struct store_command *command; /* NULL: a transaction */
    uint8_t state;                       /* enum exec_state */
    uint8_t outcome;                     /* enum exec_outcome, of the last attempt. The owner may read it in `end` */
    uint8_t mode;                        /* enum exec_read_mode, of the session when it submitted */
    uint8_t losses, lost_term;           /* leaders that have lost a write, and the low bits of the last one's term */
    bool is_answered;                    /* it is a script that has run: its record holds only the effects */
    bool is_measured;                    /* a write that runs in a trial to find out what it adds (admission.h) */
    bool asks_leader;                    /* a read that has waited in vain for this node's copy */
    bool may_be_executed;                /* by an attempt whose reply this node's log can't give */
    bool is_counted;                     /* a remote request needs no count when its reply comes (remote/calls.h) */
    bool has_slot;                       /* routing/sharding.c has computed ... */
    uint16_t slot;                       /* ... this */
    uint16_t awaited;                    /* transactions/obstacles.c: what its last trial has lacked; 0: nothing */
    struct list queue_link;
    struct list link;            /* in the list that belongs to the state */
    struct store_record *record; /* a copy of what was handed in, NULL while nobody needs one */
    struct exec_kept *kept;      /* the reply, if it came before the request was the head of the queue */
    const char *error;           /* static text: the reply is decided */
    uint64_t written;            /* the revision that it has made; 0: see exec_session.answered */
    /* What names the request where it is: its number in a node session or in frames; the round or the index that a
     * read waits for; its record in an entry of another leader. */
    uint64_t number;
    uint64_t deadline_us;   /* of a local read, or a remote request */
    uint64_t patience_us;   /* until when it may be parked for prefixes or users; 0: it never was */
    uint64_t expires_us;    /* with IDMP: later it is not executed, since an earlier try may be forgotten. 0: none */
    uint64_t overdue_ms;    /* a read waits for the holds that are due by this cluster time; 0: it has met none */
    uint64_t since;         /* of a query: see store_search_prepare */
    uint32_t checksum;      /* with is_answered, at the leader: store_trial_checksum */
    uint32_t calls_counted; /* of its scripts: a trial that runs again does not count these again */
    bool has_met_backlog;   /* in its last trial (writes/reclaim.h) */
    uint64_t stale_max_us;  /* as `mode` */
    struct exec_user user;  /* as `mode` */
};

/* `ops` is borrowed. The private part is set when the request is submitted. */
static inline void exec_request_init(struct exec_request *request, const struct exec_request_ops *ops, int proto)
{
    request->ops = ops;
    request->data = NULL;
    request->tag = NULL;
    request->trace = NULL;
    request->proto = proto;
    request->reads_reply = request->only_here = request->is_look = request->has_waited = request->is_impatient = false;
    request->reach = EXEC_REACH_SLOT;
}

void exec_session_init(struct executor *executor, struct exec_session *session);
/* The owner of the session goes. `begin` and `raw` are not called any more; `end` still is, once per request. */
void exec_session_detach(struct executor *executor, struct exec_session *session);
/* A request that has left its executor without ending. Starts as zeros, and may be used again. */
struct exec_taken {
    struct exec_request *request;
    struct store_record *record;
    struct store_request_reader reader; /* has what was submitted */
    unsigned slot;                      /* as store_request_slot; STORE_NO_SLOT also if it concerns all shards */
    uint64_t since_us;                  /* with IDMP: when it was submitted */
};
/* True if the session has requests, and all are parked, surely not executed, and of its present user. An internal
 * command must have one slot. */
bool exec_session_can_take_back(const struct exec_session *session);
/* Then the oldest one becomes the owner's again, without a callback. False: out of memory. */
bool exec_session_take_back(struct exec_session *session, struct exec_taken *taken);
void exec_taken_fini(struct exec_taken *taken);

/* The session has seen this revision, perhaps through another session. */
static inline void exec_session_saw(struct exec_session *session, uint64_t revision)
{
    if (revision > session->revision) {
        session->revision = revision;
    }
}

/* Answer a read at once from this node's memory, if the session's read mode allows that and none of its requests is
 * unfinished. False: nothing was written to `reply`, and the command must be submitted. */
bool executor_read_local(struct executor *executor, struct exec_session *session, const struct store_command *command,
                         const struct iovec *argv, unsigned argc, struct store_reply *reply);
/* The same for a read that no client has sent: it is not counted among the commands. */
bool executor_look(struct executor *executor, struct exec_session *session, const struct store_command *command,
                   const struct iovec *argv, unsigned argc, struct store_reply *reply);
/* These keys may be needed soon: fetch them into the CPU's cache. */
void executor_prefetch(struct executor *executor, unsigned database, const struct iovec *keys, unsigned n);
/* Submit one command of the store, whose arity the caller has checked. Arguments are copied as needed. */
void executor_submit(struct executor *executor, struct exec_session *session, struct exec_request *request,
                     const struct store_command *command, const struct iovec *argv, unsigned argc);
/* The same for any request, also a transaction, with a user and a read mode that need not be the session's. */
void executor_submit_as(struct exec_session *session, struct exec_request *request, struct exec_user user,
                        enum exec_read_mode mode, const struct store_request *input);
/* This node leads, and has just added a command or a transaction to the open batch. What is submitted before the end of
 * the loop turn comes behind it, mostly in the same log entry. The callback must submit nothing itself. */
typedef void executor_added_cb(void *ctx, const struct executor *executor, const struct store_request *request);
/* One listener for each executor; NULL: nobody wants to know. */
void executor_on_added(struct executor *executor, executor_added_cb *added, void *ctx);
/* A client of this node has sent this command or transaction, and it is not refused for its keys. The callback must
 * submit nothing. One listener for each executor; NULL: nobody wants to know. */
typedef void executor_seen_cb(void *ctx, const struct store_request *request);
void executor_on_seen(struct executor *executor, executor_seen_cb *seen, void *ctx);
/* The settings of the cluster have changed. Called before the next entry is applied or a request goes on, so that no
 * client gets anything that its user may not have any more. One listener for each executor; NULL: none. */
void executor_on_settings(struct executor *executor, void (*changed)(void *ctx), void *ctx);
/* The node judges its clients by users that may be older than its copy. Meanwhile it executes no write and no
 * linearizable read: it forwards them, or they wait. */
void executor_set_users_old(struct executor *executor, bool are_old);
/* Somebody at this node waits for changes, such as a client with BLPOP or a subscriber; or nobody does any more. Calls
 * come in pairs. Meanwhile a follower asks the leader for each entry that it has received. Otherwise it may be told
 * only by the next heartbeat that the entry is committed. */
void executor_await_changes(struct executor *executor, bool on);
/* Is there no memory for a command that a client queues in a transaction? Redis refuses it at once. */
bool executor_is_full_for(struct executor *executor, const struct store_command *command, const struct iovec *argv,
                          unsigned argc);
enum exec_script { EXEC_NO_SCRIPT, EXEC_SCRIPT, EXEC_FUNCTION };
/* What the leader has been running for at least `ms`, as far as this node knows. */
enum exec_script executor_long_script(const struct executor *executor, uint64_t ms);
/* True: too much is waiting. Submit nothing more until executor_config.relieved is called. */
bool executor_congested(struct executor *executor);

#endif
