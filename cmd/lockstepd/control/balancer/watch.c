#include "cmd/lockstepd/control/balancer/watch.h"

#include "base/levels.h"
#include "base/number.h"
#include "cmd/lockstepd/control/balancer/elastic.h"
#include "cmd/lockstepd/util/wall_clock.h"

#define AUTO_INTERVAL_MS 10000u
/* The check interval and the wait of `elastic`, in election timeouts. Neither is ever longer than with `auto`. */
#define ELASTIC_INTERVAL_TIMEOUTS 10u
#define ELASTIC_WAIT_TIMEOUTS 100u
#define MEASURING_MS ((uint64_t)REPORT_LOAD_SECONDS * 1000)
/* A slot's load starts from 0 at its new owner, and is within 5 % of the truth after this time. */
#define SETTLING_MS (3 * MEASURING_MS)

static struct replica *replica_of(const struct job *first)
{
    return group_replica(shards_group(first->shards));
}

/* A node's configuration may say `elastic` before the cluster has the level. That counts as `auto`. */
static bool is_elastic(const struct job *first)
{
    return node_config(shards_node(first->shards))->shard_balance == SHARD_BALANCE_ELASTIC &&
           replica_feature_level(replica_of(first)) >= LEVEL_ELASTIC;
}

static uint64_t scaled_ms(const struct job *first, uint64_t timeouts, uint64_t auto_ms)
{
    return is_elastic(first) ? min_u64(timeouts * replica_election_timeout_ms(replica_of(first)), auto_ms) : auto_ms;
}

static uint64_t interval_ms(const struct job *first)
{
    return scaled_ms(first, ELASTIC_INTERVAL_TIMEOUTS, AUTO_INTERVAL_MS);
}

static unsigned count_shards(const struct job *first)
{
    unsigned n = 1;

    for (unsigned number = 1; number < STORE_SHARDS_MAX && shards_are_on(first->shards); number++) {
        n += shards_get(first->shards, number) != NULL;
    }
    return n;
}

bool balance_watch_is_due(const struct balance_watch *watch, const struct job *first, uint64_t now_ms)
{
    return node_config(shards_node(first->shards))->shard_balance != SHARD_BALANCE_MANUAL &&
           now_ms - watch->checked_ms >= interval_ms(first);
}

static bool has_fresh_moves(const struct job *job)
{
    const uint64_t time_ms = wall_clock_us() / 1000;
    uint64_t epoch, newest = 0;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        (void)shards_owner(job->shards, slot, &epoch);
        newest = max_u64(newest, epoch);
    }
    return newest > 1 && newest + SETTLING_MS > time_ms;
}

/* Adds one group's imbalance to `findings`. Returns false if a shard is down, or a move is under way. */
static bool examine(const struct job *job, bool weighs_load, struct elastic_findings *findings)
{
    struct plan plans[GOAL_AIMS];
    uint64_t memory[STORE_SHARDS_MAX];
    char message[GOAL_MESSAGE_BYTES];

    for (unsigned aim = 0; aim < (weighs_load ? GOAL_AIMS : 1); aim++) {
        const struct goal goal = {.kind = GOAL_AUTO, .aim = (enum goal_aim)aim};
        if (job_plan(job, &goal, &plans[aim], message) != JOB_PLANNED) {
            return false;
        }
    }
    if (!weighs_load) {
        findings->is_uneven |= plans[AIM_MEMORY].imbalance_percent >= PLAN_AUTO_PERCENT;
        return true;
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct polled_shard *s = shard_poll_of(job->shard_poll, number);
        memory[number] = s != NULL ? s->report.numbers[REPORT_MEMORY] : 0;
    }
    elastic_examine(findings, &job->shard_poll->input, plans, memory);
    findings->load_is_unsettled |= has_fresh_moves(job);
    return true;
}

static bool is_crowded(struct balance_watch *watch, const struct job *job)
{
    struct elastic_usage usage = {0};

    if (!shards_are_on(job->shards)) {
        struct shard_report own = {0};
        reporter_usage(shards_node(job->shards), shards_group(job->shards), &watch->gauge, &own);
        elastic_add_usage(&usage, &own);
        return elastic_is_crowded(&usage);
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        if (shard_poll_is_up(job->shard_poll, number)) {
            elastic_add_usage(&usage, &shard_poll_of(job->shard_poll, number)->report);
        }
    }
    return elastic_is_crowded(&usage);
}

bool balance_watch_check(struct balance_watch *watch, const struct job *first, uint64_t now_ms, struct goal *goal)
{
    const uint64_t wait_ms = scaled_ms(first, ELASTIC_WAIT_TIMEOUTS, PLAN_AUTO_AFTER_MS);
    struct elastic_findings findings = {0};
    bool is_known = true, needs_shard = false;
    enum goal_aim aim = AIM_MEMORY;

    if (now_ms - watch->checked_ms > 3 * interval_ms(first) || watch->n_shards != count_shards(first)) {
        *watch = (struct balance_watch){.n_shards = count_shards(first), .gauge = watch->gauge};
    }
    watch->checked_ms = now_ms;
    for (const struct job *job = first; job != NULL && is_known; job = job->next) {
        is_known = !shards_are_on(first->shards) || examine(job, is_elastic(first), &findings);
        needs_shard |= is_known && is_crowded(watch, job);
    }
    needs_shard = needs_shard && is_known && !findings.has_empty_shard;
    watch->wants_shard = plan_has_lasted(needs_shard, now_ms, wait_ms, &watch->crowded_ms);

    /* A new shard gets its slots at once, unless that has just failed, or the operator has stopped it. But a cluster of
     * one shard does not count the load of its slots, so the plan for the second shard waits for a measurement. */
    const uint64_t urgent_ms = watch->n_shards == 2 && !findings.has_full_shard ? MEASURING_MS : 0;
    const bool is_urgent = findings.fills_empty_shard && goal->kind != GOAL_FAILED && goal->kind != GOAL_STOPPED;
    const bool needs_moves = is_known && elastic_choose(&findings, &aim);
    if (!plan_has_lasted(needs_moves, now_ms, is_urgent ? urgent_ms : wait_ms, &watch->uneven_ms)) {
        return false;
    }
    watch->uneven_ms = 0;
    *goal = (struct goal){.kind = GOAL_AUTO, .aim = aim};
    return true;
}

bool balance_watch_wants_shard(const struct balance_watch *watch, const struct job *first)
{
    return watch->wants_shard && is_elastic(first) && watch->n_shards == count_shards(first);
}
