#include <assert.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "cmd/lockstepd/executor/writes/rerun.h"
#include "consensus/plant.h"
#include "store/recovery.h"

/* After this many misses a batch shrinks to a quarter, or goes to the first shard if it has only one session. A batch
 * without a common time may fail in the same way each time, so that counts as several misses. */
#define MISSES_MAX 5u
#define TIME_MISSES 3u
#define BACKOFF_MAX 63u

static void set_stage(struct attempt *a, enum attempt_stage stage)
{
    static const unsigned next[] = {[ATTEMPT_NEW] = 1u << ATTEMPT_CLAIMING,
                                    [ATTEMPT_CLAIMING] = 1u << ATTEMPT_DUE | 1u << ATTEMPT_VOTING,
                                    [ATTEMPT_DUE] = 1u << ATTEMPT_VOTING | 1u << ATTEMPT_COMMITTING,
                                    [ATTEMPT_VOTING] = 1u << ATTEMPT_DUE,
                                    [ATTEMPT_COMMITTING] = 1u << ATTEMPT_DUE};

    assert(stage == ATTEMPT_NEW || (next[a->stage] >> stage & 1) != 0);
    a->stage = stage;
}

static void give_up(struct attempt *a, enum attempt_course course)
{
    a->course = course > a->course ? course : a->course;
}

/* --- The horizon -------------------------------------------------------------------------------------------------- */

static unsigned source_of(const struct executor *ex, const struct txn_lane *lane)
{
    return store_shard(ex->config.store) * STORE_BATCH_LANES + 1 + lane->number;
}

/* Finds the lane's horizon: the batch id below which all its batches are decided (see coordinator.c). Returns false if
 * this node can't determine it. */
static bool find_horizon(const struct executor *ex, const struct txn_lane *lane, struct store_batch_id *horizon)
{
    const struct attempt *a = &lane->attempt;
    const struct store *store = ex->config.store;

    if (!transactions_are_on(ex) || store_is_recovering(store)) {
        return false;
    }
    const uint64_t number = (uint64_t)source_of(ex, lane) << STORE_BATCH_SOURCE_SHIFT | (a->decided + 1);
    *horizon = a->stage != ATTEMPT_NEW
                   ? a->id
                   : (struct store_batch_id){store_one_shot_era(store), replica_term(ex->replica), number};
    horizon->number += PLANT(PLANT_HORIZON_EARLY) && a->stage == ATTEMPT_COMMITTING;
    return (replica_is_leader(ex->replica) || PLANT(PLANT_HORIZON_BEFORE_BARRIER)) && horizon->term != a->doubtful_term;
}

/* Every frame tells the participant the horizon, and which of its batches was committed last. */
static bool send_to(struct executor *ex, const struct txn_lane *lane, struct shard_node to, struct txn_head head,
                    struct txn_body body)
{
    if (!find_horizon(ex, lane, &head.id)) {
        return false;
    }
    const struct store_batch_mark mark = store_committed(ex->config.store, source_of(ex, lane), to.shard);
    head.committed = mark.id;
    head.flags |= mark.is_doubted != 0 ? TXN_DOUBTED : 0;
    return txn_send(ex, to.shard, to.node, head, body);
}

static void notify(struct executor *ex, const struct txn_lane *lane, struct shard_node to, enum txn_kind kind)
{
    (void)send_to(ex, lane, to, (struct txn_head){.kind = (uint8_t)kind}, (struct txn_body){0});
}

static void notify_participants(struct executor *ex, const struct txn_lane *lane)
{
    const struct attempt *a = &lane->attempt;

    for (unsigned i = 0; i < a->n_shards; i++) {
        notify(ex, lane, (struct shard_node){a->shards[i], a->parts[a->shards[i]].node}, TXN_OUTCOME);
    }
}

void attempt_probe(struct executor *ex, unsigned shard)
{
    notify(ex, &ex->transactions->lanes.at[LANE_FAST], (struct shard_node){shard, txn_leader(ex, shard)}, TXN_PROBE);
}

