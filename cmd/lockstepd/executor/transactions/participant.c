#include <assert.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"
#include "store/conversion.h"
#include "store/cross.h"
#include "store/recovery.h"

#define GAPS_US 2000000u

static void set_state(struct participant *p, enum participant_state state)
{
    static const unsigned next[] = {[PARTICIPANT_IDLE] = 1u << PARTICIPANT_INVITED,
                                    [PARTICIPANT_INVITED] = 1u << PARTICIPANT_RUNNING,
                                    [PARTICIPANT_RUNNING] = 1u << PARTICIPANT_WAITING | 1u << PARTICIPANT_PREPARING,
                                    [PARTICIPANT_WAITING] = 1u << PARTICIPANT_RUNNING,
                                    [PARTICIPANT_PREPARING] = 0};

    assert(state == PARTICIPANT_IDLE || (next[p->state] >> state & 1) != 0);
    p->state = state;
}

static void notify(struct executor *ex, uint64_t node, enum txn_kind kind, struct store_batch_id id)
{
    (void)txn_send(ex, 0, node, (struct txn_head){.kind = (uint8_t)kind, .id = id}, (struct txn_body){0});
}

static void answer(struct executor *ex, enum txn_kind kind)
{
    struct participant *p = &ex->transactions->participant;
    const struct txn_head head = {.kind = (uint8_t)kind,
                                  .has_times = p->origin_ms != 0,
                                  .flags = p->flags,
                                  .number = p->head.number,
                                  .id = p->head.id};

    (void)txn_send(ex, 0, p->node, head,
                   (struct txn_body){.times.lifespan = p->lifespan, .bytes = {p->reply.data, p->reply.len}});
    p->deadline_us = txn_deadline_us(ex, p->reply.len);
    executor_schedule_at(ex, p->deadline_us);
    reply_record_clear(&p->reply);
}

static bool may_take_part(const struct executor *ex)
{
    return ex->stage == EXEC_SERVING && !ex->stopping && replica_is_leader(ex->replica) &&
           store_shard(ex->config.store) != 0 && !store_is_recovering(ex->config.store) &&
           replica_feature_level(ex->replica) >= LEVEL_PREPARED;
}

/* --- On the scripts' stack ---------------------------------------------------------------------------------------- */

static uint8_t flags_of_speculation(const struct executor *ex)
{
    const struct store_scripts *engine = ex->scripts.engine;

    return (uint8_t)((store_speculation_only_reads(engine) ? TXN_ONLY_READS : 0) |
                     (store_speculation_expired_early(engine) ? TXN_ANTICIPATES : 0) |
                     (txn_blocks_work(ex) ? TXN_BLOCKS_WORK : 0));
}

/* Runs the coordinator's frames. Returns true if the last frame has run, and its reply waits for the vote. */
static bool run_frames(struct executor *ex, struct store_batch *effects)
{
    struct participant *p = &ex->transactions->participant;

    do {
        const bool is_last = p->head.kind != TXN_RUN;
        if (p->head.number == 1 && p->began_empty &&
            !common_time_follow(ex, p->origin_ms, (p->head.flags & TXN_LOGS_TIME) != 0)) {
            return false;
        }
        reply_record_clear(&p->reply);
        p->reply.max = TXN_BODY_BYTES_MAX;
        const bool has_run = store_speculation_serve(ex->scripts.engine, (struct iovec){p->frame.data, p->frame.len},
                                                     is_last, effects, &p->reply);
        if (store_speculation_is_postponed(ex->scripts.engine)) {
            return false;
        }
        resp_buffer_clear(&p->frame);
        p->flags = flags_of_speculation(ex);
        p->lifespan = store_speculation_lifespan(ex->scripts.engine);
        if (ex->scripts.speculation.gives_up || p->reply.failed) {
            return false;
        }
        if (has_run && is_last) {
            claims_end_reservation(ex, store_speculation_locks(ex->scripts.engine));
            return true;
        }
        if (!has_run && store_speculation_failure(ex->scripts.engine)->kind == STORE_FAILURE_BUSY) {
            claims_reserve(ex, store_speculation_failure(ex->scripts.engine)->slot);
        }
        answer(ex, TXN_REPLY);
        set_state(p, has_run ? PARTICIPANT_WAITING : PARTICIPANT_IDLE);
    } while (p->state == PARTICIPANT_WAITING && scripts_wait(ex));
    return false;
}

bool participant_add_prepare(struct executor *ex, struct store_batch_id id, struct store_batch *effects,
                             struct store_batch *entry)
{
    const struct scripts *s = &ex->scripts;
    struct store_prepared prepared = {
        .id = id, .locks = *store_speculation_locks(s->engine), .growth = store_speculation_growth(s->engine).bytes};
    struct store_batch_op step;

