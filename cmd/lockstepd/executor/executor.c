/* Creation and shutdown of an executor, the end of each loop iteration, and external events. */
#include "cmd/lockstepd/executor/executor.h"

#include <assert.h>
#include <stdlib.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/reads/indexes.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/integrity/stall.h"
#include "consensus/plant.h"
#include "cmd/lockstepd/executor/remote/wire.h"

/* --- End of a loop iteration -------------------------------------------------------------------------------------- */

/* The timer only wakes the loop: the end of the iteration checks all deadlines, and sets the timer again. */
static void timer_cb(struct env_timer *timer)
{
    struct executor *ex = timer->data;

    ex->timer_us = UINT64_MAX;
    ex->writes.tick_ms = 0;
}

void executor_schedule_at(struct executor *ex, uint64_t at_us)
{
    if (at_us < ex->timer_us && !ex->stopping) {
        ex->timer_us = at_us;
        ex->config.env->ops->timer_set(ex->config.env, &ex->timer, at_us);
    }
}

void executor_schedule(struct executor *ex)
{
    executor_schedule_at(ex, 0);
}

static bool has_requests_to_route(const struct executor *ex)
{
    return !list_empty(&ex->queues.due) || (scheduler_has_backlog(&ex->scheduler) && scheduler_is_due(ex));
}

void executor_iteration_end(struct executor *ex)
{
    ex->writes.followed_rule_changes = ex->writes.ended_rule_changes;
    if (PLANT(PLANT_WRITES_STARVE) && transactions_are_on(ex)) {
        transactions_poll(ex);
    }
    indexes_poll(ex);
    if (ex->cold.is_on) {
        cold_poll(ex);
    }
    scheduler_poll(ex);
    route_poll(ex);
    recovery_iteration_end(ex);
    local_reads_ask_for_newest(ex);
    do {
        route_advance(ex);
        if (scheduler_has_backlog(&ex->scheduler)) {
            scheduler_serve(ex);
        }
        reads_answer(ex);
        reads_confirm(ex);
        if (!list_empty(&ex->reclaims.keys)) {
            reclaims_poll(ex);
        }
        if (transactions_need_poll(ex)) {
            transactions_poll(ex);
        }
        writes_propose(ex);
        forward_iteration_end(ex);
    } while (has_requests_to_route(ex));
    proxies_flush(ex);
    eviction_report_uses(ex);
    if (!work_is_paused(&ex->work)) {
        store_request_reader_trim(&ex->reader);
        store_request_reader_trim(&ex->route.reader);
        store_request_reader_trim(&ex->proxies.reader);
    }
}

void executor_flush(struct executor *ex)
{
    if (timing_is_busy(&ex->timing) || ex->scripts.batch != NULL) {
        timing_iteration_end(ex);
    }
    reads_answer(ex);
    forward_iteration_end(ex);
    proxies_flush(ex);
    if (ex->cold.is_on && !ex->stopping) {
        cold_flush(ex);
    }
}

