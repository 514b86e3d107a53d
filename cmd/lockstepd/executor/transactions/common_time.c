#include "cmd/lockstepd/executor/transactions/common_time.h"

#include "base/levels.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"

/* Waits until the shard's own cluster time has reached `time_ms`, so that no other shard's clock expires a key early.
 * If that takes over an election timeout, the speculation stays at an earlier time, which its lifespan shows. */
static bool move_speculation(struct executor *ex, uint64_t time_ms, uint64_t origin_ms, bool logs_time)
{
    struct scripts *s = &ex->scripts;
    const uint64_t end_us = txn_deadline_us(ex, 0);
    uint64_t now_ms;

    while ((now_ms = replica_cluster_time(ex->replica)) < time_ms && exec_now_us(ex) < end_us) {
        executor_schedule_at(ex, exec_now_us(ex) + (time_ms - now_ms) * 1000);
        if (!scripts_wait(ex)) {
            return false;
        }
    }
    time_ms = now_ms < time_ms ? now_ms : time_ms;
    s->speculation.time_ms = time_ms > s->speculation.time_ms ? time_ms : s->speculation.time_ms;
    if (logs_time && !scripts_log_time(ex, exec_now_us(ex) + TXN_COMMIT_TIMEOUTS * txn_timeout_us(ex))) {
        return false;
    }
    store_speculation_set_time(s->engine, s->speculation.time_ms, origin_ms);
    return true;
}

/* --- The coordinator ---------------------------------------------------------------------------------------------- */

static bool may_cross_shards(const struct exec_batch *batch)
{
    bool may = false;

    for (struct list *l = batch->requests.next; l != &batch->requests && !may; l = l->next) {
        may = LIST_OWNER(l, struct exec_request, link)->reach != EXEC_REACH_SLOT;
    }
    return may;
}

void common_time_begin(struct executor *ex, struct common_time *state)
{
    struct scripts *s = &ex->scripts;

    state->answered = LIFESPAN_ALWAYS;
    state->anticipates = false;
    for (uint64_t left = state->to_invite; left != 0; left &= left - 1) {
        state->to_invite &= blocked_writes_is_unreachable(ex, txn_first(left)) ? ~txn_bit(txn_first(left)) : UINT64_MAX;
    }
    if (state->to_invite == 0 || !may_cross_shards(s->batch)) {
        return;
    }
    if (!store_speculation_invite(s->engine, state->to_invite)) {
        scripts_fail(ex, store_speculation_failure(s->engine));
    } else if (!move_speculation(ex, state->answered.from_ms, 0, state->logs_time)) {
        state->to_invite = 0;
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_BUSY, .slot = STORE_NO_SLOT});
    } else if (reclaims_block_batch(ex, s->batch)) {
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_AGAIN});
    }
}

bool common_time_is_unlogged(const struct executor *ex, const struct common_time *state)
{
    return (state->anticipates || store_speculation_expired_early(ex->scripts.engine)) &&
           !PLANT(PLANT_RELEASE_UNLOGGED_TIME);
}

bool common_time_accepts(struct executor *ex, struct common_time *state, uint64_t participants)
{
    const struct lifespan span = lifespan_overlap(state->answered, store_speculation_lifespan(ex->scripts.engine));
    const bool only_reads = store_speculation_only_reads(ex->scripts.engine);
    const bool avoids_locks =
        only_reads && common_time_is_unlogged(ex, state) && store_speculation_is_repeatable(ex->scripts.engine);
    const bool accepts = (!lifespan_is_empty(span) && !avoids_locks) || PLANT(PLANT_LIFESPANS_IGNORED);

    state->to_invite = accepts ? 0 : participants;
    state->logs_time = !accepts && only_reads;
    return accepts;
}

/* --- A participant ------------------------------------------------------------------------------------------------ */

uint64_t common_time_origin_ms(struct executor *ex, struct txn_clock clock)
{
    const uint64_t now_ms = replica_cluster_time(ex->replica);
    const uint64_t skew_ms = now_ms > clock.now_ms ? now_ms - clock.now_ms : clock.now_ms - now_ms;

    return skew_ms <= ex->config.election_timeout_ms && clock.trial_ms <= clock.now_ms &&
                   replica_feature_level(ex->replica) >= LEVEL_LIFESPANS
               ? clock.trial_ms
               : 0;
}

uint64_t common_time_speculation_ms(const struct executor *ex, bool is_early, uint64_t origin_ms, uint64_t now_ms)
{
    const uint64_t logged_ms = is_early ? ex->pipelining.time_ms : store_time_ms(ex->config.store);

    if (origin_ms == 0 || origin_ms > now_ms) {
        return now_ms;
    }
    return origin_ms > logged_ms ? origin_ms : logged_ms;
}

bool common_time_follow(struct executor *ex, uint64_t origin_ms, bool logs_time)
{
    return move_speculation(ex, origin_ms, origin_ms, logs_time);
}
