/* Inside the executor: decides whether a write may go into the log. What is committed must be applied by every replica,
 * whatever memory that takes. So the leader counts how much the writes that are not applied yet may add to the data
 * (store/growth.h), and refuses a write that could take the data past the limit.
 *
 * Some bounds on growth are loose, such as that of a JSON write with a wildcard. If memory is too short to reserve one,
 * the write is *measured*: it runs in a speculation, like a script. So no write is refused, and little is evicted, for
 * a worst case.
 *
 * A script may give any key any value. Until it is applied, or has turned out to write little, a later write whose
 * growth depends on values reserves its worst case. If that is too much, as for COPY, the write waits.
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
#include "store/command.h"
#include "store/growth.h"

struct exec_batch;
struct executor;

struct admission {
    /* public, read only */
    /* While writes.queue_bytes is below this, and there is disk space, a plain command needs no admission_check. */
    uint64_t plenty_bytes;
    /* private */
    struct store_growth *growth;
    unsigned scripted_batches; /* unapplied batches with scripts that may make large values */
    uint64_t limit_bytes;      /* limit on store_memory; 0: none */
    uint64_t grace_bytes;      /* by how much the dataset may exceed the limit */
    uint64_t tiered_bytes;     /* see executor_set_tiered_bound */
    uint64_t pause_bytes;      /* writes that may add data wait above this size (executor_pause_above) */
    uint64_t reserve_from;     /* smallest dataset at which the reserve was used, under this limit; 0: none */
    uint64_t evicting_bytes;   /* size of the keys whose eviction is not applied yet */
    uint64_t proposed_bytes;   /* size of the batches that are proposed and not applied */
    uint64_t expected_bytes;   /* bytes that unapplied batches may add to the dataset beyond their own size */
    uint64_t memory_bytes;     /* store_memory after the last batch */
    /* Memory that applied batches have freed, but that still counts as used because later writes may rely on it
     * (store_growth_relies_on_values): freed since batch `freed_at`, and before it. */
    uint64_t freed_bytes, freed_before_bytes;
    uint64_t freed_at;
    uint64_t batches; /* batches created so far; the source of exec_batch.number */
};

bool admission_init(struct executor *ex);
void admission_fini(struct executor *ex);
/* Recompute `plenty_bytes`, after a limit has changed. */
void admission_update(struct executor *ex);

/* True for a transaction, or a command with a growth function (store_command.growth). Other commands are *plain*. */
static inline bool admission_has_growth_rule(const struct store_request *input)
{
    return input->command == NULL || input->command->growth != NULL;
}
/* True while a write may be refused with `admitted.awaits_scripts`. */
static inline bool admission_awaits_scripts(const struct admission *admission)
{
    return admission->scripted_batches > 0;
}
/* Call when a script or a cross-shard request is added to the batch. */
void admission_scripted(struct executor *ex, struct exec_batch *batch);
struct admitted {
    uint64_t growth; /* for admission_accepted */
    bool is_measured;
    const char *refusal; /* with ERROR_DATABASE_OOM: its text, which names the database */
    bool awaits_scripts; /* with ERROR_TRYAGAIN: check again when admission_awaits_scripts is false */
};
static inline const char *admission_error_text(enum error_code error, const struct admitted *admitted)
{
    return error == ERROR_CODE(ERROR_DATABASE_OOM) ? admitted->refusal : error_code_text(error);
}
/* ERROR_NONE: the write may go into the log, and `*admitted` is set. ERROR_TRYAGAIN: check again after entries were
 * applied. Any other code is the error for the client. */
enum error_code admission_check(struct executor *ex, const struct store_request *input, struct admitted *admitted);
/* Call after the write was added to the open batch, unless it is plain and at most STORE_GROWTH_PLAIN_BYTES long. */
void admission_accepted(struct executor *ex, const struct store_request *input, uint64_t growth);
/* Call instead of admission_accepted if the write was admitted with a `growth`, but is not added. */
void admission_not_accepted(struct executor *ex);
/* The same rules for requests across shards, in their speculation. The context is the executor. */
extern const struct store_cross_admission admission_across;

/* Bytes that scripts may add to the data now: store_speculation.memory_left and memory_max. UINT64_MAX: there is no
 * limit. */
uint64_t admission_left(const struct executor *ex);
uint64_t admission_left_max(const struct executor *ex);
/* Record that the batch adds `growth` more bytes to the dataset, for example after its scripts have run. */
void admission_grows(struct executor *ex, struct exec_batch *batch, uint64_t growth);
/* Call for each command in the effects of scripts, before admission_grows: records the size of its value. */
void admission_effect(struct executor *ex, const struct exec_batch *batch, const struct store_entry_reader *effect);

/* By how much the dataset would exceed the limit if it grew by `bytes`. */
uint64_t admission_excess(const struct executor *ex, uint64_t bytes);
/* True if, without eviction, the write would use memory that a planned growth by `bytes` needs. */
bool admission_competes(const struct executor *ex, const struct store_request *in, uint64_t bytes);
/* True if the dataset exceeds the limit by more than the grace. */
bool admission_lags(const struct executor *ex);
/* True if the dataset exceeds the size set with executor_pause_above. */
bool admission_is_paused(const struct executor *ex);
/* True if clients should pause their writes until eviction has caught up, which it soon will. */
bool admission_is_congested(const struct executor *ex);
/* Record that the batch evicts a key of this size (eviction.h). */
void admission_evicts(struct executor *ex, struct exec_batch *batch, uint64_t bytes);

/* Call these when a batch is created, and when it is proposed. */
void admission_begin(struct executor *ex, struct exec_batch *batch);
void admission_proposed(struct executor *ex, struct exec_batch *batch);
/* Call when the batch was applied, or never will be. */
void admission_end(struct executor *ex, const struct exec_batch *batch);

#endif
