#include "tests/sim/groups/process.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/audit/file.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/control/regions/renewal.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/node/tier/scratch.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/wiring.h"
#include "tests/sim/groups/conn.h"
#include "tests/sim/groups/system.h"
#include "tests/sim/shards/network.h"
#include "tests/sim/sim_events.h"
#include "tests/sim/sim_fsm.h"

#define MEMORY_BYTES (UINT64_C(4) << 30)

struct process *process_of(struct node *real)
{
    return (struct process *)(void *)((char *)node_config(real) - offsetof(struct process, config));
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

bool process_is_paused(const struct process *p)
{
    return sim_node_is_paused(p->groups[0].node);
}

static struct sim_node *dead_node(const struct process *p)
{
    for (unsigned i = 0; i < p->n_groups; i++) {
        if (p->groups[i].node->state == SIM_NODE_UP && p->groups[i].node->env.dead) {
            return p->groups[i].node;
        }
    }
    return NULL;
}

bool process_is_dead(const struct process *p)
{
    return p->folders.has_burned || dead_node(p) != NULL;
}

static void begin_event(struct process *p)
{
    for (unsigned i = 0; i < p->n_groups; i++) {
        p->groups[i].node->in_event = true;
    }
}

static void turn_soon(struct process *p)
{
    if (!sim_task_is_queued(&p->turn)) {
        sim_world_after(p->world, &p->turn, sim_random_below(&p->random, p->groups[0].node->turn_us_max + 1));
    }
}

/* False: the process has died of the event. */
static bool end_event(struct process *p)
{
    for (unsigned i = 0; i < p->n_groups; i++) {
        p->groups[i].node->in_event = false;
    }
    if (process_is_dead(p)) {
        sim_node_died(dead_node(p) != NULL ? dead_node(p) : p->groups[0].node);
        return false;
    }
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_events_look(p->groups[i].node);
    }
    return true;
}

void process_event_done(struct process *p)
{
    if (end_event(p)) {
        turn_soon(p);
    }
}

void process_event(struct process *p, void (*handle)(void *ctx), void *ctx)
{
    assert(p->is_up);
    begin_event(p);
    handle(ctx);
    process_event_done(p);
}

void process_read_clients(struct process *p)
{
    begin_event(p);
    for (unsigned i = 0; i < p->n_places; i++) {
        if (p->conns[i] != NULL) {
            conn_read(p->conns[i]);
        }
    }
}

void process_pause(struct process *p, uint64_t duration_us)
{
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_events_pause(p->groups[i].node, duration_us);
    }
}

/* --- Stops and restarts that the node asks for -------------------------------------------------------------------- */

static void stop_cb(void *ctx)
{
    struct process *p = ctx;

    p->leaving = p->leaving == PROCESS_STAYS ? PROCESS_MUST_LEAVE : p->leaving;
}

static void left_cb(void *ctx)
{
    ((struct process *)ctx)->leaving = PROCESS_HAS_LEFT;
}

static void end_after_leaving(struct process *p)
{
    const bool restarts = sessions_restarts(p->sessions);

    sim_node_stop(p->groups[0].node);
    if (restarts) {
        p->n_restarts++;
        process_start(p);
    }
}

/* --- Turns of the loop -------------------------------------------------------------------------------------------- */

static void count_reads(struct process_group *group)
{
    struct executor_stats stats;

    executor_stats(group->executor, &stats);
    group->node->local_reads = group->local_reads + stats.reads_local + stats.reads_waited;
}

static void turn_fire_cb(struct sim_task *task)
{
    struct process *p = task->data;

    if (process_is_paused(p)) {
        sim_world_at(p->world, &p->turn, p->groups[0].node->paused_until_us + 1);
        return;
    }
    begin_event(p);
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_env_turn(&p->groups[i].node->env);
        p->groups[i].node->turn_applied = 0;
    }
    if (p->leaving == PROCESS_MUST_LEAVE) {
        p->leaving = PROCESS_LEAVES;
        leave_begin(&p->leave, &p->loop.loop, p->real, left_cb, p);
    }
    sim_loop_run(&p->loop);
    conn_flush_all(p);
    for (unsigned i = 0; i < p->n_groups; i++) {
        count_reads(&p->groups[i]);
    }
    if (!end_event(p)) {
        return;
    }
    if (p->leaving == PROCESS_HAS_LEFT) {
        end_after_leaving(p);
    } else if (sim_loop_is_busy(&p->loop) || p->leaving == PROCESS_MUST_LEAVE) {
        turn_soon(p);
    }
}

