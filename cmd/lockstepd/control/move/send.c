#include "cmd/lockstepd/control/move/send.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstepd/control/move/call.h"
#include "cmd/lockstepd/control/move/peers.h"
#include "cmd/lockstepd/util/account.h"
#include "cmd/lockstepd/util/work_limits.h"
#include "cmd/topology/answer.h"
#include "consensus/plant.h"
#include "store/merge_slots.h"
#include "store/prepared.h"
#include "store/snapshot.h"

/* The bounds on the batches in flight, each of work_limits.move_bytes. The target's clients wait while a batch is
 * applied, and their writes wait for all batches in flight. So more than the minimum is in flight only while there are
 * more changes to catch up with. */
#define IN_FLIGHT_BATCHES_MIN 4u
#define IN_FLIGHT_BATCHES_MAX 32u
/* Above this backlog `shard-move-rate` does not hold: the limit must never be why writers are slowed. */
#define PACED_BACKLOG_BYTES_MAX ((uint64_t)4 * 1024 * 1024)
/* The most batches that may be left to send and apply when the slots are frozen. For a slow target it is one. */
#define FREEZE_BATCHES_MAX 4u
/* A freeze ends after so many election timeouts, plus some round trips to the target. */
#define FREEZE_TIMEOUTS_MIN 2u
#define FREEZE_TIMEOUTS_MAX 10u
#define FREEZE_ROUND_TRIPS 4u
/* Writers to the moving slots are throttled above this backlog, if its memory is large for the node, or if catching up
 * after the scan takes longer than CATCH_UP_US_MAX. They are then held and released in turn. The time for which they
 * are held doubles while the backlog does not shrink, up to FREEZE_TIMEOUTS_MIN. */
#define BACKLOG_BYTES_MAX ((uint64_t)64 * 1024 * 1024)
#define CATCH_UP_US_MAX 500000u
#define SLOW_RELEASED_US 2000u
#define SLOW_HELD_US_MIN 10000u
/* Batches are sent again for so many election timeouts, while the target has no leader. */
#define RESEND_TIMEOUTS_MAX 10u
/* A move waits so many election timeouts for its target to reach the feature level that the data needs. */
#define UPGRADE_TIMEOUTS_MAX 10u
/* The largest clock skew for a move: a target whose clock is ahead expires locks early. */
#define CLOCKS_APART_MS_MAX 100u
/* While a merge group waits for the other regions: the interval of checks, and how long one may be missing. */
#define PEERS_CHECK_US 10000u
#define PEERS_MISSED_US 3000000u

static struct group *group_of(const struct move_sender *sender)
{
    return shards_group(sender->shards);
}

static const struct store_move *move_of(const struct move_sender *sender)
{
    return store_move(group_store(group_of(sender)));
}

static uint64_t timeout_us(const struct move_sender *sender)
{
    return replica_election_timeout_ms(group_replica(group_of(sender))) * UINT64_C(1000);
}

static void hold_writers(struct move_sender *sender, bool holds)
{
    if (holds != sender->holds_writers) {
        sender->holds_writers = holds;
        executor_slow_slots(group_executor(group_of(sender)), holds ? &move_of(sender)->slots : NULL);
    }
}

/* Slows the writers to the moving slots. `left` is the number of bytes that the target has not applied yet. */
static void throttle_writers(struct move_sender *sender, uint64_t left)
{
    struct move_throttle *t = &sender->throttle;
    const uint64_t now_us = group_now_us(group_of(sender)), held_us_max = FREEZE_TIMEOUTS_MIN * timeout_us(sender);

    if (now_us >= t->review_us) {
        t->held_us = t->held_us == 0 ? SLOW_HELD_US_MIN : left >= t->left ? 2 * t->held_us : t->held_us;
        t->held_us = t->held_us < held_us_max ? t->held_us : held_us_max;
        t->left = left;
        t->review_us = now_us + CATCH_UP_US_MAX;
    }
    if (now_us >= t->switch_us) {
        hold_writers(sender, !sender->holds_writers);
        t->switch_us = now_us + (sender->holds_writers ? t->held_us : SLOW_RELEASED_US);
    }
    executor_schedule_at(group_executor(group_of(sender)), t->switch_us);
}

