#include "cmd/lockstepd/executor/transactions/one_time.h"

#include "cmd/lockstepd/executor/transactions/state.h"

/* Each retry outlives the key that caused it. But a batch may read so many keys that one expires during every trial. */
#define RETRIES_MAX 8u

bool one_time_accepts(struct executor *ex, struct one_time *state)
{
    const struct lifespan span = lifespan_overlap(state->voted, store_trial_lifespan(ex->scripts.engine));
    const uint64_t time_ms = ex->scripts.time_ms;
    const bool is_late = state->awaited_ms != 0 && time_ms > state->awaited_ms + ex->config.election_timeout_ms;

    if (!lifespan_is_empty(span) || state->retries == RETRIES_MAX || (is_late && state->retries > 0)) {
        *state = (struct one_time){.voted = LIFESPAN_ALWAYS};
        return true;
    }
    state->awaited_ms = state->awaited_ms != 0 ? state->awaited_ms : span.from_ms;
    state->retries += time_ms >= state->awaited_ms;
    return false;
}

uint64_t one_time_origin_ms(struct executor *ex, struct txn_clock clock)
{
    const uint64_t now_ms = replica_cluster_time(ex->replica);
    const uint64_t skew_ms = now_ms > clock.now_ms ? now_ms - clock.now_ms : clock.now_ms - now_ms;

    return skew_ms <= ex->config.election_timeout_ms && clock.trial_ms <= clock.now_ms &&
                   replica_feature_level(ex->replica) >= STORE_LEVEL_LIFESPANS
               ? clock.trial_ms
               : 0;
}

uint64_t one_time_trial_ms(const struct executor *ex, uint64_t origin_ms, uint64_t now_ms)
{
    const uint64_t applied_ms = store_time_ms(ex->config.store);

    if (origin_ms == 0 || origin_ms > now_ms) {
        return now_ms;
    }
    return origin_ms > applied_ms ? origin_ms : applied_ms;
}
