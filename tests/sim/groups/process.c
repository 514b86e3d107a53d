#include "tests/sim/groups/process.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/audit/file.h"
#include "cmd/lockstepd/feed/feed.h"
#include "cmd/lockstepd/node/groups/lost/renewal.h"
#include "cmd/lockstepd/node/groups/routing.h"
#include "cmd/lockstepd/node/census.h"
#include "cmd/lockstepd/node/links/waiter_message.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/wiring.h"
#include "consensus/members/region.h"
#include "store/settings.h"
#include "tests/sim/groups/conn.h"
#include "tests/sim/groups/files.h"
#include "tests/sim/groups/system.h"
#include "tests/sim/shards/network.h"
#include "tests/sim/sim_events.h"
#include "tests/sim/sim_fsm.h"

#define CRON_US 100000u
#define FORWARD_TIMEOUT_MS_MIN 2000u /* as in cmd/lockstepd/node/groups/group.c */

/* --- One group ---------------------------------------------------------------------------------------------------- */

static void relieved_cb(void *ctx)
{
    const struct node *process = ((struct group *)ctx)->process;

    if (process->is_up) {
        process->callbacks.relieved(process->callbacks.ctx);
    }
}

static enum executor_place find_key_cb(void *ctx, struct iovec key)
{
    struct group *group = ctx;

    return routing_place(group->process, group, key);
}

static const char *check_user_cb(void *ctx, uint64_t user, const struct iovec *argv, unsigned argc)
{
    const struct node_sessions *sessions = &((struct group *)ctx)->process->callbacks;

    return sessions->check_user(sessions->ctx, user, argv, argc);
}

static enum executor_rules compare_user_cb(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us)
{
    const struct node_sessions *sessions = &((struct group *)ctx)->process->callbacks;

    return sessions->compare_user(sessions->ctx, user, mark, since_us);
}

static void changed_cb(void *ctx)
{
    struct sim_node *node = ctx;

    if (node->replica != NULL) { /* else replica_open has not returned yet */
        sim_node_changed(node);
        executor_changed(node->group->executor);
        node->group->process->leaders_changed = true;
    }
}

static uint32_t forward_timeout_ms(uint32_t election_timeout_ms)
{
    return 10 * election_timeout_ms > FORWARD_TIMEOUT_MS_MIN ? 10 * election_timeout_ms : FORWARD_TIMEOUT_MS_MIN;
}

/* The replica knows the group's election timeout from the log. */
static void servers_changed_cb(void *ctx)
{
    const struct sim_node *node = ctx;

    if (node->replica != NULL) {
        const uint32_t timeout_ms = replica_election_timeout_ms(node->replica);
        executor_set_timeouts(node->group->executor, timeout_ms, forward_timeout_ms(timeout_ms));
    }
}

void process_configure(struct group *group, struct replica_config *config)
{
    struct sim_node *node = group->node;
    const uint32_t timeout_ms = config->election_timeout_ms;
    const struct executor_config ec = {.env = &node->env.env,
                                       .store = node->store,
                                       .id = node->id,
                                       .batch_bytes_max = node->config.batch_bytes,
                                       .entry_bytes_max = config->entry_bytes_max,
                                       .queue_bytes_max = node->config.queue_bytes,
                                       .forward_timeout_ms = forward_timeout_ms(timeout_ms),
                                       .election_timeout_ms = timeout_ms,
                                       .relieved = relieved_cb,
                                       .find_key = group->process->n_groups > 1 ? find_key_cb : NULL,
                                       .script_node = group->process->callbacks.script_node,
                                       .meter = &group->process->callbacks.observer->meter,
                                       .check_user = check_user_cb,
                                       .compare_user = compare_user_cb,
                                       .ctx = group};

    group->feed =
        feed_new(&(struct feed_config){.store = node->store, .dir = ".", .group = group->uuid, .bytes_max = 1u << 20});
    assert(group->feed != NULL);
    group->executor = executor_new(&ec);
    assert(group->executor != NULL);
    /* Simulated time stands still while the store works. But a stall of the node may come between two pieces of work of
     * one turn. */
    executor_set_turn_us(group->executor, UINT64_MAX);
    group->local_reads = node->local_reads;
    config->fsm = &node->fsm;
    config->id = node->id;
    config->changed = changed_cb;
    config->servers_changed = servers_changed_cb;
    config->ctx = node;
}