    if (store_batch_seal(effects, s->speculation.time_ms, s->speculation.level, &prepared.effects.iov_base,
                         &prepared.effects.iov_len) != STORE_OK) {
        return false;
    }
    store_entry_set_peak(prepared.effects.iov_base, store_speculation_peak(s->engine));
    if (ex->config.settings.compresses) {
        store_entry_compress(&prepared.effects.iov_base, &prepared.effects.iov_len);
    }
    store_batch_op_prepare(&step, &prepared);
    const bool is_added = store_batch_add_request(entry, &step.request) == STORE_OK;
    free(prepared.effects.iov_base);
    return is_added;
}

/* A pipelined speculation may run while the previous batch's `finish` is in flight. If that `finish` does not end its
 * batch, the log refuses the new `prepare`. */
static bool may_prepare(const struct executor *ex, struct store_batch_id id)
{
    const struct store_prepared *prepared = store_prepared_of(ex->config.store, 0);

    return ex->scripts.speculation.is_early && prepared != NULL ? store_batch_id_compare(id, prepared->id) > 0
                                                                : store_may_prepare(ex->config.store, id);
}

bool participant_run(struct executor *ex, struct store_batch *entry)
{
    struct participant *p = &ex->transactions->participant;
    struct store_batch effects;

    assert(p->state == PARTICIPANT_RUNNING);
    store_batch_init(&effects, STORE_PREPARED_BYTES_MAX);
    const bool has_run = may_prepare(ex, p->head.id) && run_frames(ex, &effects);
    const bool releases = p->head.kind == TXN_RELEASE;
    const bool prepares =
        has_run && (releases ? effects.count == 0 : participant_add_prepare(ex, p->head.id, &effects, entry));
    store_batch_fini(&effects);
    if (prepares) {
        set_state(p, PARTICIPANT_PREPARING);
        p->may_pass = true;
        p->locks = releases ? NULL : store_speculation_locks(ex->scripts.engine); /* valid until `prepare` is applied */
        queues_wake(&ex->queues);
    }
    if (prepares && PLANT(releases ? PLANT_RELEASE_UNCONFIRMED : PLANT_VOTE_EARLY)) {
        answer(ex, TXN_VOTE);
    }
    return prepares;
}

/* --- The speculation ---------------------------------------------------------------------------------------------- */

/* A write carries the waiting reads of its session as piggybacked reads, which may hit the locks, too. */
bool participant_blocks_write(const struct executor *ex, const struct exec_request *request,
                              const struct store_request *in)
{
    const struct participant *p = &ex->transactions->participant;

    if (p->batch == NULL || !p->may_pass) {
        return p->batch != NULL && !PLANT(PLANT_WRITE_IN_TRIAL);
    }
    return p->locks != NULL && !PLANT(PLANT_WRITE_BEHIND_PREPARE) &&
           (!list_empty(&request->session->reads) || store_request_meets_slots(ex->config.store, in, p->locks));
}

static void become_idle(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;

    if (p->state != PARTICIPANT_IDLE) {
        notify(ex, p->node, TXN_DROPPED, p->head.id);
        p->dropped_index = replica_applied(ex->replica);
        set_state(p, PARTICIPANT_IDLE);
    }
}

/* A complete `prepare` may be in the log already, so it is not withdrawn: `finish` discards it. */
static void drop(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;
    struct exec_batch *batch = p->batch;

    become_idle(ex);
    if (batch != NULL && batch->effects == NULL) {
        writes_withdraw(ex, batch);
    }
    resp_buffer_clear(&p->frame);
}

/* `finish` may follow the reply to the client, so a mismatch must be found now. The speculation may be dropped while
 * the rehearsal pauses. */
void participant_vote(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;
    const struct store_prepared *prepared = store_prepared_of(ex->config.store, 0);
    const bool is_prepared = prepared != NULL && store_batch_id_compare(prepared->id, p->head.id) == 0;
    const bool may_commit =
        p->state == PARTICIPANT_PREPARING &&
        (p->head.kind == TXN_RELEASE ||
         (is_prepared && store_speculation_verify(ex->scripts.engine, prepared,
                                                  store_speculation_served_checksum(ex->scripts.engine))));

    if (may_commit && p->state == PARTICIPANT_PREPARING) {
        answer(ex, TXN_VOTE);
        set_state(p, PARTICIPANT_IDLE);
    }
}

void participant_batch_ends(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;

    if (p->state != PARTICIPANT_INVITED) {
        become_idle(ex);
    }
    p->batch->scripts = 0; /* a speculation never runs twice */
    p->batch = NULL;
    p->may_pass = false;
    queues_wake(&ex->queues);
}

