/* What a leader does follows from the replicated stage of the move, so a new leader takes over anywhere:
 *
 *   sending, frozen   this leader has begun the move: it sends the slots (send.h). Otherwise: `abort`
 *   given             `open` at the target until that succeeds, then `finish`
 *   aborted           the same with `cancel`, unless the target is down: it will ask (inquiry.h)
 *
 * It also drops the keys that moves have left behind, but not before the target has opened them. */
#include "cmd/lockstepd/control/move/move.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/control/move/call.h"
#include "cmd/lockstepd/control/move/inquiry.h"
#include "cmd/lockstepd/control/move/send.h"
#include "consensus/plant.h"

/* How long `open` is resent at once while the target's clock catches up. Other errors wait for a tick. */
#define OPEN_EARLY_US_MAX 200000u
#define DROPS_IN_FLIGHT_MAX 2u
/* Keys are dropped at this multiple of `shard-move-rate`, as dropping is cheaper than sending. */
#define DROP_RATE_FACTOR 4u
#define DROP_REST_US_MAX 100000u

struct mover {
    struct node *node;
    struct shards *shards;
    struct shards_module module;
    struct shard_service move_service, time_service;
    struct move_stats stats;
    struct move_sender sender;
    struct move_inquiry inquiry;
    uint64_t term;               /* the term in which the sender began */
    struct shard_answer *answer; /* the pending answer to shard.move, while `begin` is in flight */
    bool is_calling;             /* `begin`, `abort`, `open`, `cancel` or `finish` is in flight */
    bool rests;                  /* a call has failed: back off until the next tick or change */
    bool is_stopped;
    uint64_t noted_epoch, noted_us; /* the move whose outcome was logged last, and when */
    uint64_t confirmed_epoch;       /* the target knows the outcome of that move */
    struct store_leftovers leftovers;
    unsigned drops; /* the number of drops in flight */
    uint64_t drop_due_us;
};

static struct group *group_of(const struct mover *mover)
{
    return shards_group(mover->shards);
}

static const struct store_move *move_of(const struct mover *mover)
{
    return store_move(group_store(group_of(mover)));
}

static bool leads(const struct mover *mover)
{
    return !mover->is_stopped && replica_is_leader(group_replica(group_of(mover))) &&
           store_is_sharded(group_store(group_of(mover)));
}

static void wake(struct mover *mover)
{
    if (!mover->is_stopped) {
        executor_schedule(group_executor(group_of(mover)));
    }
}

static void replied_cb(const struct move_call *call, const struct reply_element *reply)
{
    struct mover *mover = call->ctx;

    mover->is_calling = false;
    mover->rests = mover->rests || reply->kind == REPLY_ERROR;
    wake(mover);
}

static void call_own(struct mover *mover, const char *verb)
{
    struct move_args args;

    move_args_init(&args, STORE_SLOTS_COMMAND, verb);
    move_args_add_number(&args, move_of(mover)->epoch);
    mover->is_calling = true;
    move_call_own(mover->shards, args.argv, args.argc, &(struct move_call){.done = replied_cb, .ctx = mover});
}

/* --- Beginning ---------------------------------------------------------------------------------------------------- */

/* Ends a call with `reply`, or without a reply if that is NULL. */
static void answer_with(struct shard_answer *answer, const struct reply_element *reply)
{
    struct store_reply *out = shard_answer_reply(answer);

    if (reply != NULL && reply->kind == REPLY_ERROR) {
        out->ops->error(out, reply->text.iov_base, reply->text.iov_len);
    } else if (reply != NULL) {
        out->ops->integer(out, reply->integer);
    }
    shard_answer_end(answer);
}

static void begun_cb(const struct move_call *call, const struct reply_element *reply)
{
    struct mover *mover = call->ctx;

    replied_cb(call, reply);
    if (mover->answer == NULL) {
        return; /* the node is stopping */
    }
    answer_with(mover->answer, reply);
    mover->answer = NULL;
    if (reply->kind == REPLY_INTEGER && leads(mover) && group_term(group_of(mover)) == call->number &&
        move_of(mover)->stage == STORE_MOVE_SENDING && move_of(mover)->epoch == (uint64_t)reply->integer) {
        node_log(mover->node, 2, "move %" PRIu64 ": sending %u slots to shard %u", move_of(mover)->epoch,
                 slot_set_count(&move_of(mover)->slots), move_of(mover)->target);
        mover->term = call->number;
        move_sender_end(&mover->sender);
        move_sender_begin(&mover->sender);
    }
}