static void nothing_cb(void *ctx)
{
    (void)ctx;
}

void process_closed(struct group *group)
{
    executor_free(group->executor);
    group->executor = NULL;
    feed_close(group->feed, nothing_cb, NULL);
}

bool process_receive(struct group *group, const struct sim_frame *frame)
{
    const struct node_sessions *sessions = &group->process->callbacks;

    if (frame->bytes[0] == WAITERS_CHANNEL || frame->bytes[0] == CENSUS_CHANNEL) {
        return sessions->waiter(sessions->ctx, group, frame->from + 1, frame->bytes, frame->len);
    }
    return executor_receive(group->executor, frame->from + 1, frame->bytes, frame->len);
}

void process_peer_state(struct group *group, unsigned peer, bool connected)
{
    const struct node_sessions *sessions = &group->process->callbacks;

    executor_peer_state(group->executor, peer + 1, connected);
    sessions->linked(sessions->ctx, group, peer + 1, connected);
}

static void end_turn_of(struct group *group)
{
    struct sim_node *node = group->node;
    struct executor_stats stats;

    node->turn_applied = 0;
    executor_turn_end(group->executor);
    replica_turn_end(node->replica);
    executor_flush(group->executor);
    executor_stats(group->executor, &stats);
    node->local_reads = group->local_reads + stats.reads_local + stats.reads_waited;
}

/* --- The loop ----------------------------------------------------------------------------------------------------- */

bool process_is_paused(const struct node *p)
{
    return sim_node_is_paused(p->groups[0].node);
}

static void begin_event(struct node *p)
{
    for (unsigned i = 0; i < p->n_groups; i++) {
        p->groups[i].node->in_event = true;
    }
}

static void turn_soon(struct node *p)
{
    if (!sim_task_is_queued(&p->turn)) {
        sim_world_after(p->world, &p->turn, sim_random_below(&p->random, p->groups[0].node->turn_us_max + 1));
    }
}

/* False: the process has died of the event. */
static bool end_event(struct node *p)
{
    struct sim_node *dead = NULL;

    for (unsigned i = 0; i < p->n_groups; i++) {
        struct sim_node *node = p->groups[i].node;
        node->in_event = false;
        dead = node->env.dead ? node : dead;
    }
    if (dead != NULL) {
        sim_node_died(dead);
        return false;
    }
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_events_look(p->groups[i].node);
    }
    return true;
}

void process_event_done(struct node *p)
{
    if (end_event(p)) {
        turn_soon(p);
    }
}

void process_event(struct node *p, void (*handle)(void *ctx), void *ctx)
{
    assert(p->is_up);
    begin_event(p);
    handle(ctx);
    process_event_done(p);
}

void process_read_clients(struct node *p)
{
    begin_event(p);
    for (unsigned i = 0; i < p->n_places; i++) {
        if (p->conns[i] != NULL) {
            conn_read(p->conns[i]);
        }
    }
}

