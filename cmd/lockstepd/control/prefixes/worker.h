/* The work of a conversion (conversion.h) in one shard, at the leader of the giver. It reads its node's copies of the
 * giver and of the *receivers*, which are one group or all merge groups, and writes to their leaders. The coordinator
 * calls it with
 *
 *   WORKER_SERVICE ATTEMPT PHASE PREFIX TO TARGET FROZEN-MS
 *
 * with the fields of struct conversion_job. The reply is an error or the numbers of enum worker_result, and
 * comes when the phase is done, or with the next tick. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_WORKER_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_WORKER_H

#include "cmd/lockstepd/control/prefixes/conversion.h"
#include "store/arg.h"
#include "store/merge.h"

#define WORKER_SERVICE "shard.convert"

/* The phases in their order. Their numbers are sent in calls. Workers have no part in the phases marked (*). */
enum conversion_phase {
    PHASE_IDLE,
    PHASE_CHECK,   /* check that all keys can be merged */
    PHASE_CLAIM,   /* (*) the attempt gets its number */
    PHASE_MARK,    /* all groups get the marker */
    PHASE_CLEAR,   /* the receivers drop what earlier attempts have staged */
    PHASE_CLEARED, /* all regions merge those deletions, or the clocks are compared */
    PHASE_COPY,    /* the keys are staged in the target, and from now on their changes */
    PHASE_COPIED,  /* all regions merge the staged keys */
    PHASE_FREEZE,  /* (*) the prefix is frozen */
    PHASE_DRAIN,   /* the last changes are staged */
    PHASE_DRAINED, /* all regions merge the last changes, or the target records that it has all */
    PHASE_GIVE,    /* (*) the commit point */
    PHASE_DROP,    /* the giver drops its keys */
    PHASE_UNMARK,  /* all markers but the coordinator's are removed */
    PHASE_RELEASE, /* (*) the coordinator's marker is removed */
    CONVERSION_PHASES
};

enum worker_result {
    WORKER_IS_DONE,
    WORKER_KEYS,
    WORKER_GIVER_SLOTS,
    WORKER_RECEIVER_SLOTS,
    WORKER_TIME_MS,
    WORKER_RESULTS
};

/* What is converted. */
struct conversion_job {
    uint64_t attempt;
    char prefix[STORE_PREFIX_BYTES_MAX];
    size_t prefix_len;
    char to[STORE_PREFIX_GROUP_BYTES_MAX + 1];     /* as in conversion_request; a clean-up knows no rules */
    char target[STORE_PREFIX_GROUP_BYTES_MAX + 1]; /* the receiver that gets the keys; "" in a clean-up */
    uint64_t frozen_ms; /* no client has seen a later time of the giver; 0 before PHASE_DRAINED */
};

static inline bool job_merges(const struct conversion_job *job)
{
    return job->to[0] == '\0' || job->to[0] == STORE_MERGE_MARK;
}

/* The receiver's name as a marker stores it: "" for the merge groups. */
static inline struct iovec job_receiver(const struct conversion_job *job)
{
    return arg_of(job_merges(job) ? "" : job->to);
}

static inline struct iovec job_prefix(const struct conversion_job *job)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)job->prefix, .iov_len = job->prefix_len};
}

/* Attaches a worker to the group's `shards`, which owns and frees it. Returns NULL if memory runs out. */
struct worker *worker_attach(struct shards *shards);
void worker_iteration_end(struct worker *worker);

#endif
