#include <assert.h>
#include <stdlib.h>

#include "base/levels.h"
#include "base/number.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"
#include "store/recovery.h"

/* A `finish` record may wait this long for a log entry that it can share. */
#define SHARE_US 2000u

enum branch_state { BRANCH_CLAIMING, BRANCH_HAS_FRAME, BRANCH_PREPARING };

struct branch {
    struct list link;
    enum branch_state state;
    struct store_batch_id id;
    uint64_t node; /* the node id of the coordinator */
    struct claim claim;
    bool is_admitted;           /* see branches_admit */
    bool has_reported;          /* TXN_GRANTED is sent */
    unsigned reported_slot;     /* the slot that the last TXN_WORKING named */
    struct exec_batch *carrier; /* the round whose entry has its `prepare` */
    uint64_t origin_ms, ready_us, deadline_us, working_us;
    struct resp_buffer frame;
    struct reply_record reply;
    struct lifespan lifespan;
    uint32_t checksum;
};

#define EACH_BRANCH(ex, l, next)                                                                                       \
    for (struct list *l = (ex)->transactions->branches.all.next, *next;                                                \
         next = l->next, l != &(ex)->transactions->branches.all; l = next)

static struct branch *branch_of(struct list *l)
{
    return LIST_OWNER(l, struct branch, link);
}

static bool may_take_part(const struct executor *ex)
{
    return transactions_are_on(ex) && ex->stage == EXEC_SERVING && replica_is_leader(ex->replica) &&
           !store_is_recovering(ex->config.store);
}

static void notify(struct executor *ex, uint64_t node, struct txn_head head)
{
    (void)txn_send(ex, store_batch_coordinator(head.id), node, head, (struct txn_body){0});
}

void branches_init(struct branches *b)
{
    list_init(&b->all);
}

static void branch_free(struct executor *ex, struct branch *b)
{
    claims_remove(ex, &b->claim);
    list_remove(&b->link);
    resp_buffer_fini(&b->frame);
    reply_record_fini(&b->reply);
    free(b);
}

/* A `prepare` may be in the log already, so it is not withdrawn: `finish` discards it. */
static void branch_end(struct executor *ex, struct branch *b)
{
    if (b->carrier == NULL) {
        branch_free(ex, b);
    } else {
        b->claim.is_ending = true;
        ex->transactions->claims.has_changed = true;
    }
}

static void branch_drop(struct executor *ex, struct branch *b)
{
    if (!b->claim.is_ending) {
        notify(ex, b->node, (struct txn_head){.kind = TXN_DROPPED, .id = b->id});
    }
    branch_end(ex, b);
}

static void branch_answer(struct executor *ex, const struct branch *b, enum txn_kind kind)
{
    (void)txn_send(ex, store_batch_coordinator(b->id), b->node,
                   (struct txn_head){.kind = (uint8_t)kind, .has_times = b->origin_ms != 0, .id = b->id},
                   (struct txn_body){.times.lifespan = b->lifespan, .bytes = {b->reply.data, b->reply.len}});
}

static void branch_refuse(struct executor *ex, struct branch *b, unsigned slot, bool is_stuck)
{
    notify(ex, b->node,
           (struct txn_head){.kind = TXN_CONFLICT, .flags = is_stuck ? TXN_STUCK : 0, .number = slot, .id = b->id});
    branch_free(ex, b);
}

/* --- Finishing ---------------------------------------------------------------------------------------------------- */

bool branches_is_decided(const struct executor *ex, struct store_batch_id id)
{
    const struct source_outcome *o = &ex->transactions->branches.sources[store_batch_source(id)];

    return store_batch_source(id) != 0 && o->term == replica_term(ex->replica) &&
           store_batch_id_compare(id, o->horizon) < 0;
}

static bool is_old(const struct executor *ex, const struct store_prepared *batch)
{
    return batch != NULL && replica_cluster_time(ex->replica) >
                                store_prepared_time_ms(batch) + txn_timeout_us(ex) / 1000 / LANE_FAST_PART;
}