/* The order is that of node.c and groups.c in cmd/lockstepd/node/. */
static void turn_fire_cb(struct sim_task *task)
{
    struct node *p = task->data;
    bool has_more = false;

    if (process_is_paused(p)) {
        sim_world_at(p->world, &p->turn, p->groups[0].node->paused_until_us + 1);
        return;
    }
    begin_event(p);
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_env_turn(&p->groups[i].node->env);
    }
    sim_loop_run(&p->loop);
    node_prefixes_turn_end(&p->prefixes);
    merging_turn_end(p->merging);
    shards_turn_end(p->shards);
    for (unsigned i = 0; i < p->n_groups; i++) {
        end_turn_of(&p->groups[i]);
    }
    for (unsigned i = 0; i < p->n_groups; i++) {
        executor_work(p->groups[i].executor);
        has_more = has_more || replica_apply_is_due(p->groups[i].node->replica);
    }
    shards_check(p->shards);
    merging_check(p->merging);
    if (p->leaders_changed) {
        p->leaders_changed = false;
        p->callbacks.leaders_changed(p->callbacks.ctx);
    }
    for (unsigned i = 0; i < p->n_places; i++) {
        if (p->conns[i] != NULL) {
            conn_turn_end(p->conns[i]);
        }
    }
    for (unsigned i = 0; i < p->n_groups; i++) {
        executor_check_room(p->groups[i].executor);
    }
    if (!end_event(p)) {
        return;
    }
    if (sim_loop_is_busy(&p->loop)) {
        turn_soon(p);
    } else if (has_more) {
        sim_world_after(p->world, &p->turn, p->groups[0].node->turn_us_max + 1);
    }
}

void process_turn_now(struct node *p)
{
    if (sim_task_is_queued(&p->turn)) {
        sim_world_cancel(p->world, &p->turn);
        turn_fire_cb(&p->turn);
    }
}

/* CONFIG SET may have changed options of the whole cluster. */
static void follow_options(struct node *p)
{
    if (store_settings_digest(p->groups[0].node->store) == 0) {
        return;
    }
    cluster_options_follow(&p->options, &p->groups[0]);
    for (unsigned i = 1; i < p->n_groups; i++) {
        cluster_options_copy(&p->groups[0], &p->groups[i]);
    }
}

static void cron_fire_cb(struct sim_task *task)
{
    struct node *p = task->data;

    if (!process_is_paused(p)) {
        node_prefixes_tick(&p->prefixes);
        merging_tick(p->merging);
        shards_tick(p->shards);
        follow_options(p);
        turn_soon(p);
    }
    sim_world_after(p->world, task, CRON_US);
}

