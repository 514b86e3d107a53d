/* Inside the executor: decides whether a write may go into the log. What is committed must be applied by every replica,
 * whatever memory that takes. So a write is admitted by its size (store/growth.h), which stays reserved until it is
 * applied. If it has no bound, or its worst case is too much to reserve, it is *measured*: it runs in a speculation
 * first, like a script. docs/internals/MEMORY.md has the rules.
 *
 * If disk space runs out, commands that add data are refused as well (replica_accepts_growth).
 *
 * Redis allows commands such as EXPIRE and RENAME above the limit. Each adds little, but many add up. Here they are
 * refused when the data could pass the limit by more than the grace. So is a script that has begun to write, as a
 * whole.
 *
 * With an eviction policy the data may pass the limit while eviction catches up: by the grace and the largest entry. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_ADMISSION_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_ADMISSION_H

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/executor.h"
#include "store/command.h"
#include "store/script.h"

struct exec_batch;
struct executor;

struct admission {
    /* public, read only */
    /* While writes.queue_bytes is below this, and there is disk space, a plain command needs no admission_check. */
    uint64_t plenty_bytes;
    bool lacks_buffers; /* the writes in flight take all the memory that they may, so clients' writes wait */
    /* private */
    struct executor_capacity capacity;
    uint64_t limit_bytes;          /* limit on store_memory; 0: none */
    uint64_t grace_bytes;          /* by how much the dataset may exceed the limit */
    uint64_t loose_resident_bytes; /* how much of the capacity may be reserved for worst-case estimates */
    uint64_t pause_bytes;          /* writes that may add data wait above this size (executor_pause_above) */
    uint64_t reserve_from;         /* smallest dataset at which the reserve was used, under this limit; 0: none */
    uint64_t evicting_bytes;       /* size of the keys whose eviction is not applied yet */
    uint64_t n_evictions;          /* the number of those keys */
    struct awaited {               /* for executor_awaited_bytes */
        uint64_t bytes, until_us;
        bool is_admitted;
    } awaited;
    struct { /* for executor_flying_bytes */
        uint64_t bytes, last_batch;
    } large;
    uint64_t ticket;             /* for account_check_write */
    uint64_t proposed_bytes;     /* size of the batches that are proposed and not applied */
    struct store_added reserved; /* what unapplied batches may add to the dataset beyond their own size */
    uint64_t batches;            /* batches created so far; the source of exec_batch.number */
};

/* Recompute `plenty_bytes`, after a limit has changed. */
void admission_update(struct executor *ex);

/* True for a transaction, or a command with a growth function (store_command.growth). Other commands are *plain*. */
static inline bool admission_has_growth_rule(const struct store_request *input)
{
    return input->command == NULL || input->command->growth != NULL;
}
struct admitted {
    bool takes_turns;      /* input: the scheduler makes the write wait while the queue is full */
    uint64_t needed_bytes; /* the caller sets this to exec_history.needed_bytes, and zeroes the rest */
    struct store_added growth;
    bool is_measured;
    const char *refusal; /* with ERROR_DATABASE_OOM: the error's text, which names the database */
};
static inline const char *admission_error_text(enum error_code error, const struct admitted *admitted)
{
    return error == ERROR_CODE(ERROR_DATABASE_OOM) ? admitted->refusal : error_code_text(error);
}
/* Returns ERROR_NONE and sets `*admitted` if the write may go into the log. Returns ERROR_TRYAGAIN if the caller should
 * check again after entries were applied. Any other code is the error for the client. */
enum error_code admission_check(struct executor *ex, const struct store_request *input, struct admitted *admitted);
/* Like admission_check for a request across shards, but only for its copies. What it adds is checked in its
 * speculation, at the shard of each key. */
enum error_code admission_check_across(struct executor *ex, const struct store_request *input);
/* Applies the same rules to requests across shards, in their speculation. The context is the executor. */
extern const struct store_cross_admission admission_across;

/* Sets the limits on memory of a speculation that begins now. */
void admission_limit_speculation(const struct executor *ex, struct store_speculation *speculation);
/* Returns the memory limits of a write without scripts that is about to run in a speculation. */
struct store_measure admission_measure(const struct executor *ex, const struct exec_request *write,
                                       const struct store_request *in);
/* These increase and decrease the growth that is reserved for a batch. */
void admission_reserve(struct exec_batch *batch, struct store_added growth);
void admission_release(struct exec_batch *batch, struct store_added growth);
/* Returns an upper bound on store_memory after the batch, which is applied next. In merge groups it is an estimate. */
uint64_t admission_size_after(const struct exec_batch *batch);

/* Returns by how many bytes the dataset would exceed the limit if it grew by `bytes`. */
uint64_t admission_excess(const struct executor *ex, uint64_t bytes);
/* True if, without eviction, the write would use memory that a planned growth by `bytes` needs. */
bool admission_competes(const struct executor *ex, const struct store_request *in, uint64_t bytes);
/* True if the dataset exceeds the limit by more than the grace. */
bool admission_lags(const struct executor *ex);
/* True if the dataset exceeds the size set with executor_pause_above. */
bool admission_is_paused(const struct executor *ex);
/* True if clients should pause their writes until eviction has caught up, which it soon will. */
bool admission_is_congested(const struct executor *ex);
/* True if the evictions that are not applied yet take all the memory that they may. */
bool admission_has_many_evictions(const struct executor *ex);
/* Record that the batch evicts a key of this size (eviction.h). */
void admission_evicts(struct executor *ex, struct exec_batch *batch, uint64_t bytes);

/* Call these when a batch is created, and when it is proposed. */
void admission_begin(struct executor *ex, struct exec_batch *batch);
void admission_proposed(struct executor *ex, struct exec_batch *batch);
/* Call when the batch was applied, or never will be. */
void admission_end(struct executor *ex, struct exec_batch *batch);

#endif