bool participant_accepts_merges(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;

    p->holds_merges = p->batch != NULL || store_prepared(ex->config.store) != NULL;
    return !p->holds_merges;
}

void participant_leave_gaps(struct executor *ex)
{
    ex->transactions->participant.gaps_until_us = exec_now_us(ex) + GAPS_US;
}

/* True if the speculation may begin while `finish` is in flight. Back-to-back batches leave no moment without locks,
 * which parked requests, claims, the conversion of a prefix and some settings may need. */
static bool may_follow_finish(const struct executor *ex)
{
    const struct participant *p = &ex->transactions->participant;

    return p->finish_us != 0 && p->head.kind == TXN_PREPARE && pipelining_is_on(ex) &&
           list_empty(&ex->queues.waiting) && !claims_wait(ex) && exec_now_us(ex) >= p->gaps_until_us &&
           !store_marker_next(ex->config.store, &(unsigned){0}, &(struct store_marker){0});
}

static void begin_if_free(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;

    if (p->batch != NULL || (store_prepared_of(ex->config.store, 0) != NULL && !may_follow_finish(ex)) ||
        ex->work.kind == WORK_ENTRY || admission_is_paused(ex) ||
        (!list_empty(&ex->queues.due) && !PLANT(PLANT_WRITES_STARVE))) {
        return;
    }
    if (p->holds_merges) { /* let merges go first, or a stream of batches would starve them */
        executor_schedule(ex);
        return;
    }
    eviction_keep_headroom(ex);
    p->batch = writes_add_speculation(ex);
    if (p->batch != NULL) {
        p->batch->drains = p->head.kind != TXN_PREPARE; /* the speculation will stay open */
        set_state(p, PARTICIPANT_RUNNING);
    } else {
        drop(ex);
    }
}

static void take_frame(struct executor *ex, uint64_t node, const struct txn_head *head, struct iovec body)
{
    struct participant *p = &ex->transactions->participant;
    const int order = store_batch_id_compare(head->id, p->head.id);
    const bool is_first = (order > 0 && head->number == 0) || (PLANT(PLANT_TRIALS_MIXED) && order == 0);
    const bool is_next =
        order == 0 && node == p->node && (head->number == p->head.number + 1 || PLANT(PLANT_FRAME_UNCHECKED));
    union txn_times times;
    const bool has_times = txn_take_times(head, &body, &times);

    if (p->state == PARTICIPANT_IDLE && is_first && may_take_part(ex)) {
        p->began_empty = body.iov_len == 0;
        set_state(p, PARTICIPANT_INVITED);
    } else if (p->state == PARTICIPANT_WAITING && is_next) {
        set_state(p, PARTICIPANT_RUNNING);
    } else {
        notify(ex, node, TXN_DROPPED, head->id);
        return;
    }
    if (head->number == 0 || (head->number == 1 && p->began_empty)) {
        p->origin_ms = has_times ? common_time_origin_ms(ex, times.clock) : 0;
    }
    p->node = node;
    p->head = *head;
    p->frame_us = exec_now_us(ex);
    p->deadline_us = txn_deadline_us(ex, 0);
    p->working_us = exec_now_us(ex) + txn_timeout_us(ex) / TXN_REPEATS;
    resp_buffer_clear(&p->frame);
    resp_buffer_append_swappable(&p->frame, body.iov_base, body.iov_len);
    if (p->frame.failed) {
        drop(ex);
    }
}

void participant_receive(struct executor *ex, uint64_t node, const struct txn_head *head, struct iovec body)
{
    struct participant *p = &ex->transactions->participant;
    const int order = store_batch_id_compare(head->id, p->head.id);

    if (store_batch_id_compare(head->id, p->horizon) > 0) {
        p->horizon = head->id;
        p->committed = head->committed;
        p->is_doubted = (head->flags & TXN_DOUBTED) != 0;
    }
    if (order > 0) {
        drop(ex);
    } else if (order == 0 && p->deadline_us < txn_deadline_us(ex, 0)) {
        p->deadline_us = txn_deadline_us(ex, 0);
    }
    if (head->kind == TXN_PROBE) {
        p->prober = node;
    } else if (head->kind != TXN_OUTCOME) {
        take_frame(ex, node, head, body);
    } else {
        claims_renew_reservation(ex, head->number);
    }
}

void participant_link_lost(struct executor *ex, uint64_t node)
{
    struct participant *p = &ex->transactions->participant;

    p->deadline_us = node == p->node ? 0 : p->deadline_us;
}

