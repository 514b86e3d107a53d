/* Inside the executor: declares `struct executor`, which has one struct per concern, and the functions on requests that
 * all concerns share. Each concern has a header and a file of its own:
 *
 *   queue        the requests of a session, and their states; `outcome` decides what follows a failure, and
 *                `invariants` lists what holds in each state
 *   timing       the phases of sampled requests
 *   routing/     which node and which group executes a request, and when
 *   admission/   the memory check before a write, and eviction
 *   fairness/    backpressure, and the order in which the leader takes the writes of users and sessions
 *   writes/      from a command to a log entry, and from a committed entry to replies; scripts
 *   reads/       reads at the leader, and from this node's own copy
 *   remote/      requests that another node executes, and those of other nodes
 *   transactions/  two-phase commit across shards
 *   work/        applying entries and reading, with pauses; waiting for cold values */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_INTERNAL_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_INTERNAL_H

#include <stdlib.h>

#include "base/levels.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/admission/eviction.h"
#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/executor/fairness/budget.h"
#include "cmd/lockstepd/executor/fairness/closed.h"
#include "cmd/lockstepd/executor/fairness/scheduler.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/executor/queue.h"
#include "cmd/lockstepd/executor/render.h"
#include "cmd/lockstepd/executor/remote/calls.h"
#include "cmd/lockstepd/executor/remote/forward.h"
#include "cmd/lockstepd/executor/remote/long_script.h"
#include "cmd/lockstepd/executor/reads/local_read.h"
#include "cmd/lockstepd/executor/remote/proxy.h"
#include "cmd/lockstepd/executor/remote/recovery.h"
#include "cmd/lockstepd/executor/remote/in_doubt.h"
#include "cmd/lockstepd/executor/remote/stops.h"
#include "cmd/lockstepd/executor/routing/ownership.h"
#include "cmd/lockstepd/executor/reads/read.h"
#include "cmd/lockstepd/executor/routing/route.h"
#include "cmd/lockstepd/executor/routing/sharding.h"
#include "cmd/lockstepd/executor/timing.h"
#include "cmd/lockstepd/executor/writes/pipelining.h"
#include "cmd/lockstepd/executor/writes/reclaim.h"
#include "cmd/lockstepd/executor/writes/scripts.h"
#include "cmd/lockstepd/executor/work/cold.h"
#include "cmd/lockstepd/executor/work/work.h"
#include "cmd/lockstepd/executor/writes/write.h"
#include "cmd/lockstepd/observe/meter.h"
#include "cmd/lockstepd/util/block_pool.h"
#include "cmd/lockstepd/util/work_limits.h"
#include "consensus/env.h"

#define EXEC_SMALL_RECORD_BYTES 188u /* records up to this size come from executor.small_records */

/* Whether new requests are accepted. The stage never goes back. executor_stop may come in any stage. */
enum exec_stage {
    EXEC_SERVING,
    EXEC_DRAINING, /* this node is about to stop: new requests are refused, and earlier ones go on */
    EXEC_RETIRED   /* the same holds, but because a new group has replaced this one */
};

struct executor {
    struct executor_config config;
    struct work_limits limits; /* a copy of the work limits, to save a call for each request */
    struct replica *replica;   /* NULL until executor_attach */
    struct queues queues;
    struct route route;
    struct writes writes;
    struct scheduler scheduler;
    struct closed closed;
    struct eviction eviction;
    struct scripts scripts;
    struct work work;
    struct cold cold;
    struct reads reads;
    struct local_reads local_reads;
    struct ownership ownership;
    struct sharding sharding;
    struct forward forward;
    struct recovery recovery;
    struct stops stops;
    struct long_script long_script;
    struct exec_session own; /* the session for commands of the node itself */
    struct proxies proxies;
    struct env_timer timer; /* wakes the event loop at the next deadline */
    uint64_t timer_us;      /* that deadline; UINT64_MAX: none */
    enum exec_stage stage;
    bool stopping;      /* set by executor_stop: all requests end with an error */
    bool users_are_old; /* this node's ACL users may be outdated (executor_set_users_old) */
    bool reads_wait;    /* executor_read_local answers nothing: see exec_update_reads_wait */
    uint32_t origin;    /* set by executor_await_origin; 0: this is not a merge group */
    uint64_t next_session_id;
    struct block_pool small_records;
    struct store_request_reader reader; /* scratch for reads that are executed from their copies */
    executor_added_cb *added;           /* the listener of executor_on_added; may be NULL */
    void *added_ctx;
    void (*settings_changed)(void *ctx); /* the listener of executor_on_settings; may be NULL */
    void *settings_ctx;
    uint64_t settings; /* digest of the cluster's settings at the last notification */
    struct executor_stats stats;
    struct in_doubt in_doubt;
    struct reclaims reclaims;
    struct timing timing;
    struct transactions *transactions; /* NULL until transactions_open */
    struct pipelining pipelining;
};

/* --- Metrics ------------------------------------------------------------------------------------------------------ */

/* True if the request counts in the command statistics. The node's own requests don't. */
static inline bool exec_is_metered(const struct executor *ex, const struct exec_request *request)
{
    return ex->config.meter != NULL && !request->is_internal_read && request->session != &ex->own;
}

