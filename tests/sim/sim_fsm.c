#include "tests/sim/sim_fsm.h"

#include <assert.h>
#include <inttypes.h>
#include <xxhash.h>

#include "cmd/lockstepd/feed/feed.h"
#include "consensus/replica/internal.h"
#include "tests/sim/groups/process.h"
#include "tests/sim/sim_knobs.h"
#include "tests/sim/sim_mismatch.h"
#include "tests/sim/sim_taps.h"

static struct sim_applied content_of(const struct sim_node *node, uint64_t index)
{
    return (struct sim_applied){.index = index,
                                .digest = store_digest(node->store),
                                .revision = store_revision(node->store),
                                .keys = store_keys(node->store),
                                .time_ms = store_time_ms(node->store)};
}

static void apply(struct sim_node *node, const struct sim_entry *entry)
{
    struct proposal *own = entry->proposal != NULL ? sim_taps_applies(entry->proposal, entry->index) : NULL;
    const uint64_t content = XXH3_64bits(entry->data, entry->len) | 1;

    feed_follow(node->group->feed);
    sim_knobs_set_index(entry->index);
    /* The executor never pauses: see process_configure. */
    const bool done = executor_apply(node->group->executor, entry->index, entry->data, entry->len, own);
    assert(done);
    struct sim_applied applied = content_of(node, entry->index);
    applied.term = entry->term;
    applied.content = content;
    applied.bytes = entry->len;
    if (!node->corrupted) {
        sim_mismatch_check(node, entry->index);
        sim_check_applied(node->check, node->position, &applied);
        if (node->witness != NULL) {
            sim_witness_apply(node->witness, &applied, entry->data);
        }
    }
    sim_knobs_set_index(0);
    sim_world_trace(node->world, 20, entry->index, applied.digest);
}

static void apply_held(struct sim_node *node)
{
    apply(node, &node->slow.entry);
    node->slow.busy = false;
    replica_apply_finished(node->replica);
}

static void slow_cb(struct env_timer *timer)
{
    apply_held(timer->data);
}

static bool check_entry(struct sim_node *node, uint64_t index, const void *data, size_t len)
{
    if (store_entry_check(data, len) != STORE_OK) {
        sim_world_violation(node->world, "entries", "node %u is given a bad entry at index %" PRIu64, node->label,
                            index);
        return false;
    }
    if (index <= node->applied_index || node->slow.busy) {
        sim_world_violation(node->world, "applied once", "node %u is given index %" PRIu64 " %s %" PRIu64, node->label,
                            index, node->slow.busy ? "while it applies" : "after", node->applied_index);
    }
    node->applied_index = index;
    return true;
}

/* False: the entry is applied at once. A replay stops at a few entries, so that it shows several old states. */
static bool draw_delay(struct sim_node *node, uint64_t index, uint64_t *us)
{
    struct sim_applying *slow = &node->slow;

    if (slow->replay_us > 0 && index <= slow->replay_index &&
        (slow->replay_us == node->config.slow_replay_us ||
         sim_random_below(&node->random, slow->replay_index - index + 1) == 0)) {
        *us = 1 + sim_random_below(&node->random, slow->replay_us);
        slow->replay_us -= *us;
        return true;
    }
    if (node->config.slow_apply_us > 0 && sim_random_chance(&node->random, node->config.slow_apply_ppm)) {
        *us = sim_random_below(&node->random, node->config.slow_apply_us);
        return true;
    }
    return false;
}

static bool fsm_apply(void *ctx, uint64_t index, uint64_t term, const void *data, size_t len, struct proposal *proposal)
{
    const struct sim_entry entry = {index, term, data, len, proposal};
    struct sim_node *node = ctx;
    struct env *env = &node->env.env;
    uint64_t us;

    node->turn_applied++;
    if (!check_entry(node, index, data, len)) {
        return true;
    }
    if (!node->slow.hurries && draw_delay(node, index, &us)) {
        node->slow.busy = true;
        node->slow.entry = entry;
        env->ops->timer_set(env, &node->slow.timer, env->ops->now_us(env) + us);
        return false;
    }
    apply(node, &entry);
    return true;
}

static bool fsm_may_apply(void *ctx)
{
    const struct sim_node *node = ctx;

    return node->config.turn_entries == 0 || node->turn_applied < node->config.turn_entries || node->replica == NULL ||
           replica_leader(node->replica) == node->id;
}

static bool fsm_is_read(void *ctx)
{
    return executor_uses_store(((struct sim_node *)ctx)->group->executor);
}

static void fsm_received(void *ctx, uint64_t index, const void *data, size_t len)
{
    struct sim_node *node = ctx;

    executor_received(node->group->executor, index, data, len);
    node->saw_time = node->saw_time || node->replica->time.clock.has_upper;
}

static uint64_t fsm_time_ms(void *ctx)
{
    return store_time_ms(((struct sim_node *)ctx)->store);
}

static uint64_t fsm_digest(void *ctx)
{
    const struct sim_node *node = ctx;

    /* another formula gives another number for the same content */
    return store_digest(node->store) ^ node->digest_error ^ node->config.digest_formula;
}

/* A snapshot has replaced the content. */
static void installed_cb(void *ctx, uint64_t index)
{
    struct sim_node *node = ctx;
    const struct sim_applied content = content_of(node, index);

    node->digest_error = 0;
    node->corrupted = false;
    node->applied_index = index;
    node->installs++;
    executor_installed(node->group->executor, index);
    sim_check_installed(node->check, node->position, &content);
    sim_world_trace(node->world, 21, index, content.digest);
}

static uint64_t fsm_entry_time_ms(void *ctx, const void *data, size_t len)
{
    (void)ctx;
    return store_entry_time_ms(data, len);
}

void sim_fsm_init(struct sim_node *node)
{
    struct env *env = &node->env.env;
    enum env_status status;

    node->slow = (struct sim_applying){.timer = {.data = node, .cb = slow_cb},
                                       .replay_index = node->check->acknowledged,
                                       .replay_us = node->config.slow_replay_us};
    status = env->ops->timer_init(env, &node->slow.timer);
    assert(status == ENV_OK);
    node->fsm_snapshot = (struct fsm_snapshot){.store = node->store,
                                               .config = {node->config.hash_seed, (uint32_t)node->id},
                                               .installed = installed_cb,
                                               .ctx = node};
    node->fsm_snapshots = fsm_snapshot_vtable(&node->fsm_snapshot);
    node->fsm = (struct replica_fsm){.ctx = node,
                                     .apply = fsm_apply,
                                     .may_apply = fsm_may_apply,
                                     .is_read = fsm_is_read,
                                     .time_ms = fsm_time_ms,
                                     .digest = fsm_digest,
                                     .digest_formula = node->config.digest_formula,
                                     .received = fsm_received,
                                     .entry_time_ms = fsm_entry_time_ms,
                                     .snapshots = &node->fsm_snapshots};
}

void sim_fsm_hurry(struct sim_node *node)
{
    node->slow.hurries = true;
    if (node->slow.busy) {
        apply_held(node);
    }
}

void sim_fsm_fini(struct sim_node *node)
{
    struct env *env = &node->env.env;

    env->ops->timer_fini(env, &node->slow.timer);
    if (node->n_calls > 0) {
        sim_world_violation(node->world, "proposals end", "node %u was closed, but some proposals or reads did not end",
                            node->label);
    }
}