bool branches_is_slow(const struct executor *ex, unsigned source)
{
    return source % STORE_BATCH_LANES == 1 + LANE_SLOW || ex->transactions->branches.sources[source].was_slow ||
           is_old(ex, store_prepared_of(ex->config.store, source));
}

/* Stores the outcome that a coordinator reports. Every report stays true, so the latest one is kept even if an earlier
 * one said more. */
static void take_outcome(struct executor *ex, const struct txn_head *head)
{
    const unsigned own = store_batch_source(head->id);

    for (unsigned source = PLANT(PLANT_HORIZON_SHARED) ? own % STORE_BATCH_LANES : own; source <= own;
         source += STORE_BATCH_LANES) {
        struct source_outcome *o = &ex->transactions->branches.sources[source];
        o->term = replica_term(ex->replica);
        o->horizon = head->id;
        o->horizon.number += (uint64_t)(source - own) << STORE_BATCH_SOURCE_SHIFT;
        o->committed = head->committed;
        o->reported_us = exec_now_us(ex);
        o->is_doubted = (head->flags & TXN_DOUBTED) != 0;
    }
    ex->transactions->claims.has_changed = true;
}

/* Schedules `finish` if the batch is decided, or else asks the coordinator. Either may get lost, so both are
 * repeated. */
static void resolve(struct executor *ex, struct store_batch_id id)
{
    struct source_outcome *o = &ex->transactions->branches.sources[store_batch_source(id)];

    if (store_batch_id_compare(id, o->prepared) != 0) {
        o->prepared = id;
        o->ask_us = exec_now_us(ex) + txn_timeout_us(ex) / TXN_REPEATS;
        o->finish_us = 0;
    }
    if (branches_is_decided(ex, id)) {
        if (max_u64(o->finish_us, o->reported_us + SHARE_US) > exec_now_us(ex)) {
            executor_schedule_at(ex, max_u64(o->finish_us, o->reported_us + SHARE_US));
        }
    } else if (txn_repeat_is_due(ex, &o->ask_us) && !PLANT(PLANT_OUTCOME_ONCE)) {
        notify(ex, txn_leader(ex, store_batch_coordinator(id)), (struct txn_head){.kind = TXN_ASK, .id = id});
        if (PLANT(PLANT_HORIZON_IGNORED) || PLANT(PLANT_ABORT_ALONE)) {
            take_outcome(ex, &(struct txn_head){.id = {id.era, id.term, id.number + 1}});
        }
    }
}

static bool finish_is_due(const struct executor *ex, struct store_batch_id id)
{
    const struct source_outcome *o = &ex->transactions->branches.sources[store_batch_source(id)];

    return branches_is_decided(ex, id) &&
           (store_batch_id_compare(id, o->prepared) != 0 || exec_now_us(ex) >= o->finish_us);
}

/* True if nothing is known to wait for the locks, and another entry is about to come that `finish` can share. */
static bool finish_may_wait(const struct executor *ex, struct store_batch_id id)
{
    const struct transactions *t = ex->transactions;
    const struct store_prepared *batch;
    bool is_busy = t->lanes.at[LANE_FAST].running.batch != NULL;

    for (unsigned i = 0; !is_busy && (batch = store_prepared_at(ex->config.store, i)) != NULL; i++) {
        is_busy = !branches_is_decided(ex, batch->id);
    }
    return is_busy && exec_now_us(ex) < t->branches.sources[store_batch_source(id)].reported_us + SHARE_US &&
           list_empty(&ex->queues.waiting) && !claims_wait(ex);
}