/* Call before a client's command is executed, and exec_meter_end after it. `reply` may be NULL. */
static inline void exec_meter_begin(struct executor *ex, const struct exec_session *session,
                                    const struct store_command *command, struct store_reply *reply)
{
    struct meter *meter = ex->config.meter;

    if (reply != NULL) {
        reply->has_error = false;
    }
    meter->reply_begin = render_bytes(reply);
    if (meter_begin(meter, session->reports ? meter_row_elsewhere(meter) : meter_row_of(meter, command)) ||
        (session->wants & WIRE_WANTS_TIMES) != 0) {
        meter_start(meter);
    }
}

/* The slow path of exec_meter_end: for a call that was timed or large, or that another node counts. */
void exec_meter_note(struct executor *ex, const struct exec_request *request, struct meter_call *call, bool failed);

/* `request` is the request that the call belongs to. It may be NULL for a read of a local session. */
static inline void exec_meter_end(struct executor *ex, const struct exec_request *request, struct meter_call call,
                                  const struct store_reply *reply)
{
    struct meter *meter = ex->config.meter;
    const bool failed = reply != NULL && reply->has_error;

    if (meter_is_large(meter, &call, meter_reply_bytes(meter, render_bytes(reply))) || meter_is_timing(meter) ||
        (call.session->reports && request != NULL && request->command == NULL)) {
        struct meter_call copy = call; /* so that `call` stays in registers */
        exec_meter_note(ex, request, &copy, failed);
    } else {
        (void)meter_end(meter, failed);
    }
}

struct coroutine;

/* Pause the stack of `coroutine`. Meanwhile other commands are measured. */
void exec_switch_stack(struct executor *ex, struct coroutine *coroutine);

/* --- Requests ----------------------------------------------------------------------------------------------------- */

/* Returns the first request of a list, or NULL if there is none. */
static inline struct exec_request *exec_first(const struct list *list)
{
    return list_empty(list) ? NULL : LIST_OWNER(list->next, struct exec_request, link);
}

/* Prefetch a request, and the start of the owner's data after it, into the CPU cache. The address may be invalid. */
__attribute__((always_inline)) static inline void exec_prefetch_request(const struct exec_request *request)
{
    const uintptr_t at = (uintptr_t)request;

    __builtin_prefetch((const void *)at);
    __builtin_prefetch((const void *)(at + 64));
    __builtin_prefetch((const void *)(at + 128));
    __builtin_prefetch((const void *)(at + 192));
    __builtin_prefetch((const void *)(at + 240));
}

/* Call after `replica`, `stopping` or `work.kind` has changed. */
static inline void exec_update_reads_wait(struct executor *ex)
{
    ex->reads_wait = ex->replica == NULL || ex->stopping || ex->work.kind == WORK_ENTRY;
}

/* True if the node itself has made the request. It takes no turns, and waits for no client. */
static inline bool exec_is_of_node(const struct exec_request *request)
{
    return request->session->is_internal || request->only_here;
}

/* True if the batches that wait to be proposed have reached their limit. */
static inline bool writes_are_full(const struct executor *ex)
{
    return ex->writes.queue_bytes > ex->config.queue_bytes_max || ex->writes.admission.lacks_buffers;
}

/* True if the feature level allows writes to be numbered in a node session (remote/recovery.h). */
static inline bool recovery_is_on(const struct executor *ex)
{
    return replica_feature_level(ex->replica) >= LEVEL_REQUEST_IDS;
}

static inline uint64_t exec_now_us(const struct executor *ex)
{
    return ex->config.env->ops->now_us(ex->config.env);
}

/* Call after an entry was applied or a snapshot installed. */
void exec_dataset_changed(struct executor *ex);
/* Gives the request a record of this length, whose bytes the caller fills. Returns false if memory runs out. */
bool exec_new_record(struct exec_request *request, size_t len);
/* Copies the submitted command into `request->record`, unless it is there already. Returns false if memory runs out. */
bool exec_keep_record(struct exec_request *request, const struct store_request *input);
/* Checks the ACL rules again, as they may have changed during a wait. Returns false if it has refused the request. */
bool exec_is_permitted(struct exec_request *request, const struct store_request *input);

/* Counts the copy of a request. `n` is 1 when it is made, and -1 when it is freed. */
static inline void exec_count_record(struct executor *ex, uint32_t len, int n)
{
    const uint64_t bytes = (uint64_t)((int64_t)len * n);
    struct account *account = ex->config.account;

    ex->queues.record_bytes += bytes;
    if (account != NULL && len > BUDGET_SMALL_BYTES) {
        account->waiting_bytes += bytes;
        account->medium_bytes += len < ACCOUNT_LARGE_BYTES ? bytes : 0;
    }
}

/* Free the request's copy of its command, if it has one. */
static inline void exec_drop_record(struct exec_request *request)
{
    if (request->record == NULL) {
        return;
    }
    struct executor *ex = request->session->executor;
    exec_count_record(ex, request->record->len, -1);
    if (request->record->len <= EXEC_SMALL_RECORD_BYTES) {
        block_pool_put(&ex->small_records, request->record);
    } else {
        free(request->record);
    }
    request->record = NULL;
}

/* True if it is too late to execute an IDMP request: it may be a retry whose idempotency record has expired. */
static inline bool exec_is_expired(const struct executor *ex, const struct exec_request *request)
{
    return request->history.expires_us != 0 && exec_now_us(ex) >= request->history.expires_us;
}

#endif
