#include <assert.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"
#include "store/cross.h"
#include "store/recovery.h"

/* --- The horizon -------------------------------------------------------------------------------------------------- */

/* The *horizon* is the batch id below which all batches are decided, with their outcomes in the store. (A leader
 * accepts proposals only after applying the entries of earlier terms.) Returns false if this node can't determine
 * it. */
static bool find_horizon(const struct executor *ex, struct store_batch_id *horizon)
{
    const struct coordinator *c = &ex->transactions->coordinator;
    const struct store *store = ex->config.store;

    if (!transactions_are_on(ex) || store_shard(store) != 0 || store_is_recovering(store)) {
        return false;
    }
    *horizon = c->batch != NULL
                   ? c->id
                   : (struct store_batch_id){store_batch_era(store), replica_term(ex->replica), c->decided + 1};
    horizon->number += PLANT(PLANT_HORIZON_EARLY) && c->batch != NULL && c->batch->proposed;
    return (replica_is_leader(ex->replica) || PLANT(PLANT_HORIZON_BEFORE_BARRIER)) && horizon->term != c->doubtful_term;
}

/* Every frame tells the receiving shard which of its batches was committed last. */
static struct txn_head head_for(const struct executor *ex, unsigned shard, enum txn_kind kind)
{
    const struct store_batch_mark mark = store_committed(ex->config.store, 0, shard);

    return (struct txn_head){
        .kind = (uint8_t)kind, .flags = mark.is_doubted != 0 ? TXN_DOUBTED : 0, .committed = mark.id};
}

static void notify(struct executor *ex, unsigned shard, uint64_t node, enum txn_kind kind)
{
    struct txn_head head = head_for(ex, shard, kind);

    if (find_horizon(ex, &head.id)) {
        (void)txn_send(ex, shard, node, head, (struct txn_body){0});
    }
}

static void notify_participants(struct executor *ex)
{
    const struct coordinator *c = &ex->transactions->coordinator;

    for (uint64_t left = c->participants; left != 0; left &= left - 1) {
        notify(ex, txn_first(left), c->parts[txn_first(left)].node, TXN_OUTCOME);
    }
}

void coordinator_probe(struct executor *ex, unsigned shard)
{
    notify(ex, shard, txn_leader(ex, shard), TXN_PROBE);
}

void coordinator_send_reservation(struct executor *ex, unsigned shard, unsigned what)
{
    struct txn_head head = head_for(ex, shard, TXN_OUTCOME);

    head.number = what;
    if (find_horizon(ex, &head.id)) {
        (void)txn_send(ex, shard, txn_leader(ex, shard), head, (struct txn_body){0});
    }
}

void coordinator_batch_ends(struct executor *ex)
{
    struct coordinator *c = &ex->transactions->coordinator;

    if (c->batch->is_applied) {
        ex->stats.cross_batches++;
        ex->stats.cross_requests += c->requests;
    } else if (c->batch->proposed) {
        c->doubtful_term = c->id.term;
    } else {
        ex->stats.cross_aborts++;
    }
    c->batch = NULL;
    c->decided++;
    notify_participants(ex);
    for (; c->participants != 0; c->participants &= c->participants - 1) {
        resp_buffer_clear(&c->parts[txn_first(c->participants)].reply);
    }
}

bool coordinator_ends_round(struct executor *ex)
{
    struct coordinator *c = &ex->transactions->coordinator;
    const bool has_backlog = !list_empty(&ex->writes.queue);

    if (c->full_us == 0 || (has_backlog && exec_now_us(ex) < c->full_us)) {
        return false;
    }
    c->full_us = 0;
    return has_backlog;
}

/* --- On the scripts' stack ---------------------------------------------------------------------------------------- */

/* Handles a failure that one of the batch's requests has caused. If several have run, the culprit is unknown, so the
 * batch is split until that request comes first. */