static bool add_finish(struct executor *ex, struct store_batch_id id, struct store_batch *entry)
{
    struct source_outcome *o = &ex->transactions->branches.sources[store_batch_source(id)];
    struct store_batch_op step;

    o->prepared = id;
    o->was_slow = is_old(ex, store_prepared_of(ex->config.store, store_batch_source(id)));
    o->finish_us = exec_now_us(ex) + txn_timeout_us(ex) / TXN_REPEATS;
    store_batch_op_finish(&step, o->horizon, o->committed);
    if (o->is_doubted) {
        store_batch_op_doubt(&step);
    }
    return store_batch_add_request(entry, &step.request) == STORE_OK;
}

/* --- Rounds ------------------------------------------------------------------------------------------------------- */

static bool is_ready(const struct branch *b)
{
    return b->state == BRANCH_HAS_FRAME && b->claim.closes;
}

void branches_admit(struct executor *ex)
{
    EACH_BRANCH(ex, l, next)
    {
        branch_of(l)->is_admitted = is_ready(branch_of(l));
    }
}

enum branches_work branches_work(const struct executor *ex)
{
    enum branches_work work = BRANCHES_IDLE;
    const struct store_prepared *batch;

    if (!may_take_part(ex)) {
        return BRANCHES_IDLE;
    }
    EACH_BRANCH(ex, l, next)
    {
        if (is_ready(branch_of(l)) && work != BRANCHES_ADMITTED_FRAMES) {
            work = branch_of(l)->is_admitted ? BRANCHES_ADMITTED_FRAMES : BRANCHES_NEW_FRAMES;
        }
    }
    work = work != BRANCHES_IDLE && admission_is_paused(ex) ? BRANCHES_IDLE : work;
    for (unsigned i = 0; work == BRANCHES_IDLE && (batch = store_prepared_at(ex->config.store, i)) != NULL; i++) {
        work = finish_is_due(ex, batch->id) && !finish_may_wait(ex, batch->id) ? BRANCHES_FINISH : work;
    }
    return work;
}

/* Runs the branch's frame, and returns true if its `prepare` was added to the entry. Otherwise `reply` says why not, or
 * is empty if the frame has run in vain. */
static bool run_frame(struct executor *ex, struct branch *b, struct store_batch *entry)
{
    struct store_scripts *engine = ex->scripts.engine;
    struct store_batch effects;

    store_batch_init(&effects, STORE_PREPARED_BYTES_MAX);
    reply_record_clear(&b->reply);
    b->reply.max = TXN_BODY_BYTES_MAX;
    scripts_begin_speculation(ex, NULL, b->origin_ms);
    const bool has_run =
        store_speculation_serve(engine, (struct iovec){b->frame.data, b->frame.len}, true, &effects, &b->reply);
    const bool prepares = has_run && !ex->scripts.speculation.gives_up && !b->claim.is_ending &&
                          slot_set_includes(&b->claim.slots, store_speculation_locks(engine)) &&
                          participant_add_prepare(ex, b->id, &effects, entry);
    b->lifespan = store_speculation_lifespan(engine);
    b->checksum = store_speculation_served_checksum(engine);
    const struct store_added growth = scripts_end_speculation(ex);
    if (prepares) {
        admission_reserve(b->carrier, growth);
    } else if (has_run || ex->scripts.speculation.gives_up || b->reply.failed) {
        reply_record_clear(&b->reply);
    }
    store_batch_fini(&effects);
    return prepares;
}

static void prepare(struct executor *ex, struct branch *b, struct exec_batch *carrier, struct store_batch *entry)
{
    const unsigned locked = slot_set_first_common(&b->claim.slots, store_locks(ex->config.store));
    const struct store_prepared *held = store_prepared_of(ex->config.store, store_batch_source(b->id));

    if (locked < KEY_SLOTS) { /* an interactive batch has locked the slot */
        branch_refuse(ex, b, locked, false);
        return;
    }
    if (held != NULL && !branches_is_decided(ex, held->id)) {
        branch_drop(ex, b);
        return;
    }
    b->state = BRANCH_PREPARING;
    b->carrier = carrier;
    const bool prepares = run_frame(ex, b, entry);
    resp_buffer_fini(&b->frame);
    if (prepares && PLANT(PLANT_VOTE_EARLY)) {
        branch_answer(ex, b, TXN_VOTE);
    }
    if (prepares) {
        return;
    }
    b->carrier = NULL;
    if (b->reply.len > 0) {
        branch_answer(ex, b, TXN_REPLY);
        branch_free(ex, b);
    } else {
        branch_drop(ex, b);
    }
}

