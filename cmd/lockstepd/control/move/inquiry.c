#include "cmd/lockstepd/control/move/inquiry.h"

#include "cmd/lockstepd/control/move/call.h"
#include "store/recovery.h"

#define SERVICE "shard.move-epoch"
#define PERIOD_TICKS 10u

/* Replies the epoch of the shard's move, or 0. A shard that has lost data may have lost a `give`, and says nothing. */
static void serve_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    const struct move_inquiry *inquiry = ctx;
    struct store_reply *reply = shard_answer_reply(answer);

    (void)argv, (void)argc;
    if (shards_are_on(inquiry->shards) && !store_is_recovering(group_store(shards_group(inquiry->shards)))) {
        const struct store_move *move = store_move(group_store(shards_group(inquiry->shards)));
        reply->ops->integer(reply, move->stage != STORE_MOVE_NONE ? (int64_t)move->epoch : 0);
    }
    shard_answer_end(answer);
}

static void cancelled_cb(const struct move_call *call, const struct reply_element *reply)
{
    struct move_inquiry *inquiry = call->ctx;

    (void)reply;
    inquiry->is_calling = false;
}

/* Cancels the incoming move. The store refuses that if the move was opened meanwhile. */
static void cancel(struct move_inquiry *inquiry, uint64_t source, uint64_t epoch)
{
    struct move_args args;

    move_args_init(&args, STORE_SLOTS_COMMAND, "cancel");
    move_args_add_number(&args, source);
    move_args_add_number(&args, epoch);
    move_call_own(inquiry->shards, args.argv, args.argc, &(struct move_call){.done = cancelled_cb, .ctx = inquiry});
}

static void answered_cb(const struct move_call *call, const struct reply_element *reply)
{
    struct move_inquiry *inquiry = call->ctx;

    if (reply->kind == REPLY_INTEGER && (uint64_t)reply->integer != call->epoch) {
        cancel(inquiry, call->number, call->epoch);
    } else {
        inquiry->is_calling = false;
    }
}

/* True if the slots have since moved elsewhere. Then the source need not answer: it may be retired by now. */
static bool is_overtaken(const struct shards *shards, const struct store_move *move)
{
    unsigned first = 0, last;
    uint64_t epoch;

    (void)slot_set_next_range(&move->slots, 0, &first, &last);
    return shards_owner(shards, first, &epoch) != move->target && epoch > move->epoch;
}

void move_inquiry_tick(struct move_inquiry *inquiry)
{
    const struct store_move *move = store_move(group_store(shards_group(inquiry->shards)));
    const bool waits = move->stage == STORE_MOVE_EXPECTED || move->stage == STORE_MOVE_READY;
    struct move_args args;

    inquiry->ticks = waits && !inquiry->is_calling ? inquiry->ticks + 1 : 0;
    if (inquiry->ticks < PERIOD_TICKS) {
        return;
    }
    inquiry->ticks = 0;
    inquiry->is_calling = true;
    if (is_overtaken(inquiry->shards, move)) {
        cancel(inquiry, move->source, move->epoch);
        return;
    }
    const struct move_call call = {.done = answered_cb, .ctx = inquiry, .epoch = move->epoch, .number = move->source};
    move_args_init(&args, SERVICE, NULL);
    move_call_shard(inquiry->shards, move->source, &args, &call);
}

void move_inquiry_init(struct move_inquiry *inquiry, struct shards *shards)
{
    *inquiry = (struct move_inquiry){
        .shards = shards, .service = {.name = SERVICE, .ctx = inquiry, .is_linearizable = true, .serve = serve_cb}};
    shard_serve(shards, &inquiry->service);
}