void process_turn_now(struct process *p)
{
    if (sim_task_is_queued(&p->turn)) {
        sim_world_cancel(p->world, &p->turn);
        turn_fire_cb(&p->turn);
    }
}

static void wake_cb(void *ctx)
{
    turn_soon(ctx);
}

/* --- The configuration -------------------------------------------------------------------------------------------- */

static void configure_members(struct process *p, const struct replica_config *own)
{
    struct config *c = &p->config;

    for (c->n_members = 0; c->n_members < own->n_servers; c->n_members++) {
        c->members[c->n_members].id = own->servers[c->n_members].id;
        const bool is_valid = address_parse(own->servers[c->n_members].address, &c->members[c->n_members]);
        assert(is_valid);
    }
    for (c->n_joined = 0; own->join && c->n_joined < p->n_groups; c->n_joined++) {
        memcpy(c->joined[c->n_joined].uuid, p->groups[c->n_joined].uuid, sizeof p->groups[0].uuid);
    }
}

/* What no option can say is set in knob_taps.c. */
static void configure(struct process *p)
{
    const struct sim_node_config *own = &p->groups[0].node->config;
    struct config *c = &p->config;
    bool made = config_init(c);

    if (own->has_prefix_modes) { /* of keys that nobody checks */
        made = made && prefix_modes_parse("mixed-dk=stale,b:mixed-dk=session", &c->prefix_modes);
    }
    assert(made);
    free(c->dir);
    c->dir = strdup(p->folders.dir);
    c->id = p->position + 1;
    c->log = log_new(NULL, LOG_LEVEL_DEBUG, c->id);
    c->audit = own->audits ? audit_file_new("") : NULL;
    c->io_threads = 1;
    c->wait_for_init = own->waits_for_init;
    c->peer_port = 17379;
    (void)snprintf(c->host, sizeof c->host, "10.0.%u.%u", own->shard, p->position + 1);
    c->election_timeout_ms = own->replica.election_timeout_ms;
    c->heartbeat_ms = own->replica.heartbeat_ms;
    c->leases = !own->replica.leases_off;
    c->read_grants = own->replica.grants_off ? READ_GRANTS_LEADER : READ_GRANTS_ALL;
    c->rebuild = !own->replica.rebuild_off;
    c->hand_over_when_slow = !own->replica.keeps_leading;
    c->entry_bytes_max = own->replica.entry_bytes_max;
    c->inflight_bytes = own->queue_bytes;
    c->log_tail_bytes = own->replica.tail_bytes_max;
    c->wal_segment_bytes = own->replica.segment_bytes;
    c->space_reserve_bytes = own->replica.space_reserve_bytes;
    c->feed_bytes = 1u << 20;
    c->pipeline_order = p->pipeline_order;
    c->shard_move_rate = p->shard_move_rate;
    configure_members(p, &own->replica);
    scratch_disk_configure(p);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static enum start_error open_dir(struct process *p)
{
    const char *names[PROCESS_GROUPS_MAX];
    enum start_error status = node_dir_open(p->config.dir, p->config.log, &p->dir);

    for (unsigned i = 0; i < p->n_groups; i++) {
        names[i] = p->groups[i].name;
    }
    if (status == START_OK) {
        status = node_dir_name_groups(p->dir, names, p->groups[0].name[0] != '\0' ? p->n_groups : 0);
    }
    return status == START_OK ? renewal_run(p->dir, p->config.id, p->config.log) : status;
}

/* The simulated loop, ports, links and envs close at once, so the node can be freed right after its stop. */
static void close_all(struct process *p, enum sim_node_state state)
{
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_fsm_hurry(p->groups[i].node);
    }
    if (p->real != NULL) {
        node_stop(p->real);
        node_free(p->real);
    }
    p->real = NULL;
    p->shards = NULL;
    wiring_free(p->sessions);
    scratch_close(p->config.scratch);
    node_dir_close(p->dir);
    (void)audit_file_free(p->config.audit);
    log_free(p->config.log);
    p->config.log = NULL;
    config_fini(&p->config);
    sim_loop_fini(&p->loop);
    sim_world_cancel(p->world, &p->turn);
    for (unsigned i = 0; i < p->n_groups; i++) {
        assert(p->groups[i].real == NULL);
        p->groups[i].node->state = state;
        p->groups[i].node->in_event = false;
    }
}

static void halt_nodes(struct process *p)
{
    for (unsigned i = 0; i < p->n_groups; i++) {
        if (p->groups[i].node->state == SIM_NODE_UP) {
            sim_node_halt(p->groups[i].node);
        }
    }
}

