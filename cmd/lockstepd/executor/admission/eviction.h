/* Inside the executor: frees memory for writes when the data is at its limit, if maxmemory-policy allows it. The leader
 * chooses keys (store/eviction.h), and logs their removal ahead of the writes that need the memory. Keys whose removal
 * is in flight count as removed.
 *
 * One call chooses a bounded number of keys. A write that needs more is admitted all the same, and takes the data above
 * the limit until the next loop iterations have evicted the rest (admission.h bounds by how much). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_EVICTION_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_EVICTION_H

#include "cmd/lockstepd/executor/admission/database_limits.h"
#include "store/eviction.h"

struct exec_batch;
struct executor;

struct eviction {
    /* public */
    struct database_limits limits;
    /* private */
    enum store_policy policy;
    bool is_exhausted;  /* memory is short, and the last search found no evictable key */
    uint64_t report_us; /* when eviction_report_uses next reports the keys that were read */
};

enum eviction_result {
    EVICTION_DONE,
    EVICTION_PAUSED, /* the work limit of one call was reached */
    EVICTION_NO_KEYS /* there are too few evictable keys */
};

void eviction_set_policy(struct executor *ex, enum store_policy policy);
/* True if the policy can evict any key, and so also those that are being written now. */
bool eviction_covers_all_keys(const struct executor *ex);
/* True if there is an eviction policy, and the database is not protected from it. */
bool eviction_applies_to(const struct executor *ex, unsigned database);
/* True if there is an eviction policy, and some database is protected from it. */
bool eviction_spares_databases(const struct executor *ex);
/* True if there is an eviction policy, and it has found as many keys as were needed. */
bool eviction_finds_keys(const struct executor *ex);
/* Logs the removal of keys that total `bytes`, starting with the databases that are above their limits. */
enum eviction_result eviction_free_memory(struct executor *ex, uint64_t bytes);
/* Logs the removal of keys until the database is within its limit, or `bytes_max` bytes are freed. */
void eviction_trim_database(struct executor *ex, unsigned database, uint64_t bytes_max);
/* Call when a batch with evictions was applied, or never will be. */
void eviction_end(struct executor *ex, const struct exec_batch *batch);
/* Call before the leader proposes. Evicts ahead of need, so that few writes wait and scripts find free memory. */
void eviction_keep_headroom(struct executor *ex);
/* Send the report that is due: a sample of the keys that this node's clients have read. It goes to all voters, since
 * any of them may be the next leader. A report that is lost does no harm. */
void eviction_report_uses(struct executor *ex);

#endif