/* Decides the attempt: unless its commit is applied, it is aborted. */
static void end_attempt(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;

    if (a->stage == ATTEMPT_NEW) {
        return;
    }
    ex->stats.cross_aborts += a->has_sent && !lane->running.batch->proposed;
    a->decided++;
    set_stage(a, ATTEMPT_NEW);
    notify_participants(ex, lane);
    for (; a->n_shards > 0; a->n_shards--) {
        a->parts[a->shards[a->n_shards - 1]].state = PART_NONE;
    }
    claims_remove(ex, &a->claim);
    a->has_sent = false;
    executor_schedule(ex);
}

static void forget_passes(struct attempt *a)
{
    store_transcript_clear(&a->transcript);
    a->origin_ms = 0;
}

void attempt_batch_ends(struct executor *ex, struct txn_lane *lane, bool is_freed)
{
    struct attempt *a = &lane->attempt;
    const struct exec_batch *batch = lane->running.batch;

    if (!is_freed && a->stage == ATTEMPT_COMMITTING) {
        set_stage(a, ATTEMPT_DUE);
    }
    if (!is_freed) {
        return;
    }
    if (batch->is_applied) {
        ex->stats.cross_batches += a->has_sent;
        ex->stats.cross_requests += batch->count;
        a->backoff = a->waits ? a->backoff : a->backoff / 4;
        a->n_waiting -= a->n_waiting > 0;
    }
    a->doubtful_term = batch->proposed && !batch->is_applied ? a->id.term : a->doubtful_term;
    end_attempt(ex, lane);
    forget_passes(a);
    a->course = ATTEMPT_GOES_ON;
    a->misses = 0;
    a->is_queued = false;
}

/* --- Asking participants ------------------------------------------------------------------------------------------ */

static void find_slots(const struct executor *ex, const struct txn_lane *lane, unsigned shard, struct slot_set *slots)
{
    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        slots->words[i] = 0;
        for (uint64_t left = lane->running.slots.words[i]; left != 0; left &= left - 1) {
            const unsigned bit = (unsigned)__builtin_ctzll(left);
            slots->words[i] |= (uint64_t)(lanes_owner(ex, 64 * i + bit) == shard) << bit;
        }
    }
}

static void lose_shard(struct executor *ex, struct attempt *a, unsigned shard)
{
    blocked_writes_add_unreachable(ex, txn_bit(shard));
    give_up(a, ATTEMPT_REROUTES);
}

/* Sends TXN_PREPARE with the frame, or TXN_CLAIM if the frame is empty. */
static void ask(struct executor *ex, struct txn_lane *lane, unsigned shard, struct iovec frame)
{
    struct attempt *a = &lane->attempt;
    struct attempt_part *part = &a->parts[shard];
    const struct transaction_links *links = &ex->transactions->links;
    uint8_t bytes[sizeof(struct slot_set)];
    struct slot_set slots;

    if (blocked_writes_is_unreachable(ex, shard)) {
        lose_shard(ex, a, shard);
        return;
    }
    if (links->level(links->ctx, shard) < LEVEL_ONE_SHOT) {
        lanes_decline_for_a_while(ex);
        give_up(a, ATTEMPT_REROUTES);
        return;
    }
    if (part->state == PART_NONE) {
        a->shards[a->n_shards++] = (uint8_t)shard;
        part->node = txn_leader(ex, shard);
    }
    *part = (struct attempt_part){.state = frame.iov_len > 0 ? PART_ASKED : PART_CLAIMING,
                                  .slot = KEY_SLOTS,
                                  .node = part->node,
                                  .bytes = frame.iov_len,
                                  .asked_us = exec_now_us(ex),
                                  .deadline_us = txn_deadline_us(ex, frame.iov_len)};
    find_slots(ex, lane, shard, &slots);
    const struct txn_body body = {.times.clock = {a->origin_ms, replica_cluster_time(ex->replica)},
                                  .slots = {bytes, slot_set_encode(&slots, bytes)},
                                  .bytes = frame};
    const struct txn_head head = {.kind = frame.iov_len > 0 ? TXN_PREPARE : TXN_CLAIM,
                                  .has_times = frame.iov_len > 0,
                                  .number = (uint32_t)body.slots.iov_len};
    if (!send_to(ex, lane, (struct shard_node){shard, part->node}, head, body)) {
        lose_shard(ex, a, shard);
    }
}