/* The node may have dropped a group that has ended. */
static void forget_unopened_groups(struct process *p)
{
    unsigned n = 0;

    for (unsigned i = 0; i < p->n_groups; i++) {
        if (p->groups[i].real != NULL) {
            p->groups[n] = p->groups[i];
            p->groups[n].number = n;
            p->groups[n].node->group = &p->groups[n];
            n++;
        }
    }
    p->n_groups = n;
}

void process_start(struct process *p)
{
    if (p->is_lost || p->is_up) {
        return;
    }
    p->folders.has_burned = false;
    p->leaving = PROCESS_STAYS;
    configure(p);
    sim_loop_init(&p->loop, p->world, wake_cb, p);
    p->sessions = wiring_new(stop_cb, p);
    assert(p->sessions != NULL);
    sessions_callbacks(p->sessions, &p->callbacks);
    system_starts(p);
    if (open_dir(p) != START_OK || process_is_dead(p) ||
        node_start(&p->loop.loop, &p->config, p->dir, &p->callbacks, &p->real) != START_OK) { /* it has logged why */
        halt_nodes(p);
        close_all(p, p->folders.has_burned ? SIM_NODE_DOWN : SIM_NODE_STOPPED);
        return;
    }
    forget_unopened_groups(p);
    assert(node_groups(p->real) == p->n_groups);
    p->shards = node_shards(p->real);
    const bool is_attached = sessions_attach(p->sessions, p->real, &p->loop.loop);
    assert(is_attached);
    p->sessions->redirects->port = config_redirect_port(&p->config);
    p->is_up = true;
    for (unsigned i = 0; i < p->n_groups && p->is_up; i++) {
        sim_node_connect(p->groups[i].node);
    }
}

/* After a crash, the node's stop only frees memory: the envs are dead, and the folders take no changes. */
void process_end(struct process *p, bool orderly, enum sim_node_state state)
{
    p->is_up = false;
    begin_event(p);
    if (!orderly) {
        halt_nodes(p);
        p->folders.has_burned = true;
    }
    for (unsigned i = 0; i < p->n_places; i++) {
        if (p->conns[i] != NULL) {
            conn_break(p->conns[i]);
        }
    }
    sessions_stop(p->sessions);
    close_all(p, state);
    if (p->network != NULL) {
        network_node_down(p);
    }
}

void process_init(struct process *p, struct sim_node *const *nodes, unsigned n)
{
    assert(n <= PROCESS_GROUPS_MAX);
    *p = (struct process){.n_groups = n,
                          .world = nodes[0]->world,
                          .position = nodes[0]->position,
                          .label = nodes[0]->label,
                          .memory_bytes = MEMORY_BYTES};
    system_add(p);
    folders_init(&p->folders, p);
    p->random = sim_random_fork(&nodes[0]->random, 77);
    scratch_disk_init(p);
    p->turn = (struct sim_task){.data = p, .cb = turn_fire_cb};
    for (unsigned i = 0; i < n; i++) {
        struct process_group *group = &p->groups[i];
        *group = (struct process_group){.process = p, .number = i, .node = nodes[i]};
        memcpy(group->name, nodes[i]->config.replica.home, sizeof group->name);
        memset(group->uuid, (int)i + 1, sizeof group->uuid);
        memcpy(group->uuid, &nodes[i]->config.hash_seed, sizeof nodes[i]->config.hash_seed);
        nodes[i]->group = group;
        assert(nodes[i]->config.group == i);
    }
}

struct sim_node *process_renew_group(struct process *p, const char *name, const uint8_t uuid[16])
{
    struct process_group *group = p->groups;
    struct process_spare *spare = p->spares;

    while (group < p->groups + p->n_groups && strcmp(group->name, name) != 0) {
        group++;
    }
    assert(group < p->groups + PROCESS_GROUPS_MAX);
    while (spare->node == NULL || (spare->name != NULL && strcmp(spare->name, name) != 0)) {
        spare++;
        assert(spare < p->spares + PROCESS_GROUPS_MAX);
    }
    p->n_groups += group == p->groups + p->n_groups;
    *group = (struct process_group){.process = p, .number = (unsigned)(group - p->groups), .node = spare->node};
    (void)snprintf(group->name, sizeof group->name, "%s", name);
    memcpy(group->uuid, uuid, sizeof group->uuid);
    group->node->group = group;
    spare->node = NULL;
    return group->node;
}

void process_fini(struct process *p)
{
    assert(!p->is_up);
    conn_free_all(p);
    scratch_disk_fini(p);
    folders_fini(&p->folders);
    system_remove(p);
}