void executor_check_buffers(struct executor *ex)
{
    const bool has_more = has_requests_to_route(ex) || reads_are_due(ex) || stops_are_due(ex) || proxies_can_send(ex);

    executor_schedule_at(ex, has_more ? 0 : ex->queues.wake_us);
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

void executor_changed(struct executor *ex)
{
    if (ex->replica == NULL) {
        return;
    }
    route_leader_changed(ex);
    scheduler_role_changed(ex);
    if (replica_leader(ex->replica) != ex->config.id) {
        writes_route_again(ex);
        reads_give_back(ex, EXEC_READ, EXEC_NOT_LEADER);
    }
    forward_leader_changed(ex);
}

void executor_on_settings(struct executor *ex, void (*changed)(void *ctx), void *ctx)
{
    ex->settings_changed = changed;
    ex->settings_ctx = ctx;
}

void executor_set_users_old(struct executor *ex, bool are_old)
{
    if (ex->users_are_old && !are_old) {
        executor_schedule(ex);
    }
    ex->users_are_old = are_old;
}

void exec_dataset_changed(struct executor *ex)
{
    const uint64_t settings = store_settings_digest(ex->config.store);

    ownership_applied(ex);
    reclaims_dataset_changed(ex);
    if (ex->ownership.is_sharded) {
        lock_age_update(ex);
    }
    if (transactions_are_on(ex)) {
        transactions_dataset_changed(ex);
    }
    if (settings != ex->settings && ex->settings_changed != NULL) {
        ex->settings = settings;
        ex->settings_changed(ex->settings_ctx);
    }
}

uint64_t executor_applying(const struct executor *ex)
{
    return ex->work.kind == WORK_ENTRY ? ex->work.entry.index : 0;
}

bool executor_uses_store(const struct executor *ex)
{
    return work_is_paused(&ex->work) || scripts_are_running(ex);
}

bool executor_receive(struct executor *ex, uint64_t from, const void *frame, size_t len)
{
    struct wire_reader reader;

    if (!wire_reader_init(&reader, frame, len)) {
        return false;
    }
    switch (reader.type) {
    case WIRE_REQUEST:
    case WIRE_WITH_PREFIXES:
    case WIRE_NUMBERED:
        return proxies_receive_requests(ex, from, &reader);
    case WIRE_REPLY:
        return forward_receive_replies(ex, from, &reader);
    case WIRE_RESET:
        forward_replies_lost(ex, from);
        proxies_go(ex, from);
        break;
    case WIRE_USES:
        store_add_uses(ex->config.store, (struct iovec){(void *)(uintptr_t)reader.at, reader.left});
        return true;
    case WIRE_CALLS:
        return calls_receive(ex, from, &reader);
    case WIRE_SCRIPT:
        return long_script_receive(ex, from, &reader);
    case WIRE_BUSY:
        forward_peer_works(ex, from);
        break;
    case WIRE_PARKED:
        proxies_parked(ex, from, reader.subject);
        break;
    case WIRE_HUNG_UP:
        proxies_hang_up(ex, from, reader.subject);
        break;
    case WIRE_STOP:
    case WIRE_GO:
        proxies_stop(ex, from, reader.subject, reader.type == WIRE_STOP);
        break;
    }
    return wire_is_complete(&reader);
}

void executor_frame_arriving(struct executor *ex, uint64_t peer)
{
    if (replica_leader(ex->replica) == peer) {
        forward_peer_works(ex, peer);
    } else {
        proxies_frame_arriving(ex, peer);
    }
}

void executor_peer_state(struct executor *ex, uint64_t peer, bool connected)
{
    proxies_peer_state(ex, peer);
    if (connected) { /* frames sent on an earlier link may be lost */
        (void)wire_send(ex->config.env, peer, WIRE_RESET, 0, 0, NULL);
    }
    stops_forget(ex, peer);
    if (ex->replica != NULL) {
        route_leader_changed(ex);
        forward_replies_lost(ex, peer);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

struct executor *executor_new(const struct executor_config *config)
{
    struct env *env = config->env;
    struct executor *ex = calloc(1, sizeof *ex);

    if (ex == NULL) {
        return NULL;
    }
    ex->config = *config;
    ex->limits = *work_limits();
    ex->next_session_id = env->ops->random(env) >> 1; /* avoids the ids of an earlier run of this node */
    ex->timer = (struct env_timer){.data = ex, .cb = timer_cb};
    ex->timer_us = UINT64_MAX;
    queues_init(&ex->queues);
    indexes_init(ex);
    cold_init(ex);
    timing_init(&ex->timing);
    exec_update_reads_wait(ex);
    exec_session_init(ex, &ex->own);
    ex->own.is_internal = true;
    route_init(ex);
    sharding_init(&ex->sharding);
    ownership_update(ex, 0);
    list_init(&ex->reads.sessions);
    list_init(&ex->reclaims.keys);
    list_init(&ex->proxies.holding);
    stops_init(ex);
    recovery_init(ex);
    in_doubt_init(ex);
    forward_init(ex);
    if (env->ops->timer_init(env, &ex->timer) != ENV_OK) {
        free(ex);
        return NULL;
    }
    writes_init(ex);
    if (!scheduler_init(ex) || !work_init(ex) || !scripts_init(ex)) {
        executor_free(ex); /* safe on a partly initialised executor */
        return NULL;
    }
    return ex;
}

void executor_attach(struct executor *ex, struct replica *replica)
{
    ex->replica = replica;
    ex->work.point = replica_apply_point(replica);
    exec_update_reads_wait(ex);
    route_leader_changed(ex);
    scheduler_role_changed(ex);
}

bool executor_is_draining(const struct executor *ex)
{
    return ex->stage != EXEC_SERVING;
}

void executor_drain(struct executor *ex)
{
    ex->stage = ex->stage == EXEC_SERVING ? EXEC_DRAINING : ex->stage;
}

void executor_retire(struct executor *ex)
{
    ex->stage = EXEC_RETIRED;
}

uint64_t executor_outstanding(const struct executor *ex)
{
    return ex->queues.outstanding;
}

void executor_stop(struct executor *ex)
{
    work_stop_pausing(ex);
    ex->stopping = true;
    exec_update_reads_wait(ex);
    writes_route_again(ex);
    forward_stop(ex);
    reads_give_back(ex, EXEC_READ, EXEC_NOT_LEADER);
    reads_give_back(ex, EXEC_LOCAL, EXEC_REFUSED);
    scheduler_serve(ex);
    queues_wake(&ex->queues);
    route_advance(ex);
}

void executor_free(struct executor *ex)
{
    if (ex->stopping) { /* end the requests that were queued after proposed ones. The replica is gone by now */
        route_advance(ex);
    }
    proxies_fini(ex);
    timing_fini(&ex->timing);
    forward_fini(ex);
    recovery_fini(ex);
    in_doubt_fini(ex);
    stops_fini(ex);
    transactions_free(ex);
    scripts_fini(ex);
    reclaims_fini(ex);
    work_fini(ex);
    writes_fini(ex);
    scheduler_fini(ex);
    closed_fini(&ex->closed);
    assert(list_empty(&ex->reads.sessions));
    route_fini(ex);
    ex->config.env->ops->timer_fini(ex->config.env, &ex->timer);
    store_request_reader_fini(&ex->reader);
    block_pool_fini(&ex->small_records);
    free(ex);
}

/* --- Settings and metrics ----------------------------------------------------------------------------------------- */

void executor_set_timeouts(struct executor *ex, uint32_t election_timeout_ms, uint32_t forward_timeout_ms)
{
    ex->config.election_timeout_ms = election_timeout_ms;
    ex->config.forward_timeout_ms = forward_timeout_ms;
}

void executor_configure(struct executor *ex, const struct executor_settings *settings)
{
    ex->config.settings = *settings;
    database_limits_configure(ex);
}

void executor_set_batch_bytes(struct executor *ex, uint32_t bytes)
{
    ex->config.batch_bytes_max = bytes;
}

void executor_stats(const struct executor *ex, struct executor_stats *stats)
{
    *stats = ex->stats;
    stats->request_bytes = ex->writes.queue_bytes + ex->queues.record_bytes;
    stats->reply_bytes = proxies_reply_bytes(ex);
    stats->outcome_bytes = ex->in_doubt.bytes;
}

void executor_stats_reset(struct executor *ex)
{
    ex->stats = (struct executor_stats){0};
    for (unsigned i = 0; i < ex->scheduler.shares.n; i++) {
        struct executor_usage *usage = &ex->scheduler.shares.all[i]->usage;
        usage->work_ns = usage->waited_ns = 0;
    }
}