static void send_frames(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;

    set_stage(a, ATTEMPT_VOTING);
    a->since_us = exec_now_us(ex);
    a->answered = LIFESPAN_ALWAYS;
    a->has_sent = true;
    ex->stats.cross_round_trips++;
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX && a->course == ATTEMPT_GOES_ON; shard++) {
        if (a->transcript.parts[shard].frame.iov_len > 0) {
            ask(ex, lane, shard, a->transcript.parts[shard].frame);
        }
    }
}

static void meet_lock(struct executor *ex, struct attempt *a, unsigned slot, bool is_stuck)
{
    if (is_stuck) {
        blocked_writes_add_stuck(ex, slot);
    }
    if (a->n_waiting == 0) {
        a->n_waiting = 1 + a->backoff;
        a->backoff = a->backoff < BACKOFF_MAX / 2 ? 2 * a->backoff + 1 : BACKOFF_MAX;
    }
    give_up(a, is_stuck ? ATTEMPT_REROUTES : ATTEMPT_RETRIES);
}

/* --- Passes ------------------------------------------------------------------------------------------------------- */

/* True if this shard owns slots. A shard without slots may be retired, and then nobody could report the outcome. */
static bool owns_slots(const struct store *store)
{
    unsigned slot = 0;

    while (slot < KEY_SLOTS && store_slot_state(store, slot) != STORE_SLOT_OPEN &&
           store_slot_state(store, slot) != STORE_SLOT_FROZEN) {
        slot = store_slot_run_end(store, slot);
    }
    return slot < KEY_SLOTS;
}

void attempt_begin_pass(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;
    struct store_cross_host host = coordinator_host(ex);

    host.transcript = &a->transcript;
    store_speculation_coordinate(ex->scripts.engine, &host);
    if (a->stage != ATTEMPT_DUE || a->id.term != replica_term(ex->replica)) {
        give_up(a, ATTEMPT_RETRIES);
    }
    if (!owns_slots(ex->config.store)) {
        lanes_decline_for_a_while(ex);
        give_up(a, ATTEMPT_REROUTES);
    }
}

/* True if a barrier forbids logging the request. Other entries have overtaken the batch, and a barrier among them
 * promises that the request will not be logged. */
static bool is_fenced(struct executor *ex, const struct exec_request *request)
{
    return ((request->tag != NULL && !in_doubt_admit(ex, request->tag)) ||
            (request->session->is_proxy && proxy_is_given_up(request))) &&
           !PLANT(PLANT_LANE_PASSES_BARRIER);
}

bool attempt_takes(struct executor *ex, struct txn_lane *lane, const struct exec_request *request, bool is_late)
{
    struct attempt *a = &lane->attempt;

    if (is_fenced(ex, request)) {
        give_up(a, ATTEMPT_REROUTES);
    }
    /* A later pass has to run the same requests as the first pass. */
    return a->course == ATTEMPT_GOES_ON &&
           (a->origin_ms != 0 || (!is_late && lane->running.batch->replies.len < STORE_REQUEST_IDS_BYTES_MAX / 4));
}

static void miss(struct executor *ex, struct txn_lane *lane, unsigned n)
{
    struct attempt *a = &lane->attempt;

    end_attempt(ex, lane);
    a->misses += n;
    if (a->misses < MISSES_MAX) {
        return;
    }
    forget_passes(a);
    if (lanes_has_several_sessions(lane->running.batch, ex->scripts.speculation.n_run)) {
        a->misses = MISSES_MAX - TIME_MISSES;
        lane->running.batch->run_max = (ex->scripts.speculation.n_run + 3) / 4;
    } else { /* the session's later requests follow its first one */
        a->misses = 0;
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_FOREIGN});
    }
}