static void blame_first(struct executor *ex, struct store_failure failure)
{
    const unsigned cut =
        ex->scripts.running.request != NULL ? ex->scripts.speculation.n_run : ex->scripts.speculation.n_run / 2;

    scripts_fail(ex, cut > 0 ? &(struct store_failure){.kind = STORE_FAILURE_LATER, .request = cut} : &failure);
}

static void blame_size(struct executor *ex)
{
    blame_first(ex, (struct store_failure){.kind = STORE_FAILURE_REFUSED, .error = ERROR_TOO_BIG});
}

/* Requests that declare keys of an unreachable shard have left the batch. Undeclared keys are caught here. */
static bool may_send(struct executor *ex, const struct store_frame *frames, unsigned n)
{
    if (ex->scripts.running.has_script && blocked_writes_is_throttled(ex)) {
        blame_first(ex, (struct store_failure){.kind = STORE_FAILURE_BROKEN, .shard = 0});
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        assert(frames[i].shard > 0);
        assert(frames[i].shard < STORE_SHARDS_MAX);
        if (blocked_writes_is_unreachable(ex, frames[i].shard)) {
            blame_first(ex, (struct store_failure){.kind = STORE_FAILURE_BROKEN, .shard = frames[i].shard});
            return false;
        }
        if (frames[i].request.iov_len > TXN_BODY_BYTES_MAX) {
            blame_size(ex);
            return false;
        }
    }
    return true;
}

/* Call after store_speculation_flush. True if the batch only reads, and needs no locks (TXN_RELEASE). */
static bool releases(const struct executor *ex)
{
    const struct coordinator *c = &ex->transactions->coordinator;

    return store_speculation_only_reads(ex->scripts.engine) && c->writers == 0 &&
           !common_time_is_unlogged(ex, &c->time);
}

static void send_frame(struct executor *ex, const struct store_frame *frame, bool is_last)
{
    struct coordinator *c = &ex->transactions->coordinator;
    struct coordinator_part *part = &c->parts[frame->shard];
    const uint64_t bit = txn_bit(frame->shard);

    if ((c->participants & bit) == 0) {
        *part = (struct coordinator_part){.node = txn_leader(ex, frame->shard), .reply = part->reply};
        c->participants |= bit;
    }
    const struct transaction_links *links = &ex->transactions->links;
    const bool has_times = part->frames <= 1 && links->level(links->ctx, frame->shard) >= LEVEL_LIFESPANS;
    const struct txn_body body = {
        .times.clock = {ex->scripts.speculation.time_ms, has_times ? replica_cluster_time(ex->replica) : 0},
        .bytes = frame->request};
    struct txn_head head = head_for(ex, frame->shard, !is_last ? TXN_RUN : releases(ex) ? TXN_RELEASE : TXN_PREPARE);
    head.flags |= c->time.logs_time ? TXN_LOGS_TIME : 0;
    head.has_times = has_times;
    head.number = part->frames;
    head.id = c->id;
    part->bytes += frame->request.iov_len;
    part->deadline_us = txn_deadline_us(ex, is_last ? part->bytes : frame->request.iov_len);
    c->awaited |= bit;
    c->failed |= txn_send(ex, frame->shard, part->node, head, body) ? 0 : bit;
}

static bool share_batch(struct executor *ex)
{
    struct coordinator *c = &ex->transactions->coordinator;

    if (c->batch == NULL && find_horizon(ex, &c->id)) {
        c->batch = ex->scripts.batch;
        c->batch->is_shared = true;
        c->began_us = exec_now_us(ex);
        c->full_us = c->full_us != 0 ? c->full_us : exec_now_us(ex) + txn_timeout_us(ex) / COORDINATOR_TIMEOUT_PART;
        c->alive_us = exec_now_us(ex) + txn_timeout_us(ex) / TXN_REPEATS;
    }
    return c->batch != NULL;
}

