#include "tests/sim/sim_node.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/replica/internal.h"
#include "tests/sim/groups/process.h"
#include "tests/sim/sim_events.h"
#include "tests/sim/sim_fsm.h"

/* With less free space than this, a node may refuse to start. */
#define SIM_NODE_ROOM (8u << 20)

static bool env_timer_cb(void *ctx, struct env_timer *timer, uint64_t *until_us)
{
    struct sim_node *node = ctx;

    if (sim_node_is_paused(node)) {
        *until_us = node->paused_until_us + 1;
        return false;
    }
    sim_world_trace(node->world, 1, node->id, 0);
    node->in_event = true;
    timer->cb(timer);
    sim_events_done(node);
    return true;
}

static bool env_send_cb(void *ctx, uint64_t peer_id, const struct iovec *pieces, unsigned n)
{
    struct sim_node *node = ctx;

    return node->owner.send(node->owner.ctx, peer_id, pieces, n);
}

static void env_log_cb(void *ctx, int level, const char *text)
{
    struct sim_node *node = ctx;

    node->owner.log(node->owner.ctx, level, text);
    if (strncmp(text, "DAMAGE:", 7) == 0 && !node->damaged && !node->may_stop) {
        sim_world_violation(node->world, "needless repair", "node %u: %s", node->label, text);
    }
}

static void env_died_cb(void *ctx, const char *what, const char *advice)
{
    struct sim_node *node = ctx;

    if (what == NULL) {
        return;
    }
    snprintf(node->reason, sizeof node->reason, "%s; %s", what, advice == NULL ? "no advice" : advice);
    sim_world_log(node->world, "node %u stops itself: %s", node->label, node->reason);
    /* A node that starts from a snapshot loads it after replica_open. */
    const bool may = node->may_stop || (node->may_refuse && node->replica != NULL && replica_is_loading(node->replica));
    if (!may && !node->damaged) {
        sim_world_violation(node->world, "needless stop", "node %u stopped itself although its disk works: %s",
                            node->label, node->reason);
    }
}

void sim_node_init(struct sim_node *node, unsigned position, const struct sim_node_config *config,
                   struct sim_world *world, struct sim_net *net, struct sim_check *check)
{
    memset(node, 0, sizeof *node);
    node->position = position;
    node->id = position + 1;
    node->label = 10 * config->shard + position + 1;
    node->world = world;
    node->net = net;
    node->check = check;
    node->config = *config;
    node->random = sim_random_fork(&world->random, 100 + position + 1000 * (config->group + config->shard));
    sim_events_init(node);
    sim_disk_init(&node->disk, world, sim_random_fork(&node->random, 1), config->disk_bytes, sim_events_disk_cb, node);
}

void sim_node_fini(struct sim_node *node)
{
    assert(node->state != SIM_NODE_UP);
    sim_disk_fini(&node->disk);
}

void sim_node_open(struct sim_node *node, const struct sim_env_owner *owner)
{
    const struct sim_env_owner callbacks = {
        .ctx = node, .timer = env_timer_cb, .send = env_send_cb, .log = env_log_cb, .died = env_died_cb};

    assert(node->state != SIM_NODE_UP);
    assert(node->replica == NULL);
    node->lives++;
    node->saw_time = node->was_stopped = false;
    node->reason[0] = 0;
    node->started_us = node->world->now_us;
    node->paused_until_us = 0;
    node->applied_index = 0;
    node->digest_error = 0;
    node->corrupted = false;
    node->progress = (struct sim_progress){0};
    node->may_stop = node->disk.write_error_ppm > 0 || node->disk.read_error_ppm > 0;
    node->may_refuse = node->may_stop || sim_disk_free_bytes(&node->disk) < SIM_NODE_ROOM;
    node->turn_us_max = sim_random_chance(&node->random, 300000) ? 0 : sim_random_below(&node->random, 200);
    sim_env_init(&node->env, node->world, &node->disk, &node->clock, sim_random_fork(&node->random, 1000 + node->lives),
                 node->id, &callbacks);
    node->owner = *owner;
    node->is_halted = node->is_maxmemory_pinned = false;
    node->state = SIM_NODE_UP;
    sim_fsm_init(node);
    sim_world_log(node->world, "node %u opens group %u (run %u)", node->label, node->group->number, node->lives);
    sim_world_trace(node->world, 2, node->id, node->lives);
}

void sim_node_refused(struct sim_node *node, const char *status, const char *error)
{
    snprintf(node->reason, sizeof node->reason, "%s: %s", status, error);
    sim_world_log(node->world, "node %u refuses to start", node->label);
    if (!node->may_refuse && !node->damaged && !node->env.dead) {
        sim_world_violation(node->world, "needless refusal", "node %u refuses to start: %s", node->label, node->reason);
    }
}

void sim_node_connect(struct sim_node *node)
{
    sim_net_node_up(node->net, node->position);
    sim_events_done(node);
}

void sim_node_start(struct sim_node *node)
{
    process_start(node->group->process);
}

struct sim_node_tally sim_node_tally(const struct sim_node *node)
{
    struct sim_node_tally tally = node->tally;

    if (node->replica != NULL) {
        struct replica_info info;
        replica_info(node->replica, &info);
        tally.taken += info.snapshots_taken;
        tally.fetched += info.snapshot_installs;
        tally.resumed += info.snapshot_resumed;
        tally.put_off += info.snapshots_put_off;
        tally.overdue += info.snapshots_overdue;
    }
    return tally;
}