static bool commit(struct executor *ex, struct txn_lane *lane, struct store_batch *effects)
{
    struct attempt *a = &lane->attempt;
    const struct lifespan span = lifespan_overlap(a->answered, store_speculation_lifespan(ex->scripts.engine));
    struct store_batch_op step;
    uint64_t voters = 0;
    bool may_commit = !a->has_sent || !lifespan_is_empty(span) || PLANT(PLANT_LIFESPANS_IGNORED);

    for (unsigned i = 0; i < a->n_shards; i++) {
        const enum part_state state = a->parts[a->shards[i]].state;
        voters |= state == PART_VOTED ? txn_bit(a->shards[i]) : 0;
        may_commit = may_commit && (state == PART_VOTED || state == PART_GRANTED);
    }
    store_batch_op_commit(&step, a->id, voters);
    if (!may_commit || (voters != 0 && store_batch_add_request(effects, &step.request) != STORE_OK)) {
        forget_passes(a);
        miss(ex, lane, TIME_MISSES);
        return false;
    }
    set_stage(a, ATTEMPT_COMMITTING);
    return true;
}

bool attempt_end_pass(struct executor *ex, struct txn_lane *lane, struct store_batch *effects)
{
    struct attempt *a = &lane->attempt;
    struct scripts *s = &ex->scripts;
    const enum store_transcript_result result = store_speculation_conclude(s->engine, &s->batch->replies);

    executor_schedule(ex);
    if (s->speculation.gives_up || a->course != ATTEMPT_GOES_ON) {
        s->failure.kind = STORE_FAILURE_NONE;
        give_up(a, ATTEMPT_RETRIES);
        return false;
    }
    if (result == STORE_TRANSCRIPT_AGREES && s->failure.kind == STORE_FAILURE_NONE) {
        return commit(ex, lane, effects);
    }
    if (result == STORE_TRANSCRIPT_FAILS) {
        scripts_fail(ex, store_speculation_failure(s->engine));
    }
    if (result == STORE_TRANSCRIPT_FAILS || result == STORE_TRANSCRIPT_AGREES) {
        a->origin_ms = 0;
        end_attempt(ex, lane);
        return false;
    }
    s->batch->run_max = s->failure.kind == STORE_FAILURE_NONE ? s->speculation.n_run : s->batch->run_max;
    s->failure.kind = STORE_FAILURE_NONE;
    a->origin_ms = a->origin_ms != 0 ? a->origin_ms : s->speculation.time_ms;
    if (a->has_sent) {
        miss(ex, lane, 1);
    } else {
        send_frames(ex, lane);
    }
    return false;
}

/* --- Stages ------------------------------------------------------------------------------------------------------- */

static void begin(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;
    bool is_named[STORE_SHARDS_MAX] = {false};

    if (!find_horizon(ex, lane, &a->id)) {
        return;
    }
    set_stage(a, ATTEMPT_CLAIMING);
    a->since_us = exec_now_us(ex);
    a->alive_us = a->since_us + txn_timeout_us(ex) / TXN_REPEATS;
    a->waits = a->n_waiting > 0;
    a->n_order = a->n_claimed = 0;
    is_named[store_shard(ex->config.store)] = true;
    for (unsigned slot = a->waits ? slot_set_next(&lane->running.slots, 0) : KEY_SLOTS; slot < KEY_SLOTS;
         slot = slot_set_next(&lane->running.slots, slot + 1)) {
        is_named[lanes_owner(ex, slot) % STORE_SHARDS_MAX] = true;
    }
    const unsigned first = PLANT(PLANT_CLAIMS_UNORDERED) ? store_shard(ex->config.store) : 0;
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        a->order[a->n_order] = (uint8_t)((first + i) % STORE_SHARDS_MAX);
        a->n_order += is_named[(first + i) % STORE_SHARDS_MAX];
    }
}