static bool is_working(const struct executor *ex)
{
    const struct participant *p = &ex->transactions->participant;

    if (p->state == PARTICIPANT_IDLE || p->state == PARTICIPANT_WAITING) {
        return false;
    }
    return (p->state == PARTICIPANT_RUNNING && ex->scripts.batch == p->batch) ||
           (p->batch != NULL && p->batch->is_applied) || /* participant_vote is rehearsing the batch */
           exec_now_us(ex) - p->frame_us < TXN_COMMIT_TIMEOUTS * txn_timeout_us(ex);
}

static void advance_speculation(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;

    if (!replica_is_leader(ex->replica) || exec_now_us(ex) >= p->deadline_us) {
        drop(ex);
        return;
    }
    executor_schedule_at(ex, p->deadline_us);
    if (p->batch != NULL && ex->scripts.batch == p->batch) {
        ex->transactions->busy_us = exec_now_us(ex);
    }
    if (p->state == PARTICIPANT_INVITED) {
        begin_if_free(ex);
    } else if (p->state == PARTICIPANT_RUNNING && ex->scripts.batch == p->batch) {
        scripts_wake(ex);
    }
    if (is_working(ex) && txn_repeat_is_due(ex, &p->working_us)) {
        notify(ex, p->node, TXN_WORKING, p->head.id);
    }
}

/* --- Finishing ---------------------------------------------------------------------------------------------------- */

void participant_dataset_changed(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;
    const struct store_prepared *prepared = store_prepared_of(ex->config.store, 0);
    const struct store_batch_id id = prepared != NULL ? prepared->id : (struct store_batch_id){0};

    if (prepared == NULL && p->prepared.number == 0) {
        return;
    }
    if (store_batch_id_compare(id, p->prepared) != 0) {
        p->prepared = id;
        p->ask_us = exec_now_us(ex) + txn_timeout_us(ex) / TXN_REPEATS;
        p->finish_us = 0;
        queues_wake(&ex->queues);
        executor_schedule(ex);
    }
}

static void log_finish(struct executor *ex, struct store_batch_id horizon)
{
    const struct participant *p = &ex->transactions->participant;
    struct store_batch_op step;

    store_batch_op_finish(&step, horizon, p->committed);
    if (p->is_doubted && replica_feature_level(ex->replica) >= LEVEL_CHECKSUMS) {
        store_batch_op_doubt(&step);
    }
    (void)executor_command(ex, step.request.argv, step.request.argc, EXECUTOR_DROP);
}

/* Log `finish` if the batch is decided, or else ask the coordinator. Either may get lost, so both are repeated. */
static void resolve(struct executor *ex, struct store_batch_id id)
{
    struct participant *p = &ex->transactions->participant;

    if (store_batch_id_compare(id, p->horizon) < 0) {
        if (txn_repeat_is_due(ex, &p->finish_us)) {
            log_finish(ex, p->horizon);
        }
    } else if (txn_repeat_is_due(ex, &p->ask_us) && !PLANT(PLANT_OUTCOME_ONCE)) {
        notify(ex, txn_leader(ex, 0), TXN_ASK, id);
        if (PLANT(PLANT_HORIZON_IGNORED) || (PLANT(PLANT_ABORT_ALONE) && exec_now_us(ex) >= p->deadline_us)) {
            log_finish(ex, (struct store_batch_id){id.era, id.term, id.number + 1});
        }
    }
}

/* True if this shard may send TXN_READY. A premature TXN_READY stalls the coordinator for an election timeout, so the
 * log must be idle or have advanced. */
static bool is_ready(const struct executor *ex)
{
    const struct participant *p = &ex->transactions->participant;

    return may_take_part(ex) && p->batch == NULL && store_may_prepare(ex->config.store, p->horizon) &&
           ex->writes.paused_until_us == 0 && (writes_are_idle(ex) || replica_applied(ex->replica) > p->dropped_index);
}

void participant_report_ready(struct executor *ex)
{
    if (store_shard(ex->config.store) != 0) {
        ex->transactions->participant.prober = txn_leader(ex, 0);
        executor_schedule(ex);
    }
}

void participant_poll(struct executor *ex)
{
    struct participant *p = &ex->transactions->participant;
    const struct store_prepared *prepared = store_prepared_of(ex->config.store, 0);

    if (prepared != NULL && may_take_part(ex)) {
        resolve(ex, prepared->id);
    }
    if (p->state != PARTICIPANT_IDLE) {
        advance_speculation(ex);
    }
    if (p->prober != 0 && is_ready(ex)) {
        notify(ex, p->prober, TXN_READY, p->horizon);
        p->prober = 0;
    }
}
