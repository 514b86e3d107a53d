/* Inside the executor: runs the scripts of a batch before the batch becomes a log entry (store/script.h). The scripts
 * see what is before the entry in the log. So they run when everything that this leader has proposed is applied, or
 * early (early.h), and nothing more is proposed until their effects are. Consensus and reads go on meanwhile: after 5
 * ms a script pauses, and goes on in the next turn of the event loop.
 *
 * Requests across shards run in the same trial, which then also pauses to wait for other shards (transactions/). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_SCRIPTS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_SCRIPTS_H

#include "cmd/lockstepd/executor/writes/batch.h"
#include "cmd/lockstepd/util/account.h"
#include "consensus/env.h"
#include "store/cross.h"

/* A script that runs for longer ends, and leaves nothing behind. */
#define SCRIPT_TIME_MAX_MS 10000u
#define LOAD_TIME_MAX_MS 500u /* FUNCTION LOAD */

struct coroutine;

struct scripts {
    /* private */
    struct store_scripts *engine;
    struct account_claim claim; /* of the request that runs, or of a participant's trial */
    struct coroutine *coroutine;
    struct exec_batch *batch; /* its scripts run; NULL: none do */
    bool done;                /* ... and have ended */
    bool gives_up;
    bool waits; /* in scripts_wait */
    bool is_early;
    bool logs_time; /* in scripts_log_time */
    struct store_failure failure;
    bool has_script;     /* a request runs, and has a script */
    bool killed;         /* the request that runs */
    uint64_t term;       /* in which they began */
    uint64_t began_us;   /* when scripts last went on */
    uint64_t request_us; /* when the request that runs began */
    bool loads;          /* that request is a FUNCTION LOAD */
    struct exec_request *request;
    const struct exec_session *session; /* of the last request that has begun in this trial; NULL: none has */
    bool has_crossed;                   /* that request has needed an answer of another shard */
    unsigned n_calls;                   /* of its scripts */
    unsigned n_run;                     /* requests that have run */
    uint64_t growth;                    /* what they add to the data */
    uint64_t time_ms;                   /* of the entry */
    unsigned level;
    struct proposal part; /* of all parts but last ones: nobody waits for them */
};

bool scripts_init(struct executor *ex);
void scripts_fini(struct executor *ex);

/* May the scripts of the next batch run now? Otherwise an entry has to be applied first. */
bool scripts_may_run(const struct exec_batch *batch);
/* Run the scripts of the oldest batch. True: their effects can be proposed. False: ask again in the next turn. */
bool scripts_run(struct executor *ex, struct exec_batch *batch);
/* Propose the next parts of effects that are too large for one entry, and have `len` bytes with their stamps.
 * REPLICA_OK: the last part is proposed, with the batch's proposal. */
enum replica_status scripts_propose_parts(struct executor *ex, struct exec_batch *batch, size_t len);
/* Go on with scripts that have paused. */
void scripts_go_on(struct executor *ex);
/* On the scripts' stack: pause until scripts_wake. False: they are being given up. */
bool scripts_wait(struct executor *ex);
/* On the scripts' stack, before the trial has used a key: log its time in an empty entry, and wait until that is
 * applied. store_trial_move must follow. False: they are being given up, or the deadline has passed. */
bool scripts_log_time(struct executor *ex, uint64_t deadline_us);
/* Before an entry is applied, which this leader has proposed or not: give up the trial, unless it allows for that. */
void scripts_make_way(struct executor *ex, bool is_own);
/* If they wait, go on with them now. */
void scripts_wake(struct executor *ex);
/* The oldest batch can't be proposed as it is, and its trial must be dropped. The first reason counts. */
void scripts_fail(struct executor *ex, const struct store_failure *failure);
/* After scripts_run has returned false. True, once: the trial has failed, and so would the next one (rerun.h). */
bool scripts_take_failure(struct executor *ex, struct store_failure *failure);
/* End running scripts: they have not been executed. */
void scripts_give_up(struct executor *ex);
/* SCRIPT KILL and FUNCTION KILL don't wait for their turn behind the script that they are to end, nor does FUNCTION
 * STATS wait for the function that it is to show. True: the request is one of these, and is answered. */
bool scripts_answer_at_once(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* What runs, and has not been killed. `*since_us`: when its request began, or 0. */
enum exec_script scripts_running(const struct executor *ex, uint64_t *since_us);
/* Do running scripts use the store? */
bool scripts_are_running(const struct executor *ex);

#endif