/* True once the claim of this shard's slots is granted. */
static bool claim_here(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;

    if (a->claim.state == CLAIM_NONE) {
        find_slots(ex, lane, store_shard(ex->config.store), &a->claim.slots);
        a->claim.may_wait = a->waits;
        a->claim.is_slow = lane->number == LANE_SLOW;
        claims_add(ex, &a->claim);
    }
    if (a->claim.state == CLAIM_REFUSED || a->claim.state == CLAIM_STUCK) {
        meet_lock(ex, a, a->claim.slot, a->claim.state == CLAIM_STUCK);
    }
    return a->claim.state == CLAIM_GRANTED;
}

static void make_due(struct executor *ex, struct txn_lane *lane)
{
    set_stage(&lane->attempt, ATTEMPT_DUE);
    assert(!lane->attempt.is_queued);
    lane->attempt.is_queued = true;
    rounds_enqueue(ex, lane->running.batch);
}

static void claim_all(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;

    for (; a->n_claimed < a->n_order; a->n_claimed++) {
        const unsigned shard = a->order[a->n_claimed];
        const bool is_own = shard == store_shard(ex->config.store);
        if (!is_own && a->parts[shard].state == PART_NONE) {
            ask(ex, lane, shard, (struct iovec){0});
        }
        if (is_own ? !claim_here(ex, lane) : a->parts[shard].state != PART_GRANTED) {
            return;
        }
        a->since_us = exec_now_us(ex);
    }
    if (a->origin_ms != 0) {
        send_frames(ex, lane); /* these frames come from the pass that ended the previous attempt */
    } else {
        make_due(ex, lane);
    }
}

/* Returns the number of participants that have yet to answer. Whatever keeps the lane waiting is marked as slow. */
static unsigned await_participants(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;
    const uint64_t now_us = exec_now_us(ex), late_us = a->since_us + txn_timeout_us(ex) / LANE_FAST_PART;
    const bool is_late = now_us >= late_us && !PLANT(PLANT_ONE_LANE);
    const bool waits_here = a->claim.state == CLAIM_WAITS && a->claim.slot < KEY_SLOTS;
    unsigned n = 0;

    for (unsigned i = 0; i < a->n_shards; i++) {
        const struct attempt_part *part = &a->parts[a->shards[i]];
        if (part->state != PART_CLAIMING && part->state != PART_ASKED) {
            continue;
        }
        if (now_us >= part->deadline_us || txn_leader(ex, a->shards[i]) != part->node) {
            lose_shard(ex, a, a->shards[i]);
        } else if (is_late) {
            lanes_mark_slow(ex, lane, a->shards[i], part->slot);
        }
        executor_schedule_at(ex, now_us < late_us ? late_us : part->deadline_us);
        n++;
    }
    if (waits_here && is_late) {
        lanes_mark_slow(ex, lane, 0, a->claim.slot);
    } else if (waits_here && now_us < late_us) {
        executor_schedule_at(ex, late_us);
    }
    return n;
}

/* Ends an attempt that has given up. Returns true if the batch is gone. */
static bool follow_course(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;
    struct exec_batch *batch = lane->running.batch;

    if (!transactions_are_on(ex) || (lane->running.rules != lanes_rules(ex, lane) && !PLANT(PLANT_LANE_KEEPS_RULES))) {
        give_up(a, ATTEMPT_REROUTES);
    } else if (a->stage != ATTEMPT_NEW && a->id.term != replica_term(ex->replica)) {
        give_up(a, ATTEMPT_RETRIES);
    }
    if (a->is_queued && (a->stage != ATTEMPT_DUE || a->course != ATTEMPT_GOES_ON)) {
        a->is_queued = false;
        writes_take_back(ex, batch);
    }
    if (a->course == ATTEMPT_REROUTES) {
        rerun_dissolve(batch);
        return true;
    }
    if (a->course == ATTEMPT_RETRIES) {
        end_attempt(ex, lane);
        forget_passes(a);
        a->course = ATTEMPT_GOES_ON;
    }
    return false;
}

