/* Inside the executor: *speculation*. The leader runs a batch's scripts on an overlay, and logs only their effects
 * (store/script.h). Scripts must see all earlier entries, so they run when all proposals are applied, unless they are
 * pipelined (pipelining.h), and nothing more is proposed until their effects are. Consensus and reads go on meanwhile:
 * after 5 ms a script pauses, and goes on in the next iteration of the event loop.
 *
 * Requests across shards run in the same speculation, which also pauses to wait for other shards (transactions/). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_SCRIPTS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_SCRIPTS_H

#include "cmd/lockstepd/executor/writes/batch.h"
#include "cmd/lockstepd/util/account.h"
#include "consensus/env.h"
#include "store/cross.h"

/* A script that exceeds this time is aborted without any effect. */
#define SCRIPT_TIME_MAX_MS 10000u
#define LOAD_TIME_MAX_MS 500u /* the time limit of FUNCTION LOAD */

struct coroutine;

/* The state of one speculation. It is reset when the next one begins. */
struct scripts_speculation {
    uint64_t term;    /* the Raft term in which it began */
    uint64_t time_ms; /* the cluster time of its entry */
    unsigned level;
    bool is_early;                      /* it is pipelined: earlier proposals were not applied when it began */
    bool gives_up;                      /* it is being aborted */
    bool waits;                         /* it is paused in scripts_wait */
    bool logs_time;                     /* it is in scripts_log_time */
    const struct exec_session *session; /* the session of its latest request, or NULL before the first */
    unsigned n_run;                     /* the number of requests that have run */
    uint64_t spent_ns;                  /* what those requests have cost */
    uint64_t reserved_bytes;            /* the memory that admission_check has reserved for the measured requests */
};

/* The state of the request that runs. It is reset before each request, and after the last one. */
struct scripts_request {
    struct exec_request *request; /* NULL if none runs */
    bool has_script;
    bool loads; /* it is a FUNCTION LOAD */
    bool killed;
    bool has_crossed; /* it has needed an answer of another shard */
    unsigned n_calls; /* the number of commands that its scripts have called */
    uint64_t began_us;
    uint64_t ran_us;         /* the CPU time that it had used by scripts.resumed_us */
    uint64_t reserved_bytes; /* the sum of its large allocations */
};

struct scripts {
    /* public */
    bool has_overrun; /* the last speculation ended early, since it cost more than was estimated. write.c clears it */
    /* private */
    struct store_scripts *engine;
    struct account_claim claim; /* memory claim of the running request, or of a participant's speculation */
    struct account_turn turn;   /* that of a running measurement */
    struct coroutine *coroutine;
    struct exec_batch *batch; /* the batch whose scripts are running; NULL: none */
    bool done;                /* the coroutine had finished when it last returned to the event loop */
    uint64_t began_us;        /* when the coroutine was last resumed */
    uint64_t resumed_us;      /* when the request began, or the coroutine was last resumed, whichever is later */
    uint64_t cpu_us;          /* the thread's CPU time at `resumed_us` */
    struct scripts_speculation speculation;
    struct scripts_request running;
    struct store_failure failure; /* kept after the speculation, until scripts_take_failure */
    struct proposal part;         /* proposal for each part but the last; nothing waits for it */
};

bool scripts_init(struct executor *ex);
void scripts_fini(struct executor *ex);

/* True if the scripts of the next batch may run now. Otherwise an entry has to be applied first. */
bool scripts_may_run(const struct exec_batch *batch);
/* Runs the oldest batch's scripts. Returns true if their effects can be proposed; otherwise call it again later. */
bool scripts_run(struct executor *ex, struct exec_batch *batch);
/* Proposes the next parts of effects that are too large for one entry, and have `len` bytes with their request ids.
 * Returns REPLICA_OK once the last part is proposed, with the batch's proposal. */
enum replica_status scripts_propose_parts(struct executor *ex, struct exec_batch *batch, size_t len);
/* Resume scripts that have paused at the end of their time slice. */
void scripts_resume(struct executor *ex);
/* On the scripts' stack: begins a speculation at the time of the running batch, for the requests of `batch`, or for a
 * frame if that is NULL. The second function returns what the speculation adds to the dataset. */
void scripts_begin_speculation(struct executor *ex, const struct exec_batch *batch, uint64_t origin_ms);
struct store_added scripts_end_speculation(struct executor *ex);
/* Pauses the scripts' stack until scripts_wake. Returns true to go on, or false if the speculation is being aborted. */
bool scripts_wait(struct executor *ex);
/* Logs the speculation's time in an empty entry, and waits until that is applied. Call it on the scripts' stack, before
 * the speculation has used a key; store_speculation_set_time must follow. Returns false if the speculation is being
 * aborted, or the deadline has passed. */
bool scripts_log_time(struct executor *ex, uint64_t deadline_us);
/* Call before an entry is applied (`is_own`: this leader proposed it). Aborts a speculation that this invalidates. */
void scripts_before_apply(struct executor *ex, bool is_own);
/* Resume the scripts if they are in scripts_wait. */
void scripts_wake(struct executor *ex);
/* Mark the oldest batch as failed: it can't be proposed as it is. Only the first failure is kept. */
void scripts_fail(struct executor *ex, const struct store_failure *failure);
/* Call after scripts_run has returned false. True, once, if the batch failed and must be rebuilt (rerun.h). */
bool scripts_take_failure(struct executor *ex, struct store_failure *failure);
/* Abort the running speculation, which leaves no effect. */
void scripts_abort(struct executor *ex);
/* Answers SCRIPT KILL, FUNCTION KILL and FUNCTION STATS at once, so that they don't queue behind the script that they
 * are to end or show. A tenant sees only its own user's script. Returns true if it has answered the request. */
bool scripts_answer_immediately(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* Returns the kind of script that is running and not killed. Sets `*since_us` to when its request began, or 0. */
enum exec_script scripts_running(const struct executor *ex, uint64_t *since_us);
/* True while a speculation is unfinished, and so uses the store. */
bool scripts_are_running(const struct executor *ex);

#endif
