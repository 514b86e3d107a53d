#include "tests/sim/sim_fsm.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstepd/executor/internal.h"
#include "consensus/replica/internal.h"
#include "store/cut.h"
#include "tests/sim/groups/envs.h"
#include "tests/sim/groups/process.h"
#include "tests/sim/sim_knobs.h"
#include "tests/sim/sim_mismatch.h"
#include "tests/sim/sim_taps.h"

enum replica_status real_replica_open(struct env *env, const struct replica_config *config, struct replica **replica,
                                      const char **error) __asm__("__real_replica_open");
enum replica_status tap_replica_open(struct env *env, const struct replica_config *config, struct replica **replica,
                                     const char **error) __asm__("__wrap_replica_open");
void real_replica_close(struct replica *replica) __asm__("__real_replica_close");
void tap_replica_close(struct replica *replica) __asm__("__wrap_replica_close");
void real_executor_installed(struct executor *executor, uint64_t index) __asm__("__real_executor_installed");
void tap_executor_installed(struct executor *executor, uint64_t index) __asm__("__wrap_executor_installed");

static struct sim_applied content_of(const struct sim_node *node, uint64_t index)
{
    return (struct sim_applied){.index = index,
                                .digest = store_digest(node->store),
                                .revision = store_revision(node->store),
                                .keys = store_keys(node->store),
                                .time_ms = store_time_ms(node->store)};
}

/* The witness gets the entry without the requests that were dropped. */
static void show_witness(struct sim_node *node, struct sim_applied applied, const void *data)
{
    void *cut = malloc(applied.bytes);

    assert(cut != NULL);
    applied.bytes = store_entry_cut(memcpy(cut, data, applied.bytes), applied.bytes, node->mark.now.kept);
    sim_witness_apply(node->witness, &applied, cut);
    free(cut);
}