void attempt_advance(struct executor *ex, struct txn_lane *lane)
{
    struct attempt *a = &lane->attempt;

    if (a->n_shards > 0 && txn_repeat_is_due(ex, &a->alive_us)) {
        notify_participants(ex, lane);
    }
    if (a->stage == ATTEMPT_COMMITTING || ex->scripts.batch == lane->running.batch || follow_course(ex, lane)) {
        return;
    }
    if (a->stage == ATTEMPT_NEW) {
        begin(ex, lane);
    }
    if (a->stage == ATTEMPT_CLAIMING) {
        claim_all(ex, lane);
    }
    if (await_participants(ex, lane) == 0 && a->stage == ATTEMPT_VOTING && a->course == ATTEMPT_GOES_ON) {
        make_due(ex, lane);
    }
    if (a->course != ATTEMPT_GOES_ON || lane->running.rules != lanes_rules(ex, lane)) {
        (void)follow_course(ex, lane);
    }
}

/* --- Answers ------------------------------------------------------------------------------------------------------ */

static void take_reply(struct executor *ex, struct attempt *a, unsigned shard, const struct txn_head *head,
                       struct iovec body)
{
    struct attempt_part *part = &a->parts[shard];
    union txn_times times;

    if (txn_take_times(head, &body, &times)) {
        a->answered = lifespan_overlap(a->answered, times.lifespan);
    }
    part->state = head->kind == TXN_VOTE ? PART_VOTED : PART_FAILED;
    if (!store_transcript_add_reply(&a->transcript, shard, body)) {
        lanes_decline_for_a_while(ex); /* the first shard's coordinator finds the request whose reply does not fit */
        give_up(a, ATTEMPT_REROUTES);
    }
    if (exec_now_us(ex) - part->asked_us < txn_timeout_us(ex) / LANE_FAST_PART / 2) {
        ex->transactions->lanes.is_slow[shard] = false;
    }
}

static void take_answer(struct executor *ex, struct attempt *a, unsigned shard, const struct txn_head *head,
                        struct iovec body)
{
    struct attempt_part *part = &a->parts[shard];

    if (head->kind == TXN_DROPPED && (head->flags & TXN_TOO_OLD) != 0) {
        lanes_decline_for_a_while(ex);
        give_up(a, ATTEMPT_REROUTES);
    } else if (head->kind == TXN_DROPPED) {
        lose_shard(ex, a, shard);
    } else if (head->kind == TXN_CONFLICT) {
        meet_lock(ex, a, head->number % KEY_SLOTS, (head->flags & TXN_STUCK) != 0);
    } else if (head->kind == TXN_WORKING) {
        part->deadline_us = txn_deadline_us(ex, part->bytes);
        part->slot = head->number;
    } else if (head->kind == TXN_GRANTED) {
        part->state = part->state == PART_CLAIMING ? PART_GRANTED : part->state;
    } else if (part->state == PART_ASKED) {
        take_reply(ex, a, shard, head, body);
    }
}

void attempt_receive(struct executor *ex, unsigned shard, uint64_t node, const struct txn_head *head, struct iovec body)
{
    const unsigned number = store_batch_source(head->id) % STORE_BATCH_LANES - 1;
    struct txn_lane *lane = number < LANES ? &ex->transactions->lanes.at[number] : NULL;

    if (lane == NULL || store_batch_source(head->id) != source_of(ex, lane)) {
        return;
    }
    struct attempt *a = &lane->attempt;
    if (head->kind == TXN_ASK) {
        notify(ex, lane, (struct shard_node){shard, node}, TXN_OUTCOME);
    } else if (head->kind == TXN_READY) {
        blocked_writes_shard_is_ready(ex, shard);
    } else if (a->parts[shard].state != PART_NONE && a->parts[shard].node == node &&
               store_batch_id_compare(head->id, a->id) == 0) {
        take_answer(ex, a, shard, head, body);
    }
}

/* A shard that has voted may be lost for good. Its recovery must not miss a commit that comes later. */
void attempt_link_lost(struct executor *ex, unsigned shard, uint64_t node)
{
    for (struct txn_lane *lane = ex->transactions->lanes.at; lane < ex->transactions->lanes.at + LANES; lane++) {
        if (lane->attempt.parts[shard].state != PART_NONE && lane->attempt.parts[shard].node == node) {
            lose_shard(ex, &lane->attempt, shard);
        }
    }
}