static void wake_cb(void *ctx)
{
    turn_soon(ctx);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void make_config(struct node *p)
{
    const struct sim_node_config *own = &p->groups[0].node->config;
    bool made = config_init(&p->config);

    if (own->has_prefix_modes) { /* of keys that nobody checks */
        made = made && prefix_modes_parse("mixed-dk=stale,b:mixed-dk=session", &p->config.prefix_modes);
    }
    assert(made);
    free(p->config.dir);
    p->config.dir = files_dir(p);
    p->config.id = p->position + 1;
    p->config.election_timeout_ms = own->replica.election_timeout_ms;
    p->config.entry_bytes_max = own->replica.entry_bytes_max;
    p->config.pipeline_order = p->pipeline_order;
    p->config.shard_move_rate = p->shard_move_rate;
    p->config.n_joined = own->replica.join; /* such a node waits until it knows the users */
    p->config.audit = own->audits ? audit_file_new("") : NULL;
    cluster_options_init(&p->options, &p->config);
}

static void open_sessions(struct node *p)
{
    make_config(p);
    p->sessions = wiring_new(nothing_cb, p);
    assert(p->sessions != NULL);
    sessions_callbacks(p->sessions, &p->callbacks);
}

static void close_sessions(struct node *p)
{
    wiring_free(p->sessions);
    (void)audit_file_free(p->config.audit);
    config_fini(&p->config);
}

static void start_sessions(struct node *p)
{
    sim_loop_init(&p->loop, p->world, wake_cb, p);
    p->shards = shards_new(p);
    assert(p->shards != NULL);
    for (unsigned i = 1; i < p->n_groups; i++) {
        if (!shards_add_group(p->shards, &p->groups[i])) {
            abort();
        }
    }
    if (!merging_new(p, &p->merging_limits, &p->merging) || !sessions_attach(p->sessions, p, &p->loop.loop)) {
        abort();
    }
    p->sessions->redirects->port = config_redirect_port(&p->config);
    node_prefixes_init(&p->prefixes, p);
    sim_world_after(p->world, &p->cron, CRON_US);
    p->is_up = true;
}

void process_start(struct node *p)
{
    unsigned n = 0;

    if (p->is_lost) {
        return;
    }
    open_sessions(p);
    while (n < p->n_groups && sim_node_open(p->groups[n].node)) {
        executor_attach(p->groups[n].executor, p->groups[n].node->replica);
        servers_changed_cb(p->groups[n].node);
        if (p->groups[n].node->silent) {
            executor_retire(p->groups[n].executor);
        }
        n++;
    }
    if (n < p->n_groups) { /* it has logged why */
        while (n > 0) {
            sim_fsm_hurry(p->groups[n - 1].node);
            sim_node_close(p->groups[--n].node, false);
        }
        for (unsigned i = 0; i < p->n_groups; i++) {
            p->groups[i].node->state = SIM_NODE_STOPPED;
        }
        close_sessions(p);
        return;
    }
    start_sessions(p);
    for (unsigned i = 0; i < p->n_groups && p->is_up; i++) {
        sim_node_connect(p->groups[i].node);
    }
}

/* A process that has crashed does nothing more. What is called here only frees memory, since the envs are dead. */
void process_end(struct node *p, bool orderly, enum sim_node_state state)
{
    p->is_up = false;
    begin_event(p);
    for (unsigned i = 0; i < p->n_groups && !orderly; i++) {
        sim_env_kill(&p->groups[i].node->env);
    }
    for (unsigned i = 0; i < p->n_places; i++) {
        if (p->conns[i] != NULL) {
            conn_break(p->conns[i]);
        }
    }
    char *users_file = p->users_file != NULL ? strdup(p->users_file) : NULL;
    sessions_stop(p->sessions);
    free(orderly ? users_file : p->users_file); /* only an orderly stop saves the users */
    p->users_file = orderly ? p->users_file : users_file;
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_fsm_hurry(p->groups[i].node);
        executor_stop(p->groups[i].executor);
    }
    merging_stop(p->merging);
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_node_close(p->groups[i].node, orderly);
        p->groups[i].node->state = state;
    }
    if (p->network != NULL) {
        network_node_down(p);
    }
    merging_free(p->merging);
    p->merging = NULL;
    shards_free(p->shards);
    p->shards = NULL;
    close_sessions(p);
    sim_loop_fini(&p->loop);
    sim_world_cancel(p->world, &p->turn);
    sim_world_cancel(p->world, &p->cron);
}

struct merging *node_merging(struct node *node)
{
    return node->merging;
}

struct shards *node_shards(struct node *node)
{
    return node->shards;
}

void process_pause(struct node *p, uint64_t duration_us)
{
    for (unsigned i = 0; i < p->n_groups; i++) {
        sim_events_pause(p->groups[i].node, duration_us);
    }
}

void process_init(struct node *p, struct sim_node *const *nodes, unsigned n)
{
    assert(n <= PROCESS_GROUPS_MAX);
    *p = (struct node){.n_groups = n, .world = nodes[0]->world, .position = nodes[0]->position};
    system_use(p->world);
    p->random = sim_random_fork(&nodes[0]->random, 77);
    p->turn = (struct sim_task){.data = p, .cb = turn_fire_cb};
    p->cron = (struct sim_task){.data = p, .cb = cron_fire_cb};
    for (unsigned i = 0; i < n; i++) {
        struct group *group = &p->groups[i];
        *group = (struct group){.process = p, .number = i, .node = nodes[i], .name = {(char)('a' + i)}};
        memset(group->uuid, (int)i + 1, sizeof group->uuid);
        nodes[i]->group = group;
        assert(nodes[i]->config.group == i);
    }
}

void process_fini(struct node *p)
{
    assert(!p->is_up);
    conn_free_all(p);
    free(p->users_file);
}

/* --- For the server's code: cmd/lockstepd/node/groups/group.h ----------------------------------------------------- */

struct feed *group_feed(struct group *group)
{
    return group->feed;
}