static void apply(struct sim_node *node, const struct sim_entry *entry)
{
    struct proposal *own = entry->proposal != NULL ? sim_taps_applies(entry->proposal, entry->index) : NULL;
    const uint64_t content = XXH3_64bits(entry->data, entry->len) | 1;

    sim_knobs_set_index(entry->index);
    /* The executor never pauses: see groups/knob_taps.c. */
    const struct replica_fsm *real = node->as_written.fsm;
    const bool done = real->apply(real->ctx, entry->index, entry->term, entry->data, entry->len, own);
    assert(done);
    struct sim_applied applied = content_of(node, entry->index);
    applied.term = entry->term;
    applied.content = content;
    applied.bytes = entry->len;
    if (!node->corrupted) {
        sim_mismatch_check(node, entry->index);
        sim_check_applied(node->check, node->position, &applied);
        if (node->witness != NULL) {
            show_witness(node, applied, entry->data);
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

    return node->as_written.fsm->may_apply(node->as_written.fsm->ctx) &&
           (node->config.turn_entries == 0 || node->turn_applied < node->config.turn_entries || node->replica == NULL ||
            replica_leader(node->replica) == node->id);
}

static bool fsm_is_ready(void *ctx, const void *data, size_t len)
{
    struct sim_node *node = ctx;
    const struct replica_fsm *real = node->as_written.fsm;
    const uint64_t index = node->mark.now.index;

    while (node->fatal_index != 0 && node->fatal_index < index &&
           node->fatal_index >= wal_first(node->replica->log.wal) &&
           wal_type_of(node->replica->log.wal, node->fatal_index) != WAL_COMMAND) {
        node->fatal_index++;
    }
    node->dies = index == node->fatal_index;
    return !node->dies && (real->is_ready == NULL || real->is_ready(real->ctx, data, len));
}

static bool fsm_is_read(void *ctx)
{
    const struct replica_fsm *real = ((struct sim_node *)ctx)->as_written.fsm;

    return real->is_read(real->ctx);
}

static void fsm_received(void *ctx, uint64_t index, const void *data, size_t len)
{
    struct sim_node *node = ctx;

    node->as_written.fsm->received(node->as_written.fsm->ctx, index, data, len);
    node->saw_time = node->saw_time || node->replica->time.clock.has_upper;
}

static uint64_t fsm_time_ms(void *ctx)
{
    const struct replica_fsm *real = ((struct sim_node *)ctx)->as_written.fsm;

    return real->time_ms(real->ctx);
}

static uint64_t fsm_digest(void *ctx)
{
    const struct sim_node *node = ctx;

    /* another formula gives another number for the same content */
    return node->as_written.fsm->digest(node->as_written.fsm->ctx) ^ node->digest_error ^ node->config.digest_formula;
}

/* A snapshot has replaced the content. */
void tap_executor_installed(struct executor *executor, uint64_t index)
{
    struct sim_node *node = envs_node(executor->config.env);
    const struct sim_applied content = content_of(node, index);

    node->digest_error = 0;
    node->corrupted = false;
    node->applied_index = index;
    node->installs++;
    real_executor_installed(executor, index);
    sim_check_installed(node->check, node->position, &content);
    sim_world_trace(node->world, 21, index, content.digest);
}

static uint64_t fsm_entry_time_ms(void *ctx, const void *data, size_t len)
{
    const struct replica_fsm *real = ((struct sim_node *)ctx)->as_written.fsm;

    return real->entry_time_ms(real->ctx, data, len);
}

static void changed_cb(void *group)
{
    struct sim_node *node = envs_node(group_env(group));

    sim_node_changed(node);
    node->as_written.changed(group);
}

static void watch(struct sim_node *node, const struct replica_config *config)
{
    struct process_group *group = node->group;

    group->real = config->ctx;
    group->executor = group_executor(group->real);
    group->local_reads = node->local_reads;
    node->store = group_store(group->real);
    node->as_written = *config;
    node->fsm_snapshots = *config->fsm->snapshots;
    node->fsm = (struct replica_fsm){.ctx = node,
                                     .apply = fsm_apply,
                                     .may_apply = fsm_may_apply,
                                     .is_ready = fsm_is_ready,
                                     .describe = config->fsm->describe,
                                     .is_read = fsm_is_read,
                                     .time_ms = fsm_time_ms,
                                     .digest = fsm_digest,
                                     .digest_formula = config->fsm->digest_formula + node->config.digest_formula,
                                     .received = fsm_received,
                                     .entry_time_ms = fsm_entry_time_ms,
                                     .snapshots = &node->fsm_snapshots};
    executor_set_time_slice_us(group->executor, 0);
}

static bool can_store_cb(void *ctx, uint64_t bytes, enum replica_arrival arrival)
{
    const struct sim_node *node = ctx;

    (void)arrival;
    return node->declines_to_store == 0 || bytes < node->declines_to_store;
}

static bool is_full(const struct sim_node *node)
{
    struct replica_info info;

    replica_info(node->replica, &info);
    return node->full_at_index != 0 && info.applied >= node->full_at_index;
}

static bool can_buffer_cb(void *ctx, uint64_t bytes, bool can_drop)
{
    (void)can_drop;
    (void)bytes;
    return ((const struct sim_node *)ctx)->full_at_index == 0;
}

static bool can_apply_cb(void *ctx, const void *data, size_t len, enum replica_applier applier)
{
    const struct sim_node *node = ctx;
    const bool leads = applier != REPLICA_APPLIES_AS_FOLLOWER;

    (void)data;
    return !is_full(node) && (leads || node->declines_to_apply == 0 || len < node->declines_to_apply);
}

enum replica_status tap_replica_open(struct env *env, const struct replica_config *config, struct replica **replica,
                                     const char **error)
{
    struct sim_node *node = envs_node(env);
    struct replica_config own = *config;

    watch(node, config);
    own.fsm = &node->fsm;
    node->mark.now.is_running = node->dies;
    node->dies = false;
    node->mark = node->has_lost_mark ? node->durable_mark : node->mark;
    apply_mark_restart(&node->mark, !node->has_lost_mark);
    node->durable_mark = node->mark;
    node->has_lost_mark = false;
    own.mark = &node->mark;
    if (node->declines_to_store != 0 || node->declines_to_apply != 0 || node->full_at_index != 0) {
        node->windows = (struct replica_windows){
            .can_store = can_store_cb, .can_apply = can_apply_cb, .can_buffer = can_buffer_cb, .ctx = node};
        own.windows = &node->windows;
    }
    own.changed = changed_cb;
    own.is_alone = node->net->config.n_nodes == 1; /* simulated links store no known nodes */
    own.inflight_bytes_max = node->config.replica.inflight_bytes_max;
    own.feature_level_max = node->config.replica.feature_level_max;
    if (node->lives == 1) {
        memcpy(node->config.replica.cluster, config->cluster, sizeof own.cluster);
    }
    memcpy(own.cluster, node->config.replica.cluster, sizeof own.cluster); /* merged_renew changes only the group's */
    const enum replica_status status = real_replica_open(env, &own, replica, error);
    if (status == REPLICA_OK) {
        node->replica = *replica;
    } else {
        sim_node_refused(node, replica_strerror(status), *error != NULL ? *error : "");
    }
    return status;
}

void tap_replica_close(struct replica *replica)
{
    struct sim_node *node = envs_node(replica->env);
    struct store_tier_stats tier;

    store_tier_stats(node->store, &tier);
    scratch_totals.moved_bytes += tier.moved_bytes;
    node->tally = sim_node_tally(node);
    real_replica_close(replica);
    node->replica = NULL;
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