static void serve_move_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct mover *mover = ctx;
    const char *error = NULL;
    struct move_args args;
    uint64_t target;

    /* A call may come late. A move to a shard that is then retired could never end. */
    if (argc != 3 || !arg_digits(argv[1], &target) || target >= STORE_SHARDS_MAX ||
        shards_get(mover->shards, (unsigned)target) == NULL ||
        shards_get(mover->shards, (unsigned)target)->is_draining) {
        error = ERROR_MOVE_TARGET;
    } else if (mover->is_calling || !leads(mover)) {
        error = ERROR_MOVE_BUSY;
    }
    if (error != NULL) {
        answer_with(answer, &(struct reply_element){.kind = REPLY_ERROR, .text = arg_of(error)});
        return;
    }
    move_args_init(&args, STORE_SLOTS_COMMAND, "begin");
    move_args_add_number(&args, target);
    move_args_add(&args, argv[2]);
    mover->answer = answer;
    mover->is_calling = true;
    move_call_own(mover->shards, args.argv, args.argc,
                  &(struct move_call){.done = begun_cb, .ctx = mover, .number = group_term(group_of(mover))});
}

static void serve_time_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    const uint64_t now_ms = replica_cluster_time(group_replica(group_of(ctx)));

    (void)argv, (void)argc;
    answer_with(answer, &(struct reply_element){.kind = REPLY_INTEGER, .integer = (int64_t)now_ms});
}

/* --- Ending ------------------------------------------------------------------------------------------------------- */

static void note_outcome(struct mover *mover, const struct store_move *move)
{
    const struct move_sender *sender = &mover->sender;
    const char *why = sender->epoch != move->epoch ? "the leader of the source has changed"
                      : sender->why[0] != '\0'     ? sender->why
                      : sender->frozen_us != 0     ? "the target was not ready before the freeze ended"
                                                   : "the source was flushed, or its leader has changed";

    mover->noted_epoch = move->epoch;
    mover->noted_us = group_now_us(group_of(mover));
    if (move->stage == STORE_MOVE_GIVEN) {
        mover->stats.given++;
        node_log(mover->node, 2, "move %" PRIu64 ": gave %u slots to shard %u", move->epoch,
                 slot_set_count(&move->slots), move->target);
        return;
    }
    mover->stats.aborted++;
    mover->stats.aborted_epoch = move->epoch;
    (void)snprintf(mover->stats.aborted_why, sizeof mover->stats.aborted_why, "%s", why);
    node_log(mover->node, 1, "move %" PRIu64 " to shard %u was aborted, and the slots stay here: %s", move->epoch,
             move->target, why);
}

static void outcome_sent_cb(const struct move_call *call, const struct reply_element *reply)
{
    struct mover *mover = call->ctx;
    const bool rested = mover->rests;

    replied_cb(call, reply);
    if (mover->is_stopped) {
        return;
    }
    const uint64_t now_us = group_now_us(group_of(mover));
    if (reply->kind != REPLY_ERROR || PLANT(PLANT_MOVE_FORGOTTEN)) {
        mover->confirmed_epoch = call->epoch;
        if (mover->sender.epoch == call->epoch && mover->sender.frozen_us != 0) {
            mover->stats.pause_us = now_us - mover->sender.frozen_us;
        }
    } else if (arg_equal(reply->text, arg_of(STORE_SLOTS_EARLY)) && now_us - mover->noted_us < OPEN_EARLY_US_MAX) {
        mover->rests = rested;
    }
}

static void send_outcome(struct mover *mover, const struct store_move *move)
{
    const struct move_call call = {.done = outcome_sent_cb, .ctx = mover, .epoch = move->epoch};
    const bool is_given = move->stage == STORE_MOVE_GIVEN || PLANT(PLANT_MOVE_OPEN_ABORTED);
    struct move_args args;

    move_args_init(&args, STORE_SLOTS_COMMAND, is_given ? "open" : "cancel");
    move_args_add_number(&args, move->source);
    move_args_add_number(&args, move->epoch);
    if (is_given) {
        move_args_add_number(&args, move->revision);
        move_args_add_number(&args, move->token);
        move_args_add_number(&args, move->time_ms);
    }
    mover->is_calling = true;
    move_call_shard(mover->shards, move->target, &args, &call);
}

static void dropped_cb(const struct move_call *call, const struct reply_element *reply)
{
    struct mover *mover = call->ctx;

    assert(mover->drops > 0);
    mover->drops--;
    mover->rests = mover->rests || reply->kind == REPLY_ERROR;
    wake(mover);
}