const char *group_dir(const struct group *group)
{
    (void)group;
    return ".";
}

struct env *group_env(struct group *group)
{
    return &group->node->env.env;
}

struct store *group_store(struct group *group)
{
    return group->node->store;
}

struct executor *group_executor(struct group *group)
{
    return group->executor;
}

struct replica *group_replica(struct group *group)
{
    return group->node->replica;
}

const char *group_name(const struct group *group)
{
    return group->name;
}

const uint8_t *group_uuid(const struct group *group)
{
    return group->uuid;
}

uint64_t group_term(const struct group *group)
{
    return replica_term(group->node->replica);
}

bool group_is_retired(const struct group *group)
{
    return group->node->silent;
}

void group_retire(struct group *group)
{
    group->node->silent = true;
    executor_retire(group->executor);
}

/* The next start finds `silent` as it is. */
void group_retire_for_good(struct group *group)
{
    if (!group->node->silent) {
        group_retire(group);
    }
}

bool group_is_silent(const struct group *group)
{
    return group->node->silent;
}

bool group_is_current(struct group *group)
{
    struct env *env = group_env(group);
    const uint64_t fresh_us = replica_fresh_us(group->node->replica);

    return fresh_us != 0 && env->ops->now_us(env) <= fresh_us + GROUP_COPY_AGE_US_MAX;
}

struct known_nodes *group_known_nodes(struct group *group)
{
    (void)group;
    return NULL;
}

uint32_t known_nodes_copy(const struct known_nodes *known, uint64_t id)
{
    (void)known, (void)id;
    return 1;
}

bool renewal_begin_copy(struct node *p, unsigned i, unsigned copy)
{
    (void)p, (void)i, (void)copy;
    return false;
}

bool renewal_needs_nobody(struct node *p)
{
    (void)p;
    return false;
}

enum renewal_begun renewal_begin(struct node *p, const char **waits)
{
    (void)p;
    *waits = NULL;
    return RENEWAL_NOTHING;
}

/* --- For the server's code: cmd/lockstepd/node/node.h ------------------------------------------------------------- */

unsigned node_groups(const struct node *p)
{
    return p->n_groups;
}

struct group *node_group(struct node *p, unsigned i)
{
    assert(i < p->n_groups);
    return &p->groups[i];
}

struct group *node_group_of_key(struct node *p, struct iovec key)
{
    return &p->groups[routing_find(p, key)];
}

struct group *node_first_group(struct node *p)
{
    return &p->groups[0];
}

const char *node_region(const struct node *p)
{
    static struct replica_info info; /* until the next call */

    replica_info(p->groups[0].node->replica, &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].id == p->config.id) {
            return region_of(info.servers[i].address);
        }
    }
    return "";
}

struct config *node_config(struct node *p)
{
    return &p->config;
}

void node_config_changed(struct node *p)
{
    (void)p;
}

struct server *node_server(struct node *p)
{
    return (struct server *)(void *)p;
}

uint64_t node_last_leader(struct node *p, const struct group *group)
{
    (void)p;
    return replica_leader(group->node->replica);
}

void node_stats(struct node *p, struct node_stats *stats)
{
    (void)p;
    *stats = (struct node_stats){0};
}

enum lost_data node_lost_data(struct node *p, uint64_t member)
{
    (void)p, (void)member;
    return LOST_DATA_NONE;
}

void node_tell(struct node *node, const void *frame, size_t len)
{
    (void)node, (void)frame, (void)len;
}

bool node_send_waiter(struct node *p, const struct group *group, uint64_t peer, struct iovec frame)
{
    struct env *env = &group->node->env.env;

    (void)p;
    return peer != 0 && env->ops->send(env, peer, &frame, 1);
}

void node_stats_reset(struct node *p)
{
    (void)p;
}

void node_log(struct node *p, int level, const char *format, ...)
{
    char text[200];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sim_world_log(p->world, "node %u %c %s", p->groups[0].node->label, "EWID"[level & 3], text);
}
