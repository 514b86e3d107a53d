/* Inside the executor: makes room for writes when the data is at its limit, if maxmemory-policy allows it. The leader
 * chooses keys (store/eviction.h), and logs their removal ahead of the writes that need the room. What is on its way
 * counts as removed already.
 *
 * One call chooses a bounded number of keys. A write that needs more is admitted all the same, and takes the data above
 * the limit until the next loop iterations have evicted the rest (admission.h bounds by how much). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_EVICTION_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_EVICTION_H

#include "store/eviction.h"

struct executor;

struct eviction {
    /* private */
    enum store_policy policy;
    bool is_exhausted;  /* room is missing, and the last search found no key that may go */
    uint64_t report_us; /* when the next report is due */
};

enum eviction_result {
    EVICTION_DONE,
    EVICTION_PAUSED, /* there was work enough for one call */
    EVICTION_NO_KEYS /* there are not enough that may go */
};

void eviction_set_policy(struct executor *ex, enum store_policy policy);
/* Can the keys that are written now be evicted later, whatever they are like? */
bool eviction_takes_all_keys(const struct executor *ex);
/* Is there a policy, and has it found as many keys as were needed? */
bool eviction_finds_keys(const struct executor *ex);
/* Log the removal of keys with `bytes` in all. */
enum eviction_result eviction_make_room(struct executor *ex, uint64_t bytes);
/* Call it before the leader proposes: keeps a little room, so that few writes have to wait for a choice, and scripts
 * find some. */
void eviction_look_ahead(struct executor *ex);
/* Send the report that is due: a sample of the keys that this node's clients have read. It goes to all voters, since
 * any of them may be the next leader. A report that is lost does no harm. */
void eviction_report_uses(struct executor *ex);

#endif