/* Returns the first branch that is ready and admitted, or NULL. The search starts from the front each time, since a
 * frame's speculation may pause, and any other branch may end meanwhile. */
static struct branch *first_admitted(const struct executor *ex)
{
    EACH_BRANCH(ex, l, next)
    {
        if (is_ready(branch_of(l)) && branch_of(l)->is_admitted) {
            return branch_of(l);
        }
    }
    return NULL;
}

void branches_fill(struct executor *ex, struct exec_batch *carrier, struct store_batch *entry, bool runs_frames)
{
    const struct store_prepared *batch;
    bool goes_on = may_take_part(ex);

    /* A branch can be prepared only after its source's previous batch has finished. So if frames run, every decided
     * batch gets its `finish` now, without waiting for the retry interval. */
    for (unsigned i = 0; goes_on && (batch = store_prepared_at(ex->config.store, i)) != NULL; i++) {
        if (runs_frames ? branches_is_decided(ex, batch->id) : finish_is_due(ex, batch->id)) {
            goes_on = add_finish(ex, batch->id, entry);
        }
    }
    goes_on = goes_on && runs_frames && !admission_is_paused(ex);
    for (struct branch *b; goes_on && (b = first_admitted(ex)) != NULL;) {
        prepare(ex, b, carrier, entry);
        goes_on = !ex->scripts.speculation.gives_up && store_batch_bytes(entry) <= ex->config.entry_bytes_max;
    }
}

/* `finish` may follow the reply to the client, so a mismatch must be found now. */
void branches_vote(struct executor *ex, const struct exec_batch *carrier)
{
    const struct list *all = &ex->transactions->branches.all;

    for (struct list *l = all->next; l != all; l = l->next) { /* a branch with a carrier outlives the pauses */
        struct branch *b = branch_of(l);
        const struct store_prepared *batch =
            b->carrier == carrier ? store_prepared_of(ex->config.store, store_batch_source(b->id)) : NULL;
        if (batch != NULL && !b->claim.is_ending && store_batch_id_compare(batch->id, b->id) == 0 &&
            store_speculation_verify(ex->scripts.engine, batch, b->checksum)) {
            branch_answer(ex, b, TXN_VOTE);
            b->claim.is_ending = true;
        }
    }
}

void branches_carrier_ends(struct executor *ex, const struct exec_batch *carrier)
{
    EACH_BRANCH(ex, l, next)
    {
        if (branch_of(l)->carrier == carrier) {
            branch_of(l)->carrier = NULL;
            branch_drop(ex, branch_of(l));
        }
    }
}

/* --- Frames ------------------------------------------------------------------------------------------------------- */

static struct branch *branch_new(struct executor *ex, uint64_t node, struct store_batch_id id)
{
    struct branch *b = calloc(1, sizeof *b);

    if (b != NULL) {
        b->id = id;
        b->node = node;
        b->reported_slot = KEY_SLOTS;
        b->deadline_us = txn_deadline_us(ex, 0);
        b->working_us = exec_now_us(ex) + txn_timeout_us(ex) / TXN_REPEATS;
        reply_record_init(&b->reply);
        list_push(&ex->transactions->branches.all, &b->link);
    }
    return b;
}