static bool exchange_cb(void *ctx, struct store_frame *frames, unsigned n, bool is_last)
{
    struct executor *ex = ctx;
    struct coordinator *c = &ex->transactions->coordinator;

    if (ex->scripts.speculation.gives_up || !may_send(ex, frames, n)) {
        return false;
    }
    if (!share_batch(ex)) {
        blame_first(ex, (struct store_failure){.kind = STORE_FAILURE_BUSY, .slot = STORE_NO_SLOT});
        return false;
    }
    c->round_trips++;
    ex->scripts.running.has_crossed = true;
    ex->stats.cross_round_trips++;
    for (unsigned i = 0; i < n; i++) {
        send_frame(ex, &frames[i], is_last);
    }
    executor_schedule_at(ex, c->alive_us);
    const bool is_complete = c->failed == 0 && scripts_wait(ex) && c->failed == 0;
    c->awaited = 0;
    if (!is_complete) {
        blocked_writes_add_unreachable(ex, c->failed);
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_AGAIN});
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        const struct resp_buffer *reply = &c->parts[frames[i].shard].reply;
        if (reply->failed) {
            blame_first(ex, (struct store_failure){.kind = STORE_FAILURE_REFUSED, .error = ERROR_NO_MEMORY});
            return false;
        }
        frames[i].reply = (struct iovec){reply->data, reply->len};
    }
    return true;
}

static unsigned owner_cb(void *ctx, unsigned slot)
{
    const struct transaction_links *links = &((struct executor *)ctx)->transactions->links;

    return links->owner(links->ctx, slot);
}

static uint64_t shards_cb(void *ctx)
{
    const struct transaction_links *links = &((struct executor *)ctx)->transactions->links;

    return links->shards(links->ctx);
}

struct store_cross_host coordinator_host(struct executor *ex)
{
    return (struct store_cross_host){.owner = owner_cb,
                                     .shards = shards_cb,
                                     .exchange = exchange_cb,
                                     .ctx = ex,
                                     .copy_bytes_max = ex->config.entry_bytes_max,
                                     .no_memory = ERROR_OOM,
                                     .no_space = ERROR_NOSPACE};
}

bool coordinator_begin(struct executor *ex)
{
    if (!transactions_are_on(ex) || store_shard(ex->config.store) != 0 ||
        ex->scripts.speculation.level < LEVEL_PREPARED) {
        return false;
    }
    struct coordinator *c = &ex->transactions->coordinator;
    assert(c->batch == NULL);
    assert(c->participants == 0);
    c->voted = c->failed = c->writers = c->holding_up = 0;
    c->round_trips = c->requests = 0;
    const struct store_cross_host host = coordinator_host(ex);
    store_speculation_coordinate(ex->scripts.engine, &host);
    common_time_begin(ex, &c->time);
    return true;
}

bool coordinator_is_full(const struct executor *ex)
{
    const struct coordinator *c = &ex->transactions->coordinator;

    return c->batch != NULL && (c->round_trips >= ex->limits.round_trips || exec_now_us(ex) >= c->full_us ||
                                c->batch->replies.len >= STORE_REQUEST_IDS_BYTES_MAX / 4);
}

/* All reads must be done before the first participant is released. Returns false if they must run again. */
static bool finish_reads(struct executor *ex)
{
    struct coordinator *c = &ex->transactions->coordinator;

    return !store_speculation_flush(ex->scripts.engine) || c->participants == 0 ||
           common_time_accepts(ex, &c->time, c->participants);
}

static void collect_votes(struct executor *ex, struct store_batch *effects)
{
    struct coordinator *c = &ex->transactions->coordinator;
    struct store_batch_op step;

    if (store_speculation_only_reads(ex->scripts.engine) && !finish_reads(ex)) {
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_AGAIN});
        return;
    }
    if (!store_speculation_finish(ex->scripts.engine, &ex->scripts.batch->replies)) {
        scripts_fail(ex, store_speculation_failure(ex->scripts.engine));
    } else if (c->voted != c->participants) {
        blocked_writes_add_unreachable(ex, c->participants & ~c->voted);
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_AGAIN});
    } else if (c->participants != 0 && !common_time_accepts(ex, &c->time, c->participants)) {
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_AGAIN});
    } else if (c->participants != 0 && !releases(ex)) {
        store_batch_op_commit(&step, c->id, c->participants);
        if (store_batch_add_request(effects, &step.request) != STORE_OK) {
            blame_size(ex);
        }
    }
}