static void fail(struct move_sender *sender, struct iovec why)
{
    sender->step = MOVE_FAILED;
    (void)snprintf(sender->why, sizeof sender->why, "%.*s", (int)why.iov_len, (const char *)why.iov_base);
}

static void enter(struct move_sender *sender, enum move_step step, unsigned replies_due)
{
    assert(step == sender->step + 1);
    sender->step = step;
    sender->replies_due = replies_due;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static bool goes_on(const struct move_call *call)
{
    const struct move_sender *sender = call->ctx;

    return sender->step != MOVE_IDLE && sender->step != MOVE_FAILED && sender->epoch == call->epoch;
}

/* Returns the call's sender if the call has succeeded and its move goes on, or else NULL. */
static struct move_sender *take_reply(const struct move_call *call, const struct reply_element *reply)
{
    struct move_sender *sender = call->ctx;

    if (!goes_on(call)) {
        return NULL;
    }
    executor_schedule(group_executor(group_of(sender)));
    if (reply->kind == REPLY_ERROR) {
        fail(sender, reply->text);
        return NULL;
    }
    if (call->sent_us != 0 && group_now_us(group_of(sender)) - call->sent_us > sender->slowest_us) {
        sender->slowest_us = group_now_us(group_of(sender)) - call->sent_us;
    }
    return sender;
}

static void step_replied_cb(const struct move_call *call, const struct reply_element *reply)
{
    struct move_sender *sender = take_reply(call, reply);

    if (sender != NULL) {
        assert(sender->replies_due > 0);
        sender->replies_due--;
    }
}

/* The target has read its clock between the call and the reply. */
static void time_replied_cb(const struct move_call *call, const struct reply_element *reply)
{
    struct move_sender *sender = take_reply(call, reply);

    if (sender == NULL) {
        return;
    }
    const uint64_t then_ms = call->number, now_ms = replica_cluster_time(group_replica(group_of(sender)));
    const uint64_t target_ms = reply->kind == REPLY_INTEGER && reply->integer > 0 ? (uint64_t)reply->integer : 0;
    const uint64_t apart_ms = target_ms > now_ms ? target_ms - now_ms : target_ms < then_ms ? then_ms - target_ms : 0;
    if (apart_ms > CLOCKS_APART_MS_MAX && !PLANT(PLANT_MOVE_CLOCKS_UNCHECKED)) {
        /* Cluster time gains up to 20 ms per second on the wall clocks, and loses up to 10 ms. */
        const uint64_t wait_s = (apart_ms - CLOCKS_APART_MS_MAX) / 20 + 1;
        char why[MOVE_REASON_BYTES];
        (void)snprintf(why, sizeof why,
                       MOVE_CLOCKS_APART " by %" PRIu64 " ms, the limit is %u. If the wall clocks agree (check NTP), "
                                         "that passes in %" PRIu64 " to %" PRIu64 " s",
                       apart_ms, CLOCKS_APART_MS_MAX, wait_s, 2 * wait_s);
        fail(sender, arg_of(why));
        return;
    }
    step_replied_cb(call, reply);
}

/* True if a new leader of the target may still take the batch. A target whose nodes are all down is not waited for. */
static bool may_resend(const struct move_sender *sender, struct iovec error)
{
    const struct shard *target = shards_get(sender->shards, move_of(sender)->target);
    const enum answer_kind kind = answer_of_error(error.iov_base, error.iov_len);
    const uint64_t now_us = group_now_us(group_of(sender));
    bool is_linked = false;

    for (unsigned i = 0; target != NULL && i < target->n_members; i++) {
        is_linked = is_linked || target->members[i].is_linked;
    }
    return sender->step == MOVE_WALKING && is_linked &&
           (sender->failing_us == 0 || now_us - sender->failing_us < RESEND_TIMEOUTS_MAX * timeout_us(sender)) &&
           (arg_equal(error, arg_of(MOVE_CALL_LOST)) || kind == ANSWER_UNKNOWN || kind == ANSWER_RETRY ||
            kind == ANSWER_NO_LEADER);
}

/* True if the batch's error does not fail the move, because the batch is sent again. */
static bool tolerate(struct move_sender *sender, const struct move_call *call, struct iovec error)
{
    if (sender->resend_us != 0 || call->sent_us < sender->resent_us) {
        return true;
    }
    if (!may_resend(sender, error)) {
        return false;
    }
    const uint64_t now_us = group_now_us(group_of(sender));
    sender->failing_us = sender->failing_us != 0 ? sender->failing_us : now_us;
    sender->resend_us = now_us + timeout_us(sender) / 4;
    executor_schedule(group_executor(group_of(sender)));
    return true;
}

static void batch_replied_cb(const struct move_call *call, const struct reply_element *reply)
{
    if (reply->kind == REPLY_ERROR && goes_on(call) && tolerate(call->ctx, call, reply->text)) {
        return;
    }
    struct move_sender *sender = take_reply(call, reply);
    if (sender != NULL) {
        move_window_confirm(&sender->window, call->number);
        sender->batch_us = group_now_us(group_of(sender)) - call->sent_us;
        sender->failing_us = 0;
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static void args_for_target(const struct move_sender *sender, struct move_args *args, const char *command,
                            const char *verb)
{
    move_args_init(args, command, verb);
    move_args_add_number(args, move_of(sender)->source);
    move_args_add_number(args, sender->epoch);
}

static void call_target(struct move_sender *sender, const struct move_args *args, move_call_cb *done, uint64_t number)
{
    const struct move_call call = {.done = done,
                                   .ctx = sender,
                                   .epoch = sender->epoch,
                                   .number = number,
                                   .sent_us = group_now_us(group_of(sender))};

    move_call_shard(sender->shards, move_of(sender)->target, args, &call);
}

/* Runs a step at the target, and also compares the clocks, so the step waits for two replies. */
static void step_at_target(struct move_sender *sender, enum move_step step, const struct move_args *args)
{
    struct move_args time;

    enter(sender, step, 2);
    move_args_init(&time, MOVE_TIME_SERVICE, NULL);
    call_target(sender, &time, time_replied_cb, replica_cluster_time(group_replica(group_of(sender))));
    call_target(sender, args, step_replied_cb, 0);
}

static void step_at_source(struct move_sender *sender, enum move_step step, const struct move_args *args)
{
    const struct move_call call = {.done = step_replied_cb, .ctx = sender, .epoch = sender->epoch};

    enter(sender, step, 1);
    move_call_own(sender->shards, args->argv, args->argc, &call);
}

static void expect(struct move_sender *sender)
{
    static char text[SLOT_SET_TEXT_MAX]; /* too large for the stack */
    const struct slot_set *slots = &move_of(sender)->slots;
    uint64_t keys = 0, bytes = 0;
    struct move_args args;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        struct store_slot facts;
        if (slot_set_has(slots, slot)) {
            store_slot(group_store(group_of(sender)), slot, &facts);
            keys += facts.keys;
            bytes += facts.bytes;
        }
    }
    sender->stats->move_bytes = bytes;
    args_for_target(sender, &args, STORE_SLOTS_COMMAND, "expect");
    move_args_add(&args, (struct iovec){.iov_base = text, .iov_len = slot_set_format(slots, text)});
    move_args_add_number(&args, keys);
    move_args_add_number(&args, bytes);
    step_at_target(sender, MOVE_EXPECTING, &args);
}

static void freeze(struct move_sender *sender)
{
    struct replica *replica = group_replica(group_of(sender));
    const uint64_t wanted_us = FREEZE_TIMEOUTS_MIN * timeout_us(sender) + FREEZE_ROUND_TRIPS * sender->slowest_us;
    const uint64_t limit_us = FREEZE_TIMEOUTS_MAX * timeout_us(sender);
    struct move_args args;

    sender->frozen_us = group_now_us(group_of(sender));
    move_args_init(&args, STORE_SLOTS_COMMAND, "freeze");
    move_args_add_number(&args, sender->epoch);
    move_args_add_number(&args, replica_cluster_time(replica) + (wanted_us < limit_us ? wanted_us : limit_us) / 1000);
    step_at_source(sender, MOVE_FREEZING, &args);
}

static void check(struct move_sender *sender)
{
    const struct iovec merge_state = store_merge_state(group_store(group_of(sender)));
    struct move_args args;

    assert(move_of(sender)->stage == STORE_MOVE_FROZEN);
    args_for_target(sender, &args, STORE_SLOTS_COMMAND, "ready");
    move_args_add_number(&args, sender->window.sent);
    move_args_add_number(&args, move_of(sender)->checksum);
    if (merge_state.iov_len > 0) {
        move_args_add(&args, merge_state);
    }
    step_at_target(sender, MOVE_CHECKING, &args);
}

static void give(struct move_sender *sender)
{
    struct move_args args;

    move_args_init(&args, STORE_SLOTS_COMMAND, "give");
    move_args_add_number(&args, sender->epoch);
    step_at_source(sender, MOVE_GIVING, &args);
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

static void transmit(struct move_sender *sender, const struct move_batch *batch)
{
    struct move_args args;

    args_for_target(sender, &args, STORE_ARRIVE_COMMAND, NULL);
    move_args_add_number(&args, batch->number);
    move_args_add(&args, (struct iovec){(void *)(uintptr_t)batch->bytes, batch->len});
    call_target(sender, &args, batch_replied_cb, batch->number);
}

static void send_batch(struct move_sender *sender, struct iovec bytes)
{
    const struct move_batch *batch = move_window_add(&sender->window, bytes);

    if (batch == NULL) {
        fail(sender, arg_of("the leader of the source is out of memory"));
        return;
    }
    sender->last_batch_bytes = bytes.iov_len;
    sender->last_batch_us = group_now_us(group_of(sender));
    sender->stats->bytes_sent += bytes.iov_len;
    sender->stats->move_bytes_sent += bytes.iov_len;
    transmit(sender, batch);
    store_migration_clear(sender->migration);
}

/* The target confirms the batches that it has applied already, and does not apply them twice. */
static void resend(struct move_sender *sender)
{
    hold_writers(sender, false);
    if (group_now_us(group_of(sender)) < sender->resend_us) {
        executor_schedule_at(group_executor(group_of(sender)), sender->resend_us);
        return;
    }
    sender->resent_us = sender->resend_us;
    sender->resend_us = 0;
    for (const struct move_batch *batch = sender->window.first; batch != NULL; batch = batch->next) {
        transmit(sender, batch);
    }
    executor_schedule(group_executor(group_of(sender)));
}

/* True if a batch may be sent now. Otherwise the loop wakes up when that may have changed. */
static bool may_send(const struct move_sender *sender)
{
    const uint64_t rate = node_config(shards_node(sender->shards))->shard_move_rate;
    struct store_migration_progress progress;

    store_migration_progress(sender->migration, &progress);
    if (rate != 0 && !progress.has_walked && progress.backlog_bytes <= PACED_BACKLOG_BYTES_MAX) {
        const uint64_t due_us = sender->last_batch_us + sender->last_batch_bytes * 1000000 / rate;
        if (group_now_us(group_of(sender)) < due_us) {
            executor_schedule_at(group_executor(group_of(sender)), due_us);
            return false;
        }
    }
    const uint64_t batches = sender->window.bytes / work_limits()->move_bytes;
    return batches < IN_FLIGHT_BATCHES_MIN ||
           (sender->window.bytes < progress.backlog_bytes && batches < IN_FLIGHT_BATCHES_MAX);
}

/* Runs one step of the migration. Returns true if all keys and changes so far have been sent. */
static bool send_some(struct move_sender *sender, struct store_migration_progress *progress)
{
    struct executor *executor = group_executor(group_of(sender));
    const bool has_room = may_send(sender);
    const size_t half_entry = node_config(shards_node(sender->shards))->entry_bytes_max / 2;
    const size_t batch_bytes = half_entry < work_limits()->move_bytes ? half_entry : work_limits()->move_bytes;

    if (has_room && !executor_uses_store(executor)) {
        store_migration_step(sender->migration, batch_bytes);
    }
    store_migration_progress(sender->migration, progress);
    if (progress->is_broken) {
        fail(sender, arg_of("the keys of the source were flushed or replaced, or its memory is exhausted"));
        return false;
    }
    const struct iovec batch = store_migration_batch(sender->migration);
    const bool is_all = progress->has_walked && progress->backlog_bytes == 0;
    if (batch.iov_len >= batch_bytes || (is_all && batch.iov_len > 0)) {
        send_batch(sender, batch);
    }
    if (has_room && !is_all && !progress->waits) {
        executor_schedule(executor);
    }
    return is_all && sender->step != MOVE_FAILED;
}

/* Returns the bytes that the target can apply in a short pause. Its speed is unknown until it has applied a batch. */
static uint64_t freeze_bytes_max(const struct move_sender *sender)
{
    const bool is_quick = sender->window.applied > 0 && sender->batch_us < timeout_us(sender) / 4;

    return (is_quick ? FREEZE_BATCHES_MAX : 1) * work_limits()->move_bytes;
}

/* Sends keys and changes, and throttles writers if it lags. Returns true once so little is left that the slots may be
 * frozen. */
static bool walk(struct move_sender *sender)
{
    const uint64_t now_us = group_now_us(group_of(sender));
    struct store_migration_progress progress;

    (void)send_some(sender, &progress);
    if (progress.has_walked && sender->walked_us == 0) {
        sender->walked_us = now_us;
        sender->walk_batches = sender->window.sent;
    }
    const size_t memory_max = account_cache_bytes(node_config(shards_node(sender->shards))->account) / 2;
    const bool lags = progress.backlog_bytes > BACKLOG_BYTES_MAX || progress.memory_bytes > memory_max ||
                      (progress.has_walked && now_us - sender->walked_us > CATCH_UP_US_MAX);
    const uint64_t left = progress.backlog_bytes + sender->window.bytes;
    if (lags) {
        throttle_writers(sender, left);
    } else {
        hold_writers(sender, false);
        sender->throttle = (struct move_throttle){0};
    }
    return sender->step == MOVE_WALKING && progress.has_walked && left <= freeze_bytes_max(sender);
}

/* --- Other regions ------------------------------------------------------------------------------------------------ */

static void log_walk(struct move_sender *sender)
{
    const struct move_call call = {.done = step_replied_cb, .ctx = sender, .epoch = sender->epoch};
    struct move_args args;

    move_args_init(&args, STORE_SLOTS_COMMAND, "walked");
    move_args_add_number(&args, sender->epoch);
    sender->has_logged_walk = true;
    sender->replies_due++;
    move_call_own(sender->shards, args.argv, args.argc, &call);
}

/* Like walk, but waits for all regions. The slots stay open meanwhile, so a partition blocks no client. */
static bool walk_with_peers(struct move_sender *sender)
{
    const bool has_walked = walk(sender);
    const struct move_peers peers = move_peers_check(sender->shards);
    const uint64_t now_us = group_now_us(group_of(sender));
    char why[MOVE_REASON_BYTES];

    if (peers.missed == NULL) {
        sender->peers_us = now_us;
    } else if (now_us - sender->peers_us > PEERS_MISSED_US) {
        (void)snprintf(why, sizeof why, "the merge group %s is out of reach, or its own move has failed",
                       group_name(peers.missed));
        fail(sender, arg_of(why));
        return false;
    }
    if (has_walked && !sender->has_logged_walk && store_merge_origin(group_store(group_of(sender))) != 0) {
        if (sender->window.applied >= sender->walk_batches) { /* no region commits before all keys fit */
            log_walk(sender);
        }
        return false;
    }
    if (has_walked && !peers.may_freeze) {
        sender->walked_us = now_us; /* waiting is no reason to slow writers */
        executor_schedule_at(group_executor(group_of(sender)), now_us + PEERS_CHECK_US);
    }
    return has_walked && peers.may_freeze;
}

/* --- The steps ---------------------------------------------------------------------------------------------------- */

/* True while the target's feature level is below that of this shard's data. It may then run a version that can't read
 * the data. An upgrade raises one shard after the other, so the move waits a moment before it fails. */
static bool awaits_upgrade(struct move_sender *sender)
{
    const struct shard *target = shards_get(sender->shards, move_of(sender)->target);

    if (target == NULL || store_fits_level(group_store(group_of(sender)), target->level)) {
        return false;
    }
    const uint64_t now_us = group_now_us(group_of(sender));
    sender->upgrade_us = sender->upgrade_us != 0 ? sender->upgrade_us : now_us;
    hold_writers(sender, false);
    if (now_us - sender->upgrade_us > UPGRADE_TIMEOUTS_MAX * timeout_us(sender)) {
        fail(sender, arg_of("the target has a lower feature level: run `lockstep upgrade` first"));
    }
    executor_schedule_at(group_executor(group_of(sender)), now_us + PEERS_CHECK_US);
    return true;
}

void move_sender_begin(struct move_sender *sender)
{
    assert(sender->step == MOVE_IDLE);
    assert(move_of(sender)->stage == STORE_MOVE_SENDING);
    *sender = (struct move_sender){.shards = sender->shards, .stats = sender->stats, .epoch = move_of(sender)->epoch};
    sender->peers_us = group_now_us(group_of(sender));
    expect(sender);
}

void move_sender_advance(struct move_sender *sender)
{
    struct store_migration_progress progress;

    if (sender->step == MOVE_CHECKING && PLANT(PLANT_MOVE_GIVE_UNREADY)) {
        const unsigned due = sender->replies_due;
        give(sender);
        sender->replies_due += due;
    }
    if (sender->resend_us != 0) {
        resend(sender);
        return;
    }
    if (sender->replies_due > 0 || executor_uses_store(group_executor(group_of(sender))) || awaits_upgrade(sender)) {
        return;
    }
    if (sender->step == MOVE_EXPECTING) {
        enter(sender, MOVE_WALKING, 0);
        sender->migration = store_migration_begin(group_store(group_of(sender)));
        if (sender->migration == NULL) {
            fail(sender, arg_of("the leader of the source is out of memory"));
        }
    }
    if (sender->step == MOVE_FREEZING) {
        enter(sender, MOVE_FLUSHING, 0);
        hold_writers(sender, false);
    }
    if (sender->step == MOVE_WALKING && walk_with_peers(sender)) {
        freeze(sender);
    } else if (sender->step == MOVE_FLUSHING && send_some(sender, &progress) &&
               !store_move_meets_lock(group_store(group_of(sender)))) {
        check(sender);
    } else if (sender->step == MOVE_CHECKING) {
        give(sender);
    }
}

void move_sender_end(struct move_sender *sender)
{
    hold_writers(sender, false);
    if (sender->migration != NULL) {
        store_migration_end(sender->migration);
        sender->migration = NULL;
    }
    move_window_confirm(&sender->window, UINT64_MAX);
    sender->step = MOVE_IDLE;
    sender->stats->move_bytes = sender->stats->move_bytes_sent = 0;
}