/* Ends the source's earlier branches, and finds the one with this id. Returns false if a later branch exists. */
static bool pass_horizon(struct executor *ex, struct store_batch_id horizon, struct branch **found)
{
    bool is_newest = true;

    EACH_BRANCH(ex, l, next)
    {
        struct branch *b = branch_of(l);
        const int order = store_batch_id_compare(b->id, horizon);
        if (store_batch_source(b->id) != store_batch_source(horizon)) {
            continue;
        }
        if (order < 0) {
            branch_end(ex, b);
        } else if (order == 0) {
            b->deadline_us = txn_deadline_us(ex, 0);
            *found = b;
        }
        is_newest = is_newest && order <= 0;
    }
    return is_newest;
}

static bool take_frame(struct executor *ex, struct branch *b, const struct txn_head *head, struct iovec body)
{
    struct slot_set slots = {{0}};
    union txn_times times;

    b->origin_ms = txn_take_times(head, &body, &times) ? common_time_origin_ms(ex, times.clock) : 0;
    if (head->number > body.iov_len || !slot_set_decode(&slots, (struct iovec){body.iov_base, head->number})) {
        branch_free(ex, b);
        return false;
    }
    if (b->claim.state != CLAIM_GRANTED || !slot_set_includes(&b->claim.slots, &slots)) {
        claims_remove(ex, &b->claim);
        b->claim.slots = slots;
        b->claim.may_wait = head->kind == TXN_CLAIM || PLANT(PLANT_FRAMES_WAIT);
        b->claim.is_slow = branches_is_slow(ex, store_batch_source(b->id));
        claims_add(ex, &b->claim);
    }
    if (head->kind == TXN_PREPARE) {
        b->state = BRANCH_HAS_FRAME;
        resp_buffer_append_swappable(&b->frame, (const char *)body.iov_base + head->number,
                                     body.iov_len - head->number);
    }
    if (b->frame.failed) {
        branch_drop(ex, b);
    }
    return true;
}

/* True if this shard may send TXN_READY. A premature TXN_READY stalls a lane of the coordinator, so the log must be
 * idle or have advanced. */
static bool is_fit(const struct executor *ex)
{
    return may_take_part(ex) && ex->writes.paused_until_us == 0 &&
           (writes_are_idle(ex) || replica_applied(ex->replica) > ex->transactions->branches.dropped_index);
}