/* consensus/wal/wal.h demands that the env ends before the replica frees the buffers of its requests. */
void sim_node_halt(struct sim_node *node)
{
    assert(node->state == SIM_NODE_UP);
    if (!node->is_halted) {
        node->is_halted = true;
        sim_env_kill(&node->env);
        sim_disk_crash(&node->disk);
        sim_net_node_down(node->net, node->position);
        sim_events_cancel(node);
    }
}

void sim_node_close(struct sim_node *node)
{
    assert(node->replica == NULL);
    sim_node_halt(node);
    sim_events_drop(node);
    sim_fsm_fini(node);
    sim_disk_cancel_lost(&node->disk);
    sim_disk_reap(&node->disk);
    if (node->env.timers != 0) {
        sim_world_violation(node->world, "leak", "node %u has not freed %u timers", node->label, node->env.timers);
    }
    sim_env_fini(&node->env);
    node->store = NULL;
    node->state = SIM_NODE_DOWN;
    node->in_event = false;
}

void sim_node_died(struct sim_node *node)
{
    const bool stopped = node->reason[0] != 0;

    if (!stopped) {
        sim_world_log(node->world, "node %u crashes in the middle of an event", node->label);
    }
    sim_world_trace(node->world, 4, node->id, stopped);
    process_end(node->group->process, false, stopped ? SIM_NODE_STOPPED : SIM_NODE_DOWN);
}

void sim_node_crash(struct sim_node *node)
{
    if (node->state != SIM_NODE_UP) {
        return;
    }
    assert(!node->in_event);
    sim_world_log(node->world, "node %u crashes (applied %" PRIu64 ")", node->label, node->applied_index);
    sim_world_trace(node->world, 3, node->id, node->applied_index);
    process_end(node->group->process, false, SIM_NODE_DOWN);
}

void sim_node_stop(struct sim_node *node)
{
    if (node->state != SIM_NODE_UP) {
        return;
    }
    sim_world_log(node->world, "node %u stops (applied %" PRIu64 ")", node->label, node->applied_index);
    const bool is_sound = node->replica != NULL && node->replica->started && node->env.fuse == 0 && !node->may_stop;
    process_end(node->group->process, true, SIM_NODE_DOWN);
    node->was_stopped = is_sound;
}

void sim_node_changed(struct sim_node *node)
{
    struct replica_info info;

    if (node->replica != NULL && !node->env.dead) {
        replica_info(node->replica, &info);
        sim_check_progress(node->check, node->position, &info, &node->progress);
        sim_check_configuration(node->check, node->position, &info);
        if (info.term_start_index != 0) {
            sim_check_term_begins(node->check, info.term, info.term_start_index,
                                  wal_term_of(node->replica->log.wal, info.term_start_index - 1));
        }
    }
}

void sim_node_transfer(struct sim_node *node, uint64_t id)
{
    enum replica_status status;

    if (node->state != SIM_NODE_UP || sim_node_is_paused(node)) {
        return;
    }
    node->in_event = true;
    status = replica_transfer(node->replica, id);
    sim_world_log(node->world, "node %u is asked to transfer leadership: %s", node->label, replica_strerror(status));
    sim_events_done(node);
}

enum replica_status sim_node_change(struct sim_node *node, enum replica_change_kind kind, uint64_t id,
                                    const char *address)
{
    const char *why = "";
    enum replica_status status;

    if (node->state != SIM_NODE_UP || sim_node_is_paused(node)) {
        return REPLICA_NOT_LEADER;
    }
    node->in_event = true;
    status = replica_change(node->replica, kind, id, address, &why);
    sim_world_log(node->world, "node %u is asked: %s node %" PRIu64 ": %s %s", node->label, replica_change_name(kind),
                  id, replica_strerror(status), why);
    sim_events_done(node);
    return status;
}

enum replica_status sim_node_set_home(struct sim_node *node, const char *home, bool survives_region,
                                      bool reads_everywhere)
{
    const char *why = "";
    enum replica_status status;

    if (node->state != SIM_NODE_UP || sim_node_is_paused(node)) {
        return REPLICA_NOT_LEADER;
    }
    node->in_event = true;
    status = replica_set_home(node->replica, home, survives_region, reads_everywhere, &why);
    sim_world_log(node->world, "node %u is asked for home %s, to survive a %s: %s %s", node->label, home,
                  survives_region ? "region" : "node", replica_strerror(status), why);
    sim_events_done(node);
    return status;
}

enum replica_status sim_node_set_timeout(struct sim_node *node, uint32_t timeout_ms)
{
    char why[REPLICA_WHY_MAX] = "";
    enum replica_status status;

    if (node->state != SIM_NODE_UP || sim_node_is_paused(node)) {
        return REPLICA_NOT_LEADER;
    }
    node->in_event = true;
    status = replica_set_election_timeout(node->replica, timeout_ms, why);
    sim_world_log(node->world, "node %u is asked for an election timeout of %u ms: %s %s", node->label, timeout_ms,
                  replica_strerror(status), why);
    sim_events_done(node);
    return status;
}

enum replica_status sim_node_upgrade(struct sim_node *node, uint32_t level)
{
    char why[REPLICA_WHY_MAX] = "";
    enum replica_status status;

    if (node->state != SIM_NODE_UP || sim_node_is_paused(node)) {
        return REPLICA_NOT_LEADER;
    }
    node->in_event = true;
    status = replica_upgrade(node->replica, level, why);
    sim_world_log(node->world, "node %u is asked for feature level %u: %s %s", node->label, level,
                  replica_strerror(status), why);
    sim_events_done(node);
    return status;
}

bool sim_node_is_retired(const struct sim_node *node)
{
    return node->state == SIM_NODE_UP && group_is_retired(node->group->real);
}

bool sim_node_leads(const struct sim_node *node)
{
    return node->state == SIM_NODE_UP && replica_is_leader(node->replica);
}