static void drop_leftovers(struct mover *mover)
{
    struct store_leftovers *found = &mover->leftovers;
    const struct store *store = group_store(group_of(mover));

    if (mover->drops >= DROPS_IN_FLIGHT_MAX || store_leftover_keys(store) == 0 ||
        move_of(mover)->stage == STORE_MOVE_GIVEN || executor_uses_store(group_executor(group_of(mover)))) {
        return;
    }
    const uint64_t now_us = group_now_us(group_of(mover)), rate = node_config(mover->node)->shard_move_rate;
    if (now_us < mover->drop_due_us) {
        executor_schedule_at(group_executor(group_of(mover)), mover->drop_due_us);
        return;
    }
    const bool goes_on = store_leftovers_next(store, found);
    if (found->argc > 0) {
        const uint64_t rest_us = rate != 0 ? found->bytes * 1000000 / DROP_RATE_FACTOR / rate : 0;
        mover->drop_due_us = now_us + (rest_us < DROP_REST_US_MAX ? rest_us : DROP_REST_US_MAX);
        mover->drops++;
        move_call_own(mover->shards, found->argv, found->argc, &(struct move_call){.done = dropped_cb, .ctx = mover});
    }
    if (goes_on) {
        wake(mover);
    }
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static bool is_sending(const struct mover *mover)
{
    const struct move_sender *sender = &mover->sender;

    return sender->step != MOVE_IDLE && sender->step != MOVE_FAILED && leads(mover) &&
           group_term(group_of(mover)) == mover->term && move_of(mover)->epoch == sender->epoch &&
           (move_of(mover)->stage == STORE_MOVE_SENDING || move_of(mover)->stage == STORE_MOVE_FROZEN);
}

/* True if an aborted move may end without telling the target. A lost target must not block the source's next move. */
static bool may_forget(const struct mover *mover, const struct store_move *move)
{
    const struct shard *target = shards_get(mover->shards, move->target);
    const bool asks = replica_feature_level(group_replica(group_of(mover))) >= LEVEL_MOVE_INQUIRY;

    return move->stage == STORE_MOVE_ABORTED &&
           (target == NULL ? asks : !target->is_led && (asks || target->is_draining));
}

static void conclude(struct mover *mover, const struct store_move *move)
{
    if (move->stage == STORE_MOVE_SENDING || move->stage == STORE_MOVE_FROZEN) {
        if (mover->sender.epoch == move->epoch || !PLANT(PLANT_MOVE_ORPHANED)) {
            call_own(mover, "abort");
        }
    } else if (move->stage == STORE_MOVE_GIVEN || move->stage == STORE_MOVE_ABORTED) {
        if (mover->noted_epoch != move->epoch) {
            note_outcome(mover, move);
        }
        if (mover->confirmed_epoch == move->epoch || may_forget(mover, move)) {
            call_own(mover, "finish");
        } else {
            send_outcome(mover, move);
        }
    }
}

static void iteration_end_cb(void *ctx)
{
    struct mover *mover = ctx;

    if (is_sending(mover)) {
        move_sender_advance(&mover->sender);
    }
    if (mover->sender.step != MOVE_IDLE && !is_sending(mover)) {
        move_sender_end(&mover->sender);
    }
    if (mover->rests || !leads(mover)) {
        return;
    }
    if (!mover->is_calling && mover->sender.step == MOVE_IDLE) {
        conclude(mover, move_of(mover));
    }
    drop_leftovers(mover);
}

static void changed_cb(void *ctx)
{
    struct mover *mover = ctx;

    mover->rests = false;
    if (leads(mover) && move_of(mover)->stage != STORE_MOVE_NONE) {
        wake(mover);
    }
}

static void tick_cb(void *ctx)
{
    struct mover *mover = ctx;

    changed_cb(mover);
    if (leads(mover)) {
        move_inquiry_tick(&mover->inquiry);
    }
}

static void stop_cb(void *ctx)
{
    struct mover *mover = ctx;

    mover->is_stopped = true;
    move_sender_end(&mover->sender);
    if (mover->answer != NULL) {
        answer_with(mover->answer, NULL);
        mover->answer = NULL;
    }
}

struct mover *mover_attach(struct shards *shards)
{
    struct mover *mover = calloc(1, sizeof *mover);

    if (mover == NULL) {
        return NULL;
    }
    mover->node = shards_node(shards);
    mover->shards = shards;
    mover->sender = (struct move_sender){.shards = shards, .stats = &mover->stats};
    mover->module = (struct shards_module){.ctx = mover,
                                           .changed = changed_cb,
                                           .iteration_end = iteration_end_cb,
                                           .tick = tick_cb,
                                           .stop = stop_cb,
                                           .free = free};
    mover->move_service = (struct shard_service){.name = MOVE_SERVICE, .ctx = mover, .serve = serve_move_cb};
    mover->time_service = (struct shard_service){.name = MOVE_TIME_SERVICE, .ctx = mover, .serve = serve_time_cb};
    shards_attach(shards, &mover->module);
    shard_serve(shards, &mover->move_service);
    shard_serve(shards, &mover->time_service);
    move_inquiry_init(&mover->inquiry, shards);
    return mover;
}

const struct move_stats *mover_stats(const struct mover *mover)
{
    return &mover->stats;
}