bool branches_receive(struct executor *ex, uint64_t node, const struct txn_head *head, struct iovec body)
{
    struct branch *b = NULL;
    const bool is_newest = pass_horizon(ex, head->id, &b);
    const bool is_too_old = replica_feature_level(ex->replica) < LEVEL_ONE_SHOT;

    if (is_newest) {
        take_outcome(ex, head);
    }
    if (head->kind == TXN_PROBE && is_fit(ex)) {
        notify(ex, node, (struct txn_head){.kind = TXN_READY, .id = head->id});
    }
    if (head->kind != TXN_CLAIM && head->kind != TXN_PREPARE) {
        return head->kind == TXN_OUTCOME || head->kind == TXN_PROBE;
    }
    if (b == NULL && is_newest && may_take_part(ex) && !is_too_old) {
        b = branch_new(ex, node, head->id);
    }
    if (b == NULL || b->state != BRANCH_CLAIMING || b->node != node) {
        const uint8_t flags = is_too_old && may_take_part(ex) ? TXN_TOO_OLD : 0;
        notify(ex, node, (struct txn_head){.kind = TXN_DROPPED, .flags = flags, .id = head->id});
        return true;
    }
    return take_frame(ex, b, head, body);
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

void branches_link_lost(struct executor *ex, unsigned shard, uint64_t node)
{
    EACH_BRANCH(ex, l, next)
    {
        struct branch *b = branch_of(l);
        b->deadline_us = store_batch_coordinator(b->id) == shard && b->node == node ? 0 : b->deadline_us;
    }
}

void branches_directory_changed(struct executor *ex)
{
    const struct store_prepared *batch;

    for (unsigned i = 0; (batch = store_prepared_at(ex->config.store, i)) != NULL; i++) {
        ex->transactions->branches.sources[store_batch_source(batch->id)].ask_us = 0;
    }
}

void branches_dataset_changed(struct executor *ex)
{
    const struct store_prepared *batch;
    uint64_t digest = 0;

    for (unsigned i = 0; (batch = store_prepared_at(ex->config.store, i)) != NULL; i++) {
        digest = (digest + batch->id.era + (batch->id.term << 32) + batch->id.number) * 0x9E3779B97F4A7C15u;
    }
    if (digest != ex->transactions->branches.held_digest) {
        ex->transactions->branches.held_digest = digest;
        claims_locks_changed(ex);
    }
}

uint64_t branches_oldest_ms(const struct executor *ex)
{
    const struct store_prepared *oldest = store_prepared(ex->config.store);
    uint64_t ms =
        oldest != NULL ? saturating_sub(replica_cluster_time(ex->replica), store_prepared_time_ms(oldest)) : 0;

    EACH_BRANCH(ex, l, next)
    {
        const uint64_t ready_us = branch_of(l)->ready_us;
        ms = ready_us != 0 ? max_u64(ms, (exec_now_us(ex) - ready_us) / 1000) : ms;
    }
    return ms;
}

/* Sends TXN_WORKING to the coordinator. If the log has stalled, the reports stop after TXN_COMMIT_TIMEOUTS, so the
 * coordinator is kept waiting only once. */
static void report_progress(struct executor *ex, struct branch *b)
{
    const unsigned slot = b->claim.state == CLAIM_WAITS ? b->claim.slot : KEY_SLOTS;
    const bool runs = b->carrier != NULL && (ex->scripts.batch == b->carrier || b->carrier->is_applied);

    if (b->ready_us != 0 && !runs && exec_now_us(ex) - b->ready_us >= TXN_COMMIT_TIMEOUTS * txn_timeout_us(ex)) {
        ex->transactions->branches.dropped_index = replica_applied(ex->replica);
    } else if (txn_repeat_is_due(ex, &b->working_us) || (slot != KEY_SLOTS && b->reported_slot == KEY_SLOTS)) {
        b->reported_slot = slot;
        notify(ex, b->node, (struct txn_head){.kind = TXN_WORKING, .number = slot, .id = b->id});
    }
}

static void advance(struct executor *ex, struct branch *b)
{
    if (!may_take_part(ex) || exec_now_us(ex) >= b->deadline_us) {
        branch_drop(ex, b);
        return;
    }
    if (b->claim.state == CLAIM_REFUSED || b->claim.state == CLAIM_STUCK) {
        branch_refuse(ex, b, b->claim.slot, b->claim.state == CLAIM_STUCK);
        return;
    }
    if (b->claim.state == CLAIM_GRANTED && b->state == BRANCH_CLAIMING && !b->has_reported) {
        b->has_reported = true;
        notify(ex, b->node, (struct txn_head){.kind = TXN_GRANTED, .id = b->id});
    } else if (b->claim.state == CLAIM_GRANTED && b->state == BRANCH_HAS_FRAME && !b->claim.closes) {
        b->claim.closes = true;
        b->ready_us = exec_now_us(ex);
        claims_changed(ex);
    }
    executor_schedule_at(ex, b->deadline_us);
    report_progress(ex, b);
}

void branches_poll(struct executor *ex)
{
    const struct store_prepared *batch;

    for (unsigned i = 0; (batch = store_prepared_at(ex->config.store, i)) != NULL && may_take_part(ex); i++) {
        if (store_batch_source(batch->id) != 0) {
            resolve(ex, batch->id);
        }
    }
    EACH_BRANCH(ex, l, next)
    {
        if (!branch_of(l)->claim.is_ending) {
            advance(ex, branch_of(l));
        }
    }
}

void branches_free(struct executor *ex)
{
    EACH_BRANCH(ex, l, next)
    {
        assert(branch_of(l)->carrier == NULL);
        branch_of(l)->claim.closes = false; /* nothing is left to wake */
        branch_free(ex, branch_of(l));
    }
}