void coordinator_finish(struct executor *ex, struct store_batch *effects)
{
    const struct coordinator *c = &ex->transactions->coordinator;
    const uint64_t open_us = c->batch != NULL ? exec_now_us(ex) - c->began_us : 0;

    if (ex->scripts.failure.kind == STORE_FAILURE_NONE) {
        collect_votes(ex, effects);
    }
    /* A participant that has not voted may have kept other work waiting, so assume that it has. */
    if (open_us > txn_timeout_us(ex) / 2 && c->failed == 0 &&
        (c->holding_up != 0 || c->voted != c->participants || txn_blocks_work(ex))) {
        blocked_writes_throttle(ex, open_us);
    }
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

static void take_answer(struct executor *ex, unsigned shard, const struct txn_head *head, struct iovec body)
{
    struct coordinator *c = &ex->transactions->coordinator;
    struct coordinator_part *part = &c->parts[shard];

    if (head->kind == TXN_WORKING) {
        part->deadline_us = txn_deadline_us(ex, part->bytes);
    } else if (head->kind == TXN_DROPPED) {
        c->failed |= txn_bit(shard);
    } else if (head->number == part->frames) {
        union txn_times times;
        if (txn_take_times(head, &body, &times)) {
            c->time.answered = lifespan_overlap(c->time.answered, times.lifespan);
        }
        resp_buffer_clear(&part->reply);
        resp_buffer_append(&part->reply, body.iov_base, body.iov_len);
        part->frames++;
        c->time.anticipates = c->time.anticipates || (head->flags & TXN_ANTICIPATES) != 0;
        c->writers |= (head->flags & TXN_ONLY_READS) == 0 ? txn_bit(shard) : 0;
        c->holding_up |= (head->flags & TXN_BLOCKS_WORK) != 0 ? txn_bit(shard) : 0;
        c->awaited &= ~txn_bit(shard);
        c->voted |= head->kind == TXN_VOTE ? txn_bit(shard) : 0;
    }
}

static bool awaits(const struct coordinator *c, unsigned shard, uint64_t node)
{
    return (c->awaited & txn_bit(shard)) != 0 && c->parts[shard].node == node;
}

void coordinator_receive(struct executor *ex, unsigned shard, uint64_t node, const struct txn_head *head,
                         struct iovec body)
{
    const struct coordinator *c = &ex->transactions->coordinator;

    if (head->kind == TXN_ASK) {
        notify(ex, shard, node, TXN_OUTCOME);
    } else if (head->kind == TXN_READY) {
        blocked_writes_shard_is_ready(ex, shard);
        blocked_writes_end_backoff(ex);
    } else if (awaits(c, shard, node) && store_batch_id_compare(head->id, c->id) == 0) {
        take_answer(ex, shard, head, body);
    }
}

void coordinator_link_lost(struct executor *ex, unsigned shard, uint64_t node)
{
    struct coordinator *c = &ex->transactions->coordinator;

    c->failed |= awaits(c, shard, node) ? txn_bit(shard) : 0;
}

void coordinator_poll(struct executor *ex)
{
    struct coordinator *c = &ex->transactions->coordinator;

    if (c->batch == NULL || !scripts_are_running(ex)) {
        return;
    }
    for (uint64_t left = c->awaited; left != 0; left &= left - 1) {
        const unsigned shard = txn_first(left);
        if (exec_now_us(ex) >= c->parts[shard].deadline_us || txn_leader(ex, shard) != c->parts[shard].node) {
            c->failed |= txn_bit(shard);
        }
        executor_schedule_at(ex, c->parts[shard].deadline_us);
    }
    if (txn_repeat_is_due(ex, &c->alive_us)) {
        notify_participants(ex);
    }
    if (c->awaited == 0 || c->failed != 0) {
        scripts_wake(ex);
    }
}
