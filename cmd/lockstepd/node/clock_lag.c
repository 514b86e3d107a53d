#include "cmd/lockstepd/node/clock_lag.h"

#include "base/levels.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "store/ledger_chain.h"
#include "store/overdue.h"
#include "store/settings.h"
#include "store/timed_id.h"

/* The leader writes its wall clock to the log when it differs by this much from the ledgers' time. */
#define STEP_MS UINT64_C(10000)

void clock_lag_tick(struct group *group)
{
    struct replica *replica = group_replica(group);
    struct env *env = group_env(group);
    uint64_t logged_ms = 0;

    if (!store_may_have_ledgers(group_store(group)) || !replica_is_leader(replica) || !group_is_current(group) ||
        replica_feature_level(replica) < LEVEL_CHAIN) {
        return;
    }
    const uint64_t wall_ms = env->ops->wall_ms(env), time_ms = replica_cluster_time(replica);
    (void)store_setting_number(group_store(group), TIMED_ID_CLOCK_SETTING, &logged_ms);
    const uint64_t known_ms = logged_ms > time_ms ? logged_ms : time_ms;
    const uint64_t true_ms = wall_ms > time_ms && wall_ms - time_ms <= TIMED_ID_LAG_MS_MAX ? wall_ms : time_ms;
    if (true_ms >= known_ms + STEP_MS || known_ms >= true_ms + STEP_MS) {
        (void)executor_set_number(group_executor(group), "bound", TIMED_ID_CLOCK_SETTING, true_ms, EXECUTOR_DROP);
    }
}
